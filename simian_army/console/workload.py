"""The console page for one workload.

It shows the workload's view, its resilience tests as their report does, and forms for injecting a fault and for
analysing and retesting a failed one.
"""

import json
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import lru_cache, partial
from itertools import islice

from simian_army.actions.analyse import blocking_faults, find_target, record_analysis
from simian_army.actions.report import events_of
from simian_army.agent.findings import LOOK_BACK
from simian_army.app.cluster import KUBERNETES
from simian_army.app.context import Context
from simian_army.config.five_whys import LEVELS
from simian_army.console import inject
from simian_army.console.coverage import CoverageSource
from simian_army.console.model import Action, Answer, Console, View, Visit
from simian_army.console.monkeys import RunButton, read_target
from simian_army.console.resilience.button import ResilienceButton
from simian_army.console.resilience.workload_tests import ReadPlots, latest_tests, read_plots, retests_of
from simian_army.console.workload_headline import headline_of
from simian_army.console.workload_state import WorkloadViews
from simian_army.core.events.analyses import is_analysed, is_analysis
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import run_of
from simian_army.core.events.payloads.faults import CheckedData, IntentData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import CauseRow
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.targets import group_as_target
from simian_army.core.plugins.discovery import CONFORMITY
from simian_army.core.util.errors import UsageError
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import for_this_machine
from simian_army.core.util.text import one_line, quoted
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.report.page import HELPERS
from simian_army.features.summaries.texts import code_text
from simian_army.features.summaries.workloads import workload_of
from simian_army.report import coverage as text
from simian_army.report.findings.recorded import is_settled, problems_in
from simian_army.report.model import STATUS_OF_KIND, PeriodFailure
from simian_army.report.period_failures import Closure, read_fixed
from simian_army.report.runs import read_section
from simian_army.report.web_page import Figure, time_line_of
from simian_army.results.explain.retest_status import ignored_notes
from simian_army.results.fleet.coverage import TESTED, TESTS, Cell, WorkloadCoverage
from simian_army.results.fleet.summary_codes import WITHDRAWN
from simian_army.results.fleet.workload_faults import WorkloadFault, reached_workloads
from simian_army.results.fleet.workload_view import WorkloadView, describe_fault, describe_target
from simian_army.results.resilience import self_reports
from simian_army.results.runs.closures import closed_by
from simian_army.results.runs.pending_runs import pending_runs
from simian_army.results.runs.view import view_ended_run

LONGEST_ANSWER = 300
"""The maximum length of each field in the form where a user records why a run failed.

All fields together must fit into one request body.
"""

CACHED_PLOTS = 32

MOST_FIXED = 5
FIXED_WITHIN = timedelta(days=90)
"""The page lists at most ``MOST_FIXED`` failures that were closed within this time. The history has all runs."""

VIEW_HELPERS = {
    "describe_fault": describe_fault,
    "describe_target": describe_target,
    "code_text": code_text,
    "ignored_notes": ignored_notes,
    "statuses": STATUS_OF_KIND,
}
"""The names that the templates use to render a workload's view."""


class ConformityRun(Value):
    """A conformity run and the problems that it found."""

    run: str
    at: datetime
    findings: Sequence[FindingData]


class WorkloadFindings:
    """Reads the latest run of each conformity monkey, and caches it because open pages refresh constantly."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._cached: tuple[list[int], list[ConformityRun]] = ([], [])

    def of(self, workload: WorkloadCoverage) -> list[ConformityRun]:
        """Return the runs that found problems in a workload, with only its problems that are still current."""
        version = [self._context.ledger.last_seq(phase) for phase in (Phase.FIRED, Phase.FOUND)]
        if version != self._cached[0]:
            self._cached = version, list(self._read())

        target = str(group_as_target(workload.id))
        runs = []
        for run in self._cached[1]:
            own = (each for each in run.findings if each.target.name == target or each.group == workload.id)
            current = (each for each in own if not is_settled(each, run.at, workload))
            if findings := [each | FindingData(remedy=for_this_machine(each.remedy)) for each in current]:
                runs.append(replace(run, findings=findings))
        return runs

    def _read(self) -> Iterator[ConformityRun]:
        for monkey in self._context.loaded.settings.monkeys:
            if monkey.use == CONFORMITY and (fired := self._latest_run(monkey.name)):
                problems = problems_in(self._context.ledger.query(run=fired.run, phase=Phase.FOUND))
                yield ConformityRun(fired.run, fired.at, [each for target in problems for each in target.findings])

    def _latest_run(self, monkey: str) -> AuditEvent | None:
        """Return the start of the monkey's latest run, ignoring runs on a single target."""
        now = self._context.clock.now()
        for span in LOOK_BACK:
            fired = self._context.ledger.query(entry=monkey, phase=Phase.FIRED, since=now - span)
            if complete := [event for event in fired if not RunData.of(event).is_single]:
                return complete[-1]
        return None


