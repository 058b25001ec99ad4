"""A latency run on the Service ``web`` is judged by its caller ``front``, whose Service is a loopback server."""

import pytest

from simian_army.actions.analyse import blocking_faults
from simian_army.app.queries.coverage import read_coverage
from simian_army.console.attribution import has_lasting_harm
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.model.reasons import Code
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.measuring import run_measurements
from simian_army.report.coverage import cell_text, rows
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.outcome_explanations import ENDED_EARLY, explain_block
from simian_army.results.runs.run_results import run_result
from tests.stories.namespace_summaries import entry, publish
from tests.stories.pooled_caller import (
    DELAY,
    script_response_times,
    shorten_waits,
    verdict_of,
    wait_for,
    wait_for_exposure,
)
from tests.stories.shop import NOON, OPT_IN, denials, events, monkey, result, run_monkey, skip_time, workload
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until
from tools.command import run_simian

pytestmark = pytest.mark.slow

FRONT = "shop/Deployment/front"
LATENCY = "simian-army/latency"
DELAYED = "test/delayed"


def configure(shop, callers="true"):
    shop.configure(
        monkey(
            "slow",
            f"service-latency, latency: {DELAY}s",
            use="latency",
            select="{names: [web]}",
            hold="1m",
            traffic="false",
            callers=callers,
        ),
        monkey("evict", "pod-evict", select="{labels: app=front}", traffic="false"),
        cluster="proxy_pods: {sidecar: 'simian-army:1'}",
        budget="cooldown: 0s, max_percent: 100, concurrent: 5",
    )


@pytest.fixture
def statuses():
    return {"/products": 200, "/cart": 200}


