"""Estimate which pods the scheduler might preempt for the replacements of evicted pods.

This models requests, node selection, required anti-affinity and spreads, and host ports. It is deliberately not a whole
scheduler: a preemption that it misses, for example because of pod affinity, is reported after the fault.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from decimal import Decimal

from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.capacity import (
    DEMAND,
    PREEMPTS,
    NodeLoad,
    PodDemand,
    is_schedulable,
    without_pods,
    without_requests,
)
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.objects.facts import items_at
from simian_army.platforms.kubernetes.objects.nodes import Node, NodeNeeds, Nodes
from simian_army.platforms.kubernetes.workloads.spreads import find_excess_pods, has_topology_keys

_ANTI_AFFINITY = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"
_CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


def find_victims(
    replaced: Sequence[Target],
    nodes: Sequence[Target],
    loads: Mapping[str, NodeLoad],
    drained: Collection[str] = (),
    *,
    is_rollout: bool = False,
) -> Iterator[tuple[Target, Target]]:
    """Yield each pod whose replacement fits only by preemption, once with each pod that it might then preempt.

    The ``replaced`` pods need their ``DEMAND``. Like the scheduler, this prefers the emptiest node. It assumes the
    worst order, in which the replacements that cannot preempt come first, and the small ones fragment the room before
    the large ones arrive.
    """
    pods = sorted(
        replaced, key=lambda pod: (bool(pod.facts.get(PREEMPTS)), _size(pod.facts[DEMAND].requests), pod.name)
    )
    every = [_as_node(node) for node in nodes]
    cluster = Nodes.of([node for node in every if node.name not in drained])
    tainted = [replace(node, taints=[*node.taints, _CORDON]) if node.name in drained else node for node in every]
    ids = [pod.id for pod in pods]
    old_revision = set(ids) if is_rollout else set()

    # What a spread allows depends on timing, so the extremes are tried too. The old pods may all still count: a rollout
    # keeps them during its surge, and a busy scheduler can see a replacement before it sees the eviction. Evicted pods
    # may also all leave before a controller has tainted the drained nodes.
    timings = [_Timing(tainted, [set(ids[: number + 1]) for number in range(len(ids))])]
    if any(pod.facts[DEMAND].spreads for pod in pods):
        extremes = [set[str]()] if is_rollout else [set(), set(ids)]
        timings += [_Timing(every, [gone] * len(ids)) for gone in extremes]
    for timing in timings:
        yield from _place(pods, cluster, dict(loads), old_revision, timing)


class _Timing(Value):
    """All ``nodes`` as a spread sees them, and the IDs of the old pods that are ``gone`` as each new pod arrives."""

    nodes: Sequence[Node]
    gone: Sequence[set[str]]


def _place(
    pods: Sequence[Target], cluster: Nodes, loads: dict[str, NodeLoad], old_revision: set[str], timing: _Timing
) -> Iterator[tuple[Target, Target]]:
    """Add each pod's replacement to ``loads``, and yield the pod with each pod that its replacement might preempt."""
    zones = {node.name: node.zone for node in timing.nodes}
    for number, pod in enumerate(pods):
        demand: PodDemand = pod.facts[DEMAND]
        eligible = _eligible_nodes(pod, cluster, zones[pod.facts["node"]])
        rivals = _rivals(pod, cluster, loads, old_revision)
        blockers = {name: _blockers(demand, cluster.by_name[name], loads[name], rivals) for name in eligible}
        for spread in demand.spreads:
            gone = timing.gone[number] | (old_revision if spread.get("matchLabelKeys") else set())
            excess = find_excess_pods(pod, spread, timing.nodes, loads, gone)
            blockers = {name: ids | excess.get(name, set()) for name, ids in blockers.items()}

        if demand.has_devices and pod.facts.get(PREEMPTS):  # free devices are unknown, so any node may be the only one
            outranked = [other for name in eligible for other in loads[name].outranked_by(demand).values()]
            yield from ((pod, victim) for victim in outranked if not victim.facts.get("terminating"))

        candidates = [name for name in eligible if not (blockers[name] or _lacking(loads[name], demand))]
        if not candidates and pod.facts.get(PREEMPTS):
            victims = {name: _victims(demand, loads[name], blockers[name]) for name in eligible}
            candidates = [name for name in eligible if victims[name]]
            yield from ((pod, victim) for name in candidates for victim in victims[name])
        if candidates:
            chosen = max(candidates, key=lambda name: _size(loads[name].free))
            new_pod = replace(pod, id=f"replacement {number}")
            loads[chosen] = NodeLoad(without_requests(loads[chosen].free, demand), [*loads[chosen].pods, new_pod])


