"""The last checks run when a fault's intent is recorded."""

from datetime import timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import ClockReading, Identity
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import replace
from simian_army.engine.decisions.guards import Guards, denials
from simian_army.engine.model import CheckedFault
from simian_army.engine.record import record_intent
from simian_army.safety.skew import LONGEST_AGE, SkewGuard
from tests.engine.fakes import FakeLedger, HolderSetup
from tests.safety.scenes import scene


class ReservingLedger(FakeLedger):
    def reserve(self, intent, recheck, _since):
        denied = denials(recheck((), None))
        return (None, denied) if denied else (self.append(intent)[0], ())


@pytest.fixture
def setup():
    return HolderSetup(ledger=ReservingLedger())


def identity_of(cluster, clock):
    if cluster is None:
        raise PlatformError("no response")
    reading = ClockReading(clock.now(), clock.now(), timedelta(0), timedelta(0), clock.monotonic())
    return Identity("fake", cluster, "https://cluster.invalid", clock=reading)


@pytest.mark.parametrize(
    ("delay", "cluster", "denied_by"),
    [
        pytest.param(2 * LONGEST_AGE, "ours", [], id="renewed"),
        pytest.param(2 * LONGEST_AGE, "another", ["skew"], id="other cluster"),
        pytest.param(2 * LONGEST_AGE, None, ["skew"], id="unreadable"),
        pytest.param(LONGEST_AGE, None, [], id="unreadable but still valid"),
    ],
)
def test_expired_clock_reading_must_be_renewed(setup, delay, cluster, denied_by):
    platform = SimpleNamespace(identity=lambda _target: identity_of(cluster, setup.clock))
    kinds = FaultKinds({"lever": setup.kind}, {"fake": platform})
    context = replace(setup.fault_holder().context, kinds=kinds, guards=Guards([SkewGuard()]))
    held = setup.inject()
    checked_scene = scene(fault=held.fault, identity=identity_of("ours", setup.clock))
    setup.clock.advance(delay.total_seconds())

    _, denied = record_intent(context, held.run, CheckedFault(held.fault, (), taken=True, scene=checked_scene))

    assert [decision.guard for decision in denied] == denied_by


def test_unchecked_fault_is_not_recorded(setup):
    held = setup.inject()

    recorded, denied = record_intent(setup.fault_holder().context, held.run, CheckedFault(held.fault, (), taken=True))

    assert recorded is None
    assert [decision.guard for decision in denied] == ["limits"]
    assert setup.ledger.events == []
