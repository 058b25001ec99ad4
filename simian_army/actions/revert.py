"""Revert active faults early, for `simian revert` and the console.

An active fault is recorded in three places: the ledger, a signed mark (annotation or tag) on its target, and a watchdog
record in a folder or a Secret. If the ledger is unavailable, the marks and watchdog records are used to find the
faults.

The functions here take a run ID, ``run``. Pass an empty string to revert the faults of all runs.
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

from simian_army.actions.lead_fleet import LAST_REVERTS
from simian_army.actions.wrong_place import still_open, stuck_elsewhere
from simian_army.agent.client import AgentClient, no_answer
from simian_army.app.build import build_app
from simian_army.app.context import Context
from simian_army.app.platforms import connect
from simian_army.app.without_ledger import open_without_ledger
from simian_army.core.events.approvals import deny_pending
from simian_army.core.events.event import ENDS, AuditEvent, Phase, target_name
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.fleet import RequestData, RevertResponseData
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.util.clock import wait_until
from simian_army.core.util.errors import PlatformError, SimianError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.recovery.ledger_warnings import UNREADABLE
from simian_army.recovery.mark_scan import describe_unverified
from simian_army.recovery.without_ledger import RevertedFault
from simian_army.results.base.run_record import read_record, reverted_by

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig


class Reverted(Value):
    """The result of a revert.

    - ``held``: the number of faults that are still active.
    - ``ended``: the last event of each fault that has ended.
    - ``doubts``: reasons why some faults may have been missed, such as a read failure or an unverifiable mark.
    - ``others``: faults from other runs that were reverted too, because no process was managing them.
    - ``elsewhere``: a message for each fault that is active in another cluster, account or server.
    - ``rejected``: the denial of each fault that was awaiting approval.
    """

    held: int
    ended: Sequence[AuditEvent]
    doubts: Sequence[str] = ()
    others: Sequence[AuditEvent] = ()
    elsewhere: Sequence[str] = ()
    rejected: Sequence[AuditEvent] = ()


class NothingHeld(UsageError):
    """Raised when the run to revert has no active fault in this fleet."""


def agent_runs(context: Context) -> bool:
    """Return whether an agent is running and can take requests."""
    try:
        return context.lease.is_held()
    except SimianError:
        return False  # a revert needs no lease: if an agent reverts as well, the result is the same


def revert_faults(context: Context, run: str, reason: str, *, by_agent: bool) -> Reverted:
    """Revert the faults through the agent, or in this process if no agent is running, and wait for completion.

    If a run is named, its faults that await approval are rejected first.

    Raises:
        UsageError: the run has no active or pending fault.
        LedgerError: the ledger is unavailable; use ``revert_without_ledger`` instead.
    """
    if not by_agent:
        context.ledger.check_writable()  # fail early, or the reverts could not be recorded
    rejected = _reject(context, run, reason) if run else ()
    if rejected and not _open_faults(context, run):
        reverted = Reverted(0, ())
        if by_agent:  # the run may be about to request more faults; nothing needs to wait for the response
            client = AgentClient(context.ledger, context.event_factory, context.clock)
            client.request("revert", details=RequestData(run=run, reason=reason))
    elif by_agent:
        reverted = _ask_agent(context, run, reason)
    else:
        reverted = _revert_here(context, run, reverted_by(context.event_factory.actor, reason))
    if not (run or reverted.held or reverted.doubts):
        reverted = replace(reverted, doubts=_unverified_marks(context))
    return replace(reverted, rejected=rejected)


def is_run_over(context: Context, run: str) -> bool:
    """Return True if the ledger shows that a run has ended or was rejected, and has no open fault."""
    record = read_record(context.ledger.query(run=run))
    was_rejected = bool(record.withdrawn) and not record.pending  # a run without an agent records no end of its own
    return (record.over or was_rejected) and not _open_faults(context, run)


def nothing_held(run: str) -> NothingHeld:
    """Build the error to raise if a run has no faults to revert."""
    return NothingHeld(
        f"run {run} has no active fault; see `{simian('status')}` for active faults or `{simian('audit')}` for all runs"
    )


def _unverified_marks(context: Context) -> list[str]:
    """Describe the marks that name this fleet, but that its key did not sign. Their faults may still be active."""
    found = []
    with suppress(SimianError), ExitStack() as closing:  # only the agent may have access to the platforms
        for platform in connect(context.loaded, context.clock, closing).platforms.values():
            with suppress(PlatformError):
                for target, mark in platform.marked():
                    if mark is None:
                        found.append(describe_unverified(target))
    return found


def _reject(context: Context, run: str, reason: str) -> list[AuditEvent]:
    """Deny the run's pending faults, and return the denials that came in time. The ledger refuses a later intent."""
    why = ": ".join(filter(None, (f"rejected by {context.event_factory.actor}", reason.strip())))
    denials = deny_pending(context.ledger, context.event_factory, run, why)
    injected = {event.target for event in context.ledger.query(run=run, phase=Phase.INTENDED)}
    return [denial for denial in denials if denial.target not in injected]


def _revert_here(context: Context, run: str, why: str) -> Reverted:
    """Revert the run's faults in this process, without an agent.

    This includes faults that are missing from the ledger but appear in the watchdog's records, or in a target's
    annotations or tags.
    """
    start = context.ledger.last_seq()
    open_before = _open_faults(context, run)
    with build_app(context) as app:
        holder = app.fault_holder
        holder.start()
        app.recovery.recover()
        holder.end(run, why)
        wait_until(context.clock, lambda: not holder.active.can_revert(run), LAST_REVERTS)
        app.recovery.settle()  # waits until the ledger is up to date; last, so that no revert waits for it
        held = len(holder.active.held(run))
        elsewhere = [still_open(each.fault, each.run.id, reason) for each, reason in holder.active.elsewhere(run)]
        holder.close()
    others = [event for event in context.ledger.query(after=start, phase=Phase.REVERTED) if run and event.run != run]
    known = bool(run and (open_before or held or _has_events(context, run, start)))
    unreadable = [] if known else _unreadable_places(context, start)
    if run and not known and not unreadable:
        raise NothingHeld("; ".join([*map(also_reverted, others), str(nothing_held(run))]))
    held = max(held, len(_open_faults(context, run)))
    return Reverted(held, ends_after(context, run, start), unreadable, others, elsewhere)


