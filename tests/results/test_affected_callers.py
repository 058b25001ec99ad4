"""Which callers a recorded fault affected, and whether its failure is theirs alone."""

import json

import pytest

from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, WorkloadEvidence
from simian_army.core.model.callers import Caller, with_callers
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import PodReport
from simian_army.core.model.targets import ObjectReference
from simian_army.core.util.clock import SystemClock
from simian_army.results.explain.outcomes import outcome_data
from simian_army.results.runs.affected_callers import affected_callers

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
    ("target", "broken", "only_callers_failed"),
    [
        ({}, [CART], True),
        ({}, [CART, ""], False),
        ({"recovery": "late"}, [CART], False),
        ({"crashed": True}, [CART], False),
    ],
)
def test_failed_caller_spares_the_target_only_if_nothing_else_failed(target, broken, only_callers_failed):
    workloads = WorkloadEvidence(REDIS, "target", **target), WorkloadEvidence(CART, "caller")
    probes = tuple(ProbeEvidence("probe", workload, "broken") for workload in broken)
    data = outcome_data(FaultEvidence(workloads, probes=probes))
    assert (data.failed_callers, data.only_callers_failed) == ((CART,), only_callers_failed)
