"""Which callers a recorded fault affected, and whether its failure is theirs alone."""

import json

import pytest

from simian_army.core.callers import Caller, with_callers
from simian_army.core.clock import SystemClock
from simian_army.core.events import BAD, CLEAN, EventFactory, Phase, intent_data
from simian_army.core.kubernetes.pods import PodReport
from simian_army.core.model import Fault, Target
from simian_army.core.payloads import OutcomeData
from simian_army.core.reasons import Code, Reason
from simian_army.core.targets import ObjectReference
from simian_army.results.affected_callers import affected_callers
from simian_army.results.caller_outcomes import with_crashed_callers, with_measured_callers
from simian_army.results.measurements import Conclusion, ProbeConclusion

CART = "shop/Deployment/cart"
REDIS = "shop/StatefulSet/redis"
EVENTS = EventFactory(SystemClock(), "ana")


def test_callers_come_from_the_intent_and_the_outcome():
    cart = Caller(ObjectReference("apps/v1", "Deployment", "shop", "cart", "1"))
    service = with_callers(Target("kubernetes", "service", "2", "redis", "shop", "", None, {}), [cart])
    stored = json.dumps(intent_data(Fault("service-latency", service), EVENTS.clock.now()).data)
    intent = EVENTS.create(Phase.INTENDED, **json.loads(stored))
    pods = PodReport(callers=("shop/Deployment/web",), unlisted_callers=("bank/Deployment/vault",))
    judged = EVENTS.create(Phase.JUDGED, payload=OutcomeData(pods=pods))

    assert affected_callers([intent]) == {CART}
    assert affected_callers([intent, judged]) == {CART, "shop/Deployment/web", "bank/Deployment/vault"}


@pytest.mark.parametrize(
    ("broken", "code", "only_callers_failed"),
    [
        (["cart"], Code.STEADY_STATE_BROKEN, True),
        (["cart", "tolerated"], Code.STEADY_STATE_BROKEN, True),
        (["cart", "error rate"], Code.STEADY_STATE_BROKEN, False),
        (["cart"], Code.NOT_RECOVERED, False),
    ],
)
def test_failed_requests_spare_the_target_only_if_nothing_else_failed(broken, code, only_callers_failed):
    judged = EVENTS.create(Phase.JUDGED, payload=OutcomeData(outcome=BAD, coded_detail=Reason(code, "failed")))
    conclusion = Conclusion("broken", "", tuple(ProbeConclusion(probe, "broken", "") for probe in broken))
    data = OutcomeData.of(with_measured_callers(judged, conclusion, {"cart": CART}, {"tolerated"}))
    assert (data.failed_callers, data.only_callers_failed) == ((CART,), only_callers_failed)


@pytest.mark.parametrize(("crashed", "only_callers_failed"), [({CART}, True), ({CART, REDIS}, False)])
def test_crashes_spare_the_target_only_if_all_are_in_callers(crashed, only_callers_failed):
    data = with_crashed_callers(OutcomeData(outcome=CLEAN), crashed, {CART})
    assert (data.failed_callers, data.only_callers_failed) == ((CART,), only_callers_failed)
