"""Compare the pods or instances that a fault affects with an unaffected control group, sample by sample.

Each sample consists of two lists, one for the affected group and one for the control group, with one value per metric
in the order of the metrics. Both groups are measured at the same time, so common factors such as load cancel out. None
or NaN means no data::

    judge = Judge([Metric("latency", role="guard"), Metric("errors", absolute=0.005)])
    if not judge.check_before(affected_before, unaffected_before):   # one series per metric
        inject()
        for affected, unaffected in samples:                  # every few seconds
            if judge.add_sample(affected, unaffected).stop:
                break
        judgement = judge.conclude()
"""

import math
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence

from simian_army.core.util.values import Value, replace
from simian_army.judge.baseline import Baseline, baseline
from simian_army.judge.conclusions import correct_for_chance
from simian_army.judge.differences import difference, independent_length
from simian_army.judge.evidence import convincing, samples_needed
from simian_army.judge.intervals import FEWEST
from simian_army.judge.model import (
    PROVES_HARM,
    Interim,
    Judgement,
    Metric,
    MetricResult,
    MetricStatus,
    Rules,
    Series,
    StopCause,
    Verdict,
)
from simian_army.judge.recovery import AMONG, MetricRecovery, Recovery
from simian_army.judge.track import Track

PAST_LIMIT = 2  # consecutive samples beyond a metric's hard limit that stop the fault

MOST_TESTED = 2000
"""Longer series are averaged in blocks for the sequential test, whose cost is quadratic in its number of samples."""

type Counted = Sequence[tuple[Metric, MetricResult]]


class Judge:
    """Decides whether a fault or release is harmful by comparing the affected replicas with a control group."""

    def __init__(self, metrics: Sequence[Metric], rules: Rules | None = None) -> None:
        self.metrics = tuple(metrics)
        self.rules = rules or Rules()
        self._tracks = [Track(metric) for metric in self.metrics]
        self._deciding = [track for track in self._tracks if track.metric.is_deciding]
        self._scored = [track for track in self._tracks if track.metric.role != "info"]
        # Bonferroni correction: the deciding metrics share the accepted rate of false stops.
        self.threshold = max(len(self._deciding), 1) / self.rules.false_stops
        self._samples = 0
        self._stop: Stop | None = None
        self._recoveries: dict[int, MetricRecovery] | None = None

    def check_before(self, affected: Sequence[Series], unaffected: Sequence[Series]) -> Sequence[str]:
        """Check that the affected and unaffected pods or instances behave alike before the fault.

        Return the reasons why they cannot be compared, or an empty sequence if they can. Pass one series per metric,
        with at least 30 and preferably 60 samples.

        This also estimates each metric's autocorrelation, and its normal value in the control group. That value is
        needed later, to detect whether the fault harms the control group too.
        """
        to_stop = max(FEWEST, samples_needed(self.threshold))
        for track, a, u in zip(self._tracks, affected, unaffected, strict=True):
            needed = to_stop if track.metric.is_deciding else FEWEST
            track.start(baseline(track.metric, a, u, self.rules, needed))
        problems = [(track.metric, track.problem) for track in self._scored if track.problem and not track.is_optional]
        reasons = [f"{metric.name}: {problem}" for metric, problem in problems if metric.is_deciding]
        if problems and not reasons and 1 - len(problems) / len(self._scored) < self.rules.coverage:
            first, problem = problems[0]
            reasons = [f"{len(problems)} of {len(self._scored)} metrics cannot be compared; {first.name}: {problem}"]
        return reasons

    def learn(self, affected: Sequence[Series], unaffected: Sequence[Series]) -> None:
        """Estimate each metric's autocorrelation from the same samples that will be judged.

        Use this instead of ``check_before`` if there are no samples from before the fault.
        """
        for track, a, u in zip(self._tracks, affected, unaffected, strict=True):
            differences = [difference(track.metric, *pair) for pair in zip(a, u, strict=True)]
            length = max(independent_length(differences), math.ceil(len(differences) / MOST_TESTED))
            track.start(Baseline(length))

    def add_sample(self, affected: Series, unaffected: Series) -> Interim:
        """Add one sample of each metric, and return an interim result that shows whether to stop the fault.

        Checking after every sample does not inflate the false-positive rate. Once there is a reason to stop, every
        later call returns the same reason.
        """
        self._samples += 1
        self._recoveries = None
        for track, a, u in zip(self._tracks, affected, unaffected, strict=True):
            track.add(a, u)
        worse = self._worse_now()
        statuses: list[tuple[Metric, MetricStatus]] = [
            (track.metric, "harmed" if track in worse else "ok") for track in self._scored
        ]
        now = score(statuses, self.rules)
        if self._stop is None and (found := next(self._reasons_to_stop(worse, now), None)):
            self._stop = Stop(self._samples, *found)
        if self._stop:
            return Interim(self._samples, now, self._stop.cause, self._stop.reason)
        return Interim(self._samples, now)

    def add_sample_after(self, affected: Series, unaffected: Series) -> Recovery:
        """Add one sample of each metric from after the fault, and return the recovery state.

        Normally, only ``guard`` metrics (those that can fail the comparison on their own) have to recover. If the fault
        was stopped because of a low overall score, every metric that regressed has to recover too.
        """
        if self._recoveries is None:
            worse = self._worse_now() if self._stop and self._stop.cause == "score" else set()
            self._recoveries = {
                number: MetricRecovery(track.metric, track.baseline)
                for number, track in enumerate(self._tracks)
                if track.baseline and not track.problem and (track.metric.is_deciding or track in worse)
            }
        for number, metric in self._recoveries.items():
            metric.add(affected[number], unaffected[number])
        waiting = [metric for metric in self._recoveries.values() if metric.recovered is None]
        if not waiting:
            return Recovery(max((metric.recovered or 0 for metric in self._recoveries.values()), default=0))
        worst = max(waiting, key=lambda metric: metric.evidence)
        is_silent = any(metric.without_data >= AMONG for metric in waiting)
        return Recovery(None, worst.evidence >= self._recovery_threshold, is_silent, worst.reason())

    def samples_to_recover(self) -> int:
        """Return the minimum number of post-fault samples needed to detect that a metric has not recovered."""
        length = max((track.baseline.length for track in self._deciding if track.baseline), default=1)
        return length * samples_needed(self._recovery_threshold)

    @property
    def _recovery_threshold(self) -> float:
        return max(len(self._recoveries or self._deciding), 1) / self.rules.false_stops

    def evidence(self) -> list[float]:
        """Return each metric's current E-value. The higher the value, the stronger the evidence of a regression.

        The fault is stopped as soon as the E-value of any metric with ``role: guard`` reaches ``self.threshold``.
        """
        return [track.evidence for track in self._tracks]

    def conclude(self) -> Judgement:
        """Return the final judgement, based on all samples, once the comparison has finished or stopped early."""
        results = correct_for_chance(self.metrics, [track.conclude(self.rules) for track in self._tracks])
        answer = judgement(self.metrics, results, self.rules, self._samples, self._stop)
        kept = [track.with_series(result) for track, result in zip(self._tracks, results, strict=True)]
        return replace(answer, metrics=tuple(kept), threshold=self.threshold)

    def _worse_now(self) -> set[Track]:
        return {self._scored[i] for i in convincing([track.evidence for track in self._scored])}

    def _reasons_to_stop(self, worse: set[Track], now: float) -> Iterator[tuple[StopCause, str]]:
        for track in self._deciding:
            if track.past_limit >= PAST_LIMIT:
                yield "limit", f"{track.metric.name}: {track.harm_by_limit()}"
            if track.evidence >= self.threshold:
                yield "harm", f"{track.metric.name}: {track.harm_by_evidence()}"
        if worse and now < self.rules.fail_score:
            first = min(f"{track.metric.name}: {track.harm_by_evidence()}" for track in worse)
            yield "score", f"{len(worse)} of {len(self._scored)} metrics regressed; {first}"
        yield from self._reasons_to_doubt()

    def _reasons_to_doubt(self) -> Iterator[tuple[StopCause, str]]:
        for track in self._deciding:
            if track.without_data >= self.rules.gap and not track.is_optional:
                yield "no data", f"{track.metric.name}: no data in {track.without_data} consecutive samples"
            if track.spill_over_evidence >= self.threshold:
                yield "contaminated", f"{track.metric.name}: the control group also degraded"


