"""Which retest closes a fault's failure."""

from datetime import timedelta

import pytest

from simian_army.core.evidence.fault_evidence import ProbeEvidence
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import ContainerExit
from simian_army.faults.kubernetes.container_kill import ContainerKill
from simian_army.faults.kubernetes.hogs import CpuHog
from simian_army.faults.kubernetes.route_fault.route_fault import RouteFault
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.faults.pass_criteria import NODE_LOSS, latency, pressure
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency
from simian_army.results.explain.workload_notes import retest_notes
from simian_army.results.verdict.retests import FaultExperiment, describe_shortfall
from simian_army.results.verdict.rules import decide
from tests.results.evidence import CART, WEB, evidence, route, workload

POD = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, None, {})
HOG = pressure("use more")
LATENCY = latency(300, 1.0, "restart the callers")


def experiment(kind, params=None, *, undo=None, seconds=60, targets=1):
    fault = Fault("any", POD, params or {}, undo, timedelta(seconds=seconds))
    return FaultExperiment.of(
        fault, FaultOptions.of(object.__new__(kind) if kind is not ProxyLatency else kind(None)), targets
    )


@pytest.mark.parametrize(
    ("kind", "failed", "retest", "counts"),
    [
        (CpuHog, {}, {"millicores": 1000}, True),
        (CpuHog, {"millicores": 2000}, {}, False),
        (CpuHog, {}, {"millicores": 2000, "image": "alpine"}, False),
        (ProxyLatency, {}, {"latency": "1s"}, True),
        (ProxyLatency, {"latency": 300}, {}, False),
        (ProxyLatency, {"bandwidth": 100}, {"bandwidth": 10}, True),
        (ProxyLatency, {"bandwidth": 100}, {"latency": 5000}, False),
        (ProxyLatency, {}, {"toxicity": 0.5}, False),
        (RouteFault, {}, {"latency": 300}, True),
        (RouteFault, {"status": 500}, {"status": 503}, False),
        (ScaleDown, {"to": "50%"}, {"to": "25%"}, True),
        (ScaleDown, {"to": 1}, {"to": 2}, False),
        (ScaleDown, {"to": "50%"}, {"to": 2}, False),
    ],
)
def test_parameters_must_be_at_least_as_harsh(kind, failed, retest, counts):
    assert (not describe_shortfall(experiment(kind, retest), experiment(kind, failed))) is counts


@pytest.mark.parametrize(
    ("change", "counts"),
    [({}, True), ({"seconds": 90, "targets": 3}, True), ({"seconds": 59}, False), ({"targets": 1}, False)],
)
def test_retest_needs_the_same_hold_and_number_of_pods(change, counts):
    retest = experiment(CpuHog, **{"targets": 2} | change)
    assert (not describe_shortfall(retest, experiment(CpuHog, targets=2))) is counts


def test_default_container_is_compared_by_name():
    failed = experiment(ContainerKill, undo={"container": "proxy"})
    assert not describe_shortfall(
        experiment(ContainerKill, {"container": "proxy"}, undo={"container": "proxy"}), failed
    )
    assert "proxy" in describe_shortfall(experiment(ContainerKill, undo={"container": "app"}), failed)


def test_free_text_is_not_shown():
    assert "hunter2" not in describe_shortfall(experiment(CpuHog, {"image": "hunter2"}), experiment(CpuHog))


def retest(name, *workloads, failure, watched=(), can_be_bypassed=False, **facts):
    """Return a workload's result, and what the fault did for its failure."""
    earlier = RetestEvidence((EarlierFailure("run/uid", "run", name, **failure),), watched, can_be_bypassed)
    result = decide(evidence(*workloads, retest=earlier, **facts)).workloads[name]
    return result.result, *(each.state for each in result.retests)


@pytest.mark.parametrize(
    ("probes", "expected"),
    [
        ((route(WEB),), ("passed", "closed")),
        ((), ("passed", "not measured")),
        ((route(""),), ("passed", "not measured")),
        ((ProbeEvidence(route(WEB).name, WEB, only_connects=True),), ("passed", "not measured")),
        ((route(WEB, state="broken"),), ("failed",)),
    ],
)
def test_failed_route_must_be_measured_and_hold(probes, expected):
    assert retest(WEB, workload(), failure={"routes": (route(WEB).name,)}, probes=probes) == expected


