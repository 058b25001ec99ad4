"""Raw Prometheus samples, with the times at which they were scraped. All times are Unix times."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from itertools import pairwise
from statistics import median_low

from simian_army.core.util.values import Value
from simian_army.platforms.probe_server import ProbeServer
from simian_army.platforms.prometheus_series import Series, read_matrix

OVERDUE = 1.5
"""After this many intervals without a sample, a scrape is missing rather than late."""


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


def find_clusters(series: Iterable[Series]) -> list[str]:
    """Return the values of the label ``cluster``. Thanos and Mimir often store clusters with the same namespaces."""
    return sorted({each.labels.get("cluster", "") for each in series})


def scrape_interval(series: Iterable[Series]) -> float | None:
    """Return the seconds between two scrapes, or None if no series has two samples.

    This is the median gap between samples, which ignores scrapes that failed.
    """
    gaps: list[float] = []
    for each in series:
        gaps += [later - earlier for (earlier, _), (later, _) in pairwise(each.samples)]
    return median_low(gaps) if gaps else None
