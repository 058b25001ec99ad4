"""Decide the outcome of each fault once it is over, and record it as a JUDGED event.

The fault passes (``clean``) if the affected groups recovered in time, and fails (``bad``) if they did not. It is
inconclusive if it had no effect or ended early, or if the groups' health could not be read.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeAlias

from msgspec import Struct, field

from simian_army.core.events import (
    BAD,
    CLEAN,
    INCONCLUSIVE,
    AuditEvent,
    EventFactory,
    Phase,
    Run,
    fault_of,
    run_of,
)
from simian_army.core.model import Health, Target
from simian_army.core.origin import cluster_of, was_injected_elsewhere
from simian_army.core.payloads import EndData, IntentData, OutcomeData
from simian_army.core.reasons import NO_REASON, Code, Reason
from simian_army.core.text import counted
from simian_army.core.values import Value
from simian_army.engine.observe import seconds_to_recover
from simian_army.engine.revert import FaultUpdate, HealthReads, OpenFault
from simian_army.results.record import HARM
from simian_army.results.run_measurements import MeasureContext, RunMeasurements

CHECK_EVERY = (1.0, 10.0)
"""The minimum and maximum interval between health checks of a recovering group, in seconds.

Within these limits, the interval is one fifth of the time since the fault ended.
"""

MAX_GROUPS = 50
"""The maximum number of groups checked in one pass. Those with the earliest deadline come first.

The groups are read one after another, and no outcome is written until the pass is over.
"""

MAX_NAMED = 5
"""The maximum number of affected groups that a message lists."""

MAX_REVERT_WAIT = 10.0
"""How many seconds a health check may be postponed while reverts are in progress.

