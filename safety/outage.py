"""The ``outage`` guard: a workload loses all its pods only for a journey, and while nothing else disturbs that."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from msgspec import field

from simian_army.core.events.attempts import Attempt
from simian_army.core.model.entities import Decision, Fix
from simian_army.core.model.journeys import JourneyReach
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import group_label
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.safety.blast_radius import harmed_targets
from simian_army.safety.quorum import Refusal

_WAIT = Fix("wait", "wait until the other fault has its result")


class OutageGuard(Value):
    """Deny faults that take a whole service away unless a journey allows it, or that would overlap such an outage.

    The ``quorum`` and ``budget`` guards rely on this one when they lift their limits for that fault.
    ``are_outages`` maps each fault kind to whether it takes a whole workload away.
    """

    name: ClassVar[str] = "outage"
    setting: ClassVar[str] = "journeys"
    tenant_text: ClassVar[str] = "no journey allowed the outage, or it would have overlapped another fault"
    faults_only: ClassVar[bool] = True
    when_recorded: ClassVar[bool] = True
    are_outages: Mapping[str, bool] = field(default_factory=dict)

    def __call__(self, scene: Scene) -> Decision:
        """Return a denial with the first obstacle, if there is one."""
        refusals = [*_journey_refusals(scene), *_consent_refusals(scene)] if scene.is_outage else []
        refusals += self._overlaps(scene)
        if refusals:
            first = refusals[0]
            return Decision(self.name, allowed=False, reason=first.reason, fix=first.fix, code=first.code)
        reason = "a journey allows it" if scene.is_outage else "no outage of a whole service overlaps this fault"
        return Decision(self.name, allowed=True, reason=reason)

    def _overlaps(self, scene: Scene) -> Iterator[Refusal]:
        """Yield a refusal for each unfinished fault if either is an outage whose journeys cover the other."""
        if not scene.journeys:
            return
        own = set(map(group_label, harmed_targets(scene)))
        guarded = _covered_with(scene.journeys, scene.fault.target.group) if scene.is_outage else set()
        for other in (attempt for attempt in scene.recent if _is_unfinished(attempt, scene)):
            shared = guarded.intersection((other.group or other.name, *other.groups))
            if self.are_outages.get(other.kind):
                is_in_doubt = any(reach.gaps for reach in scene.journeys)
                shared |= own if is_in_doubt else own & _covered_with(scene.journeys, other.group)
            if shared:
                rule = "the outage of a whole service never overlaps another fault on its journey"
                yield Refusal(f"{other.kind} on {other.name} is not over, and {rule}", _WAIT, Code.UNSETTLED)


def _journey_refusals(scene: Scene) -> Iterator[Refusal]:
    """Yield a refusal for each journey that requires the target, or might."""
    workload = scene.fault.target.group
    for reach in scene.journeys:
        name = reach.journey.name
        if reach.requires(workload):
            yield Refusal(f"the journey {name} requires {workload}", Fix("other", "choose another target"))
        elif reach.gaps:
            yield Refusal(f"it is unknown what the journey {name} covers: could not read {reach.gaps[0]}", _to_check())
        elif reach.unknown and workload in reach.covered:
            yield Refusal(f"the journey {name} has an unknown name: {next(iter(reach.unknown.values()))}", _to_check())


def _consent_refusals(scene: Scene) -> Iterator[Refusal]:
    """Yield a refusal unless a journey that allows outages would measure this one."""
    workload = scene.fault.target.group
    covering = _covering(scene.journeys, workload)
    allowing = [reach for reach in covering if reach.journey.outages]
    if not covering:
        fix = Fix("setting", "add a journey with `outages: true` that calls it, or lists it as `optional`", "journeys")
        yield Refusal(f"no journey covers {workload}, so nothing would show whether users need it", fix)
    elif not allowing:
        key = f"journeys.{covering[0].journey.name}.outages"
        fix = Fix("setting", f"set {key}: true", key, "true")
        yield Refusal(f"no journey that covers {workload} allows outages", fix)
    elif not any(reach.url for reach in allowing):
        reason = f"the journey {allowing[0].journey.name} cannot run here: {allowing[0].obstacle}"
        yield Refusal(reason, _to_check())
    if not scene.measures.includes_callers:
        fix = Fix("other", "omit --no-measure and `traffic: false`, and leave a monkey's `callers` on")
        yield Refusal("measuring is off, so nothing would end the outage when users notice it", fix)


def _to_check() -> Fix:
    return Fix("command", "check the journeys", value=simian("check"))


def _is_unfinished(attempt: Attempt, scene: Scene) -> bool:
    return (attempt.open or attempt.awaits_verdict(scene.now)) and not attempt.is_test


def _covering(journeys: Sequence[JourneyReach], workload: str) -> list[JourneyReach]:
    return [reach for reach in journeys if workload in reach.covered]


def _covered_with(journeys: Sequence[JourneyReach], workload: str) -> set[str]:
    """Return the workloads of all journeys that cover this one."""
    return set[str]().union(*(reach.covered for reach in _covering(journeys, workload)))
