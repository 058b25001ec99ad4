"""Rebuild a fault's timeline from its events in the ledger, which another process may have written."""

from collections.abc import Iterable, Iterator
from typing import cast, get_args

from simian_army.core.events.event import ENDS, AuditEvent, Phase
from simian_army.core.events.payloads.faults import EffectData, EndData, IntentData
from simian_army.core.evidence.pass_criteria import EffectSource, PassCriteria
from simian_army.measuring.timeline import FaultTimeline, Milestone
from simian_army.results.explain.outcomes import fault_id


def read_timeline(intent: AuditEvent, events: Iterable[AuditEvent] = ()) -> FaultTimeline:
    """Return the timeline of the fault with this intent. Other faults' events are ignored."""
    data = IntentData.of(intent)
    source = data.effect_source if data.effect_source in get_args(EffectSource) else "observation"
    timeline = FaultTimeline(
        data.criteria or PassCriteria(allowance=data.allowance),
        cast("EffectSource", source),
        fault_id(intent.run, intent.target),
        intent.at.timestamp(),
        recovery_limit=data.recovery_limit or 0.0,
    )
    for event in events:
        if (event.run, event.target) == (intent.run, intent.target):
            for milestone, at in find_milestones(event):
                timeline = timeline.reach(milestone, at)
    return timeline


def find_milestones(event: AuditEvent) -> Iterator[tuple[Milestone, float]]:
    """Yield what an event shows about its fault's progress, with Unix times."""
    at = event.at.timestamp()
    since = EffectData.of(event).since
    if event.phase is Phase.INJECTED:
        yield "redirecting", since or at
        yield "injected", at
    elif event.phase is Phase.DELAYED or (event.phase is Phase.OBSERVED and since):
        yield "took effect", since or at
    elif event.phase is Phase.OBSERVED:
        yield "observed", at
    elif event.phase in (Phase.RESTORED, Phase.STUCK, *ENDS):
        if not EndData.of(event).reports_recovery:  # a momentary fault has no revert
            yield "reverting", at - (EndData.of(event).took or 0)
        if event.phase is not Phase.RESTORED:
            yield "ended", at
