"""Lay out a game day's steps on one timeline: past steps as recorded in the ledger, and future steps as planned.

Recoveries and manual confirmations take an unpredictable time, so planned steps are placed as if recoveries were
instant, and a wait for confirmation is drawn with an arbitrary width. The axis shows no times after such a wait.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import zip_longest
from math import ceil
from xml.etree.ElementTree import Element

from simian_army.console.game_day.headline import COMING, RUNNING, WAITING, Headline, activity, result_headline
from simian_army.console.game_day.shown_day import ShownDay
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.game_days import GameDayData, PlannedStep, WaitData
from simian_army.core.util.text import join_first, span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.report.charts import HEIGHT, Axis, axis_around, box, drawing, fault_bars
from simian_army.report.model import InjectedFault
from simian_army.report.words import element
from simian_army.results.base.result import REFUSED, sentence
from simian_army.results.runs.game_day_progress import DAY_ENDED, FOR_TIME, STEP_STARTED, WAITS, StepProgress
from simian_army.results.runs.view import RunStage

# The kinds of timeline segment, which are also their CSS classes.
#
# ``WAITED`` is time already spent waiting for a user. ``OPEN_END`` is a future wait of unknown length.
STEP = "step"
PLANNED = "planned"
PAUSE = "pause"
WAITED = "waited"
OPEN_END = "open-end"

OPEN_END_SHARE = 0.12
"""The width of an open-ended wait on the timeline, as a fraction of the game day's known duration."""

TICKS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200)
"""The possible intervals between axis ticks, in seconds."""

MOST_TICKS = 8


class Stretch(Value):
    """A segment of one step's row in the timeline. ``start`` and ``end`` are Unix times in seconds.

    A wait between two steps is shown in the row of the later step.
    """

    number: int
    kind: str
    start: float
    end: float


class Tick(Value):
    """A tick mark on the time axis.

    ``percent`` is its distance from the left edge, as a percentage of the axis width. Minor ticks are hidden on narrow
    screens.
    """

    percent: float
    label: str
    is_minor: bool


class Row(Value):
    """One step's row in the timeline: its name, action, current state and chart."""

    number: int
    name: str
    what: str
    state: Headline
    chart: Element


class TimeLine(Value):
    """A game day's timeline.

    ``now`` is where to draw the current time, from 0 (left edge) to 100 (right edge). It is None unless the game day is
    running.
    """

    axis: Axis
    rows: Sequence[Row]
    ticks: Sequence[Tick]
    now: float | None


def time_line_of(shown: ShownDay) -> TimeLine:
    """Lay out and draw the timeline of a game day's steps."""
    latest = shown.latest.timestamp()
    start = shown.events[0].at.timestamp()
    known = max([latest, *(stretch.end for stretch in _planned(shown, 0.0))]) - start
    stretches = [*_steps(shown), *_waits(shown), *_planned(shown, max(known, 10.0) * OPEN_END_SHARE)]
    faults = [fault for found in shown.faults.values() for fault in found]
    around = axis_around(faults, [start, latest, *(stretch.end for stretch in stretches)])
    axis = Axis(around.start, around.end, latest)
    rows = [
        _row(shown, number, [stretch for stretch in stretches if stretch.number == number], axis)
        for number in range(1, len(shown.progress.planned) + 1)
    ]
    timed_until = min((stretch.start for stretch in stretches if stretch.kind == OPEN_END), default=axis.end)
    now = _percent(axis, latest) if shown.is_live else None
    return TimeLine(axis, rows, list(_ticks(shown, axis, timed_until)), now)


# --- timeline segments


def _steps(shown: ShownDay) -> Iterator[Stretch]:
    """Yield a timeline segment for each attempt at each step."""
    for number, step in shown.progress.steps.items():
        for each in step.tries:
            if each.started:
                yield Stretch(number, STEP, each.started.timestamp(), (each.ended or shown.latest).timestamp())


