"""Packet faults on ``db``, which ``api`` is known to call, and ``batch`` is not. `make packets` tests the injector."""

import json
from itertools import cycle
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Evidence
from simian_army.core.model.reasons import Code
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.values import replace
from simian_army.embedded.kube.request import Request
from simian_army.engine import extension, observe
from simian_army.injector.messages import InjectorStatus
from simian_army.measuring import sampling
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.packet_notes import ABANDONED_CONNECTIONS
from simian_army.results.explain.workload_notes import workload_notes
from simian_army.results.runs.affected_callers import affected_callers
from simian_army.safety.probes import traffic
from simian_army.testing.injector_kubelet import INJECTOR_NAMESPACE, INJECTORS, InjectorKubelet
from tests.stories.pooled_caller import record_of, script_response_times, verdict_of, wait_for
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    FREEZE,
    OPT_IN,
    OPT_OUT,
    denials,
    events,
    monkey,
    run_monkey,
    skip_time,
    workload,
)
from tests.stub_server import Reply, serving
from tools.command import run_simian

API = "shop/Deployment/api"
BLACKHOLE_OPT_IN = "simian-army/chaos.pod-blackhole"
ENABLED = f"injector: {{namespace: {INJECTORS}}}, proxy_pods: {{sidecar: 'simian-army:1'}}"
UNMEASURED = {"traffic": "false", "callers": "false"}
LATENCY = monkey("latency", "packet-latency", use="latency", select="{names: [db]}", hold="45s", **UNMEASURED)
PROXY = monkey("proxy", "service-latency", use="latency", select="{names: [db]}", **UNMEASURED)
slow = pytest.mark.slow
both_faults = pytest.mark.parametrize("name", ["blackhole", "latency"])


@pytest.fixture(autouse=True)
def kubelet(shop, monkeypatch):
    monkeypatch.setattr(extension, "OBJECTION_LIMIT", 60)  # so that each tick has read the counters when it returns
    kubelet = shop.server.manager.kubelet = InjectorKubelet(shop.server.cluster, shop.clock)
    for label in (OPT_IN, BLACKHOLE_OPT_IN, "simian-army/latency"):
        shop.label("Namespace", "shop", label, "enabled")
    api = workload("Deployment", "api", {}, replicas=1)
    api["metadata"]["annotations"] = {"simian-army/request": "/work"}
    api["spec"]["template"]["spec"]["containers"][0]["args"] = ["http://db:80"]
    batch = workload("Deployment", "batch", {}, replicas=1)
    batch["metadata"]["annotations"] = {"simian-army/dependencies": "queue"}
    shop.create(INJECTOR_NAMESPACE, api, batch, workload("Deployment", "db", {}, replicas=3), service("db", "None", 80))
    configure(shop)
    return kubelet


@pytest.fixture
def api(shop, monkeypatch):
    """The server behind ``api``, which the blackhole measures. It responds with ``next_statuses``, then ``status``."""
    monkeypatch.setattr(sampling, "EVERY", 0.2)
    monkeypatch.setattr(sampling, "AFTER", 0.5)
    monkeypatch.setattr(traffic, "DEFAULT_TIMEOUT", 1000)  # requests are in flight when a test skips time
    configure(shop, callers="true", traffic="true")
    api = SimpleNamespace(status=200, next_statuses=iter(()), delays=cycle([0]))
    script_response_times(monkeypatch, lambda _path: next(api.delays))
    with serving(lambda _request: Reply(next(api.next_statuses, api.status))) as server:
        api.url = server.url
        shop.create(service("api", "127.0.0.1", int(server.url.rpartition(":")[2])))
        yield api


