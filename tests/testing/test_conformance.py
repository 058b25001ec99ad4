"""Each check in the conformance suite fails for a fault kind that violates it, and passes for a correct one."""

import ast
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from examples.cut.cut import ServiceCut
from simian_army import Conflict, Evidence, Fault, Mark, testing
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.aws.zone_shift.zone_shift import ZoneShift
from simian_army.faults.kubernetes.common.field_change import FieldFault
from simian_army.faults.kubernetes.pod_delete import PodDelete
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency
from simian_army.testing import (
    CHECKS,
    CloudWorld,
    FaultCase,
    KubernetesWorld,
    LinkWorld,
    Nonconformity,
    Suite,
    conformance,
)
from simian_army.testing.world import World
from tests.faults.suites import PARAMETERS
from tests.testing.broken_faults import BROKEN, DONE, RevertsMany, UndoWithTuple

WEB = {"apiVersion": "v1", "kind": "Service", "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}


class SharedCluster(KubernetesWorld):
    """One cluster for all tests: to close it only removes the targets that are left."""

    def close(self) -> None:
        self._disconnect()
        for objects in self._objects_of.values():
            for obj in objects:
                self._server.cluster.store.remove(self._key_of(obj))
        self._objects_of.clear()


@pytest.fixture(scope="module")
def cluster() -> Iterator[SharedCluster]:
    cluster = SharedCluster(like={"service": WEB})
    yield cluster
    super(SharedCluster, cluster).close()


def run(suite: type[Suite], check: str) -> None:
    """Run one check as pytest does."""
    try:
        getattr(suite(f"test_{check}"), f"test_{check}")()
    finally:
        suite.tearDownClass()


@pytest.mark.slow
@pytest.mark.parametrize(("check", "fault_kind", "message"), BROKEN, ids=lambda value: getattr(value, "__name__", None))
def test_a_check_finds_the_broken_promise(cluster: SharedCluster, check: str, fault_kind: Any, message: str) -> None:
    with pytest.raises(Nonconformity) as error:
        run(conformance(fault_kind, lambda: cluster), check)
    assert message in str(error.value)


def test_every_check_can_fail() -> None:
    assert {check for check, _, _ in BROKEN} == {check.name for check in CHECKS}


@pytest.mark.slow
@pytest.mark.parametrize("check", [check.name for check in CHECKS])
def test_a_good_fault_kind_passes_every_check(cluster: SharedCluster, check: str) -> None:
    run(conformance(RevertsMany, lambda: cluster), check)


class MissingPermission(InstanceStop):
    """It does not declare that it starts instances."""

    permissions = tuple(name for name in InstanceStop.permissions if name != ("ec2:StartInstances",))


class RevertsNothing(ProxyLatency):
    """It leaves its toxic."""

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return DONE


@pytest.mark.slow
@pytest.mark.parametrize(
    ("world", "check", "fault_kind", "message"),
    [
        (CloudWorld, "permissions", MissingPermission, "does not declare: ec2:StartInstances"),
        (LinkWorld, "other_place", RevertsNothing, "connected to another server: the revert reported success"),
        (LinkWorld, "write_ahead", RevertsNothing, "the revert reported success, but"),
    ],
)
def test_checks_fail_on_aws_and_toxiproxy_too(world: Any, check: str, fault_kind: Any, message: str) -> None:
    with pytest.raises(Nonconformity) as error:
        run(conformance(fault_kind, world), check)
    assert message in str(error.value)


@pytest.mark.slow
def test_permissions_check_needs_no_earlier_check_to_create_targets() -> None:
    run(conformance(ZoneShift, CloudWorld, *PARAMETERS["zone-shift"]), "permissions")


class SeesNothingIfTold(ServiceCut):
    """It reports no effect with the parameter ``blind``."""

    params = {"blind": "whether it does not look"}  # noqa: RUF012

    def observe(self, fault: Fault) -> Evidence:
        return Evidence(holds=False, detail="blind") if fault.params.get("blind") else super().observe(fault)


def test_the_effect_is_checked_with_all_given_parameters(cluster: SharedCluster) -> None:
    run(conformance(SeesNothingIfTold, lambda: cluster, FaultCase(), FaultCase({"blind": False})), "effect")
    with pytest.raises(Nonconformity, match="reported no effect: blind"):
        run(conformance(SeesNothingIfTold, lambda: cluster, FaultCase(), FaultCase({"blind": True})), "effect")


class KeepsCopies(ScaleDown):
    """It removes its mark from the Deployment only, which has copied its annotations to its ReplicaSets."""

    inject = FieldFault.inject
    revert = FieldFault.revert


def test_a_copy_of_the_mark_on_a_replicaset_is_named_with_what_removes_it(cluster: SharedCluster) -> None:
    expected = r"not removed from replicaset shop/.*copied from the Deployment; remove it with simian_army.copies"
    with pytest.raises(Nonconformity, match=expected):
        run(conformance(KeepsCopies, lambda: cluster, FaultCase({"to": 0})), "write_ahead")


class ConflictsOnce(ServiceCut):
    """Its first revert meets a conflict."""

    has_conflict = True

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        if self.has_conflict:
            self.has_conflict = False
            raise Conflict("it changed meanwhile")
        return super().revert(fault, mark)


def test_a_revert_is_tried_again_after_a_conflict_like_by_the_agent(cluster: SharedCluster) -> None:
    run(conformance(ConflictsOnce, lambda: cluster), "revert_twice")


def test_every_check_names_undo_data_that_are_no_json(cluster: SharedCluster) -> None:
    for check in ("write_ahead", "crash_points", "revert_twice"):
        with pytest.raises(Nonconformity, match=r"undo .*no tuple, set, date or NaN"):
            run(conformance(UndoWithTuple, lambda: cluster), check)


def test_an_incomplete_class_is_told_everything_that_it_lacks() -> None:
    with pytest.raises(ValueError, match="Nothing lacks target_kind, reversible, .* revert: see simian_army.FaultKind"):
        conformance(type("Nothing", (), {"name": "nothing", "platform": "kubernetes"}), KubernetesWorld)


def test_a_check_is_left_out_by_its_name_and_with_a_reason() -> None:
    suite = conformance(RevertsMany, KubernetesWorld, without={"timeouts": "its server never answers anyway"})
    assert "timeouts" not in suite.asked and not hasattr(suite, "test_timeouts")
    for without in ({"timeout": "no check has this name"}, {"timeouts": ""}):
        with pytest.raises(ValueError, match="checks for this fault"):
            conformance(RevertsMany, KubernetesWorld, without=without)


def test_a_world_needs_no_other_places(cluster: SharedCluster) -> None:
    methods = {
        name: staticmethod(getattr(cluster, name))
        for name in vars(World)
        if callable(vars(World)[name]) and name[0] != "_"
    }
    own_world = type("OwnWorld", (), {**methods, "fleet": cluster.fleet, "key": cluster.key})
    suite = conformance(ServiceCut, own_world)
    assert "other_place" in suite.asked
    run(suite, "other_place")


def test_checks_of_held_faults_are_left_out_for_momentary_ones() -> None:
    suite = conformance(PodDelete, KubernetesWorld)
    left_out = {check.name for check in CHECKS} - {*suite.asked}
    assert left_out == {
        "write_ahead",
        "restores",
        "revert_many",
        "changed_meanwhile",
        "mark_forged",
        "mark_lost",
        "other_place",
    }


def test_after_a_failed_check_the_next_has_a_new_world() -> None:
    opened: list[LinkWorld] = []

    def open_world() -> LinkWorld:
        opened.append(LinkWorld())
        return opened[-1]

    suite = conformance(RevertsNothing, open_world)
    for check in ("docstring", "write_ahead", "docstring", "json"):
        with suppress(Nonconformity):
            getattr(suite(f"test_{check}"), f"test_{check}")()
    suite.tearDownClass()
    assert len(opened) == 2


@pytest.mark.slow
def test_the_suite_needs_neither_pytest_nor_anything_else_that_we_do_not_install() -> None:
    code = "import sys; sys.modules['pytest'] = None; import simian_army.testing"
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)
    files = [file.read_text() for file in Path(testing.__file__).parent.rglob("*.py")]
    nodes = [node for text in files for node in ast.walk(ast.parse(text))]
    modules = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    modules |= {node.module for node in nodes if isinstance(node, ast.ImportFrom) and not node.level}
    packages = {name.partition(".")[0] for name in modules} - sys.stdlib_module_names
    assert packages == {"simian_army", "botocore", "msgspec"}
