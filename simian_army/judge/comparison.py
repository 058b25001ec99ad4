"""Compare the pods or instances that a fault affects with their unaffected peers, during and after the fault."""

import math
import threading
from collections.abc import Sequence
from functools import cache, partial

import msgspec
from msgspec import Struct, field

from simian_army.core.model.entities import Fault, Json, Target
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value, replace
from simian_army.judge.differences import is_number
from simian_army.judge.judge import Judge
from simian_army.judge.metrics.chart_samples import MetricHistory
from simian_army.judge.metrics.counters import refuse_counter
from simian_army.judge.metrics.members import Members
from simian_army.judge.metrics.reader import MetricSource, SampleReader
from simian_army.judge.metrics.series import Pair
from simian_army.judge.model import PROVES_HARM, Judgement, Metric, Rules, Verdict
from simian_army.judge.recovery import Recovery
from simian_army.measuring import sampling
from simian_army.results.base.measurements import JUDGE, Answer, ProbeConclusion, Sample, Stage, SteadyStateResult

BEFORE = 60
"""The number of pre-fault samples used to check that the affected and control groups normally behave alike.

They also show how strongly neighbouring samples are correlated, which a short series cannot. More samples would need a
longer history from the same pods or instances.
"""

RESULTS: dict[Verdict, SteadyStateResult] = {"pass": "held", "fail": "broken", "inconclusive": "inconclusive"}


class ComparisonSettings(Value):
    """One monkey's settings for comparing affected pods or instances with unaffected ones.

    Call this object to create the comparison for a run.

    - ``metrics``: the metrics to compare, one for each query in ``source``.
    - ``every``: seconds between samples.
    - ``control``: the names of the pods or instances to use as the control group. If this is empty, the rest of the
      target's group is used.
    - ``undecided``: the names of the metrics for which the user set no ``role``. If one of them has several time
      series, each series gets the role ``scored``: it counts towards the score, and fails the comparison on its own
      only if its regression is certain.
    - ``recovery_limit``: how many seconds the metrics may take to return to their baseline after the fault.
    """

    source: MetricSource
    clock: Clock
    metrics: tuple[Metric, ...]
    every: float
    rules: Rules
    control: tuple[str, ...] = ()
    undecided: frozenset[str] = frozenset()
    recovery_limit: float = 300.0

    def metric(self, pair: Pair) -> Metric:
        """Return the `Metric` for one time series, based on the settings of the query that returned it."""
        metric = self.metrics[pair.query]
        if pair.labels is not None and metric.name in self.undecided:
            metric = replace(metric, role="scored", fails_if_certain=True)
        return replace(metric, name=pair.name_in(self.names))

    @property
    def names(self) -> tuple[str, ...]:
        """Return the names of all metrics."""
        return tuple(metric.name for metric in self.metrics)

    def check(self, fault: Fault, group: Sequence[Target]) -> str:
        """Before injection, check that the pods or instances a fault will affect are comparable to unaffected ones.

        Return the reason if they are not, and an empty string if they are.
        """
        run = self()
        run.add_fault(fault.target, fault.others, group)
        answer = run.add_sample("before", [fault.target])
        return "" if answer.sample.fine else answer.detail

    def __call__(self) -> RunComparison:
        """Create the comparison for a new run."""
        reader = SampleReader(self.source, self.every)
        return RunComparison(self, reader, MetricHistory(self.every), Judge(self.metrics, self.rules))


