"""The agent on a real kube-apiserver, whose audit log verifies what the agent did."""

import base64
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.app.context import read_config
from simian_army.app.without_ledger import open_uninstaller
from simian_army.faults.kubernetes.secret_fault.secret_backup import FLEET_LABEL, RUN_LABEL, SOURCE_ANNOTATION
from tools.cluster import build
from tools.cluster.audit import Call
from tools.cluster.fleet import FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
SPACE = "shop"
IN = {"simian-army/chaos": "enabled"}


@pytest.fixture(scope="module")
def shop(real_cluster: Cluster) -> Iterator[Cluster]:
    """A namespace with three Deployments of five pods. ``shy`` has not opted in."""
    real_cluster.namespace(SPACE)
    for name in ("web", "cart", "shy"):
        real_cluster.deployment(SPACE, name, 5, template_labels={} if name == "shy" else IN)
    real_cluster.settle(SPACE)
    yield real_cluster
    real_cluster.remove_namespace(SPACE)


def evictions(cluster: Cluster, since: int) -> list[Call]:
    """Return the evictions that we asked for and the server granted."""
    calls = [call for call in cluster.calls(since) if call.evicts and call.namespace == SPACE]
    return [call for call in calls if call.agent.startswith("simian-army/")]


def test_the_ledger_and_the_audit_log_agree_although_the_agent_is_killed(shop: Cluster, tmp_path: Path) -> None:
    made = fleet(shop, tmp_path, FleetOptions(namespaces=SPACE, schedule="every: 1s"))
    since = shop.audit_mark()
    first = made.start()
    until("some evictions", lambda: len(evictions(shop, since)) >= 3, 120)
    first.kill()
    before = len(evictions(shop, since))
    second = made.start()
    until("some more evictions", lambda: len(evictions(shop, since)) >= before + 3, 120)
    second.stop()
    assert second.code == 0, made.logs()

    evicted = evictions(shop, since)
    events = made.events()
    assert {call.name.split("-")[0] for call in evicted} <= {"web", "cart"}
    uids = [call.uid for call in evicted]
    targets = {phase: [event["target"] for event in events if event["event"] == phase] for phase in PHASES}
    assert len(set(uids)) == len(uids)
    assert set(uids) <= set(targets["intended"]), "the intent is recorded first"
    assert sorted(targets["injected"]) == sorted(set(targets["injected"]) & set(uids))
    assert set(uids) - set(targets["injected"]) <= set(targets["unknown"]), "the one that the kill cut off"
    assert len(targets["unknown"]) <= 1
    assert "complete and unchanged" in made.simian("audit", "verify").stdout


PHASES = ("intended", "injected", "unknown")


def test_another_cluster_than_the_configured_one_is_refused(shop: Cluster, tmp_path: Path) -> None:
    made = fleet(shop, tmp_path, FleetOptions(namespaces=SPACE))
    made.config.write_text(made.config.read_text().replace(shop.uid, "not-this-one"))
    refused = made.simian("run")
    assert (refused.returncode, f"cluster_uid: {shop.uid}" in refused.stderr) == (2, True)


def typed(command: str, kubeconfig: Path) -> subprocess.CompletedProcess[str]:
    """Type a command of kubectl into a shell."""
    path = f"{build.kubectl().parent}:{os.environ['PATH']}"
    env = {"PATH": path, "KUBECONFIG": str(kubeconfig), "HOME": str(kubeconfig.parent)}
    return subprocess.run(["sh", "-c", command], env=env, capture_output=True, text=True, timeout=120, check=False)


def test_a_backup_of_a_secret_is_restored_by_the_commands_that_leave_prints(
    shop: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made = fleet(shop, tmp_path, FleetOptions(namespaces=SPACE))
    text = made.config.read_text().replace("on: kubernetes, ", "on: kubernetes, hold: 10m, ")
    text = text.replace("fault: pod-evict", "fault: secret-fault, params: {key: tls.pem}")
    made.config.write_text(f"{text}watchdog: {{namespace: {SPACE}}}\n")
    secrets = f"/api/v1/namespaces/{SPACE}/secrets"
    value = base64.b64encode(b'it\'s "true" $(of) `it` \\ \xc3\xa4\n').decode()
    shop.admin.create(secrets, {"metadata": {"name": "token"}, "data": {"tls.pem": "", "other": "Yg=="}})
    for name, owner in (("simian-army-kept-r1-u1", "real-ground"), ("theirs", "another")):
        about = {"labels": {RUN_LABEL: "r1", FLEET_LABEL: owner}, "annotations": {SOURCE_ANNOTATION: "token/tls.pem"}}
        shop.admin.create(secrets, {"metadata": {"name": name, **about}, "data": {"value": value}})
    monkeypatch.setenv("KUBECONFIG", str(made.kubeconfig))
    with open_uninstaller(read_config(made.config)) as uninstaller:
        ((printed,),) = [find() for find in uninstaller.leftover_finders]
        for command in [line for line in printed.splitlines() if line.strip().startswith("kubectl ")]:
            done = typed(command, made.kubeconfig)
            assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        assert [find() for find in uninstaller.leftover_finders] == [[]]
    left = {one["metadata"]["name"]: one.get("data") for one in shop.admin.items(secrets)}
    assert left == {"token": {"tls.pem": value, "other": "Yg=="}, "theirs": {"value": value}}
