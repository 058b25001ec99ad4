"""A stand-in for a network plugin that enforces NetworkPolicies, which the nodes' bridge plugin does not.

It isolates each pod that a policy selects. Like Calico and Antrea, it accepts established connections and the kubelet's
probes. Its rules exist only in the nodes' network namespace.
"""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.real.harness.release import POLL
from tools.cluster.node import container, pod_spec
from tools.cluster.waiting import until
from tools.weaknesses.testbed import Testbed

ENFORCER = "enforcer"


@contextmanager
def enforce_policies(testbed: Testbed) -> Iterator[None]:
    """Enforce a namespace's policies until the block ends."""
    _create_daemon_set(testbed)
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        enforcing = pool.submit(_enforce, testbed, stop)
        try:
            yield
        finally:
            stop.set()
            enforcing.result()


def _create_daemon_set(testbed: Testbed) -> None:
    """Create the DaemonSet that the fault looks for. It only sleeps, so no fault may count as a test of it."""
    admin = testbed.node.admin
    labels = {"app": ENFORCER}
    template = {"metadata": {"labels": labels}, "spec": pod_spec(container("app", "sleep", "86400"))}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    sets = f"/apis/apps/v1/namespaces/{testbed.namespace}/daemonsets"
    admin.create(sets, {"metadata": {"name": ENFORCER}, "spec": spec})
    until("the enforcer", lambda: admin.get(f"{sets}/{ENFORCER}")["status"]["numberReady"], 600, POLL)


def _enforce(testbed: Testbed, stop: threading.Event) -> None:
    isolated = set[str]()
    while isolated or not stop.is_set():
        selected = set() if stop.wait(1) else _selected_addresses(testbed)
        for address in selected ^ isolated:
            action = "--insert" if address in selected else "--delete"
            for side in ("--source", "--destination"):
                rule = (side, address, "--match", "conntrack", "--ctstate", "NEW", "--jump", "DROP")
                testbed.node.run("iptables", "--wait", action, "FORWARD", *rule)
        isolated = selected


def _selected_addresses(testbed: Testbed) -> set[str]:
    addresses = set[str]()
    policies = f"/apis/networking.k8s.io/v1/namespaces/{testbed.namespace}/networkpolicies"
    for policy in testbed.node.admin.items(policies):
        labels = policy["spec"]["podSelector"]["matchLabels"]
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        addresses.update(pod["status"]["podIP"] for pod in testbed.node.pods(testbed.namespace, selector))
    return addresses
