"""With a real API server and controllers, a monkey runs once after each completed rollout."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.agent import after_rollouts
from simian_army.app.agent import build_agent
from simian_army.app.build import build_app
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from tests.stories.shop import events, finish
from tools.cluster.fleet import FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.cluster.waiting import pause, until

SPACE = "after-rollouts"
APPLY = {"Content-Type": "application/apply-patch+yaml"}
WEB = f"{SPACE}/Deployment/web"
DB = f"{SPACE}/StatefulSet/db"


@pytest.fixture
def cluster(real_cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    monkeypatch.setattr(after_rollouts, "MAX_AGE", 0)
    monkeypatch.setenv("KUBECONFIG", str(real_cluster.kubeconfig))
    real_cluster.namespace(SPACE)
    yield real_cluster
    real_cluster.remove_namespace(SPACE)


def release(cluster: Cluster, kind: str, name: str, version: int, *, works: bool = True) -> None:
    """Apply a workload, and wait until its rollout is over, or has begun if it never ends."""
    labels = {"app": name}
    url = f"/apis/apps/v1/namespaces/{SPACE}/{kind.lower()}s/{name}"
    pod = {
        "containers": [{"name": "app", "image": f"example.invalid/app:{version}"}],
        "terminationGracePeriodSeconds": 1,
        "nodeSelector": {} if works else {"there-is": "no-such-node"},
    }
    template = {"metadata": {"labels": {**labels, "simian-army/chaos": "enabled"}}, "spec": pod}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    spec |= {"serviceName": name} if kind == "StatefulSet" else {}
    body = {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    cluster.admin.raw("PATCH", f"{url}?fieldManager=helm", body, APPLY)

    def is_over() -> bool:
        found = cluster.admin.get(url)
        status = found.get("status", {})
        if status.get("observedGeneration") != found["metadata"]["generation"]:
            return False
        counts = {status.get(key) for key in ("replicas", "updatedReplicas", "availableReplicas")}
        return counts == {3} if works else status.get("unavailableReplicas", 0) > 0

    until(f"the rollout of {name}", is_over, 180)


def test_each_new_revision_gets_one_fault(cluster: Cluster, tmp_path: Path) -> None:
    made = fleet(cluster, tmp_path, FleetOptions(namespaces=SPACE, schedule="after: rollout"))
    made.config.write_text(made.config.read_text().replace("per_group: 1, max_percent: 34", "max_percent: 100"))
    for kind, name in (("Deployment", "web"), ("StatefulSet", "db")):
        release(cluster, kind, name, 1)
    with open_context(read_config(made.config)) as context, build_app(context) as app:
        context.lease.acquire()
        agent = build_agent(app)
        assert agent.make_rollout_watcher
        watcher = agent.make_rollout_watcher(agent)

        def affected() -> list[str]:
            watcher.run_once()
            finish(app)
            return sorted(event.data["group"] for event in events(app, Phase.INTENDED))

        assert affected() == []
        pause(1)  # the API server tells in whole seconds which revision is newer
        for kind, name in (("Deployment", "web"), ("StatefulSet", "db")):
            release(cluster, kind, name, 2)
        until("a fault in each workload", lambda: affected() == [WEB, DB], 120)

        release(cluster, "Deployment", "web", 3, works=False)
        assert affected() == [WEB, DB], "this rollout never ends"
        release(cluster, "Deployment", "web", 2)  # as `kubectl rollout undo` does
        release(cluster, "StatefulSet", "db", 1)
        for _ in range(3):
            assert affected() == [WEB, DB], "a rollback is no rollout"

        release(cluster, "Deployment", "web", 4)
        until("a fault after the next release", lambda: affected() == [WEB, WEB, DB], 120)
