"""The ``counters`` section of simian.yaml: the Prometheus server that counts real requests and workers' progress."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Annotated, ClassVar, Literal

from simian_army.config.key_types import Duration
from simian_army.config.model import BeforeValidator, Field
from simian_army.config.probes import SERVER, ProbeSection, to_list
from simian_army.core.evidence.real_work import CountedBy
from simian_army.counters.request_sources import PRESETS, RequestSource, Selectors, parse_label_matcher, parse_selector
from simian_army.counters.waiting import PROXY_TIMEOUT, SAMPLE_DELAY
from simian_army.platforms.promql import Query

OWN_SOURCE = ("requests", "errors", "counted_by")
"""The keys that together replace a preset."""


def _parse_label_matcher(value: object) -> object:
    return value if isinstance(value, Query) else parse_label_matcher(str(value))


def _parse_selector(value: object) -> object:
    return value if isinstance(value, Query) else parse_selector(str(value))


Selector = Annotated[Query, BeforeValidator(_parse_selector)]
LabelMatcher = Annotated[Query, BeforeValidator(_parse_label_matcher)]


class CountersSection(ProbeSection):
    """The Prometheus server that stores the counters of real requests and of workers' progress."""

    KEYS: ClassVar[Mapping[str, frozenset[str]]] = {"prometheus": SERVER | {"sigv4"}}
    FOR_ALL: ClassVar[frozenset[str]] = frozenset(
        {"timeout", "preset", "matchers", "sample_delay", "proxy_timeout", *OWN_SOURCE}
    )

    preset: Literal["traefik", "ingress-nginx", "istio", "linkerd"] | None = Field(
        default=None,
        description="Proxy that counts requests. For any other, set `requests`, `errors` and `counted_by`.",
    )
    requests: Selector | None = Field(
        default=None,
        description="Selector for the counters of a Service's requests, with `$namespace` and `$service` or `$group`.",
    )
    errors: Annotated[tuple[Selector, ...], BeforeValidator(to_list)] = Field(
        default=(), description="Selector, or list of selectors, for the counters of the requests that failed."
    )
    counted_by: CountedBy | None = Field(default=None, description="Who counts `requests`.")
    matchers: Annotated[tuple[LabelMatcher, ...], BeforeValidator(to_list)] = Field(
        default=(),
        description='Labels to add to every query, such as `cluster="staging"` if the server stores several clusters.',
    )
    sample_delay: Duration = Field(
        default=timedelta(seconds=SAMPLE_DELAY),
        le=timedelta(minutes=2),
        description="How long to wait for a late sample. Raise it for remote write or federation.",
    )
    proxy_timeout: Duration | None = Field(
        default=None,
        le=timedelta(minutes=10),
        description=(
            "How long the proxy lets a request hang, including its retries, before it counts an error. The default is "
            "`3m` for `ingress-nginx`, and otherwise `1m`."
        ),
    )
    timeout: Duration | None = Field(
        default=timedelta(seconds=5),
        gt=timedelta(0),
        le=timedelta(seconds=5),  # the last read must end within the 10 s that a run may wait after a scrape
        description="Timeout for reading the counters of one Service or worker.",
    )

    @property
    def source(self) -> RequestSource | None:
        """Where requests are counted, or None if the section names only the server."""
        if self.preset:
            return PRESETS[self.preset].source()
        if self.requests and self.counted_by:
            return RequestSource(self.counted_by, (Selectors(self.requests, self.errors),))
        return None

    @property
    def longest_hang(self) -> float:
        """The seconds of ``proxy_timeout``, or of its default for the preset."""
        if self.proxy_timeout is not None:
            return self.proxy_timeout.total_seconds()
        return PRESETS[self.preset].proxy_timeout if self.preset else PROXY_TIMEOUT

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        yield from self._check_login(kind)
        given = [key for key in OWN_SOURCE if getattr(self, key)]
        missing = [key for key in OWN_SOURCE if key not in given]
        if given and self.preset:
            yield given[0], f"`{given[0]}` cannot be used with `preset`", "use either a preset or your own selectors"
        elif given and missing:
            yield "", f"`{missing[0]}` is missing", "set `requests`, `errors` and `counted_by`, or use a `preset`"