class RunComparison(Struct):
    """Compares affected pods or instances with unaffected ones before, during and after a run's faults.

    - ``affected``: the names of the pods or instances that each fault affects, by target ID.
    - ``group``: the names of all pods or instances in the targeted workloads, whether affected or not.
    - ``until``: when the fault ended, as Unix time.
    - ``resumed``: when sampling resumed after the fault, as Unix time.
    - ``fine``, ``detail``, ``score``: whether the latest check passed (None if unknown), its message and its score.
    """

    comparison: ComparisonSettings
    reader: SampleReader
    history: MetricHistory
    judge: Judge
    affected: dict[str, list[str]] = field(default_factory=dict)
    group: set[str] = field(default_factory=set)
    until: float = math.inf
    resumed: float | None = None
    recovery: Recovery | None = None
    fine: bool | None = True
    detail: str = "no samples yet"
    score: float | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def add_fault(self, target: Target, others: Sequence[Target], group: Sequence[Target]) -> None:
        """Add a fault's target to the affected group, along with anything else that the fault affects (``others``).

        ``group`` lists all the pods or instances in the target's workload. By default, the unaffected ones form the
        control group.
        """
        self.affected[target.id] = [target.name, *(other.name for other in others)]
        self.group |= {member.name for member in group}

    def add_sample(self, stage: Stage, targets: Sequence[Target]) -> Answer:
        """Read and evaluate the samples that have arrived since the last call.

        During the fault, the result indicates whether the fault may continue. After the fault, it indicates whether the
        metrics are back to normal, and how long they may take to recover.
        """
        now = self.comparison.clock.now().timestamp()
        grace = None
        with self._lock:
            groups = self._groups(targets)
            if not groups[1].names:
                self.fine = None
                self.detail = (
                    "there are no unaffected pods or instances to compare with: set a control group in `judge.control`"
                )
            elif stage == "before":
                self._check_before(groups, now)
            elif stage == "during":
                self.until = math.inf
                self.resumed = None
                self.recovery = None
                self._judge_harm(groups, now)
            else:
                self.until = min(self.until, now)
                self._judge_harm(groups, now)
                self._judge_recovery(groups, now)
                grace = self._grace()
            return Answer(
                JUDGE,
                Sample(round(now, 1), self.score, self.fine),
                limit="the affected targets perform no worse than the control group",
                unit="score",
                detail=f"{JUDGE}: {self.detail}",
                grace=grace,
                lag=sampling.AFTER + self.reader.source.delay,
            )

    def conclude(self) -> tuple[ProbeConclusion, Json]:
        """Return the final verdict in the form of a probe result, together with the full judgement as JSON."""
        judgement = self.history.added_to(self._with_recovery(self.judge.conclude()))
        result = ProbeConclusion(JUDGE, RESULTS[judgement.verdict], f"{JUDGE}: {judgement.reason}")
        return result, msgspec.to_builtins(judgement)

    def _groups(self, targets: Sequence[Target]) -> tuple[Members, Members]:
        """Return the two groups to compare: the pods or instances that the faults affect, and the control group."""
        scope = targets[0].scope if targets else ""
        affected = {name for target in targets for name in self.affected.get(target.id, ())}
        others = Members(self.comparison.control, scope, are_patterns=True)
        if not others.names:
            others = Members(tuple(sorted(self.group - affected)), scope)
        return Members(tuple(sorted(affected)), scope), others

    def _check_before(self, groups: Sequence[Members], now: float) -> None:
        try:
            samples = self.reader.read_last(self.comparison.names, groups, now, BEFORE)
            metrics = [self.comparison.metric(pair) for pair in self.reader.pairs]
            affected, unaffected = (list(zip(*rows, strict=True)) for rows in list(zip(*samples, strict=True))[1:])
            find_counter = cache(self.reader.source.find_counter)  # a query may have thousands of series
            for pair, metric, a, u in zip(self.reader.pairs, metrics, affected, unaffected, strict=True):
                refuse_counter(metric.name, a, u, partial(find_counter, pair.query))
        except SimianError as error:
            self.fine = None
            self.detail = f"{self.reader.source}: {error}"
            return
        for sample in samples:
            self.history.add(*sample)
        for number, pair in enumerate(self.reader.pairs):
            values = {*affected[number], *unaffected[number]}
            is_idle = not any(map(is_number, values)) or (values == {0} and metrics[number].worse == "lower")
            if pair.labels is not None and is_idle:  # such as a path without traffic
                metrics[number] = replace(metrics[number], required=False)
        self.judge = Judge(metrics, self.comparison.rules)
        problems = self.judge.check_before(affected, unaffected)
        self.fine = None if problems else True
        self.detail = "; ".join(problems) or "the affected and control groups are comparable"

    def _judge_harm(self, groups: Sequence[Members], now: float) -> None:
        """Check new metric samples for a regression. Ignore samples that cover any time after the fault ended."""
        end = min(now - self.reader.source.delay, self.until)
        for time, affected, unaffected in self.reader.read_new(groups, end):
            interim = self.judge.add_sample(affected, unaffected)
            self.history.add(time, affected, unaffected, self.judge.evidence())
            self.score = interim.score
            self.fine = not interim.stop or (False if interim.stop in PROVES_HARM else None)
            self.detail = interim.reason or f"no regression after {counted(interim.sample, 'sample')}"
        self.detail = self.reader.problem or self.detail

    def _judge_recovery(self, groups: Sequence[Members], now: float) -> None:
        """Read the new samples from after the fault, and check whether the metrics are back to their baseline.

        Do nothing if they have already recovered.
        """
        if self._is_recovered:
            return
        latest = now - self.reader.source.delay
        if self.resumed is None:
            self.fine = False
            self.detail = "no samples have been collected since the fault ended"
            if latest < self.until:
                return  # samples from the time of the fault may still arrive
            self.reader.skip_to(self.until)
            self.resumed = self.reader.next
        for time, affected, unaffected in self.reader.read_new(groups, latest):
            self.history.add(time, affected, unaffected)
            if not self._is_recovered:
                self.recovery = self.judge.add_sample_after(affected, unaffected)
                self.fine = self._is_recovered or (None if self.recovery.is_silent else False)
                self.detail = self._recovery_text()
        self.detail = self.reader.problem or self.detail

    def _grace(self) -> float | None:
        """Return how many seconds the metrics may take to return to normal after the fault.

        Return None if there has been no data for a while, so that the run does not keep waiting for a recovery.
        """
        if self.recovery and self.recovery.is_silent:
            return None
        needed = (self.judge.samples_to_recover() + 2) * self.comparison.every
        return max(self.comparison.recovery_limit, needed) + self.reader.source.delay

    @property
    def _is_recovered(self) -> bool:
        return self.recovery is not None and self.recovery.samples is not None

    def _recovery_seconds(self) -> float | None:
        """Return how many seconds the metrics took to return to normal after the fault, or None if they have not."""
        if self.recovery is None or not self.recovery.samples or self.resumed is None:
            return None
        return round(self.resumed + self.recovery.samples * self.comparison.every - self.until, 1)

    def _recovery_text(self) -> str:
        seconds = self._recovery_seconds()
        if seconds is not None:
            return f"back to normal within {seconds:.0f} s of the fault ending"
        if self._is_recovered:
            return "no metric regressed"
        return self.recovery.reason if self.recovery else "no samples were collected after the fault"

    def _with_recovery(self, judgement: Judgement) -> Judgement:
        """Return ``judgement``, updated to show whether the metrics recovered after the fault.

        If they did not, the verdict becomes "fail". If recovery could not be verified, a "pass" becomes "inconclusive".
        """
        if self.until == math.inf:
            return judgement
        text = self._recovery_text()
        judgement = replace(judgement, recovered=self._recovery_seconds(), recovery=text)
        if self._is_recovered:
            return judgement
        is_worse = any(metric.status == "harmed" for metric in judgement.metrics)
        worse = f"; during the fault {judgement.reason}" if is_worse else ""
        if self.recovery and self.recovery.is_harmed and judgement.verdict != "fail":
            return replace(judgement, verdict="fail", reason=f"did not recover: {text}{worse}", recovery="")
        if judgement.verdict == "pass":
            reason = f"recovery could not be verified: {text}{worse}"
            return replace(judgement, verdict="inconclusive", reason=reason, recovery="")
        return judgement
