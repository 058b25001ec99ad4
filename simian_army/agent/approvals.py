"""Inject pending faults once they are approved, or record why they were not injected.

A pending fault is stored as a PENDING event in the ledger, so a monkey's survives a crash. That of `simian inject`
is denied once its command is gone. `simian_army/core/events/approvals.py` describes where approvals are written.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING

from msgspec import Struct, field

from simian_army.agent.attended_runs import ABANDONED
from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.core.events.approvals import (
    Approval,
    ApprovalObject,
    PendingApproval,
    answered_faults,
    approval_object_of,
    read_approvers,
    still_pending,
)
from simian_army.core.events.event import Phase
from simian_army.core.events.fault_events import decision_rows
from simian_army.core.events.payloads.faults import CheckedData
from simian_army.core.events.payloads.fleet import HaltData, RequestData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Halt
from simian_army.core.model.owner_retests import AwaitedFix
from simian_army.core.model.reasons import Code
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.times import format_time
from simian_army.core.util.values import replace
from simian_army.engine.decisions.guards import denials
from simian_army.engine.engine import Engine
from simian_army.engine.find import find_targets
from simian_army.engine.model import DRY_RUN, Candidates, CheckedFault, Neighbours
from simian_army.results.base.authors import author_of
from simian_army.scheduler.monkeys import Monkeys

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.records.annotations import ApprovalAnnotations

POLL_INTERVAL = 2.0
"""Seconds between checks for approvals. A user is waiting for the fault, but each check reads the ledger."""

GUARD = "approval"
"""The guard name to record when a fault is denied because it was not approved in time.

