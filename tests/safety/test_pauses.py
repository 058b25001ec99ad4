"""Failed evictions hold their slots of ``concurrent`` until their workloads recover."""

from datetime import UTC, timedelta

import pytest

from simian_army.core.events.attempts import Pause, SpentRate
from simian_army.core.events.event import Phase
from simian_army.core.util.values import replace
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.scheduler.working_days import WorkingWeek
from tests.safety.scenes import NOW, WEB, attempt, denied, pod, scene

CART = "shop/Deployment/cart"
SEARCH = "other/Deployment/search"
TWO_SLOTS = BudgetGuard(Limits(concurrent=2), WorkingWeek(UTC))


def active(group):
    return attempt(f"pod-of-{group}", group, phase=Phase.OBSERVED, still=True)


def unrecovered(group):
    return replace(active(group), is_unrecovered=True)


def test_unrecovered_failures_in_every_slot_pause_the_fleet():
    assert TWO_SLOTS.pauses([unrecovered(CART), unrecovered(SEARCH)]) == [Pause("", 2, (CART, SEARCH))]


def test_an_active_fault_will_free_its_slot():
    recent = [unrecovered(CART), active(SEARCH)]
    assert TWO_SLOTS.pauses(recent) == []
    assert "wait" in TWO_SLOTS(scene(recent=recent)).fix.text


def test_a_monkey_is_paused_only_by_its_own_failures():
    guard = replace(TWO_SLOTS, monkeys={"pods": Limits(concurrent=1), "nodes": Limits(concurrent=1)})
    assert guard.pauses([unrecovered(CART)]) == [Pause("pods", 1, (CART,))]


def test_the_denial_counts_the_workloads_without_naming_them():
    decision = TWO_SLOTS(scene(recent=[unrecovered(CART), unrecovered(SEARCH)]))
    reason = denied(decision, final=True)
    assert "paused: 2 failed workloads" in reason
    assert "search" not in reason + decision.fix.text
    assert "simian status" in decision.fix.text


@pytest.mark.parametrize("limits", [Limits(per_group=1), Limits(max_percent=50), Limits(per_namespace=1)])
def test_an_unrecovered_failure_is_not_called_active(limits):
    peers = [pod("web-1"), pod("web-2")]
    decision = BudgetGuard(limits, WorkingWeek(UTC))(scene(peers[0], peers=peers, recent=[unrecovered(WEB)]))
    assert "active" not in denied(decision) + decision.fix.text
    assert decision.fix.change != "wait"


def test_a_spent_rate_ends_when_the_guard_allows_a_fault_again():
    guard = BudgetGuard(Limits(per_hour=2), WorkingWeek(UTC))
    recent = [attempt(ago=timedelta(minutes=minutes)) for minutes in (50, 40, 30)]
    (spent,) = guard.spent_rates(recent, NOW)
    assert spent == SpentRate("", "per_hour", 2, spent.until)
    assert not guard(scene(recent=recent, now=spent.until - timedelta(seconds=1))).allowed
    assert guard(scene(recent=recent, now=spent.until)).allowed
    assert not list(guard.spent_rates(recent, spent.until))
