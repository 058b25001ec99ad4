"""Record an operator's approval of a run that another user has requested."""

from collections.abc import Iterator

from simian_army.app.actors import verified_name
from simian_army.app.context import Context
from simian_army.config.schema import Settings
from simian_army.core.events.approvals import person_of, read_approvers
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.base import AnyData, EventData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.game_days import OrderData, StepStartData
from simian_army.core.util.errors import Refused, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.runs.game_day_progress import DAY_STARTED, REPEAT
from simian_army.results.runs.pending_runs import PendingRun, pending_runs


def check_approval(context: Context, run: str, *, is_verified: bool = False) -> PendingRun:
    """Return the pending run, if this process's user may approve it.

    Pass ``is_verified`` if the context's actor comes from a valid console ticket.

    Raises:
        UsageError: the run is not awaiting approval.
        Refused: the name is not verified, or the run needs another kind of approval, or another person's.
    """
    found = next((each for each in pending_runs(context.ledger, context.clock.now()) if each.id == run), None)
    if found is None:
        raise UsageError(f"run {run} is not awaiting approval; `{simian('status')}` lists the runs that are")
    pending = found.faults[0]
    if not (pending.needs_operator or _needs_operator_now(context.loaded.settings, pending.run.entry)):
        raise Refused(f"run {run} needs an annotation, because `approval.by` is not set; run `{pending.command}`")

    if not is_verified:
        verified_name("an approval")
    approver = person_of(context.event_factory.actor)
    if approver in map(person_of, _requesters(context.ledger, run)):
        raise Refused(f"{approver} requested run {run} or led its game day, so another operator must approve it")
    if len(found.approvers) >= pending.approvers_needed:
        raise Refused(f"run {run} has already been approved by {' and '.join(found.approvers)}")
    if approver in map(person_of, found.approvers):
        raise Refused(f"{approver} has already approved run {run}, which also needs another operator's approval")
    return found


def approve_run(context: Context, run: str, reason: str, *, is_verified: bool = False) -> bool:
    """Record this process's user's approval, and return True if the run needs no other. The leader then injects it.

    Raises the same errors as ``check_approval``.
    """
    pending = check_approval(context, run, is_verified=is_verified).faults[0]
    approved = Run(run, pending.run.entry, context.clock.now(), "")
    context.ledger.append(context.event_factory.create(Phase.APPROVED, approved, payload=AnyData(reason=reason)))
    return len(read_approvers(context.ledger, run)) >= pending.approvers_needed


def _needs_operator_now(settings: Settings, monkey: str) -> bool:
    """Return whether the monkey needs an operator's approval today. It may not have when its run began to wait."""
    return any(each.name == monkey and each.approval and each.approval.needs_operator for each in settings.monkeys)


def _requesters(ledger: SqlLedger, run: str) -> Iterator[str]:
    """Yield the actors who ran or requested a run, and those who started or resumed its game day.

    A user who had the run's step repeated has requested the run too.
    """
    starts = ledger.read({"phase": Phase.GAMEDAY}, json=run)  # a step that ran without an agent has no request
    steps = {(event.run, start.number) for event in starts if (start := StepStartData.of(event)).run == run}
    for fired in ledger.query(run=run, phase=Phase.FIRED):
        yield fired.actor
        if row := EventData.of(fired).request:
            request = next(ledger.read({"phase": Phase.REQUESTED}, after=row - 1))
            yield request.actor
            if (data := RequestData.of(request)).day:
                steps.add((data.day, data.number))

    for day, number in steps:
        for event in ledger.query(run=day, phase=Phase.GAMEDAY):
            order = OrderData.of(event)
            if order.what == DAY_STARTED or (order.order, order.number) == (REPEAT, number):
                yield event.actor
