"""``front`` calls ``middle``, which calls ``web``. Only ``front`` has a route, and its Service is a loopback server."""

import threading

import pytest

from simian_army.core.events.event import Phase, owners_by_workload
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.reasons import Code
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.affected_callers import affected_callers
from tests.stories.failures import simian
from tests.stories.pooled_caller import LATENCY, PROXY_PODS, caller_objects, shorten_waits, verdict_of
from tests.stories.shop import OPT_IN, REFUSED, denials, events, monkey, run_monkey
from tests.stub_server import Reply, serving

pytestmark = pytest.mark.slow

FRONT = "shop/Deployment/front"
MIDDLE = "shop/Deployment/middle"


@pytest.fixture
def outage():
    return threading.Event()


@pytest.fixture(autouse=True)
def front(shop, outage, monkeypatch):
    shorten_waits(monkeypatch)
    with serving(lambda _: Reply(500 if outage.is_set() else 200)) as server:
        port = int(server.url.rpartition(":")[2])
        middle, middle_service = caller_objects("middle", "shop", "", port)
        del middle["metadata"]["annotations"]
        deployment, service = caller_objects("front", "shop", "/cart", port)
        deployment["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://middle:80"]
        shop.create(middle, middle_service, deployment, service)
        shop.clock.passed += 3  # timestamps have whole seconds, and the pods must be older than the baseline
        shop.configure(monkey("evict", "pod-evict", select="{labels: app=web}", callers="true", traffic="false"))
        yield server


def evict(app, hour=0):
    fired = run_monkey(app, "evict", hour)
    assert fired.taken, denials(fired)
    return fired.run.id


def results(app, run):
    outcome = OutcomeData.of(events(app, Phase.JUDGED, run=run)[-1])
    return {name: each.result for name, each in outcome.results.items()}


def gaps(app, run):
    return [gap.code for gap in read_record(events(app, run=run), all_injected=True).unmeasured]


def fail(app, outage):
    run = evict(app)
    outage.set()
    verdict = verdict_of(app, run)
    outage.clear()
    assert verdict.kind == "failed"
    return run, verdict


def test_route_stands_in_for_the_direct_caller(shop, outage):
    with shop.app() as app:
        run, verdict = fail(app, outage)
        assert results(app, run)[MIDDLE] == "failed"
        assert results(app, run)[FRONT] == "inconclusive"
    assert "front → middle → web" in verdict.reason
    assert "requests to shop/front failed" in verdict.explanation.users


def test_route_fails_its_own_workload_if_the_direct_caller_has_not_opted_in(shop, outage):
    shop.label("Deployment", "middle", OPT_IN, None)
    shop.label("Deployment", "front", "simian-army/owner", "team-front")
    with shop.app() as app:
        run, _ = fail(app, outage)
        assert results(app, run)[FRONT] == "failed"
        assert results(app, run)[MIDDLE] == "not tested"
        (judged,) = events(app, Phase.JUDGED)
    assert list(owners_by_workload(judged)[FRONT]) == ["team-front"]
    assert FRONT in affected_callers([judged])


def test_route_that_two_faults_of_a_run_reach_stands_in_for_no_one(shop, outage):
    """``front`` calls ``checkout`` itself, so ``middle`` is not on all paths to the run's targets."""
    shop.annotate("Deployment", "front", "simian-army/dependencies", "checkout")
    spec = {"selector": {"app": "checkout"}, "clusterIP": "None", "ports": [{"port": 80}]}
    shop.create(
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "checkout", "namespace": "shop"}, "spec": spec}
    )
    shop.change("Deployment", "checkout", {"spec": {"replicas": 4}})
    assert shop.server.settle(60)
    both = monkey(
        "evict",
        "pod-evict, mode: one-per-group",
        callers="true",
        traffic="false",
        select="{labels: 'app in (web,checkout)'}",
    )
    shop.configure(both, safety="min_age: 0s")
    with shop.app() as app:
        run = evict(app)
        assert shop.evictions() == 2
        outage.set()
        verdict_of(app, run)
        failed = {name for judged in events(app, Phase.JUDGED) for name in OutcomeData.of(judged).failed_callers}
    assert failed == {FRONT}


def test_undisturbed_route_tests_neither_its_workload_nor_the_target_in_full(shop):
    with shop.app() as app:
        run = evict(app)
        verdict = verdict_of(app, run)
        assert results(app, run)[FRONT] == "not tested"
    assert verdict.label == "passed (partly measured)"
    assert "may not use shop/web" in verdict.reason


def test_retest_needs_the_route_which_then_earns_plain_passes(shop, outage):
    with shop.app() as app:
        run, _ = fail(app, outage)
    simian(shop, "analyse", run, "--cause", "no retries")

    shop.annotate("Deployment", "front", "simian-army/request", None)
    assert simian(shop, "inject", "--retest", run).returncode == REFUSED
    shop.annotate("Deployment", "front", "simian-army/request", "/cart")
    assert simian(shop, "inject", "--retest", run).returncode == 0

    with shop.app() as app:
        (retest,) = OutcomeData.of(events(app, Phase.JUDGED)[-1]).results[MIDDLE].retests
        assert retest.state == "closed"
        assert verdict_of(app, evict(app, hour=1)).label == "passed"


def test_route_that_is_already_failing_is_left_out(shop, outage):
    outage.set()
    with shop.app() as app:
        run = evict(app)
        verdict = verdict_of(app, run)
        assert gaps(app, run) == [Code.ROUTE_FAILING]
    assert verdict.label == "passed (unmeasured)"
    assert "shop/front /cart" in verdict.reason


@pytest.mark.parametrize(("declared", "is_measured"), [(None, False), ("middle", True)])
def test_bare_word_is_not_followed(shop, front, declared, is_measured):
    pod = shop.get("Deployment", "front")["spec"]["template"]["spec"]
    pod["containers"][0]["args"] = ["middle"]
    shop.change("Deployment", "front", {"spec": {"template": {"spec": pod}}})
    shop.annotate("Deployment", "front", "simian-army/dependencies", declared)
    assert shop.server.settle(60)
    with shop.app() as app:
        verdict_of(app, evict(app))
    assert bool(front.requests) is is_measured


@pytest.mark.parametrize("name", ["front", "middle"])
def test_caller_that_is_scaled_to_zero_is_not_harmed(shop, outage, name):
    with shop.app() as app:
        run = evict(app)
        shop.change("Deployment", name, {"spec": {"replicas": 0}})
        outage.set()
        assert verdict_of(app, run).kind == "passed"
        assert gaps(app, run) == [Code.NO_PODS]


def configure_latency(shop):
    shop.label("Service", "web", LATENCY, "enabled")
    shop.label("Deployment", "web", LATENCY, "enabled")
    settings = {"use": "latency", "select": "{names: [web]}", "hold": "1m", "restart_callers": "true"}
    shop.configure(monkey("slow", "service-latency, latency: 300ms", **settings), cluster=PROXY_PODS)


def test_latency_restarts_only_the_direct_caller(shop):
    configure_latency(shop)
    with shop.app() as app:
        (checked,) = run_monkey(app, "slow").taken
    assert checked.plan.pod_counts == {MIDDLE: 3}
    assert checked.plan.measured == {MIDDLE}


def test_denied_latency_names_the_label_that_the_route_lacks(shop):
    configure_latency(shop)
    shop.label("Deployment", "front", LATENCY, None)
    shop.label("Deployment", "front", OPT_IN, None)

    refused = simian(shop, "inject", "service-latency", "shop/web", "--restart-callers")

    assert refused.returncode == REFUSED
    assert "label deployment front" in refused.stdout
