"""Draw probe measurements and fault durations as SVG on a shared time axis.

The charts contain no text, so they can be stretched to any width. Each has an accessible label that describes it.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import batched, pairwise
from xml.etree.ElementTree import Element

from simian_army.core.model.kubernetes.pods import PodEvent
from simian_army.core.util.text import decimal_text
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value, replace
from simian_army.report.model import InjectedFault, MeasuredProbe
from simian_army.report.words import element, samples_of
from simian_army.results.base.measurements import STAGES, Sample, values_in
from simian_army.results.base.phrases import duration_text

WIDTH = 1000
HEIGHT = 100
MOST_POINTS = 400
"""The maximum number of samples to draw. Longer series are downsampled, preserving peaks and dips."""

FARTHEST_LIMIT = 3
"""How many times the slowest response a limit may be, and still be drawn. The data keeps a third of the height."""


class Axis(Value):
    """A chart's time range, in Unix seconds. Anything that is still in progress is drawn up to ``latest``."""

    start: float
    end: float
    latest: float

    def share(self, moment: float) -> float:
        """Return the position of ``moment`` on the axis, from 0 at the start to 1 at the end."""
        return (moment - self.start) / self.seconds

    def place(self, moment: float) -> float:
        """Return the x coordinate of ``moment`` in SVG units."""
        return round(self.share(moment) * WIDTH, 1)

    @property
    def seconds(self) -> float:
        """The length of the time range in seconds."""
        return self.end - self.start

    def labels(self) -> list[str]:
        """Return labels for the start, middle and end of the axis.

        The labels include the date if the axis spans several days.
        """
        is_one_day = format_time(self.start, TimeForm.DATE) == format_time(self.end, TimeForm.DATE)
        form = TimeForm.SECOND if is_one_day else TimeForm.DATE_MINUTE
        labels = [format_time(moment, form, in_table=True) for moment in (self.start, self.start + self.seconds / 2)]
        return [*labels, format_time(self.end, form)]


class Scale(Value):
    """The range of values on a chart's y-axis."""

    lowest: float
    highest: float

    @classmethod
    def around(cls, values: Iterable[float | None], limits: Sequence[float] = ()) -> Scale:
        """Return the smallest scale that includes 0, all values and all limits."""
        numbers = [0.0, *limits, *(value for value in values if value is not None)]
        return cls(min(numbers), max(numbers) if any(numbers) else 1.0)

    def place(self, value: float | None) -> float:
        """Return the y coordinate of a value in SVG units. None is placed in the middle of the chart."""
        share = 0.5 if value is None else (value - self.lowest) / ((self.highest - self.lowest) or 1.0)
        return round(HEIGHT * (0.92 - 0.84 * share), 1)


class Plot(Value):
    """A chart. ``top`` and ``bottom`` label the ends of its y-axis, and are empty if there is no data."""

    svg: Element
    top: str = ""
    bottom: str = ""

    @classmethod
    def of(cls, svg: Element, scale: Scale, unit: str = "") -> Plot:
        """Return a plot whose y-axis is labelled with the highest and lowest values of ``scale``."""
        return cls(svg, number_text(scale.highest, unit), number_text(scale.lowest, unit))


def number_text(value: float, unit: str) -> str:
    """Format a value with three significant digits, followed by its unit."""
    return f"{decimal_text(value, 3)} {unit}".strip()


def limits_in_sight(limits: Iterable[float], values: Iterable[float | None], unit: str) -> list[float]:
    """Return the limits to draw. One that is far above the response times, such as a timeout, would flatten them."""
    slowest = max((value for value in values if value is not None), default=0.0)
    is_scaled_to_data = unit == "ms" and slowest > 0
    return [limit for limit in limits if not is_scaled_to_data or limit <= FARTHEST_LIMIT * slowest]


def axis_of(faults: Sequence[InjectedFault], probes: Sequence[MeasuredProbe]) -> Axis:
    """Return a time axis that covers all of the faults and probe samples, with a margin at both ends."""
    measured = [item for probe in probes for item in probe.measured]
    seconds = [second.at for item in measured for second in item.requests]
    return axis_around(faults, [*seconds, *(sample.at for item in measured for sample in item.samples)])


def axis_around(faults: Sequence[InjectedFault], moments: Iterable[float]) -> Axis:
    """Return a time axis that spans the faults, their planned end times and the timestamps in ``moments``.

    A small margin is added on each side.
    """
    known = [*moments, *(moment for fault in faults for moment in _span(fault))]
    known += [event.at.timestamp() for fault in faults for event in fault.pods]
    start = min(known)
    latest = max(known)
    end = max([latest, *map(_planned_end, faults)])
    room = max(end - start, 1.0) * 0.03
    return Axis(start - room, end + room, latest)


