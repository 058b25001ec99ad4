"""A monkey's test requests on a real node. ``TRAFFIC_ROUNDS=10`` tests ten pairs of services instead of one."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tools.cluster import access
from tools.cluster.fleet import KEY
from tools.cluster.node import PORT, RESTRICTED, container
from tools.cluster.node_init import ADDRESS
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(580, func_only=True)
SPACE = "traffic"
ROUNDS = int(os.environ.get("TRAFFIC_ROUNDS", "1"))

# The readiness probe requests /, and clients request /products, which exists only after the warm-up.
READY = "touch /tmp/www/index.html"
WARM_UP = "sleep 20; touch /tmp/www/products"
START_UPS = {"early": f"{READY}; {WARM_UP}", "fixed": f"{WARM_UP}; {READY}"}


def deploy(node, name, start_up):
    """Create a service whose pods serve until they are killed, so that no request is lost when one terminates."""
    script = f"mkdir /tmp/www; httpd -p 8080 -h /tmp/www; {start_up}; sleep 3600"
    node.workload(SPACE, name, 0, {"simian-army/chaos": "enabled"}, container("app", "sh", "-c", script))
    # On a busy machine, a container without a CPU request starves. Up to six pods a round share 1.2 cores.
    resources = {"requests": {"cpu": f"{200 // ROUNDS}m"}}
    app = {"name": "app", "resources": resources, "readinessProbe": {"periodSeconds": 2, "timeoutSeconds": 10}}
    spec = {"replicas": 2, "template": {"spec": {"terminationGracePeriodSeconds": 20, "containers": [app]}}}
    patch = {"metadata": {"annotations": {"simian-army/request": "/products"}}, "spec": spec}
    node.kubectl("patch", "deployment", name, "-n", SPACE, "-p", json.dumps(patch))


def is_warm(node, name):
    """Return whether both pods are ready, and they and their Service serve the page."""
    pods = node.pods(SPACE, f"app={name}")
    if [status["ready"] for pod in pods for status in pod["status"].get("containerStatuses", ())] != [True, True]:
        return False
    service = node.admin.get(f"/api/v1/namespaces/{SPACE}/services/{name}")["spec"]["clusterIP"]
    hosts = [*(f"{pod['status']['podIP']}:8080" for pod in pods), service]
    requests = " && ".join(f"timeout 5 busybox wget -q -O - http://{host}/products" for host in hosts)
    return "warm" in node.run("sh", "-c", f"{requests} && echo warm || true")


def evict(node, kubeconfig, name):
    """Run ``simian once`` in the node's network, where cluster IPs are reachable. Return its JSON result."""
    config = node.folder / f"traffic-{name}.yaml"
    config.write_text(f"""\
fleet: {name}
dry_run: false
key: {KEY}
ledger: sqlite:///traffic-{name}.db
platforms:
  kubernetes: {{context: {node.context}, cluster_uid: {node.uid}, cluster_network: true, namespaces: [{SPACE}]}}
safety: {{budget: {{max_percent: 100}}}}
monkeys:
  - name: pods
    use: chaos
    on: kubernetes
    schedule: {{manual: true}}
    select: {{labels: app={name}}}
    with: {{fault: pod-evict}}
""")
    command = f"KUBECONFIG={kubeconfig} {sys.executable} -m simian_army once pods --json -c {config} 2>&1 || true"
    output = node.run("sh", "-c", command, seconds=400)
    results = [line for line in output.splitlines() if line.startswith("{") and '"verdict"' in line]
    assert results, output
    return json.loads(results[-1])


@pytest.fixture
def node(real_node):
    real_node.namespace(SPACE, RESTRICTED)
    yield real_node
    real_node.remove_namespace(SPACE)


def test_a_service_that_is_ready_too_early_fails_and_its_fix_passes(node):
    services = {f"{kind}-{number}": kind for number in range(ROUNDS) for kind in START_UPS}
    for name, kind in services.items():
        deploy(node, name, START_UPS[kind])
    for name in services:
        until(f"{name} to warm up", lambda name=name: is_warm(node, name), 240, 1)
    file = node.folder / "traffic.kubeconfig"
    kubeconfig = access.kubeconfig(file, f"https://{ADDRESS}:{PORT}", node.ca, node.tokens["admin"])

    with ThreadPoolExecutor(10) as pool:
        results = dict(zip(services, pool.map(lambda name: evict(node, kubeconfig, name), services), strict=True))

    reasons = "\n".join(f"{name}: {found['verdict']}" for name, found in results.items())
    print(reasons)
    verdicts = {name: found["verdict"]["result"] for name, found in results.items()}
    assert verdicts == {name: "failed" if kind == "early" else "passed" for name, kind in services.items()}, reasons
    for name, found in results.items():
        (totals,) = found["steady_state"]["requests"]
        assert (totals["group"], totals["unit"]) == (f"{SPACE}/Deployment/{name}", "requests")
        assert totals["sent"] > 30
        assert totals["failed"] > 0 or services[name] == "fixed"
