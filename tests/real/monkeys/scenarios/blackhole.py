"""A pod that stops responding: behind nginx with and without timeouts, and as etcd's leader."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.release import POLL
from tests.real.monkeys.model import INJECTOR, Case, Scenario, chaos
from tests.real.monkeys.workloads import allow_blackholes, nginx_proxy
from tools.cluster import build
from tools.cluster.waiting import until
from tools.weaknesses.images import Image
from tools.weaknesses.manifests import deployment, resolver
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Testbed

ETCD = Image("etcd", lambda: ({"/usr/bin/etcd": build.etcd()}, {}), dict)
MEMBERS = ("etcd-0", "etcd-1", "etcd-2")
API = Service("go", replicas=3, pre_stop=False)
FAIL_OVER = "proxy_connect_timeout 150ms; proxy_read_timeout 1s;"
PASSED = ["passed", "passed (lost requests)", "passed (partly measured)"]
"""A quick failover slows too few requests down to show that the route uses the target."""


@contextmanager
def _etcd(testbed: Testbed) -> Iterator[None]:
    """Provide a cluster of three members, whose leader has the label ``role=leader``."""
    command = (
        *("etcd", "--name=$(POD)", "--data-dir=/tmp/data", "--election-timeout=3000"),
        *("--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://etcd:2379"),
        *("--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=http://$(POD):2380"),
        "--initial-cluster=" + ",".join(f"{member}=http://{member}:2380" for member in MEMBERS),
    )
    pod_name = {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
    etcd = replace(API, runtime="etcd", command=command, port=2379, readiness_path="/version", grace_period=1)
    manifest = deployment(
        "etcd", replace(etcd, container={"env": [pod_name], "envFrom": []}), resolver(testbed.namespace)
    )
    manifest["spec"]["podManagementPolicy"] = "Parallel"
    manifest["spec"]["template"]["spec"]["enableServiceLinks"] = False  # etcd reads variables that start with ETCD_

    admin = testbed.node.admin
    services = {"etcd": {"selector": {"app": "etcd"}, "ports": [{"port": 2379}]}}
    for member in MEMBERS:
        selector = {"statefulset.kubernetes.io/pod-name": member}
        services[member] = {"selector": selector, "ports": [{"port": 2380}], "publishNotReadyAddresses": True}
    for name, spec in services.items():
        admin.create(f"{testbed.objects}/services", {"metadata": {"name": name}, "spec": spec})
    sets = f"/apis/apps/v1/namespaces/{testbed.namespace}/statefulsets"
    admin.create(sets, manifest)
    until("etcd", lambda: admin.get(f"{sets}/etcd")["status"].get("readyReplicas") == len(MEMBERS), 240, POLL)
    leader = until("a leader", lambda: _leader(testbed, "app=etcd"), 60, POLL)
    admin.patch(f"{testbed.objects}/pods/{leader}", {"metadata": {"labels": {"role": "leader"}}})
    yield


def _leader(testbed: Testbed, labels: str) -> str:
    for pod in testbed.node.pods(testbed.namespace, labels):
        metrics = testbed.node.run(
            "busybox", "wget", "-Y", "off", "-qO-", f"http://{pod['status']['podIP']}:2379/metrics"
        )
        if "\netcd_server_is_leader 1" in metrics:
            return pod["metadata"]["name"]
    return ""


def _expect_new_leader(testbed: Testbed) -> None:
    until("another member to lead", lambda: _leader(testbed, "app=etcd,role!=leader"), 35, POLL)


_BLACKHOLE = chaos("pod-blackhole", "api-*", callers=True, traffic=True)
_OF_LEADER = {**_BLACKHOLE, "select": {"labels": "role=leader"}}

SCENARIOS = (
    Scenario(
        "blackhole-etcd",
        {"web": nginx_proxy("etcd:2379", "/version", FAIL_OVER)},
        [Case("leader", "sound", _OF_LEADER, PASSED, "slower", passed=["web", "etcd"], during=_expect_new_leader)],
        fixtures=[allow_blackholes, _etcd],
        images=[ETCD],
        chart_values=INJECTOR,
    ),
    Scenario(
        "blackhole-sound",
        {"api": API, "web": nginx_proxy("api:8080", "/products", FAIL_OVER)},
        [Case("failover", "sound", _BLACKHOLE, PASSED, "slower", passed=["web", "api"])],
        fixtures=[allow_blackholes],
        chart_values=INJECTOR,
    ),
    Scenario(
        "blackhole-weak",
        {"api": API, "web": nginx_proxy("api:8080", "/products", "")},
        [
            Case(
                "no-timeout",
                "weak",
                _BLACKHOLE,
                ["failed"],
                "errors",
                failed=["web"],
                causes=[CauseCode.DEPENDENCY_HANG],
                is_testable=False,  # `api` has nginx's own port, and a test cannot change that in nginx.conf
            )
        ],
        fixtures=[allow_blackholes],
        chart_values=INJECTOR,
    ),
)
