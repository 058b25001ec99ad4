"""Describe events and measurements with the same wording in every report format and in the alt text of charts.

This module also provides ``element``, which builds SVG and XML elements whose text is always escaped.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from xml.etree.ElementTree import Element

from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Json
from simian_army.core.model.tested_workloads import Location, Subject
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first, printable, span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.judge.model import Judgement, MetricResult
from simian_army.report.model import (
    Cause,
    Conformity,
    Denied,
    InjectedFault,
    MeasuredProbe,
    Occurrence,
    PastGameDay,
    PeriodReport,
    Problem,
    Recurrence,
    Report,
    Section,
    Status,
    Workload,
)
from simian_army.results.base.measurements import Sample
from simian_army.results.base.phrases import duration_text, name_list, short_names, workload_names
from simian_army.results.base.result import is_incomplete_pass
from simian_army.results.base.run_record import RAN_ITS_COURSE
from simian_army.results.runs.view import RunStage
from simian_army.safety.identity import PLACES

HASH_HINT = "Store this hash outside the ledger, so that you can later prove that these rows were not modified."

TESTED = "Tested workloads and revisions"

DENIED = "Skipped targets"

INFO = "For information"

OPEN_REMEDIES = "Open remedies"
CAME_BACK = "Recurring problems"
CONFORMITY = "Conformity"
CONFORMITY_HEADS = ("Rule", "Severity", "Count", "Targets")
GAME_DAYS = "Game days"
GAME_DAY_HEADS = ("Name", "Date", "Started by", "Result", "ID")

STATUS_WORDS: Mapping[Status, str] = {
    "passed": "Passed",
    "failed": "Failed",
    "inconclusive": "Inconclusive",
    "skipped": "Not tested",
}

ENDS = {
    "": "still active",
    Phase.REVERTED: "reverted (verified)",
    Phase.CLOSED: "finished; nothing to revert",
    Phase.STUCK: "could not be reverted",
    Phase.UNKNOWN: "outcome unknown",
}

SLOW_REVERT = 10.0
"""A revert that takes more seconds than this prolongs its fault noticeably, so a timeline shows both times."""


class KeyFigure(Value):
    """A count that opens a period's report, such as 3 workloads failing. ``tone`` colours it, unless it is 0.

    ``total`` is the denominator, as in 3 of 8 workloads tested. ``section`` is the ID of its list in the report.
    """

    count: int
    noun: str
    state: str
    caption: str
    tone: Status | None = None
    total: int | None = None
    section: str = "results"

    @property
    def label(self) -> str:
        """The words that follow the count."""
        if self.total is not None:
            return f"of {counted(self.total, self.noun)} {self.state}"
        if not self.noun:
            return self.state
        return f"{self.noun}{'' if self.count == 1 else 's'} {self.state}".rstrip()


def status_tone(status: Status, verdict: Json) -> Status:
    """Return the status whose colour and sign go with a report's label."""
    return "inconclusive" if is_incomplete_pass(verdict) else status


def about_text(report: Report) -> str:
    """Describe a report's subject: the run or game day, its fleet, and its clusters, accounts or servers."""
    return f"{report.about}, fleet: {report.fleet}, {locations_text(report.locations)}"


def locations_text(locations: Sequence[Location]) -> str:
    """List clusters, accounts and servers by name and ID."""
    return ", ".join(map(_location_text, locations)) or "cluster: unknown"


def _location_text(location: Location) -> str:
    kind = PLACES.get(location.platform, "platform")
    name = location.name or ("embedded" if location.embedded else "")
    number = f"uid {location.id}" if location.id and kind == "cluster" else location.id
    return f"{kind}: {f'{name} ({number})' if name and number else name or number or 'unknown'}"


def images_text(tested: Subject) -> str:
    """Format a workload's images as text, including container names if it has more than one container."""
    if tested.images is None:
        return "unknown"
    if len(tested.images) == 1:
        return next(iter(tested.images.values()))
    return ", ".join(f"{name}: {image}" for name, image in tested.images.items()) or "none"


