"""By default, a run sends requests to the affected workload's own Service.

The embedded cluster's addresses are invented, so its Service is made headless, and new ones get a loopback address.
"""

import json
import threading
from contextlib import ExitStack

import pytest

from simian_army.actions.inject import find_unmeasured
from simian_army.cli.once import once
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Fault
from simian_army.core.model.reasons import Code
from simian_army.engine.conformity.history import read_faults
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.measuring import baseline, sampling
from simian_army.measuring.request_stream import RequestSource
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import sentence
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.user_impact import NOT_MEASURED
from simian_army.results.runs.run_results import run_result
from simian_army.safety.probes import traffic
from tests.stories.shop import (
    DONE,
    FAILED,
    NOON,
    OPT_OUT,
    agent_if,
    denials,
    events,
    finish,
    monkey,
    result,
    run_monkey,
)
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY, pause, until

WEB = "shop/Deployment/web"
CHECKOUT = "shop/Deployment/checkout"
EVICT_WEB = monkey("pods", "pod-evict", select="{labels: app=web}")


@pytest.fixture(autouse=True)
def short_intervals(monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.5)


@pytest.fixture
def serve(shop):
    """Put a server behind an app's Service. It responds with ``before``, and with ``during`` once a fault began."""

    def serve(app, before=200, during=200, path="/products", headers=None):
        def respond(_):
            has_begun = any(f"/{app}" in write for write in shop.writes())
            status = during if has_begun else before
            return Reply(status() if callable(status) else status, headers=headers or {"Location": "/elsewhere"})

        server = stack.enter_context(serving(respond))
        ports = [{"port": int(server.url.rpartition(":")[2])}]
        metadata = {"name": f"{app}-local", "namespace": "shop", "annotations": {"simian-army/request": path}}
        spec = {"clusterIP": "127.0.0.1", "selector": {"app": app}, "ports": ports}
        shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
        return server

    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    shop.server.writes.clear()
    assert all(service["spec"]["clusterIP"] == "None" for service in shop.server.objects("Service"))
    with ExitStack() as stack:
        yield serve


def last_run(shop):
    with shop.app() as app:
        run = events(app, Phase.INJECTED)[-1].run
        return read_record(app.context.ledger.query(run=run), all_injected=True)


def history(shop, group):
    with shop.app() as app:
        return read_faults(app.context.ledger, shop.clock.now(), embedded=False)[group][0]


@pytest.mark.parametrize("status", [200, 302])
def test_a_pass_names_its_requests(shop, serve, status):
    server = serve("web", status, status)
    shop.configure(EVICT_WEB)
    assert once("pods", config=shop.config) == DONE
    (totals,) = last_run(shop).requests
    verdict = run_result(last_run(shop))
    assert verdict.explanation.users.startswith(f"None of {totals.sent} requests to shop/web failed.")
    assert verdict.qualifier == ("" if status == 200 else "unmeasured")
    assert {(request.method, request.url) for request in server.requests} == {("GET", "/products")}
    assert history(shop, WEB).requests == totals.sent > 0


@pytest.mark.slow
def test_without_a_path_only_connections_are_opened(shop, serve):
    server = serve("web", path="")
    shop.configure(EVICT_WEB)
    assert once("pods", config=shop.config) == DONE
    (totals,) = last_run(shop).requests
    assert run_result(last_run(shop)).explanation.users == f"None of {totals.sent} connections to shop/web failed."
    assert (server.requests, history(shop, WEB).requests) == ([], 0)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["once", "gameday"])
