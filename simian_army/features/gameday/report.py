"""Read a game day's plan and the result of each step from the ledger."""

from collections import Counter
from collections.abc import Iterator, Sequence
from math import inf

from simian_army.actions.open_days import open_days
from simian_army.actions.report import read_views
from simian_army.app.context import Context
from simian_army.app.fleet import build_fleet
from simian_army.app.queries.journey_tables import read_journey_table
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.game_days import GameDayData, PlannedStep, WaitData
from simian_army.core.events.payloads.older_keys import STATES
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.util.errors import SimianError
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.features.gameday.log import GameDayLog
from simian_army.report.model import STATUS_OF_KIND, WHOLE_DAY, Report, Section, worst
from simian_army.report.runs import (
    evidence_of,
    probe_check,
    read_probes,
    read_section,
    report_run,
    with_result,
)
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.result import ANY, INJECTED, REFUSED, Result, sentence
from simian_army.results.fleet.journey_table import JourneyTable
from simian_army.results.runs.game_day_progress import (
    FOR_PERSON,
    ORDERED,
    REPEAT,
    WAITS,
    GameDayProgress,
    StepProgress,
    order_of,
    order_text,
)
from simian_army.results.runs.game_days import DONE, SKIPPED, whole_day_result
from simian_army.results.runs.view import RunStage, view_ended_run
from simian_army.results.runs.view_reader import RunViews

NOT_STARTED = "The game day ended before this step started."

EXPECTED = {
    INJECTED: "the target recovers",
    REFUSED: "a safety guard denies the fault",
    ANY: "the target recovers, or a safety guard denies the fault",
}


def read_report(context: Context, events: Sequence[AuditEvent]) -> Report:
    """Return the report for the run or game day that these events belong to."""
    log = GameDayLog(context.ledger, context.event_factory)
    fleet = context.loaded.settings.fleet
    views = read_views(context)
    if events[0].phase is not Phase.GAMEDAY:
        return _read_run_or_step(log, views, events, fleet)
    report = read_game_day(log, events, fleet, views)
    report = replace(report, journeys=_read_journeys(context, report))
    days = open_days(context.ledger, views.now, context.day_locks) if report.ended is None else ()
    if not any(found.day.id == report.id and found.is_running is not False for found in days):
        return report
    headline = "There is no result yet (the game day has not finished)."
    running = RunStage.RUNNING
    return replace(report, stage=running, label=running.value, summary=headline, explanation=Explanation(headline))


def read_game_day(log: GameDayLog, events: Sequence[AuditEvent], fleet: str, views: RunViews | None = None) -> Report:
    """Build a game day's report. ``events`` are the ledger events recorded under the game day's own ID.

    Without ``views``, the steps are shown as of the last of those events.

    Raises:
        LedgerError: the runs of the game day's steps cannot be read.
    """
    views = views or RunViews(log.ledger, events[-1].at)
    day = log.read(events[0].run)
    tries = [
        (each, _step(views, day, each, events)) for n in range(1, len(day.planned) + 1) for each in day.step(n).tries
    ]
    steps = [(each, section) for each, section in tries if each is day.step(each.number)]
    result = day.verdict
    tally = _tally(steps)
    next_steps = tuple(dict.fromkeys(step for _, section in tries for step in section.advice))
    explanation = replace(result.explanation, next=next_steps, details=tuple(_pauses_and_commands(events)))
    return Report(
        id=day.id,
        about=f"game day {day.id}",
        title=f"Game day: {day.name}",
        fleet=fleet,
        by=day.by,
        status=STATUS_OF_KIND[result.kind],
        summary=f"{tally} {result.reason}".lstrip(),
        started=day.started,
        ended=day.ended,
        dry_run=day.dry_run,
        runs=(*(section for _, section in tries), *_whole_day(day, events)),
        evidence=evidence_of(events),
        verdict=result.as_json(),
        label=result.label,
        explanation=explanation.with_notes(tally, day.waiver.note if day.waiver else ""),
    )


def _read_journeys(context: Context, report: Report) -> list[JourneyTable]:
    """Return the current table of each journey that a game day ran, unless the platforms cannot be read."""
    configured = context.loaded.settings.journeys
    outcomes = (
        context.ledger.read_runs([step.run for step in report.runs if step.run], Phase.JUDGED) if configured else ()
    )
    faults = [evidence for judged in outcomes if (evidence := OutcomeData.of(judged).evidence)]
    ran = {probe.visits.journey for evidence in faults for probe in evidence.probes if probe.visits}
    names = [name for name in configured if name in ran]
    if not names:
        return []
    try:
        with build_fleet(context, snapshot=True) as fleet:
            return [read_journey_table(fleet, name) for name in names]
    except SimianError as error:  # the rest of the report needs only the ledger
        return [JourneyTable(name, (), [str(error)]) for name in names]


def _read_run_or_step(log: GameDayLog, views: RunViews, events: Sequence[AuditEvent], fleet: str) -> Report:
    """Build a run's report. If the run was a game day's step, add its plan and the game day's measurements."""
    view = views.of(events)
    report = report_run(view, fleet)
    step = view.related.step
    if step is None or not step.progress.state:
        return report
    section = _step(views, step.day, step.progress, list(log.ledger.query(run=step.day.id)))
    explanation = replace(section.explanation, next=section.advice)
    return replace(report, runs=(section,), label=section.label, explanation=explanation)


