"""Where real requests are counted: the presets for common proxies, and the selectors that users write."""

from __future__ import annotations

import re
from collections.abc import Mapping

from simian_army.core.evidence.real_work import CountedBy
from simian_army.core.util.text import quoted
from simian_army.core.util.values import Value
from simian_army.counters.waiting import PROXY_TIMEOUT
from simian_army.platforms.promql import Placeholder, Query, parse

PLACEHOLDERS = ("namespace", "service", "port", "group", "ingress")

_LISTS = {"port": "a Service's ports", "ingress": "a Service's Ingresses"}
"""The placeholders that match any of several values."""

_NO_INGRESS = "NO_INGRESS"
"""No object can have this name. An empty pattern would match every series that lacks the label."""

_MATCHER = r"""\s*[a-zA-Z_]\w*\s*(?:=~|!~|!=|=)\s*(?:"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`[^`]*`)\s*"""
_SELECTOR = rf"\s*(?:[a-zA-Z_:][\w:]*\s*)?\{{{_MATCHER}(?:,{_MATCHER})*(?:,\s*)?\}}\s*"


class CountedService(Value):
    """A Service whose requests are counted.

    ``ports`` has the names and the numbers of its ports, since an Ingress may use either. ``workload`` is the workload
    behind it, such as ``shop/Deployment/api``. ``ingresses`` has the names of the Ingresses that lead to it.
    """

    namespace: str
    name: str
    ports: tuple[str, ...]
    workload: str
    ingresses: tuple[str, ...] = ()

    def fill(self, selector: Query) -> str:
        """Return the selector for this Service. Every name is escaped."""
        values = {"namespace": self.namespace, "service": self.name, "group": self.workload.rpartition("/")[2]}
        # Traefik replaces each run of dots and hyphens in a name with one hyphen.
        ingresses = {spelling for name in self.ingresses for spelling in (name, re.sub(r"[.-]+", "-", name))}
        lists = {"port": self.ports, "ingress": tuple(sorted(ingresses)) or (_NO_INGRESS,)}
        text = ""
        for part in selector.parts:
            if isinstance(part, str):
                text += part
            elif part.name in lists:
                text += f"({'|'.join(map(part.put, lists[part.name]))})"
            else:
                text += part.put(values[part.name])
        return text


class Selectors(Value):
    """The selectors for a Service's ``requests``, and for the ``errors`` and ``ambiguous`` statuses among them."""

    requests: Query
    errors: tuple[Query, ...]
    ambiguous: Query | None = None


class RequestSource(Value):
    """The series in which requests are counted. The first of the ``variants`` that finds any requests applies.

    ``unrouted`` selects the requests that the proxy rejected without counting them for any Service.
    """

    counted_by: CountedBy
    variants: tuple[Selectors, ...]
    unrouted: str = ""

    @property
    def needs_ingresses(self) -> bool:
        """True if a selector has the placeholder ``$ingress``."""
        queries = [query for variant in self.variants for query in (variant.requests, *variant.errors)]
        return any("ingress" in query.names for query in queries)


class Preset(Value):
    """A proxy's counter.

    ``services`` lists the ways in which its labels can name a Service. A series counts errors if it matches any of the
    ``failures``. If it matches ``ambiguous``, it counts both successes and errors.
    """

    counted_by: CountedBy
    metric: str
    services: tuple[str, ...]
    failures: tuple[str, ...]
    unrouted: str = ""
    ambiguous: str = ""
    proxy_timeout: float = PROXY_TIMEOUT

    def source(self) -> RequestSource:
        """Return the preset's selectors."""
        variants = []
        for service in self.services:
            requests = parse_selector(f"{self.metric}{{{service}}}")
            errors = (parse_selector(f"{self.metric}{{{service}, {failure}}}") for failure in self.failures)
            ambiguous = parse_selector(f"{self.metric}{{{service}, {self.ambiguous}}}") if self.ambiguous else None
            variants.append(Selectors(requests, tuple(errors), ambiguous))
        return RequestSource(self.counted_by, tuple(variants), self.unrouted)


