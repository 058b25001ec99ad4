"""The causes of failed requests. Unless a case says otherwise, a pod of ``web`` terminates from second 100 to 102."""

import pytest

from simian_army.core.evidence.causes import CauseCode
from simian_army.core.evidence.fault_evidence import FailedRequests, Replacement, RoleChange
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.real_work import ErrorTimes
from simian_army.core.util.values import replace
from simian_army.faults.pass_criteria import NODE_LOSS, POD_LOSS, latency, pressure
from simian_army.results.base.advice import to_record_cause
from simian_army.results.explain.cause_advice import advice_for
from simian_army.results.explain.request_causes import describe_counted_errors, request_cause
from tests.results.evidence import CART, WEB, counted, evidence, route, workload

CUT = CauseCode.CUT_AT_SHUTDOWN
EARLY = CauseCode.READY_TOO_EARLY
HANG = CauseCode.DEPENDENCY_HANG
FAILOVER = CauseCode.FAILOVER
OVERLOAD = CauseCode.OVERLOAD
BROKEN = CauseCode.BROKEN_REPLACEMENT
STALE = CauseCode.STALE_ADDRESS

BLACKHOLE = PassCriteria(target=("effect",), allowance=10, stays_in_service=True)
CRASH = replace(POD_LOSS, allowance=10)
DELAY = latency(300, 1.0, "")
BAD_SECRET = PassCriteria(affected=("route", "new container"))
CALLER = workload(CART, "caller")
PROMOTION = (RoleChange("shop/db-1", 112, "spilo-role", "master", is_takeover=True),)


def evicted(*, until=102, ready_at=120, name=WEB, **facts):
    return workload(name, shutdowns=((100, until),), replacements=(Replacement("shop/web-new", ready_at),), **facts)


def errors(error, first, last, count=20, **facts):
    if isinstance(error, int):
        return FailedRequests("error status", count, first, last, status=error, **facts)
    return FailedRequests(error, count, first, last)


def cause_of(workloads, *failures, criteria=POD_LOSS, others=(), **facts):
    """Return the cause for the last of the workloads, whose route had these failures."""
    failing = route(workloads[-1].name, failures=failures, **{"state": "broken", "onset": "during"} | facts)
    return request_cause(evidence(*workloads, probes=(failing, *others), criteria=criteria), workloads[-1])


SHORT_OF_A_POD = evicted(until=130, lowest_ready=2)
STILL_FAILING = {"is_still_failing": True}
OUTAGE = {"failing_seconds": 19}
OVERLOADED = {"others": [route(WEB, failures=(errors(503, 101, 120),), **OUTAGE)], **OUTAGE}

