"""Add up the resources that pods request, and those that remain free on each node."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from typing import Literal

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.kubernetes.rules import parse_quantity
from simian_army.core.model.targets import FINISHED
from simian_army.core.util.values import Value, replace

ANY_NODE = ("spec.nodeName", "*")
"""The field selector for the pods on all nodes, in every namespace."""

DEMAND = "demand"
"""The key in ``Target.facts`` for a pod's ``PodDemand``."""

TEMPLATE_REQUESTS = "templateRequests"
"""The key in ``Target.facts`` for the requests in the template of a pod that may have been resized."""

PREEMPTS = "preempts"
"""The key in ``Target.facts`` that is True if a pod's replacement could preempt more than placeholders."""

RECREATES = "recreates"
"""The key in ``Target.facts`` that is True if a Deployment stops all old pods before it starts a new one."""

HIDDEN_POD = "a pod outside the GameDay's namespace"
"""The text that replaces a pod's name in messages that another tenant can read."""

NODE_FACTS = ("unschedulable", "spec.taints", "status.conditions", "status.allocatable", "metadata.deletionTimestamp")
ALL_NODES = Selector("node", facts=NODE_FACTS)
SCHEDULED_PODS = Selector("pod", fields=(ANY_NODE,), facts=(DEMAND,))

CONTROL_PLANE_TAINTS = frozenset({"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"})


class PodDemand(Value):
    """The priority, requests and constraints that decide where a pod can be scheduled.

    ``requests`` includes one unit of ``pods``. ``placement`` has the fields of the pod's spec that rule out nodes.
    ``spreads`` are the required topology spread constraints, and ``host_ports`` pairs each protocol with its port.
    ``has_devices``: the pod claims devices, such as GPUs, through dynamic resource allocation. ``may_be_resized``: its
    spec has changed, so a replacement may request more.
    """

    priority: int
    requests: Mapping[str, Decimal]
    placement: Json
    has_claims: bool
    spreads: Sequence[Json] = ()
    host_ports: frozenset[tuple[str, int]] = frozenset()
    has_devices: bool = False
    may_be_resized: bool = False

    @classmethod
    def of(cls, pod: Json) -> PodDemand:
        """Extract the demand from a Pod object."""
        spec = pod["spec"]
        overhead = spec.get("overhead") or {}
        resources = set(overhead)
        for owner in (spec, *items_at(spec, "containers"), *items_at(spec, "initContainers")):
            resources.update(at(owner, "resources.requests") or ())

        requests = {
            name: pod_total(pod, "requests", name) + parse_quantity(overhead.get(name, 0)) for name in resources
        }
        placement = {field: spec.get(field) for field in ("nodeSelector", "affinity", "tolerations")}
        has_claims = any("persistentVolumeClaim" in volume for volume in items_at(spec, "volumes"))
        constraints = items_at(spec, "topologySpreadConstraints")
        spreads = tuple(spread for spread in constraints if spread.get("whenUnsatisfiable") != "ScheduleAnyway")
        priority = spec.get("priority") or 0
        return cls(
            priority,
            {**requests, "pods": Decimal(1)},
            placement,
            has_claims,
            spreads,
            _host_ports(spec),
            has_devices=bool(spec.get("resourceClaims") or at(pod, "status.extendedResourceClaimStatus")),
            may_be_resized=(at(pod, "metadata.generation") or 1) > 1,
        )

    def at_least(self, requests: Mapping[str, Decimal]) -> PodDemand:
        """Return this demand with the larger request for each resource."""
        larger = {name: max(amount, self.requests.get(name, amount)) for name, amount in requests.items()}
        return replace(self, requests={**self.requests, **larger})


class Replacements(Value):
    """The pods that a fault replaces while their nodes stay schedulable.

    - ``overlap``: True if a new pod is scheduled while the old one still holds its room.
    - ``only_in``: the only namespace whose pods a message may name; empty for all.
    - ``gap``: why the nodes' loads could not be read.
    - ``is_rollout``: the new pods belong to a new revision.
    """

    pods: Sequence[Target]
    overlap: bool
    only_in: str = ""
    gap: str = ""
    is_rollout: bool = False

    @classmethod
    def of(cls, target: Target, pods: Sequence[Target], only_in: str) -> Replacements:
        """Describe the removal of a pod, or the rollout of a workload. An unknown controller is assumed to overlap."""
        kinds = {target.kind, *(level.kind.lower() for level in target.levels)}
        waits = bool(kinds & {"statefulset", "daemonset"} or target.facts.get(RECREATES))
        surges = target.facts.get("at_once") == 0
        return cls(pods, surges or not waits, only_in, is_rollout=target.kind != "pod")


