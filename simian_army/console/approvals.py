"""The button that approves a pending run, as `simian approve` does. *Reject* is the same request as *Stop this*."""

import threading

from simian_army.actions.approve import approve_run
from simian_army.console.model import Action, Answer, Console, Visit
from simian_army.core.events.approvals import read_approvers
from simian_army.core.util.errors import Refused, UsageError
from simian_army.results.runs.pending_runs import PendingRun

_ONE_AT_A_TIME = threading.Lock()


def may_offer_approval(console: Console, run: PendingRun) -> bool:
    """Return whether a user with a ticket can approve the run here. The page's script checks the ticket."""
    is_restricted = console.context.loaded.settings.operators.restricted
    return is_restricted and run.faults[0].needs_operator and not console.refusal_of("approve")


def _approve(visit: Visit) -> Answer:
    run = visit.read_run()
    context = visit.context
    with _ONE_AT_A_TIME:
        try:
            is_complete = approve_run(context, run, visit.reason, is_verified=visit.is_verified)
        except (Refused, UsageError) as refusal:
            if approvers := read_approvers(context.ledger, run):
                return Answer.already_done(f"run {run} was approved by {' and '.join(approvers)}.", [str(refusal)])
            raise
    if not is_complete:
        return Answer("Approved:", f"run {run}. Its requester is unknown, so a second operator must approve it too.")
    return Answer("Approved:", f"run {run}. Its faults are injected if the guards still allow them.")


APPROVE = Action("/approve", _approve, "approve")