CASES = {
    "refused at SIGTERM": (CUT, [evicted()], [errors("refused", 100, 101)], {}),
    "refused, then the address is gone": (
        CUT,
        [evicted()],
        [errors("refused", 100, 101), errors("timed out", 101, 103)],
        {},
    ),
    "cut at SIGKILL": (CUT, [evicted(until=130, ready_at=105)], [errors("cut", 129, 130)], {}),
    "a pass that lost one request": (CUT, [evicted()], [errors("cut", 100, 100, count=1)], {"state": "held"}),
    "a caller's errors at shutdown": (CUT, [evicted(), CALLER], [errors(502, 100, 102)], {}),
    "run 12": (EARLY, [evicted()], [errors(503, 123, 150)], {}),
    "the replacement never works": (BROKEN, [evicted()], [errors(503, 120, 150)], STILL_FAILING),
    "a halt hides whether it warms up": (None, [evicted()], [errors(503, 120, 124)], STILL_FAILING),
    "a caller of a broken replacement": (
        BROKEN,
        [evicted(), CALLER],
        [errors("timed out", 120, 150)],
        {"others": [route(WEB, failures=(errors(503, 120, 150),), **STILL_FAILING)], **STILL_FAILING},
    ),
    "the replacement's route is not measured": (None, [evicted(), CALLER], [errors(502, 120, 150)], STILL_FAILING),
    "overload during a long preStop sleep": (OVERLOAD, [SHORT_OF_A_POD], [errors(503, 101, 120)], OUTAGE),
    "overload with timeouts": (OVERLOAD, [SHORT_OF_A_POD], [errors("timed out", 103, 123)], OUTAGE),
    "the Service selects no other pod": (None, [evicted(lowest_ready=2)], [errors("refused", 100, 120)], OUTAGE),
    "a few errors at each end": (None, [evicted(lowest_ready=2)], [errors(503, 100, 120)], {"failing_seconds": 2}),
    "errors end long before the replacement": (CUT, [SHORT_OF_A_POD], [errors(503, 100, 106)], OUTAGE),
    "a caller of overloaded pods": (OVERLOAD, [SHORT_OF_A_POD, CALLER], [errors(502, 101, 120)], OVERLOADED),
    "a caller recovers with its dependency": (
        HANG,
        [SHORT_OF_A_POD, CALLER],
        [errors("timed out", 101, 120)],
        OVERLOADED,
    ),
    "a caller keeps the address": (
        STALE,
        [evicted(), CALLER],
        [errors("timed out", 101, 150)],
        {"others": [route(WEB)], **OUTAGE},
    ),
    "the dependency keeps failing too": (
        None,
        [evicted(), CALLER],
        [errors("timed out", 101, 150)],
        {"others": [route(WEB, failures=(errors(503, 101, 150),))], **OUTAGE},
    ),
    "ready while the old pod terminates": (
        EARLY,
        [evicted(until=130, ready_at=108)],
        [errors("refused", 108, 115)],
        {},
    ),
    "one stray error": (EARLY, [evicted()], [errors(503, 120, 130), errors("cut", 100, 100, count=1)], {}),
    "a caller of an early pod": (EARLY, [evicted(), CALLER], [errors(502, 120, 130)], {}),
    "run 21": (HANG, [workload(), CALLER], [errors("timed out", 100, 105)], {"criteria": BLACKHOLE}),
    "slow errors": (HANG, [workload(), CALLER], [errors(504, 100, 105, median_ms=1000)], {"criteria": BLACKHOLE}),
    "run 11": (HANG, [evicted(), CALLER], [errors("timed out", 100, 108)], {}),
    "run 5": (
        FAILOVER,
        [workload(role_changes=PROMOTION), CALLER],
        [errors("timed out", 100, 116)],
        {"criteria": BLACKHOLE},
    ),
    "run 9": (FAILOVER, [evicted(until=111, role_changes=PROMOTION), CALLER], [errors("timed out", 105, 112)], {}),
    "run 20": (None, [workload(), CALLER], [errors("timed out", 100, 102)], {"criteria": pressure("")}),
    "no failed request": (None, [evicted()], [], {}),
    "errors before the fault": (None, [evicted()], [errors("refused", 97, 101)], {"onset": "before"}),
    "a crash has no shutdown": (None, [evicted()], [errors("refused", 100, 101)], {"criteria": CRASH}),
    "fast errors in a blackhole": (None, [workload(), CALLER], [errors(502, 100, 140)], {"criteria": BLACKHOLE}),
    "timeouts after the revert": (
        None,
        [workload(), CALLER],
        [errors("timed out", 150, 155)],
        {"criteria": DELAY, "onset": "after"},
    ),
    "only timeouts may be an overload": (None, [evicted()], [errors("timed out", 100, 103)], {}),
    "stopped and ready at once": (None, [evicted(ready_at=101)], [errors("refused", 101, 103)], {}),
    "both bugs": (None, [evicted()], [errors("refused", 100, 101), errors(503, 120, 125)], {}),
    "both bugs, one error": (None, [evicted(until=130, ready_at=108)], [errors("refused", 100, 115)], {}),
    "errors long after readiness": (None, [evicted()], [errors(503, 140, 150)], {}),
    "a new pod read the fault's bad value": (
        None,
        [workload(role="affected", pod_signs=("new container",), replacements=(Replacement("shop/web-new", 120),))],
        [errors(503, 120, 154)],
        {"criteria": BAD_SECRET, "is_still_failing": True},
    ),
    "a caller never reconnects": (None, [evicted(until=110, ready_at=105), CALLER], [errors(502, 110, 150)], {}),
    "errors outlast the failover": (None, [evicted(role_changes=PROMOTION), CALLER], [errors(500, 100, 160)], {}),
    "a drain stopped a dependency too": (
        None,
        [evicted(name=CART), evicted(role="affected")],
        [errors(502, 100, 102)],
        {"criteria": NODE_LOSS},
    ),
}