@pytest.mark.parametrize(
    ("shortfall", "facts", "expected"),
    [
        ("", {}, ("passed", "closed")),
        ("milder", {}, ("not tested", "other experiment")),
        ("", {"measurement_gap": "interrupted"}, ("inconclusive", "not passed")),
    ],
)
def test_workload_need_not_slow_down(shortfall, facts, expected):
    failure = {"routes": (route(WEB).name,), "shortfall": shortfall}
    assert retest(WEB, workload(), failure=failure, criteria=HOG, probes=(route(WEB),), **facts) == expected


@pytest.mark.parametrize(
    ("can_be_bypassed", "is_delayed", "state"),
    [(True, False, "not reached"), (True, True, "closed"), (False, False, "closed")],
)
def test_pool_that_bypassed_the_proxy_was_not_reached(can_be_bypassed, is_delayed, state):
    workloads = workload(), workload(CART, "caller", connections_delayed=is_delayed)
    facts = {"criteria": LATENCY, "probes": (route(CART),), "can_be_bypassed": can_be_bypassed}
    assert retest(CART, *workloads, failure={"routes": (route(CART).name,)}, **facts)[1] == state


@pytest.mark.parametrize(("watched", "state"), [((CART,), "closed"), ((), "not measured")])
def test_crash_needs_watched_pods_but_no_requests(watched, state):
    workloads = workload(), workload(CART, "caller")
    assert retest(CART, *workloads, failure={"had_pod_failure": True}, watched=watched, probes=())[1] == state


@pytest.mark.parametrize(("signs", "state"), [((), "not reached"), (("new container",), "closed")])
def test_failure_of_a_new_container_needs_another(signs, state):
    workloads = workload("configmap shop/settings"), workload(WEB, "affected", pod_signs=signs)
    criteria = PassCriteria(affected=("route", "new container"))
    assert retest(WEB, *workloads, failure={"triggers": ("new container",)}, criteria=criteria)[1] == state


def test_stopped_retest_is_not_said_to_have_missed_the_workload():
    workloads = workload("node a"), workload(WEB, "affected")
    _, state = retest(WEB, *workloads, failure={"was_late": True}, criteria=NODE_LOSS, ending="not as planned")
    assert state == "not passed"


def test_drain_must_remove_a_pod():
    workloads = workload("node a"), workload(WEB, "affected")
    assert retest(WEB, *workloads, failure={"was_late": True}, criteria=NODE_LOSS) == ("not tested", "not reached")


@pytest.mark.parametrize(
    ("then", "now", "raised"),
    [({}, {"tolerance": 20}, "tolerance"), ({"timeout": 1}, {}, "timeout"), ({"timeout": 5}, {"timeout": 3}, "")],
)
def test_owners_current_limits_apply_and_a_raise_is_named(then, now, raised):
    failure = EarlierFailure("earlier/web-1", "earlier", WEB, routes=(route().name,), **then)

    results = decide(evidence(probes=(route(**now),), retest=RetestEvidence((failure,)))).workloads

    (note,) = retest_notes(results, with_reasons=False)
    assert [retest.state for retest in results[WEB].retests] == ["closed"]
    assert (f"{raised} was raised" in note) is bool(raised)


@pytest.mark.parametrize(
    ("then", "now", "state"),
    [
        (ContainerExit("app"), ContainerExit("app"), "not passed"),
        (ContainerExit("app", is_clean=True), ContainerExit("app", is_clean=True), "not passed"),
        (ContainerExit("app"), ContainerExit("app", is_clean=True), "closed"),
        (ContainerExit("app"), ContainerExit("proxy"), "closed"),
    ],
)
def test_excused_crash_of_the_same_container_keeps_the_failure_open(then, now, state):
    workloads = workload(), workload(CART, "caller", excused_exits=(now,))
    failure = {"had_pod_failure": True, "crashes": (then,)}

    assert retest(CART, *workloads, failure=failure, watched=(CART,), probes=())[1] == state
