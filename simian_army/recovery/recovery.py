"""Find active faults that were abandoned, for example in a crash, and pass them to ``FaultHolder``, which ends them.

Start here to understand recovery. A scan begins with the faults that are active in the ledger, then adds those known
only from a watchdog record (`record_scan.py`) or from a mark on the target (`mark_scan.py`).
"""

import threading
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, HeldFault, Phase
from simian_army.core.events.fault_events import fault_of, fleet_of, run_of
from simian_army.core.events.origin import was_injected_elsewhere
from simian_army.core.events.payloads.faults import AdoptionData, EndData, IntentData
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.hold import FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.record import mark_of
from simian_army.recovery.mark_scan import MarkScan, ScanStart, scopes_by_platform
from simian_army.recovery.record_scan import RecordScan
from simian_army.recovery.watchdog.heartbeat import CLOCK_TOLERANCE
from simian_army.recovery.watchdog.record import CheckedRecord
from simian_army.results.base.run_record import reverted_by_watchdog

FIRST_LOOK_BACK = timedelta(days=31)
"""How far back the first recovery scan looks in the ledger to learn where faults were injected.

Those namespaces (or other scopes) are searched for leftover faults, even if they are no longer in the configuration.
"""

OVERLAP = timedelta(hours=1)
"""How far each ledger scan overlaps with the previous one, to allow for clock skew between agents."""

# The poll interval and timeout, in seconds, when waiting for faults that are about to end.
SETTLE_INTERVAL = 0.1
SETTLE_TIMEOUT = 10.0

type FaultKey = tuple[str, str]
"""The run ID and target ID, which identify a fault."""