@pytest.fixture(autouse=True)
def front(shop, statuses, monkeypatch):
    shorten_waits(monkeypatch)
    deployment = workload("Deployment", "front", {}, replicas=4)
    deployment["metadata"]["labels"] = {LATENCY: "enabled", OPT_IN: "enabled"}
    deployment["metadata"]["annotations"] = {"simian-army/requests": "/products, /cart"}
    deployment["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web:80"]
    shop.label("Service", "web", LATENCY, "enabled")
    shop.label("Deployment", "web", LATENCY, "enabled")
    configure(shop)

    # Like a client that opens a connection for each request, `front` feels the delay while the fault is held.
    script_response_times(monkeypatch, lambda _path: DELAY if is_delayed(shop) else 0)
    with serving(lambda request: Reply(statuses[request.url])) as server:
        ports = [{"port": int(server.url.rpartition(":")[2])}]
        spec = {"clusterIP": "127.0.0.1", "selector": {"app": "front"}, "ports": ports}
        metadata = {"name": "front", "namespace": "shop"}
        shop.create(deployment, {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
        yield server


def is_delayed(shop):
    return shop.get("Service", "web")["metadata"].get("annotations", {}).get(DELAYED) == "true"


def inject(app, name="slow", hour=0):
    fired = run_monkey(app, name, hour)
    assert fired.taken, denials(fired)
    return fired.run.id


def record(app, run):
    return read_record(events(app, run=run), all_injected=True)


def hold_to_the_end(shop, app, run):
    if measured_run := app.fault_holder.evidence.measurements._runs.get(run):
        wait_for(app, "the delay", lambda: any(fault.effect for fault in measured_run.record.timelines.values()))
        shop.annotate("Service", "web", DELAYED, "true")
        wait_for_exposure(app, run)
    skip_time(shop, app, 60)
    app.fault_holder.tick()
    shop.annotate("Service", "web", DELAYED, None)
    result(app, run)
    return run_result(record(app, run))


def measured(verdict):
    return {caller.name: caller.measured for caller in verdict.callers}


def wait_until_unmeasured(app, run):
    return until("a caller to be dropped", lambda: app.fault_holder.tick() or record(app, run).unmeasured, 30)[0]


def coverage_cell(app):
    return next(row for row in read_coverage(app).workloads if row.name == "shop/web").cells["service-latency"]


def test_failing_caller_fails_the_run(shop, statuses):
    with shop.app() as app:
        run = inject(app)
        statuses["/cart"] = 503
        result(app, run)
        verdict = run_result(record(app, run))
    assert verdict.kind == "failed"
    assert "shop/front /cart returned 503" in verdict.explanation.cause
    assert shop.get("Service", "web")["spec"]["selector"] == {"app": "web"}


def test_healthy_caller_is_measured_on_every_route(shop, front):
    with shop.app() as app:
        verdict = hold_to_the_end(shop, app, inject(app))
        assert "no requests" not in coverage_cell(app).detail
    assert (verdict.kind, measured(verdict)) == ("passed", {FRONT: True})
    assert {request.url for request in front.requests} == {"/products", "/cart"}


def test_unmeasured_pass_names_its_callers_including_tested_ones(shop, front):
    configure(shop, callers="false")
    report = ResilienceReport("shop/Deployment/checkout", "1", (ResilienceTest("dependency", "web"),))
    with shop.app() as app:
        test = Run("test", "resilience", shop.clock.now(), "")
        tested = app.context.event_factory.create(Phase.TESTED, test, payload=ResilienceData(report=report))
        app.context.ledger.append(tested)
        verdict = hold_to_the_end(shop, app, inject(app))
        cell = coverage_cell(app)
        overall = {name: state for name, _, state, *_ in rows(read_coverage(app))}
    assert verdict.explanation.users.startswith("Not measured")
    assert verdict.explanation.notes == ("It is unknown whether any traffic crossed the proxy.",)
    assert (verdict.label, cell_text(cell)) == ("not tested", "not tested")
    assert overall["shop/web"] == "never run"
    assert measured(verdict) == {"shop/Deployment/checkout": False, FRONT: False}
    assert front.requests == []


@pytest.mark.parametrize(
    ("metadata", "code"),
    [
        ({"labels": {LATENCY: None}}, Code.CALLER_NOT_OPTED_IN),
        ({"annotations": {"simian-army/requests": None}}, Code.NO_ROUTE),
        ({"annotations": {"simian-army/requests": "/cart products"}}, Code.INVALID_PATH),
    ],
)
def test_caller_needs_an_opt_in_and_valid_routes(shop, front, metadata, code):
    shop.change("Deployment", "front", {"metadata": metadata})
    with shop.app() as app:
        (why,) = record(app, inject(app)).unmeasured
    assert (why.code, front.requests) == (code, [])


def test_one_unwilling_pod_behind_the_service_prevents_requests(shop, front):
    shop.label("Pod", shop.pods("front")[0], LATENCY, "disabled")
    with shop.app() as app:
        (why,) = record(app, inject(app)).unmeasured
    assert (why.code, front.requests) == (Code.CALLER_NOT_OPTED_IN, [])


def test_caller_can_opt_out_during_the_run(shop, monkeypatch):
    monkeypatch.setattr(run_measurements, "OPT_IN_EVERY", 0.1)
    with shop.app() as app:
        run = inject(app)
        shop.label("Deployment", "front", LATENCY, None)
        assert wait_until_unmeasured(app, run).code is Code.CALLER_NOT_OPTED_IN
        verdict = hold_to_the_end(shop, app, run)
    assert (verdict.kind, measured(verdict)) == ("not tested", {FRONT: False})


def test_caller_under_another_runs_fault_makes_the_run_inconclusive(shop, statuses):
    with shop.app() as app:
        run = inject(app)
        eviction = inject(app, "evict")
        statuses["/cart"] = 503
        result(app, run)
        verdict = run_result(record(app, run))
    assert (verdict.kind, eviction in verdict.reason) == ("inconclusive", True)


def fail_as_caller(app, statuses):
    run = inject(app)
    statuses["/cart"] = 503
    result(app, run)
    statuses["/cart"] = 200
    return run


def coverage_rows(app):
    return {row.name: row for row in read_coverage(app).workloads}


def test_caller_keeps_its_failure_until_it_passes_the_same_fault(shop, statuses):
    with shop.app() as app:
        run = fail_as_caller(app, statuses)
        failed = coverage_rows(app)
        app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, Run(run, "slow", NOON, "")))
        hold_to_the_end(shop, app, inject(app, hour=1))
        passed = coverage_rows(app)
    (weakness,) = failed["shop/front"].weaknesses
    assert (weakness.run, failed["shop/front"].cells["service-latency"].state) == (run, "failed")
    assert "timeouts and fallbacks" in weakness.evidence
    assert (failed["shop/web"].cells["service-latency"].state, failed["shop/web"].weaknesses) == ("inconclusive", ())
    assert (passed["shop/front"].cells["service-latency"].state, passed["shop/front"].weaknesses) == ("passed", ())


