"""A pass says who felt the fault. Here, ``api`` reads a ConfigMap, and calls ``db`` and the external ``pay``."""

import re
import socket
import threading
from datetime import timedelta
from operator import length_hint
from types import SimpleNamespace

import pytest

from simian_army.actions.analyse import blocking_faults
from simian_army.agent.retest import plan_retest
from simian_army.app.coverage import read_coverage
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.model.entities import Fault, Target
from simian_army.core.util.values import replace
from simian_army.embedded.kube.request import Request
from simian_army.engine.conformity.history import read_faults
from simian_army.measuring import sampling
from simian_army.monitoring.metrics import Metrics
from simian_army.report.coverage import cell_text
from simian_army.report.periods import NOT_YET, read_period
from simian_army.results.base.run_record import broken_steady_state, read_record
from simian_army.results.explain.request_causes import request_cause
from simian_army.safety.probes import traffic
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.shop import NOON, OPT_IN, OPT_OUT, agent_if, denials, events, monkey, run_monkey, skip_time, workload
from tests.stub_server import Reply, serving
from tools.command import run_simian

API = "shop/Deployment/api"
DB = "shop/StatefulSet/db"
CONFIG = "config-fault, params: {key: page}"
EVICT_DB = monkey("evict", "pod-evict", select="{labels: app=db}", callers="true")
slow = pytest.mark.slow