def fault_chart(faults: Sequence[InjectedFault], axis: Axis) -> Element:
    """Draw a bar for each fault, followed by its recovery period in another color."""
    return drawing("; ".join(map(lasted, faults)), *fault_bars(faults, axis), *pod_lines(faults, axis))


def fault_bars(faults: Sequence[InjectedFault], axis: Axis) -> Iterator[Element]:
    """Yield a row of SVG bars for each fault, showing when it was active and how long the recovery took.

    If a fault has not reached its planned end, another bar shows the planned duration.
    """
    size = HEIGHT / (len(faults) or 1)
    for number, fault in enumerate(faults):
        injected, ended, recovered = _span(fault, axis.latest)
        top = number * size + size * 0.15
        height = size * 0.7
        if _planned_end(fault) > ended:
            yield box("planned", axis, (injected, _planned_end(fault)), top, height)
        if recovered > ended:
            yield box("recovery", axis, (ended, recovered), top, height)
        if fault.delayed or fault.has_restarts:
            yield box("proxied", axis, (injected, ended), top, height)
        if active := _active_span(fault, axis.latest):
            yield box("fault", axis, active, top, height)


def probe_chart(probe: MeasuredProbe, faults: Sequence[InjectedFault], axis: Axis) -> Plot:
    """Draw a probe's values as a line, its failed and missing samples as dots, and its limits as dashed lines.

    The periods in which faults were active are shaded in the background.
    """
    samples = plotted_samples(probe)
    limits = [limit for limit in (probe.measured[-1].low, probe.measured[-1].high) if limit is not None]
    values = [sample.value for sample in samples]
    limits = limits_in_sight(limits, values, probe.measured[-1].unit)
    scale = Scale.around(values, limits)
    points = [(axis.place(sample.at), scale.place(sample.value), sample) for sample in _thinned(samples)]
    svg = drawing(
        f"{probe.name} over time: {_bad_times(samples)}",
        *marked(faults, axis),
        *(limit_line(scale, limit) for limit in limits),
        element("path", class_="values", d=" ".join(_line(points))),
        *(
            element("path", class_="bad" if sample.fine is False else "missing", d=f"M{x} {y}h0")
            for x, y, sample in points
            if not sample.fine
        ),
    )
    has_values = any(sample.value is not None for sample in samples)
    return Plot.of(svg, scale, probe.measured[-1].unit) if has_values else Plot(svg)


def plotted_samples(probe: MeasuredProbe) -> list[Sample]:
    """Return a probe's samples in order. A failed one has its slowest response, because its median may look healthy."""
    seconds = sorted((second for item in probe.measured for second in item.requests), key=lambda second: second.at)
    starts = [second.at for second in seconds]
    plotted = []
    first = 0
    for sample in samples_of(probe):
        last = bisect_right(starts, sample.at)
        times = [second.slowest for second in seconds[max(0, first - 1) : last] if second.slowest is not None]
        plotted.append(replace(sample, value=max(times)) if sample.fine is False and times else sample)
        first = last
    return plotted


def curve(name: str, samples: Sequence[Sample], scale: Scale, axis: Axis) -> Element:
    """Draw samples as a line with the CSS class ``name``, omitting those from before the start of the axis."""
    points = [(axis.place(each.at), scale.place(each.value), each) for each in samples if each.at >= axis.start]
    return element("path", class_=name, d=" ".join(_line(points)))


def marked(faults: Sequence[InjectedFault], axis: Axis) -> Iterator[Element]:
    """Yield a full-height rectangle for each fault, to shade the period in which it was active."""
    spans = (_active_span(fault, axis.latest) for fault in faults)
    return (box("fault", axis, span, 0, HEIGHT) for span in spans if span)


def pod_lines(faults: Sequence[InjectedFault], axis: Axis) -> Iterator[Element]:
    """Draw a vertical line at each pod event."""
    return event_lines([event for fault in faults for event in fault.pods], axis)


def event_lines(events: Iterable[PodEvent], axis: Axis) -> Iterator[Element]:
    """Draw a vertical line at each of these events, leaving out those that would coincide."""
    places = dict.fromkeys((event.change, axis.place(event.at.timestamp())) for event in events)
    return (element("path", class_=str(change), d=f"M{x} 0V{HEIGHT}") for change, x in places)


def limit_line(scale: Scale, value: float) -> Element:
    """Draw a limit as a horizontal line across the whole chart."""
    return element("path", class_="limit", d=f"M0 {scale.place(value)}H{WIDTH}")


def _bad_times(samples: Sequence[Sample]) -> str:
    """Describe when the probe failed or had no result, for use as the chart's alternative text."""
    parts = []
    for word, fine in (("failed", False), ("missing", None)):
        if moments := [format_time(each.at, TimeForm.SECOND, in_table=True) for each in samples if each.fine is fine]:
            times = f"from {moments[0]} to {moments[-1]}" if len(moments) > 1 else f"at {moments[0]}"
            parts.append(f"{len(moments)} of {len(samples)} samples {word}, {times}")
    return "; ".join(parts) or "all samples passed"


