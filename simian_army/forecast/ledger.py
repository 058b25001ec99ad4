"""Simulate the ledger's contents at a future time, assuming that every run before then succeeds."""

from collections.abc import Sequence
from copy import copy
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Fault, Halt
from simian_army.core.model.targets import places_of
from simian_army.core.util.values import replace
from simian_army.forecast.resilience_durations import announced_duration, usual_durations

BEGUN = timedelta(seconds=1)
"""The simulated delay between a run's scheduled time and its faults. Real faults also take a moment to start."""

WHOLE = timedelta(minutes=1)
"""How long the forecast assumes that a group, such as a workload, takes to recover from a fault.

The real time is not known in advance. If recovery were instant, the forecast would show faults that the guards deny
while a group is still recovering.
"""


class SimulatedFault(Struct):
    """A fault in a forecast.

    - ``ends``: when the fault ends.
    - ``judged``: when the target's group is assumed to have recovered.
    - ``hides``: True if searches for targets would not find this target while the fault is active.
    - ``known``: True once the fault's outcome has been recorded in the simulated ledger.
    """

    attempt: Attempt
    ends: datetime
    judged: datetime
    hides: bool = False
    known: bool = False


class SimulatedLedger(Struct):
    """A simulated ledger for forecasts. It reads from the real ledger, but never writes to it.

    ``now`` is the simulated time, which only moves forward. ``since`` is the earliest time for which faults are loaded
    from the real ledger. Any of these faults that are still active are assumed to end at their deadline, or within a
    minute if they have no duration (a pod deletion, for example). A resilience test is assumed to take as long as the
    workload's earlier tests. ``tested`` has the time at which each target's latest test ended during the simulation.
    ``recovery`` is how long a group takes to recover from a simulated fault.
    """

    real: Ledger
    now: datetime
    since: datetime
    recovery: timedelta = WHOLE
    tested: dict[str, datetime] = field(default_factory=dict)
    _durations: dict[str, timedelta] = field(default_factory=dict)
    _past: list[Attempt] = field(default_factory=list)
    _open: list[SimulatedFault] = field(default_factory=list)
    _appended: list[AuditEvent] = field(default_factory=list)
    _seq: int = field(default=0)

    def __post_init__(self) -> None:
        """Load the real faults: those whose end can be predicted into ``_open``, and the rest into ``_past``."""
        self._seq = self.real.last_seq()
        deadlines = {(event.run, event.target): _deadline(event, self.now) for event, _ in self.real.open_faults()}
        attempts = self.real.attempts(self.since, with_tests=True)
        self._durations = usual_durations(self.real, attempts)
        for attempt in attempts:
            if attempt.is_test and not attempt.open:
                continue  # no guard counts finished tests
            ends = deadlines.get((attempt.run, attempt.target))
            needs_repair = attempt.phase is Phase.STUCK or attempt.is_unrecovered
            if attempt.verdict_due:  # it usually comes much sooner
                self._past.append(replace(attempt, verdict_due=min(attempt.verdict_due, self.now + WHOLE)))
            elif not attempt.open or needs_repair or ends is None:
                self._past.append(attempt)
            elif attempt.is_test:
                ends = min(ends, self._expected_end(attempt))
                self._open.append(SimulatedFault(attempt, ends, judged=ends))
            else:
                self._open.append(SimulatedFault(attempt, ends, judged=ends + WHOLE))  # WHOLE: the time to recover

    @property
    def active(self) -> list[SimulatedFault]:
        """The faults and tests that are active at the simulated time."""
        return [fault for fault in self._open if fault.attempt.open]

    @property
    def affected(self) -> dict[str, frozenset[str]]:
        """Return the IDs of the targets with an active fault, by group."""
        targets: dict[str, frozenset[str]] = {}
        for fault in self.active:
            if not fault.attempt.is_test:
                group = fault.attempt.group
                targets[group] = targets.get(group, frozenset()) | {fault.attempt.target}
        return targets

    @property
    def hidden(self) -> frozenset[str]:
        """The IDs of the targets that are temporarily missing from listings because of an active fault."""
        return frozenset(fault.attempt.target for fault in self.active if fault.hides)

    def holder(self, target: str) -> str:
        """Return the ID of the run that has an active fault on the target; empty if there is none."""
        return next((fault.attempt.run for fault in self.active if fault.attempt.target == target), "")

    def judged_by(self, run: Run) -> datetime:
        """Return a time just after the verdicts of all of a simulated run's faults."""
        return max([run.at, *(fault.judged for fault in self._open if fault.attempt.run == run.id)]) + BEGUN

    def advance(self, now: datetime) -> None:
        """Advance the simulation to ``now``.

        Expired faults are treated as reverted. Once a fault's assumed recovery time has elapsed, its outcome is
        recorded as a pass.
        """
        self.now = now
        for fault in self._open:
            if fault.attempt.is_test and now > fault.ends:  # a test has no outcome to judge
                self.tested[fault.attempt.target] = fault.ends
                fault.known = True
                continue
            if fault.attempt.open and now > fault.ends:
                fault.attempt = replace(fault.attempt, phase=Phase.REVERTED, open=False)
                self._past.append(fault.attempt)
            if now > fault.judged:
                self._judge(fault)
        self._open = [fault for fault in self._open if not fault.known]

    def begin(self, run: Run, fault: Fault, *, hides: bool, expected: timedelta = timedelta(0)) -> None:
        """Record a fault that the simulated run would inject.

        ``hides`` is True if the target would be missing from the platform's listings while the fault is active.
        ``expected`` is the duration of a resilience test, if the workload has no earlier tests.
        """
        at = run.at + BEGUN  # a fault starts a moment after its run
        target = fault.target
        duration = self._durations.get(target.id, expected) if fault.is_test else fault.hold
        ends = at + (duration or self.recovery)
        attempt = attempt_of(run, fault, at)
        judged = ends + self.recovery if fault.hold else ends  # without a hold, `ends` already includes the recovery
        self._open.append(SimulatedFault(attempt, ends, judged, hides))

    def include(self, fault: SimulatedFault) -> None:
        """Add a fault from another simulation, unless its target already has one."""
        if not self.holder(fault.attempt.target):
            self._open.append(copy(fault))

    def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
        """Store the events in memory only."""
        for event in events:
            self._seq += 1
            self._appended.append(replace(event, seq=self._seq))
        return events

    def attempts(self, since: datetime, *, with_tests: bool = False) -> Sequence[Attempt]:
        """Return the real and simulated faults, like ``Ledger.attempts``."""
        opened = [fault.attempt for fault in self.active if with_tests or not fault.attempt.is_test]
        past = [attempt for attempt in self._past if attempt.at >= since or attempt.open or attempt.stopped]
        return sorted([*past, *opened], key=lambda attempt: attempt.at)

    def without_outcome(self) -> Sequence[tuple[AuditEvent, AuditEvent | None]]:
        """Return an ``(INTENDED event, None)`` pair for each fault that has no outcome yet.

        In ``Ledger.without_outcome``, the second item is the event that ended the fault. Here it is always None.
        """
        attempts = [fault.attempt for fault in self._open if not fault.attempt.is_test]
        simulated = [(_event(attempt, Phase.INTENDED, IntentData()), None) for attempt in attempts]
        return [*simulated, *self._stuck()]

    def halted(self) -> Halt | None:
        """Return the real ledger's current halt."""
        return self.real.halted()

    def last_seq(self) -> int:
        """Return the sequence number of the latest event, whether real or simulated."""
        return self._seq

    def outcomes(self, entry: str, *, after: int, to: int | None = None) -> Sequence[AuditEvent]:
        """Return a monkey's real and simulated JUDGED events, like ``Ledger.outcomes``.

        If a run has an outcome with a sequence number above ``after`` and up to ``to``, all its outcomes are returned.
        """
        simulated = [event for event in self._appended if event.phase is Phase.JUDGED and event.entry == entry]
        simulated_runs = {event.run for event in simulated if event.seq > after and (to is None or event.seq <= to)}

        outcomes = list(self.real.outcomes(entry, after=after, to=to))
        runs = {event.run for event in outcomes} | simulated_runs
        for run in simulated_runs:  # some of the run's faults may already have a real outcome
            outcomes += self.real.query(run=run, phase=Phase.JUDGED)
        outcomes += [event for event in simulated if event.run in runs]
        return outcomes

    def last_bad_outcome(self, entry: str) -> int:
        """Look up the monkey's latest failure in the real ledger. Simulated faults never fail."""
        return self.real.last_bad_outcome(entry)

    def with_key(self, beginning: str, *, after: int = 0) -> Sequence[AuditEvent]:
        """Return the real and simulated events whose key has this prefix, like ``Ledger.with_key``."""
        appended = [event for event in self._appended if event.seq > after and event.key.startswith(beginning)]
        return [*self.real.with_key(beginning, after=after), *appended]

    def _expected_end(self, test: Attempt) -> datetime:
        """Return when a running resilience test should end. An overdue test is given one more minute (``WHOLE``)."""
        duration = self._durations.get(test.target) or announced_duration(self.real, test)
        expected = test.at + duration
        return expected if expected > self.now else self.now + WHOLE

    def _stuck(self) -> list[tuple[AuditEvent, AuditEvent | None]]:
        """Return the real faults that have not ended, and whose end the simulation does not predict."""
        simulated = {(fault.attempt.run, fault.attempt.target) for fault in self._open}
        active = [intent for intent, end in self.real.without_outcome() if end is None]
        return [(intent, None) for intent in active if (intent.run, intent.target) not in simulated]

    def _judge(self, fault: SimulatedFault) -> None:
        fault.known = True
        self.append(_event(fault.attempt, Phase.JUDGED, OutcomeData(outcome="clean")))