It is also used if an approved fault can no longer be injected.
"""

type _ReadApproval = Callable[[str, ApprovalObject, str], Approval | None]


class ApprovalWatcher(Struct):
    """Injects pending faults once they are approved, and denies those that are not approved in time.

    - ``readers``: maps each platform's name to the client that reads approval annotations on that platform.
    - ``is_attended``: returns whether a request's sender still holds the lock that the request names, if known.
    - ``read_awaited_fixes``: returns the failures that scheduled faults must not repeat now.
    - ``only``: the run of the command in this process, if the watcher is limited to it; empty for all runs.
    """

    engine: Engine
    monkeys: Monkeys
    readers: Mapping[str, ApprovalAnnotations]
    is_attended: Callable[[RequestData], bool | None]
    read_awaited_fixes: Callable[[], tuple[AwaitedFix, ...]]
    only: str = ""
    _pending: dict[tuple[str, str], PendingApproval] = field(default_factory=dict)
    _last_seq: int = field(default=0)
    _errors: dict[ApprovalObject, str] = field(default_factory=dict)

    def run_once(self) -> None:
        """Inject the pending faults that have been approved, and deny those that have expired or were halted.

        If the ledger is down, the next call retries.
        """
        read_approval = cache(self._read_approval)  # a run's faults can depend on the same object
        read_halts = cache(self.engine.context.halts.read_now)
        with suppress(LedgerError):
            self._read_ledger()
            for pending in list(self._pending.values()):
                target = pending.fault.target
                scopes = (target.scope,) if target.scope else ()
                halt = self._halt_since_request(pending) or read_halts(target.platform, scopes).halt_for(target.scope)
                self._handle(pending, halt, read_approval)

    def waiting(self, run: str = "") -> list[PendingApproval]:
        """Return the faults that were awaiting approval at the last check, optionally filtered by ``run``."""
        return [pending for pending in self._pending.values() if run in ("", pending.run.id)]

    def _read_ledger(self) -> None:
        ledger = self.engine.context.ledger
        last_seq = ledger.last_seq()
        if last_seq <= self._last_seq:
            return
        events = list(ledger.query(run=self.only, phase=Phase.PENDING, after=self._last_seq))
        self._pending |= {pending.key: pending for pending in still_pending(ledger, events)}
        self._last_seq = last_seq

    def _halt_since_request(self, pending: PendingApproval) -> Halt | None:
        """Return the first halt that was recorded while a fault waited, even if the halt has since been lifted."""
        ledger = self.engine.context.ledger
        row = min((event.seq for event in ledger.query(run=pending.run.id, phase=Phase.PENDING)), default=0)
        for event in ledger.query(phase=Phase.HALTED, after=row):
            data = HaltData.of(event)
            if data.scope in ("", pending.fault.target.scope):
                return Halt(author_of(event), data.reason, event.at, scope=data.scope)
        return None

    def _handle(self, pending: PendingApproval, halt: Halt | None, read_approval: _ReadApproval) -> None:
        """Inject a pending fault if it is approved, or deny it if it has expired, or was halted or stopped.

        While a halt source is unreadable, the fault keeps waiting, even if it is approved.
        """
        is_halted = halt is not None and not halt.doubt
        too_late = self.engine.context.clock.now() >= pending.until
        stopped = self.engine.fault_holder.active.why_ended(pending.run.id)
        if not stopped and self._is_abandoned(pending):
            stopped = ABANDONED
        approval = None if too_late else self._find_approval(pending, read_approval)
        approved = approval is not None and pending.run.id in approval.runs and not halt
        if not (too_late or approved or stopped or is_halted):
            return
        if self._is_answered(pending):
            # already handled by another process, or by us if the response to our write was lost
            self._pending.pop(pending.key, None)
        elif halt and is_halted:
            decision = Decision("halt", allowed=False, reason=str(halt), code=Code.HALTED, scope=halt.scope)
            self._deny(pending, f"rejected while awaiting approval: {halt}", [decision])
        elif stopped:
            self._deny(pending, f"the run was stopped: {stopped}")
        elif too_late:
            error = self._errors.get(pending.annotated, "")
            details = f"; the approval could not be read: {error}" if error else ""
            details += f"; no approval can take effect: {halt}" if halt else ""
            self._deny(pending, f"the fault was not approved before {format_time(pending.until)}{details}")
        elif approval:
            self._inject_approved(pending, approval)

    def _find_approval(self, pending: PendingApproval, read_approval: _ReadApproval) -> Approval | None:
        """Return the kind of approval that a fault needs, if there is one. An annotation may name only other runs."""
        monkey = self._monkey_of(pending)  # its configuration may have become stricter since the request
        if pending.needs_operator or (monkey and monkey.needs_operator):
            approvers = read_approvers(self.engine.context.ledger, pending.run.id)
            is_approved = len(approvers) >= pending.approvers_needed
            return Approval(frozenset({pending.run.id}), " and ".join(approvers)) if is_approved else None
        return read_approval(pending.fault.target.platform, pending.annotated, pending.run.id)

    def _is_abandoned(self, pending: PendingApproval) -> bool:
        """Return True if a fault needs the command that requested it, and that command is gone.

        A command that ran the fault in its own process sent no request. It was the leader then, and is no longer.
        """
        if not pending.is_attended or self.only:
            return False
        run = pending.run
        requests = self.engine.context.ledger.query(entry=run.entry, phase=Phase.REQUESTED, since=run.at)
        senders = [RequestData.of(request) for request in requests if request.at == run.at]
        return not any(sender.lock and self.is_attended(sender) is not False for sender in senders)

    def _read_approval(self, platform: str, annotated: ApprovalObject, run: str) -> Approval | None:
        reader = self.readers.get(platform)
        if reader is None:
            return None
        try:
            approval = reader.read_approval(annotated, run)
        except PlatformError as error:
            self._errors[annotated] = str(error)
            return None
        self._errors.pop(annotated, None)
        return approval

    def _approved_restarts(self, pending: PendingApproval) -> frozenset[str]:
        """Return the callers that an approved request named, and whose own namespace has approved the run."""
        approving = {pending.annotated}
        for namespace in set(map(approval_object_of, pending.restarts)) - approving:
            approval = self._read_approval(pending.fault.target.platform, namespace, pending.run.id)
            if approval and pending.run.id in approval.runs:
                approving.add(namespace)
        return frozenset(caller for caller in pending.restarts if approval_object_of(caller) in approving)

    def _is_answered(self, pending: PendingApproval) -> bool:
        return pending.key in answered_faults(self.engine.context.ledger, [pending.run.id])

    def _inject_approved(self, pending: PendingApproval, approval: Approval) -> None:
        """Inject an approved fault as part of its original run, if all guards still allow it."""
        monkey = self._monkey_of(pending)
        if monkey is None:
            reason = f"monkey {pending.run.entry} is no longer configured"
            self._deny(pending, f"approved by {approval}, but {reason}")
            return
        try:
            checked_fault = self._check_and_inject(monkey, pending, str(approval))
        except PlatformError as error:
            self._deny(pending, f"approved by {approval}, but {error}")
            return
        if checked_fault.taken or self._is_answered(pending):
            self._pending.pop(pending.key, None)
            return
        reasons = "; ".join(f"{decision.guard}: {explain(decision)}" for decision in denials(checked_fault.decisions))
        self._deny(pending, f"approved by {approval}, but {reasons}", checked_fault.decisions)

    def _monkey_of(self, pending: PendingApproval) -> ConfiguredMonkey | None:
        """Return the configured monkey of a pending fault, or recreate the temporary one of a fault by hand."""
        name = pending.run.entry
        if name in self.monkeys.by_name:
            return self.monkeys.by_name[name]
        temporary = monkey_of_held_fault(self.monkeys, name, pending.fault.kind)
        return temporary and replace(temporary, hold=pending.fault.hold or temporary.hold)

    def _check_and_inject(self, monkey: ConfiguredMonkey, pending: PendingApproval, approved: str) -> CheckedFault:
        context = self.engine.context
        fault = pending.fault
        targets, _ = find_targets(monkey)
        target = next((target for target in targets if target.id == fault.target.id), None)
        if target is None:
            reason = "the target no longer exists, or the monkey no longer selects it"
            return CheckedFault(fault, [Decision("present", allowed=False, reason=reason)], taken=False)
        # use the shorter hold: the configuration may have changed, or a game day step may have set its own
        monkey = replace(monkey, hold=min(monkey.hold, fault.hold)) if fault.hold else monkey
        # The monkey may measure more than the request recorded, but it restarts callers only if the request did.
        run = replace(pending.run, measures=pending.run.measures | replace(monkey.measures, restart_callers=False))
        restarts = self._approved_restarts(pending)
        monkey = replace(
            monkey, only_in=run.only_in, measures=run.measures, approved_restarts=restarts, waiver=run.waiver
        )
        start = next(map(RunData.of, context.ledger.query(run=run.id, phase=Phase.FIRED)), RunData())
        if start.is_scheduled or start.retest:  # a rollout may have begun, or a fix been reverted, in the meantime
            monkey = replace(monkey, retest=start.retest, awaited_fixes=self.read_awaited_fixes())
            run = replace(run, retest=start.retest)
        neighbours = Neighbours.of(replace(Candidates.none(), found=targets))
        check = partial(self.engine.check, monkey, neighbours)
        checked_fault = check(replace(fault, target=target))
        if not checked_fault.taken:
            return checked_fault
        if context.is_dry_run(monkey):
            return checked_fault.denied(DRY_RUN, "the fleet or this monkey is now in dry-run mode (see dry_run)")
        return self.engine.inject(run, replace(checked_fault, approved=approved), check)

    def _deny(self, pending: PendingApproval, reason: str, decisions: Sequence[Decision] = ()) -> None:
        """Record why the fault was denied, and remove it from the pending approvals."""
        context = self.engine.context
        decisions = decisions or [Decision(GUARD, allowed=False, reason=reason)]
        denied = context.event_factory.create(
            Phase.DENIED,
            pending.run,
            pending.fault.target,
            CheckedData(fault=pending.fault.kind, reason=reason, decisions=decision_rows(denials(decisions))),
        )
        context.ledger.append(denied)
        self._pending.pop(pending.key, None)
