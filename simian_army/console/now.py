"""The console's home page, titled "Now".

It opens with the fleet's summary and the active faults. The map of all workloads, the failures and the runs that ended
recently follow.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import cache, partial
from itertools import islice

from markupsafe import Markup

from simian_army.actions.fleet_state import FleetState, active_faults, read_summary
from simian_army.actions.open_days import OpenDay, how_to_go_on, how_to_resume
from simian_army.app.actors import ANONYMOUS
from simian_army.app.blackouts import blackout_guard
from simian_army.app.cached_read import CachedRead
from simian_army.app.context import Context
from simian_army.app.queries.current_blackout import CurrentBlackout, read_blackout
from simian_army.app.queries.failing_workloads import FailingWorkloads, read_failing
from simian_army.console.approvals import APPROVE, may_offer_approval
from simian_army.console.attribution import groups_around, has_lasting_harm, namespaces_of, who_is_behind
from simian_army.console.coverage import MAX_AGE, CoverageSource, map_values
from simian_army.console.model import Answer, Console, View
from simian_army.console.runs import RunReader, cached_reader, group_by_run
from simian_army.console.stopping import ACTIONS, describe_ending
from simian_army.core.events.approvals import person_of
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import counted, join_first, one_line
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.features.gameday.control import state_text
from simian_army.recovery.watchdog.state import BY_RECORD, KnownFault
from simian_army.report.model import PeriodReport
from simian_army.report.periods import read_period
from simian_army.report.web_page import write_period
from simian_army.report.words import key_figures
from simian_army.results.base.explanation import Advice
from simian_army.results.base.result import sentence
from simian_army.results.explain.later_events import END_PHASES
from simian_army.results.fleet.fleet_summary import Condition, FleetSummary, Hold
from simian_army.results.runs.failures import FAILURE_PHASES
from simian_army.results.runs.game_day_progress import FOR_PERSON
from simian_army.results.runs.pending_runs import describe_fault_params, how_to_reject, pending_runs
from simian_army.results.runs.view import view_ended_run

LATELY = timedelta(hours=1)
"""How long a fault remains listed after it has ended."""

MOST = 20
"""The maximum number of failing workloads, and of ended faults, to list. Active and waiting runs are all listed."""

PATIENCE = 1.0
"""Seconds to wait for each slow source. The page has the buttons that stop faults, so it must be quick."""

PERIOD = timedelta(days=7)
"""The period whose report supplies the tiles. A longer one would make a busy ledger slow to read."""

REPORT_AGE = 600.0
"""How long that report is cached, in seconds, unless there is a new result."""


class OpenRun(Value):
    """A run with active faults.

    ``by`` names who started the run, and is empty if the run is not in the ledger. ``around`` lists the groups that the
    run affects indirectly.
    """

    id: str
    by: str
    faults: Sequence[KnownFault]
    around: Sequence[str]
    namespaces: Sequence[str]
    parameters: Sequence[str]

    @property
    def what(self) -> str:
        """A label that names the run's fault kinds and targets."""
        kinds = ", ".join(dict.fromkeys(fault.kind for fault in self.faults))
        return f"{kinds} on {join_first([fault.place for fault in self.faults], 3)}"

    @property
    def ends(self) -> datetime | None:
        """The time at which the run's last fault is due to be reverted; None if nothing is left to revert."""
        return max((fault.ends for fault in self.faults if fault.ends), default=None)

    @property
    def is_stuck(self) -> bool:
        """True if a revert keeps failing."""
        return any(fault.phase == Phase.STUCK for fault in self.faults)

    @property
    def recovering(self) -> str:
        """The names of the workloads that are still recovering from a momentary fault, such as a pod eviction."""
        groups = (fault.group or fault.place for fault in self.faults if not fault.is_held)
        return join_first(list(dict.fromkeys(groups)), 3)