_TRAEFIK_NAMES = (
    "$namespace-$service-$port@kubernetes",
    "$namespace-$ingress-$service-$port@kubernetesingressnginx",  # since 3.6.4
    "$namespace-$service-http-$port@kubernetesgateway",  # from 3.3 to 3.7.5
    "httproute-.+-svc-$namespace-$service-[0-9]+@kubernetesgateway",  # since 3.7.6; it ends with the backend's index
)
"""A Service's name in each of Traefik's providers. During a migration, several of them serve it at the same time."""

_TRAEFIK_SERVICE = "|".join(_TRAEFIK_NAMES)

# If the scraper attaches its own `namespace` or `service` label, it renames the proxy's to `exported_...`.
PRESETS: Mapping[str, Preset] = {
    "traefik": Preset(
        counted_by="proxy",
        metric="traefik_service_requests_total",
        # IngressRoutes are not covered, because their services are named after a hash of the route.
        # `shop/api-v2` and `shop-api/v2` get the same name if they use the same port.
        services=(f'service=~"{_TRAEFIK_SERVICE}"', f'exported_service=~"{_TRAEFIK_SERVICE}"'),
        # A gRPC call's code is its gRPC status: DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS are errors.
        failures=('code=~"5..|499|4|13|14|15"',),
        # Traefik reads that status from a header, and counts 2 (UNKNOWN) without one. That could be a success whose
        # status is in a trailer, or Traefik's own 502.
        ambiguous='code="2"',
        unrouted='traefik_entrypoint_requests_total{code=~"404|503"}',
    ),
    "ingress-nginx": Preset(
        counted_by="proxy",
        metric="nginx_ingress_controller_requests",
        services=(
            'exported_namespace="$namespace", exported_service="$service"',
            'exported_namespace="$namespace", exported_service="", service="$service"',
            'exported_namespace="", exported_service="", namespace="$namespace", service="$service"',
        ),
        # With --report-status-classes, 499 becomes `4xx`, so abandoned requests are not counted as errors.
        failures=('status=~"5..|499"',),
        proxy_timeout=3 * PROXY_TIMEOUT,  # by default, it tries a request three times
    ),
    "istio": Preset(
        counted_by="client",
        metric="istio_requests_total",
        # Only sidecars and gateways report as the source. An ambient mesh's waypoints are not counted.
        services=(
            'reporter="source", destination_service_namespace="$namespace", destination_service_name="$service"',
        ),
        # The code is 0 if the client disconnected before the response (the flag DC).
        # The gRPC codes are CANCELLED, and those that point to the server rather than to the request.
        failures=('response_code=~"5..|0"', 'grpc_response_status=~"1|2|4|12|13|14|15"'),
    ),
    "linkerd": Preset(
        counted_by="client",
        # A request that never gets a response is not counted, and can show only as vanished traffic.
        metric="response_total",
        services=('direction="outbound", dst_namespace="$namespace", dst_service="$service"',),
        failures=('classification="failure"',),
    ),
}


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
    selector = parse(text, PLACEHOLDERS)
    example = 'http_requests_total{namespace="$namespace", service="$service"}'
    if not re.fullmatch(_SELECTOR, text):
        raise ValueError(f"{quoted(text)} is not a plain selector: use no functions or ranges, as in {example}")
    if selector.names.isdisjoint({"service", "group"}):
        raise ValueError(f"{quoted(text)} is the same for every Service: add $service or $group, as in {example}")
    for part in selector.parts:
        if isinstance(part, Placeholder) and part.name in _LISTS and not part.pattern:
            raise ValueError(
                f"${part.name} matches any of {_LISTS[part.name]}, so it needs a regular expression: use =~"
            )
    return selector