def also_reverted(event: AuditEvent) -> str:
    """Return a message saying that a fault from another run was reverted too, because no process was managing it."""
    return (
        f"also reverted: {target_name(event)} (run {event.run}), because the process that injected the fault is no "
        "longer managing it"
    )


def _ask_agent(context: Context, run: str, reason: str) -> Reverted:
    """Ask the agent to revert the run's faults, and wait until it has done so or the wait times out."""
    client = AgentClient(context.ledger, context.event_factory, context.clock)
    open_before = _open_faults(context, run)
    request = client.request("revert", details=RequestData(run=run, reason=reason))

    def is_done() -> bool:
        return bool(client.answers(request)) and not _still_held(context, run, request)

    wait_until(context.clock, is_done, LAST_REVERTS)
    answers = client.answers(request)
    known = open_before or _has_events(context, run, request.seq)
    if run and not known and not answers:
        raise no_answer(LAST_REVERTS)
    if run and not known and not RevertResponseData.of(answers[0]).held:
        raise nothing_held(run)
    doubts = [
        f"the agent refused the request: {SkipData.of(each).reason}" for each in answers if each.phase is Phase.SKIPPED
    ]
    if not run and not answers and agent_runs(context):  # it may hold faults that this ledger does not have
        doubts.append(str(no_answer(LAST_REVERTS)))
    held = _still_held(context, run, request)
    ended = ends_after(context, run, request.seq)
    return Reverted(held, ended, doubts, elsewhere=stuck_elsewhere(context.ledger, run))


def ends_after(context: Context, run: str, start: int) -> list[AuditEvent]:
    """Return the final event of each fault that has ended since ledger row ``start``."""
    events = context.ledger.query(run=run, after=start)
    ends = {*ENDS, Phase.RESTORED}  # the callers of a restored Service are restarted in the background
    return list({(event.run, event.target): event for event in events if event.phase in ends and event.target}.values())


def _unreadable_places(context: Context, start: int) -> list[str]:
    found = context.ledger.query(after=start, phase=Phase.FOUND)
    return [data.coded_detail.seen for data in map(FindingData.of, found) if data.rule == UNREADABLE]


def _open_faults(context: Context, run: str) -> set[tuple[str, str]]:
    """Read the active, reversible faults from the ledger, and return them as (run ID, target ID) pairs."""
    return _held_among(context.ledger.open_faults(), run)


def _held_among(faults: Sequence[tuple[AuditEvent, Phase]], run: str) -> set[tuple[str, str]]:
    found = [event for event, phase in faults if phase is not Phase.RESTORED and run in ("", event.run)]
    return {(event.run, event.target) for event in found if IntentData.of(event).is_held}


def _still_held(context: Context, run: str, request: AuditEvent) -> int:
    """Count the run's faults that are still active after the agent was asked to revert them.

    This includes faults that are missing from the ledger, but that the agent listed in its response to ``request``.
    """
    later = list(context.ledger.query(after=request.seq))
    answer = next((event for event in later if EventData.of(event).request == request.seq), None)
    named = RevertResponseData.of(answer).held if answer else ()
    ended = {(event.run, event.target) for event in later if event.phase in ENDS and event.target}
    faults = context.ledger.open_faults()
    restored = {(event.run, event.target) for event, phase in faults if phase is Phase.RESTORED}
    known_to_agent = {(fault.run, fault.target) for fault in named}
    return len(_held_among(faults, run) | (known_to_agent - ended - restored))


def _has_events(context: Context, run: str, start: int) -> bool:
    return any(event.target for event in context.ledger.query(run=run, after=start))


# --- without the ledger


class LeftWithoutLedger(Value):
    """The problems that remain after reverting faults while the ledger was unavailable.

    - ``left``: the faults that were not reverted.
    - ``doubts``: read failures, and old fault annotations or tags that an operator needs to review.
    - ``unwritten``: the errors that occurred while recording the reverts.
    """

    left: Sequence[RevertedFault]
    doubts: Sequence[str]
    unwritten: Sequence[str]


def revert_without_ledger(
    loaded: LoadedConfig, run: str, why: str, on_reverted: Callable[[RevertedFault], None]
) -> LeftWithoutLedger:
    """Revert active faults while the ledger is unavailable.

    The faults are found through the watchdog's records, and through the annotations or tags that they left on their
    targets.

    Raises:
        UsageError: no active fault was found for ``run``.
    """
    with open_without_ledger(loaded) as context:
        found = context.ledgerless_revert.find(run)
        if not found.orphans and (problem := context.ledgerless_revert.wrong_cluster()):
            return LeftWithoutLedger([], [*found.doubts, problem], [])
        if run and not found.orphans and not found.doubts:
            raise NothingHeld(
                f"run {run} was not found in the watchdog's records, or in any target's annotations or tags"
            )
        unwritten: set[str] = set()

        def reverted(fault: RevertedFault) -> None:
            unwritten.add(context.report_revert(fault, why))
            on_reverted(fault)

        left = context.ledgerless_revert.revert(found, LAST_REVERTS, reverted)
    return LeftWithoutLedger(left, found.doubts, sorted(unwritten - {""}))