def _tally(steps: Sequence[tuple[StepProgress, Section]]) -> str:
    """Return a sentence such as ``Steps: 2 passed, 1 failed.``; empty if all steps had the same result."""
    counts = Counter(step.label for _, step in steps)
    return f"Steps: {', '.join(f'{count} {word}' for word, count in counts.items())}." if len(counts) > 1 else ""


def _pauses_and_commands(events: Sequence[AuditEvent]) -> Iterator[str]:
    """Yield a line for each time that the game day waited for an operator, and for each command that it received."""
    for event in (event for event in events if event.phase is Phase.GAMEDAY):
        data = GameDayData.of(event)
        if data.what == WAITS and WaitData.of(event).waits_for == FOR_PERSON:
            yield f"{format_time(event.at, TimeForm.SECOND)}: waiting for an operator ({data.why})"
        elif data.what == ORDERED:
            yield f"{format_time(event.at, TimeForm.SECOND)}: {order_text(order_of(event))}"


def _step(views: RunViews, day: GameDayProgress, progress: StepProgress, events: Sequence[AuditEvent]) -> Section:
    """Return the report section for one attempt at a step."""
    number = progress.number
    after = progress.row
    step = day.planned[number - 1] if number <= len(day.planned) else PlannedStep()
    what = step.what
    title = f"Step {number}{_which_try(day, progress)}"
    name = f"{title}: {step.name or what}" if step else title
    expected = step.expect or INJECTED
    expected = STATES.get(expected, expected)
    planned = f"{what}. Expected: {EXPECTED.get(expected, expected)}" if what else ""
    if not progress.started:
        is_by_people = progress.state == SKIPPED or progress.row
        why = (is_by_people and progress.why) or (NOT_STARTED if day.result else "This step has not started.")
        label = SKIPPED if progress.state == SKIPPED else "not started"
        return Section(name, "skipped", why, planned, label=label, explanation=Explanation(sentence(why)), stage=None)
    next_try = min((each.row for each in day.step(number).tries if each.row > after), default=inf)
    measured = [event for event in events if SteadyStateData.of(event).step == number and after < event.seq < next_try]
    view = views.of_step(day, progress)
    result = view.verdict
    if view.events:
        found = read_section(view, measured)
    else:
        probes = tuple(read_probes(measured))
        checks = with_result(tuple(map(probe_check, probes)), result, name)
        status = STATUS_OF_KIND[result.kind]
        found = Section(name, status, str(result), checks=checks, probes=probes, planned="", verdict=result.as_json())
    found = replace(found, label=view.label, explanation=view.shown.explanation, stage=view.stage)
    times = {"started": progress.started, "ended": progress.ended}
    found = _as_wanted(replace(found, name=name, planned=planned or found.planned, **times), result)
    return found if progress is day.step(number) and progress.state != SKIPPED else _set_aside(found)


def _which_try(day: GameDayProgress, progress: StepProgress) -> str:
    """Return a title suffix such as ``, try 2 (repeated by ann)``; empty if the step was attempted only once."""
    rows = [each.row for each in day.step(progress.number).tries]
    if len(rows) < 2:
        return ""
    order = next((order for order in day.orders if order.row == progress.row), None)
    by = f" ({'repeated' if order.order == REPEAT else 'requested'} by {order.by})" if order else ""
    return f", try {rows.index(progress.row) + 1}{by}"


def _set_aside(found: Section) -> Section:
    """Adjust the report section for a skipped game day step, or for an attempt that was later repeated.

    Mark inconclusive checks as skipped, so that they do not count towards the result. Also remove the section's advice.
    """
    checks = tuple(replace(each, status="skipped") if each.status == "inconclusive" else each for each in found.checks)
    return replace(found, checks=checks, advice=())


def _as_wanted(found: Section, result: Result) -> Section:
    """Adjust a step's report section so that an expected denial or a dry run does not look like a problem.

    If the step went as expected without injecting a fault, the follow-up advice is removed, and expected denials
    are shown as passed checks. Any other section is returned unchanged.
    """
    if result.state != DONE or found.faults:
        return found
    if found.status != "passed":  # a dry run, or a denial under `expect: any`
        return replace(found, advice=())
    checks = tuple(replace(check, status="passed", reason=f"as expected, {check.reason}") for check in found.checks)
    return replace(found, checks=checks, advice=())


def _whole_day(day: GameDayProgress, events: Sequence[AuditEvent]) -> list[Section]:
    """Build the report section for the steady-state probes that ran throughout the game day.

    Return a list with that one section, or an empty list if no such probes ran.
    """
    measured = [event for event in events if event.phase in (Phase.MEASURED, Phase.CONCLUDED)]
    measured = [event for event in measured if not SteadyStateData.of(event).step]
    probes = tuple(read_probes(measured))
    if not probes:
        return []

    checks = tuple(map(probe_check, probes))
    result = whole_day_result(view_ended_run(measured).record)
    if result.kind == "failed" and day.result == "inconclusive":  # a release may have been the cause
        result = day.verdict
        checks = with_result(checks, result, WHOLE_DAY)
    status = worst(check.status for check in checks)
    summary = sentence("; ".join(probe.reason for probe in probes))
    whole = Section(WHOLE_DAY, status, summary, "", "", day.started, day.ended, checks=checks, probes=probes)
    return [replace(whole, label=result.label, explanation=result.explanation)]
