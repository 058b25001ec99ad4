"""``outbound-blackhole`` on one of three pods of ``api``. ``tests/real/packets/`` tests the injector itself."""

import json
from types import SimpleNamespace

import pytest

from simian_army.agent.retest import plan_retest
from simian_army.app import journey_traffic
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.embedded.kube.request import Request
from simian_army.engine import extension, observe
from simian_army.injector.messages import InjectorStatus
from simian_army.measuring import sampling
from simian_army.measuring.request_stream import Response
from simian_army.results.verdict.outbound import ONLY_PODS_JUDGED
from simian_army.safety.probes.pod_traffic import PodClient
from simian_army.testing.injector_kubelet import INJECTOR_NAMESPACE, INJECTORS, InjectorKubelet
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.shop import denials, events, monkey, run_monkey, skip_time, workload
from tools.command import run_simian

pytestmark = pytest.mark.slow

OPT_IN = {"simian-army/chaos.outbound-blackhole": "enabled"}
WORKS = Response(fine=True, detail="returned 200", took=1)
FAILS = Response.of_error_status(503, "returned 503", took=1)
HOLD = 120


@pytest.fixture(autouse=True)
def kubelet(shop, monkeypatch):
    monkeypatch.setattr(extension, "OBJECTION_LIMIT", 60)  # so that each tick has read the counters when it returns
    kubelet = shop.server.manager.kubelet = InjectorKubelet(shop.server.cluster, shop.clock)
    api = workload("Deployment", "api", OPT_IN, replicas=3)
    api["metadata"]["annotations"] = {"simian-army/request": "/work"}
    spec = {"selector": {"app": "api"}, "clusterIP": "127.0.0.9", "ports": [{"port": 80, "targetPort": 8080}]}
    shop.create(INJECTOR_NAMESPACE, api, resource("v1", "Service", "api", "shop", spec=spec))
    shop.clock.passed += 2  # timestamps have whole seconds, and the pods must be older than the fault
    configure(shop)
    return kubelet


@pytest.fixture(autouse=True)
def pods(shop, monkeypatch):
    """How the pods respond: ``cut_off`` is for the injector's target, and ``siblings`` for the others."""
    monkeypatch.setattr(sampling, "EVERY", 0.2)
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    monkeypatch.setattr("simian_army.safety.probes.pod_traffic.MIN_RATE", 20)
    pods = SimpleNamespace(cut_off=WORKS, siblings=WORKS, sent=0, addresses=set())

    def send(client):
        pods.addresses.add((client.address.ip, client.address.port))
        if not client.shortest_timeout:
            return pods.siblings
        pods.sent += 1
        return pods.cut_off

    monkeypatch.setattr(PodClient, "send", send)
    return pods


def resource(version, kind, name, namespace, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def configure(shop, params="to: redis", injector="", apps="api", mode="{fixed: 1}"):
    fault = f"outbound-blackhole, params: {{{params}}}, mode: {mode}"
    cut = monkey("cut", fault, select=f"{{labels: 'app in ({apps})'}}", traffic="true", hold=f"{HOLD}s")
    cluster = f"injector: {{namespace: {INJECTORS}, {injector}}}, proxy_pods: {{sidecar: 'simian-army:1'}}"
    shop.configure(cut, safety="min_age: 0s", cluster=cluster)


def injector_spec(shop):
    (pod,) = shop.server.objects("Pod", INJECTORS)
    return json.loads(pod["spec"]["containers"][0]["args"][0])


def inject(app, hour=0):
    fired = run_monkey(app, "cut", hour)
    assert fired.taken, denials(fired)
    app.fault_holder.tick()
    return fired


def denial(shop):
    with shop.app() as app:
        fired = run_monkey(app, "cut")
    assert not fired.taken
    return str(denials(fired))


def send_requests(app, pods, count=10):
    total = pods.sent + count
    wait_for(app, "requests", lambda: pods.sent >= total or events(app, Phase.JUDGED))


def run(shop, pods, *, during=WORKS, after=WORKS, hour=0):
    """Run the fault to its end, while the cut-off pod responds like this. Return the verdict."""
    with shop.app() as app:
        fired = inject(app, hour)
        pods.cut_off = during
        send_requests(app, pods)
        skip_time(shop, app, HOLD)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED, run=fired.run.id))
        pods.cut_off = after
        if not after.fine:
            send_requests(app, pods)
            skip_time(shop, app, 310)
        return verdict_of(app, fired.run.id)


def test_working_routes_pass(shop, pods):
    assert run(shop, pods).label == "passed"
    assert [port for _, port in pods.addresses] == [8080, 8080], "two pods get requests, and the Service none"


