"""Choose the pods that a partial drain evicts, by asking the guards about one workload at a time.

The pods that stay are removed from the blast radius. Every guard then checks the narrowed fault like any other, so a
wrong choice here can only cause a denial.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import ClassVar

from simian_army.core.model.denial_keys import explain
from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.kubernetes.capacity import PREEMPTS
from simian_army.core.model.partial_drains import PartialDrain
from simian_army.core.model.targets import group_label, is_harmed
from simian_army.core.plugins.protocols import Guard, Scene
from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import Value, replace
from simian_army.engine.decisions.guards import ask_guard, denials

PROBES = "probes"
"""The guard that is not asked about single workloads, because it would query monitoring servers each time."""

PREEMPTION = "preemption"
"""The guard that is also asked about all chosen pods together, because their replacements compete for room."""

LISTED = 5
"""The maximum number of workloads that a denial explains."""

SUGGESTION = "the parameter `partial: true` (`--set partial=true`) would leave those pods running"


class EvictionsGuard(Value):
    """Deny a partial drain that would evict nothing."""

    name: ClassVar[str] = "partial"

    def __call__(self, scene: Scene) -> Decision:
        """Count the pods to evict. If there are none, explain why the pods stay."""
        if pods := _pods(scene):
            return Decision(self.name, allowed=True, reason=f"{counted(len(pods), 'pod')} may be evicted")

        reason = "no pod may be evicted, so the fault would test nothing"
        if scene.partial and scene.partial.reasons:
            staying = [f"{name}, {why}" for name, why in scene.partial.reasons.items()]
            reason += f": {join_first(staying, LISTED, '; ')}"
        fix = Fix("other", "choose a node or zone with an opted-in workload that can lose a pod")
        return Decision(self.name, allowed=False, reason=reason, fix=fix)


def choose_evictions(guards: Sequence[Guard], scene: Scene, zones: int) -> Scene:
    """Return the scene of a partial drain, whose blast radius has only the nodes and the pods that the guards allow."""
    cordon = _cordon_only(scene, zones)
    pods = [*_pods(scene), *(scene.partial.staying if scene.partial else ())]
    harmed = sorted(filter(is_harmed, pods), key=lambda pod: (group_label(pod), pod.name))
    workloads = group_by(harmed, group_label)

    trial = _Trial.of(guards, cordon, harmed)
    evicted = list[Target]()
    reasons = dict[str, str]()
    evicted_by_limit = defaultdict[str, list[Target]](list)  # a disruption budget may cover several workloads
    for name, members in workloads.items():
        limits = _limit_names(scene, name)
        sharing = [pod for limit in limits for pod in evicted_by_limit[limit]]
        allowed, objection = trial.allowed_among(members, sharing)
        evicted += allowed
        for limit in limits:
            evicted_by_limit[limit] += allowed
        if objection:
            reasons[name] = f"{counted(len(members) - len(allowed), 'pod')} ({objection})"

    if objection := trial.lack_of_room(evicted):
        preempting = {group_label(pod) for pod in evicted if pod.facts.get(PREEMPTS)}
        evicted = [pod for pod in evicted if group_label(pod) not in preempting]
        reasons |= {name: f"{counted(len(workloads[name]), 'pod')} ({objection})" for name in sorted(preempting)}

    evicted_ids = {pod.id for pod in evicted}
    staying = [pod for pod in pods if pod.id not in evicted_ids]
    partial = PartialDrain(staying, frozenset(pod.scope for pod in pods), zones, reasons)
    return replace(_evicting(cordon, evicted), partial=partial)


def after_evictions(scene: Scene) -> Scene:
    """Return the scene of an active partial drain. It now harms only the replacements that wait for a node."""
    evicted_groups = scene.fault.groups
    staying = [pod for pod in _pods(scene) if pod.facts.get("node")]
    waiting = [pod for pod in _pods(scene) if not pod.facts.get("node") and pod.group in evicted_groups]
    namespaces = {pod.scope for pod in staying} | {group.partition("/")[0] for group in evicted_groups}
    return replace(_evicting(scene, waiting), partial=PartialDrain(staying, frozenset(namespaces)))


def suggest_partial(guards: Sequence[Guard], scene: Scene, decisions: Sequence[Decision]) -> tuple[Decision, ...]:
    """Return the guards' decisions on a full drain, naming ``partial`` in each denial that it would lift."""
    pods = _pods(scene)
    cordon = replace(_evicting(scene, ()), partial=PartialDrain(pods, frozenset(pod.scope for pod in pods)))
    suggested = list[Decision]()
    for guard, decision in zip(guards, decisions, strict=True):
        may_be_about_pods = not (decision.allowed or decision.final or guard.name == PROBES)
        is_lifted = may_be_about_pods and ask_guard(guard, cordon).allowed
        suggested.append(replace(decision, reason=f"{decision.reason}; {SUGGESTION}") if is_lifted else decision)
    return tuple(suggested)