def shop_object(kind, name, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": "shop"}, **fields}


@pytest.fixture(autouse=True)
def api(shop, monkeypatch):
    """The server behind ``api``, which returns ``respond()``. Every Service is headless or on loopback."""
    monkeypatch.setattr(sampling, "EVERY", 0.3)
    monkeypatch.setattr(sampling, "AFTER", 1.5)
    monkeypatch.setattr(traffic, "DEFAULT_TIMEOUT", 1000)  # requests are in flight when a test skips time
    shop.label("Namespace", "shop", OPT_IN, "enabled")
    shop.label("Deployment", "cart", OPT_OUT, None)
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    deployment = workload("Deployment", "api", {}, replicas=4)
    deployment["metadata"]["annotations"] = {"simian-army/request": "/work"}
    container = deployment["spec"]["template"]["spec"]["containers"][0]
    container |= {"args": ["http://db:80", "http://pay:80"], "envFrom": [{"configMapRef": {"name": "settings"}}]}
    database = workload("StatefulSet", "db", {}, replicas=3)
    for created in (deployment, database):
        created["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "node-a"}

    api = SimpleNamespace(respond=lambda: 200)
    with serving(lambda _request: Reply(api.respond())) as server:
        api.url = server.url
        api.address = {"clusterIP": "127.0.0.1", "ports": [{"port": int(server.url.rpartition(":")[2])}]}
        shop.create(
            shop_object("ConfigMap", "settings", data={"page": "20"}),
            shop_object("Service", "api", spec={"selector": {"app": "api"}, **api.address}),
            shop_object(
                "Service", "db", spec={"selector": {"app": "db"}, "clusterIP": "None", "ports": [{"port": 80}]}
            ),
            shop_object("Service", "pay", spec={"type": "ExternalName", "externalName": "pay.example.invalid"}),
            deployment,
            database,
        )
        yield api


def configure(shop, fault, target, **settings):
    settings = {"hold": "1m", "traffic": "false", "callers": "false"} | settings
    held = monkey("held", fault, select=f"{{names: [{target}]}}", **settings)
    shop.configure(held, EVICT_DB, safety="min_age: 0s", budget="cooldown: 0s, max_percent: 100, concurrent: 5")


def add_node_with_queue(shop):
    """Add ``node-d``, with one of the four pods of ``queue``."""
    shop.create(shop_object("Node", "node-d") | {"metadata": {"name": "node-d", "labels": {OPT_IN: "enabled"}}})
    shop.create(workload("Deployment", "queue", {}, replicas=1))
    shop.change("Node", "node-d", {"spec": {"unschedulable": True}})
    shop.change("Deployment", "queue", {"spec": {"replicas": 4}})
    assert shop.server.settle(60)
    shop.change("Node", "node-d", {"spec": {"unschedulable": False}})


def inject(app, name="held", hour=0, only=""):
    fired = run_monkey(app, name, hour, only=only)
    assert fired.taken, denials(fired)
    return fired.run.id


def watched(app):
    """Wait until the only fault's pods have been listed, and return their histories."""
    (fault,) = app.fault_holder.evidence.pods._faults.values()
    histories = fault.histories.values()
    wait_for(app, "the pods", lambda: fault.callers is not None and histories and all(pods.ready for pods in histories))
    return fault.histories


def replace_pod(shop, app):
    """Delete a pod of ``api``, as results advise, and return its replacement's history."""
    pods = watched(app)[API].pods
    shop.server.answer(Request("DELETE", f"/api/v1/namespaces/shop/pods/{shop.pods('api')[0]}", b"", {}))
    return wait_for(app, "a new container", lambda: [pod for pod in list(pods.values()) if pod.starts])[0]


def end(shop, app, run, seconds=60):
    watched(app)
    skip_time(shop, app, seconds)
    return verdict_of(app, run)


def cells(app, fault):
    """Return the coverage of each workload that counts as tested."""
    return {row.id: cell_text(row.cells[fault]) for row in read_coverage(app).workloads if row.is_tested}


def retests(app):
    """Return what the period's report shows as the retest of each failure."""
    now = app.context.clock.now()
    workloads = read_period(app.context.ledger, now - timedelta(days=1), now, "shop").workloads
    return [problem.retest for workload in workloads if workload.name == API for problem in workload.problems]


@pytest.mark.parametrize(
    ("fault", "target", "unfelt"),
    [(CONFIG, "settings", "inconclusive"), pytest.param("dns-fault", "pay", "not tested", marks=slow)],
)
def test_only_a_workload_with_a_new_container_is_tested(shop, fault, target, unfelt):
    configure(shop, fault, target)
    kind = fault.partition(",")[0]
    with shop.app() as app:
        verdict = end(shop, app, inject(app))
        assert (verdict.label, cells(app, kind)) == (unfelt, {})
        assert "delete one of" in verdict.explanation.next[0].text

        run = inject(app, hour=1)
        replace_pod(shop, app)
        assert end(shop, app, run).kind == "passed"
        assert cells(app, kind) == {API: "passed (unmeasured)"}


@slow
@pytest.mark.parametrize(("mount", "seconds", "exit_code"), [({}, 120, 0), ({}, 119, 4), ({"subPath": "page"}, 120, 4)])
def test_mounted_value_may_be_ignored_after_two_minutes(shop, mount, seconds, exit_code):
    reader = workload("Deployment", "reader", {}, replicas=1)
    spec = reader["spec"]["template"]["spec"]
    spec["volumes"] = [{"name": "files", "configMap": {"name": "settings"}}]
    spec["containers"][0]["volumeMounts"] = [{"name": "files", "mountPath": "/etc/shop", **mount}]
    shop.create(reader)
    configure(shop, CONFIG, "settings", hold=f"{seconds}s")
    with shop.app() as app:
        assert end(shop, app, inject(app), seconds).exit_code == exit_code
        assert cells(app, "config-fault") == {}


@slow
@pytest.mark.parametrize("statuses", ["containerStatuses", "initContainerStatuses"])
def test_consumer_that_crashes_on_the_value_never_passes(shop, statuses):
    configure(shop, CONFIG, "settings")
    status = {"name": "api", "restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": {"exitCode": 1}}}
    with shop.app() as app:
        run = inject(app)
        pod = replace_pod(shop, app)
        name = pod.latest.target.name
        shop.change("Pod", name, {"status": {statuses: [status]}}, "/status")
        wait_for(app, "the crash", lambda: pod.restarts)
        verdict = end(shop, app, run)
        assert (verdict.kind, name in verdict.reason, cells(app, "config-fault")) == ("inconclusive", True, {})


@slow
@pytest.mark.parametrize(("states", "tested"), [([], []), ([False], []), ([False, True], [API])])
def test_cordon_tests_a_workload_that_turned_unready_and_recovered(shop, states, tested):
    configure(shop, "node-cordon", "node-a")
    with shop.app() as app:
        run = inject(app)
        pod = next(iter(watched(app)[API].pods.values()))
        for is_ready in states:
            status = {"conditions": [{"type": "Ready", "status": str(is_ready)}]}
            shop.change("Pod", pod.latest.target.name, {"status": status}, "/status")
            wait_for(app, "the change", lambda is_ready=is_ready: pod.latest.is_ready is is_ready)
        assert (end(shop, app, run).exit_code, list(cells(app, "node-cordon"))) == (0, tested)


@slow
@pytest.mark.parametrize(("seconds", "word"), [(60, "inconclusive"), (300, "failed")])
def test_drain_names_a_replacement_without_a_node(shop, seconds, word):
    add_node_with_queue(shop)
    for node in ("node-a", "node-b", "node-c"):
        shop.change("Node", node, {"spec": {"taints": [{"key": "full", "effect": "NoSchedule"}]}})
    configure(shop, "node-drain", "node-d", hold=f"{seconds}s")
    with shop.app() as app:
        run = inject(app)
        pods = watched(app)["shop/Deployment/queue"].pods
        wait_for(app, "the replacement", lambda: any(pod.pending for pod in list(pods.values())))
        verdict = end(shop, app, run, seconds)
    assert (verdict.kind, "no nodes are available" in verdict.reason) == (word, True)


@slow
@pytest.mark.parametrize(
    ("fault", "advice", "advised"),
    [
        ("node-cordon", "node-drain", "node-drain"),
        ("node-taint", "effect: NoExecute", "node-taint, params: {effect: NoExecute}"),
    ],
)
def test_advice_makes_a_node_fault_felt(shop, fault, advice, advised):
    add_node_with_queue(shop)
    configure(shop, fault, "node-d")
    with shop.app() as app:
        assert f"`{advice}`" in end(shop, app, inject(app)).explanation.next[0].text
        assert cells(app, fault) == {}

    configure(shop, advised, "node-d")
    with shop.app() as app:
        run = inject(app, hour=1)
        (held,) = app.fault_holder.evidence.pods._faults.values()
        wait_for(app, "the eviction", lambda: any(held.removed_pods()))
        assert end(shop, app, run).kind == "passed"
        assert "shop/Deployment/queue" in cells(app, advised.partition(",")[0])


@slow
def test_drain_that_another_agent_takes_over_is_inconclusive(shop):
    add_node_with_queue(shop)
    configure(shop, "node-drain", "node-d")
    with shop.app() as app:
        run = inject(app)
    with shop.app() as app:
        app.recovery.recover()
        assert end(shop, app, run).kind == "inconclusive"


@slow
def test_requests_lost_at_shutdown_qualify_the_pass(shop, api, monkeypatch):
    monkeypatch.setattr(sampling, "AFTER", 5)
    cut = iter([500])
    api.respond = lambda: next(cut, 200) if shop.evictions() else 200
    configure(shop, "pod-evict", "api-*", traffic="true")
    with shop.app() as app:
        verdict = verdict_of(app, inject(app))
    assert (verdict.label, verdict.as_json()["result"]) == ("passed (lost requests)", "passed")
    assert any("simian test shop/api --only shutdown" in step.command for step in verdict.explanation.next)


@slow
@pytest.mark.parametrize("has_roles", [False, True])
def test_only_the_primary_closes_its_failure(shop, api, has_roles):
    configure(shop, CONFIG, "settings")

    def evict(name, role, hour):
        if has_roles:
            shop.label("Pod", name, "spilo-role", role)
        run = inject(app, "evict", hour, only=shop.get("Pod", name)["metadata"]["uid"])
        word = verdict_of(app, run).kind
        app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, Run(run, "evict", NOON, "")))
        return word, [row.id for row in read_coverage(app).failed]

    with shop.app() as app:
        api.respond = lambda: 500 if shop.evictions() else 200
        assert evict("db-0", "primary", 0) == ("failed", [API])
        api.respond = lambda: 200
        assert evict("db-0" if has_roles else "db-1", "replica", 1) == ("passed", [API])
        assert retests(app) == [NOT_YET]
        history = read_faults(app.context.ledger, app.context.clock.now(), embedded=False)
        assert [fault.broke_caller for fault in history[DB]] == [False, True]
        assert evict("db-1" if has_roles else "db-0", "primary", 2) == ("passed", [])
        assert NOT_YET not in retests(app)