class Task(Value):
    """An item that needs attention, with suggested commands. ``facts`` are pairs of a label and plain text.

    A run that ``is_pending`` can be rejected. Unless ``approvable_except_by`` is None, other operators can approve it.
    """

    text: str
    run: str
    advice: Sequence[Advice] = ()
    facts: Sequence[tuple[str, str]] = ()
    is_pending: bool = False
    approvable_except_by: str | None = None


class _Sources(Value):
    """The page's slow sources, which are read in the background."""

    coverage: CoverageSource
    blackout: CachedRead[list[CurrentBlackout]]
    failing: CachedRead[FailingWorkloads]
    report: CachedRead[PeriodReport]


def now_views(console: Console, coverage: CoverageSource) -> tuple[View, View]:
    """Create the console's home page, and the page with the report that its tiles link to."""
    context = console.context
    guard = cache(partial(blackout_guard, context.loaded, context.clock))  # it caches the calendars
    platforms = console.agents_fleet.platforms if console.agents_fleet else None
    sources = _Sources(
        coverage,
        CachedRead(lambda: list(filter(None, [read_blackout(context, guard().windows)])), context.clock),
        CachedRead(partial(read_failing, context, platforms), context.clock, lambda failing: bool(failing.error)),
        CachedRead(partial(_read_report, context, coverage), context.clock),
    )
    console.closing.callback(sources.failing.close)
    console.closing.callback(sources.report.close)
    values = partial(_read, console, sources, cached_reader(console, size=2))
    return (
        View("/", "Now", "now.html", values, is_live=True, actions=(*ACTIONS, APPROVE)),
        View(
            "/period", "Report", "period_page.html", partial(_read_period_page, console, coverage), in_navigation=False
        ),
    )


def _read_period_page(console: Console, coverage: CoverageSource, _query: Mapping[str, str]) -> Mapping[str, object]:
    coverage.refresh()
    html = write_period(_read_report(console.context, coverage), in_console=True)
    return {"report": Markup(html)}  # noqa: S704 - escaped


def _read(console: Console, sources: _Sources, read: RunReader, _query: Mapping[str, str]) -> Mapping[str, object]:
    context = console.context
    now = context.clock.now()
    around = console.readings.get()
    failures_version = [context.ledger.last_seq(phase) for phase in (*FAILURE_PHASES, *END_PHASES)]
    failures_version.append(len(context.ledger.open_faults()))  # a health check adds no row
    sources.coverage.refresh()
    sources.failing.refresh(MAX_AGE, failures_version)
    sources.blackout.refresh(MAX_AGE, now.replace(second=0, microsecond=0))  # one begins and ends on a full minute
    faults = active_faults(context, around.watchdog)
    runs = list(_open_runs(context, [fault for fault in faults if not fault.proof]))
    overdue = [fault for fault in faults if fault.is_overdue(now)]

    failing, error = sources.failing.get(PATIENCE)
    failing = failing or FailingWorkloads(error=f"cannot read the failures: {error or 'no response yet'}")
    summary = read_summary(context, around, faults, failing, _blackout(sources.blackout))
    if coverage := sources.coverage.get()[0]:
        sources.report.refresh(REPORT_AGE, (failures_version[: len(FAILURE_PHASES)], coverage.totals))
    report, _ = sources.report.get(PATIENCE)

    stuck = [run.id for run in runs if run.is_stuck]
    endings = {run: lines for run, lines in _endings(context).items() if run not in stuck}
    return {
        **map_values(sources.coverage, _affected_workloads(runs)),
        "failures": list(group_by(reversed(summary.failures), lambda row: row.failure.workload).values()),
        "line": _line(context, summary, runs, list(_harm_left(context))),
        "summary": summary,
        "figures": report and list(key_figures(replace(report, failing=tuple(summary.failing)))),
        "period": PERIOD,
        "around": around,
        "runs": runs,
        "days": [(each.day, state_text(each.day), each.is_running) for each in around.days if _may_inject(each)],
        "anonymous": ANONYMOUS,
        "most": MOST,
        "namespaces": sorted({namespace for run in runs if run.ends for namespace in run.namespaces}),
        "by_watchdog": [fault for fault in faults if fault.proof],
        "stuck": read(stuck),
        "endings": endings,
        "ended": read(endings),
        "tasks": [*_overdue_tasks(overdue), *_approval_tasks(console), *_tasks_of_days(around.days)],
        "agent": _agent_text(around, holds_faults=any(run.ends for run in runs), is_overdue=bool(overdue)),
    }


