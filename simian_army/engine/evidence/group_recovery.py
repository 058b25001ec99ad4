"""Check whether the groups that a fault affected recover in time."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import cast

from msgspec import Struct

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import fault_of, run_of
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.severity import WITHOUT_EFFECT
from simian_army.core.evidence.fault_evidence import Ending, FaultEvidence, Recovery, WorkloadEvidence
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.engine.evidence.findings import EndedFault, Findings, Key
from simian_army.engine.evidence.pod_watch import GroupsHealth
from simian_army.engine.evidence.tracked_fault import RecoveringFault, Signals, TrackedFault
from simian_army.engine.open_fault import HealthReads, OpenFault
from simian_army.measuring.run_measurements import MeasureContext, seconds_to_recover
from simian_army.results.base.run_record import HARM, detail_of, doubt

CHECK_EVERY = (1.0, 10.0)
"""The minimum and maximum interval between health checks of a recovering group, in seconds.

Within these limits, the interval is one fifth of the time since the fault ended.
"""

MAX_GROUPS = 50
"""The maximum number of groups checked in one pass. Those with the earliest deadline come first.

The groups are read one after another, and a fault that ends meanwhile is not checked until the pass is over.
"""

MAX_NAMED = 5
"""The maximum number of affected groups that a message lists."""

MAX_REVERT_WAIT = 10.0
"""How many seconds a health check may be postponed while reverts are in progress.