class _Trial(Value):
    """Asks about some of the pods. ``guards`` pairs each guard that objects to any with its decision on the cordon."""

    cordon: Scene
    guards: Sequence[tuple[Guard, Decision]]

    @classmethod
    def of(cls, guards: Sequence[Guard], cordon: Scene, pods: Sequence[Target]) -> _Trial:
        full_drain = _evicting(cordon, pods)
        denying = [guard for guard in guards if guard.name != PROBES and not ask_guard(guard, full_drain).allowed]
        # A missing opt-in explains more than a limit does.
        denying.sort(key=lambda guard: guard.name != "blast-radius")
        decisions = [(guard, ask_guard(guard, cordon)) for guard in denying]
        return cls(cordon, [(guard, decision) for guard, decision in decisions if not decision.final])

    def allowed_among(self, members: Sequence[Target], chosen: Sequence[Target]) -> tuple[Sequence[Target], str]:
        """Return the pods of one workload that may be evicted with ``chosen``, and the first objection to another."""
        if len(members) > 1 and not self._objection([*chosen, *members]):
            return members, ""

        allowed = list[Target]()
        first_objection = ""
        for pod in members:
            if objection := self._objection([*chosen, *allowed, pod]):
                first_objection = first_objection or objection
            else:
                allowed.append(pod)
        return allowed, first_objection

    def lack_of_room(self, pods: Sequence[Target]) -> str:
        """Return the ``preemption`` guard's objection to evicting all these pods, if it has one."""
        scene = _evicting(self.cordon, pods)
        denied = denials([ask_guard(guard, scene) for guard, _ in self.guards if guard.name == PREEMPTION])
        return f"{PREEMPTION}: {explain(denied[0])}" if denied else ""

    def _objection(self, pods: Sequence[Target]) -> str:
        if not all(pod.replaced for pod in pods):
            return "no controller would replace it"
        cordoned = {node.name for node in self.cordon.blast_radius or () if node.facts.get("unschedulable")}
        if any(pod.facts.get("node") in cordoned for pod in pods):
            return "its node is already cordoned"

        scene = _evicting(self.cordon, pods)
        for guard, on_cordon in self.guards:
            decision = ask_guard(guard, scene)
            # A denial of the cordon itself, such as a cooldown, is about these pods only if they need another fix.
            if not decision.allowed and (on_cordon.allowed or decision.fix != on_cordon.fix):
                return f"{decision.guard}: {explain(decision)}"
        return ""


def _limit_names(scene: Scene, workload: str) -> list[str]:
    health = (scene.group_health or {}).get(workload)
    return [floor.name for floor in health.floors] if health else []


def _cordon_only(scene: Scene, zones: int) -> Scene:
    return replace(_evicting(scene, ()), partial=PartialDrain(zones=zones))


def _evicting(scene: Scene, pods: Sequence[Target]) -> Scene:
    nodes = [other for other in scene.blast_radius or () if other.kind != "pod"]
    return replace(scene, blast_radius=(*nodes, *pods))


def _pods(scene: Scene) -> list[Target]:
    return [other for other in scene.blast_radius or () if other.kind == "pod"]