Without a limit, a failing revert could block health checks forever.
"""

GroupsHealth: TypeAlias = Callable[[str, Sequence[str]], Mapping[str, Health]]
"""A function that returns the health of groups, given the platform's name and the groups' names."""

Key: TypeAlias = tuple[str, str]


class UnreadHealth(Health):
    """A placeholder for the health of a group that could not be read. ``detail`` has the error."""


class PendingResult(Struct):
    """A fault that has ended but has no outcome yet.

    - ``since``: the monotonic time from which recovery is measured. ``limit``: the seconds allowed for recovery.
    - ``groups``: the groups in the blast radius that must also recover. ``recovered``: their recovery times in seconds.
    - ``next_check``: when to check the groups again. ``checked``: True once they have been checked.
    - ``cluster``: the UID of the target's Kubernetes cluster, if known.
    - ``inconclusive``: set if the fault had no effect or ended early; explains why recovery would prove nothing.
    """

    run: Run
    target: Target
    kind: str
    since: float
    limit: float
    groups: tuple[str, ...] = ()
    recovered: dict[str, float] = field(default_factory=dict)
    next_check: float = 0.0
    checked: bool = False
    inconclusive: Reason = NO_REASON
    cluster: str = ""
    reads: HealthReads = field(default_factory=HealthReads)

    @property
    def is_unobserved(self) -> bool:
        """True if failed health reads may have hidden a recovery within the time limit.

        It is False if the group was seen unhealthy within one check interval of the limit, whatever failed afterwards.
        """
        _, longest_interval = CHECK_EVERY
        last_regular_check = self.since + self.limit - longest_interval
        return bool(self.reads.error) and self.reads.unhealthy_at < last_regular_check

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.target.id

    @property
    def group(self) -> Key:
        """The ``(platform, group name)`` pair that identifies the target's group.

        If the target has no group, its ID is used as the name.
        """
        return self.target.platform, self.target.group or self.target.id

    @property
    def missing(self) -> list[str]:
        """The indirectly affected groups, such as the workloads on a node, that have not recovered yet."""
        return [group for group in self.groups if group not in self.recovered]


class GroupRecoveryCheck(Struct):
    """Decides each fault's outcome by polling the affected groups until they recover or ``recovery_limit`` expires.

    The outcome is a failure unless a health check confirms that the groups recovered in time. It is inconclusive if a
    group cannot be read, or its desired size is unknown. Some targets, such as nodes, have no health check of their
    own. For these, it is enough that the fault was reverted and the affected groups have recovered.

    - ``write``: writes events to the ledger.
    - ``is_reverting``: returns True while reverts are running. Reverts take priority over health checks.
    - ``waits_for_pods``: returns True if an outcome cannot be recorded yet because pods are still being watched.
    - ``measurements``: the steady-state probes. If a run has probes, its outcomes are not recorded until the probes
      reach a verdict, which may change those outcomes.
    """

    context: MeasureContext
    health: Callable[[Target], Health]
    groups_health: GroupsHealth
    write: Callable[..., None]
    is_reverting: Callable[[], bool]
    measurements: RunMeasurements
    waits_for_pods: Callable[[AuditEvent], bool] = lambda _event: False
    _waiting: dict[Key, AuditEvent] = field(default_factory=dict)
    _pending: dict[Key, PendingResult] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _checking: bool = False
    _closed: bool = False
    _waiting_since: float | None = None

    @property
    def _results(self) -> ResultWriter:
        return ResultWriter(self.context.event_factory)

    def ended(self, updates: Sequence[FaultUpdate]) -> list[AuditEvent]:
        """Start monitoring recovery from the faults that have just ended.

        Return a JUDGED event for each fault whose outcome is already known.
        """
        unjudged = [(open_fault, phase, data) for open_fault, phase, data in updates if not open_fault.judged]
        outcomes = list[AuditEvent]()
        for open_fault, phase, data in unjudged:
            outcomes += self._judge_end(open_fault, phase, data)
        return self._known(outcomes)

    def overdue(self, open_fault: OpenFault) -> list[AuditEvent]:
        """Check whether a group has missed its deadline to recover from an irreversible fault, such as an eviction.

        If so, return the JUDGED event that records the failure. This event is returned at most once for each fault.
        """
        pending = self._pending_result(open_fault, open_fault.held.until)
        if open_fault.judged or self.context.clock.monotonic() - pending.since <= pending.limit:
            return []
        open_fault.judged = True
        return self._known([self._results.late(pending, open_fault.problem)])

    def catch_up(self) -> None:
        """Resume recovery checks for faults that have ended, but whose outcome an earlier process did not record.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        # Skip the faults that this process is still judging. Look them up both before and after reading the ledger,
        # because in the meantime other threads may write outcomes and end more faults.
        ours = self._unwritten()
        unjudged = [(intent, end) for intent, end in self.context.ledger.without_outcome() if end]
        ours |= self._unwritten()
        abandoned = [(intent, end) for intent, end in unjudged if (intent.run, intent.target) not in ours]

        # A workload of the same name in this cluster says nothing about a fault in another cluster.
        platforms = self.context.kinds.platforms
        abandoned = [(intent, end) for intent, end in abandoned if not was_injected_elsewhere(platforms, intent)]

        runs = {intent.run: run_of(intent) for intent, _ in abandoned}
        for run in runs.values():
            self.measurements.resume(run)

        outcomes = list[AuditEvent]()
        for intent, end in abandoned:
            outcomes += self._take_over(intent, end)
        self.write(*self._known(outcomes))

    def _unwritten(self) -> set[Key]:
        """Return the keys of the faults that have ended, but whose outcome this process has yet to record."""
        with self._lock:
            return self._pending.keys() | self._waiting.keys() | self.measurements.kept()

    def pending(self, run: str = "") -> int:
        """Return the number of pending results for ``run``, or for all runs if ``run`` is empty.

        This is the number of faults that have ended but have no outcome yet, plus the number of runs whose steady-state
        probes have not reached a verdict.
        """
        return self.unjudged(run) + self.measurements.pending(run)

    def unjudged(self, run: str = "") -> int:
        """Return how many ended faults have no outcome yet, in the given run or, by default, in all runs."""
        with self._lock:
            return sum(run in ("", run_id) for run_id, _ in self._pending.keys() | self._waiting.keys())

    def unchecked(self) -> bool:
        """Return True if any fault has ended but is still waiting for its first recovery check."""
        with self._lock:
            return any(not pending.checked for pending in self._pending.values())

    def start_check(self) -> bool:
        """Claim the next round of health checks. If this returns True, the caller must call ``check``.

        Return False if no check is due, or if one is already running.
        """
        now = self.context.clock.monotonic()
        with self._lock:
            is_due = self._waiting or any(now >= pending.next_check for pending in self._pending.values())
            if self._checking or not is_due:
                return False
            self._checking = True
            return True

    def check(self) -> None:
        """Run the health checks that are due, and record any fault outcomes that are now known.

        Reverts take priority, so this method stops early if any are in progress.
        """
        results: dict[Key, AuditEvent] = {}
        try:
            self.release_waiting()
            for faults in self._due_groups():
                if self._closed or self._must_wait(self.context.clock.monotonic()):
                    break
                results |= self._check_group(faults)
        finally:
            self.write(*self._known(list(results.values())))
            with self._lock:
                # Only after the write, so that catch_up never takes over a fault whose outcome is being written.
                for key in results:
                    self._pending.pop(key, None)
            self._checking = False

    def release_waiting(self) -> None:
        """Record any postponed fault outcomes that are now ready.

        An outcome is postponed while the affected pods are being checked for crashes. Once ``close`` has been called,
        outcomes no longer wait for that check. If the run's steady-state probes are still running, the outcome is
        buffered until they finish.
        """
        with self._lock:
            waiting = dict(self._waiting)
        released = {key: event for key, event in waiting.items() if self._closed or not self.waits_for_pods(event)}
        self.write(*[event for event in released.values() if not self.measurements.keep(event)])
        with self._lock:
            self._waiting = {key: event for key, event in self._waiting.items() if key not in released}

    def close(self) -> None:
        """Stop checking for recovery. The next Simian Army process takes over any unfinished checks."""
        self._closed = True

    def _known(self, results: Sequence[AuditEvent]) -> list[AuditEvent]:
        """Return the fault outcomes (JUDGED events) that can be written to the ledger now.

        An outcome has to wait while the fault's pods are still being watched, or the steady state is being measured.
        """
        waiting = {(event.run, event.target): event for event in results if self.waits_for_pods(event)}
        with self._lock:
            self._waiting |= waiting
        known = [event for event in results if (event.run, event.target) not in waiting]
        return [event for event in known if not self.measurements.keep(event)]

    def _must_wait(self, now: float) -> bool:
        """Return True while reverts are running, unless they have delayed the checks for ``MAX_REVERT_WAIT``."""
        if not self.is_reverting():
            self._waiting_since = None
            return False
        if self._waiting_since is None:
            self._waiting_since = now
        return now - self._waiting_since < MAX_REVERT_WAIT

    def _due_groups(self) -> list[list[PendingResult]]:
        """Return the faults whose recovery is due to be checked, with one list per group of targets.

        At most ``MAX_GROUPS`` groups are returned, with the earliest recovery deadline first.
        """
        now = self.context.clock.monotonic()
        groups = dict[Key, list[PendingResult]]()
        with self._lock:
            for pending in sorted(self._pending.values(), key=lambda pending: pending.since + pending.limit):
                groups.setdefault(pending.group, []).append(pending)

        def is_due(faults: Sequence[PendingResult]) -> bool:
            return any(now >= pending.next_check for pending in faults)

        due = [faults for faults in groups.values() if is_due(faults)]
        return due[:MAX_GROUPS]

    def _check_group(self, faults: Sequence[PendingResult]) -> dict[Key, AuditEvent]:
        try:
            health = self.health(faults[0].target)
        except Exception as error:  # noqa: BLE001 - whatever fails: a group that cannot be checked has not recovered
            detail = f"the group's health could not be read: {error}"
            health = UnreadHealth(whole=False, ready=0, wanted=0, detail=detail)
        reach = self._reach_health(faults)
        return {pending.key: event for pending in faults if (event := self._judge(pending, health, reach))}

    def _reach_health(self, faults: Sequence[PendingResult]) -> Mapping[str, Health]:
        """Return the health of each group that these faults affected indirectly and that has not yet recovered."""
        unrecovered = set[str]()
        for pending in faults:
            unrecovered.update(pending.missing)
        if not unrecovered:
            return {}

        missing = sorted(unrecovered)
        try:
            return self.groups_health(faults[0].target.platform, missing)
        except Exception as error:  # noqa: BLE001 - a group that cannot be checked has not recovered
            detail = f"the health of {missing[0]} could not be read: {error}"
            return dict.fromkeys(missing, UnreadHealth(whole=False, ready=0, wanted=0, detail=detail))

    def _judge(self, pending: PendingResult, health: Health, reach: Mapping[str, Health]) -> AuditEvent | None:
        """Return the fault's JUDGED event if its outcome is known, or else schedule the next check.

        ``health`` describes the target's own group, and ``reach`` the other affected groups by name. A group's
        ``whole`` is True if it is healthy, False if it is not, and None if that is unknown. ``pending.missing`` names
        the other groups that have not recovered yet.
        """
        now = self.context.clock.monotonic()
        elapsed = now - pending.since
        is_overdue = elapsed > pending.limit
        awaited = [health, *(reach.get(name) for name in pending.missing)]
        _note_reads(pending.reads, awaited, now)

        # If the only obstacle is a group whose desired size is unknown, the outcome is inconclusive.
        uncounted = [group.detail for group in awaited if group and group.is_uncounted]
        none_is_unhealthy = all(group and group.whole is not False for group in awaited)
        if is_overdue and uncounted and none_is_unhealthy:
            unseen = Reason(Code.RECOVERY_UNSEEN, f"recovery could not be confirmed: {uncounted[0]}")
            pending.inconclusive = pending.inconclusive or unseen
            return self._results.clean(pending, health, elapsed)  # reports `pending.inconclusive`, not a pass

        expects_recovery = pending.missing or health.whole is not None
        if is_overdue and expects_recovery:
            detail = _unhealthy_groups(pending, health, reach)
            if not pending.checked:
                detail += f" (the first health check did not run until {elapsed:.0f} s after the fault)"
            return self._results.late(pending, detail)

        # A group whose health can never be known, such as a bare Job, must not stop the fault from being judged.
        recovered = [name for name in pending.missing if name in reach and _is_settled(reach[name])]
        pending.recovered |= dict.fromkeys(recovered, max(0.0, elapsed))
        if _is_settled(health) and not pending.missing:
            return self._results.clean(pending, health, elapsed)

        pending.checked = True
        pending.next_check = now + _check_interval(elapsed)
        return None

    def _judge_end(self, open_fault: OpenFault, phase: Phase, data: EndData) -> Iterator[AuditEvent]:
        open_fault.judged = True
        pending = self._pending_result(open_fault, self.context.clock.monotonic())
        if phase is not Phase.REVERTED:
            yield self._results.of_end(pending, phase, data)
            return
        with self._lock:
            self._pending[pending.key] = pending

    def _take_over(self, intent: AuditEvent, end: AuditEvent) -> Iterator[AuditEvent]:
        run = run_of(intent)
        limit = IntentData.of(intent).recovery_limit
        seconds = self.context.recovery_limit.total_seconds() if limit is None else float(limit)
        try:
            fault, _ = fault_of(intent)
        except (KeyError, TypeError, ValueError) as error:
            unknown = Target("", "", intent.target, intent.target, "", "", None, {})
            pending = PendingResult(run, unknown, "", 0.0, seconds)
            yield self._results.note(
                pending, BAD, Reason(Code.UNREADABLE, f"the fault's ledger entry cannot be read: {error!r}")
            )
            return
        # Clamp to 0, so that a wall clock that was set back does not give the group extra time.
        elapsed = max(0.0, (self.context.clock.now() - end.at).total_seconds())
        since = self.context.clock.monotonic() - elapsed
        pending = PendingResult(
            run, fault.target, fault.kind, since, seconds, fault.groups, cluster=cluster_of(fault.origin)
        )
        pending.inconclusive = EndData.of(end).inconclusive
        self.measurements.take_over(run, fault.target, since)
        if end.phase is not Phase.REVERTED:
            yield self._results.of_end(pending, end.phase, EndData.of(end))
            return
        with self._lock:
            self._pending.setdefault(pending.key, pending)

    def _pending_result(self, open_fault: OpenFault, since: float) -> PendingResult:
        held = open_fault.held
        fault = open_fault.held.fault
        limit = seconds_to_recover(self.context, fault)
        pending = PendingResult(
            held.run, fault.target, fault.kind, since, limit, fault.groups, cluster=cluster_of(fault.origin)
        )
        pending.inconclusive = open_fault.inconclusive
        pending.reads = open_fault.reads
        return pending


