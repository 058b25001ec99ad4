"""Draw a run's charts: its failed requests, its response times, and the timeline of each pod that changed."""

from collections import Counter
from collections.abc import Sequence
from xml.etree.ElementTree import Element

from simian_army.core.model.kubernetes.pods import PodChange, PodEvent
from simian_army.core.util.grouping import group_by
from simian_army.core.util.times import TimeForm, format_time
from simian_army.report.charts import (
    HEIGHT,
    Axis,
    Plot,
    Scale,
    box,
    curve,
    drawing,
    event_lines,
    limit_line,
    limits_in_sight,
    marked,
    pod_lines,
)
from simian_army.report.model import InjectedFault, MeasuredProbe
from simian_army.results.base.measurements import Sample
from simian_army.results.base.phrases import duration_text
from simian_army.results.base.sent_requests import RequestSecond

_STATE_AFTER = {PodChange.EVICTED: "stopping", PodChange.REPLACEMENT_READY: "ready"}
"""The CSS class of the bar that follows a change. The state after any other change is not drawn."""


def seconds_of(probe: MeasuredProbe) -> list[RequestSecond]:
    """Return the probe's per-second request statistics in chronological order.

    If one second's requests were split between two samples, the list has two entries for that second.
    """
    return sorted((second for item in probe.measured for second in item.requests), key=lambda second: second.at)


def failure_chart(probe: MeasuredProbe, faults: Sequence[InjectedFault], axis: Axis) -> Plot:
    """Draw a bar chart of requests per second, with the failed requests highlighted."""
    sent = Counter[int]()
    failed = Counter[int]()
    for second in seconds_of(probe):
        sent[second.at] += second.sent
        failed[second.at] += second.failed
    most = max(sent.values())
    # In a long run, several seconds share an x coordinate, so identical bars are drawn only once.
    bars = {
        (name, round(axis.place(at)), count): box(name, axis, (at, at + 0.9), HEIGHT - height, height)
        for name, counts in (("sent", sent), ("lost", failed))
        for at, count in counts.items()
        if (height := 0.92 * HEIGHT * count / most)
    }
    label = f"{probe.name} over time: {failed.total()} of {sent.total()} requests failed (baseline period included)"
    chart = drawing(label, *marked(faults, axis), *bars.values(), *pod_lines(faults, axis))
    return Plot(chart, f"{most} requests/s", "0")


def time_chart(probe: MeasuredProbe, faults: Sequence[InjectedFault], axis: Axis) -> Plot:
    """Plot the median and maximum response times at one-second intervals."""
    seconds = [second for second in seconds_of(probe) if second.median is not None]
    limits = [] if probe.measured[-1].high is None else [probe.measured[-1].high]
    times = [second.slowest for second in seconds]
    limits = limits_in_sight(limits, times, "ms")
    scale = Scale.around(times, limits)
    medians = [Sample(second.at + 0.5, second.median, fine=True) for second in seconds]
    slowest = [Sample(second.at + 0.5, second.slowest, fine=True) for second in seconds]
    chart = drawing(
        f"response times of {probe.name}, on a scale from 0 to {scale.highest:g} ms",
        *marked(faults, axis),
        *(limit_line(scale, limit) for limit in limits),
        curve("slowest", slowest, scale, axis),
        curve("median", medians, scale, axis),
        *pod_lines(faults, axis),
    )
    return Plot.of(chart, scale, "ms")


def events_by_pod(faults: Sequence[InjectedFault]) -> dict[str, list[PodEvent]]:
    """Return each pod's events, oldest first."""
    distinct = {event for fault in faults for event in fault.pods}
    ordered = sorted(distinct, key=lambda event: (event.at, event.change))
    return group_by(ordered, lambda event: event.pod)


def pod_text(events: Sequence[PodEvent], injected: float) -> str:
    """Describe a pod's last change, and how long after the injection it came."""
    last = events[-1]
    return f"{last.change.text} after {duration_text(max(0.0, last.at.timestamp() - injected))}"


def pod_chart(events: Sequence[PodEvent], axis: Axis) -> Element:
    """Draw a line at each of a pod's events, and a bar while it was stopping or, as a replacement, ready."""
    ends = [*(event.at.timestamp() for event in events[1:]), axis.end]
    bars = [
        box(_STATE_AFTER[event.change], axis, (event.at.timestamp(), end), 0.2 * HEIGHT, 0.6 * HEIGHT)
        for event, end in zip(events, ends, strict=True)
        if event.change in _STATE_AFTER
    ]
    changes = ", ".join(
        f"{event.change.text} at {format_time(event.at, TimeForm.SECOND, in_table=True)}" for event in events
    )
    return drawing(f"pod {events[0].pod}: {changes}", *bars, *event_lines(events, axis))
