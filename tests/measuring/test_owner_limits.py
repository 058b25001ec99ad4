"""The annotations `simian-army/timeout` and `simian-army/tolerance`, and the requests that they judge."""

import threading
from datetime import timedelta

import pytest

from simian_army.core.events.event import EventFactory
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Target
from simian_army.core.util.values import replace
from simian_army.measuring.outages import failing_seconds
from simian_army.measuring.owner_limits import NO_LIMITS, TIMEOUT, TOLERANCE, OwnerLimits, read_owner_limits
from simian_army.measuring.partial_outage import HANG
from simian_army.measuring.request_stream import RequestStream, Response
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline
from simian_army.platforms.kubernetes.service_address import ServiceAddress
from simian_army.results.base.sent_requests import SentRequest
from simian_army.safety.probes.traffic import ServiceClient
from tests.engine.fakes import FakeClock

MAXIMUM = timedelta(seconds=30)
POD = Target("kubernetes", "pod", "uid", "db-0", "shop", "shop/StatefulSet/db", None, {})
OK = Response(fine=True, took=2.0)
ERROR = Response.of_error_status(503, "503", 1.0)


def limits(maximum=MAXIMUM, **values):
    return read_owner_limits({f"simian-army/{name}": value for name, value in values.items()}, {}, maximum)


def source(limits, shortest_timeout=0.0, group="shop/Deployment/web"):
    address = ServiceAddress("shop/web", "127.0.0.1", 1, "/")
    route = ServiceClient(address, FakeClock(), "", shortest_timeout, limits).source(group)
    return replace(route, read_stalls=lambda: 0.0)  # real stalls would move the fake clock


def test_values_count_up_to_the_maximum():
    assert limits(timeout="0.5s", tolerance="2m") == OwnerLimits(0.5, 30, may_relax=True, capped=(TOLERANCE,))


def test_workload_overrides_its_pod_template():
    found = read_owner_limits({TIMEOUT: "5s"}, {TIMEOUT: "9s", TOLERANCE: "0s"}, MAXIMUM)
    assert (found.timeout, found.tolerance) == (5, 0)


@pytest.mark.parametrize("text", ["", "10", "-5s", "0s", "soon", "9" * 5000 + "s"], ids=lambda text: text[:5])
def test_invalid_timeout_is_named_and_ignored(text):
    found = limits(timeout=text, tolerance="5s")
    assert (found.timeout, found.tolerance) == (None, 5)
    assert TIMEOUT in found.invalid[0]


@pytest.mark.parametrize(
    ("annotated", "usual", "waits", "applies"),
    [
        (limits(timeout="20s"), 0, 20, 20),
        (limits(None, timeout="20s"), 0, 2, None),
        (limits(None, timeout="1s"), 0, 2, 1),
        (limits(timeout="5s"), HANG, HANG, 5),
        (limits(timeout="5s", tolerance="9s"), HANG, 5, 5),
        (limits(tolerance="9s"), HANG, HANG, None),
    ],
)
def test_timeout_relaxes_only_with_a_maximum(annotated, usual, waits, applies):
    route = source(annotated, usual)
    assert (route.timeout, route.limits.timeout) == (waits, applies)


def minute_of(request_at, rate=10):
    return [request_at(number / rate) for number in range(60 * rate + 1)]


@pytest.mark.parametrize("rate", [2, 10])
def test_a_third_of_the_requests_counts_in_full(rate):
    requests = minute_of(lambda at: SentRequest(at, 2, has_failed=round(at * rate) % 3 == 0), rate)
    assert failing_seconds(requests) == 60


def test_isolated_errors_do_not_count():
    assert failing_seconds(minute_of(lambda at: SentRequest(at, 2, at in (0, 30, 30.1, 60)))) == 0


@pytest.mark.parametrize("timeout", [2, 5])
@pytest.mark.parametrize("is_dropped", [False, True], ids=["stalled", "dropped"])
def test_eight_seconds_without_responses_count_as_eight(timeout, is_dropped):
    def request_at(at):
        wait = 18 - at if 10 <= at < 18 else 0
        if wait > (0 if is_dropped else timeout):
            return SentRequest(at, None, has_failed=True, seconds=timeout)
        return SentRequest(at, wait * 1000, has_failed=False, seconds=wait)

    assert failing_seconds(minute_of(request_at)) == pytest.approx(8, abs=0.2)


def test_outages_add_up_within_one_fault():
    requests = minute_of(lambda at: SentRequest(at, 2, 10 <= at <= 14 or 40 <= at <= 43))
    assert failing_seconds(requests, fault_starts=[9]) == 7
    assert failing_seconds(requests, fault_starts=[9, 39]) == 4