@pytest.mark.parametrize(("code", "workloads", "failures", "facts"), CASES.values(), ids=CASES)
def test_cause(code, workloads, failures, facts):
    cause = cause_of(workloads, *failures, **facts)
    assert (cause and cause.code) == code
    assert cause is None or (cause.is_inferred and "probably" in cause.text)


def test_stale_address_needs_the_dependencys_route():
    cause = cause_of([evicted(), CALLER], errors("timed out", 101, 150), **OUTAGE)
    assert cause.code is CauseCode.UNKNOWN
    assert "30 s after" in cause.text


def test_rejected_requests_point_to_lost_data_rather_than_an_address():
    cause = cause_of([evicted(), CALLER], errors(401, 101, 150), others=[route(WEB)], **OUTAGE)
    assert cause.code is CauseCode.UNKNOWN
    assert all(fact in cause.text for fact in ("401", "30 s after", "data"))


@pytest.mark.parametrize(
    ("target", "first", "last"),
    [
        (evicted(), "8 s after the loss", "5 s before the recovery"),
        (workload(), "10 s after the injection", "15 s before"),
    ],
)
def test_counted_errors_are_dated_from_the_loss_and_the_recovery(target, first, last):
    service = counted(errors=200, error_times=ErrorTimes(first=108, last=115, injected=98, recovered=130))
    text = describe_counted_errors(evidence(target, user_requests=(service,)), target)
    assert (first in text, last in text) == (True, True)


def test_failover_has_its_duration_and_new_primary():
    cause = cause_of([workload(role_changes=PROMOTION), CALLER], errors("timed out", 100, 116), criteria=BLACKHOLE)
    assert "16 s" in cause.text
    assert cause.pod == "shop/db-1"


def test_failover_advice_names_the_owners_annotations():
    cause = cause_of([workload(role_changes=PROMOTION), CALLER], errors("timed out", 100, 116), criteria=BLACKHOLE)
    assert any("simian-army/timeout" in step.text for step in advice_for(cause))


@pytest.mark.parametrize(
    "case", [case for case, (code, workloads, *_) in CASES.items() if code and CALLER in workloads]
)
def test_another_tenants_dependency_is_not_named(case):
    code, (dependency, _), failures, facts = CASES[case]
    cause = cause_of([dependency, workload("bank/Deployment/pay", "caller")], *failures, **facts)
    shown = f"{cause} {advice_for(cause)}"
    assert cause.code == code
    assert not any(name in shown for name in ("shop", "web", "db-1", "spilo"))


@pytest.mark.parametrize(
    ("case", "commands"),
    [
        ("refused at SIGTERM", ["test shop/web --only shutdown"]),
        ("run 12", ["test shop/web --only startup", "logs web-new"]),
        ("run 21", ["test shop/cart --only dependency", "logs deployment/cart"]),
        ("a caller's errors at shutdown", ["test shop/web --only shutdown", "test shop/cart --only dependency"]),
    ],
)
def test_advice_points_to_the_fix(case, commands):
    _, workloads, failures, facts = CASES[case]
    advice = advice_for(cause_of(workloads, *failures, **facts))
    assert all(any(command in step.command for step in advice) for command in commands)


def test_statefulset_gets_no_test_command():
    advice = advice_for(cause_of([evicted(name="shop/StatefulSet/db")], errors("refused", 100, 101)))
    assert advice
    assert not any("--only" in step.command for step in advice)


@pytest.mark.parametrize("callers", [[], [CALLER]])
@pytest.mark.parametrize("last_error", [102, 120])
def test_errors_without_any_ready_pod_are_no_flaw_of_the_shutdown_or_the_capacity(callers, last_error):
    cause = cause_of([evicted(lowest_ready=0), *callers], errors(502, 100, last_error), **OUTAGE)
    assert cause.code is CauseCode.UNKNOWN
    assert "preStop" not in str(advice_for(cause))


def test_replacement_that_still_fails_may_be_warming_up():
    cause = cause_of([evicted()], errors(503, 120, 150), **STILL_FAILING)
    for text in (cause.text, to_record_cause("run", cause).command):
        assert "broken" in text
        assert "warm" in text
