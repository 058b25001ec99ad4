"""Find out which known counters have recent traffic for each Service, with one query for the whole fleet."""

import json
import math
import re
import threading
from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct, field

from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.counters.presets import PRESETS
from simian_army.counters.request_sources import CountedService, Preset, RequestSource, parse_selector
from simian_army.counters.samples import CLUSTER_LABELS, find_clusters
from simian_army.counters.waiting import RETRY_AFTER
from simian_army.platforms.probe_server import ProbeServer
from simian_army.platforms.prometheus_series import Series, read_matrix

RECENT = 900
"""The seconds in which a counter must have risen. A longer time would be slower, and keep a retired proxy in use."""

FRESH = 120.0
"""The seconds for which a result serves later faults. Only faults trigger a refresh, so an idle agent sends none."""

_SOURCE = "simian_source"
_MATCHER_PARTS = re.compile(r'\b(\w+)(=~|!~|!=|=)("(?:\\.|[^"\\])*")')


class RecentTraffic(Value):
    """The labels of the ``series`` that rose shortly before the Unix time ``at``, by the name of their source.

    If they seem to come from several ``clusters``, that has a matcher for each.
    """

    at: float
    series: Mapping[str, Sequence[Series]]
    clusters: Sequence[str]

    def sources_of(self, service: CountedService) -> list[RequestSource]:
        """Return the sources that count a Service, each with only the selectors that match any series."""
        if self.clusters:
            return []
        sources = []
        for name, found in self.series.items():
            preset = PRESETS[name]
            # Every selector names the namespace, and this test is much faster than theirs.
            candidates = [each.labels for each in found if service.namespace in " ".join(each.labels.values())]
            matching = [way for way in preset.services if candidates and any(map(_test(way, service), candidates))]
            if matching:
                sources.append(replace(preset, services=tuple(matching)).source())
        return sources


class Discovery(Struct):
    """Queries a server for the traffic of these ``presets``. ``error`` is the reason for the latest failure."""

    server: ProbeServer
    presets: Sequence[Preset]
    matchers: Sequence[str] = ()
    error: str = ""
    _latest: RecentTraffic | None = None
    _retry_at: float = -math.inf
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def find(self, at: float) -> RecentTraffic | None:
        """Return the traffic before a Unix time. If the query fails, return the latest result, or None without one.

        Pass the start of a fault, because the fault itself may stop a counter or delete its series. A query takes at
        most the server's timeout.
        """
        clock = self.server.clock
        with self._lock:
            is_fresh = self._latest is not None and -RECENT / 2 <= at - self._latest.at <= FRESH
            if is_fresh or clock.monotonic() < self._retry_at:
                return self._latest
            try:
                self._latest = self._query(at)
            except (PlatformError, UsageError) as error:
                warn("cannot discover the counters of real requests", why=str(error))
                self.error = str(error)
                self._retry_at = clock.monotonic() + RETRY_AFTER
            return self._latest

    def _query(self, at: float) -> RecentTraffic:
        query = " or ".join(map(self._rising_series, self.presets))
        form = [("query", query), ("start", f"{at:.3f}"), ("end", f"{at:.3f}"), ("step", "1")]
        found = group_by(read_matrix(self.server, "/api/v1/query_range", form), _source_of)
        series = {preset.name: found[preset.name] for preset in self.presets if preset.name in found}
        return RecentTraffic(at, series, _find_clusters(list(series.values())))

    def _rising_series(self, preset: Preset) -> str:
        """Return the query for the distinct values of the labels that name a Service or a cluster."""
        labels = {label for way in preset.services for label, _, _ in _MATCHER_PARTS.findall(way)}
        matchers = ", ".join(filter(None, (*self.matchers, preset.only)))
        rising = f"changes({preset.metric}{{{matchers}}}[{RECENT}s]) > 0"
        grouped = f"count by ({', '.join(sorted(labels.union(CLUSTER_LABELS)))}) ({rising})"
        return f'label_replace({grouped}, "{_SOURCE}", "{preset.name}", "", "")'


def _find_clusters(sources: Sequence[Sequence[Series]]) -> list[str]:
    """Find several clusters within or across sources. One source may have the label ``cluster``, and another not."""
    everything = [series for found in sources for series in found]
    labelled = [series for series in everything if "cluster" in series.labels]
    unlabelled = [series for series in everything if "cluster" not in series.labels]
    return max(map(find_clusters, [labelled, unlabelled, *sources]), key=len)


def _source_of(series: Series) -> str:
    return series.labels.get(_SOURCE, "")


def _test(matchers: str, service: CountedService) -> Callable[[Mapping[str, str]], bool]:
    """Return a function that evaluates a preset's matchers for one Service, as Prometheus would."""
    conditions = []
    for label, operator, literal in _MATCHER_PARTS.findall(service.fill(parse_selector(f"{{{matchers}}}"))):
        pattern = json.loads(literal) if "~" in operator else re.escape(json.loads(literal))
        conditions.append((label, re.compile(pattern), operator.startswith("=")))
    return lambda labels: all(
        bool(pattern.fullmatch(labels.get(label, ""))) == must_match for label, pattern, must_match in conditions
    )