def test_a_journey_may_fail_while_a_pod_is_cut_off(shop, pods, monkeypatch):
    monkeypatch.setattr(journey_traffic, "VISIT_RATE", 40)
    monkeypatch.setattr(journey_traffic, "visit_once", lambda *_: pods.cut_off)
    journey = "{workload: shop/api, steps: [{request: GET /, within: 1m}, {request: GET /, within: 1m}]}"
    shop.config.write_text(f"{shop.config.read_text()}journeys: {{work: {journey}}}\n")
    verdict = run(shop, pods, during=FAILS)
    assert verdict.label == "passed (lost requests)"
    assert "visits of the journey work failed" in verdict.explanation.users


def test_no_dropped_packet_is_inconclusive(shop, kubelet, pods, monkeypatch):
    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0)
    monkeypatch.setattr(observe, "LONGEST_SHUTDOWN", 0)
    kubelet.status = InjectorStatus("active", 0, packets=0)
    assert run(shop, pods).kind == "inconclusive"


@pytest.mark.parametrize(
    ("annotations", "label"),
    [
        ({}, "passed (lost requests)"),
        ({"optional-dependencies": "cache:6379"}, "failed"),
    ],
)
def test_quick_errors_fail_only_if_the_dependency_is_optional(shop, pods, annotations, label):
    for key, value in annotations.items():
        shop.annotate("Deployment", "api", f"simian-army/{key}", value)
    verdict = run(shop, pods, during=FAILS)
    assert verdict.label == label
    assert verdict.explanation.cause_code == (CauseCode.OPTIONAL_DEPENDENCY if label == "failed" else "")


@pytest.mark.parametrize(("has_service", "kind"), [(True, "failed"), (False, "passed")])
def test_optional_dependency_takes_its_services_port_or_is_reported(shop, pods, has_service, kind):
    shop.annotate("Deployment", "api", "simian-army/optional-dependencies", "cache")
    if has_service:
        shop.create(resource("v1", "Service", "cache", "shop", spec={"clusterIP": "None", "ports": [{"port": 6379}]}))
    verdict = run(shop, pods, during=FAILS)
    assert (verdict.kind, any("cache" in note for note in verdict.explanation.notes)) == (kind, not has_service)


def test_pass_with_hanging_requests_advises_a_timeout(shop, pods):
    verdict = run(shop, pods, during=Response(fine=False, detail="timed out", error="timed out"))
    assert (verdict.kind, "timeout" in verdict.explanation.next[0].text) == ("passed", True)


def test_pod_that_does_not_reconnect_fails(shop, pods):
    verdict = run(shop, pods, during=FAILS, after=FAILS)
    assert (verdict.kind, verdict.explanation.cause_code) == ("failed", CauseCode.NO_RECONNECT)


def test_crash_fails_although_the_pod_counts_as_unavailable(shop):
    with shop.app() as app:
        fired = inject(app)
        terminated = {"exitCode": 1, "finishedAt": shop.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")}
        status = {"name": "api", "restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": terminated}}
        shop.change("Pod", fired.taken[0].fault.target.name, {"status": {"containerStatuses": [status]}}, "/status")
        assert verdict_of(app, fired.run.id).kind == "failed"


def test_failing_sibling_ends_the_fault_and_blocks_the_workload(shop, pods):
    configure(shop, "to: postgres", injector="outbound_ports: [postgres]")
    with shop.app() as app:
        fired = inject(app)
        pods.siblings = FAILS
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        pods.siblings = WORKS
        verdict = verdict_of(app, fired.run.id)
        assert (verdict.kind, verdict.explanation.cause_code) == ("failed", CauseCode.SHARED_LOCK)
        assert not run_monkey(app, "cut", 1).taken


@pytest.mark.parametrize(("after", "kind"), [(WORKS, "inconclusive"), (FAILS, "failed")])
def test_failing_sibling_on_a_port_without_locks_fails_only_if_it_lasts(shop, pods, after, kind):
    shop.annotate("Deployment", "api", "simian-army/optional-dependencies", "cache:6379")
    with shop.app() as app:
        fired = inject(app)
        pods.siblings = pods.cut_off = FAILS
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        pods.siblings = pods.cut_off = after
        send_requests(app, pods, 30)  # for longer than a run that has failed is measured
        skip_time(shop, app, HOLD if after.fine else 310)
        verdict = verdict_of(app, fired.run.id)
    assert (verdict.kind, "lock" in verdict.explanation.cause) == (kind, False)


@pytest.mark.parametrize(("lost", "kind"), [("sibling", "passed"), ("cut_off", "inconclusive")])
def test_route_ends_when_its_pod_leaves(shop, pods, lost, kind):
    with shop.app() as app:
        fired = inject(app)
        send_requests(app, pods, 2)
        skip_time(shop, app, HOLD)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        target = fired.taken[0].fault.target.name
        name = target if lost == "cut_off" else min(set(shop.pods("api")) - {target})
        assert shop.server.answer(Request("DELETE", f"/api/v1/namespaces/shop/pods/{name}", b"", {}))[0] == 200
        setattr(pods, "cut_off" if lost == "cut_off" else "siblings", FAILS)

        verdict = verdict_of(app, fired.run.id)

        assert (verdict.kind, app.context.ledger.stopped_groups()) == (kind, set())


