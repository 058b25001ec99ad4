"""The rules that turn evidence into a fault's result, and each workload's."""

from random import Random

import pytest

from simian_army.core.evidence.fault_evidence import ProbeEvidence, SharedFailure
from simian_army.core.evidence.packets import PacketEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.faults.pass_criteria import NODE_LOSS, latency
from simian_army.measuring.exposure import compare_requests
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.result import qualified
from simian_army.results.base.sent_requests import SentRequest
from simian_army.results.verdict.routes import slowed_or_failed
from simian_army.results.verdict.rules import DOUBT_RULES, FAILURE_RULES, decide
from tests.results.evidence import CART, EXAMPLES, WEB, evidence, pending, route, workload
from tools.docs import results as manual

LATENCY = latency(300, 1.0, "restart the callers")
CALLER = workload(CART, "caller", recovery="not checked")


def labels(facts):
    """Return the fault's label, followed by each workload's."""
    verdict = decide(facts)
    return [qualified(result.result, result.qualifier) for result in (verdict, *verdict.workloads.values())]


def drain(web, cart, **facts):
    affected = workload(WEB, "affected", **web), workload(CART, "affected", **cart)
    fault, _, *workloads = labels(evidence(workload("node a"), *affected, criteria=NODE_LOSS, **facts))
    return [fault, *workloads]


@pytest.mark.parametrize("name", EXAMPLES)
def test_example_gets_its_result(name):
    facts, label = EXAMPLES[name]
    assert labels(facts)[0] == label


@pytest.mark.registry
def test_every_rule_has_an_example_and_every_harm_is_in_the_manual():
    assert all(any(rule(EXAMPLES[rule.__name__][0])) for rule in FAILURE_RULES)
    assert all(rule(EXAMPLES[rule.__name__][0]) for rule in DOUBT_RULES)
    assert manual.part("results") in manual.PAGE.read_text()


REMOVED = {"pod_signs": ("pod removed",)}


@pytest.mark.parametrize(
    ("cart", "expected"),
    [
        ({}, ["passed", "passed", "not tested"]),
        (REMOVED, ["passed", "passed", "passed (unmeasured)"]),
        (REMOVED | {"unschedulable": pending(300, is_pinned=True)}, ["passed", "passed", "not tested"]),
        (REMOVED | {"unschedulable": pending(300)}, ["failed", "passed", "failed"]),
        (REMOVED | {"crashed": True}, ["failed", "inconclusive", "failed"]),
    ],
)
def test_drained_workloads_are_judged_separately(cart, expected):
    assert drain(REMOVED, cart) == expected


def test_configured_probe_blames_a_drained_workload_only_if_it_was_the_only_one():
    broken = (route("", state="broken"),)
    assert drain(REMOVED, REMOVED, probes=broken) == ["failed", "inconclusive", "inconclusive"]
    assert drain(REMOVED, {}, probes=broken) == ["failed", "failed", "inconclusive"]


def test_caller_of_a_stopped_pod_passes_only_if_measured():
    assert labels(evidence(workload(), CALLER)) == ["passed", "passed", "not tested"]
    assert labels(evidence(workload(), CALLER, probes=(route(CART),))) == ["passed"] * 3


@pytest.mark.parametrize(("once_failed", "expected"), [("another route", "inconclusive"), (route(CART).name, "passed")])
def test_delayed_connections_count_only_for_a_route_that_once_failed(once_failed, expected):
    caller = workload(CART, "caller", connections_delayed=True)
    facts = evidence(workload(), caller, criteria=LATENCY, probes=(route(CART),), once_failed=(once_failed,))
    assert decide(facts).result == expected


@pytest.mark.parametrize(("restarts", "expected"), [(False, "passed (unmeasured)"), (True, "inconclusive")])
def test_unmeasured_latency_tests_no_workload(restarts, expected):
    fault, *workloads = labels(evidence(workload(), CALLER, criteria=LATENCY, probes=(), restarts_callers=restarts))
    assert fault == expected
    assert set(workloads) <= {"not tested", "inconclusive"}


@pytest.mark.parametrize(
    ("callers", "expected"), [((), "failed"), ((route(CART),), "failed"), ((route(CART, known_uses=(WEB,)),), "passed")]
)
def test_refused_connections_yield_to_a_route_that_uses_the_target(callers, expected):
    refused = ProbeEvidence("Service shop/web", WEB, "broken", only_connects=True)
    assert decide(evidence(workload(), CALLER, probes=(refused, *callers))).result == expected


@pytest.mark.parametrize(("is_expected", "blocked"), [(True, set()), (False, {CART})])
def test_route_that_another_runs_outage_broke_blocks_nobody(is_expected, blocked):
    probes = (route(CART, state="broken"),)
    shared = (SharedFailure(CART, "another", is_expected),)
    verdict = decide(evidence(workload(), CALLER, probes=probes, shared_failures=shared))
    assert verdict.result == "inconclusive"
    assert verdict.blocked == blocked