def values_in_words(probe: MeasuredProbe) -> str:
    """Describe a probe's values before, during and after the fault, and its expected range."""
    measured = {item.stage for item in probe.measured}
    values = ", ".join(f"{values_in(probe.measured, stage)} {stage}" for stage in STAGES if stage in measured)
    limit = probe.measured[-1].limit
    return f"{values} the fault. Expected: {limit}" if limit else f"{values} the fault"


def _line(points: Sequence[tuple[float, float, Sample]]) -> Iterator[str]:
    """Yield the SVG path commands for a line, with gaps where a result is missing or samples are far apart."""
    is_drawing = False
    steps = sorted(right[0] - left[0] for left, right in pairwise(points))
    widest = 10 * steps[len(steps) // 2] if steps else 0.0
    latest = 0.0
    for x, y, sample in points:
        is_drawing = is_drawing and x - latest <= widest
        latest = x
        if sample.fine is None:
            is_drawing = False
            continue
        yield f"L{x} {y}" if is_drawing else f"M{x} {y}h0"
        is_drawing = True


def _thinned(samples: Sequence[Sample]) -> Iterator[Sample]:
    """Downsample a long series for drawing, keeping each interval's extremes and its first failed or missing sample."""
    size = -(-len(samples) // (MOST_POINTS // 2))
    if size <= 2:
        yield from samples
        return
    for part in batched(samples, size, strict=False):
        ends = {id(each) for each in (min(part, key=_value), max(part, key=_value))}
        bad = next((sample for sample in part if not sample.fine), None)
        yield from (sample for sample in part if id(sample) in ends or sample is bad)


def _value(sample: Sample) -> float:
    return sample.value or 0.0


def _span(fault: InjectedFault, latest: float = 0.0) -> tuple[float, float, float]:
    """Return the Unix times of a fault's injection, its end, and the end of its recovery period.

    A fault that is still active is treated as ending at ``latest``.
    """
    injected = fault.injected.timestamp()
    if not fault.is_held:
        until = fault.judged or fault.ended or fault.injected
        return injected, injected, until.timestamp()
    ended = fault.ended.timestamp() if fault.ended else max(injected, latest)
    return injected, ended, ended + (fault.recovery_seconds or 0.0 if fault.end == "reverted" else 0.0)


def _active_span(fault: InjectedFault, latest: float) -> tuple[float, float] | None:
    """Return when a fault took effect and when it stopped, or None for a delay that has not begun."""
    if fault.has_restarts and not fault.delayed:
        return None
    injected, ended, _ = _span(fault, latest)
    start = fault.delayed.timestamp() if fault.delayed else injected
    return start, fault.restored.timestamp() if fault.restored else ended


def _planned_end(fault: InjectedFault) -> float:
    """Return the fault's planned end time if it ended early or is still active, otherwise its actual end time."""
    return fault.planned_end.timestamp() if fault.planned_end and fault.is_cut_short else _span(fault)[1]


def lasted(fault: InjectedFault) -> str:
    """Return the alt text for a fault's bar in a chart. The text states when the fault was active."""
    began = f"{fault.kind} on {fault.target}, {format_time(fault.injected, TimeForm.SECOND, in_table=True)}"
    if not fault.is_held:
        seconds = fault.recovery_seconds
        recovered = "no recovery observed" if seconds is None else f"recovered after {duration_text(seconds)}"
        return f"{began}, {recovered}"
    end = f" to {format_time(fault.ended, TimeForm.SECOND, in_table=True)}" if fault.ended else ", still active"
    planned = (
        f", planned until {format_time(fault.planned_end, TimeForm.SECOND, in_table=True)}"
        if fault.planned_end and _planned_end(fault) > _span(fault)[1]
        else ""
    )
    return f"{began}{end}{planned}"


def box(name: str, axis: Axis, times: tuple[float, float], top: float, height: float) -> Element:
    """Draw a rectangle with the CSS class ``name`` that spans the two ``times``."""
    left, right = (axis.place(moment) for moment in times)
    width = max(right - left, 3.0)  # keep even the shortest fault visible
    return element("rect", class_=name, x=left, y=round(top, 1), width=round(width, 1), height=round(height, 1))


def drawing(label: str, *shapes: Element) -> Element:
    """Wrap shapes in an SVG element, with ``label`` as its description for screen readers."""
    view = f"0 0 {WIDTH} {HEIGHT}"
    return element("svg", *shapes, viewBox=view, preserveAspectRatio="none", role="img", aria_label=label)
