"""The evictions that restart a latency fault's callers use that fault's slot of ``concurrent``."""

from datetime import UTC, datetime

import pytest

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Fault
from simian_army.core.model.targets import group_as_target
from simian_army.core.plugins.protocols import Scene
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.scheduler.working_days import WorkingWeek

NOW = datetime(2026, 11, 23, 12, tzinfo=UTC)


def latency(run):
    return Attempt(run, "slow", "service-latency", "service", "", "shop", NOW, Phase.INJECTED, True)


def eviction(run):
    return Attempt(run, "slow", "pod-evict", "pod", "", "shop", NOW, Phase.INJECTED, True, is_restart=True)


@pytest.mark.parametrize(
    ("active", "restart_for", "allowed"),
    [
        pytest.param([latency("a"), latency("b"), eviction("b")], "a", True, id="restart with every slot taken"),
        pytest.param([latency("a"), eviction("a")], "", True, id="another fault during a restart"),
        pytest.param([latency("a"), latency("b")], "", False, id="third fault"),
        pytest.param([latency("a"), eviction("b")], "", False, id="eviction that outlives its fault"),
        pytest.param([latency("a"), eviction("a"), eviction("a")], "a", False, id="batch above the limit"),
    ],
)
def test_two_slots(active, restart_for, allowed):
    fault = Fault("pod-evict", group_as_target("shop/Deployment/cart"), restart_for=restart_for)
    guard = BudgetGuard(Limits(concurrent=2), WorkingWeek(UTC))
    assert guard(Scene(NOW, "test", "chaos", "slow", fault, recent=active)).allowed is allowed
