"""The ``preemption`` guard: the replacements of evicted pods must not displace pods that have not opted in."""

from collections.abc import Iterator, Sequence
from typing import ClassVar

from simian_army.core.model.entities import Decision, Fix, Target
from simian_army.core.model.kubernetes.capacity import (
    DEMAND,
    HIDDEN_POD,
    PREEMPTS,
    TEMPLATE_REQUESTS,
    Replacements,
    without_pods,
)
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.workloads.placement import find_victims
from simian_army.safety.blast_radius import BlastRadiusGuard
from simian_army.safety.quorum import goes

ADD_CAPACITY = Fix("other", "add capacity to the cluster, or ask the owners of the lower-priority pods to opt in")
GRANT_READS = Fix("other", "upgrade the chart, or apply the output of `simian rbac`, so that all pods can be listed")


class PreemptionGuard(Value):
    """Deny faults whose replacement pods could preempt a pod that has not opted in.

    ``blast_radius`` decides which pods have opted in. If ``needs_loads`` is False, a fault on a pod or workload is
    allowed unchecked where the pods of other namespaces may not be listed.
    """

    name: ClassVar[str] = "preemption"
    tenant_text: ClassVar[str] = "a replacement pod could have preempted a pod that has not opted in"
    blast_radius: BlastRadiusGuard = BlastRadiusGuard()
    needs_loads: bool = False

    def __call__(self, scene: Scene) -> Decision:
        """Check that no replacement would fit only in the room of a lower-priority pod that has not opted in."""
        replacements = scene.replacements
        if replacements and replacements.gap and self.needs_loads:
            reason = f"cannot check whether a replacement would preempt another pod: {replacements.gap}"
            return Decision(self.name, allowed=False, reason=reason, fix=GRANT_READS)
        if replacements and replacements.gap:
            return Decision(self.name, allowed=True, reason="not checked: the pods of all namespaces cannot be listed")
        evicted = [pod for pod in (replacements.pods if replacements else scene.blast_radius or ()) if goes(pod)]
        if not (scene.node_loads and any(pod.facts.get(PREEMPTS) for pod in evicted)):
            return Decision(self.name, allowed=True, reason="not applicable: no replacement could preempt a pod")

        pods = _with_demands(scene, evicted)
        victims = _victims_in_place(scene, pods, replacements) if replacements else _victims_of_drain(scene, pods)
        for pod, victim in victims:
            if not (victim.facts.get("made") or self.blast_radius.consent(scene, victim).allowed):
                is_hidden = replacements and replacements.only_in not in ("", victim.scope)
                room = "is known to have a free device" if pod.facts[DEMAND].has_devices else "has room"
                reason = (
                    f"no node {room} for the replacement of {_describe(pod)}, so it could preempt "
                    f"{HIDDEN_POD if is_hidden else _describe(victim)}, which has not opted in"
                )
                return Decision(self.name, allowed=False, reason=reason, fix=ADD_CAPACITY)
        return Decision(self.name, allowed=True, reason="no replacement needs the room of a pod that has not opted in")


def _with_demands(scene: Scene, pods: Sequence[Target]) -> list[Target]:
    """Return the same pods from the nodes' loads, each with the ``DEMAND`` of its replacement."""
    ids = {pod.id for pod in pods}
    return [_as_replacement(pod) for load in scene.node_loads.values() for pod in load.pods if pod.id in ids]


def _as_replacement(pod: Target) -> Target:
    demand = pod.facts[DEMAND].at_least(pod.facts.get(TEMPLATE_REQUESTS, {}))
    return replace(pod, facts={**pod.facts, DEMAND: demand})


def _victims_of_drain(scene: Scene, pods: Sequence[Target]) -> Iterator[tuple[Target, Target]]:
    drained = {node.name for node in (scene.fault.target, *(scene.blast_radius or ())) if node.kind == "node"}
    return find_victims(pods, scene.nodes, scene.node_loads, drained)


def _victims_in_place(scene: Scene, pods: list[Target], replacements: Replacements) -> Iterator[tuple[Target, Target]]:
    if replacements.overlap:
        unscheduled = pods[:1] * _count_unscheduled(scene)
        yield from find_victims(pods + unscheduled, scene.nodes, scene.node_loads, is_rollout=replacements.is_rollout)

    # A replacement that is too large even for preemption at first may fit by preemption once the old pod has gone.
    ids = {pod.id for pod in pods}
    loads = {name: without_pods(load, lambda pod: pod.id in ids) for name, load in scene.node_loads.items()}
    yield from find_victims(pods, scene.nodes, loads)


def _count_unscheduled(scene: Scene) -> int:
    """Count the replacements for earlier evictions from the target's workload that still need a node."""
    if scene.health is None:
        return 0
    group = scene.fault.target.group
    members = [pod for load in scene.node_loads.values() for pod in load.pods if pod.group == group]
    return max(0, scene.health.wanted - sum(not pod.facts.get("terminating") for pod in members))


def _describe(pod: Target) -> str:
    return f"{pod} (priority {pod.facts[DEMAND].priority})"
