"""``simian audit``: show and verify the tamper-evident event log."""

import heapq
import json
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Annotated

import typer

from simian_army.agent.client import INJECT
from simian_army.app.actors import audit_name
from simian_army.app.context import Context, open_context, read_config_for_reading
from simian_army.cli.audit_copy import copy
from simian_army.cli.audit_target import TargetHistory, find_history
from simian_army.cli.common.completion import monkey_names
from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.event import BY_INJECT, AuditEvent, Phase
from simian_army.core.events.payloads.base import AnyData, EventData
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.findings import FindingData, ReferenceData
from simian_army.core.events.payloads.fleet import ConfigData, HaltData, RequestData, RevertResponseData
from simian_army.core.events.payloads.results import AnalysisData, ResilienceData, SteadyStateData
from simian_army.core.events.payloads.runs import RunData, SummaryData
from simian_army.core.events.request_notes import ACKNOWLEDGE, WITHDRAW
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.times import format_time, zone_name
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.lost_rows import RECORD_KEY
from simian_army.results.base.measurements import measurement_of, values_in
from simian_army.results.base.phrases import short_names
from simian_army.results.base.run_record import describe_author
from simian_army.results.explain.denials import STATES
from simian_army.results.explain.outcome_explanations import explain_outcome
from simian_army.results.resilience.closing import tested_successors
from simian_army.results.resilience.result import report_result
from simian_army.results.runs.affected_callers import describe_path
from simian_army.results.runs.game_day_progress import event_text
from simian_army.results.runs.view import label_of_outcome
from simian_army.results.runs.view_reader import RunViews, read_request
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile, Namespace, in_namespace, moment_of

HASH = re.compile("[0-9a-f]{64}")
"""Matches the hash of a ledger event: 64 hexadecimal digits."""

SHOWN = 1000
"""The maximum number of events in the table, unless ``--last`` is given."""

BATCH = 20
"""How many events the table has in memory at a time. One may take a megabyte, so only its text is kept."""


class TableRow(Value):
    """An event's row in the table. ``path`` leads from the named workload to a ``target`` that it depends on."""

    seq: int
    at: str
    phase: str
    run: str
    monkey: str
    what: str
    target: str
    path: tuple[str, ...]


app = typer.Typer(add_completion=False, pretty_exceptions_enable=False, rich_markup_mode=None)


