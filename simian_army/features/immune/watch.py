"""Track the probe results after a fault or a rollout, and create the ledger events that report them."""

from collections.abc import Iterable

from msgspec import Struct, field

from simian_army.agent.progress import Progress
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import REVISED, CaseRow, OutcomeData
from simian_army.core.events.severity import BAD
from simian_army.core.model.entities import Target
from simian_army.core.util.values import replace
from simian_army.features.immune.rollouts import Rollout
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.results.base.measurements import Answer
from simian_army.results.base.run_record import ROLLBACK_CHECK, ROLLOUT
from simian_army.results.explain.outcomes import harm_data, revise

BAD_IN_A_ROW = 3
"""How many times in a row a probe must fail before the steady state counts as violated.

One failure is not enough, because probes occasionally fail even on a healthy workload.
"""

STALLED_AFTER = 600.0
"""A rollout counts as stalled once its number of ready, updated pods has not grown for at least this many seconds.

This matches the Kubernetes default for ``progressDeadlineSeconds``.
"""


class Watch(Struct):
    """A period of health monitoring after a fault or a rollout, from ``since`` to ``until`` in monotonic seconds.

    - ``targets``: the faults' targets, or the rollout's workload.
    - ``outcomes``: each fault's stored outcome, by target ID.
    - ``was_good``: whether the steady state held before the rollout. If None, it is determined from the first samples.
    - ``progress``: the rollout's latest state, which is no longer updated once the rollout completes.
    - ``most_serving``: the highest number of new pods that were ready at the same time.
    - ``gap_ends``: the deadline for any expected downtime to end. Some rollout strategies, such as ``Recreate``, stop
      all old pods before a new one is ready.
    """

    record: SteadyStateRecord
    since: float
    until: float
    targets: dict[str, Target] = field(default_factory=dict)
    outcomes: dict[str, AuditEvent] = field(default_factory=dict)
    rollout: Rollout | None = None
    was_good: bool | None = None
    progress: Progress | None = None
    most_serving: int = 0
    gap_ends: float = float("-inf")

    def follow(self, progress: Progress, now: float, seconds: float) -> None:
        """Record the rollout's latest progress, and extend the monitoring period accordingly.

        ``seconds`` is how long monitoring continues after the rollout completes.
        """
        if not self.unfinished() and self.progress:
            return
        if self.progress is None or progress.serving > self.most_serving:
            self.until = now + max(seconds, STALLED_AFTER)
        self.progress = progress
        self.most_serving = max(self.most_serving, progress.serving)
        if not self.unfinished():
            self.until = now + seconds

    def unfinished(self) -> str:
        """Return the reason why the rollout does not count as complete yet, or an empty string if it is complete."""
        if self.progress and not self.most_serving:
            return "none of the new revision's pods became ready"
        return (
            f"the rollout is incomplete ({self.progress.unfinished})"
            if self.progress and self.progress.unfinished
            else ""
        )

    def is_in_gap(self, now: float) -> bool:
        """Return True during expected downtime, after the last old pod has stopped and before a new one is ready."""
        return bool(self.progress and self.progress.plans_gap) and not self.most_serving and now < self.gap_ends

    def is_untouched(self) -> bool:
        """Return True if the rollout has not affected traffic yet, so it cannot have violated the steady state."""
        return bool(self.progress and self.progress.is_untouched) and not self.most_serving

    def wait_out_gap(self, now: float) -> None:
        """Postpone monitoring while downtime is expected, for example during a ``Recreate`` rollout.

        No sample is recorded, and the downtime does not count towards a probe's ``recovers_within`` limit.
        """
        self.since = now
        self.until = max(self.until, self.gap_ends + STALLED_AFTER)
        if self.was_good is None:
            self.was_good = is_good(self.record.measure(list(self.targets.values()))) is True

    def measure(self, now: float) -> None:
        """Run each probe once."""
        self.record.add_sample("after", list(self.targets.values()), now - self.since)
        if self.was_good is None:
            latest = [probe.latest for probe in self.record.probes.values()]
            self.was_good = is_good(answer for answer in latest if answer.grace is None) is True

    def is_broken(self) -> bool:
        """Return True if any probe without ``tolerated: true`` has failed ``BAD_IN_A_ROW`` consecutive times."""
        probes = self.record.probes.values()
        return any(probe.bad_in_a_row >= BAD_IN_A_ROW and not probe.latest.tolerated for probe in probes)

    def without_harm(self, unfinished: str = "") -> list[AuditEvent]:
        """Return the ledger events to write when monitoring ends without finding any harm.

        The events hold the measurements that have not been written yet and, for a rollout, the overall result. A
        fault's result is not included, because it has already been recorded.
        """
        events = self.record.events(now=True)
        if self.rollout:
            conclusion = self.record.conclude(unfinished or self.unfinished())
            if conclusion.result == "broken":
                why = (
                    "a probe failed, but the new revision had not served any traffic yet"
                    if self.is_broken()
                    else f"a probe failed, but did not reach the threshold of {BAD_IN_A_ROW} consecutive failures"
                )
                reason = f"{why}: {conclusion.reason}"
                conclusion = replace(conclusion, result="inconclusive", reason=reason)
            events.append(self.record.conclusion_event(conclusion))
        return events

    def found(self, rule: str, detail: str, key: str, more: EventData) -> AuditEvent:
        """Return an informational FOUND event about the rollout, such as a note that a rollback is starting."""
        (workload,) = self.targets.values()
        data = FindingData(rule=rule, severity="info", group=workload.group, detail=detail) | more
        return self.record.event_factory.create(Phase.FOUND, self.record.run, workload, data, key=key)

    def judged(self, target: Target, detail: str, more: OutcomeData, stage: str = "later") -> AuditEvent:
        """Return a JUDGED event to record that the target failed its steady-state probes.

        Once written, the event blocks new faults on the target's workload, unless this is a dry run.
        """
        if outcome := self.outcomes.get(target.id):
            return revise(self.record.event_factory, outcome, stage, lambda known: replace(known, later_harm=detail))
        data = harm_data(ROLLOUT, target, detail) | OutcomeData(limit=self.until - self.since)
        key = f"{REVISED}{stage}/{self.record.run.id}/{target.id}"
        return self.record.event_factory.create(Phase.JUDGED, self.record.run, target, data | more, key=key)


