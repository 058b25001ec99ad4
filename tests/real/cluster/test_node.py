"""The real node runs pods and serves their traffic, has no outside network access, and cleans up after itself."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tools.cluster import build, keeper
from tools.cluster.node import RESTRICTED, Node, container, pod_spec
from tools.cluster.node_init import TUNED
from tools.cluster.process import PartDiedError
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
SPACE = "node-test"
OPTED_IN = {"simian-army/chaos": "enabled"}  # faults of later tests may harm every pod of the node


def test_a_service_is_answered_by_each_of_its_pods_and_nothing_leaves_the_node(real_node: Node) -> None:
    real_node.namespace(SPACE, RESTRICTED)
    real_node.workload(SPACE, "web", 3, OPTED_IN)
    real_node.pod(SPACE, "shell", pod_spec(container("shell", "sleep", "3600")), OPTED_IN)
    nobody = {"metadata": {"name": "nobody"}, "spec": {"selector": {"app": "nobody"}, "ports": [{"port": 80}]}}
    services = f"/api/v1/namespaces/{SPACE}/services"
    real_node.admin.create(services, nobody)
    real_node.settle(SPACE)
    pods = {pod["metadata"]["name"] for pod in real_node.pods(SPACE, "app=web")}

    def ask(service: str, times: int) -> set[str]:
        address = real_node.admin.get(f"{services}/{service}")["spec"]["clusterIP"]
        # wget -T crashes in Debian's static busybox
        words = f"for n in $(seq {times}); do timeout 6 wget -q -O - http://{address}/ || exit 1; done"
        return set(real_node.exec(SPACE, "shell", "sh", "-c", words).split())

    def all_answer() -> bool:
        with suppress(PartDiedError):  # nobody does until kube-proxy knows the Service
            return ask("web", 40) == pods
        return False

    until("kube-proxy to know all pods", all_answer)
    with pytest.raises(PartDiedError):
        ask("nobody", 1)
    assert "default" not in real_node.run("ip", "route")
    real_node.remove_namespace(SPACE)


STARTED = """
import sys
from tools.cluster.node import Node, container, pod_spec
with Node(say=lambda text: None) as node:
    node.namespace("a")
    node.pod("a", "stays", pod_spec(container("a", "sleep", "3600")))
    print(node.folder, flush=True)
    sys.stdin.readline()
"""


def test_nothing_is_left_of_a_node_whose_owner_was_killed(real_node: Node) -> None:
    before = machine_state()
    words = [sys.executable, "-c", STARTED]
    tree = build.HERE.parents[1]
    with subprocess.Popen(words, cwd=tree, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as owner:
        assert owner.stdout
        folder = Path(owner.stdout.readline().strip())
        assert len(list(processes(folder.name))) > 10
        assert machine_state() == before, "while it runs, the machine is as it was"
        os.kill(owner.pid, signal.SIGKILL)
    until("its processes to end", lambda: not list(processes(folder.name)))
    until("its files to go", lambda: not folder.exists())
    until("its control groups to go", lambda: not any(place.exists() for place in keeper.groups(folder.name)))
    assert machine_state() == before


def machine_state() -> dict[str, str]:
    """Return the interfaces, routes, mounts and kernel settings that a node might change."""
    commands = (["ip", "-o", "link"], ["ip", "route"], ["ip", "netns"])
    said = {str(words): subprocess.run(words, capture_output=True, text=True, check=True).stdout for words in commands}
    files = [Path("/proc/self/mountinfo"), *(Path("/proc/sys", name) for name in TUNED)]
    return said | {str(file): file.read_text() for file in files if file.exists()}


def processes(name: str) -> Iterator[int]:
    """Return the processes in control groups of that name."""
    for place in Path("/proc").glob("[0-9]*/cgroup"):
        try:
            if name in place.read_text():
                yield int(place.parent.name)
        except OSError:
            continue