class Route:
    """A measured route whose response is ``respond(seconds since the injection)``. It runs on a simulated clock."""

    def __init__(self, limits, respond, allowance=None):
        self.clock = FakeClock()
        began = self.clock.monotonic() + 2  # after the baseline
        route = replace(source(limits), send=lambda: respond(self.clock.monotonic() - began))
        self.stream = RequestStream(route, self.clock, spawn=lambda work: work())
        self.stream.start_baseline(2)
        self.stream.finish_baseline()

        self.record = SteadyStateRecord(None, EventFactory(self.clock, "ann"), lambda _targets: ())
        self.record.streams["Service shop/web"] = self.stream
        self.record.causes["Service shop/web"] = frozenset({POD.id})
        self.record.add_fault(
            FaultTimeline(PassCriteria(allowance=allowance), id=POD.id, observed=self.clock.now().timestamp())
        )

    def evidence(self):
        self.stream.speed_up(30)
        self.record.add_sample("after")
        (evidence,) = self.record.evidence(self.record.conclude(), POD.id)
        return evidence


@pytest.mark.parametrize(
    ("annotated", "allowance", "state"),
    [
        (NO_LIMITS, None, "broken"),
        (NO_LIMITS, 10, "held"),
        (limits(tolerance="15s"), None, "held"),
        (limits(tolerance="15s"), 3, "held"),
        (limits(tolerance="5s"), 10, "broken"),
        (limits(None, tolerance="15s"), None, "broken"),
        (limits(None, tolerance="15s"), 10, "held"),
        (limits(None, tolerance="5s"), 10, "broken"),
    ],
)
def test_outage_of_eight_seconds(annotated, allowance, state):
    evidence = Route(annotated, lambda at: ERROR if 0.95 < at < 9.05 else OK, allowance).evidence()
    assert (evidence.state, evidence.failing_seconds, evidence.tolerance) == (state, 8, annotated.tolerance)


@pytest.mark.parametrize(("before_ms", "state", "timeout"), [(2, "broken", 1), (1500, "held", None)])
def test_shorter_timeout_applies_if_the_baseline_meets_it(before_ms, state, timeout):
    route = Route(limits(None, timeout="1s"), lambda at: Response(fine=True, took=before_ms if at < -0.05 else 1500))
    evidence = route.evidence()
    assert (evidence.state, evidence.timeout) == (state, timeout)


def test_outage_within_its_tolerance_is_measured_to_its_end():
    route = Route(limits(tolerance="30s"), lambda at: ERROR if 25 < at < 45 else OK)
    route.evidence()
    while not route.record.is_settled(passed=100, since_recovery=100):
        route.record.add_sample("after")
    assert failing_seconds(route.stream.history) == pytest.approx(20, abs=0.3)


@pytest.mark.parametrize(
    ("annotated", "is_doubtful"),
    [(limits(timeout="15s"), False), (limits(timeout="30s"), True), (limits(timeout="30s", tolerance="5s"), False)],
)
def test_blackhole_must_outlast_the_timeout_of_waiting_requests(annotated, is_doubtful):
    caller = replace(source(annotated, HANG), objection=lambda: None)
    stream = RequestStream(caller, FakeClock(), history=[SentRequest(118, 12_000, has_failed=False)])
    record = SteadyStateRecord(None, None, None, streams={"web": stream}, causes={"web": {POD.id}})
    criteria = PassCriteria(allowance=10, stays_in_service=True)
    record.add_fault(FaultTimeline(criteria, id=POD.id, effect=100, observed=100, revert=130))
    assert bool(record.find_gap(POD.id)) is is_doubtful


def test_sample_does_not_wait_for_a_long_timeout():
    clock = FakeClock()
    released = threading.Event()
    stream = RequestStream(replace(source(limits(timeout="30s")), send=lambda: released.wait() and OK), clock)
    began = clock.monotonic()
    stream.send_if_idle()
    ended = stream.collect()
    released.set()
    assert (ended, clock.monotonic() - began, stream.has_open_requests) == ([], 2, True)


def test_long_timeout_limits_the_open_requests():
    threads = []
    stream = RequestStream(source(limits(timeout="30s")), FakeClock(), spawn=threads.append)
    stream.speed_up(30)
    threads.pop()()  # sends the requests, whose own threads never finish
    assert 100 < len(threads) < 150


def test_tolerance_does_not_cover_another_workload_behind_the_same_service():
    record = SteadyStateRecord(None, EventFactory(FakeClock(), "ann"), lambda _targets: ())
    routes = [source(NO_LIMITS), source(limits(tolerance="9s"), group="shop/Deployment/canary")]
    named = record._by_name(routes)
    assert [route.limits.tolerance for route in named.values()] == [None, 9]