def analyse(app, run):
    app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, Run(run, "held", NOON, "")))


def open_failures(app):
    """Return the failures of ``api`` that coverage shows, and check that conformity agrees."""
    (row,) = (row for row in read_coverage(app).workloads if row.id == API)
    history = read_faults(app.context.ledger, app.context.clock.now(), embedded=False)[API]
    in_conformity = [fault.run for fault in history if fault.outcome == "bad" and not fault.is_closed]
    assert [weakness.run for weakness in row.weaknesses] == in_conformity
    return row.weaknesses


def retest_states(verdict):
    return [retest.state for retest in dict(verdict.workloads)[API].retests]


@slow
def test_outage_stays_open_until_its_route_is_measured_or_written_off(shop, api):
    configure(shop, "pod-evict", "api-*", traffic="true")
    api.respond = lambda: 500 if shop.evictions() else 200
    with shop.app() as app:
        failed = inject(app)
        assert verdict_of(app, failed).kind == "failed"
        analyse(app, failed)

    configure(shop, "pod-evict", "api-*")
    with shop.app() as app:
        verdict = verdict_of(app, inject(app, hour=1))
        assert (verdict.kind, retest_states(verdict)) == ("passed", ["not measured"])
        (failure,) = open_failures(app)
        assert "Service shop/api failed then, and was not measured" in failure.evidence
        assert retests(app) == [NOT_YET]

    assert f"analyse {failed} --write-off 'Service shop/api'" in " ".join(verdict.explanation.notes)
    exit_codes = [
        run_simian("analyse", failed, "--write-off", route, cwd=shop.folder).returncode
        for route in ("Service shop/web", "Service shop/api", "Service shop/api")
    ]
    assert exit_codes == [2, 0, 2]
    assert "**Failed.**" in run_simian("report", failed, cwd=shop.folder).stdout
    with shop.app() as app:
        assert open_failures(app) == ()


