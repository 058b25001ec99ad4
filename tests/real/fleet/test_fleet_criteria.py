"""The criteria for `make fleet` detect the failures that they are meant to rule out, and can be met."""

import pytest

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.features.resilience.replicas.kubernetes.lifecycle import probe_window
from tests.ledger.places import NOW
from tests.real.fleet.criteria import judge_ledger, judge_memory
from tests.real.fleet.scenario import OUTAGE_SECONDS, SERVICES
from tools.weaknesses.manifests import deployment


def met(*steps: tuple[str, Phase, dict]) -> set[str]:
    events = [
        AuditEvent(NOW, monkey, phase, "agent", monkey, data=data, seq=seq)
        for seq, (monkey, phase, data) in enumerate(steps)
    ]
    return {criterion.name for criterion in judge_ledger(events) if criterion.is_met}


def start(monkey: str, workload: str) -> list[tuple[str, Phase, dict]]:
    phases = (Phase.FIRED, Phase.INTENDED, Phase.INJECTED)
    return [(monkey, phase, {"group": f"shop/Deployment/{workload}"}) for phase in phases]


@pytest.mark.parametrize(
    ("resident", "peak", "expected"),
    [([66, 70, 71, 71], 75, [True, True]), ([66, 68, 70, 72], 75, [True, False]), ([70] * 4, 130, [False, True])],
)
def test_memory_must_be_low_and_level(resident, peak, expected) -> None:
    assert [criterion.is_met for criterion in judge_memory(resident, peak)] == expected


def test_fault_after_a_test_is_not_an_overlap() -> None:
    overlap = "latency begins during a sound caller's test"
    test = start("resilience", "cart")
    fault = start("latency", "redis")
    assert overlap in met(*test, *fault)
    assert overlap not in met(*test, ("resilience", Phase.REVERTED, {}), *fault)


def test_only_callers_must_wait() -> None:
    fault = start("latency", "redis")
    assert "tests wait while Redis is slow" in met(*fault, *start("resilience", "web"))
    assert "tests wait while Redis is slow" not in met(*fault, *start("resilience", "cart"))


def test_false_accusation_is_a_miss() -> None:
    failed = ResilienceTest("startup", weaknesses=(Weakness("ready-too-early", "", ""),))
    data = ResilienceData(report=ResilienceReport("shop/Deployment/cart", tests=(failed,))).data
    assert met() - met(("resilience", Phase.TESTED, data)) == {"no sound service is accused"}


def test_target_without_opt_in_is_a_miss() -> None:
    assert met() - met(*start("resilience", "billing")) == {"every target has opted in to its monkey"}


def test_outage_outlasts_the_readiness_probe() -> None:
    [container] = deployment("orders", SERVICES["orders"], dns={})["spec"]["template"]["spec"]["containers"]
    assert probe_window(container["readinessProbe"]) <= OUTAGE_SECONDS
