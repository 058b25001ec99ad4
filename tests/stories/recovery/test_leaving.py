"""``simian leave`` reverts all faults and deletes the fleet's objects in the cluster, or reports what prevents that."""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from shlex import split

import pytest

from simian_army.app.context import read_config
from simian_army.app.without_ledger import open_uninstaller
from simian_army.cli.revert import revert
from simian_army.core.model import marks
from simian_army.core.util.errors import ConfigError, PlatformError
from simian_army.core.util.values import replace
from simian_army.embedded.kube.request import Request
from simian_army.faults.kubernetes.secret_fault.secret_backup import FLEET_LABEL, RUN_LABEL, SOURCE_ANNOTATION
from simian_army.platforms.kubernetes.records.own_objects import OwnObjects
from simian_army.recovery.uninstall import UninstallError
from tests.stories.shop import CORDON_NODES, EVICT_PODS, Shop, monkey, run_monkey, workload
from tools.cluster.waiting import BUSY

OWN = ("agent", "watchdog")


@dataclass
class Fleet:
    """A fleet whose agent, watchdog, lease, halt and records are in the namespace ``shop``."""

    shop: Shop
    steps: list[str] = field(default_factory=list)

    def configure(self, *monkeys: str) -> None:
        own = "{namespace: shop}"
        self.shop.configure(*monkeys, more=f"leader: {own}\nhalt: {own}\nwatchdog: {own}")

    def leave(self, deployments: Sequence[str] = OWN, timeout: float = 8) -> None:
        with open_uninstaller(read_config(self.shop.config), self.shop.clock) as uninstaller:
            uninstaller.uninstall(deployments, "it is over", timeout, self.steps.append)

    def replicas(self) -> list[int]:
        return [self.shop.get("Deployment", name)["spec"]["replicas"] for name in OWN]

    def objects(self) -> list[str]:
        """Return the names of the fleet's own objects."""
        found = [own for kind in ("Secret", "Lease", "ConfigMap") for own in self.shop.server.objects(kind, "shop")]
        return [own["metadata"]["name"] for own in found if own["metadata"]["name"].startswith("simian")]