class NodeLoad(Value):
    """A node's pods, and the resources that they have not requested. Placeholders and finished pods are ignored.

    A terminating pod counts, because it holds its room until it is gone.
    """

    free: Mapping[str, Decimal]
    pods: Sequence[Target]

    def outranked_by(self, demand: PodDemand) -> dict[str, Target]:
        """Return the pods that have a lower priority, by ID."""
        return {pod.id: pod for pod in self.pods if pod.facts[DEMAND].priority < demand.priority}


def node_loads(nodes: Iterable[Target], pods: Iterable[Target]) -> dict[str, NodeLoad]:
    """Return each node's load by its name, given the targets that ``ALL_NODES`` and ``SCHEDULED_PODS`` select."""
    pods_by_node = defaultdict[str, list[Target]](list)
    for pod in pods:
        if pod.facts["phase"] not in FINISHED and pod.facts[DEMAND].priority >= 0:
            pods_by_node[pod.facts["node"]].append(pod)

    loads = dict[str, NodeLoad]()
    for node in nodes:
        free = {name: parse_quantity(amount) for name, amount in (node.facts["status.allocatable"] or {}).items()}
        for pod in pods_by_node[node.name]:
            free = without_requests(free, pod.facts[DEMAND])
        loads[node.name] = NodeLoad(free, pods_by_node[node.name])
    return loads


def without_requests(free: Mapping[str, Decimal], demand: PodDemand) -> dict[str, Decimal]:
    """Return the resources that remain on a node once it runs another pod."""
    return {name: amount - demand.requests.get(name, 0) for name, amount in free.items()}


def without_pods(load: NodeLoad, gone: Callable[[Target], bool]) -> NodeLoad:
    """Return a node's load once some of its pods are gone."""
    free = load.free
    for pod in filter(gone, load.pods):
        free = {name: amount + pod.facts[DEMAND].requests.get(name, 0) for name, amount in free.items()}
    return NodeLoad(free, [pod for pod in load.pods if not gone(pod)])


def can_preempt(pod: Json) -> bool:
    """Return whether a pod like this one could preempt a pod that is not a placeholder."""
    return (at(pod, "spec.priority") or 0) > 0 and at(pod, "spec.preemptionPolicy") != "Never"


def is_placeholder(pod: Json) -> bool:
    """Return whether a pod has a negative priority. Such pods reserve spare capacity, and exist to be preempted."""
    return (at(pod, "spec.priority") or 0) < 0


def ready_status(node: Target) -> str:
    """Return ``True``, ``False``, or ``Unknown`` for a node that has stopped reporting; empty if it never has."""
    conditions = node.facts.get("status.conditions") or ()
    return next((str(each.get("status")) for each in conditions if each.get("type") == "Ready"), "")


def is_schedulable(node: Target) -> bool:
    """Return whether a node is ready and not cordoned."""
    return ready_status(node) == "True" and not node.facts.get("unschedulable")


def pod_total(pod: Json, part: Literal["requests", "limits"], resource: str) -> Decimal:
    """Return how much of a resource a pod or pod template requests or is limited to, without its runtime's overhead."""

    def amount(owner: Json) -> Decimal:
        # A missing request defaults to the limit, but only when a pod is created from the template.
        given = {**(at(owner, "resources.limits") or {}), **(at(owner, f"resources.{part}") or {})}
        return parse_quantity(given.get(resource, 0))

    sidecars = peak = Decimal(0)
    for container in items_at(pod, "spec.initContainers"):
        peak = max(peak, sidecars + amount(container))
        sidecars += amount(container) if container.get("restartPolicy") == "Always" else 0
    return amount(pod["spec"]) or max(peak, sum(map(amount, items_at(pod, "spec.containers")), sidecars))


def _host_ports(spec: Json) -> frozenset[tuple[str, int]]:
    sidecars = [each for each in items_at(spec, "initContainers") if each.get("restartPolicy") == "Always"]
    ports = [port for container in (*items_at(spec, "containers"), *sidecars) for port in items_at(container, "ports")]
    return frozenset((port.get("protocol") or "TCP", port["hostPort"]) for port in ports if port.get("hostPort"))