def test_shared_failure_excuses_no_other():
    shared = {"probes": (route(CART, state="broken"),), "shared_failures": (SharedFailure(CART, "another"),)}
    assert labels(evidence(workload(crashed=True), CALLER, **shared)) == ["failed", "failed", "inconclusive"]


@pytest.mark.parametrize(
    ("before", "during", "expected"), [(5, 54, False), (5, 55, True), (100, 199, False), (100, 200, True)]
)
def test_median_must_double_and_rise_by_50_ms(before, during, expected):
    assert slowed_or_failed(route(before_ms=before, during_ms=during)) is expected


@pytest.mark.parametrize(("packets", "expected"), [(0, "inconclusive"), (7, "passed")])
def test_packet_fault_is_felt_only_if_it_touched_a_packet(packets, expected):
    facts = {"criteria": latency(300, 1.0, ""), "packets": PacketEvidence(packets)}
    assert decide(evidence(workload(), CALLER, probes=(route(CART, during_ms=305),), **facts)).result == expected


def test_stall_in_the_baseline_does_not_hide_a_delay():
    times = [570] * 7 + [15] * 13 + [312] * 200
    requests = [SentRequest(number / 10, took, False) for number, took in enumerate(times)]
    assert slowed_or_failed(compare_requests(route(), requests, FaultTimeline(PassCriteria(delay_ms=300), effect=2)))


def is_felt(times, delay_ms=0, share=1.0):
    """Judge response times, ten to a second: 2 s of baseline, 30 s of fault, and the rest after the revert."""
    requests = [SentRequest(number / 10, took, False) for number, took in enumerate(times)]
    fault = FaultTimeline(PassCriteria(delay_ms=delay_ms, share=share), effect=2, revert=32)
    return slowed_or_failed(compare_requests(route(), requests, fault))


@pytest.mark.parametrize("delay_ms", [0, 300])
@pytest.mark.parametrize(
    ("after", "expected"),
    [
        pytest.param([20] * 300, True, id="fast again"),
        pytest.param([320] * 300, False, id="stays slow"),
        pytest.param([320] * 150 + [20] * 150, True, id="works off a backlog"),
        pytest.param([320] * 102, True, id="too few requests to tell"),
    ],
)
def test_slowdown_must_go_away_after_the_revert(after, expected, delay_ms):
    assert is_felt([20] * 20 + [320] * 300 + after, delay_ms) is expected


@pytest.mark.parametrize(("slow_from", "expected"), [(3, False), (20, True)])
def test_slowdown_must_begin_after_the_effect(slow_from, expected):
    fault = FaultTimeline(PassCriteria(delay_ms=300), injected=2, revert=50).reach("took effect", 22)
    requests = [SentRequest(second, 320 if slow_from <= second < 50 else 20, False) for second in range(80)]
    assert slowed_or_failed(compare_requests(route(), requests, fault)) is expected


@pytest.mark.slow
@pytest.mark.parametrize(("usual", "delayed", "felt_runs"), [(0.1, 0, range(3)), (0, 0.1, range(175, 201))])
def test_delay_on_one_instance_in_ten_is_told_from_noise(usual, delayed, felt_runs):
    random = Random(1)
    shares = [usual] * 20 + [usual + delayed] * 300 + [usual] * 300
    runs = ([205 if random.random() < share else 5 for share in shares] for _ in range(200))
    assert sum(is_felt(times, delay_ms=200, share=0.1) for times in runs) in felt_runs


NOISE = {
    "fast, with pauses": lambda random: 3 + (random.random() < 0.1) * random.uniform(0, 500),
    "long tail": lambda random: 100 * random.lognormvariate(0, 1),
    "cache that misses half the time": lambda random: random.choice((5, 200)) * random.uniform(0.8, 1.2),
}


@pytest.mark.slow
@pytest.mark.parametrize("noise", NOISE)
def test_noise_is_felt_in_at_most_one_run_in_200(noise):
    random = Random(1)
    felt = 0
    for _ in range(1000):  # 2 s of baseline, and 30 s of fault
        requests = [SentRequest(number / 10, NOISE[noise](random), False) for number in range(320)]
        felt += slowed_or_failed(compare_requests(route(), requests, FaultTimeline(PassCriteria(), effect=2)))
    assert felt <= 5


@pytest.mark.parametrize(
    ("failed_at", "is_blamed"),
    [((100,), True), ((99, 100, 101, 102, 125), True), ((85, 93, 100, 102, 111, 118, 124, 133), False)],
    ids=["the only error", "most errors", "steady errors"],
)
def test_shutdown_is_blamed_only_for_more_errors_than_the_route_usually_has(failed_at, is_blamed):
    facts = evidence(workload(shutdowns=((100, 101),)), probes=(route(failed_at=failed_at),))
    assert bool(decide(facts).lost_at_shutdown) is is_blamed
