"""The buttons that stop faults and lift a halt. They are equivalent to `simian revert`, `halt` and `resume`."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from simian_army.actions.halt import halt_fleet, resume_fleet
from simian_army.actions.revert import (
    NothingHeld,
    agent_runs,
    also_reverted,
    ends_after,
    is_run_over,
    nothing_held,
    revert_faults,
    revert_without_ledger,
)
from simian_army.app.halt_sources import halt_file, open_halts
from simian_army.console.attribution import namespaces_of
from simian_army.console.model import Action, Answer, Visit
from simian_army.core.events.approvals import pending_approvals
from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.model.targets import HALT
from simian_army.core.util.errors import LedgerError, SimianError, UsageError
from simian_army.core.util.printed_commands import kubectl
from simian_army.core.util.text import counted, quoted
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.recovery.without_ledger import RevertedFault
from simian_army.results.base.result import sentence
from simian_army.results.base.run_record import detail_of, reverted_by

MOST_LINES = 10


def describe_ending(event: AuditEvent) -> str:
    """Describe how a fault ended, which is not its run's result. Only a verified revert counts as reverted."""
    data = EndData.of(event)
    what = f"{data.fault} on {target_name(event)}" if data.fault else target_name(event)
    if event.phase is Phase.REVERTED:
        return f"{what}: reverted. Evidence: {data.detail}. {sentence(data.why.text)}".strip()
    if data.is_forced:
        return f"{what}: not reverted. {data.author} force-closed it: {data.reason}"
    word = "unknown" if event.phase is Phase.UNKNOWN else "ended"
    return f"{what}: {word} ({data.inconclusive.text or detail_of(event)})."


def stop_without_ledger(visit: Visit, runs: Sequence[str], of: str, error: LedgerError) -> Answer:
    """Revert the faults of these runs, which belong to ``of``, although the ledger cannot record that."""
    reverts = [in_background(partial(_revert_without_ledger, visit, run, error)) for run in runs]
    return _answer([_result_of(revert.result) for revert in reverts], of)


class _Left(Value):
    """The result of a revert.

    ``held`` counts the faults that are still active, ``doubts`` lists the reasons why more faults may be active, and
    ``ended`` has a line of text for each fault that ended, and ``rejected`` for each that was awaiting approval.
    """

    held: int = 0
    doubts: Sequence[str] = ()
    ended: Sequence[str] = ()
    notes: Sequence[str] = ()
    rejected: Sequence[str] = ()


def _stop_run(visit: Visit) -> Answer:
    run = visit.read_run()
    try:
        return _answer([_revert(visit, run)], f"run {run}")
    except NothingHeld:
        if not visit.context.ledger.query(run=run):
            raise
        return Answer.already_done(f"run {run} has no active or pending fault.")


def _stop_namespace(visit: Visit) -> Answer:
    """Find the runs that have an active fault in the requested namespace, and revert them in parallel."""
    namespace = visit.values.get("namespace", "")
    held = [intent for intent, _ in visit.context.ledger.open_faults() if IntentData.of(intent).is_held]
    runs = {intent.run for intent in held if namespace in namespaces_of(intent)}
    if not namespace:
        raise UsageError("the request does not specify a namespace")
    if not runs:
        return Answer.already_done(f"namespace {quoted(namespace)} has no active fault to revert.")
    reverts = [in_background(partial(_revert, visit, run)) for run in sorted(runs)]
    answer = _answer([_result_of(revert.result) for revert in reverts], f"namespace {namespace}")
    keep_out = kubectl("annotate namespace {} {}", namespace, f"{HALT}=stop")
    return replace(
        answer, lines=[*answer.lines, f"New faults can still start in this namespace. To block them: `{keep_out}`"]
    )


def _stop_everything(visit: Visit) -> Answer:
    """Halt the fleet, then revert all faults and wait for the result.

    The halt alone is not enough, because there may be no running agent to revert the faults.
    """
    loaded = visit.console.context.loaded
    reason = visit.values.get("reason", "")
    try:
        halted = halt_fleet(loaded, reason, visit.actor, look_for_agent=False, skip_repeat=True)
    except SimianError as failure:  # revert the faults even if the halt failed
        answer = _answer([_result_of(partial(_revert, visit, ""))], "the fleet")
        text = f"new faults can still start. {answer.word} {answer.text}"
        return Answer("Not halted:", text, "failed", [str(failure), *answer.lines] if visit.has_secret else [])
    visit.console.readings.halts.forget()
    left = _result_of(partial(_revert, visit, "", halted.event.seq if halted.event else 0))
    answer = _answer([left], "the fleet")
    lines = [*answer.lines] if visit.has_secret else []
    if halted.event and _had_pending_runs(visit, halted.event):
        lines.append("The halt also rejects the runs that were awaiting approval.")
    result = f"{answer.word} {answer.text}"
    leader, error = visit.console.readings.leader.begin()()
    if not halted.ledger_error and leader and leader.config is None:
        text = f"{leader.name} may be using a different ledger. To halt that agent, use its own console. {result}"
        return Answer(
            "The halt applies only to agents that use this ledger:",
            text,
            "failed" if left.held else "inconclusive",
            lines,
        )
    if halted.configmap:
        lines.append(f"The halt is stored in ConfigMap {halted.configmap}, which every agent reads.")
    elif halted.ledger_error:
        lines.append(f"The halt is stored in {halt_file(loaded).where}, so it only affects agents that read that file.")
    elif not leader and not error:
        lines.append(
            "No agent is using this ledger. If your agent runs in a cluster, it has not been halted: use that agent's "
            "console to halt it."
        )
    if halted.is_repeat and not (left.held or left.doubts or left.ended):
        return Answer.already_done("the fleet is halted, and no faults are active.", lines)
    return Answer("Halted:", f"new faults are blocked. {result}", answer.status, lines)