@slow
def test_retest_measures_what_the_failed_run_measured(shop, api):
    configure(shop, "pod-evict", "api-*", traffic="true")
    api.respond = lambda: 500 if shop.evictions() else 200
    with shop.app() as app:
        failed = inject(app)
        assert verdict_of(app, failed).kind == "failed"
        analyse(app, failed)

    configure(shop, "pod-evict", "api-*")
    api.respond = lambda: 200
    with shop.app() as app:
        retest = plan_retest(app.engine.context, app.monkeys, failed).monkey
        verdict = verdict_of(app, app.engine.fire(retest, shop.clock.now()).run.id)
        assert (retest_states(verdict), open_failures(app)) == (["closed"], ())


@slow
def test_fix_for_a_hog_closes_its_failure_without_slowing_down(shop, api):
    def hog(millicores, hour):
        configure(shop, f"cpu-hog, params: {{millicores: {millicores}}}", "api-*", traffic="true")
        with shop.app() as app:
            run = inject(app, hour=hour)
            if hour == 0:
                api.respond = lambda: 500
            verdict = end(shop, app, run) if hour else verdict_of(app, run)
            analyse(app, run)
            return verdict, len(open_failures(app)), cells(app, "cpu-hog")

    def respond():
        threading.Event().wait(0.2)  # so slow that the machine's load cannot double it
        return 200

    assert hog(500, hour=0)[1] == 1
    api.respond = respond
    verdict, failures, _ = hog(400, hour=1)
    assert (retest_states(verdict), failures) == (["other experiment"], 1)
    verdict, failures, tested = hog(600, hour=2)
    assert (verdict.label, retest_states(verdict), failures, tested[API]) == ("passed", ["closed"], 0, "passed")


def fail_in_an_earlier_release(app, fault, targets):
    """Record a run in which ``api`` did not recover, as the first releases stored it."""
    create = app.context.event_factory.create
    run = Run("earlier", "held", NOON, "")
    for target in targets:
        app.context.ledger.append(
            create(Phase.INTENDED, run, target, intent_data(Fault(fault, target), NOON)),
            create(Phase.CLOSED, run, target, kind=fault),
            create(Phase.JUDGED, run, target, outcome="bad", kind=fault, group=API),
        )
    analyse(app, run.id)


