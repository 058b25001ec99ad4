"""A partial zone outage with the real scheduler and eviction API. The audit log shows which pods were evicted."""

import json

import pytest

from simian_army.core.util.threads import in_background
from tools.cluster import world
from tools.cluster.fleet import FleetOptions, fleet
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow

SPACE = "partial"
ZONE = "topology.kubernetes.io/zone"
IN = {"simian-army/chaos": "enabled"}
NODES = [f"partial-{zone}" for zone in "abc"]
TAINT = {"key": SPACE, "effect": "NoSchedule"}  # keeps other tests' pods off these nodes
MONKEY = """\
  - {name: zone, use: chaos, on: kubernetes, schedule: {manual: true}, hold: HOLD,
     with: {fault: zone-outage, params: {partial: true}}}
"""


def deploy(cluster, name, replicas, labels, **pod_spec):
    """Create a Deployment that is spread evenly over the zones that are not cordoned."""
    deployment = world.deployment(name, replicas, {}, labels)
    spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor"}
    spread["labelSelector"] = deployment["spec"]["selector"]
    placement = {"nodeSelector": {"pool": SPACE}, "tolerations": [TAINT], "topologySpreadConstraints": [spread]}
    deployment["spec"]["template"]["spec"] |= placement | pod_spec
    cluster.admin.create(f"/apis/apps/v1/namespaces/{SPACE}/deployments", deployment)


@pytest.fixture
def cluster(real_cluster):
    """Three zones, each with one pod of web, which has opted in, and one of dns, which has not."""
    for name in NODES:
        node = world.node(name, {ZONE: name, "pool": SPACE})
        real_cluster.admin.create("/api/v1/nodes", {**node, "spec": {"taints": [TAINT]}})
    until("the nodes to be ready", lambda: all(node_spec(real_cluster, name)["taints"] == [TAINT] for name in NODES))
    real_cluster.namespace(SPACE)
    deploy(real_cluster, "web", 3, IN)
    deploy(real_cluster, "dns", 3, {})
    yield real_cluster
    real_cluster.remove_namespace(SPACE)
    for name in NODES:
        real_cluster.admin.delete(f"/api/v1/nodes/{name}")


def node_spec(cluster, name=NODES[0]):
    return cluster.admin.get(f"/api/v1/nodes/{name}")["spec"]


def zone_fleet(cluster, folder, hold):
    made = fleet(cluster, folder, FleetOptions(namespaces=SPACE))
    made.config.write_text(made.config.read_text() + MONKEY.replace("HOLD", hold))
    return made


def evicted(cluster, since):
    calls = [call for call in cluster.calls(since) if call.evicts and call.namespace == SPACE]
    return sorted(call.name.partition("-")[0] for call in calls)


def test_only_opted_in_pods_are_evicted(cluster, tmp_path):
    deploy(cluster, "refuser", 3, {**IN, "simian-army/opt-out": "true"})
    deploy(cluster, "single", 1, IN, nodeSelector={ZONE: NODES[0]})
    deploy(cluster, "returning", 3, IN, tolerations=[{"operator": "Exists"}])  # it tolerates the cordon
    cluster.settle(SPACE)
    # This pod never had a node, so it must not end the fault.
    deploy(cluster, "waiting", 1, {}, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "missing"}}])
    waiting = f"/api/v1/namespaces/{SPACE}/pods?labelSelector=app=waiting"
    until("the scheduler to give up", lambda: "Unschedulable" in json.dumps(cluster.admin.get(waiting)))
    made = zone_fleet(cluster, tmp_path, "12s")
    since = cluster.audit_mark()

    done = made.simian("once", "zone", "--target", NODES[0])

    print(done.stdout, done.stderr)
    assert done.returncode == 0
    assert evicted(cluster, since) == ["returning", "web"]
    assert not node_spec(cluster).get("unschedulable")
    rows = json.loads(made.simian("coverage", "--json").stdout)["workloads"]
    assert [row["name"] for row in rows if row["state"] == "passed"] == [f"{SPACE}/web"]


def test_cordon_is_lifted_for_a_stranded_pod(cluster, tmp_path):
    cluster.settle(SPACE)
    made = zone_fleet(cluster, tmp_path, "2m")
    since = cluster.audit_mark()

    def strand_a_pod():
        until("the eviction", lambda: evicted(cluster, since))
        deploy(cluster, "backup", 1, {}, nodeSelector={ZONE: NODES[0]})

    stranding = in_background(strand_a_pod)
    done = made.simian("once", "zone", "--target", NODES[0])
    stranding.result(BUSY)

    print(done.stdout, done.stderr)
    assert done.returncode == 4
    assert f"{SPACE}/backup" in done.stdout
    cluster.settle(SPACE)
