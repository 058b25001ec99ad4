"""Write a report as a self-contained HTML page without scripts. This module chooses which charts to show."""

from collections.abc import Mapping, Sequence

from markupsafe import Markup

from simian_army.core.events.event import Phase
from simian_army.core.util.grouping import group_by
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.judge.model import MetricResult
from simian_army.report import coverage as coverage_text
from simian_army.report import words
from simian_army.report.charts import Axis, Plot, axis_of, fault_chart, probe_chart, values_in_words
from simian_army.report.comparison_charts import comparison_axis, metric_charts
from simian_army.report.findings.recorded import by_rule
from simian_army.report.fleet_map import MAP_SYMBOLS, FleetMap, map_of
from simian_army.report.matrix import CELL_SYMBOLS, Matrix, matrix_of
from simian_army.report.model import (
    STATUS_OF_METRIC,
    STATUS_OF_VERDICT,
    WORST_FIRST,
    InjectedFault,
    MeasuredProbe,
    PeriodReport,
    Report,
    Section,
    Status,
)
from simian_army.report.period_failures import by_cause, team_rows
from simian_army.report.run_charts import events_by_pod, failure_chart, pod_chart, pod_text, seconds_of, time_chart
from simian_army.report.step_charts import day_axis, day_probes, step_chart, steps_of
from simian_army.report.templating import render
from simian_army.results.base.phrases import workload_names
from simian_army.results.fleet.coverage import Coverage

LEGEND = {
    "step": "step",
    "pause": "pause",
    "fault": "fault",
    "proxied": "preparation and clean-up",
    "planned": "planned time",
    "recovery": "waiting for recovery",
    "values": "values",
    "affected": "affected group",
    "others": "control group",
    "evidence": "evidence of harm",
    "sent": "sent",
    "lost": "failed",
    "median": "median",
    "slowest": "slowest",
    "stopping": "pod stopping",
    "ready": "pod ready",
    "evicted": "pod started terminating",
    "terminated": "pod terminated",
    "still-terminating": "pod still terminating",
    "replacement-ready": "replacement ready",
    "crashed": "pod crashed",
    "limit": "limit",
    "bad": "failed sample",
    "missing": "no response",
}
"""Maps the CSS class of each shape in a chart to its label in the legend."""

SHOWN = 3
"""The maximum number of metrics to plot in a run's charts, and of failed probes next to a table of workloads.

The report lists the others below the fold.
"""

SHOWN_PODS = 4
"""The maximum number of pods that get a row in a run's chart. The table of events lists them all."""


class Line(Value):
    """One line of text next to a chart: a name, a description and an optional status icon."""

    name: str
    text: str
    status: Status | None = None


class Row(Value):
    """One row of a figure: its plots, and the text next to them. A row that ``is_slim`` has no y-axis."""

    lines: Sequence[Line]
    plots: Sequence[Plot]
    is_slim: bool = False


class Figure(Value):
    """A group of charts that share one time axis."""

    rows: Sequence[Row]
    axis: Axis

    @property
    def legend(self) -> Mapping[str, str]:
        """The legend entries for the shapes in this figure."""
        drawn = {shape.get("class") for row in self.rows for plot in row.plots for shape in plot.svg}
        return {name: text for name, text in LEGEND.items() if name in drawn}


class ShownRun(Value):
    """The charts and table rows that the HTML report shows for one run or game day step."""

    run: Section
    time_line: Figure | None
    compared: Figure | None
    moments: Sequence[Sequence[object]]
    other_metrics: Sequence[Sequence[object]]
    causes: Sequence[Sequence[object]]
    denied: Sequence[Sequence[object]]
    other_probes: Figure | None


def write_report(report: Report, links: Mapping[str, str] | None = None) -> str:
    """Render the report of a run or a game day as HTML.

    The console passes ``links``, which maps workloads to their pages, and gets only the content for its own layout.
    """
    steps = None if len(report.runs) == 1 else _steps(report)
    return render(
        "report.html",
        report=report,
        links=links,
        in_console=links is not None,
        words=words,
        statuses=STATUS_OF_VERDICT,
        facts=_facts(report),
        tested=[words.subject_row(tested) for tested in report.tested],
        steps=steps,
        runs=[_run(run, steps) for run in report.runs if not run.is_whole_day],
        probes=[(each.name, words.result_text(each), each.totals or "") for each in day_probes(report)],
        by_rule=by_rule,
    )


