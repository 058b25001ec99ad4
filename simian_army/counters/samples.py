"""Raw Prometheus samples, with the times at which they were scraped. All times are Unix times."""

import json
import math
from collections.abc import Iterable, Sequence
from itertools import pairwise
from statistics import median_low

from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import ProbeServer
from simian_army.platforms.prometheus_series import Series, read_matrix

OVERDUE = 1.5
"""After this many intervals without a sample, a scrape is missing rather than late."""

CLUSTER_LABELS = ("cluster", "k8s_cluster_name", "kubernetes_cluster")

_TARGET_LABELS = ("job", "instance", "pod", "exported_job", "exported_instance", "k8s_pod_name")

_FEWEST_SAMPLES = 4
"""With fewer samples, one failed scrape could double a series' median interval."""


class Period(Value):
    """The time from ``start`` to ``end``."""

    start: float
    end: float

    @property
    def seconds(self) -> float:
        """The period's length."""
        return self.end - self.start

    def overlaps(self, other: Period) -> bool:
        """Return True if the periods share more than a boundary."""
        return self.start < other.end and other.start < self.end


def read_samples(server: ProbeServer, selector: str, period: Period, matchers: Sequence[str] = ()) -> list[Series]:
    """Return the raw samples of a plain selector's series, with the times at which they were scraped.

    ``matchers`` are added to the selector. The query takes at most the server's timeout, and its response at most
    32 MiB. Values that are not finite are left out.

    Raises:
        UsageError: the selector is invalid.
        PlatformError: the response is missing or incomplete.
    """
    selector = selector.replace("{", "{" + "".join(f"{matcher}, " for matcher in matchers), 1)
    form = [("query", f"{selector}[{max(1, math.ceil(period.seconds))}s]"), ("time", f"{period.end:.3f}")]
    found = []
    for series in read_matrix(server, "/api/v1/query", form):
        finite = [sample for sample in series.samples if math.isfinite(sample[1])]
        if finite:
            found.append(series if len(finite) == len(series.samples) else Series(series.labels, finite))
    return found


def find_clusters(series: Sequence[Series]) -> list[str]:
    """Return a matcher for each cluster, such as ``cluster="staging"``, if the series seem to come from several.

    Thanos and Mimir often store clusters with the same namespaces.
    """
    for label in CLUSTER_LABELS:
        names = {each.labels.get(label, "") for each in series}
        if label != "cluster":  # a server's own series lack `cluster`, whereas any application may omit the others
            names.discard("")
        if len(names) > 1:
            return [f"{label}={json.dumps(name)}" for name in sorted(names)]
    return []


def target_of(series: Series) -> tuple[str, ...]:
    """Return the identity of the process that counts a series, even if a collector relays it."""
    return tuple(series.labels.get(label, "") for label in _TARGET_LABELS)


def longest_interval(series: Sequence[Series]) -> float | None:
    """Return the scrape interval of the slowest target. Each team may choose its own for its applications."""
    established = [each for each in series if len(each.samples) >= _FEWEST_SAMPLES]
    intervals = filter(None, map(scrape_interval, group_by(established, target_of).values()))
    return max(intervals, default=None) or scrape_interval(series)


def scrape_interval(series: Iterable[Series]) -> float | None:
    """Return the seconds between two scrapes, or None if no series has two samples.

    This is the median gap between samples, which ignores scrapes that failed.
    """
    gaps: list[float] = []
    for each in series:
        gaps += [later - earlier for (earlier, _), (later, _) in pairwise(each.samples)]
    return median_low(gaps) if gaps else None
