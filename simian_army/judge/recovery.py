"""Determine whether a metric has returned to its baseline after a fault.

The affected pods or instances are compared with a control group, so a change in load on both groups cancels out. Any
difference that existed before the fault is subtracted. However, the metric has not recovered if the control group
itself is doing worse than at any time before the fault.
"""

from collections import deque

from simian_army.core.util.values import Value
from simian_army.judge.baseline import Baseline
from simian_army.judge.differences import difference, margin
from simian_army.judge.evidence import evidence
from simian_army.judge.model import Metric

# Recovery requires 3 of the last 5 samples to be normal, because a single one can be normal by chance.
FINE = 3
AMONG = 5


class Recovery(Value):
    """The recovery state of all metrics.

    - ``samples``: how many samples it took for the metrics to return to their baseline; None if they have not.
    - ``is_harmed``: the data shows that the metrics have not recovered. If neither this field nor ``samples`` is set,
      the state is unknown.
    - ``is_silent``: there has been no data for a while, so waiting may not help.
    - ``reason``: a description of the first metric that has not recovered.
    """

    samples: int | None
    is_harmed: bool = False
    is_silent: bool = False
    reason: str = ""


class MetricRecovery:
    """Tracks one metric's recovery after a fault.

    The metric has recovered once enough of its recent samples are normal. ``recovered`` then holds the sample number at
    which the recovery began. ``without_data`` counts the samples since the metric last had data.
    """

    def __init__(self, metric: Metric, baseline: Baseline) -> None:
        self.metric = metric
        self.baseline = baseline
        self.recovered: int | None = None
        self.samples = self.present = self.worse = self.without_data = 0
        self._latest: deque[tuple[int, bool]] = deque(maxlen=AMONG)

    def add(self, affected: float | None, unaffected: float | None) -> None:
        """Add a sample taken after the fault ended, and set ``recovered`` once the metric is back to normal."""
        self.samples += 1
        is_worse = self._is_worse(affected, unaffected)
        if is_worse is None:
            self.without_data += 1
            return
        self.without_data = 0
        self.present += 1
        self.worse += is_worse
        self._latest.append((self.samples, is_worse))
        fine = [sample for sample, was_worse in self._latest if not was_worse]
        if self.recovered is None and len(fine) >= FINE:
            self.recovered = fine[0]

    def _is_worse(self, affected: float | None, unaffected: float | None) -> bool | None:
        now = difference(self.metric, affected, unaffected)
        if now is None:
            return None
        since = difference(self.metric, unaffected, self.baseline.worst)
        allowed = margin(self.metric)
        return now - self.baseline.typical > allowed or (since is not None and since > allowed)

    @property
    def evidence(self) -> float:
        """The statistical evidence (an E-value) that the metric has not recovered."""
        return evidence(self.present // self.baseline.length, self.worse // self.baseline.length)

    def reason(self) -> str:
        """Explain why the metric does not count as recovered."""
        if not self.present:
            return f"{self.metric.name}: no data after the fault"
        return f"{self.metric.name}: worse than the baseline in {self.worse} of {self.present} samples after the fault"
