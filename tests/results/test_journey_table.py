"""A journey's table claims only what its visits showed."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import (
    FailedRequests,
    FaultEvidence,
    ProbeEvidence,
    VisitEvidence,
    WorkloadEvidence,
)
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.call_paths import CallPath
from simian_army.core.model.journeys import Journey, JourneyReach
from simian_army.report import journey_table as text
from simian_army.results.fleet.journey_table import build_journey_table

NOW = datetime(2027, 1, 9, tzinfo=UTC)
GONE = 1000.0
"""When the target's last pod had gone."""

FRONTEND, CHECKOUT, PAYMENT, EMAIL, SHIPPING = (
    f"shop/Deployment/{name}" for name in ("frontend", "checkout", "payment", "email", "shipping")
)
ORDER = JourneyReach(
    Journey("order", ()),
    FRONTEND,
    required=frozenset({CHECKOUT}),
    optional=frozenset({EMAIL}),
    called=frozenset({CHECKOUT, PAYMENT, EMAIL, SHIPPING}),
)
VIA_CHECKOUT = CallPath((FRONTEND, CHECKOUT))
SLOWER = {"shows_delay": True, "before_ms": 20.0, "during_ms": 330.0}


def outcome(fault, workload, *, result="clean", days_ago=0, run="", first_success=GONE, was_delayed=True, **route):
    """Return a fault's outcome with 35 visits, of which 20 succeeded during the fault."""
    successes = tuple(first_success + second for second in range(20))
    visits = VisitEvidence("order", during=30, last_successes=successes, has_other_faults=route.pop("shared", False))
    probe = ProbeEvidence("journey order", FRONTEND, visits=visits, **{"requests": 35, "path": VIA_CHECKOUT, **route})
    target = WorkloadEvidence(workload, "target", shutdowns=((GONE - 30, GONE),))
    caller = WorkloadEvidence(CHECKOUT, "caller", connections_delayed=was_delayed)
    criteria = PassCriteria(
        delay_ms=300 if fault == "service-latency" else 0, removes_service=fault == "service-outage"
    )
    data = OutcomeData(
        outcome=result, fault=fault, evidence=FaultEvidence((target, caller), probes=(probe,), criteria=criteria)
    )
    at = NOW - timedelta(days=days_ago)
    return SimpleNamespace(phase=Phase.JUDGED, run=run or f"{fault} {days_ago}", target=workload, at=at, data=data.data)


def lost(count, at=GONE):
    return {"failures": (FailedRequests("error status", count, at, at, 500),), "failed_at": (int(at),)}


def cells_of_payment(*outcomes):
    rows = text.rows(build_journey_table(ORDER, outcomes, NOW))
    return next(cells for name, *cells in rows if name == "shop/payment")


def test_the_table_leads_with_the_answer():
    outcomes = [
        *(outcome("pod-evict", workload) for workload in (CHECKOUT, EMAIL, SHIPPING)),
        outcome("pod-evict", PAYMENT, **lost(1)),
        outcome("service-outage", PAYMENT, failing_seconds=4.0, **lost(4)),
        outcome("service-outage", EMAIL),
        outcome("service-latency", EMAIL, **SLOWER),
    ]
    table = build_journey_table(ORDER, outcomes, NOW)
    assert text.headline(table) == "order needs 2 of 4 services (1 declared); 1 is not tested"
    assert [text.heads(table), *text.rows(table)] == [
        ["SERVICE", "LOSES A POD", "IS 300 ms SLOWER", "IS DOWN"],
        ["shop/checkout", "works", "-", "required (declared)"],
        ["shop/payment", "lost 1 of 35", "-", "fails"],
        ["shop/email", "works", "+310 ms", "works"],
        ["shop/shipping", "works", "-", "not tested"],
    ]


@pytest.mark.parametrize(
    "judged",
    [
        outcome("pod-evict", PAYMENT, requests=19),
        outcome("pod-evict", PAYMENT, result="inconclusive"),
        outcome("pod-evict", PAYMENT, result="bad", state="broken", shared=True, **lost(9)),
        outcome("service-outage", PAYMENT, first_success=GONE - 1),
        outcome("service-latency", PAYMENT, was_delayed=False),
        outcome("service-latency", PAYMENT, path=CallPath((FRONTEND, SHIPPING))),
        outcome("node-cordon", PAYMENT),
    ],
    ids=[
        "few visits",
        "inconclusive",
        "two faults",
        "a pod remained",
        "old connections",
        "another caller",
        "other fault",
    ],
)
def test_weak_evidence_fills_no_cell(judged):
    assert cells_of_payment(judged) == ["-", "-", "not tested"]


@pytest.mark.parametrize(("failed_at", "cell"), [(GONE - 10, "works"), (GONE + 5, "lost 1 of 35")])
def test_only_failures_after_the_last_pod_had_gone_count_against_an_outage(failed_at, cell):
    assert cells_of_payment(outcome("service-outage", PAYMENT, **lost(1, failed_at)))[2] == cell


def test_a_delay_that_the_journey_did_not_notice_works():
    assert cells_of_payment(outcome("service-latency", PAYMENT))[1] == "works"


def test_the_latest_result_counts_until_it_is_outdated():
    failure = outcome("pod-evict", PAYMENT, result="bad", state="broken", days_ago=2, **lost(9))
    outage = outcome("service-outage", PAYMENT, days_ago=31)
    assert cells_of_payment(failure, outage) == ["fails", "-", "outdated"]
    assert cells_of_payment(failure, outcome("pod-evict", PAYMENT))[0] == "works"


def test_a_revised_outcome_withdraws_its_cell():
    revised = outcome("pod-evict", PAYMENT, run="a", result="inconclusive")
    assert cells_of_payment(outcome("pod-evict", PAYMENT, run="a"), revised)[0] == "-"