def test_eviction_waits_until_a_slow_server_has_many_requests(shop, serve, monkeypatch, command):
    """A server that exits at SIGTERM loses only the requests in flight, so without them it would pass."""
    response_time = 4.0  # so long that a busy machine's stalls hardly matter
    monkeypatch.setattr(sampling, "LONGEST_RAMP_UP", response_time)
    monkeypatch.setattr(traffic, "DEFAULT_TIMEOUT", BUSY)
    arrived_before = []

    def respond_slowly():
        arrived_before.append(shop.evictions() == 0)
        if command == "gameday" and len(arrived_before) == 1:  # a stall during this first check would deny the fault
            return 200
        for _ in range(20):  # this server stalls together with the test, and that must not finish its work
            pause(response_time / 20)
        return 200

    server = serve("web", before=respond_slowly)
    shop.configure(EVICT_WEB)
    if command == "once":
        once("pods", config=shop.config)
    else:
        probe = {"http": server.url, "within": "10s"}
        step = {"fault": "pod-evict", "target": "shop/web", "traffic": False}
        day = {"name": "a day", "steady_state": [probe], "steps": [step]}
        (shop.folder / "day.yaml").write_text(json.dumps(day))
        gameday(shop.folder / "day.yaml", config=shop.config)
    assert sum(arrived_before) >= 15  # about 40 on an idle machine, of which the baseline has two


@pytest.mark.slow
def test_step_with_traffic_false_sends_no_requests(shop, serve):
    server = serve("web")
    shop.configure()
    (shop.folder / "day.yaml").write_text("name: a day\nsteps: [{fault: pod-evict, target: shop/web, traffic: false}]")
    assert (gameday(shop.folder / "day.yaml", config=shop.config), server.requests) == (DONE, [])


@pytest.mark.slow
def test_only_the_workload_whose_requests_fail_is_blamed(shop, serve):
    shop.change("Deployment", "checkout", {"spec": {"replicas": 3}})  # its budget needs two
    serve("web", during=503)
    serve("checkout")
    shop.server.writes.clear()
    select = "{namespaces: [shop], labels: 'app in (web, checkout)'}"
    shop.configure(monkey("pods", "pod-evict, mode: one-per-group", select=select))
    assert once("pods", config=shop.config) == FAILED
    outcomes = {fault.group: fault.outcome for fault in last_run(shop).injected}
    assert outcomes == {WEB: "bad", CHECKOUT: "clean"}
    assert {group: history(shop, group).outcome for group in outcomes} == outcomes


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_failing_requests_revert_a_game_day_step(shop, serve, agent):
    serve("web", during=503)
    shop.configure()
    step = "{fault: scale-down, params: {to: 3}, target: deployment shop/web, hold: 1h}"
    (shop.folder / "day.yaml").write_text(f"name: a day\nsteps: [{step}]")
    with agent_if(shop, agent):
        assert gameday(shop.folder / "day.yaml", config=shop.config) == FAILED
    (fault,) = last_run(shop).injected
    assert (fault.why.code, OutcomeData.of(fault.judged).outcome) == (Code.STEADY_STATE_BROKEN, "bad")
    assert shop.get("Deployment", "web")["spec"]["replicas"] == 4


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "guard"),
    [({"metadata": {"labels": {OPT_OUT: "true"}}}, "opt-in"), ({"spec": {"replicas": 40}}, "quorum")],
)
def test_guards_are_checked_again_after_the_baseline(shop, monkeypatch, change, guard):
    monkeypatch.setattr(baseline, "measure_baselines", lambda *_: shop.change("Deployment", "web", change))
    shop.server.manager.startup = 3600
    shop.configure(EVICT_WEB)
    with shop.app() as app:
        assert guard in denials(run_monkey(app, "pods"))
    assert shop.evictions() == 0