def test_failed_caller_is_blocked_instead_of_its_dependency(shop, statuses):
    with shop.app() as app:
        fail_as_caller(app, statuses)
        (attempt,) = blocking_faults(app.context)
        assert FRONT in denials(run_monkey(app, "evict"))["recovery"]
        assert FRONT in denials(run_monkey(app, "slow", 1))["recovery"], "the same fault would break it again"
        assert run_simian("ready", "shop/front", cwd=shop.folder).returncode == 3
        assert run_simian("ready", "shop/web", cwd=shop.folder).returncode == 0
        explanation = explain_block(app.context.ledger, attempt)
    commands = " ".join(step.command for step in explanation.next)
    assert explanation.headline.startswith("Requests to shop/front were still failing")
    assert explanation.next[0].text.startswith("End the outage")
    assert ("front" in commands, "deployment web" in commands) == (True, False)


def test_report_of_a_failing_caller_names_the_early_end_but_no_late_recovery(shop, statuses):
    with shop.app() as app:
        run = fail_as_caller(app, statuses)

    report = run_simian("report", run, cwd=shop.folder).stdout

    assert ENDED_EARLY in report
    assert "had not recovered" not in report


def test_summary_has_the_result_of_a_failing_caller(shop, statuses):
    with shop.app() as app:
        run = fail_as_caller(app, statuses)
    publish(shop)

    (fault,) = entry(shop, "front").faults
    assert (fault.run, fault.target, fault.role, fault.result) == (run, "service shop/web", "caller", "failed")
    (fault,) = entry(shop, "web", kind="Service").faults
    assert (fault.result, fault.code) == ("inconclusive", "only-callers-failed")


def test_summary_names_no_caller_or_monkey_of_another_namespace(shop):
    audit = workload("Deployment", "audit", {}, replicas=1)
    audit["metadata"]["namespace"] = "default"
    audit["spec"]["template"]["spec"]["containers"][0]["args"] = ["--backend=http://web.shop:80"]
    shop.create(audit)
    with shop.app() as app:
        hold_to_the_end(shop, app, inject(app))
    publish(shop)

    (fault,) = entry(shop, "audit", "default").faults
    assert (fault.target, fault.monkey, fault.role, fault.result) == ("", "", "caller", "not tested")
    assert "front" not in str(shop.server.objects("ConfigMap", "default"))
    assert "audit" not in str(shop.server.objects("ConfigMap", "shop"))


@pytest.mark.slow
@pytest.mark.parametrize(("later_status", "lasts"), [(200, False), (503, True)])
def test_harm_lasts_only_if_requests_still_fail_after_the_revert(shop, statuses, later_status, lasts):
    with shop.app() as app:
        run = inject(app)
        statuses["/cart"] = 503
        until("the revert", lambda: app.fault_holder.tick() or record(app, run).injected[0].end, 60, 0.02)
        statuses["/cart"] = later_status
        result(app, run)
        (fault,) = record(app, run).injected
        assert has_lasting_harm(fault, app.context.ledger.query(run=run)) is lasts


def test_caller_that_was_deployed_seconds_ago_is_measured(shop):
    def deploy(backend):
        pod = shop.get("Deployment", "front")["spec"]["template"]["spec"]
        pod["containers"][0]["args"] = [f"--backend=http://{backend}:80"]
        shop.change("Deployment", "front", {"spec": {"template": {"spec": pod}}})
        assert shop.server.settle(60)

    evict = monkey("evict", "pod-evict", select="{labels: app=web}", callers="true")
    shop.configure(evict, safety="min_age: 0s", budget="cooldown: 0s")
    deploy("elsewhere")
    with shop.app() as app:
        assert verdict_of(app, inject(app, "evict")).label == "passed (unmeasured)"
        deploy("web")
        skip_time(shop, app, 6)
        assert verdict_of(app, inject(app, "evict", hour=1)).label == "passed (partly measured)"
