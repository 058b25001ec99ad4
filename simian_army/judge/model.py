"""The input and result types for the judge, the component that compares metrics.

Everything here is plain data: ``msgspec.to_builtins`` turns a ``Judgement`` into the ``judge`` field of a run's
``Conclusion``.
"""

import math
from collections.abc import Sequence
from typing import Literal

from simian_army.core.util.values import Value

Role = Literal["guard", "scored", "info"]
type MetricStatus = Literal["ok", "harmed", "inconclusive", "missing"]
type StopCause = Literal["harm", "limit", "no data", "contaminated", "score"]
Verdict = Literal["pass", "fail", "inconclusive"]
type Series = Sequence[float | None]

PROVES_HARM: frozenset[StopCause] = frozenset({"harm", "limit", "score"})
"""If a metric comparison stops early for one of these reasons, the fault is considered harmful.

A comparison can also stop because data is missing or the control group is degraded. Neither of those proves harm.
"""


FATAL = 3.0
"""If a metric worsens by more than this factor, the comparison fails regardless of the other metrics.

Among many metrics, one severe regression hardly lowers the score. A factor close to the usual thresholds would make the
score pointless, because any failing metric would then decide alone.
"""


class Metric(Value):
    """A quantity, such as latency, that is compared between affected and unaffected pods or instances.

    - ``role``: a ``guard`` metric can end the fault early and fail the comparison on its own. This role is unrelated to
      the safety guards. A ``scored`` metric counts towards the score, and an ``info`` metric is only reported.
    - ``worse``: whether higher or lower values are worse.
    - ``ratio``: the relative threshold; for example, 1.1 allows a 10 % increase.
    - ``absolute``: a threshold in the metric's own unit, which replaces ``ratio``. Metrics that are often 0, such as an
      error rate, need one, because a percentage of 0 is undefined.
    - ``fatal``: if the metric is clearly this many times worse, the comparison fails regardless of the other metrics.
    - ``fails_if_certain``: a ``scored`` metric also fails the comparison on its own if its regression is beyond
      chance, whatever its size. This is set unless the user chose that role.
    - ``limit``: a ``guard`` metric stops the fault if the affected pods or instances exceed this value in two
      consecutive samples.
    - ``group``: the metrics in a group share the group's weight in the score, so that 50 CPU metrics do not outvote one
      SLO.
    - ``required``: if True, missing data lowers the score. Optional metrics are skipped if they have no data before the
      fault.
    """

    name: str
    role: Role = "scored"
    worse: Literal["higher", "lower"] = "higher"
    ratio: float = 1.1
    absolute: float | None = None
    limit: float | None = None
    group: str = ""
    required: bool = True
    fatal: float = FATAL
    fails_if_certain: bool = False

    @property
    def is_deciding(self) -> bool:
        """True if this metric can fail the comparison on its own."""
        return self.role == "guard"

    def is_past_limit(self, value: float | None) -> bool:
        """Return True if the metric has a ``limit``, and the value is worse than that limit."""
        if value is None or self.limit is None:
            return False
        return value > self.limit if self.worse == "higher" else value < self.limit

    def __post_init__(self) -> None:
        if not 1 < self.ratio < math.inf:
            raise ValueError(
                f"metric {self.name}: `ratio` is {self.ratio}, but must be above 1 (1.1 allows a 10% increase)"
            )
        if self.absolute is not None and not 0 < self.absolute < math.inf:
            raise ValueError(f"metric {self.name}: `absolute` is {self.absolute}, but must be greater than 0")
        if not 1 < self.fatal < math.inf:
            raise ValueError(
                f"metric {self.name}: `fatal` is {self.fatal}, but must be above 1 (3 means three times worse)"
            )