def judge_series(
    metrics: Sequence[Metric],
    affected: Sequence[Series],
    unaffected: Sequence[Series],
    rules: Rules | None = None,
    before: tuple[Sequence[Series], Sequence[Series]] | None = None,
) -> Judgement:
    """Compare time series that have already been collected, such as those from files. Pass one series per metric.

    All series in ``affected`` and ``unaffected`` must have the same length. ``before`` is an optional baseline: an
    ``(affected, unaffected)`` pair from before the fault or release. Its series must match each other in length.

    Gaps in the data do not stop the comparison, but a metric with too many gaps is treated as missing.
    """
    samples = max(map(len, affected), default=0)
    judge = Judge(metrics, replace(rules or Rules(), planned=samples, gap=sys.maxsize))
    if before:
        judge.check_before(*before)
    else:
        judge.learn(affected, unaffected)
    for a, u in zip(zip(*affected, strict=True), zip(*unaffected, strict=True), strict=True):
        judge.add_sample(a, u)
    return judge.conclude()


class Stop(Value):
    """A request to stop a comparison early, with the reason and the number of the sample that triggered it."""

    sample: int
    cause: StopCause
    reason: str


def score(metrics: Iterable[tuple[Metric, MetricStatus]], rules: Rules) -> float:
    """Return the percentage of passing metrics, as a weighted mean over the metric groups.

    Inconclusive metrics are ignored, and missing ones count as failing.
    """
    groups: dict[str, Counter[MetricStatus]] = defaultdict(Counter)
    for metric, status in metrics:
        if status != "inconclusive":
            groups[metric.group][status] += 1
    weights = {group: (rules.weights or {}).get(group, 1.0) for group in groups}
    total = sum(weights.values())
    if total <= 0:
        return 0.0
    return 100 * sum(weights[group] * found["ok"] / found.total() for group, found in groups.items()) / total


