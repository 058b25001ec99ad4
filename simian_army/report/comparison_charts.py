"""Draw charts that compare metrics between releases, or between affected and unaffected pods or instances."""

from collections.abc import Iterable, Iterator, Sequence
from math import log10
from xml.etree.ElementTree import Element

from simian_army.core.util.values import Value
from simian_army.judge.differences import in_units, margin
from simian_army.judge.losses.totals import Loss
from simian_army.judge.model import Judgement, Metric, MetricResult, Series
from simian_army.judge.words import difference_text, release_text, value_text
from simian_army.report.charts import Axis, Plot, Scale, curve, drawing, limit_line, marked
from simian_army.report.model import InjectedFault
from simian_army.report.words import element
from simian_army.results.base.measurements import Sample

NAMED_RELEASES = 7
"""If a chart has more releases than this, only the first and the last are labelled."""


class Lines(Value):
    """The three time series in a metric's chart: the new release, the old release and the limit. None means no data."""

    new: Series
    old: Series
    limit: Series


class Chart(Value):
    """An SVG chart. ``highest`` and ``lowest`` label the y-axis; ``labels`` run along the x-axis, left to right."""

    svg: Element
    highest: str
    lowest: str
    labels: Sequence[str]


def comparison_axis(judgement: Judgement, faults: Sequence[InjectedFault]) -> Axis | None:
    """Return the time axis for charts that compare the affected and control groups, or None if there is no data.

    The period before the first fault is trimmed so that it takes up at most half of the axis.
    """
    count = max((len(metric.affected) for metric in judgement.metrics), default=0)
    if judgement.start is None or not count:
        return None
    start = judgement.start
    end = judgement.start + count * judgement.every
    injected = min((fault.injected.timestamp() for fault in faults), default=start)
    return Axis(max(start, 2 * injected - end) if start < injected < end else start, end, end)


def metric_charts(
    metric: MetricResult, judgement: Judgement, faults: Sequence[InjectedFault], axis: Axis
) -> Iterator[Plot]:
    """Yield a chart of one metric, with one line for the affected group and one for the control group.

    If there is statistical evidence that the metric got worse, a second chart shows how that evidence changed over
    time.
    """
    groups = {"affected": _series(metric.affected, judgement), "others": _series(metric.unaffected, judgement)}
    scale = Scale.around([sample.value for series in groups.values() for sample in series])
    svg = drawing(
        f"{metric.name} over time: affected vs. unaffected pods or instances",
        *marked(faults, axis),
        *(curve(name, series, scale, axis) for name, series in groups.items()),
    )
    yield Plot.of(svg, scale)
    digits = [None if value is None else log10(max(value, 1.0)) for value in metric.evidence]  # grows exponentially
    evidence = _series(digits, judgement)
    if any(digits):
        enough = [log10(judgement.threshold)] if metric.role == "guard" and judgement.threshold > 1 else []
        scale = Scale.around([sample.value for sample in evidence], enough)
        svg = drawing(
            f"statistical evidence of a regression in {metric.name} over time",
            *marked(faults, axis),
            *(limit_line(scale, limit) for limit in enough),
            curve("evidence", evidence, scale, axis),
        )
        yield Plot(svg, f"evidence 10^{scale.highest:.1f}", "1")


def release_chart(name: str, lines: Lines, labels: Sequence[str]) -> Chart:
    """Draw one metric over time, with separate lines for the new release, the old release and the limit."""
    curves = {"limit": lines.limit, "others": lines.old, "affected": lines.new}
    scale = _close_scale(value for series in curves.values() for value in series)
    axis = Axis(-0.5, len(lines.new) - 0.5, 0.0)
    shapes = (curve(line, _numbered(series), scale, axis) for line, series in curves.items() if series)
    svg = drawing(f"{name} over time, for the new and old releases", *shapes)
    return Chart(svg, value_text(scale.highest), value_text(scale.lowest), labels)


def loss_chart(metric: Metric, loss: Loss) -> Chart:
    """Plot a metric's total change over successive releases, with its confidence interval and the allowed limit.

    A dot marks the release at which the total exceeded the limit.
    """
    unchanged = in_units(metric, 0.0)
    limit = in_units(metric, margin(metric))
    names = [loss.since, *(point.release for point in loss.line)]
    values = [unchanged, *(point.difference for point in loss.line)]
    upper = [(number, point.high) for number, point in enumerate(loss.line, 1)]
    lower = [(number, point.low) for number, point in enumerate(loss.line, 1)]
    outline = [(0, unchanged), *upper, *reversed(lower)]
    scale = _close_scale([limit, *(value for _, value in outline)])
    room = len(loss.line) * 0.02
    axis = Axis(-room, len(loss.line) + room, 0.0)

    def places(points: Iterable[tuple[int, float]]) -> list[str]:
        return [f"{axis.place(number)} {scale.place(value)}" for number, value in points]

    past = places((number, value) for number, value in enumerate(values) if names[number] == loss.past_since)
    labels = [*map(release_text, names if len(names) <= NAMED_RELEASES else [names[0], names[-1]])]
    svg = drawing(
        f"cumulative change in {loss.name} across releases, from {labels[0]} to {labels[-1]}",
        element("path", class_="interval", d=f"M{'L'.join(places(outline))}Z"),
        limit_line(scale, limit),
        curve("values", _numbered(values), scale, axis),
        *(element("path", class_="bad", d=f"M{place}h0") for place in past),
    )
    return Chart(svg, difference_text(metric, scale.highest), difference_text(metric, scale.lowest), labels)


def _close_scale(values: Iterable[float | None]) -> Scale:
    """Return a scale that fits the values tightly. A scale that included 0 would hide a change of a few percent."""
    numbers = [value for value in values if value is not None]
    return Scale(min(numbers), max(numbers)) if len({*numbers}) > 1 else Scale.around(numbers)


def _numbered(values: Series) -> list[Sample]:
    return [Sample(number, value, fine=None if value is None else True) for number, value in enumerate(values)]


def _series(values: Sequence[float | None], judgement: Judgement) -> list[Sample]:
    """Convert a comparison's values to samples, each timestamped at the middle of its interval."""
    start = (judgement.start or 0.0) + judgement.every / 2
    return [
        Sample(start + number * judgement.every, value, fine=None if value is None else True)
        for number, value in enumerate(values)
    ]