def service(name, address, port):
    spec = {"selector": {"app": name}, "clusterIP": address, "ports": [{"port": port}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": spec}


def configure(shop, cluster=ENABLED, **settings):
    blackhole = monkey("blackhole", "pod-blackhole", select="{labels: app=db}", **UNMEASURED | settings)
    shop.configure(blackhole, LATENCY, PROXY, safety="min_age: 0s", cluster=cluster)


def addresses(shop, app):
    return tuple(shop.get("Pod", pod)["status"]["podIP"] for pod in shop.pods(app))


def patch_status(shop, path, **status):
    body = json.dumps({"status": status}).encode()
    headers = {"content-type": "application/merge-patch+json"}
    code, response = shop.server.answer(Request("PATCH", f"/api/v1/{path}/status", body, headers))
    assert code == 200, response


def injectors(shop):
    return [json.loads(pod["spec"]["containers"][0]["args"][0]) for pod in shop.server.objects("Pod", INJECTORS)]


def inject(app, name):
    fired = run_monkey(app, name)
    assert fired.taken, denials(fired)
    app.fault_holder.tick()
    return fired.run.id


def denial(shop, name):
    with shop.app() as app:
        fired = run_monkey(app, name)
    assert not fired.taken
    return denials(fired)


def outcome(app):
    return OutcomeData.of(events(app, Phase.JUDGED)[-1])


def send_requests(app, count):
    """Wait for the responses to this many new requests. Earlier ones that are collected late do not count."""
    (held,) = app.fault_holder.active.open()
    (stream,) = app.fault_holder.evidence.measurements.routes(*held.key)
    since = app.context.clock.now().timestamp()
    wait_for(app, "requests", lambda: len(stream.sent_since(since)) >= count or not app.fault_holder.active.open())


def skip_lead_in(shop, app):
    """Skip the time in which clients may not have noticed a delay. It begins with the first request under the delay."""
    wait_for(app, "the effect", lambda: timeline_of(app).effect and timeline_of(app).observed)
    send_requests(app, 1)
    skip_time(shop, app, timeline_of(app).criteria.lead_in + 1)


def timeline_of(app):
    """Return the active fault's timeline, which a background thread updates from the injectors' counters."""
    (held,) = app.fault_holder.active.open()
    return record_of(app, held.run.id).timelines[held.fault.target.id]


def test_blackhole_reveals_an_unknown_caller(shop, kubelet):
    kubelet.status = InjectorStatus("active", 0, 7, (*addresses(shop, "batch"), *addresses(shop, "db")))
    with shop.app() as app:
        run = inject(app, "blackhole")
        (injector,) = injectors(shop)
        assert injector["address"] in addresses(shop, "db")
        skip_time(shop, app, 45)

        assert verdict_of(app, run).label == "not tested"
        assert affected_callers(events(app)) == {API, "shop/Deployment/batch"}
        command = "annotate deployment batch --namespace shop --overwrite simian-army/dependencies=queue,db"
        assert command in " ".join(workload_notes([outcome(app)]))
    assert injectors(shop) == []


@slow
@both_faults
def test_revealed_caller_that_opted_out_ends_the_fault(shop, kubelet, name):
    shop.label("Deployment", "batch", OPT_OUT, "true")
    kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "batch"))
    with shop.app() as app:
        verdict = verdict_of(app, inject(app, name))
    assert verdict.kind == "inconclusive"
    assert "shop/batch" in verdict.explanation.cause


@slow
@pytest.mark.parametrize(("first", "second"), [("10.7.0.{}", "fd00::{}"), ("fd00::{}", "10.7.0.{}")])
def test_opt_out_also_holds_over_a_callers_second_address(shop, kubelet, first, second):
    shop.label("Deployment", "batch", OPT_OUT, "true")
    for number, pod in enumerate((*shop.pods("batch"), *shop.pods("db")), start=1):
        both = [{"ip": first.format(number)}, {"ip": second.format(number)}]
        patch_status(shop, f"namespaces/shop/pods/{pod}", podIP=first.format(number), podIPs=both)
    kubelet.status = InjectorStatus("active", 0, 7, (second.format(1),))
    with shop.app() as app:
        verdict = verdict_of(app, inject(app, "blackhole"))
    assert verdict.kind == "inconclusive"
    assert "shop/batch" in verdict.explanation.cause


