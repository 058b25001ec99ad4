"""The quorum and the budget count the capacity that an Auto Scaling group would really lose."""

from zoneinfo import ZoneInfo

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.fault_options import BLAST_RADIUS, NOBODY, TARGET
from simian_army.core.model.entities import Health
from simian_army.core.model.membership import Membership
from simian_army.core.util.amounts import Amount
from simian_army.core.util.values import replace
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.safety.quorum import QuorumGuard
from simian_army.scheduler.working_days import WorkingWeek
from tests.safety.scenes import attempt, instance, scene

MEMBERS = {name: replace(instance(replaced=True), id=name) for name in "abcd"}
GROUP = MEMBERS["a"].group
STOPS = {"instance-terminate": TARGET, "fis": BLAST_RADIUS, "zone-shift": NOBODY}
EVEN = Health(whole=True, ready=4, wanted=4, detail="4 of 4 are in service", up=frozenset(MEMBERS))
WEIGHTS = {"a": 2, "b": 2, "c": 2, "d": 16}
WEIGHTED = replace(EVEN, weights=WEIGHTS, membership=Membership(tuple(WEIGHTS), WEIGHTS, size=22))
SHIFTED = replace(EVEN, shifted=frozenset("ab"))
OUR_SHIFT = replace(
    attempt("balancer", "", phase=Phase.OBSERVED, still=True), kind="zone-shift", scope=instance().scope
)


def terminating(name, health, *recent):
    return scene(MEMBERS[name], "instance-terminate", health=health, peers=tuple(MEMBERS.values()), recent=recent)


def stopping_one_of(names, health, *recent):
    """Return the scene of an experiment, which chooses its instance by itself."""
    template = replace(instance(), kind="experiment-template", name="stop", group="account/region/Template/stop")
    reach = [MEMBERS[name] for name in names]
    return scene(template, "fis", blast_radius=reach, group_health={GROUP: health}, most_unavailable=1, recent=recent)


def budget(percent, **settings):
    return BudgetGuard(Limits(max_percent=percent), WorkingWeek(ZoneInfo("UTC")), **settings)


@pytest.mark.parametrize("fault", [terminating, stopping_one_of])
@pytest.mark.parametrize(
    "guard", [budget(34), budget(1, at_least_one=True), QuorumGuard(STOPS, Amount(75, percent=True))]
)
def test_percentages_count_capacity_units(guard, fault):
    assert guard(fault("a", WEIGHTED)).allowed
    assert not guard(fault("d", WEIGHTED)).allowed
    assert "of 22 capacity units" in guard(fault("d", WEIGHTED)).reason


@pytest.mark.parametrize("guard", [budget(34), QuorumGuard(STOPS, Amount(75, percent=True))])
def test_experiment_may_choose_the_largest_instance(guard):
    assert not guard(stopping_one_of("abcd", WEIGHTED)).allowed


def test_active_faults_use_up_units():
    earlier = attempt("b", GROUP, phase=Phase.INJECTED, still=True)
    assert budget(20)(terminating("a", WEIGHTED, earlier)).allowed
    assert not budget(15)(terminating("a", WEIGHTED, earlier)).allowed


def test_instance_out_of_service_adds_no_units():
    warm = replace(MEMBERS["a"], id="warm")
    assert not budget(50)(replace(terminating("d", WEIGHTED), peers=(*MEMBERS.values(), warm))).allowed


def test_number_to_keep_still_counts_instances():
    assert QuorumGuard(STOPS, Amount(3))(terminating("d", WEIGHTED)).allowed
    assert not QuorumGuard(STOPS, Amount(4))(terminating("a", WEIGHTED)).allowed


@pytest.mark.parametrize("fault", [terminating, stopping_one_of])
@pytest.mark.parametrize("recent", [(), (replace(OUR_SHIFT, open=False),), (replace(OUR_SHIFT, scope="elsewhere"),)])
def test_other_users_shift_denies_whatever_whole_says(fault, recent):
    during_shift = replace(fault("c", SHIFTED, *recent), zone_shifts=["zone-shift"])
    assert not QuorumGuard(STOPS, whole=False)(during_shift).allowed


@pytest.mark.parametrize("fault", [terminating, stopping_one_of])
def test_members_count_as_stopped_during_our_own_shift(fault):
    during_shift = replace(fault("c", SHIFTED, OUR_SHIFT), zone_shifts=["zone-shift"])
    assert QuorumGuard(STOPS, Amount(1))(during_shift).allowed
    assert not QuorumGuard(STOPS, Amount(2))(during_shift).allowed
    assert budget(75)(during_shift).allowed
    assert not budget(50)(during_shift).allowed
