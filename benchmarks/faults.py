"""Measure the requests, memory and time of a drain, a zone outage and a partition among 10,000 pods on 40 nodes.

Name faults as arguments to measure only those. `BESIDE=FOLDER` alternates with another checkout that has a .venv, and
`ROUNDS` repeats each fault.
"""

import argparse
import os
import sys
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import cycle, product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from benchmarks.parts.process import Cost, run_process
from tools.cluster import world
from tools.cluster.build import CannotBuildError, say
from tools.cluster.fleet import KEY, Fleet
from tools.cluster.plane import Cluster
from tools.figures import Figure, report_figures

if TYPE_CHECKING:
    from tools.cluster.audit import Call

PODS = int(os.environ.get("PODS", "10000"))
NODES = 40
ZONES = 3
PODS_EACH = 100
NAMESPACES = 10
ROUNDS = int(os.environ.get("ROUNDS", "1"))
BESIDE = os.environ.get("BESIDE", "")
EVICTING = frozenset({"node-drain", "zone-outage"})
HOLDS = {"node-drain": 40, "zone-outage": 180, "network-partition": 10}
"""Seconds for which each fault is held. A fault that ends before its evictions do is inconclusive."""
WRITTEN = frozenset({"nodes", "pods", "networkpolicies", "pods/eviction"})
"""The resources that these faults change. The first write to one of them begins the injection."""

ZONE = "topology.kubernetes.io/zone"
TARGET_NODES = {"node-drain": range(1, NODES + 1, ZONES), "zone-outage": (2, 3), "network-partition": (0,)}
"""The numbers of the nodes to select in turn, since a drained node stays empty. 0 lets the monkey select any target."""
MAX_MEGABYTES = {"node-drain": 130, "zone-outage": 170, "network-partition": 130}
MAX_WATCHES = 30
"""Watches are renewed every 20 s, so this allows for a shared watch, but not for one per workload."""


@dataclass(frozen=True, slots=True)
class RequestGroup:
    """Requests that share a purpose, matched by verb, resource and a URL substring."""

    verb: str
    resource: str
    url_part: str
    purpose: str


REQUEST_GROUPS = (
    RequestGroup("create", "pods/eviction", "", "one per evicted pod"),
    RequestGroup("patch", "nodes", "", "two per node: one to cordon and mark, one to uncordon and unmark"),
    RequestGroup("patch", "pods", "", "add the label and the mark, then remove both"),
    RequestGroup("create", "networkpolicies", "", "the policy"),
    RequestGroup("delete", "networkpolicies", "", "the policy"),
    RequestGroup("get", "networkpolicies", "", "check whether the policy exists: before, after and at the end"),
    RequestGroup("list", "networkpolicies", "", "marked policies, cluster-wide, at startup; those selecting the pod"),
    RequestGroup("list", "daemonsets", "", "find the plugin that enforces policies, in its usual namespaces"),
    RequestGroup("list", "pods", "spec.nodeName", "pods per node: to check opt-in, to verify eviction, and every 2 s"),
    RequestGroup("list", "pods", "metadata.name", "one per eviction: has the pod changed since the guards checked it?"),
    RequestGroup("list", "pods", "status.phase", "candidates, 500 per page"),
    RequestGroup("list", "pods", "labelSelector=simian", "marked pods, at startup"),
    RequestGroup("list", "pods", "labelSelector", "pod readiness in the target's group, before and after"),
    RequestGroup("list", "pods", "", "pod readiness in the affected groups, 500 per page, one list per namespace"),
    RequestGroup("watch", "pods", "", "detect crashes of the affected pods and their callers"),
    RequestGroup("list", "services", "", "find the callers of the affected pods, one list per namespace"),
    RequestGroup("get", "daemonsets", "", "the owner of the network plugin's pods"),
    RequestGroup("create", "events", "", "Events on the target and the affected workloads"),
    RequestGroup("list", "nodes", "", "candidates, their zones and marks, and verification of the cleanup"),
    RequestGroup("get", "nodes", "", "before and after each write, and every 2 s while the fault is active"),
    RequestGroup("get", "pods", "", "before and after each write, and every 2 s while the fault is active"),
    RequestGroup("list", "deployments", "", "desired replicas of each affected group, one list per namespace"),
    RequestGroup("list", "replicasets", "", "pod owners, one list per namespace"),
    RequestGroup("get", "deployments", "", "pod owners, when only a few are needed in a namespace"),
    RequestGroup("get", "replicasets", "", "pod owners, when only a few are needed in a namespace"),
    RequestGroup("list", "poddisruptionbudgets", "", "minimum number of pods, one list per namespace"),
    RequestGroup("list", "horizontalpodautoscalers", "", "minimum number of pods, one list per namespace"),
    RequestGroup("list", "namespaces", "", "namespace opt-ins and halts"),
    RequestGroup("list", "validatingwebhookconfigurations", "", "initial check: does the API server call a target?"),
    RequestGroup("list", "mutatingwebhookconfigurations", "", "initial check: does the API server call a target?"),
    RequestGroup("list", "apiservices", "", "initial check: does the API server call a target?"),
    RequestGroup("list", "customresourcedefinitions", "", "initial check: is a target a conversion webhook?"),
    RequestGroup("get", "namespaces", "", "the cluster's UID, a namespace's opt-in, and a poll every 2 s"),
)