@slow
def test_opt_out_also_holds_for_a_caller_that_connects_from_an_init_container(shop, kubelet):
    shop.label("Deployment", "batch", OPT_OUT, "true")
    with shop.app() as app:
        run = inject(app, "blackhole")
        shop.server.manager.startup = 3600.0
        for pod in shop.pods("batch"):
            patch_status(shop, f"namespaces/shop/pods/{pod}", phase="Pending")
        kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "batch"))
        skip_time(shop, app, 10)
        verdict = verdict_of(app, run)
    assert {shop.get("Pod", pod)["status"]["phase"] for pod in shop.pods("batch")} == {"Pending"}
    assert verdict.kind == "inconclusive"
    assert "shop/batch" in verdict.explanation.cause


@slow
def test_result_names_a_client_that_is_not_a_known_pod(shop, kubelet):
    kubelet.status = InjectorStatus("active", 0, 7, ("192.0.2.7", *addresses(shop, "api")))
    with shop.app() as app:
        run = inject(app, "blackhole")
        skip_time(shop, app, 45)
        verdict_of(app, run)
        assert outcome(app).evidence.packets.unidentified == ("192.0.2.7",)
        assert "192.0.2.7" in " ".join(workload_notes([outcome(app)]))


@slow
@both_faults
def test_nodes_addresses_and_listed_ones_are_exempt(shop, name):
    configure(shop, cluster=ENABLED.replace("namespace:", "exempt: [10.244.0.2, 'fd00::/64'], namespace:"))
    for node in shop.server.objects("Node"):
        listed = [{"type": "InternalIP", "address": address} for address in ("192.0.2.10", *addresses(shop, "db"))]
        listed.append({"type": "Hostname", "address": "node"})
        patch_status(shop, f"nodes/{node['metadata']['name']}", addresses=listed)
    with shop.app() as app:
        inject(app, name)
        spec = injectors(shop)[0]
    assert set(spec["exempt"]) >= {"192.0.2.10", "10.244.0.2/32", "fd00::/64"}
    assert set(spec["exempt"]).isdisjoint({"node", spec["address"]})


@slow
@pytest.mark.parametrize("address", ["gateway", "10.0.0.0/33", "fe80::1%eth0"])
def test_exemption_must_be_an_address_or_a_cidr(shop, address):
    configure(shop, cluster=ENABLED.replace("namespace:", f"exempt: ['{address}'], namespace:"))
    result = run_simian("plan", "-c", str(shop.config), cwd=shop.config.parent)
    assert (result.returncode, "injector.exempt[0]" in result.stderr) == (2, True)


@slow
def test_revealed_callers_blackout_ends_the_fault(shop, kubelet):
    shop.configure(LATENCY, safety="min_age: 0s", cluster=ENABLED, more=FREEZE)
    shop.label("Deployment", "batch", "simian-army/calendar", "freeze")
    kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "batch"))
    with shop.app() as app:
        verdict = verdict_of(app, inject(app, "latency"))
    assert (verdict.kind, "freeze" in verdict.reason) == ("inconclusive", True)


@slow
@both_faults
def test_known_caller_that_opted_out_denies_the_fault(shop, name):
    shop.label("Deployment", "api", OPT_OUT, "true")
    assert API in denial(shop, name)["callers"]


@slow
@both_faults
def test_injectors_are_off_by_default(shop, name):
    configure(shop, cluster="")
    assert "platforms.kubernetes.injector" in str(denial(shop, name))


@slow
def test_blackhole_needs_its_own_opt_in_and_a_short_hold(shop):
    shop.label("Namespace", "shop", BLACKHOLE_OPT_IN, None)
    assert "opt-in" in denial(shop, "blackhole")
    configure(shop, hold="121s")
    assert run_simian("plan", "-c", str(shop.config), cwd=shop.config.parent).returncode == 2


@slow
@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ({"template": {"spec": {"hostNetwork": True}}}, "host network"),
        ({"template": {"metadata": {"labels": {"istio.io/dataplane-mode": "ambient"}}}}, "tunnels"),
        ({"replicas": 21}, "limit is 20"),
    ],
)
def test_proxy_suggests_packet_latency_only_where_it_works(shop, change, cause):
    assert "packet-latency" in denial(shop, "proxy")["service-latency"]
    shop.change("Deployment", "db", {"spec": change})
    shop.server.settle(30)
    assert cause in denial(shop, "latency")["packet-latency"]
    with shop.app() as app:
        assert "packet-latency" not in denials(run_monkey(app, "proxy", 1))["service-latency"]


