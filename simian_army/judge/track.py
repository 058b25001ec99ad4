"""Track the evidence that a metric has regressed, updating it as each sample arrives."""

from collections.abc import Sequence
from typing import cast

from simian_army.core.util.text import decimal_text
from simian_army.core.util.values import replace
from simian_army.judge.baseline import Baseline
from simian_army.judge.conclusions import MetricConclusion, conclude_metric
from simian_army.judge.differences import is_number
from simian_army.judge.evidence import RunningTest, evidence
from simian_army.judge.model import Metric, MetricResult, MetricStatus, Rules


class Track:
    """Collects one metric's samples, and tracks the statistical evidence that the metric has regressed.

    - ``baseline``: the metric's behaviour before the fault. If it is None, samples are assumed to be independent.
    - ``without_data``: the number of consecutive samples with no data.
    - ``past_limit``: the number of consecutive samples that exceeded the metric's hard limit.
    - ``harm``: a description of any harm detected while samples were still arriving. If it is empty, a final test over
      all samples decides the result.
    """

    def __init__(self, metric: Metric) -> None:
        self.metric = metric
        self.baseline: Baseline | None = None
        self.affected: list[float | None] = []
        self.unaffected: list[float | None] = []
        self.without_data = self.past_limit = 0
        self.harm = ""
        self.test = RunningTest(metric, 1)
        self.spill_over: RunningTest | None = None

    def start(self, baseline: Baseline) -> None:
        """Set up the metric's statistical tests, using the baseline that was measured before the fault."""
        self.baseline = baseline
        self.test = RunningTest(self.metric, baseline.length)
        if baseline.usual is not None:
            self.spill_over = RunningTest(self.metric, baseline.usual_length, skip_zeros=False)

    @property
    def problem(self) -> str:
        """Why this metric is unsuitable for comparing the affected and control groups; empty if it is suitable."""
        return self.baseline.problem if self.baseline else ""

    @property
    def is_optional(self) -> bool:
        """True if the metric can be ignored, because it is not marked ``required`` and lacked data before the fault."""
        return self.baseline is not None and self.baseline.is_missing and not self.metric.required

    @property
    def evidence(self) -> float:
        """The statistical evidence of harm so far, as an E-value.

        A value of 1 is neutral. Higher values suggest harm. For example, if the fault is harmless, the chance that the
        value reaches 20 is at most 5%.
        """
        return 0.0 if self.problem else evidence(self.test.samples, self.test.worse)

    @property
    def spill_over_evidence(self) -> float:
        """The evidence that the fault also harms the pods or instances that it did not target.

        Their samples are compared with the baseline from before the fault. The result is an E-value: the larger it is,
        the stronger the evidence. It is 0 if there is no baseline value.
        """
        return evidence(self.spill_over.samples, self.spill_over.worse) if self.spill_over else 0.0

    def add(self, affected: float | None, unaffected: float | None) -> None:
        """Add one value each for the affected group and the control group, and update the statistical tests."""
        self.affected.append(affected)
        self.unaffected.append(unaffected)
        self.without_data = 0 if is_number(affected) and is_number(unaffected) else self.without_data + 1
        self.past_limit = self.past_limit + 1 if self.metric.is_past_limit(affected) else 0
        self.test.add(affected, unaffected)
        if self.spill_over and self.baseline:
            self.spill_over.add(unaffected, self.baseline.usual)

    def harm_by_limit(self) -> str:
        """Record that the metric exceeded its hard limit on the affected pods or instances, and return the reason."""
        value = cast("float", self.affected[-1])
        limit = cast("float", self.metric.limit)
        self.harm = f"{decimal_text(value, 3)} in the affected group; the limit is {decimal_text(limit)}"
        return self.harm

    def harm_by_evidence(self) -> str:
        """Record that the statistical test found a regression in this metric, and return a message describing it."""
        self.harm = f"exceeded the threshold in {self.test.worse} of {self.test.samples} samples"
        return self.harm

    def conclude(self, rules: Rules) -> MetricConclusion:
        """Return the final result for the metric, based on all its samples."""
        conclusion = conclude_metric(
            self.metric, self.affected, self.unaffected, rules, self.baseline.length if self.baseline else None
        )
        if self.harm and conclusion.result.status != "harmed":
            return MetricConclusion(replace(conclusion.result, status="harmed", reason=self.harm), 0)
        if self.problem and conclusion.result.status != "missing":
            status: MetricStatus = "missing" if self.is_optional else "inconclusive"
            return MetricConclusion(replace(conclusion.result, status=status, reason=self.problem))
        return conclusion

    def with_series(self, result: MetricResult) -> MetricResult:
        """Return the metric's result with its raw samples attached, if they are worth keeping.

        There may be thousands of metrics, so samples are attached only if the metric has regressed or can fail the
        comparison on its own.
        """
        if not result.is_deciding and result.status != "harmed":
            return result
        return replace(result, affected=_numbers(self.affected), unaffected=_numbers(self.unaffected))


def _numbers(series: Sequence[float | None]) -> tuple[float | None, ...]:
    return tuple(value if is_number(value) else None for value in series)