def _affected_workloads(runs: Sequence[OpenRun]) -> frozenset[str]:
    targeted = {fault.group for run in runs for fault in run.faults}
    return frozenset(targeted.union(*(run.around for run in runs)))


def _blackout(source: CachedRead[list[CurrentBlackout]]) -> CurrentBlackout | None:
    """Return the current blackout. A calendar that has not been read yet must not pass for one without events."""
    found, error = source.get(PATIENCE)
    return CurrentBlackout(error=error or "no response yet") if found is None else next(iter(found), None)


def _read_report(context: Context, source: CoverageSource) -> PeriodReport:
    now = context.clock.now()
    settings = context.loaded.settings
    about = settings.fleet, settings.platforms.cluster_uid
    return read_period(context.ledger, now - PERIOD, now, *about, coverage=source.get()[0])


def _line(context: Context, summary: FleetSummary, runs: Sequence[OpenRun], harm: Sequence[str]) -> Answer:
    """Return the fleet's summary as the page's headline. It is green only if nothing needs a person.

    ``harm`` describes the faults that have ended, but may have left damage behind.
    """
    conditions = (each for each in summary.conditions if each.hold is not Hold.HALTED)  # a halt has its own card
    lines = [*map(_describe, conditions), *map(sentence, harm)]
    state = f"{summary.state.capitalize()}."
    if runs:
        others = f" and {counted(len(runs) - 1, 'other run')}" if len(runs) > 1 else ""
        fleet = f"{state} {summary.counts}" if summary.holds else summary.counts
        text = f"{runs[0].what}{others}, {_until(context, runs)}. {fleet}"
        return Answer("Fault active.", text, "failed" if any(run.is_stuck for run in runs) else "active", lines)
    if harm or summary.failing or summary.is_alarming:
        return Answer(state, summary.counts, "inconclusive", lines)
    return Answer(state, summary.counts, "skipped" if summary.holds else "passed", lines)


def _describe(condition: Condition) -> str:
    text = f"{condition.hold.capitalize()}: {condition.text}."
    return f"{text} {condition.advice.text}." if condition.advice else text


def _harm_left(context: Context) -> Iterator[str]:
    """Yield a warning for each fault that has ended but may have caused lasting damage.

    A fault is skipped once a user has recorded a root cause analysis of its run with `simian analyse`.
    """
    for attempt in context.ledger.attempts(context.clock.now()):
        if attempt.stopped and not attempt.open:
            events = list(context.ledger.query(run=attempt.run))
            fault = view_ended_run(events).record.faults.get(attempt.target)
            if fault and has_lasting_harm(fault, events):
                about = f"{fault.kind} on {fault.name} (run {attempt.run})"
                yield f"{about} may have caused lasting damage, and recovery has not been confirmed yet"


def _until(context: Context, runs: Sequence[OpenRun]) -> str:
    if any(run.is_stuck for run in runs):
        return "still active after repeated revert attempts"
    last = max((run.ends for run in runs if run.ends), default=None)
    if last is None:
        return f"waiting for {join_first([run.recovering for run in runs], 2)} to recover"
    time = format_time(last, TimeForm.SECOND)
    return f"until {time}" if last > context.clock.now() else f"overdue since {time}"