def subject_row(tested: Subject) -> tuple[str, str, str]:
    """Return the table row for a tested workload: its name, and its revision and images at the time of the test."""
    revision = "unknown" if tested.revision is None else tested.revision
    return tested.name, revision, images_text(tested)


def time_line(run: Section) -> list[tuple[datetime, str]]:
    """Return the time and description of each fault event in a run, in chronological order."""
    return sorted((moment for fault in run.faults for moment in _moments(fault)), key=lambda moment: moment[0])


def end_text(fault: InjectedFault, *, is_short: bool = False) -> str:
    """Describe how a fault ended, and the state in which it left its target.

    If the fault was stopped early, the text includes the reason unless ``is_short`` is true.
    """
    end = RAN_ITS_COURSE.text if fault.ran_its_course else ENDS.get(fault.end, fault.end)
    if not (fault.end or fault.is_held):
        end = "nothing to revert; the workload has not recovered yet"
    if fault.stopped_early and fault.ended:
        planned, held = (span(timedelta(seconds=seconds)) for seconds in (fault.hold_seconds, fault.seconds))
        why = "" if is_short else f": {fault.stopped_early}"
        active = fault.ended - fault.injected
        is_delayed = fault.seconds and not fault.has_restarts and active.total_seconds() > fault.seconds + SLOW_REVERT
        stopped = f"revert began after {held} and ended after {span(active)}" if is_delayed else f"stopped after {held}"
        end = f"planned {planned}, {stopped}{why}; {end}"
    return f"{end}: {fault.proof}" if fault.proof else end


def judgement_text(judgement: Judgement) -> str:
    """Summarise a metric comparison with its score, the reason for its verdict, and any note on recovery.

    The reason is omitted if the report already shows it for an individual metric.
    """
    is_said = any(metric.reason in judgement.reason for metric in notable_metrics(judgement) if metric.reason)
    texts = (f"score {judgement.score:.0f} of 100", "" if is_said else judgement.reason, judgement.recovery)
    return "; ".join(filter(None, texts))


def notable_metrics(judgement: Judgement) -> list[MetricResult]:
    """Return the metrics that are worth showing in a report, starting with those that the fault harmed.

    A metric is included if its status is not ``ok``, or if it alone can make the comparison fail (``role: guard``).
    """
    found = [metric for metric in judgement.metrics if metric.role == "guard" or metric.status != "ok"]
    return sorted(found, key=lambda metric: (metric.status != "harmed", metric.role != "guard"))


def samples_of(probe: MeasuredProbe) -> list[Sample]:
    """Return all of a probe's samples in chronological order."""
    return sorted((sample for item in probe.measured for sample in item.samples), key=lambda sample: sample.at)


def result_text(probe: MeasuredProbe) -> str:
    """Describe a probe's result, followed by the reason if the probe did not pass.

    A note is added if the probe's failures are tolerated.
    """
    return ": ".join(filter(None, result_parts(probe)))


def result_parts(probe: MeasuredProbe) -> tuple[str, str]:
    """Return a probe's result and its reason as separate strings. The reason does not repeat the probe's name."""
    if probe.is_measuring:
        return "still measuring", ""
    result = f"{probe.result}, tolerated" if probe.is_tolerated else probe.result
    return result, "" if probe.result == "held" else probe.reason.removeprefix(f"{probe.name}: ")


def key_figures(report: PeriodReport) -> Iterator[KeyFigure]:
    """Yield the counts that open a period's report."""
    tests = sum(workload.tests for workload in report.workloads)
    if report.coverage:
        totals = report.coverage.totals
        caption = f"{counted(tests, 'test')} in this period"
        yield KeyFigure(totals.tested, "workload", "tested", caption, total=totals.opted_in, section="coverage")
        yield KeyFigure(totals.measured, "", "of them measured", "by requests or progress", section="coverage")
    else:  # only coverage knows which workloads count as tested
        yield KeyFigure(tests, "test", "", f"on {counted(len(report.workloads), 'workload')}")
    yield KeyFigure(len(report.failing), "workload", "failing", name_list(report.failing), "failed", section="failing")
    fixed = name_list(failure.workload for failure in report.fixed_failures)
    yield KeyFigure(len(report.fixed_failures), "failure", "fixed", fixed, "passed", section="fixed")
    if report.conformity:
        yield _findings_figure(report.conformity)
    if report.game_days:
        labels = Counter(day.label for day in report.game_days)
        caption = ", ".join(f"{count} {label}" for label, count in labels.items())
        yield KeyFigure(len(report.game_days), "game day", "", caption, section="game-days")