def _waits(shown: ShownDay) -> Iterator[Stretch]:
    """Yield a timeline segment for each past or current wait between steps."""
    kinds = (WAITS, STEP_STARTED, DAY_ENDED)
    events = [event for event in shown.events if event.phase is Phase.GAMEDAY and GameDayData.of(event).what in kinds]
    for event, following in zip_longest(events, events[1:]):
        if (wait := WaitData.of(event)).what == WAITS:
            kind = PAUSE if wait.waits_for == FOR_TIME else WAITED
            end = following.at if following else shown.latest
            coming = GameDayData.of(following).number if following else shown.progress.next_step  # a halt may change it
            yield Stretch(coming or wait.number, kind, event.at.timestamp(), end.timestamp())


def _planned(shown: ShownDay, open_end: float) -> Iterator[Stretch]:
    """Yield timeline segments for the upcoming steps and the waits before them.

    A wait for confirmation has no known end, so it is drawn as if it lasted ``open_end`` seconds.
    """
    day = shown.progress
    if not shown.is_live or day.stopped:
        return
    moment = shown.latest.timestamp()
    current = day.steps.get(day.current)
    if current and current.is_running:
        planned = day.planned[current.number - 1]
        faults = shown.faults.get(current.run, ())
        ends = [fault.planned_end.timestamp() for fault in faults if fault.planned_end]
        if not (faults or current.all_injected):
            ends = [moment + _hold(planned)]
            yield Stretch(current.number, PLANNED, moment, *ends)
        moment = moment if planned.overlap else max([moment, *ends])
    for number in filter(day.is_coming, range(1, len(day.planned) + 1)):
        pause = _pause_before(shown, number)
        start = moment + (open_end if pause is None else pause)
        if start > moment:
            yield Stretch(number, OPEN_END if pause is None else PAUSE, moment, start)
        planned = day.planned[number - 1]
        yield Stretch(number, PLANNED, start, start + _hold(planned))
        moment = start if planned.overlap else start + _hold(planned)


def _pause_before(shown: ShownDay, number: int) -> float | None:
    """Return the seconds left to wait before a step starts, or None if it waits for a person's confirmation."""
    day = shown.progress
    if day.dry_run or (number == day.next_step and day.is_released):
        return 0.0
    if number == day.next_step and day.held_because:
        return None
    if number == day.next_step and day.wait:
        return max(0.0, (day.wait.until - shown.latest).total_seconds()) if day.wait.what == FOR_TIME else None
    if number == 1 or not (day.step(number - 1).started or day.is_coming(number - 1)):
        return 0.0
    before = day.planned[number - 2]
    return None if before.ask else before.pause


def _hold(planned: PlannedStep) -> float:
    return 0.0 if planned.expect == REFUSED else planned.hold


def _ticks(shown: ShownDay, axis: Axis, until: float) -> Iterator[Tick]:
    """Yield evenly spaced axis ticks up to ``until``, aligned to the clock in the configured time zone."""
    least = axis.seconds / MOST_TICKS
    every = next((seconds for seconds in TICKS if seconds >= least), ceil(least / 86400) * 86400)
    offset = (shown.latest.astimezone(shown.zone).utcoffset() or timedelta(0)).total_seconds()
    form = TimeForm.SECOND if every < 60 else TimeForm.MINUTE if axis.seconds < 86400 else TimeForm.DATE_MINUTE
    for count in range(ceil((axis.start + offset) / every), ceil((until + offset) / every)):
        moment = count * every - offset
        label = format_time(moment, form, zone=shown.zone, in_table=True)
        yield Tick(_percent(axis, moment), label, is_minor=bool(count % 2))


def _percent(axis: Axis, moment: float) -> float:
    return round(100 * axis.share(moment), 1)


# --- the text and chart of one step