def _open_runs(context: Context, faults: Sequence[KnownFault]) -> Iterator[OpenRun]:
    in_ledger = context.ledger.open_faults()
    for run in dict.fromkeys(fault.run for fault in faults):
        own = [each for each in faults if each.run == run]
        intents = [each for each, _ in in_ledger if each.run == run]
        around = sorted({group for intent in intents for group in groups_around(intent)})
        namespaces = sorted({namespace for intent in intents for namespace in namespaces_of(intent)})
        is_known = any(fault.phase != BY_RECORD for fault in own)
        parameters = {describe_fault_params(data.fault, data.params) for data in map(IntentData.of, intents)} - {""}
        by = who_is_behind(context.ledger, run) if is_known else ""
        yield OpenRun(run, by, own, around, namespaces, sorted(parameters))


def _endings(context: Context) -> dict[str, list[str]]:
    """Return the runs whose faults ended in the last hour, newest first, with a line about each fault's end."""
    since = context.clock.now() - LATELY
    found = list[AuditEvent]()
    for phase in (Phase.REVERTED, Phase.CLOSED, Phase.UNKNOWN):
        events = context.ledger.read({"phase": phase}, since=since, newest_first=True)
        found += islice((event for event in events if event.target), MOST)
    newest = sorted(found, key=lambda event: -event.seq)[:MOST]
    by_run = group_by_run((event.run for event in newest), newest)
    return {run: [describe_ending(end) for end in ends if not _is_recovery(end)] for run, ends in by_run.items()}


def _is_recovery(end: AuditEvent) -> bool:
    """Return True if the event only reports a recovery, which the run's result already covers."""
    return end.phase is Phase.CLOSED and EndData.of(end).recovered is not None


def _overdue_tasks(overdue: Sequence[KnownFault]) -> Iterator[Task]:
    for fault in overdue:
        instruction, command = fault.repair(fault.failure)
        text = f"The revert of {fault.kind} on {fault.place} is overdue"
        if fault.failure:
            text = f"{text}. The watchdog reports: {one_line(fault.watchdog_error, 500)}"
        if fault.failure or fault.phase != Phase.STUCK:  # a stuck fault is listed with its run's result
            yield Task(text, fault.run, [Advice(instruction, command)] if command else [])


def _approval_tasks(console: Console) -> Iterator[Task]:
    for run in pending_runs(console.context.ledger, console.context.clock.now()):
        requester = person_of(run.faults[0].requester) if may_offer_approval(console, run) else None
        advice = [step for step in run.next if step != how_to_reject(run.id)]  # the card always has that button
        yield Task(run.headline, run.id, advice, list(run.rows()), is_pending=True, approvable_except_by=requester)


def _may_inject(found: OpenDay) -> bool:
    return found.is_running is not False and not found.day.dry_run


def _tasks_of_days(days: Sequence[OpenDay]) -> Iterator[Task]:
    for found in days:
        day = found.day
        if found.is_running is False and not day.dry_run:
            yield Task(f"Game day {day.name} was interrupted at step {found.step}{how_to_resume(day)}", day.id)
        elif _may_inject(found) and day.wait and day.wait.what == FOR_PERSON:
            yield Task(f"Game day {day.name}: {state_text(day)}", day.id, [Advice("To continue", how_to_go_on(day))])


def _agent_text(around: FleetState, *, holds_faults: bool, is_overdue: bool) -> str:
    leader = around.leader
    if around.leader_error:
        return ""  # the summary has the error
    if leader is None:
        watchdog = (
            "A revert is overdue; the watchdog is still retrying."
            if is_overdue
            else "The watchdog will revert each fault at its deadline."
        )
        ends = (
            watchdog if around.watchdog.runs else "No watchdog is running either, so use this page to stop the faults."
        )
        hint = "If your agent runs in a cluster, open that agent's console instead."
        return ends if holds_faults else hint
    if leader.config and leader.config.by_command:
        return f"{leader.name} is injecting faults with a one-off command."
    return f"The agent is {leader.name}."