@slow
@pytest.mark.parametrize(("pods", "state", "failures"), [(1, "closed", 0), (2, "other experiment", 1)])
def test_retest_of_an_earlier_release_needs_as_many_pods(shop, pods, state, failures):
    configure(shop, "pod-evict", "api-*")
    targets = [Target("kubernetes", "pod", f"uid-{n}", f"api-{n}", "shop", API, None, {}) for n in range(pods)]
    with shop.app() as app:
        fail_in_an_earlier_release(app, "pod-evict", targets)
        verdict = verdict_of(app, inject(app))
        assert (retest_states(verdict), len(open_failures(app))) == ([state], failures)


def record_use(app, route, used):
    """Record an earlier fault that disturbed a route."""
    outcome = OutcomeData(outcome="clean", route_uses={route: [used]})
    app.context.ledger.append(
        app.context.event_factory.create(Phase.JUDGED, Run("earlier", "", NOON, ""), payload=outcome)
    )


@slow
@pytest.mark.parametrize(
    ("used", "label", "state"), [(DB, "passed", "held"), ("shop/Deployment/web", "failed", "broken")]
)
def test_refused_connections_to_the_primary_yield_to_a_route_that_uses_it(shop, used, label, state):
    configure(shop, "pod-evict", "db-0", traffic="true", callers="true")
    shop.label("Pod", "db-0", "role", "primary")
    with shop.app() as app:
        record_use(app, f"caller {API} /work", used)
        with socket.create_server(("127.0.0.1", 0)) as primary:
            spec = {
                "selector": {"role": "primary"},
                "clusterIP": "127.0.0.1",
                "ports": [{"port": primary.getsockname()[1]}],
            }
            shop.create(shop_object("Service", "primary", spec=spec))
            run = inject(app)
        verdict = verdict_of(app, run)
        steady_state = read_record(events(app, run=run)).steady_state
    assert (verdict.label, steady_state.result) == (label, state)
    assert ("may not use shop/db" in verdict.reason) is (label == "failed")
    assert [probe.probe for probe in steady_state.probes if probe.result == "broken"] == ["Service shop/primary"]


@slow
@pytest.mark.parametrize("is_measured", ["true", "false"])
def test_failure_with_two_suspects_ends_both_runs(shop, api, is_measured):
    configure(shop, "dns-fault", "pay", hold="1h", traffic=is_measured)
    api.respond = lambda: 500 if shop.evictions() else 200
    with shop.app() as app:
        runs = inject(app), inject(app, "evict")
        assert [verdict_of(app, run).kind for run in runs] == ["inconclusive"] * 2
        assert {attempt.blocked for attempt in blocking_faults(app.context)} == {(API,)}


@slow
@pytest.mark.parametrize("owner", ["monkey", "game day"])
def test_probe_shares_its_failure_with_a_run_on_a_caller(shop, api, owner):
    probes = f"[{{http: '{api.url}'}}]"
    own = {"steady_state": probes} if owner == "monkey" else {}
    cut = monkey("cut", "network-partition", select="{names: [db-0]}", hold="1h", **own)
    settings = monkey("settings", CONFIG, select="{names: [settings]}", hold="1h")
    shop.configure(cut, settings, safety="min_age: 0s")
    with shop.app() as app:
        entry = app.monkeys_by_name["cut"]
        app.monkeys_by_name["cut"] = replace(entry, measures=replace(entry.measures, game_day_probe=not own))
        first = inject(app, "cut")
        watched(app)
        second = inject(app, "settings")
        api.respond = lambda: 500
        if not own:
            app.fault_holder.end(first, broken_steady_state("the game day's probe failed"))
        assert verdict_of(app, first).kind == "inconclusive"
        assert first in verdict_of(app, second).reason


