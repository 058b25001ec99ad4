"""Find the pods that get no requests because EKS has shifted the cluster away from their zone.

EKS cordons and taints the zone's nodes, and removes their pods from the EndpointSlices. The pods stay ready.
"""

from collections.abc import Mapping

from simian_army.core.model.entities import Health
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import NODE
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import items_at
from simian_army.platforms.kubernetes.objects.ready_pods import find_ready_pods

SHIFT_TAINT = "eks-arc-zonal-shift/impaired-zone"

_CORDONED_NODES = Call("list", NODE, "", query=(("fieldSelector", "spec.unschedulable=true"),))


def with_shifted_pods(lists: ObjectLists, workloads: Mapping[str, Health]) -> dict[str, Health]:
    """Fill in ``Health.shifted`` for each workload that has a ready pod in a shifted zone.

    Raises:
        PlatformError: the nodes or the pods cannot be listed.
    """
    try:
        nodes = set(lists.collect(_CORDONED_NODES, _name_if_shifted)) if workloads else set()
    except Forbidden:  # the agent may always list nodes, but a developer's own account often may not
        nodes = set()

    shifted = set[str]()
    for namespace in {group.partition("/")[0] for group in workloads} if nodes else ():
        shifted.update(pod.uid for pod in find_ready_pods(lists, namespace) if pod.node in nodes)
    return {group: replace(health, shifted=(health.up & shifted) or None) for group, health in workloads.items()}


def _name_if_shifted(node: Entry) -> str | None:
    taints = items_at(node.whole or {}, "spec.taints")
    return node.metadata.name if any(taint.get("key") == SHIFT_TAINT for taint in taints) else None
