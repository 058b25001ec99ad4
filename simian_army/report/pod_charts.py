"""Draw the timeline of each pod that changed during a run."""

from __future__ import annotations

from collections.abc import Sequence
from xml.etree.ElementTree import Element

from simian_army.core.grouping import group_by
from simian_army.core.kubernetes.pods import PodChange, PodEvent
from simian_army.report.charts import HEIGHT, Axis, box, drawing, event_lines
from simian_army.report.model import InjectedFault
from simian_army.results.phrases import duration_text

_STATE_AFTER = {PodChange.EVICTED: "stopping", PodChange.REPLACEMENT_READY: "ready"}
"""The CSS class of the bar that follows a change. The state after any other change is not drawn."""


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
    changes = ", ".join(f"{event.change.text} at {event.at:%H:%M:%S}" for event in events)
    return drawing(f"pod {events[0].pod}: {changes}", *bars, *event_lines(events, axis))