class ResultWriter(Value):
    """Builds the JUDGED event that records a fault's outcome. If a fault is judged twice, the first event wins."""

    event_factory: EventFactory

    def of_end(self, pending: PendingResult, phase: Phase, data: EndData) -> AuditEvent:
        """Return the JUDGED event for a fault that ended without being reverted, such as a pod deletion."""
        detail = data.detail
        if phase is Phase.CLOSED and not data.is_forced:
            return self._of_recovery(pending, detail, data.recovered)

        # The fault was force-closed, is stuck, or may never have been injected. No harm has been shown, but the outcome
        # is BAD all the same, so that the group gets no more faults.
        is_unknown = phase is Phase.UNKNOWN
        result = OutcomeData(result="inconclusive" if is_unknown else "")
        code = Code.INJECTION_UNKNOWN if is_unknown else Code.NOT_REVERTED
        text = _end_in_words(phase, data)
        if detail:
            text += f"; {detail}"
        return self.note(pending, BAD, Reason(code, text), more=result)

    def clean(self, pending: PendingResult, health: Health, passed: float) -> AuditEvent:
        """Build the JUDGED event for a fault after which no group was found to recover too late.

        ``passed`` is the recovery time in seconds. The outcome is a pass unless ``pending.inconclusive`` holds a
        reason. It is then a failure if that reason shows harm, such as a crashed pod, and otherwise inconclusive.
        """
        if pending.inconclusive:
            outcome = BAD if pending.inconclusive.code in HARM else INCONCLUSIVE
            return self.note(pending, outcome, pending.inconclusive, passed if health.whole else None)
        if health.whole:
            return self.note(pending, CLEAN, Reason(Code.RECOVERED, health.detail), passed)
        # The target, such as a node, has no health of its own, so there is no recovery time.
        recovered = health.detail
        if count := len(pending.groups):
            noun = "groups" if count > 1 else "group"
            recovered = f"{count} affected {noun} recovered"
        return self.note(pending, CLEAN, Reason(Code.RECOVERED, f"reverted; {recovered}", recovered))

    def late(self, pending: PendingResult, detail: str) -> AuditEvent:
        """Build the JUDGED event for a fault whose affected groups were not seen to recover in time."""
        if pending.is_unobserved:
            unseen = Reason(Code.RECOVERY_UNSEEN, f"recovery could not be confirmed: {pending.reads.error}")
            why = pending.inconclusive or unseen
            return self.note(pending, BAD if why.code in HARM else INCONCLUSIVE, why)
        lost = OutcomeData(unrecovered=pending.missing)
        reason = f"did not recover within {pending.limit:g} s; last check: {detail or 'no response yet'}"
        return self.note(pending, BAD, Reason(Code.NOT_RECOVERED, reason), more=lost)

    def note(
        self,
        pending: PendingResult,
        outcome: str,
        detail: Reason,
        passed: float | None = None,
        more: OutcomeData | None = None,
    ) -> AuditEvent:
        """Build the JUDGED event that records a fault's outcome.

        ``passed`` is the number of seconds that the target's group took to recover, or None if unknown.
        """
        data = OutcomeData(
            outcome=outcome,
            recovered=None if passed is None else round(max(0.0, passed), 1),
            limit=pending.limit,
            coded_detail=detail,
            fault=pending.kind,
            group=pending.target.group,
            scope=pending.target.scope,
            cluster_uid=pending.cluster,
        )
        if pending.groups:
            data |= OutcomeData(group_seconds={name: round(seconds, 1) for name, seconds in pending.recovered.items()})
        key = f"judged/{pending.run.id}/{pending.target.id}"
        return self.event_factory.create(
            Phase.JUDGED, pending.run, pending.target, data | (more or OutcomeData()), key=key
        )

    def _of_recovery(self, pending: PendingResult, detail: str, recovered: float | None) -> AuditEvent:
        """Build the JUDGED event for an irreversible fault, such as an eviction.

        ``recovered`` is the number of seconds that the target's group took to recover, or None if no recovery was seen.
        """
        passed = None if recovered is None else float(recovered)
        if passed is None and pending.inconclusive:  # there was nothing to recover from
            return self.note(pending, INCONCLUSIVE, pending.inconclusive)
        if passed is None:
            return self.late(pending, detail)
        if passed > pending.limit:
            return self.late(pending, f"{detail}, observed after {passed} s")
        if pending.inconclusive:
            return self.note(pending, INCONCLUSIVE, pending.inconclusive, passed)
        return self.note(pending, CLEAN, Reason(Code.RECOVERED, detail), passed)