@slow
@pytest.mark.parametrize(
    ("status", "cause"),
    [
        (InjectorStatus("failed", 0, problem="no sch_netem"), "sch_netem"),
        (InjectorStatus("active", 1, 7), "last report"),
    ],
)
def test_failed_or_frozen_injector_ends_the_fault(shop, kubelet, status, cause):
    kubelet.status = status
    with shop.app() as app:
        verdict = verdict_of(app, inject(app, "latency"))
    assert verdict.kind == "inconclusive"
    assert cause in verdict.reason
    assert "node node-" in verdict.reason


def kill_injector(shop, _kubelet):
    (pod,) = shop.server.objects("Pod", INJECTORS)
    patch_status(shop, f"namespaces/{INJECTORS}/pods/{pod['metadata']['name']}", phase="Failed")


def freeze_injector(shop, kubelet):
    kubelet.status = InjectorStatus("active", shop.clock.now().timestamp() - 60, 7)


def delete_injector(shop, _kubelet):
    (pod,) = shop.server.objects("Pod", INJECTORS)
    shop.server.answer(Request("DELETE", f"/api/v1/namespaces/{INJECTORS}/pods/{pod['metadata']['name']}", b"", {}))
    shop.server.settle(30)


@slow
@pytest.mark.parametrize("interrupt", [kill_injector, freeze_injector, delete_injector])
def test_interrupted_blackhole_warns_of_open_connections(shop, kubelet, interrupt):
    configure(shop, hold="2m")
    with shop.app() as app:
        run = inject(app, "blackhole")
        interrupt(shop, kubelet)
        skip_time(shop, app, 3)
        assert ABANDONED_CONNECTIONS in verdict_of(app, run).explanation.notes


@slow
def test_reverted_blackhole_has_no_such_warning(shop):
    configure(shop, hold="2m")
    with shop.app() as app:
        run = inject(app, "blackhole")
        app.fault_holder.end(run, "the test is over")
        assert ABANDONED_CONNECTIONS not in verdict_of(app, run).explanation.notes


@slow
@pytest.mark.usefixtures("api")
@pytest.mark.parametrize(("callers", "expected"), [("true", 1), ("false", 2)])
@pytest.mark.parametrize("hour", [0, 1, 2])  # the order is random
def test_run_never_cuts_off_both_a_workload_and_its_measured_caller(shop, callers, expected, hour):
    shop.change("Deployment", "api", {"spec": {"replicas": 3}})
    shop.server.settle(30)
    select = "{labels: 'app in (api, db)'}"
    both = monkey("both", "pod-blackhole, mode: one-per-group", select=select, callers=callers, hold="2m")
    shop.configure(both, safety="min_age: 0s", cluster=ENABLED)
    with shop.app() as app:
        assert len(run_monkey(app, "both", hour).taken) == len(injectors(shop)) == expected


@slow
def test_latency_skips_a_worker_that_lacks_the_named_port(shop):
    server = workload("Deployment", "server", {"part-of": "store"}, replicas=2)
    server["spec"]["template"]["spec"]["containers"][0]["ports"] = [{"name": "sql", "containerPort": 5432}]
    shop.create(server, workload("Deployment", "worker", {"part-of": "store"}, replicas=1))
    spec = {"selector": {"app": None, "part-of": "store"}, "ports": [{"port": 80, "targetPort": "sql"}]}
    shop.change("Service", "db", {"spec": spec})
    with shop.app() as app:
        inject(app, "latency")
        assert {spec["address"] for spec in injectors(shop)} == set(addresses(shop, "server"))


