"""Describe where real requests are counted, by a preset or by the selectors that users write."""

import re
from functools import cache

from simian_army.core.evidence.real_work import CountedBy
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.counters.waiting import PROXY_TIMEOUT
from simian_army.platforms.promql import Placeholder, Query, parse

PLACEHOLDERS = ("namespace", "service", "port", "group", "ingress", "route")

_LISTS = {"port": "a Service's ports", "ingress": "a Service's Ingresses", "route": "a Service's route rules"}
"""The placeholders that match any of several values."""

_NO_OBJECT = "NO_OBJECT"
"""No object can have this name. An empty pattern would match every series that lacks the label."""

_EXAMPLE = 'http_requests_total{namespace="$namespace", service="$service"}'

_MATCHER = r"""\s*[a-zA-Z_]\w*\s*(?:=~|!~|!=|=)\s*(?:"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`[^`]*`)\s*"""
_SELECTOR = rf"\s*(?:[a-zA-Z_:][\w:]*\s*)?\{{{_MATCHER}(?:,{_MATCHER})*(?:,\s*)?\}}\s*"


class CountedService(Value):
    """A Service whose requests are counted.

    ``ports`` has the names and the numbers of its ports, since an Ingress may use either. ``workload`` is the workload
    behind it, such as ``shop/Deployment/api``. ``ingresses`` has the names of the Ingresses that lead to it, and
    ``routes`` the Gateway API's rules, such as ``httproute/shop/www/rule/0``.
    """

    namespace: str
    name: str
    ports: tuple[str, ...]
    workload: str
    ingresses: tuple[str, ...] = ()
    routes: tuple[str, ...] = ()

    def fill(self, selector: Query) -> str:
        """Return the selector for this Service. Every name is escaped."""
        values = {"namespace": self.namespace, "service": self.name, "group": self.workload.rpartition("/")[2]}
        # Traefik replaces each run of dots and hyphens in a name with one hyphen.
        ingresses = {spelling for name in self.ingresses for spelling in (name, re.sub(r"[.-]+", "-", name))}
        lists = {"port": self.ports, "ingress": tuple(sorted(ingresses)), "route": self.routes}
        text = ""
        for part in selector.parts:
            if isinstance(part, str):
                text += part
            elif part.name in lists:
                text += f"({'|'.join(map(part.put, lists[part.name] or (_NO_OBJECT,)))})"
            else:
                text += part.put(values[part.name])
        return text


class Selectors(Value):
    """The selectors for a Service's ``requests``, and for the ``errors`` and ``ambiguous`` statuses among them."""

    requests: Query
    errors: tuple[Query, ...]
    ambiguous: Query | None = None


class RequestSource(Value):
    """The series in which requests are counted: all that any of the ``variants`` selects.

    The ledger stores the ``name``. ``unrouted`` selects the requests that the proxy rejected without counting them for
    any Service. A source that ``misses_outages`` cannot see refusals or an empty Service, so it can only fail a run.
    """

    name: str
    counted_by: CountedBy
    variants: tuple[Selectors, ...]
    unrouted: Query | None = None
    misses_outages: bool = False
    proxy_timeout: float = PROXY_TIMEOUT

    @property
    def can_only_fail(self) -> bool:
        """True if these counters cannot earn a plain pass."""
        return self.misses_outages or self.counted_by == "server"

    @property
    def placeholders(self) -> set[str]:
        """The names of the placeholders in the selectors."""
        queries = [query for variant in self.variants for query in (variant.requests, *variant.errors)]
        return {name for query in (*queries, self.unrouted) if query for name in query.names}


class Preset(Value):
    """A known program's counter, as one row of the table in ``presets``.

    - ``only``: matchers for the series that count users' requests, if not all do.
    - ``services``: the ways in which its labels can name a Service.
    - ``failures``: a series counts errors if it matches any of these.
    - ``ambiguous``: matches the series that count both successes and errors.
    - ``run_with``: the real programs whose counters have been recorded and judged.
    """

    name: str
    counted_by: CountedBy
    metric: str
    services: tuple[str, ...]
    failures: tuple[str, ...]
    only: str = ""
    unrouted: str = ""
    ambiguous: str = ""
    misses_outages: bool = False
    proxy_timeout: float = PROXY_TIMEOUT
    run_with: str = ""

    def source(self) -> RequestSource:
        """Return the preset's selectors."""

        def select(*matchers: str) -> Query:
            return parse_selector(f"{self.metric}{{{', '.join(filter(None, (self.only, *matchers)))}}}")

        variants = []
        for service in self.services:
            errors = tuple(select(service, failure) for failure in self.failures)
            ambiguous = select(service, self.ambiguous) if self.ambiguous else None
            variants.append(Selectors(select(service), errors, ambiguous))
        unrouted = parse_any_selector(self.unrouted) if self.unrouted else None
        return RequestSource(
            self.name, self.counted_by, tuple(variants), unrouted, self.misses_outages, self.proxy_timeout
        )


def parse_label_matcher(text: str) -> Query:
    """Parse a matcher such as ``cluster="staging"``, which can be added to any selector.

    Raises:
        ValueError: the text is not a matcher with a quoted value, or has a placeholder.
    """
    if not re.fullmatch(_MATCHER, text) or (matcher := parse(text, PLACEHOLDERS)).names:
        raise ValueError(f'{quoted(text)} is not a label matcher with a fixed, quoted value: write cluster="staging"')
    return matcher


def parse_selector(text: str) -> Query:
    """Parse a series selector with placeholders for a Service.

    Raises:
        ValueError: the text is not a plain selector, or would select the same series for every Service.
    """
    selector = parse_any_selector(text)
    if selector.names.isdisjoint({"service", "group", "route"}):
        raise ValueError(f"{quoted(text)} is the same for every Service: add $service or $group, as in {_EXAMPLE}")
    return selector


@cache  # the presets' selectors are needed for every Service
def parse_any_selector(text: str) -> Query:
    """Parse a series selector, which may have placeholders.

    Raises:
        ValueError: the text is not a plain selector.
    """
    selector = parse(text, PLACEHOLDERS)
    if not re.fullmatch(_SELECTOR, text):
        raise ValueError(f"{quoted(text)} is not a plain selector: use no functions or ranges, as in {_EXAMPLE}")
    for part in selector.parts:
        if isinstance(part, Placeholder) and part.name in _LISTS and not part.pattern:
            raise ValueError(
                f"${part.name} matches any of {_LISTS[part.name]}, so it needs a regular expression: use =~"
            )
    return selector