@app.callback(invoke_without_command=True)
def audit(
    context: typer.Context,
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    run: Annotated[str, typer.Option("--run", metavar="ID", help="Show only events from the specified run.")] = "",
    monkey: Annotated[
        str,
        typer.Option(
            "--monkey", metavar="NAME", help="Show only events from the specified monkey.", autocompletion=monkey_names
        ),
    ] = "",
    target: Annotated[
        str,
        typer.Option(
            "--target",
            metavar="NAME",
            help=(
                "Filter by target, such as deployment/web (including its pods), shop/web, pod/web-1 or an ID. "
                "Also matches deleted targets."
            ),
        ),
    ] = "",
    namespace: Namespace = None,
    phase: Annotated[
        str, typer.Option("--phase", metavar="NAME", help="Filter by phase, such as injected, reverted or denied.")
    ] = "",
    since: Annotated[
        str,
        typer.Option(
            "--since",
            metavar="TIME",
            help="Show only events since this time: a duration (2h, 1d), or an ISO 8601 timestamp in UTC unless a zone "
            "follows, as in '2027-03-01 14:00 CET'.",
        ),
    ] = "",
    last: Annotated[
        int | None,
        typer.Option(
            "--last",
            metavar="NUMBER",
            min=1,
            help=f"Show only the last NUMBER events. Defaults to {SHOWN:,}, or to all events with --json.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show the events in the ledger, oldest first. --json prints one event per line, for grep and jq.

    In a terminal, conformity findings and the agent's responses to requests are only counted, unless --phase asks for
    them. This command does not check the events for tampering; `simian audit verify` does.
    """
    if context.invoked_subcommand:
        return
    filters = {"run": run, "entry": monkey, "phase": phase}
    print_events(config, filters, target=target, namespace=namespace, since=since, last=last, as_json=as_json)


@app.command()
def verify(
    *,
    hashes: Annotated[
        list[str] | None,
        typer.Option(
            "--hash",
            metavar="HASH",
            help="Verify that the ledger contains this hash. Use a hash from an earlier log or report.",
        ),
    ] = None,
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> int:
    """Check that no ledger event was changed or removed. If one was, print its number and exit with code 1.

    A ledger that was rolled back to an older copy looks complete. To detect that, use --hash with a hash that you
    stored elsewhere.
    """
    kept = [text.strip().lower() for text in hashes or ()]
    if wrong := next((text for text in kept if not HASH.fullmatch(text)), None):
        raise UsageError(f"{quoted(wrong)} is not a valid hash: expected 64 hexadecimal digits")
    # trust=False: open the ledger even if it was changed, to find where
    with open_context(read_config_for_reading(config), trust=False) as context:
        problems = list(context.ledger.verify())
        count = context.ledger.last_seq()
        losses = [_describe_loss(event) for event in context.ledger.with_key(RECORD_KEY)]
        missing = [text for text in kept if not context.ledger.has_hash(text)]
        problems += [
            f"hash {text} was not found: either it is from another ledger, or events were deleted" for text in missing
        ]
    if as_json:
        output.dump({"events": count, "faults": problems, **({"losses": losses} if losses else {})})
        return 1 if problems else 0
    for line in problems:
        output.say(line, "red")
    for line in losses:
        output.say(line, "yellow")
    intact = "unchanged, apart from the recorded loss of rows" if losses else "complete and unchanged"
    result = f"{output.count(len(problems), 'problem')} found" if problems else intact
    output.say(f"{output.count(count, 'event')}: {result}", "bold")
    return 1 if problems else 0


app.command()(copy)


def _describe_loss(record: AuditEvent) -> str:
    data = HaltData.of(record)
    return f"row {record.seq}: {record.actor} recorded that {data.loss} (reason: {data.reason})"


def print_events(
    config: Path,
    filters: dict[str, str],
    *,
    target: str = "",
    namespace: str | None = None,
    since: str = "",
    last: int | None = None,
    as_json: bool,
) -> None:
    """Print the events that match all filters.

    ``last`` limits the output to that many of the newest events. Without it, a table shows at most ``SHOWN`` events.
    """
    filters = {**filters, "phase": _parse_phase(filters["phase"])}
    loaded = read_config_for_reading(config)
    with open_context(loaded, trust=False) as context:
        start = moment_of(since, context.clock) if since else None
        name = target and in_namespace(target, namespace)
        history = find_history(context.ledger, name, filters["run"], start) if name else None
        find = partial(_find_events, context.ledger, start, history, namespace, as_json=as_json)
        if as_json:
            for event in find(filters) if last is None else _oldest_first(find(filters, newest_first=True), last):
                output.dump(_event_json(event, history))
            return
        hidden = Counter[tuple[str, Phase]]()
        newest = _find_for_table(partial(find, newest_first=True), filters)
        is_complete = filters["phase"] or not output.is_terminal()
        events = newest if is_complete else _without_routine(newest, hidden)
        rows = _table_rows(context, islice(events, last or SHOWN + 1), history)[::-1]
    if not (rows or hidden):
        output.say("no events match" if any((*filters.values(), target, namespace, since)) else "no events yet")
        known = [monkey.name for monkey in loaded.settings.monkeys]
        if filters["entry"] not in ("", *known):
            output.say(f"there is no monkey named {filters['entry']}; {suggest_or_list(filters['entry'], known)}")
        return
    shown = rows[-(last or SHOWN) :]
    _print_table(shown, hidden)
    _print_possible_causes(shown)
    if last is None and len(rows) > SHOWN:
        output.note(f"Showing the last {SHOWN} events. Use --last NUMBER to see more, or --json to see all.")


def _parse_phase(phase: str) -> str:
    if phase and phase not in set(Phase):
        raise UsageError(f"unknown phase {phase}; valid phases: {', '.join(Phase)}")
    return phase


def _event_json(event: AuditEvent, history: TargetHistory | None) -> Mapping[str, object]:
    document = output.event_json(event)
    path = history.path_of(event) if history else ()
    return {**document, "call_path": path} if path else document


def _print_possible_causes(rows: Sequence[TableRow]) -> None:
    """Print the path to each run's faults on indirect dependencies, once for all targets that share it."""
    causes = {(row.run, row.path): row.target for row in rows}
    for (run, path), target in causes.items():
        if path:
            output.say(f"Run {run} is a possible cause: {describe_path(path, target)}.")


def _oldest_first(newest_first: Iterator[AuditEvent], count: int) -> list[AuditEvent]:
    """Return the ``count`` most recent events, in chronological order."""
    return list(islice(newest_first, count))[::-1]


def _without_routine(events: Iterator[AuditEvent], hidden: Counter[tuple[str, Phase]]) -> Iterator[AuditEvent]:
    """Skip conformity findings and the bookkeeping of requests, and count them in ``hidden``."""
    for event in events:
        if noun := _routine_noun(event):
            hidden[noun, event.phase] += 1
        else:
            yield event


def _routine_noun(event: AuditEvent) -> str:
    """Return what an event is counted as; empty if a terminal shows it."""
    if event.phase is Phase.FOUND and ReferenceData.of(event).is_reference:
        return "repeated conformity report"
    if event.phase is Phase.FOUND and FindingData.of(event).state:
        return "conformity finding"
    if event.phase is Phase.REQUESTED and RequestData.of(event).verb == ACKNOWLEDGE:
        return "acknowledgement"
    if event.phase is Phase.NOTIFIED:
        return "delivery record"
    is_response = event.phase is Phase.CLOSED and not event.target and EventData.of(event).request
    return "response" if is_response else ""


def _find_for_table(
    find: Callable[[dict[str, str]], Iterator[AuditEvent]], filters: dict[str, str]
) -> Iterator[AuditEvent]:
    """Yield the matching events, newest first. Every analysis counts as ANALYSED, although some are stored as FOUND."""
    phase = filters["phase"]
    events = find(filters)
    if phase == Phase.ANALYSED:
        findings = find({**filters, "phase": Phase.FOUND})
        events = heapq.merge(events, findings, key=lambda event: event.seq, reverse=True)
    for event in events:
        shown = replace(event, phase=Phase.ANALYSED) if is_analysis(event) else event
        if phase in ("", shown.phase):
            yield shown


def _find_events(
    ledger: SqlLedger,
    since: datetime | None,
    history: TargetHistory | None,
    namespace: str | None,
    filters: dict[str, str],
    *,
    as_json: bool,
    newest_first: bool = False,
) -> Iterator[AuditEvent]:
    """Yield the ledger events that match all the filters. Those of a run or a target include who requested them."""
    if history or (filters["run"] and not namespace):
        columns = {**filters, "phase": ""}
        found = history.read(ledger, columns, since) if history else list(ledger.read(columns, since=since))
        # A run on an indirect dependency is only a possible cause.
        runs = {
            event.run for event in found if event.phase is not Phase.FOUND and not (history and history.path_of(event))
        }
        origins = [
            origin for origin in _find_origins(ledger, runs, as_json=as_json) if since is None or origin.at >= since
        ]
        rows = {event.seq for event in found}  # not unique: repeated findings share the row of their reference
        added = {origin.seq: origin for origin in origins if origin.seq not in rows}
        merged = sorted((*found, *added.values()), key=lambda event: event.seq)
        found = [event for event in merged if filters["phase"] in ("", event.phase)]
        yield from reversed(found) if newest_first else found
        return
    scope = f" {namespace}/" if namespace else ""  # as in the name "pod shop/web-1"
    events = ledger.read(filters, since=since, json=json.dumps(scope)[1:-1], newest_first=newest_first)
    yield from (event for event in events if scope in _target_name(event))


def _find_origins(ledger: SqlLedger, runs: set[str], *, as_json: bool) -> Iterator[AuditEvent]:
    """Yield the events that record who started these runs, and why.

    That is the request to the agent, which has no run ID, or else the start of a run that was not scheduled. In JSON,
    every event names its user, so a start is needed only for its reason.
    """
    for start in (*ledger.read_runs(runs - {""}, Phase.FIRED), *ledger.read_runs(runs - {""}, Phase.FAILED)):
        run = RunData.of(start)
        if request := read_request(ledger, [start]):
            yield request
        elif start.phase is Phase.FIRED and not run.is_scheduled and (run.reason or not as_json):
            yield start


def _with_starters(ledger: SqlLedger, events: Sequence[AuditEvent], now: datetime) -> list[AuditEvent]:
    """Credit the start of a game day's step to the game day's starter, and not to the agent that ran it."""
    starts = [[event] for event in events if event.phase is Phase.FIRED and not RunData.of(event).is_scheduled]
    views = RunViews(ledger, now).of_several(starts, is_brief=True)
    starters = {view.events[0].seq: view.started_by for view in views}
    return [replace(event, actor=starters[event.seq]) if event.seq in starters else event for event in events]


def _table_rows(context: Context, events: Iterator[AuditEvent], history: TargetHistory | None) -> list[TableRow]:
    rows = []
    while batch := list(islice(events, BATCH)):
        for event in _with_starters(context.ledger, batch, context.clock.now()):
            at = format_time(event.at, in_table=True)
            path = tuple(history.path_of(event)) if history else ()
            rows.append(
                TableRow(event.seq, at, event.phase, event.run, event.entry, _what(event), _target_name(event), path)
            )
    return rows


def _print_table(rows: Sequence[TableRow], hidden: Mapping[tuple[str, Phase], int]) -> None:
    """Print one row per event. A terminal omits the row numbers, and names each run's monkey once, to save room."""
    at = f"at ({zone_name()})"
    if not output.is_terminal():
        wide_rows = ((row.seq, row.at, row.phase, row.run, row.monkey, row.what) for row in rows)
        output.table(("seq", at, "phase", "run", "monkey", "what"), wide_rows)
        return

    named = set[str]()
    narrow_rows = []
    for row in rows:
        is_first = row.monkey and row.monkey != BY_INJECT and row.run not in named
        what = row.what
        if is_first and not _mentions(what, f"monkey {row.monkey}"):
            what = f"{row.monkey}: {what}"
        narrow_rows.append((row.at, row.phase, row.run, what))
        if row.run:
            named.add(row.run)
    if rows:
        output.table((at, "phase", "run", "what"), narrow_rows)
    if hidden:
        counts = (f"{output.count(count, noun)} (--phase {phase})" for (noun, phase), count in hidden.items())
        output.say(f"Hidden: {', '.join(counts)}.")


def _what(event: AuditEvent) -> str:
    text = short_names(_text(event)).replace(event.actor, audit_name(event.actor))
    would_be_injected = event.phase is Phase.SKIPPED and event.target  # its text already mentions the dry run
    dry_run = " (dry run)" if event.dry_run and event.run and not would_be_injected else ""
    subject = "" if _names_target(event, text) else _target_name(event)
    return ": ".join(filter(None, (subject, text))) + dry_run


def _names_target(event: AuditEvent, text: str) -> bool:
    """Return True if an event's text names its target, so that its row need not start with that name."""
    target = _target_name(event)
    _kind, _, name = target.partition(" ")
    # In other events, such as findings, a name without its kind may be that of another object.
    may_omit_kind = "/" in name and event.phase in (Phase.OBSERVED, Phase.CLOSED, Phase.JUDGED)
    return _mentions(text, name if may_omit_kind else target)


def _mentions(text: str, name: str) -> bool:
    return bool(re.search(rf"(?<![\w/-]){re.escape(name)}(?!\.?[\w/-])", text, re.IGNORECASE))


def _target_name(event: AuditEvent) -> str:
    return EventData.of(event).target.name


def _text(event: AuditEvent) -> str:
    if event.phase is Phase.FIRED:
        run = RunData.of(event)
        wanted = "" if run.reports_only else f", {run.wanted} to select"
        why = f"; {run.waiver or run.reason}" if run.waiver or run.reason else ""
        by = "" if run.is_scheduled or run.request else f" by {event.actor}"
        return f"run started{by}: {output.count(run.found, 'target')} found, {run.eligible} eligible{wanted}{why}"
    if event.phase is Phase.DENIED and SummaryData.of(event).is_summary:
        return _run_text(event)
    if event.phase is Phase.INTENDED and IntentData.of(event).is_restart:
        return f"{IntentData.of(event).fault}, to restart a caller"
    by_phase: Mapping[Phase, Callable[[AuditEvent], str]] = {
        Phase.REQUESTED: _request_text,
        Phase.HALTED: describe_author,
        Phase.RESUMED: describe_author,
        Phase.APPROVED: describe_author,
        Phase.GAMEDAY: event_text,
        Phase.CONFIGURED: _configuration_text,
        Phase.NOTIFIED: lambda _: "recorded which notifications have been delivered",
        Phase.CLOSED: _end_text if event.target else _answer_text,
        Phase.JUDGED: _result_text,
        Phase.TESTED: _tests_text,
        Phase.FOUND: _finding_text,
        Phase.ANALYSED: _analysis_text,
        Phase.MEASURED: _measured_text,
        Phase.CONCLUDED: _conclusion_text,
    }
    if describe := by_phase.get(event.phase):
        return describe(event)
    data = AnyData.of(event)
    return data.reason or data.detail or data.why or data.error or data.fault


def _tests_text(event: AuditEvent) -> str:
    report = ResilienceData.of(event).report
    if not report:
        return ""
    successors = (f"route {new} replaces {old}" for old, new in tested_successors(report).items())
    return "; ".join((*successors, report_result(report).reason))


def _request_text(event: AuditEvent) -> str:
    """Describe a request that was sent to the agent, including who sent it and why."""
    data = RequestData.of(event)
    verb = data.verb.partition(" ")[0]  # earlier releases added an option, as in "once --hold"
    only = data.only
    which = data.run or "everything"
    run_once = f"run once on {only}" if only else "run once"
    if data.hold is not None:
        run_once += f" with a hold of {data.hold:g} s"
    what = {
        "test": f"test {only}",
        INJECT: f"retest run {data.run}" if data.run else f"inject {data.fault} into {only}",
        "once": f"{run_once} with a waiver" if data.waiver else run_once,
        ACKNOWLEDGE: f"request {data.about} acknowledged",
        WITHDRAW: f"request {data.about} withdrawn",
        "revert": f"revert {which}",
        "force": f"mark {which} as ended without reverting it",
    }
    reason = f": {data.reason}" if data.reason else ""
    requester = "the game day" if data.by_game_day else event.actor
    return f"{what.get(verb, verb)}, by {requester}{reason}"


def _configuration_text(event: AuditEvent) -> str:
    """Describe which configuration file the leader loaded, or why it rejected the file."""
    data = ConfigData.of(event)
    return f"{data.file}, by {event.actor}{f': refused: {data.refused}' if data.refused else ''}"


def _end_text(event: AuditEvent) -> str:
    """Describe the end of a fault that was not reverted, such as one that was force-closed."""
    data = EndData.of(event)
    return f"force-closed: {data.reason}" if data.is_forced else f"the fault has ended: {data.detail}"


def _answer_text(event: AuditEvent) -> str:
    """Describe the agent's response to a request: how many faults were injected, or are still being reverted."""
    data = SummaryData.of(event)
    held = RevertResponseData.of(event).held
    if data.is_summary:
        result = f"{data.taken} {'would be injected' if event.dry_run else 'injected'}"
    else:
        result = f"{len(held)} still being reverted" if held else "no active faults"
    return f"request {data.request} answered: {result}"


def _measured_text(event: AuditEvent) -> str:
    if why := SteadyStateData.of(event).unmeasured:
        return f"the impact on clients was not measured: {why}"
    found = measurement_of(event.data)
    subject = SteadyStateData.of(event).subject or "fault"
    return f"{found.probe}: {values_in([found], found.stage)} {found.stage} the {subject}"


def _conclusion_text(event: AuditEvent) -> str:
    data = SteadyStateData.of(event)
    return f"steady state {data.result}: {data.reason}"


def _finding_text(event: AuditEvent) -> str:
    """Return a finding's text, prefixed with its status (such as "problem:") if the event records one."""
    data = FindingData.of(event)
    kind = f"{STATES.get(data.state, 'problem')}: " if data.state else ""
    return f"{kind}{data.detail}"


def _analysis_text(event: AuditEvent) -> str:
    data = AnalysisData.of(event)
    texts = (f"{number}. {cause.describe()}" for number, cause in enumerate(data.causes, 1))
    subject = f"{short_names(data.workload)}, " if data.workload else ""
    return f"{subject}by {data.author}: {' '.join(texts)}"


def _result_text(event: AuditEvent) -> str:
    """Describe a fault's outcome by its headline and its cause."""
    return f"{label_of_outcome(event)}: {explain_outcome(event).with_cause}"


def _run_text(event: AuditEvent) -> str:
    """Summarise a run that injected fewer faults than planned.

    The summary shows one example denial per guard. `simian report` has the others, and how to allow them.
    """
    data = SummaryData.of(event)
    injected = "would be injected" if event.dry_run else "injected"
    parts = [f"{data.taken} {injected} of {data.eligible} eligible"]
    denied = list(data.denials())
    counts = Counter(decision.guard for _, decision in denied)
    for target, decision in denied:
        count = counts.pop(decision.guard, 0)
        if count:
            parts.append(
                f"{count} denied by the {decision.guard} guard (for example, {target.name}: {decision.reason})"
            )
    excluded = Counter[str]()
    for row in data.not_eligible:
        excluded[row.guard or "others"] += row.count
    parts += [f"{count} not eligible, by {guard}" for guard, count in excluded.most_common()]
    return "; ".join(parts)