def conformity_rows(conformity: Conformity) -> list[tuple[str, ...]]:
    """Return a table row for each broken rule. ``CONFORMITY_HEADS`` has the column headings."""
    return [
        (rule.rule, rule.severity, str(len(rule.targets)), join_first(rule.targets, 3)) for rule in conformity.rules
    ]


def conformity_text(conformity: Conformity) -> str:
    """Return a sentence that says where the conformity findings come from, and how to see their fixes."""
    commands = " and ".join(f"`{simian('report {}', run)}`" for run in conformity.runs)
    if not conformity.rules:
        return f"The latest check found no problems; see {commands}."
    return f"These are the findings of the latest check. For their fixes, see {commands}."


def game_day_rows(days: Iterable[PastGameDay]) -> list[tuple[str, ...]]:
    """Return a table row for each game day. ``GAME_DAY_HEADS`` has the column headings."""
    return [
        (day.name, format_time(day.started, TimeForm.DATE), day.by, f"{day.label.capitalize()}. {day.headline}", day.id)
        for day in days
    ]


def people_facts(report: Report) -> dict[str, str]:
    """Return who approved, halted and analysed a report's runs. An empty value means that no one did."""
    people = {
        "Approved by": [name for run in report.runs for name in run.approved_by],
        "Halted by": [run.halted_by for run in report.runs if run.halted_by],
        "Analysed by": [name for run in report.runs for name in run.analysed_by],
    }
    return {fact: "; ".join(dict.fromkeys(names)) for fact, names in people.items()}


def period_text(started: datetime | None, ended: datetime | None, stage: RunStage = RunStage.FINISHED) -> str:
    """Format a time range. If its end is unknown, format its start, followed by any unfinished ``stage``."""
    if started is None:
        return "not started"
    if ended is None:
        return format_time(started) + ("" if stage is RunStage.FINISHED else f", still {stage}")
    is_same_day = format_time(started, TimeForm.DATE) == format_time(ended, TimeForm.DATE)
    end = format_time(ended, TimeForm.SECOND if is_same_day else TimeForm.DATE_SECOND)
    return f"{format_time(started, in_table=True)} to {end}"


def unsaid_denials(run: Section) -> list[Denied]:
    """Return the denials whose reasons are not already in the run's summary."""
    return [row for row in run.denied if row.reason not in run.summary]


def remedies(failure: Problem | Occurrence) -> str:
    """Describe the remedies for a failed test, each with its owner and state. A cause without one is named instead."""
    texts = (
        f"{remedy_text(cause)}: {remedy_state(cause)}" if cause.remedy else f"cause: {cause.why}"
        for cause in failure.causes
    )
    is_weakness = isinstance(failure, Problem) and failure.is_weakness
    return "; ".join(texts) or ("see the test's report" if is_weakness else "not analysed yet")


def remedy_state(cause: Cause) -> str:
    """Return the status of the planned fix for a failure's cause: ``done YYYY-MM-DD`` or ``open``."""
    return f"done {format_time(cause.done, TimeForm.DATE)}" if cause.done else "open"


def cause_rows(causes: Iterable[Cause]) -> Iterator[tuple[object, ...]]:
    """Yield each recorded cause's number, text, remedy, owner and state."""
    for cause in causes:
        remedy = (cause.remedy, cause.owner, remedy_state(cause)) if cause.remedy else ("none", "-", "recorded")
        yield cause.number, cause_text(cause), *remedy


def cause_text(cause: Cause) -> str:
    """Return a recorded cause, after its workload's name unless it is the whole run's."""
    return f"{short_names(cause.workload)}: {cause.why}" if cause.workload else cause.why