class Rules(Value):
    """The thresholds at which a comparison stops, passes and fails. The defaults suit most cases.

    - ``planned``: the number of samples in the complete comparison.
    - ``false_stops``: the maximum probability of wrongly stopping a harmless fault, across all samples and all metrics
      with the role ``guard``.
    - ``pass_score``, ``fail_score``: thresholds from 0 to 100. A score between them gives the verdict
      ``inconclusive``. An interim score below ``fail_score`` stops the fault.
    - ``coverage``: the fraction of metrics that must have a result for the comparison to pass. The same fraction of
      samples must have data.
    - ``gap``: the fault is stopped if a ``guard`` metric has no data for this many consecutive samples.
    - ``weights``: the weight of each metric group in the score; the default is 1.
    """

    planned: int = 60
    false_stops: float = 0.05
    pass_score: float = 95.0
    fail_score: float = 75.0
    coverage: float = 0.8
    gap: int = 2
    weights: dict[str, float] | None = None

    def __post_init__(self) -> None:
        if not (0 < self.false_stops < 1 and 0 < self.coverage <= 1 and self.planned >= 0 and self.gap > 0):
            raise ValueError(
                f"invalid {self}: `false_stops` must be in (0, 1), `coverage` in (0, 1], "
                "`planned` non-negative, and `gap` positive"
            )
        if not 0 <= self.fail_score < self.pass_score <= 100:
            raise ValueError(
                f"invalid {self}: `fail_score` must be below `pass_score`, and both must be between 0 and 100"
            )


class Interim(Value):
    """The interim result after a sample. If ``stop`` is set, revert the fault now; ``reason`` explains why.

    - ``sample``: the number of samples so far, including this one.
    - ``score``: the current score, from 0 to 100.
    """

    sample: int
    score: float
    stop: StopCause | None = None
    reason: str = ""


class MetricResult(Value):
    """The result of comparing one metric between the affected and the unaffected pods or instances.

    - ``difference``, ``low``, ``high``: the typical difference and its 98 % confidence interval. The difference is
      ``affected / unaffected`` (1.2 means 20 % higher), or ``affected - unaffected`` if the threshold is absolute.
      ``margin`` is the threshold beyond which a difference counts as a regression.
    - ``is_fatal``: the regression is large enough to fail the comparison on its own.
    - ``samples``: the number of samples compared. Each is the mean of ``length`` measurements, to reduce
      autocorrelation.
    - ``affected``, ``unaffected``: the measurements over time. They are included only if the metric has regressed or
      can fail the comparison on its own. None means no data.
    - ``evidence``: an E-value for each measurement, which shows how strongly the data so far points to harm. A value of
      1 is neutral. The fault is ended if the value reaches ``Judgement.threshold``. The value is None for measurements
      taken before or after the fault. The field is empty when releases are compared.
    """

    name: str
    role: Role
    status: MetricStatus
    reason: str
    difference: float | None = None
    low: float | None = None
    high: float | None = None
    margin: float | None = None
    samples: int = 0
    length: int = 1
    affected: tuple[float | None, ...] = ()
    unaffected: tuple[float | None, ...] = ()
    evidence: tuple[float | None, ...] = ()
    is_fatal: bool = False

    @property
    def is_deciding(self) -> bool:
        """True if this metric can fail the comparison on its own."""
        return self.role == "guard"


class Judgement(Value):
    """The result of a comparison: a verdict (``pass``, ``fail`` or ``inconclusive``) with a human-readable reason.

    - ``score``: from 0 to 100. ``coverage``: the fraction of metrics that have a result.
    - ``stopped``, ``cause``: the sample that triggered an early stop, and why; None if the comparison ran to
      completion.

    A comparison during a fault has further fields, so that a report can plot it:

    - ``start``: the Unix time of each metric's first measurement. Measurements cover the time before, during and after
      the fault.
    - ``every``: the interval between measurements, in seconds.
    - ``threshold``: the statistical evidence of a regression (an E-value) at which a metric with ``role: guard`` stops
      the fault.
    - ``omitted``: the number of metrics left out of ``metrics`` because they passed or were not among the worst.
    - ``recovered``: how many seconds the affected pods or instances took to return to their baseline; None if they did
      not return or the time is unknown. ``recovery`` describes the recovery in words, unless ``reason`` already does.
    """

    verdict: Verdict
    reason: str
    score: float
    coverage: float
    metrics: tuple[MetricResult, ...]
    samples: int
    stopped: int | None = None
    cause: StopCause | None = None
    start: float | None = None
    every: float = 0.0
    threshold: float = 0.0
    omitted: int = 0
    recovered: float | None = None
    recovery: str = ""
