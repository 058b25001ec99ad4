"""Draw a game day's timeline, showing its steps, their faults, the pauses between steps and the probe results."""

from collections.abc import Iterator
from datetime import datetime
from itertools import pairwise
from xml.etree.ElementTree import Element

from simian_army.core.util.grouping import group_by
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.report.charts import HEIGHT, Axis, axis_around, box, drawing, fault_bars, lasted
from simian_army.report.model import MeasuredProbe, Report, Section
from simian_army.report.words import samples_of
from simian_army.results.base.measurements import WORST

SHORTEST_PAUSE = 1.0
"""The shortest gap between two steps that is drawn as a pause, in seconds."""


class DrawnStep(Value):
    """A game day step to draw. If a pause followed this step, ``next`` is the time at which the next step started."""

    run: Section
    next: datetime | None = None


def steps_of(report: Report) -> list[DrawnStep]:
    """Return the steps to draw on a game day's timeline, in order.

    Each section of the report is a step, except for the one that summarises the whole game day.
    """
    steps = [run for run in report.runs if not run.is_whole_day]
    return [*(DrawnStep(step, _pause_end(step, after)) for step, after in pairwise(steps)), *map(DrawnStep, steps[-1:])]


def day_axis(report: Report) -> Axis:
    """Return a time axis that covers a whole game day, including the planned ends of its faults."""
    times = [(report.started, report.ended), *((run.started, run.ended) for run in report.runs)]
    faults = [fault for run in report.runs for fault in run.faults]
    samples = [sample.at for run in report.runs for probe in run.probes for sample in samples_of(probe)]
    return axis_around(faults, [*samples, *(moment.timestamp() for both in times for moment in both if moment)])


def step_chart(step: DrawnStep, axis: Axis) -> Element:
    """Draw a step as a timeline bar, with the step's faults overlaid on it.

    Any pause before the next step is drawn as a thinner bar.
    """
    run = step.run
    bars = []
    if run.started is None:
        return drawing("not started")
    start = run.started.timestamp()
    end = run.ended.timestamp() if run.ended else axis.latest
    bars.append(box("step", axis, (start, end), 0.06 * HEIGHT, 0.88 * HEIGHT))
    if step.next:
        bars.append(box("pause", axis, (end, step.next.timestamp()), 0.4 * HEIGHT, 0.2 * HEIGHT))
    until = f"to {format_time(run.ended, TimeForm.SECOND, in_table=True)}" if run.ended else "still running"
    pause = f"then a pause until {format_time(step.next, TimeForm.SECOND, in_table=True)}" if step.next else ""
    texts = (f"from {format_time(run.started, TimeForm.SECOND, in_table=True)}", until, *map(lasted, run.faults), pause)
    return drawing("; ".join(filter(None, texts)), *bars, *fault_bars(run.faults, axis))


def day_probes(report: Report) -> Iterator[MeasuredProbe]:
    """Yield each steady-state probe once, with all of its measurements from the game day and its worst result."""
    all_probes = (probe for run in report.runs for probe in run.probes)
    for probes in group_by(all_probes, lambda probe: probe.name).values():
        worst = min(probes, key=lambda probe: WORST.index(probe.result))
        totals = worst.totals if len(probes) == 1 else None
        yield replace(worst, totals=totals, measured=tuple(item for probe in probes for item in probe.measured))


def _pause_end(step: Section, after: Section) -> datetime | None:
    if not (step.ended and after.started):
        return None
    return after.started if (after.started - step.ended).total_seconds() >= SHORTEST_PAUSE else None