@pytest.mark.slow
def test_the_requests_of_a_game_day_count_for_its_runs(shop, page, capsys):
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}"))
    (shop.folder / "day.yaml").write_text(f"name: a\nsteady_state: [{{http: '{page.url}'}}]\nsteps: [{{monkey: pods}}]")
    assert gameday(shop.folder / "day.yaml", config=shop.config) == DONE
    assert history(shop, WEB).requests > 0

    # Stdout is not a terminal, so it gets the Markdown report.
    report, screen = capsys.readouterr()
    assert "**Users:** None of " in report.partition("## Details")[0]
    assert "**Passed.** The steady state held." in report
    assert "Not tested" not in report
    assert "PASSED  The only step went as expected.\nusers   None of " in screen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("server", "refused", "code"),
    [
        ({"before": 401, "during": 401}, "nothing", Code.BASELINE_FAILED),
        ({"before": 429}, "nothing", Code.BASELINE_FAILED),
        ({"before": 503, "headers": {"Server": "envoy"}}, "nothing", Code.BASELINE_FAILED),
        ({"before": 502, "headers": {"L5d-Proxy-Error": "unreachable"}}, "nothing", Code.BASELINE_FAILED),
        ({"path": "//other.example/"}, "nothing", Code.INVALID_PATH),
        ({}, "/services", Code.UNREADABLE),
        (None, "nothing", Code.NO_SERVICE),
    ],
)
def test_the_fault_goes_ahead_if_clients_cannot_be_measured(shop, serve, server, refused, code):
    if server is not None:
        serve("web", **server)
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}", callers="false"))
    with shop.refusing(refused):
        assert once("pods", config=shop.config) == DONE
    run = last_run(shop)
    (why,) = run.unmeasured
    assert (why.code, run.steady_state, shop.evictions()) == (code, None, 1)
    assert run_result(run).explanation.users == f"Not measured. {sentence(short_names(why.text))}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("status", "headers"),
    [(500, {"Server": "envoy"}), (503, None), (503, {"Server": "envoy", "X-Envoy-Upstream-Service-Time": "1"})],
)
def test_baseline_of_server_errors_denies_the_fault(shop, serve, status, headers):
    serve("web", before=status, headers=headers)
    shop.configure(EVICT_WEB)
    with shop.app() as app:
        assert "--no-measure" in str(denials(run_monkey(app, "pods")))
    assert shop.evictions() == 0


@pytest.mark.slow
@pytest.mark.parametrize(("maximum", "exit_code"), [("\nmax_tolerance: 5m", DONE), ("", FAILED)])
def test_tolerance_covers_an_outage_only_with_a_maximum(shop, serve, maximum, exit_code):
    statuses = iter([503] * 5)
    serve("web", during=lambda: next(statuses, 200))
    shop.annotate("Deployment", "web", "simian-army/tolerance", "5m")
    shop.annotate("Deployment", "web", "simian-army/timeout", "1m")
    shop.server.writes.clear()
    shop.configure(EVICT_WEB, safety=f"min_age: 0s{maximum}")
    assert once("pods", config=shop.config) == exit_code
    assert run_result(last_run(shop)).label == ("passed (lost requests)" if maximum else "failed")


@pytest.mark.slow
def test_requests_that_only_wait_pass_with_a_timeout(shop, serve):
    serve("web", during=lambda: threading.Event().wait(2.2) or 200)
    shop.annotate("Deployment", "web", "simian-army/timeout", "1m")
    shop.server.writes.clear()
    shop.configure(EVICT_WEB, safety="max_tolerance: 5m")
    assert once("pods", config=shop.config) == DONE
    (totals,) = last_run(shop).requests
    assert (run_result(last_run(shop)).label, totals.failed) == ("passed", 0)
    assert totals.times.p99 > 2000


@pytest.mark.slow
def test_game_day_with_a_probe_names_the_workload_that_got_no_requests(shop, serve):
    page = serve("checkout")
    shop.configure()
    file = shop.folder / "day.yaml"
    report = shop.folder / "report.json"
    step = "{fault: pod-delete, target: shop/web, traffic: true}"
    file.write_text(f"name: a day\nsteady_state: [{{http: '{page.url}'}}]\nsteps: [{step}]")
    assert gameday(file, config=shop.config, report=report) == DONE
    found = json.loads(report.read_text())
    for part in (found, found["runs"][0]):
        assert "could not be sent: shop/web: " in part["explanation"]["users"]


@pytest.mark.parametrize(("setting", "is_measured"), [("", False), ("cluster_network: true", True)])
def test_cluster_ip_is_used_only_on_the_cluster_network(shop, setting, is_measured):
    shop.change("Service", "web", {"spec": {"clusterIP": "10.96.0.20"}})
    shop.configure(EVICT_WEB, cluster=setting)
    with shop.app(dry_run=True) as app:  # a dry run only looks up the routes
        (checked,) = run_monkey(app, "pods").taken
        gaps = list(find_unmeasured(app, app.monkeys_by_name["pods"], checked.fault))
    assert any("cluster_network" in gap for gap in gaps) is not is_measured