def write_period(report: PeriodReport, *, in_console: bool = False) -> str:
    """Return the HTML report for a period or, ``in_console``, only its content."""
    tested = [words.subject_row(workload.tested) for workload in report.workloads]
    latest_runs = {workload.name: workload.latest_run for workload in report.workloads}
    fleet_map, matrix = _render_in_file(report.coverage, latest_runs) if report.coverage else ("", "")
    return render(
        "period.html",
        report=report,
        in_console=in_console,
        words=words,
        text=coverage_text,
        causes=by_cause(report.open_failures),
        teams=team_rows(report),
        tested=tested,
        map=fleet_map,
        matrix=matrix,
    )


def write_coverage(fleets: Sequence[Coverage]) -> str:
    """Return an HTML page with each fleet's map and coverage table."""
    return render("coverage.html", fleets=fleets, rendered=list(map(_render_in_file, fleets)), text=coverage_text)


def render_map(fleet_map: FleetMap, fleet: str, *, in_console: bool) -> Markup:
    """Return the HTML of a fleet's map, whose squares link to the console's pages or else to rows of the same file."""
    html = render("map.html", map=fleet_map, fleet=fleet, symbols=MAP_SYMBOLS, in_console=in_console)
    return Markup(html)  # noqa: S704 - escaped


def render_matrix(matrix: Matrix, fleet: str, *, in_console: bool, latest_runs: Mapping[str, str] = {}) -> Markup:
    """Return the HTML of a coverage matrix, whose cells link to the console's pages or else to rows of the same file.

    If the file has a row for each workload's last test, pass those ``latest_runs`` by workload ID.
    """
    links = {"in_console": in_console, "latest_runs": latest_runs}
    html = render("matrix.html", matrix=matrix, fleet=fleet, symbols=CELL_SYMBOLS, **links)
    return Markup(html)  # noqa: S704 - escaped


def _render_in_file(coverage: Coverage, latest_runs: Mapping[str, str] = {}) -> tuple[Markup, Markup]:
    return (
        render_map(map_of(coverage), coverage.fleet, in_console=False),
        render_matrix(matrix_of(coverage), coverage.fleet, in_console=False, latest_runs=latest_runs),
    )


def _facts(report: Report) -> Mapping[str, str]:
    """Return what was planned, who started the run, when it ran, and whether its faults were reverted."""
    held = [fault for run in report.runs for fault in run.faults if fault.is_held]
    return {
        "Planned": report.runs[0].planned if len(report.runs) == 1 else "",
        "Started by": report.by,
        **words.people_facts(report),
        "When": words.period_text(report.started, report.ended, report.stage),
        "Fault reverted": _undone(held) if held else "",
    }


def _undone(held: Sequence[InjectedFault]) -> str:
    left = sum(fault.end not in (Phase.REVERTED, Phase.CLOSED) for fault in held)
    return f"no ({left} of {len(held)} may still be active)" if left else "yes"


def _steps(report: Report) -> Figure:
    """Return a figure with a game day's steps and steady-state probes on one timeline."""
    axis = day_axis(report)
    faults = [fault for run in report.runs for fault in run.faults]
    rows = [
        Row([Line(step.run.name, step.run.label, step.run.status)], [Plot(step_chart(step, axis))], is_slim=True)
        for step in steps_of(report)
    ]
    return Figure([*rows, *(row for probe in day_probes(report) for row in _probe_rows(probe, faults, axis))], axis)


def _run(run: Section, steps: Figure | None) -> ShownRun:
    metrics = words.notable_metrics(run.judgement) if run.judgement else []
    drawn = [metric for metric in metrics if metric.affected][:SHOWN]
    compared = _compared(run, drawn)
    probes = sorted(run.probes, key=lambda probe: WORST_FIRST.index(probe.status))
    shown = min(SHOWN, sum(probe.status == "failed" for probe in probes)) if run.table else len(probes)
    return ShownRun(
        run,
        time_line_of(replace(run, probes=tuple(probes[:shown])) if run.table else run, steps),
        compared,
        moments=[(format_time(at, TimeForm.SECOND, in_table=True), what) for at, what in words.time_line(run)],
        other_metrics=[(each.name, each.status, each.reason) for each in metrics if not (compared and each in drawn)],
        causes=list(words.cause_rows(run.causes)),
        denied=[(row.target, row.guard, row.reason) for row in words.unsaid_denials(run)],
        other_probes=_probes_figure(probes[shown:], run.faults),
    )


