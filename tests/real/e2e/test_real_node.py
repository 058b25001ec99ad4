"""Faults that need running containers, on a real node. tests/helm/test_install_node.py has the others."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from tools.cluster.fleet import KEY
from tools.cluster.node import RESTRICTED, Node, container, pod_spec
from tools.cluster.waiting import until

SPACE = "containers"
OPTED_IN = {"simian-army/chaos": "enabled"}


@pytest.fixture
def node(real_node: Node, monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    """The node, with the Deployment ``web`` and the Job ``work`` in a restricted namespace."""
    monkeypatch.setenv("KUBECONFIG", str(real_node.kubeconfig))
    real_node.namespace(SPACE, RESTRICTED)
    real_node.workload(SPACE, "web", 2, OPTED_IN)
    spec = {**pod_spec(container("app", "sleep", "3600")), "restartPolicy": "Never"}
    template = {"metadata": {"labels": {"app": "work", **OPTED_IN}}, "spec": spec}
    job = {"kind": "Job", "metadata": {"name": "work"}, "spec": {"template": template}}
    real_node.admin.create(f"/apis/batch/v1/namespaces/{SPACE}/jobs", job)
    real_node.settle(SPACE)
    # The controller updates the status a second after the pod, and a fault refuses an object that changes meanwhile.
    job_path = f"/apis/batch/v1/namespaces/{SPACE}/jobs/work"
    until("the Job to be ready", lambda: real_node.admin.get(job_path)["status"].get("ready"))
    yield real_node
    real_node.remove_namespace(SPACE)


@contextmanager
def injected(node: Node, folder: Path, fault: str, select: str = "labels: app=web") -> Iterator[str]:
    """Inject a fault, for as long as the ``with`` lasts; returns the effect that was observed."""
    kube = f"context: {node.context}, cluster_uid: {node.uid}, namespaces: [{SPACE}]"
    monkey = f"name: m, use: chaos, on: kubernetes, schedule: {{every: 2h}}, hold: 10m, select: {{{select}}}"
    (folder / "simian.yaml").write_text(f"""\
fleet: faults
dry_run: false
key: {KEY}
platforms: {{kubernetes: {{{kube}}}}}
safety: {{budget: {{cooldown: 0s, max_percent: 100}}}}
monkeys: [{{{monkey}, with: {{fault: {fault}}}}}]
""")
    with open_context(read_config(folder / "simian.yaml")) as context, build_app(context) as app:
        context.lease.acquire()
        outcome = app.engine.fire(app.monkeys_by_name["m"], context.clock.now())
        events = {str(event.phase): event.data for event in context.ledger.query(run=outcome.run.id)}
        assert "observed" in events, events
        yield str(events["observed"]["detail"])
        app.fault_holder.end("", "the test ends it")

        def is_reverted() -> bool:
            app.fault_holder.tick()
            return not app.fault_holder.active.open()

        until("the fault to be reverted", is_reverted)


def hogs(node: Node) -> list[str]:
    names = [pod["metadata"]["name"] for pod in node.pods(SPACE)]
    return [name for name in names if name.startswith("simian-army-")]


@pytest.mark.parametrize(
    ("fault", "is_used"),
    [
        ("cpu-hog, params: {millicores: 400}", lambda use: use("cpuacct.usage") >= 400_000_000),
        ("memory-hog, params: {megabytes: 128}", lambda use: use("memory.usage_in_bytes") >= 128 << 20),
    ],
)
def test_a_hog_uses_what_it_was_told_to(node: Node, tmp_path: Path, fault: str, is_used: Callable[[Any], bool]) -> None:
    with injected(node, tmp_path, fault) as effect:
        assert "is Running and ready on" in effect
        (hog,) = hogs(node)
        until(fault, lambda: is_used(lambda file: node.used(SPACE, hog, file)))
    assert hogs(node) == []


def test_a_suspended_job_has_no_pod_until_it_is_reverted(node: Node, tmp_path: Path) -> None:
    def running() -> set[str]:
        pods = node.pods(SPACE, "app=work")
        return {pod["metadata"]["uid"] for pod in pods if pod["status"].get("phase") == "Running"}

    first = until("the pod of the job to run", running)
    with injected(node, tmp_path, "job-suspend", "names: [work]") as effect:
        assert effect == "the Job is suspended (active pods: 0)"
        assert running() == set()
    assert until("another pod to run", running) != first