def _victims(demand: PodDemand, load: NodeLoad, blockers: AbstractSet[str]) -> list[Target]:
    """Return the lower-priority pods that are in a new pod's way on one node; none if removing them would not do.

    ``blockers`` has the IDs of the pods that keep it off the node. Only those that run on that node are preempted.
    """
    outranked = load.outranked_by(demand)
    if blockers - outranked.keys() or _lacking(without_pods(load, lambda pod: pod.id in outranked), demand):
        return []
    lacking = _lacking(load, demand)
    victims = list[Target]()
    for pod in outranked.values():
        is_in_the_way = pod.id in blockers or any(pod.facts[DEMAND].requests.get(name) for name in lacking)
        if is_in_the_way and not pod.facts.get("terminating"):
            victims.append(pod)
    return victims


def _as_node(node: Target) -> Node:
    taints = [taint for taint in node.facts["spec.taints"] or () if taint.get("effect") != "PreferNoSchedule"]
    return Node(node.name, node.labels, taints, unschedulable=not is_schedulable(node))


def _eligible_nodes(pod: Target, cluster: Nodes, zone: str) -> list[str]:
    """Return the schedulable nodes that match a pod's selector, node affinity, tolerations and topology keys."""
    demand: PodDemand = pod.facts[DEMAND]
    names, _ = cluster.open_to(NodeNeeds.of({"spec": {"template": {"spec": demand.placement}}}), ())
    # Most volumes are bound to their zone. If it has no node left, only a pod with another kind of volume can move.
    in_zone = [name for name in names if cluster.zones[name] == zone] if demand.has_claims else []
    return sorted(name for name in in_zone or names if has_topology_keys(pod, cluster.by_name[name]))


def _rivals(
    pod: Target, cluster: Nodes, loads: Mapping[str, NodeLoad], old_revision: AbstractSet[str]
) -> dict[tuple[str, str], set[str]]:
    """Return the IDs of the pods that a pod's required anti-affinity repels, by the node label that they rule out.

    The selector of a term with ``matchLabelKeys`` holds the old pod's revision. A rollout's new pods get their own, so
    they repel each other, but not the ``old_revision``.
    """
    rivals = defaultdict[tuple[str, str], set[str]](set)
    for term in items_at(pod.facts[DEMAND].placement, _ANTI_AFFINITY):
        key = term.get("topologyKey", "")
        matches = compile_selector(term.get("labelSelector"))
        unmatched = old_revision if term.get("matchLabelKeys") else set()
        for node in cluster.every:
            ids = {other.id for other in loads[node.name].pods if other.scope == pod.scope and matches(other.labels)}
            if key in node.labels:
                rivals[key, node.labels[key]] |= ids - unmatched
    return rivals


def _blockers(demand: PodDemand, node: Node, load: NodeLoad, rivals: Mapping[tuple[str, str], set[str]]) -> set[str]:
    """Return the IDs of the pods that keep a new pod off a node: its rivals, and those that use its host ports."""
    blockers = {uid for label in node.labels.items() for uid in rivals.get(label, ())}
    if demand.host_ports:
        blockers |= {pod.id for pod in load.pods if pod.facts[DEMAND].host_ports & demand.host_ports}
    return blockers


def _lacking(load: NodeLoad, demand: PodDemand) -> list[str]:
    """Return the resources of which a node has too little for a pod."""
    return [name for name, amount in demand.requests.items() if amount and amount > load.free.get(name, 0)]


def _size(resources: Mapping[str, Decimal]) -> tuple[Decimal, Decimal]:
    return resources.get("cpu", Decimal(0)), resources.get("memory", Decimal(0))
