"""Accumulate one probe's samples, until they are stored in the ledger."""

from collections.abc import Iterator

from msgspec import Struct, field

from simian_army.core.util.values import replace
from simian_army.measuring.route_rules import RouteCode, RouteVerdict
from simian_army.results.base.measurements import Answer, Measurement, ProbeConclusion, Sample, Stage
from simian_army.results.base.sent_requests import RequestSecond


class ProbeRecord(Struct):
    """Accumulates one probe's results during a run.

    - ``broken``, ``unknown``: descriptions of the first failure and of the first missing result. Results from the grace
      period, in which the probe is allowed to fail, do not count.
    - ``unsaved``: the samples that still have to be written to the ledger, as ``(samples, message)`` for each stage.
      The message describes the last sample that failed or, if none did, the last one that had no result.
    - ``unsaved_requests``: the request statistics for those samples.
    - ``bad_in_a_row``: the number of failures since the probe last passed.
    - ``was_late``: true if the probe failed during its grace period.
    - ``broken_at``: the Unix time at which that failure began.
    - ``verdict``: the latest verdict on its requests, if it ``has_requests``.
    """

    latest: Answer
    stages: set[Stage] = field(default_factory=set)
    broken: str = ""
    unknown: str = ""
    unsaved: dict[Stage, tuple[list[Sample], str]] = field(default_factory=dict)
    unsaved_requests: dict[Stage, tuple[RequestSecond, ...]] = field(default_factory=dict)
    bad_in_a_row: int = 0
    was_late: bool = False
    broken_at: float | None = None
    has_requests: bool = False
    verdict: RouteVerdict = RouteVerdict()

    def add(self, stage: Stage, answer: Answer, *, excused: bool) -> None:
        """Record a probe result.

        If ``excused`` is true, the probe is in its grace period and a failure counts as a pass.
        """
        self.latest = answer
        self.has_requests = self.has_requests or bool(answer.requests)
        self.stages.add(stage)
        sample = answer.sample
        if excused and sample.fine is False:
            sample = replace(sample, fine=True)  # a failure within the grace period counts as a pass
            self.was_late = True
        samples, detail = self.unsaved.get(stage, ([], ""))
        has_failure = any(earlier.fine is False for earlier in samples)
        if sample.fine is False or (sample.fine is None and not has_failure):
            detail = answer.detail
        self.unsaved[stage] = [*samples, sample], detail
        self.unsaved_requests[stage] = self.unsaved_requests.get(stage, ()) + answer.requests
        if sample.fine is not None:
            self.bad_in_a_row = 0 if sample.fine else self.bad_in_a_row + 1
        if sample.fine is False:
            self.broken = self.broken or answer.detail
            self.broken_at = self.broken_at or self.verdict.finding.began or sample.at
        elif sample.fine is None and not excused:
            self.unknown = self.unknown or answer.detail

    @property
    def has_outage(self) -> bool:
        """True if the probe has failed, whether or not a fault is to blame."""
        return bool(self.broken) or self.verdict.finding.code is RouteCode.EARLIER_OUTAGE

    @property
    def is_still_failing(self) -> bool:
        """True if the probe's latest results are part of an outage."""
        return self.verdict.is_still_failing if self.has_requests else self.latest.sample.fine is False

    def so_far(self) -> ProbeConclusion:
        """Return this probe's result until now: ``held`` (passed), ``broken`` (failed) or ``inconclusive``."""
        name = self.latest.probe
        if self.broken:
            return ProbeConclusion(name, "broken", self.broken, self.latest.limits)
        if self.unknown:
            return ProbeConclusion(name, "inconclusive", self.unknown)
        return ProbeConclusion(name, "held", self.latest.detail)

    def conclude(self) -> ProbeConclusion:
        """Return this probe's final result, which also needs a passing sample from after the fault."""
        probe = self.so_far()
        if probe.result != "held":
            return probe
        if self.verdict.is_unresolved:
            return ProbeConclusion(probe.probe, "inconclusive", f"{probe.probe}: its outage was not seen to end")
        if not self.latest.sample.fine:
            return replace(probe, result="inconclusive")
        if "after" not in self.stages:
            return ProbeConclusion(probe.probe, "inconclusive", f"{probe.probe}: not measured after the fault")
        return probe

    def take_unsaved(self) -> Iterator[Measurement]:
        """Yield the samples that are not in the ledger yet, and mark them as saved."""
        unsaved = self.unsaved
        self.unsaved = {}
        latest = self.latest
        limits = latest.limit, latest.low, latest.high, latest.unit
        for stage, (samples, detail) in unsaved.items():
            requests = self.unsaved_requests.pop(stage, ())
            yield Measurement(latest.probe, stage, tuple(samples), *limits, latest.tolerated, detail, requests)