Without a limit, a failing revert could block health checks forever.
"""

MAX_SETTLING = 180.0
"""The most seconds after ``recovery_limit`` for which a target that came back in time is watched to see it stay up."""

UNWATCHED = "no agent was running when the time limit expired"


class UnreadHealth(Health):
    """A placeholder for the health of a group that could not be read. ``detail`` has the error."""


class GroupRecoveryCheck(Struct):
    """A ``Source`` that polls the groups that each fault affected until they recover or ``recovery_limit`` expires.

    Some targets, such as nodes, have no health check of their own, so only their affected groups are awaited.

    - ``correct_health``: returns a group's health, corrected by what the watch of a fault's pods has seen.
    - ``is_reverting``: returns True while reverts are running. Reverts take priority over health checks.
    """

    context: MeasureContext
    health: Callable[[Target], Health]
    groups_health: GroupsHealth
    correct_health: Callable[[Key, str, Health], Health]
    is_reverting: Callable[[], bool]
    _checking: bool = False
    _closed: bool = False
    _waiting_since: float | None = None

    def poll(self, tracked: TrackedFault, _signals: Signals) -> bool:
        """Wait while the engine checks a fault's effect. A group also looks recovered if nothing happened."""
        return tracked.is_observing and tracked.ended.went_as_planned

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        """Add a doubt if the groups recovered from a fault whose effect no process has observed."""
        if tracked.has_effect or not tracked.ended.went_as_planned:
            return findings
        return replace(findings, unseen_effect=self._missing_effect(tracked.key))

    def release(self, tracked: TrackedFault) -> None:
        """Do nothing, because the check is over."""

    def start(self, open_fault: OpenFault, phase: Phase, data: EndData) -> RecoveringFault | EndedFault:
        """Return the recovery check for a fault that has just ended, or its result if that is already known."""
        since = open_fault.held.until if phase is Phase.UNKNOWN else self.context.clock.monotonic()
        pending = self._recovering(open_fault, since)
        return self._without_revert(pending, phase, data) or pending

    def cut_short(self, tracked: TrackedFault, why: Reason) -> EndedFault:
        """Return the evidence for a fault whose recovery cannot be awaited."""
        pending = self._recovering(tracked.open, 0.0) if tracked.open else cast("RecoveringFault", tracked.recovery)
        return self._finish(replace(pending, deviation=pending.deviation or why), "not checked", NO_REASON)

    def find_overdue(self, open_fault: OpenFault) -> EndedFault | None:
        """Return the result if a group has missed its deadline to recover from a momentary fault."""
        pending = self._recovering(open_fault, open_fault.held.until)
        is_overdue = self.context.clock.monotonic() - pending.since > pending.limit
        return self._late(pending, open_fault.problem) if is_overdue else None

    def take_over(self, intent: AuditEvent, end: AuditEvent) -> tuple[RecoveringFault, EndedFault | None]:
        """Return the recovery check for a fault that ended in another process, and its result if that is known.

        If the recovery limit has expired, a healthy workload is unconfirmed, because no check saw it recover in time.
        """
        run = run_of(intent)
        limit = IntentData.of(intent).recovery_limit
        seconds = self.context.recovery_limit.total_seconds() if limit is None else float(limit)
        # Clamp to 0, so that a wall clock that was set back does not give the group extra time.
        elapsed = max(0.0, (self.context.clock.now() - end.at).total_seconds())
        since = self.context.clock.monotonic() - elapsed
        try:
            fault, deadline = fault_of(intent)
        except (KeyError, TypeError, ValueError) as error:
            unknown = Target("", "", intent.target, intent.target, "", "", None, {})
            unreadable = Reason(Code.UNREADABLE, f"the fault's ledger entry cannot be read: {error!r}")
            pending = RecoveringFault(run, Fault("", unknown), since, seconds)
            return pending, self._unchecked(pending, "not reverted", unreadable)
        data = EndData.of(end)
        pending = RecoveringFault(run, fault, since, seconds, deviation=data.inconclusive)
        if end.phase is Phase.REVERTED and data.why and not pending.deviation:
            pending.deviation = doubt(data.why, (deadline - end.at).total_seconds())
        result = self._without_revert(pending, end.phase, data)
        pending.reads.error = UNWATCHED  # until a check finds the group unhealthy
        return pending, result

    def start_check(self, recovering: Sequence[TrackedFault]) -> bool:
        """Claim the next round of health checks. If this returns True, the caller must call ``check``.

        Return False if no check is due, or if one is already running.
        """
        now = self.context.clock.monotonic()
        if self._checking or not any(now >= pending.next_check for pending in checks_of(recovering)):
            return False
        self._checking = True
        return True

    def check(self, recovering: Sequence[TrackedFault]) -> Iterator[TrackedFault]:
        """Run the health checks that are due, and yield each fault whose record now has their result.

        Reverts take priority, so this method stops early if any are in progress.
        """
        records = {tracked.key: tracked for tracked in recovering}
        try:
            for faults in self._due_groups(checks_of(recovering)):
                if self._closed or self._must_wait(self.context.clock.monotonic()):
                    break
                for key, ended in self._check_group(faults).items():
                    records[key].recovery = ended
                    yield records[key]
        finally:
            self._checking = False

    def close(self) -> None:
        """Stop checking for recovery. The next Simian Army process takes over any unfinished checks."""
        self._closed = True

    def _must_wait(self, now: float) -> bool:
        """Return True while reverts are running, unless they have delayed the checks for ``MAX_REVERT_WAIT``."""
        if not self.is_reverting():
            self._waiting_since = None
            return False
        if self._waiting_since is None:
            self._waiting_since = now
        return now - self._waiting_since < MAX_REVERT_WAIT

    def _due_groups(self, checks: Sequence[RecoveringFault]) -> list[list[RecoveringFault]]:
        """Return the faults whose recovery is due to be checked, with one list per group of targets.

        At most ``MAX_GROUPS`` groups are returned, with the earliest recovery deadline first.
        """
        now = self.context.clock.monotonic()
        groups = dict[Key, list[RecoveringFault]]()
        for pending in sorted(checks, key=lambda pending: pending.since + pending.limit):
            groups.setdefault(pending.group, []).append(pending)

        def is_due(faults: Sequence[RecoveringFault]) -> bool:
            return any(now >= pending.next_check for pending in faults)

        due = [faults for faults in groups.values() if is_due(faults)]
        return due[:MAX_GROUPS]

    def _check_group(self, faults: Sequence[RecoveringFault]) -> dict[Key, EndedFault]:
        try:
            health = self.health(faults[0].fault.target)
        except Exception as error:  # noqa: BLE001 - whatever fails: a group that cannot be checked has not recovered
            detail = f"the group's health could not be read: {error}"
            health = UnreadHealth(whole=False, ready=0, wanted=0, detail=detail)
        reach = self._reach_health(faults)
        return {pending.key: ended for pending in faults if (ended := self._check_target(pending, health, reach))}

    def _reach_health(self, faults: Sequence[RecoveringFault]) -> Mapping[str, Health]:
        """Return the health of each group that these faults affected indirectly and that has not yet recovered."""
        unrecovered = set[str]()
        for pending in faults:
            unrecovered.update(pending.missing)
        if not unrecovered:
            return {}

        missing = sorted(unrecovered)
        try:
            return self.groups_health(faults[0].fault.target.platform, missing)
        except Exception as error:  # noqa: BLE001 - a group that cannot be checked has not recovered
            detail = f"the health of {missing[0]} could not be read: {error}"
            return dict.fromkeys(missing, UnreadHealth(whole=False, ready=0, wanted=0, detail=detail))

    def _check_target(self, pending: RecoveringFault, health: Health, reach: Mapping[str, Health]) -> EndedFault | None:
        """Call ``_check_fault``, after adding the fault kind's own check of its target to the group's ``health``."""
        health = self.correct_health(pending.key, pending.fault.target.group, health)
        reach = {name: self.correct_health(pending.key, name, group) for name, group in reach.items()}
        options = self.context.kinds.options.get(pending.fault.kind)
        if options is None or options.observe_recovery is None:
            return self._check_fault(pending, health, reach)
        try:
            target = options.observe_recovery(pending.fault)
        except Exception as error:  # noqa: BLE001 - a fault kind may raise anything
            pending.up_after = None
            unread = UnreadHealth(whole=False, ready=0, wanted=0, detail=f"the target could not be read: {error}")
            return self._check_fault(pending, unread, reach)

        now = self.context.clock.monotonic()
        elapsed = now - pending.since
        is_settling = target.under_way and elapsed < pending.limit + MAX_SETTLING
        if not (target.holds or is_settling):
            health = Health(whole=False, ready=health.ready, wanted=health.wanted, detail=target.detail)
        if not _is_settled(health) or pending.missing:
            pending.up_after = None
            return self._check_fault(pending, health, reach)

        if pending.up_after is None:
            pending.up_after = elapsed
        if not is_settling:
            return self._check_fault(pending, health, reach)
        pending.checked = True
        pending.next_check = now + min(CHECK_EVERY)
        return None

    def _check_fault(self, pending: RecoveringFault, health: Health, reach: Mapping[str, Health]) -> EndedFault | None:
        """Return the evidence if the recovery check is over, or else schedule the next check.

        ``health`` describes the target's own group, and ``reach`` the other affected groups by name. A group's
        ``whole`` is True if it is healthy, False if it is not, and None if that is unknown. ``pending.missing`` names
        the other groups that have not recovered yet.
        """
        now = self.context.clock.monotonic()
        elapsed = now - pending.since if pending.up_after is None else pending.up_after
        is_overdue = elapsed > pending.limit
        health = health.after(pending.fault, pending.fault.target.group)
        reach = {name: group.after(pending.fault, name) for name, group in reach.items()}
        awaited = [health, *(reach.get(name) for name in pending.missing)]
        _note_reads(pending.reads, awaited, now)

        # If the only obstacle is a group whose desired size is unknown, nothing more can be learnt.
        uncounted = [group.detail for group in awaited if group and group.is_uncounted]
        none_is_unhealthy = all(group and group.whole is not False for group in awaited)
        if is_overdue and uncounted and none_is_unhealthy:
            return self._finish(pending, "unconfirmed", _unseen(uncounted[0]), elapsed if health.whole else None)

        expects_recovery = pending.missing or health.whole is not None
        if is_overdue and expects_recovery:
            detail = _unhealthy_groups(pending, health, reach)
            if not pending.checked:
                detail += f" (the first health check did not run until {elapsed:.0f} s after the fault)"
            return self._late(pending, detail, is_target_healthy=health.whole is not False)

        # A group whose health can never be known, such as a bare Job, must not stop the fault from being judged.
        recovered = [name for name in pending.missing if name in reach and _is_settled(reach[name])]
        pending.recovered |= dict.fromkeys(recovered, max(0.0, elapsed))
        pending.shrunk.update(name for name in recovered if reach[name].has_shrunk)
        if _is_settled(health) and not pending.missing:
            return self._in_time(pending, health, elapsed)

        pending.checked = True
        pending.next_check = now + _check_interval(elapsed)
        return None

    def _recovering(self, open_fault: OpenFault, since: float) -> RecoveringFault:
        held = open_fault.held
        limit = seconds_to_recover(self.context, held.fault)
        return RecoveringFault(
            held.run, held.fault, since, limit, deviation=open_fault.deviation, reads=open_fault.reads
        )

    # The evidence

    def _missing_effect(self, key: Key) -> Reason:
        """Return a reason if the ledger does not show the fault's effect, which another process may have observed."""
        run, target = key
        unseen = Reason(Code.EFFECT_UNSEEN, "the fault's effect was not observed")
        try:
            events = {event.phase: event for event in self.context.ledger.read({"run": run, "target": target})}
        except LedgerError:
            return unseen
        if Phase.OBSERVED in events or Phase.INTENDED not in events:
            return NO_REASON
        if Phase.NO_EFFECT in events:
            return Reason(Code.NO_EFFECT, f"{WITHOUT_EFFECT}: {detail_of(events[Phase.NO_EFFECT])}")
        return unseen

    def _without_revert(self, pending: RecoveringFault, phase: Phase, data: EndData) -> EndedFault | None:
        """Return the evidence for a fault that ended without a revert, or None if its recovery must be checked."""
        if phase is Phase.REVERTED:
            return None
        if phase is Phase.CLOSED and not data.is_forced:
            if data.has_shrunk:
                pending.shrunk.add(pending.fault.target.group)
            if data.is_unwatched:  # the check's time shows whether it met the limit, but is not a recovery time
                pending.reads.error = UNWATCHED
                return replace(self._after_momentary(pending, data.detail, data.checked_after), seconds=None)
            return self._after_momentary(pending, data.detail, data.recovered)
        text = "; ".join(filter(None, (_end_in_words(phase, data), data.detail)))
        if phase is Phase.UNKNOWN and data.why.code is Code.TAKEN_OVER:  # a restart alone must not block a workload
            pending.deviation = Reason(Code.INJECTION_UNKNOWN, text)
            pending.reads.error = UNWATCHED
            return None
        if phase is Phase.UNKNOWN:
            return self._unchecked(pending, "maybe not injected", Reason(Code.INJECTION_UNKNOWN, text))
        return self._unchecked(pending, "not reverted", Reason(Code.NOT_REVERTED, text))

    def _after_momentary(self, pending: RecoveringFault, detail: str, seconds: float | None) -> EndedFault:
        if seconds is None and pending.deviation:  # there was nothing to recover from
            return self._finish(pending, "not checked", NO_REASON)
        if seconds is None:
            return self._late(pending, detail)
        if seconds > pending.limit:
            return self._late(pending, f"{detail}, observed after {seconds} s")
        return self._finish(pending, "in time", Reason(Code.RECOVERED, detail), seconds)

    def _in_time(self, pending: RecoveringFault, health: Health, seconds: float) -> EndedFault:
        if health.whole:
            return self._finish(pending, "in time", Reason(Code.RECOVERED, health.detail), seconds)
        # The target, such as a node, has no health of its own, so there is no recovery time.
        groups = pending.fault.groups
        recovered = f"{counted(len(groups), 'affected group')} recovered" if groups else health.detail
        return self._finish(pending, "in time", Reason(Code.RECOVERED, f"reverted; {recovered}", recovered))

    def _late(self, pending: RecoveringFault, detail: str, *, is_target_healthy: bool = False) -> EndedFault:
        if _is_unobserved(pending):
            return self._finish(pending, "unconfirmed", _unseen(pending.reads.error))
        pending.only_others_missing = is_target_healthy and bool(pending.missing)
        text = f"did not recover within {pending.limit:g} s; last check: {detail or 'no response yet'}"
        return self._finish(pending, "late", Reason(Code.NOT_RECOVERED, text, detail))

    def _unchecked(self, pending: RecoveringFault, ending: Ending, detail: Reason) -> EndedFault:
        ended = self._finish(pending, "not checked", NO_REASON)
        return replace(ended, evidence=replace(ended.evidence, ending=ending, ending_detail=detail))

    def _finish(
        self, pending: RecoveringFault, recovery: Recovery, detail: Reason, seconds: float | None = None
    ) -> EndedFault:
        """Return the evidence. ``recovery`` applies to the groups that were still awaited."""
        target = pending.fault.target
        own_recovery = "in time" if pending.only_others_missing else recovery
        workloads = [WorkloadEvidence(target.group or str(target), "target", own_recovery)]
        workloads += [WorkloadEvidence(name, "affected", "in time") for name in pending.recovered]
        if recovery in ("late", "unconfirmed"):
            workloads += [WorkloadEvidence(name, "affected", recovery) for name in pending.missing]
        workloads = [replace(workload, has_shrunk=workload.name in pending.shrunk) for workload in workloads]

        deviation = pending.deviation
        evidence = FaultEvidence(tuple(workloads), _ending(deviation), ending_detail=deviation, recovery_detail=detail)
        now = self.context.clock.now()
        return EndedFault(pending.run, pending.fault, now, evidence, pending.limit, seconds, pending.recovered)


def checks_of(faults: Sequence[TrackedFault]) -> list[RecoveringFault]:
    """Return these faults' unfinished recovery checks."""
    return [tracked.recovery for tracked in faults if isinstance(tracked.recovery, RecoveringFault)]


def _is_unobserved(pending: RecoveringFault) -> bool:
    """Return True if failed health reads may have hidden a recovery within the time limit.

    Return False if the group was seen unhealthy within one check interval of the limit, whatever failed afterwards.
    """
    last_regular_check = pending.since + pending.limit - max(CHECK_EVERY)
    return bool(pending.reads.error) and pending.reads.unhealthy_at < last_regular_check


def _ending(deviation: Reason) -> Ending:
    if not deviation:
        return "as planned"
    return "for harm" if deviation.code in HARM else "not as planned"


def _unseen(error: str) -> Reason:
    return Reason(Code.RECOVERY_UNSEEN, f"recovery could not be confirmed: {error}")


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


def _unhealthy_groups(pending: RecoveringFault, health: Health, reach: Mapping[str, Health]) -> str:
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