@slow
def test_latency_exempts_replicas_and_names_a_pod_that_escaped(shop):
    before = shop.pods("db")
    with shop.app() as app:
        run = inject(app, "latency")
        assert [{spec["address"], *spec["exempt"]} for spec in injectors(shop)] == 3 * [set(addresses(shop, "db"))]
        shop.server.answer(Request("DELETE", f"/api/v1/namespaces/shop/pods/{before[0]}", b"", {}))
        shop.server.settle(30)
        (held,) = app.fault_holder.active.open()
        assert app.kinds["packet-latency"].read_counters(held.fault).share == pytest.approx(2 / 3)
        skip_time(shop, app, 3)
        app.fault_holder.tick()
        skip_time(shop, app, 45)
        verdict_of(app, run)
        assert set(outcome(app).evidence.packets.escaped) == set(shop.pods("db")) - set(before)


@slow
@pytest.mark.parametrize(("client", "result"), [("api", "passed"), ("batch", "not tested")])
def test_caller_is_tested_only_if_its_packets_were_dropped(shop, kubelet, api, client, result):
    kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, client))
    with shop.app() as app:
        run = inject(app, "blackhole")
        skip_time(shop, app, 11)
        api.next_statuses = iter(5 * [502])  # an outage by the usual rule
        send_requests(app, 30)
        skip_time(shop, app, 45)
        assert verdict_of(app, run).label == "passed (lost requests)"
        assert outcome(app).results[API].result == result


@slow
def test_fewer_slow_requests_are_expected_if_backends_escape(shop, api):
    measured = monkey("latency", "packet-latency", use="latency", select="{names: [db]}", callers="true")
    shop.configure(measured, safety="min_age: 0s", cluster=ENABLED)
    with shop.app() as app:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(sampling, "EVERY", 4)  # a small share is significant only against a longer baseline
            run = inject(app, "latency")
        api.delays = cycle([0.4, 0, 0])
        shop.change("Deployment", "db", {"spec": {"replicas": 12}})
        shop.server.settle(30)
        skip_lead_in(shop, app)
        wait_for(app, "the share of delayed backends", lambda: timeline_of(app).criteria.share <= 3 / 12)
        record_of(app, run).speed_up()
        send_requests(app, 45)
        api.delays = cycle([0])
        skip_time(shop, app, 300)
        verdict_of(app, run)
        assert outcome(app).results[API].result == "passed"


def inject_with_pending_injectors(shop, app, kubelet):
    """Inject a measured delay whose injectors have not started, and return its run."""
    kubelet.status = None
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(observe, "EFFECT_TIMEOUT", 0)
        patch.setattr(observe, "LONGEST_SHUTDOWN", 0)
        return inject(app, "latency")


def activate_injectors(shop, kubelet):
    since = shop.clock.now().timestamp()
    kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "api"), since=since)


def keep_failing(shop, app, seconds):
    for _ in range(2 * seconds):
        if app.fault_holder.active.open():
            send_requests(app, 1)
            skip_time(shop, app, 0.5)


@pytest.fixture(params=["caller", "probe"])
def measured_latency(request, shop, api):
    sources = {"caller": {"callers": "true"}, "probe": {"steady_state": f"[{{http: '{api.url}', within: 10s}}]"}}
    settings = UNMEASURED | sources[request.param]
    latency = monkey("latency", "packet-latency", use="latency", select="{names: [db]}", hold="5m", **settings)
    shop.configure(latency, safety="min_age: 0s", cluster=ENABLED)


@slow
@pytest.mark.usefixtures("measured_latency")
@pytest.mark.parametrize("measured_latency", ["caller"], indirect=True)
def test_delay_is_measured_from_when_its_injectors_are_active(shop, kubelet, api):
    with shop.app() as app:
        run = inject_with_pending_injectors(shop, app, kubelet)
        api.next_statuses = iter([502])  # one failed request is not an outage
        send_requests(app, 18)
        skip_time(shop, app, 20)
        api.delays = cycle([0.3])
        activate_injectors(shop, kubelet)
        skip_lead_in(shop, app)
        send_requests(app, 12)
        skip_time(shop, app, 300)
        api.delays = cycle([0])
        assert verdict_of(app, run).kind == "passed"
        record = read_record(events(app, run=run))
    (totals,) = record.requests
    assert totals.times.p50 >= 300
    (fault,) = record.injected
    assert (fault.revert_began - fault.injected).total_seconds() - fault.seconds >= 20


