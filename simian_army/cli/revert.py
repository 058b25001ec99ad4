"""``simian revert``: revert the faults of one run, or of all runs, before their deadline."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simian_army.actions.cluster_agent import revert_doubt
from simian_army.actions.revert import (
    NothingHeld,
    Reverted,
    agent_runs,
    also_reverted,
    nothing_held,
    revert_faults,
    revert_without_ledger,
)
from simian_army.agent.client import AgentClient
from simian_army.app.build import build_app
from simian_army.app.context import Context, actor, open_context, read_config_for_revert
from simian_army.config.model import renamed_keys
from simian_army.core.events.event import AuditEvent, Phase, target_name
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.recovery.without_ledger import RevertedFault
from simian_army.results.base.phrases import name_list
from simian_army.results.base.run_record import reverted_by
from simian_army.terminal import output
from simian_army.terminal.fleets import FleetResult, config_files, for_all, for_each_fleet, is_several
from simian_army.terminal.options import DEFAULT_CONFIGS, AsJson, ConfigFiles, Reason, as_paths, note_mistakes
from simian_army.terminal.personal import KubeContext, config_paths

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

FORCE_ANSWER = 60.0  # seconds for the agent to read the targets again and answer


class _Options(Value):
    """The command's options. An empty ``run`` means all runs."""

    run: str
    reason: str
    as_json: bool
    force: bool


def revert(
    run: Annotated[
        str, typer.Argument(help="The ID of the run to revert. Use `simian status` to list runs with active faults.")
    ] = "",
    *,
    every: Annotated[bool, typer.Option("--all", help="Revert all active faults.")] = False,
    force: Annotated[
        bool,
        typer.Option(
            "--force",
            help=(
                "Close the run's faults without reverting them, and list the changes left in place. If any of the "
                "faults are stuck (repeated reverts failed), only those are closed. Requires --reason."
            ),
        ),
    ] = False,
    kube_context: KubeContext = None,
    config: ConfigFiles = DEFAULT_CONFIGS,
    reason: Reason = "",
    as_json: AsJson = False,
) -> int:
    """Revert the faults of one run, or of all runs with --all, before their deadline.

    A run that awaits approval is rejected.

    If an agent is running, it performs the revert; otherwise, this command does. Reverting works even without the
    ledger, because each fault leaves a signed mark on its target. Exit code 1 means that a fault is still active.
    """
    paths = config_paths(as_paths(config), kube_context)
    if force and every:
        raise UsageError("--force applies to a single run: specify its ID instead of --all")
    if force and not reason.strip():
        raise UsageError("--force requires --reason TEXT; the reason is recorded in the ledger")
    if bool(run) == every:
        raise UsageError(
            f"specify either a run ID or --all; `{for_all('status', paths)}` lists runs with active faults"
        )
    options = _Options(run, reason, as_json, force)
    if is_several(paths):
        return _revert_fleets(paths, options)
    result = _revert(paths[0], options)
    if not as_json:
        output.say(result.summary, "red" if result.exit_code else "green")
    return result.exit_code


def _revert_fleets(paths: Sequence[Path], options: _Options) -> int:
    without_run = list[Path]()

    def revert_fleet(file: Path) -> FleetResult:
        try:
            return _revert(file, options)
        except NothingHeld as error:
            without_run.append(file)  # a run belongs to one fleet, so this is expected of the others
            return FleetResult(str(error))

    code = for_each_fleet(paths, revert_fleet, "revert not confirmed", as_json=options.as_json)
    if len(without_run) == len(config_files(paths)):
        raise UsageError(f"run {options.run} has no active fault in any of the specified fleets")
    return code


def _revert(file: Path, options: _Options) -> FleetResult:
    loaded, mistakes = read_config_for_revert(file)
    note_mistakes(mistakes)
    ignored = [f"the key {mistake.path} was ignored: {mistake.suggestion}" for mistake in renamed_keys(mistakes)]
    try:
        with open_context(loaded) as context:
            with output.working("looking for a running agent ..."):
                by_agent = agent_runs(context)
            if options.force:
                return _force(context, options, by_agent=by_agent)
            doubt = in_background(partial(revert_doubt, context))  # in parallel, so that it cannot delay the revert
            reverted = revert_faults(context, options.run, options.reason, by_agent=by_agent)
            if not options.run:
                _note_unrecovered(context)
            doubts = [*reverted.doubts, *filter(None, [doubt.result()]), *ignored]
            return _result(options, replace(reverted, doubts=doubts))
    except LedgerError as error:
        if options.force:
            raise  # a forced close must be recorded
        return _revert_without_ledger(loaded, options, error, ignored)


