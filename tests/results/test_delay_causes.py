"""The causes of a caller's failure under a delay, which begins at second 100. Ten requests are sent each second."""

import pytest

from simian_army.core.evidence.causes import CauseCode
from simian_army.faults.pass_criteria import latency
from simian_army.measuring.exposure import with_failures
from simian_army.measuring.slow_requests import MOST_OPEN, summarise_times
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest
from simian_army.results.explain.cause_advice import advice_for
from simian_army.results.explain.request_causes import request_cause
from tests.results.evidence import CART, evidence, route, workload

REVERT = 104.0


def cause_of(delay_ms, respond, *, unready_at=()):
    """Return the cause for a caller whose nth request gets the status and the seconds of ``respond(n)``."""
    requests = []
    late = []
    for number in range(40):
        at = 100 + number / 10
        status, seconds = respond(number)
        error = "error status" if seconds < 10 else "timed out"
        request = SentRequest(at, seconds * 1000, status != 200 or seconds >= 10, error, status, seconds)
        if seconds > 2 and len(late) < MOST_OPEN:
            late.append(request)
        requests.append(request if seconds <= 2 else SentRequest(at, None, True, "timed out", seconds=2))

    criteria = latency(delay_ms, 1.0, "")
    fault = FaultTimeline(criteria, injected=100, effect=100, revert=REVERT)
    times = summarise_times(requests, late, fault, usual_ms=5)
    failing = with_failures(route(CART, state="broken", delay_times=times), requests, fault)
    caller = workload(CART, "caller", unready_at=unready_at)
    return request_cause(evidence(workload(), caller, probes=(failing,), criteria=criteria), caller)


CASES = {
    "the README's example": (CauseCode.SHORT_TIMEOUT, 300, lambda _: (503, 0.255)),
    "a timeout of 1 s": (CauseCode.SHORT_TIMEOUT, 1200, lambda number: (504, 1 + number % 3 / 50)),
    "a pool of one": (CauseCode.QUEUEING, 300, lambda number: (200, 0.3 + number * 0.2)),
    "a pool whose waiters give up": (
        CauseCode.QUEUEING,
        300,
        lambda number: (200, 0.3 + number * 0.2) if number < 4 else (503, 1.0),
    ),
    "three calls in series": (CauseCode.SERIAL_CALLS, 800, lambda _: (200, 2.41)),
    "six tries of 250 ms": (CauseCode.SERIAL_CALLS, 300, lambda _: (503, 1.5)),
    "the first retry reaches a real pod": (
        CauseCode.SERIAL_CALLS,
        400,
        lambda number: (504, 1.21) if number else (200, 0.42),
    ),
    "no response": (CauseCode.DEPENDENCY_HANG, 1200, lambda _: (200, 10)),
    "instant errors": (CauseCode.UNKNOWN, 300, lambda _: (503, 0.006)),
    "one call outlasts our timeout": (CauseCode.UNKNOWN, 2500, lambda _: (200, 2.51)),
    "an error follows the response": (CauseCode.UNKNOWN, 300, lambda _: (500, 0.31)),
    "unsteady errors": (CauseCode.UNKNOWN, 1000, lambda number: (503, 0.1 + number % 8 / 10)),
    "other requests survive the delay": (
        CauseCode.UNKNOWN,
        300,
        lambda number: (503, 0.1) if number % 2 else (200, 0.31),
    ),
    "the revert releases the requests": (CauseCode.UNKNOWN, 1000, lambda number: (200, 4.05 - number / 10)),
    "a timeout and a hang": (CauseCode.UNKNOWN, 300, lambda number: (503, 0.25) if number % 2 else (200, 10)),
}


@pytest.mark.parametrize(("code", "delay_ms", "respond"), CASES.values(), ids=CASES)
def test_cause(code, delay_ms, respond):
    cause = cause_of(delay_ms, respond)
    assert cause.code is code
    assert (f"{delay_ms} ms" if delay_ms < 1000 else f"{delay_ms / 1000:g} s") in cause.text
    assert "shop/cart" in advice_for(cause)[0].text


@pytest.mark.parametrize(
    ("case", "observations"),
    [
        ("instant errors", ["immediately"]),
        ("a timeout and a hang", ["250 ms", "10 s"]),
        ("the revert releases the requests", ["after 4 s"]),
    ],
)
def test_unknown_cause_shows_the_times(case, observations):
    _, delay_ms, respond = CASES[case]
    assert all(observation in cause_of(delay_ms, respond).text for observation in observations)


@pytest.mark.parametrize(
    ("unready_at", "code"),
    [(100.9, CauseCode.READINESS_DEPENDENCY), (95, CauseCode.SHORT_TIMEOUT), (103, CauseCode.SHORT_TIMEOUT)],
)
def test_readiness_counts_between_the_delay_and_the_errors(unready_at, code):
    cause = cause_of(300, lambda number: (200, 0.005) if number < 10 else (503, 0.25), unready_at=(unready_at,))
    assert cause.code is code


def test_times_leave_out_the_requests_that_the_revert_released():
    fault = FaultTimeline(latency(1000, 1.0, ""), injected=100, effect=100, revert=REVERT)
    complete = [SentRequest(100 + number / 10, 1000, has_failed=False, seconds=1) for number in range(10)]
    released = [SentRequest(REVERT - 0.5, 600, has_failed=False, seconds=0.6)] * 20
    assert summarise_times([*complete, *released], [], fault, 5) == summarise_times(complete, [], fault, 5)