@slow
@pytest.mark.usefixtures("measured_latency")
@pytest.mark.parametrize("injectors_start", [False, True])
def test_earlier_outage_ends_the_fault_and_blames_no_workload(shop, kubelet, api, injectors_start):
    with shop.app() as app:
        run = inject_with_pending_injectors(shop, app, kubelet)
        api.status = 502
        keep_failing(shop, app, 3)
        if injectors_start:
            activate_injectors(shop, kubelet)
        keep_failing(shop, app, 12)
        assert events(app, Phase.REVERTED)[0].data["why_code"] == Code.STEADY_STATE_UNKNOWN
        skip_time(shop, app, 60)
        assert verdict_of(app, run).kind == "inconclusive"
        assert "failed" not in {own.result for own in outcome(app).results.values()}


@slow
@pytest.mark.usefixtures("measured_latency")
def test_errors_count_although_the_injectors_report_arrives_later(shop, kubelet, api):
    with shop.app() as app:
        run = inject_with_pending_injectors(shop, app, kubelet)
        began = shop.clock.now().timestamp()
        api.status = 502
        send_requests(app, 6)
        api.status = 200
        send_requests(app, 3)
        kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "api"), since=began)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        assert verdict_of(app, run).kind == "failed"


@slow
@pytest.mark.parametrize("is_probe", [False, True])
def test_caller_fails_if_it_does_not_recover_after_the_backoff(shop, api, is_probe):
    if is_probe:
        configure(shop, steady_state=f"[{{http: '{api.url}', within: 10s}}]")
    with shop.app() as app:
        run = inject(app, "blackhole")
        (stream,) = app.fault_holder.evidence.measurements.routes(*app.fault_holder.active.open()[0].key)
        skip_time(shop, app, 45)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        api.status = 502
        wait_for(app, "failures", lambda: stream.totals().failed > 25 or events(app, Phase.JUDGED))
        assert not events(app, Phase.JUDGED)
        assert app.fault_holder.evidence.measurements._runs[run].record.conclude().result != "broken"
        skip_time(shop, app, 120)
        assert verdict_of(app, run).kind == "failed"


@slow
def test_allowance_ends_although_the_first_look_for_the_effect_failed(shop, kubelet, api):
    configure(shop, callers="true", traffic="true", hold="2m")  # so that the outage is judged before the deadline
    kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "api"))
    with shop.app() as app:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(observe, "_observe", lambda *_: Evidence(holds=False, detail="the API server timed out"))
            run = inject(app, "blackhole")
        wait_for(app, "the late effect", lambda: timeline_of(app).observed)
        api.status = 502
        skip_time(shop, app, 21)
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        skip_time(shop, app, 120)
        assert verdict_of(app, run).kind == "failed"
        assert events(app, Phase.REVERTED)[0].data["why_code"] == Code.STEADY_STATE_BROKEN


@slow
def test_next_agent_does_not_fail_requests_within_the_allowance(shop, api):
    configure(shop, steady_state=f"[{{http: '{api.url}'}}]")
    with shop.app() as app:
        run = inject(app, "blackhole")
    api.status = 502
    with shop.app() as app:
        app.recovery.recover()
        assert verdict_of(app, run).kind == "inconclusive"


@both_faults
def test_waived_hours_neither_deny_nor_end_the_fault(shop, kubelet, name):
    blackhole = monkey("blackhole", "pod-blackhole", select="{labels: app=db}", **UNMEASURED)
    shop.configure(blackhole, LATENCY, safety=f"min_age: 0s\nwaivable: [hours]\n{ALWAYS_BLACKOUT}", cluster=ENABLED)
    kubelet.status = InjectorStatus("active", 0, 7, addresses(shop, "batch"))
    with shop.app() as app:
        waived = replace(app.monkeys_by_name[name], waiver=Waiver(("hours",), "ann", "drill"))
        fired = app.engine.fire(waived, shop.clock.now())
        assert fired.taken, denials(fired)
        skip_time(shop, app, 20)
        app.fault_holder.tick()
        skip_time(shop, app, 25)
        assert verdict_of(app, fired.run.id).kind == "not tested"
