"""The engine denies a fault when a check cannot be made, and asks each guard about everything it needs to see."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.fault_options import BLAST_RADIUS
from simian_army.core.model.entities import Decision, Fault, Health
from simian_army.core.util.errors import PlatformError
from simian_army.engine.check import allows_fault, health_of_groups
from simian_army.engine.decisions.guards import ThirdPartyGuard
from simian_army.engine.screen import screen_targets
from simian_army.safety.quorum import QuorumGuard
from tests.engine.fakes import NOW, FakeClock, FakeLedger, Lever, context_of
from tests.safety.scenes import node, pod, scene
from tools.cluster.waiting import BUSY


class Guard:
    """Allows every target except the one named ``spared``."""

    early = True

    def __init__(self, name="spare", spared=""):
        self.name = name
        self.spared = spared

    def __call__(self, scene):
        return Decision(self.name, scene.fault.target.name != self.spared, "checked by name")


def context_with(*guards):
    kinds = {name: Lever(name=name) for name in ("lever", "other")}
    return context_of(kinds, FakeLedger(), FakeClock(), None, guards=guards)


def monkey_with(*faults):
    plugin = SimpleNamespace(needs=SimpleNamespace(faults=faults))
    return SimpleNamespace(use="chaos", name="levers", by_hand=False, plugin=plugin)


@pytest.mark.parametrize(("guard", "has_opted_in"), [("opt-in", True), ("min-age", False)])
def test_only_the_opt_in_guard_confirms_consent(guard, has_opted_in):
    context = context_with(Guard(guard))
    assert allows_fault(context, monkey_with("lever"), Fault("lever", node()), pod()) is has_opted_in


@pytest.mark.parametrize("is_readable", [True, False])
def test_unreadable_health_denies_a_drain(is_readable):
    evicted = pod()

    def survey(_members, **_options):
        if not is_readable:
            raise PlatformError("no response")
        return {evicted.group: Health(True, 3, 3, "all are ready", up=frozenset({evicted.id, "second", "third"}))}

    health = health_of_groups(SimpleNamespace(survey=survey), {evicted.group: evicted}, floors=True)

    assert (health[evicted.group].whole is not None) is is_readable
    drain = scene(node(), "node-drain", blast_radius=[evicted], group_health=health)
    assert QuorumGuard(stops={"node-drain": BLAST_RADIUS})(drain).allowed is is_readable


def test_target_that_suits_no_fault_is_ineligible():
    candidates = screen_targets(context_with(), monkey_with("lever", "other"), [pod()])
    assert candidates.eligible == []


def test_early_guard_sees_each_pod_of_a_workload_by_default():
    labels = {"app": "web"}
    first = pod("web-1", labels=labels)
    second = pod("web-2", labels=labels)

    candidates = screen_targets(context_with(Guard(spared="web-2")), monkey_with("lever"), [first, second])

    assert candidates.eligible == [first]


def test_plug_in_guard_denies_until_its_lookback_works_again():
    last_month = NOW - timedelta(days=30)
    starts = iter([None, last_month])

    class HistoryGuard(Guard):
        def looks_back_to(self, _now):
            return next(starts)

    guard = ThirdPartyGuard("history", HistoryGuard, BUSY)

    guard.looks_back_to(NOW)
    assert not guard(scene()).allowed

    assert guard.looks_back_to(NOW) == last_month
    assert guard(scene()).allowed
