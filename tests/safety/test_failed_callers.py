"""The ``recovery`` guard after a fault on redis during which only its caller failed."""

from datetime import UTC, datetime

import pytest

from simian_army.core.events.attempts import Attempt, StoppedGroup
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Fault
from simian_army.core.model.targets import group_as_target
from simian_army.core.plugins.protocols import Scene
from simian_army.safety.recovery import RecoveryGuard

NOW = datetime(2026, 11, 23, 12, tzinfo=UTC)
REDIS = "shop/StatefulSet/redis"
CART = "shop/Deployment/cart"


@pytest.mark.parametrize(
    ("kind", "group", "allowed"), [("pod-evict", REDIS, True), ("scale-down", REDIS, False), ("pod-evict", CART, False)]
)
def test_dependency_gets_every_fault_but_the_one_that_broke_its_caller(kind, group, allowed):
    stopped = StoppedGroup(NOW, "cart returned 503", callers=(CART,), only_callers_failed=True)
    failed = Attempt("run", "scale", "scale-down", "1", REDIS, "shop", NOW, Phase.REVERTED, False, stopped=stopped)
    scene = Scene(NOW, "test", "chaos", "monkey", Fault(kind, group_as_target(group)), recent=[failed])
    assert RecoveryGuard()(scene).allowed is allowed


def test_analysis_command_adds_the_kind_if_two_failed_workloads_share_a_name():
    twin = "shop/Deployment/redis"
    stopped = StoppedGroup(NOW, "both failed", callers=(twin,), to_analyse=(REDIS, twin))
    failed = Attempt("run", "scale", "scale-down", "1", REDIS, "shop", NOW, Phase.REVERTED, False, stopped=stopped)
    scene = Scene(NOW, "test", "chaos", "monkey", Fault("pod-evict", group_as_target(twin)), recent=[failed])
    assert f"--target {twin}" in RecoveryGuard()(scene).fix.value