class ShownResult(Value):
    """The state of one test or fault in the coverage table, with its ``latest`` results and their timeline."""

    test: str
    cell: Cell | None
    latest: Sequence[WorkloadFault]
    figure: Figure | None


def workload_view(console: Console, source: CoverageSource) -> View:
    """Create the workload view, which the rows of the coverage table link to."""
    plot = lru_cache(CACHED_PLOTS)(partial(_plot, console.context))
    test_plots = lru_cache(CACHED_PLOTS)(partial(read_plots, console.context))
    button = ResilienceButton(console)
    console.closing.callback(button.stop_all)
    injector = RunButton(console)
    console.closing.callback(injector.wait_for_runs)
    fixed = lru_cache(CACHED_PLOTS)(partial(_read_fixed, console.context))
    findings = WorkloadFindings(console.context)
    views = WorkloadViews(console)
    console.closing.callback(views.close)
    read = partial(
        _read, button, source, plot, test_plots, findings=findings, fixed=fixed, injector=injector, views=views
    )
    actions = (
        Action("/test", button.press, "test"),
        Action("/analyse", partial(_analyse, threading.Lock()), "analyse"),
        Action("/inject/preview", inject.preview, "inject"),
        Action("/inject", partial(inject.confirm, injector), "inject"),
    )
    view = View("/workload", "Workload", "workload.html", read, is_live=True, actions=actions, in_navigation=False)
    return replace(view, on_open=views.expire)


def _read(  # noqa: PLR0913 - each part of the page has its own cache
    button: ResilienceButton,
    source: CoverageSource,
    plot: Callable[[str, str], Figure | None],
    test_plots: ReadPlots,
    query: Mapping[str, str],
    *,
    findings: WorkloadFindings,
    fixed: Callable[[str, int], Sequence[PeriodFailure]],
    injector: RunButton,
    views: WorkloadViews,
) -> Mapping[str, object]:
    console = button.console
    source.refresh()
    around = console.readings.get()
    coverage, error = source.get()
    wanted = query.get("id", "")
    workload = next((row for row in coverage.workloads if wanted in (row.id, row.name)), None) if coverage else None
    gaps = [error] if error else coverage.gaps if coverage else ()
    if workload is None and coverage and not gaps:
        raise UsageError(f"workload {quoted(wanted)} not found")
    if workload is None:  # the ledger still shows its faults, which can be stopped
        is_full_name = wanted.isprintable() and workload_of(wanted) is not None
        view = views.get(wanted, KUBERNETES, around) if gaps and is_full_name else None
        return {**VIEW_HELPERS, "workload": None, "view": view, "gaps": gaps, "pending_runs": {}}

    view = views.get(workload.id, workload.platform, around)
    ledger = console.context.ledger
    now = console.context.clock.now()
    unrecovered = (attempt for attempt in ledger.attempts(now) if attempt.is_unrecovered)
    is_unrecovered = any(workload.id in (attempt.group, *attempt.groups) for attempt in unrecovered)
    return {
        **HELPERS,
        **inject.HELPERS,
        **VIEW_HELPERS,
        "workload": workload,
        "view": view,
        "latest": latest_tests(workload, test_plots, now.date()),
        "retests_of": partial(retests_of, console.context, workload),
        "headline": headline_of(workload, view, is_unrecovered=is_unrecovered),
        "fixed": fixed(workload.id, ledger.last_seq(Phase.JUDGED)),
        "withdrawal": _withdrawal(console.context, view),
        "pending_runs": {run.id: run for run in (pending_runs(ledger, now) if view.pending else ())},
        "results": list(_results(workload, view, plot)),
        "conformity": findings.of(workload),
        "has_agent": around.leader and not (around.leader.config and around.leader.config.by_command),
        "faults": inject.offered_faults(console, workload.platform, workload.id),
        "injection": inject.unrecorded_state(injector, workload.id),
        "is_testable": any(test in workload.cells for test in TESTS),
        "test_refusal": console.refusal_of("test"),
        "is_testing": button.is_running(workload.id),
        "test_state": button.state(workload.id),
        "test_names": TESTS,
        "levels": LEVELS,
        "longest_answer": LONGEST_ANSWER,
        "text": text,
        "self_reports": self_reports,
    }