def time_line_of(run: Section, steps: Figure | None = None) -> Figure | None:
    """Return a figure with a run's faults and probes on one timeline, or None if there is nothing to draw.

    If the run is part of a game day, ``steps`` is the game day's overall timeline. When the run covers at least half of
    that timeline, a separate figure would add little, so None is returned.
    """
    if not (run.probes or (steps is None and run.faults)):
        return None
    axis = axis_of(run.faults, run.probes)
    if steps and axis.seconds >= steps.axis.seconds / 2:
        return None
    rows = _fault_rows(run.faults, axis)
    if len(rows) == 1 and not any(map(seconds_of, run.probes)):  # the other charts mark the pods' events themselves
        rows += _pod_rows(run.faults, axis)
    return Figure([*rows, *(row for probe in run.probes for row in _probe_rows(probe, run.faults, axis))], axis)


def _probes_figure(probes: Sequence[MeasuredProbe], faults: Sequence[InjectedFault]) -> Figure | None:
    if not probes:
        return None
    axis = axis_of(faults, probes)
    return Figure([row for probe in probes for row in _probe_rows(probe, faults, axis)], axis)


def _fault_rows(faults: Sequence[InjectedFault], axis: Axis) -> list[Row]:
    """Return a row for each workload. If there is only one, its row names the faults' targets instead."""
    by_workload = group_by(faults, lambda fault: fault.workload or fault.target)
    names = workload_names(by_workload)
    rows = []
    for workload in sorted(by_workload, key=names.__getitem__):
        own = by_workload[workload]
        first = own[0]
        name = names[workload] if len(by_workload) > 1 or len(own) > 1 else f"{first.kind} on {first.target}"
        text = words.end_text(first, is_short=True) if first.is_held and len(faults) == 1 else ""
        rows.append(Row([Line(name, text)], [Plot(fault_chart(own, axis))], is_slim=True))
    return rows


def _pod_rows(faults: Sequence[InjectedFault], axis: Axis) -> list[Row]:
    """Return a row for each of the first pods. Their times count from the fault that changed them."""
    rows = []
    for pod, events in list(events_by_pod(faults).items())[:SHOWN_PODS]:
        began = [fault.injected for fault in faults if events[-1] in fault.pods]
        injected = max((at for at in began if at <= events[0].at), default=began[0])
        rows.append(
            Row([Line(pod, pod_text(events, injected.timestamp()))], [Plot(pod_chart(events, axis))], is_slim=True)
        )
    return rows


def _probe_rows(probe: MeasuredProbe, faults: Sequence[InjectedFault], axis: Axis) -> list[Row]:
    result, _ = words.result_parts(probe)
    if not seconds_of(probe):
        line = Line(probe.name, f"{result}. {values_in_words(probe)}", probe.status)
        return [Row([line], [probe_chart(probe, faults, axis)])]
    totals = probe.totals
    return [
        Row([Line(probe.name, result, probe.status)], [failure_chart(probe, faults, axis)]),
        Row([Line("Response time", totals.times_text if totals else "")], [time_chart(probe, faults, axis)]),
    ]


def _compared(run: Section, metrics: Sequence[MetricResult]) -> Figure | None:
    """Return a figure that compares these metrics between the affected group and the control group.

    Return None if no values were stored.
    """
    if not (run.judgement and metrics and (axis := comparison_axis(run.judgement, run.faults))):
        return None
    rows = [
        Row(
            [Line(metric.name, f"{metric.status}: {metric.reason}", STATUS_OF_METRIC[metric.status])],
            list(metric_charts(metric, run.judgement, run.faults, axis)),
        )
        for metric in metrics
    ]
    return Figure(rows, axis)