def open_remedy_rows(causes: Iterable[Cause]) -> Iterator[tuple[str, ...]]:
    """Yield a table row for each remedy (planned fix) that is not done yet, sorted by owner and then oldest first.

    The columns are the owner, remedy, cause, workloads, date, run and cause number.
    """
    for cause in sorted(causes, key=lambda cause: (cause.owner.casefold(), cause.at)):
        about = name_list(cause.workloads), format_time(cause.at, TimeForm.DATE), cause.run, str(cause.number)
        yield cause.owner, cause.remedy, cause.why, *about


def names_of(workloads: Iterable[Workload]) -> dict[str, str]:
    """Return the name to show for each of a period's workloads."""
    return workload_names(workload.name for workload in workloads)


def failure_rows(workloads: Sequence[Workload]) -> Iterator[tuple[str, ...]]:
    """Yield a table row for each failure: its workload, the test, what happened, the remedies and the retest."""
    names = names_of(workloads)
    for workload in workloads:
        for problem in workload.problems:
            test = f"{format_time(problem.at, TimeForm.DATE)} {problem.fault}, run {problem.run}"
            yield names[workload.name], test, problem.reason, remedies(problem), problem.retest


def came_back_rows(recurrences: Iterable[Recurrence]) -> Iterator[tuple[str, ...]]:
    """Yield a table row for each occurrence of a recurring problem: the problem, date, run and remedies."""
    for each in recurrences:
        for run in each.runs:
            yield f"{each.same}: {short_names(each.what)}", format_time(run.at, TimeForm.DATE), run.run, remedies(run)


def remedy_text(cause: Cause) -> str:
    """Format the planned fix for a failure's cause, for example ``add a replica (owner: ann)``."""
    return f"{cause.remedy} (owner: {cause.owner})"


def _findings_figure(conformity: Conformity) -> KeyFigure:
    """Count the findings by severity, in the words of `simian conform`. Only errors and warnings colour the count."""
    severities = Counter(rule.severity for rule in conformity.rules for _ in rule.targets)
    counts = [counted(severities[name], name) for name in ("error", "warning")]
    if severities["info"]:
        counts.append(f"{severities['info']} info")
    tone: Status | None = "inconclusive" if severities["error"] or severities["warning"] else None
    return KeyFigure(severities.total(), "conformity finding", "", ", ".join(counts), tone, section="conformity")


def _moments(fault: InjectedFault) -> Iterator[tuple[datetime, str]]:
    effect = f" ({fault.effect})" if fault.effect else ""
    yield fault.injected, f"{fault.kind} injected into {fault.target}{effect}"
    yield from fault.steps
    if fault.delayed:
        yield fault.delayed, f"{fault.kind} on {fault.target}: began to affect requests"
    if fault.restored:
        yield fault.restored, f"{fault.kind} on {fault.target}: stopped affecting requests; only the proxy pods remain"
    yield from ((event.at, f"pod {event.pod}: {event.change.text}") for event in fault.pods)
    if fault.judged and fault.was_late and fault.recovery_seconds is None:
        yield fault.judged, f"{fault.target} still had not recovered"
    if fault.ended:
        yield fault.ended, f"{fault.kind} on {fault.target}: {end_text(fault)}"
        if fault.recovery_seconds and fault.end == Phase.REVERTED:
            recovered = fault.ended + timedelta(seconds=fault.recovery_seconds)
            yield recovered, f"{fault.target} recovered {duration_text(fault.recovery_seconds)} after the fault ended"


type Child = Element | str | None


def element(tag: str, *children: Child, **attributes: object) -> Element:
    """Create an XML element. In attribute names, a trailing ``_`` is dropped and any other ``_`` becomes ``-``."""
    made = Element(tag, {name.rstrip("_").replace("_", "-"): printable(value) for name, value in attributes.items()})
    return add(made, *children)


def add(parent: Element, *children: Child) -> Element:
    """Append text and child elements to ``parent``, and return it. Children that are None are skipped."""
    for child in children:
        if isinstance(child, Element):
            parent.append(child)
        elif child and len(parent):
            parent[-1].tail = (parent[-1].tail or "") + printable(child)
        elif child:
            parent.text = (parent.text or "") + printable(child)
    return parent