def judgement(
    metrics: Sequence[Metric], results: Sequence[MetricResult], rules: Rules, samples: int, stop: Stop | None
) -> Judgement:
    """Combine the metrics' results into a verdict. The reason always names the worst regression, if there is one."""
    pairs = list(zip(metrics, results, strict=True))
    counted = [
        (metric, result)
        for metric, result in pairs
        if metric.role != "info" and (metric.required or result.status != "missing")
    ]
    covered = len(_answered(counted)) / len(counted) if counted else 0.0
    total = score(((metric, result.status) for metric, result in counted), rules)
    worse = sorted((pair for pair in pairs if pair[1].status == "harmed"), key=_importance, reverse=True)
    verdict: Verdict = "pass"
    answered = len(_answered(counted))
    unclear = f"; {len(counted) - answered} inconclusive" if answered < len(counted) else ""
    reason = f"{answered} of {len(counted)} metrics are within their thresholds, based on {samples} samples{unclear}"
    if harm := next(_harms(counted, worse, rules, stop), ""):
        verdict = "fail"
        reason = harm
    elif doubt := next(_doubts(counted, total, rules, samples, stop), ""):
        verdict = "inconclusive"
        reason = f"{_name_worse(worse)}; {doubt}" if worse else doubt
    elif worse:
        fine = sum(result.status == "ok" for _, result in counted)
        reason = f"{fine} of {len(counted)} metrics passed, but {_name_worse(worse)}"
    if any(_fails_alone(result) for _, result in counted):
        total = 0.0
    ended = (stop.sample, stop.cause) if stop else (None, None)
    return Judgement(verdict, reason, round(total, 1), round(covered, 3), tuple(results), samples, *ended)


def _answered(counted: Counted) -> Counted:
    return [(metric, result) for metric, result in counted if result.status in {"ok", "harmed"}]


def _fails_alone(result: MetricResult) -> bool:
    return result.status == "harmed" and (result.is_deciding or (result.is_fatal and result.role != "info"))


def _importance(pair: tuple[Metric, MetricResult]) -> tuple[bool, bool, float]:
    """Return a sort key that is highest for the worst regression.

    Metrics that are bad enough to fail the whole comparison rank highest, and informational metrics rank lowest. Within
    each rank, metrics are ordered by how much they changed relative to their thresholds.
    """
    metric, result = pair
    times = math.inf  # an increase from 0 has no ratio
    if result.difference is not None and metric.absolute is None:
        times = abs(math.log(max(result.difference, sys.float_info.min))) / math.log(metric.ratio)
    elif result.difference is not None and metric.absolute is not None:
        times = abs(result.difference) / metric.absolute
    return _fails_alone(result), metric.role != "info", times


def _name_worse(worse: Counted, so: str = " regressed") -> str:
    """Describe the first metric's regression, and mention any other metrics that regressed."""
    first, *others = (result for _, result in worse)
    more = f"; {len(others)} other metrics also regressed" if others else ""
    if len(others) == 1:
        more = f"; {others[0].name} also regressed"
    return f"{first.name}{so}: {first.reason}{more}"


def _harms(counted: Counted, worse: Counted, rules: Rules, stop: Stop | None) -> Iterator[str]:
    if worse and _fails_alone(worse[0][1]):
        yield _name_worse(worse, "")
    if stop and stop.cause in PROVES_HARM:
        yield stop.reason
    # missing and inconclusive metrics prevent a pass, but are not evidence of harm
    statuses: list[tuple[Metric, MetricStatus]] = [
        (metric, "harmed" if result.status == "harmed" else "ok") for metric, result in counted
    ]
    if worse and score(statuses, rules) < rules.fail_score:
        harmed = sum(status == "harmed" for _, status in statuses)
        yield f"{harmed} of {len(counted)} metrics regressed; the worst is {_name_worse(worse[:1], '')}"


def _doubts(counted: Counted, total: float, rules: Rules, samples: int, stop: Stop | None) -> Iterator[str]:
    if stop:
        yield stop.reason
    if not counted:
        yield "none of the scored metrics has data"
    unsure = [result for _, result in counted if result.status not in {"ok", "harmed"}]
    yield from (f"{result.name}: {result.reason}" for result in unsure if result.is_deciding)
    if samples < rules.coverage * rules.planned:
        yield f"only {samples} of {rules.planned} planned samples were compared"
    if counted and len(_answered(counted)) / len(counted) < rules.coverage:
        first = f"{unsure[0].name}: {unsure[0].reason}"
        yield f"{len(unsure)} of {len(counted)} metrics are inconclusive or have no data; for example, {first}"
    if total < rules.pass_score:
        missing = next((f"; {result.name}: {result.reason}" for result in unsure if result.status == "missing"), "")
        yield f"the score is {total:.0f}, but {rules.pass_score:g} is required to pass{missing}"