def _note_reads(reads: HealthReads, awaited: Sequence[Health | None], now: float) -> None:
    """Record one round of health checks. An unhealthy group takes precedence over an unreadable one."""
    unconfirmed = [health for health in awaited if health and health.whole is False]
    if any(not isinstance(health, UnreadHealth) for health in unconfirmed):
        reads.note_unhealthy(now)
    elif unconfirmed:
        reads.error = unconfirmed[0].detail


def _check_interval(elapsed: float) -> float:
    """Return the seconds until the next health check: a fifth of the time since the fault ended, within limits.

    Checks thus become rarer, while the error in the measured recovery time stays small in proportion.
    """
    shortest, longest = CHECK_EVERY
    return min(longest, max(shortest, elapsed / 5))


def _is_settled(health: Health) -> bool:
    """Return True if there is no need to wait for the group to recover.

    We wait only if the group is known to be unhealthy, or if we expect a recovery but cannot confirm it because the
    group's desired size is unknown (``is_uncounted``).
    """
    return health.whole is not False and not health.is_uncounted


def _end_in_words(phase: Phase, data: EndData) -> str:
    if phase is Phase.CLOSED:
        return f"force-closed by {data.author} without a revert: {data.reason}"
    if phase is Phase.STUCK:
        return "the fault could not be reverted"
    if phase is Phase.UNKNOWN:
        return "cannot determine whether the fault was injected"
    return f"the fault's last recorded event is '{phase}'"


def _unhealthy_groups(pending: PendingResult, health: Health, reach: Mapping[str, Health]) -> str:
    """Return a message that describes the health of each group that has not recovered."""
    details = list[str]()
    # Describe the target's own group if it is unhealthy, or if no other group is to blame.
    if health.whole is False or not pending.missing:
        details.append(health.detail)
    for name in pending.missing[:MAX_NAMED]:
        group_health = reach.get(name)
        details.append(group_health.detail if group_health else f"{name}: no response")

    unnamed = len(pending.missing) - MAX_NAMED
    if unnamed > 0:
        details.append(f"and {counted(unnamed, 'more affected group')}")
    return "; ".join(details)