def create_pods(cluster: Cluster) -> None:
    """Create ten thousand pods, in Deployments of a hundred, on nodes in three zones."""
    zones = cycle("abc"[:ZONES])
    for name, zone in zip((f"node-{number}" for number in range(1, NODES + 1)), zones, strict=False):
        cluster.admin.patch(f"/api/v1/nodes/{name}", {"metadata": {"labels": {ZONE: zone}}})
    namespaces = [f"crowd-{number}" for number in range(1, NAMESPACES + 1)]
    for namespace in namespaces:
        cluster.namespace(namespace)
    for number, namespace in zip(range(PODS // PODS_EACH), cycle(namespaces), strict=False):
        deployment = world.deployment(f"web-{number}", PODS_EACH, {}, {"simian-army/chaos": "enabled"})
        cluster.admin.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", deployment)
    # A partition is inconclusive without a network plugin that enforces it, which is recognised by its name.
    plugin = world.deployment("calico-node", 1, {}, {}) | {"kind": "DaemonSet"}
    plugin["spec"] = {key: plugin["spec"][key] for key in ("selector", "template")}
    cluster.admin.create("/apis/apps/v1/namespaces/kube-system/daemonsets", plugin)
    wait_until_ready(cluster)


def wait_until_ready(cluster: Cluster) -> None:
    for number in range(1, NAMESPACES + 1):
        cluster.settle(f"crowd-{number}", 1800)


def write_config(cluster: Cluster, folder: Path, name: str, node: int) -> Fleet:
    """Write a fleet configuration with a monkey for this fault."""
    key = folder / "simian.key"
    key.write_text(KEY + "\n")
    key.chmod(0o600)
    fleet = Fleet(folder, cluster.kubeconfig_of("admin"))
    select = f"select: {{names: [node-{node}]}}, " if node else ""
    settings = f"hold: {HOLDS[name]}s, {select}with: {{fault: {name}}}"
    fleet.config.write_text(
        f"fleet: bench\ndry_run: false\nledger: sqlite:///{folder / 'simian.db'}\nkey: ${{file:{key}}}\n"
        f"platforms:\n  kubernetes: {{context: {cluster.context}, cluster_uid: {cluster.uid}, namespaces: [crowd-*]}}\n"
        "safety:\n  budget: {concurrent: 3, per_day: 100, max_percent: 100, cooldown: 0s}\n"
        f"monkeys:\n  - {{name: {name}, use: chaos, on: kubernetes, schedule: {{every: 12h}}, {settings}}}\n"
    )
    return fleet


def run_once(cluster: Cluster, name: str, node: int, checkout: str) -> tuple[list[Call], Cost]:
    """Inject a fault with `simian once`, from another checkout if one is given. Return its requests and its cost."""
    with TemporaryDirectory(prefix="simian-bench-") as folder:
        fleet = write_config(cluster, Path(folder), name, node)
        position = cluster.audit_mark()
        program, *arguments = fleet.command("once", name)
        cost = run_process(
            [f"{checkout}/.venv/bin/simian" if checkout else program, *arguments], fleet.environment
        ).cost
    return [call for call in cluster.calls(position) if call.agent.startswith("simian-army/")], cost


def print_costs(name: str, calls: Sequence[Call], cost: Cost, checkout: str) -> None:
    """Print the requests of one fault.

    Raises:
        SystemExit: no pod was evicted, or REQUEST_GROUPS does not explain a request.
    """
    writes = [call for call in calls if call.writes and call.resource in WRITTEN and call.code < 300]
    injection = [call for call in writes if call.resource == "pods/eviction"] or writes[:2]
    title = f"{name} ({checkout})" if checkout else name
    reads = sum(not call.writes for call in calls)
    print(f"\n{title}: {len(calls):,} calls, {reads:,} of them reads")
    print(f"  peak {cost.megabytes:.0f} MB, {cost.cpu_seconds:.1f} s of CPU; load average {os.getloadavg()[0]:.1f}")
    preparing = (writes[0].at - calls[0].at).total_seconds()
    injecting = (injection[-1].done - writes[0].at).total_seconds()
    print(f"  {preparing:.2f} s from the first call to the first write, {injecting:.2f} s until the fault is injected")
    evicted = sum(call.evicts for call in calls)
    print(f"  {evicted:,} pods were evicted")
    counts = Counter(explain(call) for call in calls)
    for (request, purpose), count in sorted(counts.items(), key=lambda item: -item[1]):
        print(f"  {count:6,}  {request:34} {purpose}")
    unexplained = sorted(request for request, purpose in counts if not purpose)
    if unexplained:
        raise SystemExit(f"{name}: REQUEST_GROUPS has no entry for these calls: {', '.join(unexplained)}")
    if name in EVICTING and not evicted:
        raise SystemExit(f"{name}: no pod was evicted, so nothing was measured")


def explain(call: Call) -> tuple[str, str]:
    """Return a short description of the request and its purpose, which is empty if unknown."""
    request = f"{call.verb} {call.resource}"
    for group in REQUEST_GROUPS:
        if (call.verb, call.resource) == (group.verb, group.resource) and group.url_part in call.uri:
            return f"{request} {group.url_part}".strip(), group.purpose
    return request, ""


def figures_of(name: str, calls: Sequence[Call], cost: Cost) -> list[Figure]:
    """Return the figures that depend little on the machine. The time is mostly that of the control plane."""
    return [
        Figure(f"{name}, peak memory", cost.megabytes, "MB", limit=MAX_MEGABYTES[name], target=256),
        Figure(f"{name}, watches", sum(call.verb == "watch" for call in calls), "requests", limit=MAX_WATCHES),
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", nargs="*", choices=[[], *HOLDS], help="default: all")
    names = parser.parse_args().faults or HOLDS
    checkouts = (BESIDE, "") if BESIDE else ("",)
    nodes = {name: cycle(numbers) for name, numbers in TARGET_NODES.items()}
    figures = []
    try:
        with Cluster(NODES, say=say) as cluster:
            create_pods(cluster)
            # Swap the order in each round: a zone has more pods after its neighbour's outage, and etcd grows.
            order = [checkout for number in range(ROUNDS) for checkout in checkouts[:: -1 if number % 2 else 1]]
            for name, checkout in product(names, order):
                wait_until_ready(cluster)
                calls, cost = run_once(cluster, name, next(nodes[name]), checkout)
                print_costs(name, calls, cost, checkout)
                figures += [] if checkout else figures_of(name, calls, cost)
    except CannotBuildError as error:
        raise SystemExit(f"cannot build the real Kubernetes cluster: {error}") from error
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