@slow
def test_pass_is_withdrawn_if_a_shared_failure_follows_within_seconds(shop, api):
    configure(shop, "dns-fault", "pay", hold="1h", traffic="true")
    shop.config.write_text(shop.config.read_text().replace("callers: true", "callers: false"))
    with shop.app() as app:
        dns = inject(app)
        eviction = inject(app, "evict")
        assert verdict_of(app, eviction).kind == "passed"
        api.respond = lambda: 500
        assert [verdict_of(app, run).kind for run in (dns, eviction)] == ["inconclusive"] * 2
        assert cells(app, "pod-evict") == {}


@slow
@pytest.mark.parametrize("agent", [False, True])
def test_overlapping_steps_fail_their_game_day(shop, api, agent):
    configure(shop, "dns-fault", "pay", hold="1h", traffic="true")
    api.respond = lambda: 500 if shop.evictions() else 200
    (shop.folder / "day.yaml").write_text("name: day\nsteps: [{monkey: held, overlap: true}, {monkey: evict}]")
    with agent_if(shop, agent):
        day = run_simian("gameday", "day.yaml", "--verbose", cwd=shop.folder)
    assert day.returncode == 1, day.stdout
    assert f"Callers measured: {API}" in day.stdout + day.stderr


@slow
@pytest.mark.parametrize(
    ("fault", "target", "delay", "exit_code", "outcome"),
    [("dns-fault", "pay", 0, 4, "inconclusive"), (CONFIG, "settings", 1.0, 0, "clean")],
)
def test_game_day_probe_revises_the_outcome(shop, api, fault, target, delay, exit_code, outcome):  # noqa: PLR0917
    def respond():
        is_changed = delay > 0 and shop.get("ConfigMap", "settings")["data"]["page"] != "20"
        threading.Event().wait(0.5 + delay * is_changed)  # so slow that the machine's load cannot double it
        return 200

    api.respond = respond
    configure(shop, fault, target, hold="5s")
    (shop.folder / "day.yaml").write_text(f"name: a\nsteady_state: [{{http: '{api.url}'}}]\nsteps: [{{monkey: held}}]")
    day = run_simian("gameday", "day.yaml", cwd=shop.folder)
    assert day.returncode == exit_code, day.stdout
    metrics = Metrics("shop", "1.0")
    with shop.app() as app:
        first, revised = events(app, Phase.JUDGED)
    assert first.data["outcome"] != revised.data["outcome"] == outcome
    metrics.handle(first)
    metrics.handle(revised)
    assert re.findall(r'{outcome="(.*)"} 1', metrics.reply().body.decode()) == [outcome]


@slow
def test_callers_errors_are_traced_to_the_failover(shop, api, monkeypatch):
    monkeypatch.setattr(sampling, "AFTER", 600)  # the run ends only when the test skips time
    configure(shop, CONFIG, "settings")
    for pod, role in {"db-0": "primary", "db-1": "replica", "db-2": "replica"}.items():
        shop.label("Pod", pod, "spilo-role", role)
    errors = iter([500] * 5)

    with shop.app() as app:
        skip_time(shop, app, 60)  # a pod that was created in the second of the injection would count as a replacement
        run = inject(app, "evict", only=shop.get("Pod", "db-0")["metadata"]["uid"])
        pods = watched(app)[DB].pods
        api.respond = lambda: next(errors, 200)
        wait_for(app, "the errors", lambda: not length_hint(errors))
        shop.label("Pod", "db-1", "spilo-role", "primary")
        wait_for(app, "the promotion", lambda: any(pod.role_changes for pod in list(pods.values())))
        wait_for(app, "the recovery", lambda: events(app, Phase.CLOSED, run=run))
        wait_for(app, "the outcome", lambda: events(app, Phase.JUDGED, run=run) or skip_time(shop, app, 5))
        evidence = OutcomeData.of(events(app, Phase.JUDGED, run=run)[0]).evidence

    workloads = {workload.name: workload for workload in evidence.workloads}
    cause = request_cause(evidence, workloads[API])
    assert (cause.code, cause.pod, cause.dependency) == (CauseCode.FAILOVER, "shop/db-1", DB)
    assert [replacement.pod for replacement in workloads[DB].replacements] == ["shop/db-0"]
    assert [(probe.failed, probe.failures[0].status) for probe in evidence.probes] == [(5, 500)]
