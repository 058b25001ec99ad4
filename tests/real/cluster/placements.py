"""Generate placements of pods with required spreads, and record what the real scheduler does after an eviction.

No kubelet manages these nodes, so an evicted pod holds its room for good, like one with a long grace period.
"""

from dataclasses import dataclass
from random import Random

from tools.cluster import world
from tools.cluster.api import Obj
from tools.cluster.plane import Cluster
from tools.cluster.waiting import BUSY, until

IN = {"simian-army/chaos": "enabled"}
PRIORITY_CLASS = {"metadata": {"name": "spread"}, "value": 1000}
READY = [{"type": "Ready", "status": "True"}]


@dataclass(frozen=True)
class Node:
    """A node, with its numbers of pods and ``free`` cores. Each pod requests one core, and ``report`` has opted out."""

    name: str
    zone: str
    state: str
    web: int
    report: int
    free: int


@dataclass(frozen=True)
class Placement:
    """One trial, in the namespace ``name``. The ``fault`` affects the first node."""

    name: str
    fault: str
    nodes: list[Node]
    spreads: list[Obj]


def generate(seed: int) -> Placement:
    """Return a crowded placement. Its topology keys are unique, so the nodes of other placements do not count."""
    random = Random(seed)
    name = f"spread-{seed}"
    zones = "abc"[: random.randint(2, 3)]
    nodes = []
    for number in range(random.randint(3, 5)):
        state = random.choice(["open"] * 4 + ["cordoned", "tainted", "unselected"]) if number else "open"
        web = random.choice([0, 0, 1, 1, 2]) if number else random.randint(1, 3)
        report = random.choice([0, 1, 1, 1]) if number else 0  # the drained node has only pods that opted in
        free = random.choice([0, 0, 0, 1] if number else [0, 1, 2])
        nodes.append(Node(f"{name}-{number}", zones[number % len(zones)], state, web, report, free))

    spreads = []
    for key in random.choice([["zone"], ["zone"], ["host"], ["zone", "host"]]):
        spread = {
            "topologyKey": f"{name}/{key}",
            "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "web"}},
            "maxSkew": random.choice([1, 1, 2]),
            "minDomains": random.choice([None, None, None, 3, 4]),
            "nodeAffinityPolicy": random.choice([None, "Ignore"]),
            "nodeTaintsPolicy": random.choice([None, "Honor"]),
        }
        spreads.append(spread)
    return Placement(name, random.choice(["pod-evict", "node-drain"]), nodes, spreads)


def create(cluster: Cluster, placement: Placement) -> None:
    """Create the nodes, and put ready pods on them."""
    name = placement.name
    cluster.admin.create("/apis/scheduling.k8s.io/v1/priorityclasses", PRIORITY_CLASS)
    cluster.namespace(name)
    for node in placement.nodes:
        cluster.admin.create("/api/v1/nodes", _node(name, node))

    web = {"priorityClassName": "spread", "topologySpreadConstraints": placement.spreads}
    _deploy(cluster, placement, "web", IN, web)
    _deploy(cluster, placement, "report", {"simian-army/opt-out": "true"}, {"nodeSelector": {name: "never"}})

    def is_tainted_correctly() -> bool:
        specs = [node["spec"] for node in cluster.admin.items(f"/api/v1/nodes?labelSelector={name}")]
        return sum(len(spec.get("taints", ())) for spec in specs) == len(specs) + closed

    closed = sum(node.state in ("cordoned", "tainted") for node in placement.nodes)
    until("the node controller to update the taints", is_tainted_correctly, BUSY)


def evicted_pods(cluster: Cluster, placement: Placement) -> list[Obj]:
    """Return the pods that the placement's fault evicts."""
    pods = [pod for pod in cluster.pods(placement.name, "app=web") if _node_of(pod) == placement.nodes[0].name]
    return pods[:1] if placement.fault == "pod-evict" else pods


def preempts(cluster: Cluster, placement: Placement) -> bool:
    """Inject the placement's fault without any guard, and return whether the scheduler preempts a pod of report."""
    path = f"/api/v1/namespaces/{placement.name}/pods"
    reports = {pod["metadata"]["name"] for pod in cluster.pods(placement.name, "app=report")}
    if placement.fault == "node-drain":
        cluster.admin.patch(f"/api/v1/nodes/{placement.nodes[0].name}", {"spec": {"unschedulable": True}})
    for pod in evicted_pods(cluster, placement):
        cluster.admin.delete(f"{path}/{pod['metadata']['name']}")

    def is_decided() -> bool:
        pods = cluster.pods(placement.name, "app=web")
        is_complete = len(pods) == sum(node.web for node in placement.nodes)
        return is_complete and all(_node_of(pod) or pod["status"].get("conditions") for pod in pods)

    until("the scheduler to try each replacement", is_decided, BUSY)
    is_nominated = any(pod["status"].get("nominatedNodeName") for pod in cluster.pods(placement.name, "app=web"))
    return is_nominated or not reports <= {pod["metadata"]["name"] for pod in cluster.pods(placement.name)}


def remove(cluster: Cluster, placement: Placement) -> None:
    """Delete the placement's namespace and nodes."""
    cluster.remove_namespace(placement.name)
    cluster.admin.delete(f"/api/v1/namespaces/{placement.name}/pods?gracePeriodSeconds=0")
    cluster.admin.delete(f"/api/v1/nodes?labelSelector={placement.name}")


def _node(name: str, node: Node) -> Obj:
    pool = "other" if node.state == "unselected" else "web"
    created = world.node(node.name, {name: pool, f"{name}/zone": node.zone, f"{name}/host": node.name, **IN})
    taints = [name, "reserved"] if node.state == "tainted" else [name]  # the first keeps other tests' pods away
    created["metadata"]["annotations"] = {}
    created["spec"] = {
        "unschedulable": node.state == "cordoned",
        "taints": [{"key": key, "effect": "NoSchedule"} for key in taints],
    }
    created["status"]["allocatable"]["cpu"] = str(node.web + node.report + node.free)
    created["status"]["conditions"] = READY
    return created


def _deploy(cluster: Cluster, placement: Placement, app: str, labels: Obj, spec: Obj) -> None:
    """Create pods on the placement's nodes, and then a ReplicaSet that adopts them."""
    name = placement.name
    hosts = [node.name for node in placement.nodes for _ in range(getattr(node, app))]
    owner = world.deployment(app, len(hosts), labels, labels) | {"kind": "ReplicaSet"}
    template = owner["spec"]["template"]
    template["spec"] |= {"nodeSelector": {name: "web"}, "tolerations": [{"key": name, "operator": "Exists"}], **spec}
    template["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}

    path = f"/api/v1/namespaces/{name}/pods"
    for number, host in enumerate(hosts):
        metadata = {"name": f"{app}-{number}", **template["metadata"]}
        cluster.admin.create(path, {"metadata": metadata, "spec": {**template["spec"], "nodeName": host}})
        cluster.admin.patch(f"{path}/{app}-{number}/status", {"status": {"phase": "Running", "conditions": READY}})
    owners = f"/apis/apps/v1/namespaces/{name}/replicasets"
    cluster.admin.create(owners, owner)

    def is_adopted() -> bool:
        status = cluster.admin.get(f"{owners}/{app}")["status"]
        return status.get("readyReplicas", 0) == status["replicas"] == len(hosts)

    until(f"the pods of {app} to be adopted", is_adopted, BUSY)


def _node_of(pod: Obj) -> str | None:
    return pod["spec"].get("nodeName")
