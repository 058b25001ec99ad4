"""``simian analyse``: record why a run failed.

After a failure, new faults and releases are blocked for the affected workload. Recording the cause lifts that block.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Annotated

import typer

from simian_army.actions.analyse import (
    blocking_faults,
    find_failed_workload,
    find_target,
    record_analysis,
    was_deleted,
    write_off,
    write_off_workload,
)
from simian_army.actions.retest import RetestAdvice, check_retest
from simian_army.agent.retest import open_failures
from simian_army.app.context import Context, open_context, read_config
from simian_army.cli.common.names import with_short_names
from simian_army.config.five_whys import LEVELS, file_command, load_analysis, written
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.results import AnalysisData, CauseRow
from simian_army.core.events.payloads.runs import SEE_REASON
from simian_army.core.model.restricted_operators import for_administrators
from simian_army.core.util.errors import SimianError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.remote_user import is_restricted_session, remote_user
from simian_army.core.util.text import SHOWN, one_line, suggest
from simian_army.report.remedies import causes_in, done_event
from simian_army.report.words import remedy_state, remedy_text
from simian_army.results.base.advice import to_write_off
from simian_army.results.base.phrases import short_names
from simian_army.results.runs.failures import failures_in, retest_command
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, Reason

INTERRUPTED = 130  # the exit code of Ctrl-C
LONGEST_CAUSE = 2000  # characters, as in an analysis file


def analyse(
    run: Annotated[
        str, typer.Argument(help="The ID of the failed run. Use `simian status` to list runs awaiting analysis.")
    ] = "",
    *,
    target: Annotated[
        str | None,
        typer.Option("--target", metavar="WORKLOAD", help="Analyse and unblock only this workload, such as shop/web."),
    ] = None,
    cause: Annotated[
        str | None,
        typer.Option("--cause", metavar="TEXT", help="Record this cause without prompting, and open no remedy."),
    ] = None,
    file: Annotated[
        Path | None, typer.Option("--file", metavar="YAML", help="Read the analysis from a file instead of prompting.")
    ] = None,
    template: Annotated[bool, typer.Option("--template", help="Print a YAML template to use with --file.")] = False,
    done: Annotated[
        list[int] | None,
        typer.Option(
            "--done", metavar="NUMBER", help="Mark the remedy (action item) with this number as done. Repeatable."
        ),
    ] = None,
    route: Annotated[
        str,
        typer.Option(
            "--write-off", metavar="NAME", help="Write off a failed workload, route or probe that no longer exists."
        ),
    ] = "",
    reason: Reason = "",
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> int:
    """Record why a run failed. This unblocks faults and releases for all its workloads, or only for --target.

    Until then, a failed workload is excluded from faults, and `simian ready` blocks its release. A --cause is a
    complete analysis. Without it, the command asks "why?" up to five times, and for each cause asks for a remedy and
    its owner. `simian report --since` lists the remedies until you close them with --done.

    Afterwards, the command prints how to retest the failure.
    """
    modes = {"--cause": cause is not None, "--done": done, "--write-off": route, "--file": file, "--template": template}
    given = [option for option, value in modes.items() if value]
    if len(given) > 1 and given != ["--file", "--template"]:  # released versions accept that pair
        raise UsageError(f"{given[0]} cannot be combined with {given[1]}")
    if (done or route) and not run:
        raise UsageError(f"{given[0]} requires a run ID")
    if target is not None and (done or route):
        raise UsageError(f"{given[0]} cannot be combined with --target")
    if reason and not (done or route):
        raise UsageError("to record why the run failed, use --cause; --reason is only for --done and --write-off")
    if template:
        print(written(run, [("", "", "")], target or ""), end="")
        return 0
    with open_context(read_config(config)) as context:
        failed_run = _find_run(context, run, blocking_faults(context))
        if done:
            _close_remedies(context, failed_run, done, reason, as_json=as_json)
        elif route:
            _write_off(context, failed_run, route, reason, as_json=as_json)
        else:
            workload = find_target(context, failed_run, target) if target is not None else ""
            causes = _read_causes(context, failed_run.id, workload, cause, file)
            _record_analysis(context, failed_run, workload, causes, as_json=as_json)
    return 0


def _record_analysis(context: Context, run: Run, workload: str, causes: Sequence[CauseRow], *, as_json: bool) -> None:
    event = record_analysis(context, run, causes, output.note, workload)
    if as_json:
        output.dump(output.event_json(event))
        return
    subject = f"{short_names(workload)} in run" if workload else "run"
    output.say(f"recorded {output.count(len(causes), 'cause')} of {subject} {run.id}", "bold")
    groups = AnalysisData.of(event).groups
    still_stopped = {group: attempt.run for attempt in blocking_faults(context) for group in attempt.blocked}
    for group in groups:
        other = still_stopped.get(group)
        state = f"is still blocked by run {other}" if other else "is no longer blocked by this run"
        output.say(f"  {short_names(group)} {state}")
    if not groups:
        output.say(f"  this run was not blocking faults on {short_names(workload) or 'any workload'}")
    _print_remedies(context, run, workload)
    failure = failures_in(context.ledger.query(run=run.id, phase=Phase.JUDGED)).get((run.id, workload))
    _print_retest(context, run.id, failure.target if failure else "")


def _print_retest(context: Context, run: str, target: str) -> None:
    """Print the command that retests a run's open failures, or the ``target``'s, and whatever would still deny it."""
    try:
        failing = {failure.workload for failure in open_failures(context.ledger, run, target)}
    except UsageError:  # nothing to retest, as after a failed rollout
        return
    try:
        with output.working("checking the retest ..."):
            retest = check_retest(context, run, target)
    except SimianError as error:  # the analysis is recorded, so the command has succeeded
        if _print_write_offs(context, run, failing) == failing:
            return
        output.say(f"The retest is not possible right now: {error}", "yellow")
        retest = RetestAdvice(retest_command(run, target))
    output.remedy(retest.command, "After the fix, retest to close the failure", 0)
    for warning in retest.warnings:
        output.say(f"warning: {warning}", "yellow")
    for denial in retest.denials:
        output.say(f"The {denial.guard} guard would deny it now: {with_short_names(denial.reason)}")
        if denial.change != SEE_REASON:
            output.remedy(denial.change, "To allow it", 2)


def _print_write_offs(context: Context, run: str, workloads: set[str]) -> set[str]:
    """Print the command that writes off each of these workloads that was deleted, and return those."""
    deleted = set[str]()
    with suppress(SimianError):
        deleted = {workload for workload in workloads if was_deleted(context, run, workload)}
    for workload in sorted(deleted):
        advice = to_write_off(run, workload)
        output.remedy(advice.command, advice.text, 0)
    return deleted


def _close_remedies(context: Context, run: Run, numbers: Sequence[int], reason: str, *, as_json: bool) -> None:
    causes = {cause.number: cause for cause in causes_in(context.ledger.query(run=run.id))}
    if not causes:
        raise UsageError(f"run {run.id} has not been analysed yet: run `{simian('analyse {}', run.id)}`")
    causes = {number: cause for number, cause in causes.items() if cause.remedy}
    if not causes:
        raise UsageError(f"run {run.id} has no remedies; to add one, run `{simian('analyse {}', run.id)}`")
    if wrong := [number for number in numbers if number not in causes]:
        listed = "; ".join(f"{number}. {one_line(cause.remedy, SHOWN)}" for number, cause in causes.items())
        raise UsageError(
            f"run {run.id} has no remedy number {wrong[0]}, so nothing was marked as done. Choose from: {listed}"
        )
    closing = [cause for number, cause in causes.items() if number in numbers and not cause.done]
    events = context.ledger.append(*(done_event(context.event_factory, run, cause, reason) for cause in closing))
    if as_json:
        for event in events:
            output.dump(output.event_json(event))
        return
    output.say(f"closed {len(events)} {'remedy' if len(events) == 1 else 'remedies'} for run {run.id}", "bold")
    _print_remedies(context, run, causes[numbers[0]].workload)


def _write_off(context: Context, run: Run, route: str, reason: str, *, as_json: bool) -> None:
    workload = find_failed_workload(context, run, route)
    if workload:
        events = write_off_workload(context, run, workload, reason, output.note)
    elif is_restricted_session():  # nothing can confirm that a route is gone
        raise for_administrators("write off a route or probe")
    else:
        events = write_off(context, run, route, reason, output.note)
    if as_json:
        for event in events:
            output.dump(output.event_json(event))
        return
    if workload:
        output.say(f"wrote off {short_names(workload)}, which was deleted", "bold")
        output.say("  its failures are closed, and block nothing")
        return
    output.say(f"wrote off {route} in run {run.id}", "bold")
    closed = sorted({workload for event in events for workload in WriteOffData.of(event).closed})
    for workload in closed:
        output.say(f"  the failure of {workload} is closed")
    if not closed:
        output.say("  something else failed too, so the failure stays open until a retest closes it")


def _print_remedies(context: Context, run: Run, workload: str) -> None:
    causes = [cause for cause in causes_in(context.ledger.query(run=run.id)) if cause.remedy]
    causes = [cause for cause in causes if not workload or cause.explains(workload)]
    if not causes:
        return
    output.table(
        ("number", "state", "remedy"), ((each.number, remedy_state(each), remedy_text(each)) for each in causes)
    )
    if not all(cause.done for cause in causes):
        output.remedy(simian("analyse {} --done NUMBER", run.id), "To mark a remedy as done", 0)


def _find_run(context: Context, run: str, stopped: Sequence[Attempt]) -> Run:
    waiting = sorted({attempt.run for attempt in stopped})
    if not run:
        listed = " or ".join(f"`{simian('analyse {}', each)}`" for each in waiting)
        raise UsageError(
            f"specify which failed run to analyse: {listed}"
            if waiting
            else "there are no failed runs awaiting analysis"
        )
    event = next(iter(context.ledger.query(run=run)), None)
    if event:
        return Run(run, event.entry, event.at, "")
    runs = dict.fromkeys([*waiting, *(event.run for event in context.ledger.query(phase=Phase.FIRED))])
    hint = suggest(run, runs) or f"see `{simian('status')}` for blocked workloads or `{simian('audit')}` for all runs"
    raise UsageError(f"run {run} was not found in the ledger; {hint}")


def _read_causes(context: Context, run: str, workload: str, cause: str | None, file: Path | None) -> list[CauseRow]:
    """Return the causes from --file or --cause, or else prompt for them."""
    if file:
        return [CauseRow(why=each.why, remedy=each.remedy, owner=each.owner) for each in load_analysis(file, run)]
    if cause is None:
        return _ask(context, run, workload)
    if not cause.strip():
        raise UsageError("--cause is empty: describe why the run failed, or omit --cause to be prompted")
    return [CauseRow(why=one_line(cause, LONGEST_CAUSE), remedy="", owner="")]


# --- the questions


def _ask(context: Context, run: str, workload: str) -> list[CauseRow]:
    """Ask the user why the run failed, and return up to five causes, each with a remedy and an owner.

    The first cause defaults to the one that the run observed, and an empty cause ends the list. If the user presses
    Ctrl-C, the input so far is saved to a file.
    """
    observed = list[str]()
    for failure in failures_in(context.ledger.query(run=run, phase=Phase.JUDGED)).values():
        if workload in ("", failure.workload):
            output.note(failure.explanation.headline)
            observed += [failure.explanation.cause] if failure.cause else []
    causes: list[list[str]] = []
    try:
        while len(causes) < LEVELS:
            default = one_line(observed[0], LONGEST_CAUSE) if observed and not causes else ""
            why = _answer(f"Cause {len(causes) + 1} (enter up to {LEVELS} causes)", default, optional=bool(causes))
            if not why:
                break
            causes.append([why])
            for field in ("remedy", "owner"):
                causes[-1].append(_answer(f"  its {field}"))
    except typer.Abort, EOFError, KeyboardInterrupt:
        _save(run, workload, causes)
        raise typer.Exit(INTERRUPTED) from None
    return [CauseRow(why=why, remedy=remedy, owner=owner) for why, remedy, owner in causes]


def _answer(question: str, default: str = "", *, optional: bool = False) -> str:
    """Prompt until the user enters some text. If ``optional`` is set, accept empty input too."""
    hint = " (leave empty to finish)" if optional else ""
    while True:
        text = str(typer.prompt(question + hint, default=default, show_default=bool(default), err=True)).strip()
        text = text.encode(errors="replace").decode()  # the ledger accepts only valid UTF-8
        if text or optional:
            return text


def _save(run: str, workload: str, causes: Sequence[Sequence[str]]) -> None:
    if not causes:
        output.note("\nnothing was recorded")
        return
    rows = [tuple(islice((*cause, "", ""), 3)) for cause in causes]
    if remote_user():  # the plug-in writes only the files that its command line names
        output.note("\nnothing was recorded in the ledger. To record your answers, save them as FILE:")
        output.document(written(run, rows, workload))
        output.note(f"Then run `{file_command(run, 'FILE', workload)}`")
        return
    names = (Path(f"analysis-{run}{end}.yaml") for end in ("", *(f"-{number}" for number in range(2, 100))))
    file = next(name for name in names if not name.exists())
    file.write_text(written(run, rows, workload), encoding="utf-8")
    output.note(f"\nnothing was recorded in the ledger, but your answers were saved to {file}. To record them:")
    output.note(f"  {file_command(run, str(file), workload)}")
