"""The ``counters`` section of simian.yaml: the Prometheus server that counts real requests and workers' progress."""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Annotated, ClassVar, Literal

from simian_army.config.key_types import Duration, Some
from simian_army.config.model import BeforeValidator, Field
from simian_army.config.probes import SERVER, ProbeSection, to_list
from simian_army.core.evidence.real_work import CUSTOM, CountedBy
from simian_army.counters.presets import FAMILIES, PRESETS, select_presets
from simian_army.counters.request_sources import (
    Preset,
    RequestSource,
    Selectors,
    parse_any_selector,
    parse_label_matcher,
    parse_selector,
)
from simian_army.counters.waiting import SAMPLE_DELAY
from simian_army.platforms.promql import Query

OWN_SOURCE = ("requests", "errors", "counted_by")
"""The keys that together replace discovery."""

NO_PRESET = "none"

if TYPE_CHECKING:
    type PresetName = str
else:
    PresetName = Literal[*dict.fromkeys((*PRESETS, *FAMILIES, NO_PRESET))]


def _parse_label_matcher(value: object) -> object:
    return value if isinstance(value, Query) else parse_label_matcher(str(value))


def _parse_selector(value: object) -> object:
    return value if isinstance(value, Query) else parse_selector(str(value))


def _parse_any_selector(value: object) -> object:
    return value if isinstance(value, Query) else parse_any_selector(str(value))


AnySelector = Annotated[Query, BeforeValidator(_parse_any_selector)]
Selector = Annotated[Query, BeforeValidator(_parse_selector)]
LabelMatcher = Annotated[Query, BeforeValidator(_parse_label_matcher)]


class CountersSection(ProbeSection):
    """The Prometheus server that stores the counters of real requests and of workers' progress."""

    KEYS: ClassVar[Mapping[str, frozenset[str]]] = {"prometheus": SERVER | {"sigv4"}}
    FOR_ALL: ClassVar[frozenset[str]] = frozenset(
        {"timeout", "preset", "matchers", "sample_delay", "proxy_timeout", "unrouted", *OWN_SOURCE}
    )

    preset: Annotated[tuple[PresetName, ...], BeforeValidator(to_list), Some] | None = Field(
        default=None,
        description="Sources of real requests to use if they have traffic. The default is all of them.",
    )
    requests: Selector | None = Field(
        default=None,
        description="Selector for the counters of a Service's requests, with `$namespace` and `$service` or `$group`.",
    )
    errors: Annotated[tuple[Selector, ...], BeforeValidator(to_list)] = Field(
        default=(), description="Selector, or list of selectors, for the counters of the requests that failed."
    )
    counted_by: CountedBy | None = Field(default=None, description="Who counts `requests`.")
    unrouted: AnySelector | None = Field(
        default=None, description="Selector for the requests that the proxy rejects without naming their Service."
    )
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
            "How long a proxy or client lets a request hang, including its retries, before it counts an error. "
            "The default is `3m` for `ingress-nginx`, and otherwise `1m`."
        ),
    )
    timeout: Duration | None = Field(
        default=timedelta(seconds=5),
        gt=timedelta(0),
        le=timedelta(seconds=5),  # the last read must end within the 10 s that a run may wait after a scrape
        description="Timeout for discovery, and for reading the counters of one Service or worker.",
    )

    @property
    def presets(self) -> list[Preset]:
        """The known counters among which the sources are discovered; none if the section has its own selectors."""
        return [] if self.requests else select_presets(self.preset or PRESETS)

    @property
    def named_sources(self) -> list[RequestSource]:
        """The source that the section's own selectors describe, or the ones in ``preset``."""
        if self.requests and self.counted_by:
            selectors = Selectors(self.requests, self.errors)
            return [RequestSource(f"{CUSTOM} {self.counted_by}", self.counted_by, (selectors,), self.unrouted)]
        return [preset.source() for preset in select_presets(self.preset or ())]

    @property
    def counts_requests(self) -> bool:
        """False if the server is used only for workers' progress."""
        return bool(self.requests or self.presets)

    @property
    def follows_routes(self) -> bool:
        """True if a source may name the Gateway API's routes instead of Services."""
        if self.requests:
            return any("route" in source.placeholders for source in self.named_sources)
        return any("$route" in way for preset in self.presets for way in preset.services)

    def _missing_keys(self, kind: str) -> Iterator[tuple[str, str, str]]:
        yield from self._check_login(kind)
        given = [key for key in OWN_SOURCE if getattr(self, key)]
        missing = [key for key in OWN_SOURCE if key not in given]
        if self.unrouted:
            given.append("unrouted")
        if given and self.preset:
            yield given[0], f"`{given[0]}` cannot be used with `preset`", "use either a preset or your own selectors"
        elif given and missing:
            yield "", f"`{missing[0]}` is missing", "set `requests`, `errors` and `counted_by`, or use a `preset`"
        elif self.preset and NO_PRESET in self.preset and len(self.preset) > 1:
            yield "preset", f"`{NO_PRESET}` cannot be combined with a source", "remove one or the other"