def _result(options: _Options, reverted: Reverted) -> FleetResult:
    """Print the details of a revert, and return its summary."""
    held = reverted.held
    unreadable = reverted.doubts
    for event in reverted.others:
        output.note(also_reverted(event))
    for message in reverted.elsewhere:
        output.note(message)
    if options.as_json:
        output.dump({"run": options.run, "held": held, "doubts": list(unreadable), "rejected": len(reverted.rejected)})
    else:
        _print_unreadable(unreadable)
    if held:
        return FleetResult(f"{output.count(held, 'fault')} not reverted yet: see `{simian('status')}`", 1)
    if unreadable:
        return FleetResult(
            "all recorded faults have been reverted, but others may still be active; see the warnings above",
            1,
        )
    if reverted.rejected:
        others = ", and its other faults are reverted" if reverted.ended else ""
        return FleetResult(f"run {options.run} is rejected{others}")
    faults = output.count(len(reverted.ended), "fault") if reverted.ended else "none were active"
    return FleetResult(f"run {options.run} is reverted" if options.run else f"all faults have been reverted ({faults})")


def _note_unrecovered(context: Context) -> None:
    """Mention the failed evictions, which a user may expect the revert to undo."""
    attempts = context.ledger.attempts(context.clock.now())
    if workloads := [attempt.group or attempt.name for attempt in attempts if attempt.is_unrecovered]:
        output.note(f"a revert cannot repair {name_list(workloads)}, which failed to recover; see `{simian('status')}`")


def _print_unreadable(places: Sequence[str]) -> None:
    for place in places:
        output.note(f"could not verify: {place}")


# --- closing by force


def _force(context: Context, options: _Options, *, by_agent: bool) -> FleetResult:
    """Handle ``--force``: record a run's faults as ended without reverting them, and print what to undo manually."""
    if options.run not in {event.run for event, _ in context.ledger.open_faults()}:
        raise nothing_held(options.run)
    with output.working("checking for unreverted changes ..."):
        closed = _force_by_agent(context, options) if by_agent else _force_here(context, options)
    for event in closed:
        _print_closed(event, options)
    return FleetResult(f"run {options.run} was force-closed")


def _force_here(context: Context, options: _Options) -> Sequence[AuditEvent]:
    with build_app(context) as app:
        return app.force_close.force(options.run, actor(), options.reason)


def _force_by_agent(context: Context, options: _Options) -> Sequence[AuditEvent]:
    client = AgentClient(context.ledger, context.event_factory, context.clock)
    request = client.request("force", details=RequestData(run=options.run, reason=options.reason))
    answers = client.wait_for_answers(request, FORCE_ANSWER)
    if any(event.phase is Phase.SKIPPED for event in answers):
        raise UsageError(f"the agent refused the request: {SkipData.of(answers[0]).reason}")
    return answers


def _print_closed(event: AuditEvent, options: _Options) -> None:
    if options.as_json:
        output.dump(output.event_json(event))
        return
    name = target_name(event)
    data = EndData.of(event)
    output.say(f"force-closed: {data.fault} on {name} (previous state: {data.was})", "bold")
    for line in data.left:
        output.say(f"  {line}")


# --- without the ledger


def _revert_without_ledger(
    loaded: LoadedConfig, options: _Options, error: LedgerError, ignored: Sequence[str]
) -> FleetResult:
    """Revert faults without the ledger, using the watchdog's records and the marks on targets to find them.

    The exit code is 0 only if every revert is verified and nothing suggests that more faults are active.
    """
    output.note(
        f"the ledger is unavailable ({error}); falling back to annotations, tags and watchdog records to find active "
        "faults"
    )
    why = reverted_by(actor(), options.reason)
    with output.working("looking for active faults in annotations, tags and watchdog records ..."):
        found = revert_without_ledger(loaded, options.run, why, lambda fault: _print_reverted(fault, options))
    for fault in found.left:
        _print_reverted(fault, options)
    doubts = [*found.doubts, *ignored]
    _print_unreadable(doubts)
    for problem in found.unwritten:
        output.note(problem)
    if doubts:
        left = f"{output.count(len(found.left), 'fault')} not reverted yet; others" if found.left else "some faults"
        return FleetResult(f"{left} may still be active: see the {output.count(len(doubts), 'warning')} above", 1)
    if found.left:
        return FleetResult(f"{output.count(len(found.left), 'fault')} not reverted yet", 1)
    return FleetResult("reverted")


def _print_reverted(fault: RevertedFault, options: _Options) -> None:
    orphan = fault.orphan
    proof = fault.proof
    if options.as_json:
        about = {"run": orphan.run.id, "kind": orphan.fault.kind, "target": str(orphan.fault.target), "by": orphan.by}
        output.dump({**about, "reverted": proof.holds, "detail": proof.detail})
        return
    result = "reverted" if proof.holds else "NOT REVERTED"
    output.say(f"  {result}  {orphan.fault.kind} on {orphan.fault.target} (run {orphan.run.id}): {proof.detail}")
