"""Describe a run for the console's pages. They all use this module, so a run has the same result on each."""

from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from functools import lru_cache

from simian_army.console.model import Answer, Console
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value, replace
from simian_army.results.base.result import result
from simian_army.results.base.run_record import RunRecord
from simian_army.results.fleet.workload_faults import reached_workloads
from simian_army.results.runs.view import RunStage, RunView
from simian_army.results.runs.view_reader import RunViews
from simian_army.results.runs.workload_table import summarise_failures

NAMED_FAULTS = 3
"""How many of a run's faults are named. The run's report lists them all."""

_WORST_FIRST = ("failed", "running", "inconclusive", "passed", "not tested")


class ShownRun(Value):
    """A run with its result or its progress. ``kind`` is the result's kind, and is empty until there is a result.

    ``at`` is when the run started. ``judged`` is when its last outcome was recorded, if it has faults and a result.
    ``did_nothing`` is True for a finished run that was dry, was denied or had no target.
    """

    id: str
    at: datetime
    judged: datetime | None
    faults: str
    state: Answer
    kind: str
    stage: RunStage
    did_nothing: bool


type RunReader = Callable[[Iterable[str]], Sequence[ShownRun]]


def cached_reader(console: Console, size: int) -> RunReader:
    """Return a function that reads runs by their IDs.

    Live pages poll, so it caches finished runs until the ledger changes. Others can also change with time.
    """
    ledger = console.context.ledger

    def read(ids: tuple[str, ...], _version: tuple[int, ...] = ()) -> list[ShownRun]:
        return show_runs(console.views(), group_by_run(ids, ledger.read_runs(ids)).values())

    read_cached = lru_cache(size)(read)

    def read_current(ids: Iterable[str]) -> list[ShownRun]:
        wanted = tuple(ids)
        runs = read_cached(wanted, (ledger.last_seq(), len(ledger.open_faults())))  # a health check adds no row
        return runs if all(run.stage is RunStage.FINISHED for run in runs) else read(wanted)

    return read_current


def group_by_run(ids: Iterable[str], events: Iterable[AuditEvent]) -> dict[str, list[AuditEvent]]:
    """Return the events of each run, in the order of ``ids``."""
    groups = {run: list[AuditEvent]() for run in ids}
    for event in events:
        groups[event.run].append(event)
    return groups


def show_runs(
    views: RunViews, runs: Iterable[Sequence[AuditEvent]], is_named: Callable[[str], bool] | None = None
) -> list[ShownRun]:
    """Describe each run, given all of its events. If ``is_named`` selects workloads, the result is theirs."""
    found = views.of_several([events for events in runs if events], is_brief=True)
    return [_as_seen_by(is_named, view) if is_named else show_run(view) for view in found]


def show_run(view: RunView) -> ShownRun:
    """Describe a run."""
    record = view.record
    kind = view.result.kind if view.result else ""
    outcomes = (fault.harm or fault.judged for fault in record.injected)
    judged = max((outcome.at for outcome in outcomes if outcome), default=None)
    return ShownRun(
        id=record.run,
        at=record.began or view.events[0].at,
        judged=judged if kind else None,
        faults=faults_of(record),
        state=state_of(view),
        kind=kind,
        stage=view.stage,
        did_nothing=kind == "not tested" and not (record.injected or record.reports or record.rollout),
    )


def _as_seen_by(is_named: Callable[[str], bool], view: RunView) -> ShownRun:
    """Describe a run by its worst result for the named workloads, or by its own result if it names none."""
    shown = show_run(view)
    reached = list(reached_workloads(view, is_named))
    own = [each.fault for each in reached if each.was_injected and is_named(each.workload)]
    if not own and reached and any(map(is_named, denied_workloads(view.record.summary))):
        denied = Answer("Denied:", "Its fault was denied, so this run tested only other workloads.", "skipped")
        return replace(shown, faults="", state=denied, kind="not tested", judged=None, did_nothing=True)
    if not own or len(own) == len(reached) == 1:
        return shown
    worst = min(own, key=lambda fault: _WORST_FIRST.index(fault.result))
    faults = join_first([f"{fault.fault} on {fault.target}" for fault in own], NAMED_FAULTS)
    if worst.result == "running" or worst.explanation is None:
        return replace(shown, faults=faults, state=Answer("Running:", f"{faults} …", "skipped"), kind="", judged=None)
    rows = tuple(row for row in view.shown.table if is_named(row.workload))
    explanation = summarise_failures(rows, rows[0].explanation if rows else worst.explanation)
    outcome = replace(result(worst.result, explanation), qualifier=worst.shown_qualifier)
    outcome = replace(outcome, table=rows if len(rows) > 1 else ())
    return replace(shown, faults=faults, state=Answer.of(outcome), kind=worst.result)


def denied_workloads(summary: SummaryData) -> list[str]:
    """Return the workloads that a run's denied faults would have affected."""
    return [name for fault in summary.denied for name in (fault.group, *fault.reached) if name]


def state_of(view: RunView, lines: Sequence[str] = ()) -> Answer:
    """Return a run's result, followed by ``lines``, or else its stage and what it is waiting for."""
    if view.result:
        return Answer.of(view.result, lines)
    word = f"{view.label.capitalize()}:"
    if view.stage is RunStage.AWAITING_APPROVAL:
        commands = [f"To approve the fault on {name}: `{command}`" for name, command in view.record.pending.values()]
        targets = join_first([name for name, _ in view.record.pending.values()], NAMED_FAULTS)
        return Answer(word, f"The fault on {targets} is injected once it is approved.", "skipped", commands)
    return Answer(word, f"{faults_of(view.record) or view.activity} …", "skipped")


def faults_of(record: RunRecord) -> str:
    """Name a run's first faults and their targets."""
    return join_first([f"{fault.kind} on {fault.name}" for fault in record.injected], NAMED_FAULTS)