def attempt_of(run: Run, fault: Fault, at: datetime) -> Attempt:
    """Return the summary that the ledger would have of an active fault that was injected at ``at``."""
    target = fault.target
    return Attempt(
        run=run.id,
        entry=run.entry,
        kind=fault.kind,
        target=target.id,
        group=target.group,
        scope=target.scope,
        at=at,
        phase=Phase.OBSERVED,
        open=True,
        name=str(target),
        places=places_of(target.facts),
        groups=tuple(fault.groups),
        is_test=fault.is_test,
        platform=target.platform,
        is_retest=run.retest is not None,
    )


def _event(attempt: Attempt, phase: Phase, payload: EventData) -> AuditEvent:
    return AuditEvent(
        attempt.at, attempt.run, phase, "plan", attempt.entry, attempt.target, dry_run=False, data=payload.data
    )


def _deadline(event: AuditEvent, now: datetime) -> datetime:
    """Return when the forecast assumes that an active fault will end.

    This is the fault's deadline, or one minute from ``now`` for a fault with no duration, such as a pod deletion.
    """
    intent = IntentData.from_json(event.data, strict=True)
    try:
        has_duration = intent.hold > 0
        ends = intent.deadline
    except KeyError, TypeError, ValueError:
        return now + WHOLE
    return max(ends, now) if has_duration else now + WHOLE