def test_traffic_can_be_turned_off(shop, serve):
    server = serve("web", during=503)
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}", traffic="false"))
    assert once("pods", config=shop.config) == DONE
    assert server.requests == []
    assert run_result(last_run(shop)).explanation.users == NOT_MEASURED


@pytest.mark.parametrize(
    ("replicas", "setting", "is_measured"), [(3, {}, True), (0, {}, False), (0, {"traffic": "true"}, True)]
)
def test_service_that_must_go_down_gets_requests_only_on_demand(shop, serve, replicas, setting, is_measured):
    serve("web")
    shop.configure(monkey("fewer", "scale-down", **setting))
    with shop.app() as app:
        fewer = app.monkeys_by_name["fewer"]
        web = next(target for target in fewer.search()[0] if target.group == WEB)
        measurements = app.fault_holder.evidence.measurements
        routes = measurements.find_routes(app.engine.new_run(fewer, NOON), Fault("scale-down", web, {"to": replicas}))
    assert any(isinstance(route, RequestSource) for route in routes) is is_measured


@pytest.mark.slow
def test_new_leader_follows_an_eviction_whose_requests_were_lost(shop, serve):
    serve("web")
    shop.configure(EVICT_WEB)
    with shop.app() as killed:
        run = run_monkey(killed, "pods").run.id
        killed.fault_holder.evidence.measurements.runs()[0].record.close()

    with shop.app() as app:
        app.recovery.recover()
        outcome = result(app, run)
        assert not events(app, Phase.UNKNOWN)
        assert not app.context.ledger.stopped_groups()

    assert outcome["outcome"] == "inconclusive"
    assert "lost when another process took over" in run_result(last_run(shop)).explanation.users


@pytest.mark.slow
def test_new_leader_blames_a_recorded_outage_on_its_own_workload(shop, serve):
    shop.change("Deployment", "checkout", {"spec": {"replicas": 3}})  # its budget needs two
    serve("web")
    serve("checkout", during=503)
    shop.server.writes.clear()
    select = "{namespaces: [shop], labels: 'app in (web, checkout)'}"
    shop.configure(monkey("pods", "pod-evict, mode: one-per-group", select=select))
    with shop.app() as killed:
        run = run_monkey(killed, "pods").run.id
        (measured,) = killed.fault_holder.evidence.measurements.runs()
        until("the outage", lambda: killed.fault_holder.tick() or measured.record.broken_at())
        until("the outage to be recorded", lambda: not measured.measuring)
        measured.record.close()
        assert not events(killed, Phase.JUDGED)

    with shop.app() as app:
        app.recovery.recover()
        finish(app)
        outcomes = [OutcomeData.of(event) for event in events(app, Phase.JUDGED, run=run)]

    assert {each.group: each.outcome for each in outcomes} == {WEB: "inconclusive", CHECKOUT: "bad"}


@pytest.mark.slow
def test_outage_that_is_seen_between_two_faults_survives_a_crash(shop, serve, monkeypatch):
    find_outage = sampling.SteadyStateRecord.find_outage

    def find_after_failures(record, target, *, has_waited):
        if len(record.timelines) > 1:
            until("the outage", lambda: find_outage(record, target, has_waited=True) or record.broken_at())
        return find_outage(record, target, has_waited=has_waited)

    monkeypatch.setattr(sampling.SteadyStateRecord, "find_outage", find_after_failures)
    shop.change("Deployment", "checkout", {"spec": {"replicas": 3}})  # its budget needs two
    serve("web", during=503)
    serve("checkout", during=503)
    shop.server.writes.clear()
    select = "{namespaces: [shop], labels: 'app in (web, checkout)'}"
    shop.configure(monkey("pods", "pod-evict, mode: one-per-group", select=select))
    with shop.app() as killed:
        run = run_monkey(killed, "pods").run.id
        (measured,) = killed.fault_holder.evidence.measurements.runs()
        measured.record.close()

    with shop.app() as app:
        app.recovery.recover()
        finish(app)
        first_target = events(app, Phase.INJECTED, run=run)[0].target
        outcomes = {event.target: OutcomeData.of(event).outcome for event in events(app, Phase.JUDGED, run=run)}

    assert outcomes[first_target] == "bad"