@pytest.fixture
def fleet(shop: Shop) -> Fleet:
    lease = {"acquireTime": "2026-11-23T12:00:00.000000Z", "leaseDurationSeconds": 15, "holderIdentity": ""}
    metadata = {"name": "simian-army-test", "namespace": "shop"}  # a new one could only be taken after 15 s
    shop.create(
        *(workload("Deployment", name, {}, replicas=1) for name in OWN),
        {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": lease},
    )
    fleet = Fleet(shop)
    fleet.configure(EVICT_PODS, CORDON_NODES)
    return fleet


def hold_and_crash(shop: Shop) -> None:
    with shop.app(watchdog=True) as app:
        assert run_monkey(app, "nodes").taken
    shop.stop_watchdogs()
    assert shop.cordoned() == ["node-a"]


@pytest.mark.slow
def test_a_fleet_that_leaves_reverts_everything_and_leaves_nothing(fleet: Fleet) -> None:
    hold_and_crash(fleet.shop)
    assert fleet.objects()
    fleet.shop.config.write_text(fleet.shop.config.read_text().replace("dry_run: false", "dry_run: true"))
    fleet.leave()
    assert fleet.shop.cordoned() == [], "what is held is real, whatever this file says"
    assert fleet.objects() == []
    assert fleet.replicas() == [0, 0]
    fleet.leave(["agent", "unknown"])  # once more finds nothing to do


@pytest.mark.slow
def test_a_mark_of_unknown_origin_keeps_the_fleet_halted_and_its_watchdog_running(fleet: Fleet) -> None:
    hold_and_crash(fleet.shop)
    fleet.shop.change(
        "Node", "node-b", {"metadata": {"labels": {marks.LABEL: "true"}, "annotations": {marks.ANNOTATION: "?"}}}
    )
    with pytest.raises(UninstallError, match="node-b"):
        fleet.leave()
    assert fleet.shop.cordoned() == [], "what could be reverted was"
    assert fleet.replicas() == [0, 1]
    assert fleet.shop.get("ConfigMap", "simian-army-halt")["metadata"]["annotations"]["simian-army/halt"]


@pytest.mark.slow
def test_what_an_installation_with_another_key_left_is_named_with_what_to_do(fleet: Fleet) -> None:
    hold_and_crash(fleet.shop)
    text = fleet.shop.config.read_text()
    fleet.shop.config.write_text(re.sub(r"^key: .*$", "key: another-key-0123456789", text, flags=re.MULTILINE))
    with pytest.raises(
        UninstallError,
        match="(?s)delete the record from the Secrets in namespace.*node-a has a mark that",
    ):
        fleet.leave()
    assert fleet.shop.cordoned() == ["node-a"], "anybody could have written that"


@pytest.mark.slow
@pytest.mark.parametrize("is_over", [False, True])
def test_an_old_mark_is_named_with_the_commands_that_undo_the_fault_or_remove_it(fleet: Fleet, is_over: bool) -> None:
    hold_and_crash(fleet.shop)
    for secret in fleet.shop.server.objects("Secret", "shop"):  # the watchdog's records
        path = f"/api/v1/namespaces/shop/secrets/{secret['metadata']['name']}"
        assert fleet.shop.server.answer(Request("DELETE", path, b"", {}))[0] == 200
    fleet.shop.clock.passed += 2 * 24 * 3600
    with pytest.raises(UninstallError) as caught:
        fleet.leave()
    assert fleet.shop.cordoned() == ["node-a"]
    assert fleet.replicas() == [1, 1], "the agent can be asked, which has the ledger"
    undo, remove = (split(command) for command in re.findall("`([^`]*)`", str(caught.value)))
    if is_over:
        assert remove[:6] == ["kubectl", "--context", "here", "patch", "node", "node-a"]
        fleet.shop.change("Node", "node-a", {**json.loads(remove[-1]), "spec": {"unschedulable": None}})
    else:
        assert undo[3:] == ["-c", str(fleet.shop.config)]
        assert revert(undo[2], config=fleet.shop.config) == 0
    fleet.leave()
    assert fleet.shop.cordoned() == []
    assert fleet.objects() == []


@pytest.mark.slow
def test_an_agent_that_does_not_stop_keeps_everything_as_it_is(fleet: Fleet, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(OwnObjects, "pods", lambda _self, _namespace, name: [f"{name}-1"])
    hold_and_crash(fleet.shop)
    with pytest.raises(UninstallError, match="agent-1"):
        fleet.leave(timeout=1)
    assert fleet.shop.cordoned() == ["node-a"]


def test_a_fleet_outside_a_cluster_has_nothing_to_leave(shop: Shop) -> None:
    with pytest.raises(ConfigError, match="has no Kubernetes objects"), open_uninstaller(read_config(shop.config)):
        pass


@pytest.mark.slow
@pytest.mark.parametrize("owner", ["test", "another"])
def test_a_backup_that_is_left_keeps_its_fleet_and_comes_with_the_commands_that_restore_it(
    fleet: Fleet, owner: str
) -> None:
    """Only people know whether the value of a Secret is still needed that no held fault belongs to."""
    metadata = {
        "name": "simian-army-kept-r1-u1",
        "namespace": "shop",
        "labels": {RUN_LABEL: "r1", FLEET_LABEL: owner},
        "annotations": {SOURCE_ANNOTATION: "token/a"},
    }
    fleet.shop.create({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"value": "dHJ1ZQ=="}})
    fleet.configure(monkey("secrets", "secret-fault, params: {key: a}", hold="1h"))
    if owner == "another":
        fleet.leave()
    else:
        with pytest.raises(UninstallError) as caught:
            fleet.leave(timeout=2)
        commands = [line.strip() for line in str(caught.value).splitlines() if "kubectl --context here " in line]
        assert commands[0].startswith("kubectl --context here patch secret token -n shop --type=merge")
        assert commands[1:] == ["kubectl --context here delete secret simian-army-kept-r1-u1 -n shop"]
    assert "simian-army-kept-r1-u1" in fleet.objects()


@pytest.mark.slow
def test_it_says_that_game_day_objects_are_kept(fleet: Fleet) -> None:
    fleet.shop.config.write_text(fleet.shop.config.read_text() + "game_day_objects: {monkeys: [pods]}\n")
    fleet.leave()
    assert fleet.steps[-1].endswith("GameDay objects and their CRD are kept")


@pytest.mark.slow
def test_fleet_stays_if_leftovers_cannot_be_listed(fleet: Fleet) -> None:
    def find_leftovers() -> list[str]:
        raise PlatformError("secrets are forbidden")

    with open_uninstaller(read_config(fleet.shop.config)) as uninstaller:
        blind = replace(uninstaller, leftover_finders=[find_leftovers])
        with pytest.raises(UninstallError, match="secrets are forbidden"):
            blind.uninstall([], "the test is over", BUSY, lambda _: None)