@pytest.mark.parametrize("mode", ["one-per-group", "all"])
def test_one_run_cuts_off_neither_a_caller_nor_a_control(shop, mode):
    front = workload("Deployment", "front", OPT_IN, replicas=3)
    front["spec"]["template"]["spec"]["containers"][0]["args"] = ["http://api:80"]
    shop.create(front)
    shop.clock.passed += 2
    configure(shop, apps="api, front", mode=mode)
    with shop.app() as app:
        assert len(inject(app).taken) == 1


def test_without_a_request_path_only_the_pods_are_judged(shop):
    shop.annotate("Deployment", "api", "simian-army/request", None)
    with shop.app() as app:
        fired = inject(app)
        skip_time(shop, app, HOLD)
        verdict = verdict_of(app, fired.run.id)
    assert (verdict.label, ONLY_PODS_JUDGED in verdict.explanation.notes) == ("passed (unmeasured)", True)


def test_sibling_alone_measures_nothing(shop, pods):
    pods.cut_off = Response(fine=False, detail="connection refused", error="refused")
    with shop.app() as app:
        fired = inject(app)
        skip_time(shop, app, HOLD)
        assert verdict_of(app, fired.run.id).label == "passed (unmeasured)"


@pytest.mark.parametrize(("retest", "is_closed"), [("to: 6379", True), ("to: dns", False)])
def test_only_a_pass_on_the_same_port_closes_a_failure(shop, pods, retest, is_closed):
    shop.annotate("Deployment", "api", "simian-army/optional-dependencies", "redis")
    assert run(shop, pods, during=FAILS).kind == "failed"
    with shop.app() as app:
        (judged,) = events(app, Phase.JUDGED)
        (repeated,) = plan_retest(app.engine_context, app.monkeys, judged.run).faults.values()
    assert repeated.params["to"] == "redis"
    assert run_simian("analyse", judged.run, "--cause", "no fallback", cwd=shop.folder).returncode == 0
    configure(shop, retest)
    assert run(shop, pods, hour=1).kind == "passed"
    with shop.app() as app:
        results = OutcomeData.of(events(app, Phase.JUDGED)[-1]).results
    assert [each.state == "closed" for each in results["shop/Deployment/api"].retests] == [is_closed]


def test_own_pods_and_the_kubernetes_api_are_spared(shop):
    slice_fields = {"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.1"]}], "ports": [{"port": 443}]}
    shop.create(
        resource("v1", "Service", "kubernetes", "default", spec={"clusterIP": "10.96.0.1", "ports": [{"port": 443}]}),
        resource("discovery.k8s.io/v1", "EndpointSlice", "kubernetes", "default", **slice_fields),
    )
    configure(shop, "to: https")
    with shop.app() as app:
        inject(app)
        spec = injector_spec(shop)
    own_pods = {shop.get("Pod", pod)["status"]["podIP"] for pod in shop.pods("api")}
    assert set(spec["exempt"]) == own_pods - {spec["address"]} | {"127.0.0.9", "10.96.0.1", "192.0.2.1"}
    assert spec["to_port"] == 443


def test_https_needs_networks_if_the_api_addresses_are_unreadable(shop):
    with shop.refusing("GET", "/namespaces/default/", "/kubernetes"):
        configure(shop, "to: https")
        assert "EndpointSlice" in denial(shop)
        configure(shop, "to: https, networks: 203.0.113.0/24")
        with shop.app() as app:
            inject(app, hour=1)
            assert injector_spec(shop)["networks"] == ["203.0.113.0/24"]


def test_database_port_needs_the_platform_teams_setting(shop):
    configure(shop, "to: 5432")
    assert "outbound_ports" in denial(shop)
    configure(shop, "to: 5432", injector="outbound_ports: [postgres]")
    with shop.app() as app:
        inject(app, hour=1)


def test_single_pod_is_denied(shop):
    shop.change("Deployment", "api", {"spec": {"replicas": 1}})
    shop.server.settle(30)
    with shop.app() as app:
        assert not run_monkey(app, "cut").taken


@pytest.mark.parametrize(
    ("setting", "advice"),
    [("to=db.example.com", "simian test"), ("to=reddis", "redis"), ("to=70000", "65535"), ("networks=s3", "CIDR")],
)
def test_invalid_parameter_is_a_usage_error(shop, setting, advice):
    port = () if setting.startswith("to=") else ("--set", "to=https")
    result = run_simian("inject", "outbound-blackhole", "shop/api", *port, "--set", setting, cwd=shop.folder)
    assert (result.returncode, advice in result.stderr) == (2, True), result.stderr