class RollbackCheck(Struct):
    """Checks that the steady state recovers within ``limit`` seconds of a rollback.

    ``since`` is the time of the rollback, in monotonic seconds.
    """

    watch: Watch
    case: CaseRow
    since: float
    limit: float
    _passes: int = 0

    def measure(self, now: float) -> AuditEvent | None:
        """Run each probe once. Return an event recording whether the workload recovered; None if not yet known."""
        watch = self.watch
        (workload,) = watch.targets.values()
        answers = [answer for answer in watch.record.measure([workload]) if not answer.tolerated]
        self._passes = self._passes + 1 if is_good(answers) else 0
        if self._passes >= BAD_IN_A_ROW:
            detail = f"the system returned to its steady state {now - self.since:.0f} s after the rollback"
            return watch.found(ROLLBACK_CHECK, detail, f"{ROLLBACK_CHECK}/{watch.record.run.id}", EventData())
        if self._passes or now - self.since < self.limit:
            return None
        response = f"the steady state was not restored within {self.limit:g} s of the rollback"
        detail = f"{watch.rollout} failed, and {response}: " + "; ".join(
            each.detail for each in answers if not each.sample.fine
        )
        about = OutcomeData(case=self.case, response=response, previous=BAD)
        return watch.judged(workload, detail, about, ROLLBACK_CHECK)


def is_good(answers: Iterable[Answer]) -> bool | None:
    """Return whether all probes passed, ignoring those whose failures are tolerated.

    Return None if no probe failed but a result is missing.
    """
    fine = {answer.sample.fine for answer in answers if not answer.tolerated}
    return False if False in fine else None if None in fine else True