def _had_pending_runs(visit: Visit, halt: AuditEvent) -> bool:
    """Return whether any run awaited approval when the halt was stored. The leader may have rejected it since."""
    ledger = visit.context.ledger
    try:
        return bool(pending_approvals(ledger, halt.at) or ledger.query(phase=Phase.DENIED, after=halt.seq))
    except LedgerError:
        return False


def _revert(visit: Visit, run: str, halt: int = 0) -> _Left:
    """Revert a run's faults, or all faults if ``run`` is empty.

    After a halt, the agent may already have reverted some faults. To include those in the result, set ``halt`` to the
    halt's row number in the ledger.
    """
    reason = visit.reason
    try:
        with visit.open_context() as context:
            if run and is_run_over(context, run):  # its leader may be exiting, and would never respond
                raise nothing_held(run)
            found = revert_faults(context, run, reason, by_agent=agent_runs(context))
            ends = list(ends_after(context, run, halt) if halt else found.ended)
        given_up = sum(EndData.of(event).is_forced for event in ends)
        notes = list(map(also_reverted, found.others))
        rejections = [f"{target_name(denial)}: rejected before its injection." for denial in found.rejected]
        return _Left(found.held + given_up, found.doubts, list(map(describe_ending, ends)), notes, rejections)
    except LedgerError as error:
        return _revert_without_ledger(visit, run, error)


def _revert_without_ledger(visit: Visit, run: str, error: LedgerError) -> _Left:
    done = list[RevertedFault]()
    why = reverted_by(visit.actor, visit.reason)
    rest = revert_without_ledger(visit.console.context.loaded, run, why, done.append)
    ended = [f"{each.orphan.fault.target}: reverted. Evidence: {each.proof.detail}" for each in done]
    note = (
        f"The ledger is unavailable ({error}), so the console used watchdog records, annotations and tags to find "
        "active faults."
    )
    return _Left(len(rest.left), rest.doubts, ended, [note, *rest.unwritten])


def _result_of(revert: Callable[[], _Left]) -> _Left:
    """Call ``revert`` and return its result.

    If ``revert`` raises a ``SimianError``, catch it and put the error message in the result's ``doubts`` list. That
    way, one failure does not hide the results of other reverts that the same button press started.
    """
    try:
        return revert()
    except NothingHeld:  # another user has just stopped the run
        return _Left()
    except SimianError as error:
        return _Left(doubts=[str(error)])


def _answer(results: Sequence[_Left], of: str) -> Answer:
    held = sum(each.held for each in results)
    doubts = [doubt for each in results for doubt in each.doubts]
    ended = [line for each in results for line in each.ended]
    more = [f"and {len(ended) - MOST_LINES} more"] if len(ended) > MOST_LINES else []
    lines = [*(f"Unconfirmed: {doubt}" for doubt in doubts), *ended[:MOST_LINES], *more]
    rejected = [line for each in results for line in each.rejected]
    lines += [*rejected[:MOST_LINES], *dict.fromkeys(note for each in results for note in each.notes)]
    if held:
        return Answer("Not reverted yet:", f"{counted(held, 'fault')} in {of}.", "failed", lines)
    if doubts:
        return Answer("Unknown:", f"cannot confirm that all faults in {of} were reverted.", "inconclusive", lines)
    if rejected and not ended:
        return Answer("Rejected:", f"{of}. No fault was injected.", lines=lines)
    if not ended:
        return Answer("Nothing to revert.", f"No faults were active in {of}.", lines=lines)
    return Answer("Stopped", f"{counted(len(ended), 'fault')} in {of}.", lines=lines)


def _resume(visit: Visit) -> Answer:
    reason = visit.reason
    context = visit.context
    if not reason:
        raise UsageError("enter a reason for lifting the halt; it is recorded in the ledger")
    with open_halts(context.loaded, context) as halts:
        resumed = resume_fleet(halts, reason)
    visit.console.readings.halts.forget()

    def left() -> Iterator[str]:
        yield from resumed.failed
        for answer in resumed.left:
            yield from [f"{answer.source.where} cannot be read: {answer.trouble}"] if answer.trouble else ()
            yield from (f"Still {halt}" for halt in answer.halts)

    if resumed.is_still_halted:
        return Answer("Still halted.", "", "failed", list(left()))
    if not resumed.was_halted:
        return Answer.already_done("the fleet is not halted.", list(left()))
    return Answer("The halt has been lifted.", "Fault injection can resume.", lines=list(left()))


ACTIONS = (
    Action("/revert", _stop_run, "revert", starts=False),
    Action("/revert-namespace", _stop_namespace, "revert", starts=False),
    Action("/halt", _stop_everything, "halt", starts=False, needs_secret=False),
    Action("/resume", _resume, "resume"),
)