def _row(shown: ShownDay, number: int, stretches: Sequence[Stretch], axis: Axis) -> Row:
    planned = shown.progress.planned[number - 1]
    step = shown.progress.step(number)
    runs = [shown.faults.get(run, ()) for each in step.tries for run in each.runs]
    shapes = [_shape(stretch, axis) for stretch in stretches]
    for faults in runs:
        shapes += fault_bars(faults, axis)
        shapes += [_dot("once", axis, fault.injected.timestamp()) for fault in faults if not fault.is_held]
    parts = [
        *((stretch.start, _stretch_text(shown, stretch)) for stretch in stretches),
        *((fault.injected.timestamp(), _fault_text(shown, fault)) for faults in runs for fault in faults),
    ]
    label = "; ".join(text for _, text in sorted(parts, key=lambda part: part[0])) or "not run"
    what = planned.what
    name = planned.name or what or f"Step {number}"
    what = join_first([f"{fault.kind} on {fault.target}" for fault in shown.faults.get(step.run, ())], 2) or what
    chart = drawing(f"Step {number}: {label}", *shapes)
    return Row(number, name, "" if name == what else what, _state(shown, step), chart)


def _state(shown: ShownDay, step: StepProgress) -> Headline:
    day = shown.progress
    view = shown.steps.get(step.number)
    if view and (step.state or view.events):
        if view.result:
            return result_headline(view.result)
        return Headline(RUNNING, view.label.capitalize(), activity(shown, step))
    if step.started and shown.is_live:
        return Headline(RUNNING, RunStage.RUNNING.capitalize(), "No fault has been injected yet.")
    if step.started:
        return Headline("inconclusive", "Interrupted", "No result was recorded for this step.")
    if not shown.is_live or day.stopped:
        return Headline("skipped", "Not started", "")
    is_next = step.number == day.next_step
    return Headline(WAITING if is_next and day.wait else COMING, "Next" if is_next else "Planned", _plan(shown, step))


def _plan(shown: ShownDay, step: StepProgress) -> str:
    planned = shown.progress.planned[step.number - 1]
    pause = _pause_before(shown, step.number)
    parts = {
        "after confirmation": pause is None,
        f"after a pause of {span(timedelta(seconds=ceil(pause or 0)))}": pause,
        f"held for {span(timedelta(seconds=_hold(planned)))}": _hold(planned),
        "expected to be denied": planned.expect == REFUSED,
        "overlaps with the next step": planned.overlap and step.number < len(shown.progress.planned),
    }
    return sentence("; ".join(text for text, applies in parts.items() if applies))


def _shape(stretch: Stretch, axis: Axis) -> Element:
    if stretch.kind == PLANNED and stretch.start == stretch.end:
        return _dot("planned-once", axis, stretch.start)
    if stretch.kind in (STEP, PLANNED):
        share = 0.9 if stretch.kind == STEP else 0.7
        return box(stretch.kind, axis, (stretch.start, stretch.end), HEIGHT * (1 - share) / 2, HEIGHT * share)
    left = axis.place(stretch.start)
    right = axis.place(stretch.end)
    return element("path", class_=stretch.kind, d=f"M{left} {HEIGHT / 2}H{right}")


def _dot(name: str, axis: Axis, moment: float) -> Element:
    return element("path", class_=name, d=f"M{axis.place(moment)} {HEIGHT / 2}h0")


def _stretch_text(shown: ShownDay, stretch: Stretch) -> str:
    if stretch.kind == OPEN_END:
        return "waiting for confirmation (duration unknown)"
    if stretch.start >= shown.latest.timestamp() and shown.is_live:
        length = span(timedelta(seconds=ceil(stretch.end - stretch.start)))
        planned = "a pause" if stretch.kind == PAUSE else "its fault"
        return f"planned: {planned} for {length}" if stretch.end > stretch.start else "planned"
    start, end = (shown.time(datetime.fromtimestamp(moment, shown.zone)) for moment in (stretch.start, stretch.end))
    name = {STEP: "ran", PAUSE: "a pause", WAITED: "waited for confirmation"}[stretch.kind]
    return f"{name} from {start} to {'now' if shown.is_live and stretch.end == shown.latest.timestamp() else end}"


def _fault_text(shown: ShownDay, fault: InjectedFault) -> str:
    text = f"{fault.kind} on {fault.target} at {shown.time(fault.injected)}"
    if fault.is_held and fault.ended:
        return f"{text}, until {shown.time(fault.ended)}"
    return f"{text}, planned until {shown.time(fault.planned_end)}" if fault.planned_end else text