class Recovery(Struct):
    """Finds and takes over faults that no process is handling, for example because the agent crashed.

    Recovery runs before the first injection, and then every minute. It may revert a fault without holding the leader
    lease and without approval from the safety guards.
    """

    context: EngineContext
    fault_holder: FaultHolder
    in_flight: InFlight
    record_scan: RecordScan
    mark_scan: MarkScan
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _unattended: frozenset[FaultKey] = field(default=frozenset())  # as of the last scan
    _ending: set[FaultKey] = field(default_factory=set)  # taken over by the last scan, to end immediately
    _known_scopes: set[tuple[str, str]] = field(default_factory=set)
    _scopes_read_to: datetime | None = field(default=None)

    def recover(self, *, scan_marks: bool = True) -> int:
        """Take over every abandoned fault, and return the number of faults taken over. This is idempotent.

        If ``scan_marks`` is false, only the ledger and the watchdog's records are searched. Targets are then not
        scanned for the marks (such as annotations or tags) that faults leave on them.

        Raises:
            LedgerError: the ledger cannot be read. Faults that were taken over before the error are still handled.
        """
        with self._lock:
            return self._scan(seen_twice=False, scan_marks=scan_marks)

    def run_once(self) -> int:
        """Run the agent's periodic scan for abandoned faults, and return how many were taken over.

        Unlike ``recover``, this takes over a fault only if two consecutive scans find no process handling it. One scan
        is not enough, because a fault that has just ended may still appear active in the ledger.
        """
        with self._lock:
            return self._scan(seen_twice=True)

    def settle(self) -> None:
        """Wait briefly for faults that are about to end, so that they do not block the next injection.

        The safety guards count a fault as active until the ledger records its end. We wait for two kinds of fault:
        those whose workload has already recovered, and abandoned faults that the last scan found and that are now being
        cleaned up.
        """
        clock = self.context.clock
        ending = self._ending | {held.key for held in self.fault_holder.active.open() if self._has_recovered(held)}
        end = clock.monotonic() + SETTLE_TIMEOUT
        while (ending & self._attended()) - self._elsewhere() and clock.monotonic() < end:
            clock.wait(threading.Event(), SETTLE_INTERVAL)

    def _elsewhere(self) -> set[FaultKey]:
        return {held.key for held, _ in self.fault_holder.active.elsewhere()}

    def _has_recovered(self, held: HeldFault) -> bool:
        if self.context.kinds[held.fault.kind].reversible:
            return False
        try:
            health = self.fault_holder.sources.health(held.fault.target)
        except SimianError:
            return False
        return health.after(held.fault, held.fault.target.group).whole is not False

    def _scan(self, *, seen_twice: bool, scan_marks: bool = True) -> int:
        ledger = self.context.ledger
        self._ending = set()
        attended = self._attended()
        last_seq = ledger.last_seq()
        open_faults = list(ledger.open_faults())
        attended |= self._attended()  # read again, to include faults that began while the ledger was read

        records = self.record_scan.read()
        revert_proofs = {record.held.key: record.revert_proof for record in records if record.held}
        for run, target in (key for key in attended if revert_proofs.get(key)):
            self.fault_holder.end(run, reverted_by_watchdog(revert_proofs[run, target]), target)

        unattended = [(event, phase) for event, phase in open_faults if _key(event) not in attended]
        unattended = [(event, phase) for event, phase in unattended if not self._recovers_elsewhere(event)]
        seen_before = self._unattended
        self._unattended = frozenset(_key(event) for event, _ in unattended)
        if seen_twice:
            unattended = [(event, phase) for event, phase in unattended if _key(event) in seen_before]
        now = self.record_scan.not_before_heartbeats(self.context.clock.now())
        runs = {event.run: run_of(event) for event, _ in unattended}
        uncompared = {run_id: self.fault_holder.evidence.measurements.resume(run) for run_id, run in runs.items()}
        new_phases = list[AuditEvent]()
        for event, phase in unattended:
            end_reason = _end_reason(event, phase, now, revert_proofs.get(_key(event), "")) or uncompared[event.run]
            if not IntentData.of(event).is_held and phase not in (Phase.INTENDED, Phase.STUCK):
                end_reason = NO_REASON  # it was injected, and there is nothing to revert, so its recovery is awaited
            taken_over = self._take_over(event, now, end_reason)
            if taken_over and taken_over.phase is not phase:
                new_phases.append(taken_over)
        if new_phases:
            with suppress(LedgerError):  # a ledger outage must not delay the reverts
                self.context.ledger.append(*new_phases)

        known = attended | {_key(event) for event, _ in open_faults}
        count = len(unattended) + self.record_scan.revert_orphans(records, known, last_seq)
        self.fault_holder.evidence.catch_up()
        if scan_marks:
            scopes = self._scopes(open_faults, records)
            count += self.mark_scan.revert_orphans(ScanStart(last_seq, known | self._attended(), scopes))
        self._ending |= self._attended() - known  # orphans
        return count

    def _recovers_elsewhere(self, intent: AuditEvent) -> bool:
        """Return whether this is a momentary fault, such as an eviction, that may have run in another cluster.

        Such a fault needs no revert, and this process cannot observe whether its workload recovers.
        """
        return not IntentData.of(intent).is_held and was_injected_elsewhere(self.context.kinds.platforms, intent)

    def _fleet_of(self, run: str) -> str:
        """Return the name of the fleet (the Simian Army installation) that started a run.

        The name is needed to rebuild the mark that the fault left on its target. Two fleets can share a ledger, so the
        run may not be ours.
        """
        with suppress(LedgerError):
            for fired in self.context.ledger.query(run=run, phase=Phase.FIRED):
                return fleet_of(fired) or self.context.fleet
        return self.context.fleet

    def _attended(self) -> frozenset[FaultKey]:
        """Return the faults that this process is injecting or monitoring."""
        return frozenset(held.key for held in self.fault_holder.active.open()) | self.in_flight.now()

    def _scopes(
        self, open_faults: Sequence[tuple[AuditEvent, Phase]], records: Sequence[CheckedRecord]
    ) -> dict[str, frozenset[str]]:
        """Return the namespaces (or other scopes) in which faults have been injected, keyed by platform.

        This includes scopes that have since been removed from the configuration, because faults may be left there.
        """
        now = self.context.clock.now()
        kinds = self.context.kinds
        attempts = self.context.ledger.attempts(self._scopes_read_to or now - FIRST_LOOK_BACK)
        self._scopes_read_to = now - OVERLAP
        self._known_scopes |= {
            (kinds[attempt.kind].platform, attempt.scope) for attempt in attempts if attempt.kind in kinds
        }
        scopes = list(self._known_scopes)
        intents = [IntentData.of(event) for event, _ in open_faults]
        scopes += [(intent.platform, intent.scope) for intent in intents]
        targets = [record.held.fault.target for record in records if record.held]
        scopes += [(target.platform, target.scope) for target in targets]
        return scopes_by_platform(scopes)

    def _take_over(self, event: AuditEvent, now: datetime, end_reason: Reason) -> AuditEvent | None:
        """Take over an abandoned fault. ``event`` is the ledger entry (INTENDED) written just before its injection.

        The fault stays active until its deadline, or ends immediately if ``end_reason`` is set. Return the event to
        record: ADOPTED if the fault stays active, or STUCK if this process cannot handle it. Return None if the fault
        ends now or has nothing to revert.
        """
        context = self.context
        run = run_of(event)
        try:
            fault, deadline = fault_of(event)
        except (KeyError, TypeError, ValueError) as error:  # the other faults must still be taken over
            detail = f"cannot read the fault from ledger event {event.seq} ({error!r}); check {event.target} manually"
            stuck = context.event_factory.create(Phase.STUCK, run, payload=EndData(detail=detail))
            return replace(stuck, target=event.target)
        kind = context.kinds.get(fault.kind)
        if kind is None:
            detail = (
                f"cannot revert the fault, because its kind ({fault.kind}) is not available. Install its plug-in, "
                f"or add the platform {fault.target.platform} back to the configuration. Then restart the agent"
            )
            return context.event_factory.create(
                Phase.STUCK, run, fault.target, EndData(detail=detail, fault=fault.kind)
            )
        # If the wall clock was set back while no agent was running, the fault must still not exceed its duration.
        seconds_left = min((deadline - now).total_seconds(), fault.hold.total_seconds())
        until = context.clock.monotonic() + seconds_left
        mark = mark_of(context, run, fault, deadline, self._fleet_of(run.id))
        held = HeldFault(run, fault, mark, deadline, until)
        if end_reason:
            self._ending.add(held.key)
        self.fault_holder.hold(held, end_reason, is_adopted=True)
        if not kind.reversible or seconds_left <= 0 or end_reason:
            return None
        self.fault_holder.watchdog.take_over(held)
        data = AdoptionData(fault=kind.name, seconds_left=round(seconds_left, 1))
        return context.event_factory.create(Phase.ADOPTED, run, fault.target, data)


def _end_reason(event: AuditEvent, phase: Phase, now: datetime, revert_proof: str) -> Reason:
    """Return the reason to end an active fault immediately, or an empty reason if the fault may continue."""
    if revert_proof:  # this text is unsigned, so the fault holder reverts again and verifies
        return reverted_by_watchdog(revert_proof)
    if phase is Phase.INTENDED:
        return Reason(Code.TAKEN_OVER, "the process crashed before it recorded whether the injection succeeded")
    intent = IntentData.of(event)
    if intent.is_test or intent.restart_limit:
        activity = "running the resilience tests" if intent.is_test else "restarting the callers"
        return Reason(Code.TAKEN_OVER, f"the process that was {activity} has exited")
    if phase is Phase.STUCK:
        return Reason(Code.TAKEN_OVER, "an earlier attempt to revert the fault failed")
    if now < event.at - CLOCK_TOLERANCE:
        started = format_time(event.at, TimeForm.SECOND)
        text = (
            f"the clock was set back: it reads {format_time(now, TimeForm.SECOND)}, but the fault started at {started}"
        )
        return Reason(Code.TAKEN_OVER, text)
    return NO_REASON


def _key(event: AuditEvent) -> FaultKey:
    return event.run, event.target