def _withdrawal(context: Context, view: WorkloadView) -> str:
    """Return the recorded reason if the latest denial ended a wait for approval, as a rejection or an expiry does."""
    events = context.ledger.query(run=view.denial.run, phase=Phase.DENIED) if view.denial else ()
    is_withdrawn = view.denial and not {WITHDRAWN, "approval"}.isdisjoint(view.denial.codes)
    return next((CheckedData.of(event).reason for event in events if event.target and is_withdrawn), "")


def _read_fixed(context: Context, workload: str, _version: int) -> list[PeriodFailure]:
    """Return the workload's failures that a retest has closed, the latest first."""
    ledger = context.ledger
    since = context.clock.now() - FIXED_WITHIN
    outcomes = ledger.read({"phase": Phase.JUDGED}, since=since, json=json.dumps(workload), newest_first=True)
    closures = (
        Closure(name, run, judged.run, judged.at)
        for judged in outcomes
        for run, name in closed_by(ledger, judged)
        if name == workload
    )
    return list(read_fixed(ledger, {}, list(islice(closures, MOST_FIXED))))


def _results(
    workload: WorkloadCoverage, view: WorkloadView, plot: Callable[[str, str], Figure | None]
) -> Iterator[ShownResult]:
    """Yield the results of faults, and of the resilience tests that have no section of their own."""
    has_rows = {past.test.name for past in workload.tests}
    latest = group_by(view.results, lambda fault: fault.fault)
    for test in sorted({*workload.cells, *latest}, key=lambda name: (name not in TESTS, name)):
        cell = workload.cells.get(test)
        if test in has_rows and cell and cell.state in TESTED:
            continue
        run = latest[test][0].run if test in latest else cell.run if cell else ""
        yield ShownResult(
            test, cell, latest.get(test, ()), plot(run, workload.id) if run and test not in TESTS else None
        )


def _plot(context: Context, run: str, workload: str) -> Figure | None:
    """Return the timeline of a run, omitting the faults that the run injected into other workloads."""
    events = list(context.ledger.query(run=run))
    intents = {event.target: IntentData.of(event) for event in events if event.phase is Phase.INTENDED}
    reaching = {each.fault.target for each in reached_workloads(view_ended_run(events)) if each.workload == workload}
    others = {target for target, data in intents.items() if data.target.name not in reaching and data.group != workload}
    own = [event for event in events if event.target not in others]
    return time_line_of(read_section(view_ended_run(own)))


def _analyse(one_at_a_time: threading.Lock, visit: Visit) -> Answer:
    run = visit.read_run()
    causes = _causes_in(visit.values)
    notes = list[str]()
    with one_at_a_time, visit.open_context() as context:
        events = events_of(context, run)
        name = read_target(visit)
        workload = find_target(context, run_of(events[0]), name) if name else ""
        subject = f"{name} in run {run}" if name else f"run {run}"
        blocks = [attempt for attempt in blocking_faults(context) if attempt.run == run]
        is_blocking = any(not workload or workload in attempt.to_analyse for attempt in blocks)
        if not is_blocking and is_analysed(workload, events[0], filter(is_analysis, events)):
            typed = (field for cause in causes for field in (cause.why, cause.remedy, cause.owner) if field)
            entered = [f"You entered: {'; '.join(typed)}"]
            return Answer.already_done(f"{subject} has an analysis, so no other was recorded.", entered)
        if not is_blocking and view_ended_run(events).verdict.kind != "failed":
            raise UsageError(f"run {run} did not fail, so there is nothing to analyse")
        record_analysis(context, run_of(events[0]), causes, notes.append, workload)
    return Answer("Recorded:", f"your analysis of {subject}. This failure no longer blocks new faults.", lines=notes)


def _causes_in(values: Mapping[str, str]) -> Sequence[CauseRow]:
    """Return the causes that the user entered in the analysis form.

    Raises:
        UsageError: no causes were entered, or a cause is incomplete.
    """
    causes = []
    for number in range(1, LEVELS + 1):
        fields = [one_line(values.get(f"{name}{number}", ""), LONGEST_ANSWER) for name in ("why", "remedy", "owner")]
        why, remedy, owner = fields
        if why and bool(remedy) == bool(owner):
            causes.append(CauseRow(why=why, remedy=remedy, owner=owner))
        elif why:
            missing = "an owner" if remedy else "a remedy"
            raise UsageError(f"cause {number} lacks {missing}; enter both a remedy and its owner, or neither")
        elif any(fields) or number == 1:
            raise UsageError(f"cause {number} is empty; enter why the run failed")
    return causes
