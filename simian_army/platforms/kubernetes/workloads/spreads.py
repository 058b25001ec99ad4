"""Apply a pod's required topology spread constraints, as the scheduler's ``PodTopologySpread`` filter does."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.capacity import DEMAND, NodeLoad
from simian_army.core.model.kubernetes.label_selectors import LabelMatcher, compile_selector
from simian_army.platforms.kubernetes.objects.nodes import Node, NodeNeeds


def has_topology_keys(pod: Target, node: Node) -> bool:
    """Return whether a node has the label of each of a pod's spreads. Other nodes neither run the pod nor count."""
    return all(spread.get("topologyKey") in node.labels for spread in pod.facts[DEMAND].spreads)


def find_excess_pods(
    pod: Target, spread: Json, nodes: Sequence[Node], loads: Mapping[str, NodeLoad], gone: AbstractSet[str]
) -> dict[str, set[str]]:
    """Return the nodes on which a new ``pod`` would exceed ``maxSkew``, each with the IDs of the pods in its way.

    A domain is compared with the emptiest one, even if that one is full or cordoned. The ``gone`` pods do not count.
    """
    key = spread.get("topologyKey", "")
    matches = _matcher(pod, spread)
    nodes = [node for node in nodes if has_topology_keys(pod, node)]
    domains = defaultdict[str, set[str]](set)
    for node in _counted_nodes(pod, spread, nodes):
        staying = [other for other in loads[node.name].pods if other.id not in gone and other.scope == pod.scope]
        ids = {other.id for other in staying if matches(other.labels) and not other.facts.get("terminating")}
        domains[node.labels[key]] |= ids

    has_enough_domains = len(domains) >= (spread.get("minDomains") or 1)
    smallest = min(map(len, domains.values())) if has_enough_domains else 0
    limit = smallest + spread.get("maxSkew", 1) - int(matches(pod.labels))

    excess = dict[str, set[str]]()
    for node in nodes:
        members = domains.get(node.labels[key], set())
        if len(members) > limit:
            # Preemption can restore the spread, but only by removing pods from the new pod's own node.
            outranked = members & loads[node.name].outranked_by(pod.facts[DEMAND]).keys()
            excess[node.name] = outranked if len(members - outranked) <= limit else members
    return excess


def _counted_nodes(pod: Target, spread: Json, nodes: Sequence[Node]) -> Sequence[Node]:
    """Return the nodes that ``nodeAffinityPolicy`` and ``nodeTaintsPolicy`` include."""
    needs = NodeNeeds.of({"spec": {"template": {"spec": pod.facts[DEMAND].placement}}})
    if spread.get("nodeAffinityPolicy") != "Ignore":
        nodes = list(filter(needs.selects, nodes))
    if spread.get("nodeTaintsPolicy") == "Honor":
        nodes = list(filter(needs.tolerates, nodes))
    return nodes


def _matcher(pod: Target, spread: Json) -> LabelMatcher:
    selector = spread.get("labelSelector")
    # Before Kubernetes 1.34, these are not merged into the selector.
    shared = {name: pod.labels[name] for name in spread.get("matchLabelKeys") or () if name in pod.labels}
    if selector is None or not (shared or any(selector.values())):
        return lambda _: False  # here, even an empty selector counts no pods
    matches = compile_selector(selector)
    return lambda labels: matches(labels) and shared.items() <= labels.items()
