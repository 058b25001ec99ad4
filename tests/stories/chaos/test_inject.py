"""``simian inject`` injects one fault without a monkey, in its own process or through an agent."""

import json
import os
import shutil
import signal
import socket
from contextlib import ExitStack

import pytest
from structlog.testing import capture_logs

from simian_army.actions.inject import preview_fault
from simian_army.actions.runs.client import sending
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.config_in_force import agent_for_run
from simian_army.agent.fault_request import FaultRequest
from simian_army.agent.temporary_monkeys import monkey_for_injection
from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import BY_INJECT, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.measuring import sampling
from tests.stories.restricted_user import READ, restricted_to, rule
from tests.stories.shop import DONE, OPT_IN, REFUSED, agent_if, events, finish, running_agent, when_cordoned, workload
from tests.stories.team import terminal
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until
from tools.command import run_simian

with_and_without_agent = pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
LATENCY = "simian-army/latency"
READER = [rule("", "pods nodes namespaces services", READ), rule("apps", "deployments replicasets statefulsets", READ)]


@pytest.fixture(autouse=True)
def fleet_without_monkeys(shop, monkeypatch):
    """The embedded cluster's addresses are invented, so its Service is made headless and gets no requests."""
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})
    shop.server.writes.clear()
    shop.configure()


def inject(shop, *words):
    return run_simian("inject", *words, cwd=shop.folder, COLUMNS="500")


def add_service(shop, app, port):
    metadata = {"name": f"{app}-local", "namespace": "shop", "annotations": {"simian-army/request": "/products"}}
    spec = {"clusterIP": "127.0.0.1", "selector": {"app": app}, "ports": [{"port": port}]}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})


@pytest.fixture
def serve(shop):
    """Put a server behind an app's Service."""

    def serve(app):
        server = stack.enter_context(serving(lambda _: Reply(200)))
        add_service(shop, app, int(server.url.rpartition(":")[2]))
        return server

    with ExitStack() as stack:
        yield serve


def recorded(shop, phase):
    with open_context(read_config(shop.config)) as context:
        return list(context.ledger.query(phase=phase))


def preview(shop, request):
    with open_context(read_config(shop.config)) as context:
        return preview_fault(context, request)


@pytest.mark.slow
@with_and_without_agent
def test_pod_is_deleted_and_its_workload_and_caller_are_measured(shop, serve, agent):
    front = workload("Deployment", "front", {OPT_IN: "enabled"}, replicas=1)
    front["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": "WEB_URL", "value": "http://web-local"}]
    shop.create(front)
    servers = [serve("web"), serve("front")]
    before = set(shop.pods("web"))
    with agent_if(shop, agent):
        done = inject(shop, "pod-delete", "shop/web", "--report", "run.md", "--reason", "ticket 7")
    assert done.returncode == DONE, done
    assert len(before - set(shop.pods("web"))) == 1
    assert all(server.requests for server in servers)
    assert [event.entry for event in recorded(shop, Phase.JUDGED)] == [BY_INJECT]
    assert "pod-delete" in (shop.folder / "run.md").read_text()
    assert "ticket 7" in run_simian("audit", cwd=shop.folder, COLUMNS="500").stdout


@pytest.mark.slow
@pytest.mark.parametrize("words", ["inject pod-delete shop/web", "inject pod-delete shop/web --dry-run"])
def test_unreachable_cluster_is_reported_once(shop, words):
    kubeconfig = shop.folder / "kubeconfig"
    with socket.socket() as closed, capture_logs() as logs:
        closed.bind(("127.0.0.1", 0))  # reserves the port, without listening
        url = f"http://127.0.0.1:{closed.getsockname()[1]}"
        kubeconfig.write_text(kubeconfig.read_text().replace(shop.server.url, url))
        done = run_simian(*words.split(), cwd=shop.folder)
    assert done.returncode == 1
    assert url in done.stdout + done.stderr
    assert logs == []


@pytest.mark.slow
@with_and_without_agent
def test_unreachable_service_is_reported_and_the_fault_is_still_injected(shop, agent):
    with socket.socket() as closed, agent_if(shop, agent):
        closed.bind(("127.0.0.1", 0))
        add_service(shop, "web", closed.getsockname()[1])
        done = inject(shop, "pod-delete", "shop/web")
    assert done.returncode == DONE, done
    assert done.stdout.count("check network policies") == 1


@pytest.mark.slow
def test_parameters_and_hold_reach_the_agent_and_measuring_can_be_turned_off(shop, serve):
    server = serve("web")
    with agent_if(shop, runs=True):
        done = inject(shop, "scale-down", "deploy/web", "-n", "shop", "--set", "to=3", "--hold", "3s", "--no-measure")
    (intent,) = map(IntentData.of, recorded(shop, Phase.INTENDED))
    assert (intent.params, intent.hold, server.requests) == ({"to": 3}, 3, []), done
    assert shop.get("Deployment", "web")["spec"]["replicas"] == 4


@pytest.mark.slow
@with_and_without_agent
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGHUP])
def test_ctrl_c_or_a_closed_terminal_reverts_the_fault(shop, agent, number):
    previous = signal.signal(
        signal.SIGHUP, lambda *_: pytest.fail("the command ignored the hangup")
    )  # even under nohup
    try:
        with agent_if(shop, agent), when_cordoned(shop, lambda: os.kill(os.getpid(), number)):
            inject(shop, "node-cordon", "node/node-a", "--hold", "1h")
            assert shop.cordoned() == []
    finally:
        signal.signal(signal.SIGHUP, previous)


@pytest.mark.slow
def test_agent_refuses_a_request_whose_sender_is_gone(shop):
    with shop.app() as app, running_agent(app), open_context(read_config(shop.config)) as context:
        data = FaultRequest("pod-delete", "shop/web").as_data() | RequestData(lock="inject-gone")
        agent = agent_for_run(context.fleet_access)
        (answer,) = agent.wait_for_answers(agent.request("inject", BY_INJECT, data), 60)
    assert (answer.phase, shop.writes()) == (Phase.SKIPPED, [])


@pytest.mark.slow
def test_one_sender_leaving_does_not_end_anothers_fault(shop):
    shop.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "spare"}, "spec": {}})
    shop.configure(budget="cooldown: 0s, max_percent: 100, concurrent: 2, per_group: 2")
    with shop.app() as app, running_agent(app), open_context(read_config(shop.config)) as context:
        agent = agent_for_run(context.fleet_access)
        scale_down = RunRequest.inject(FaultRequest("scale-down", "shop/web", {"to": 3}, is_measured=False))
        cordon = RunRequest.inject(FaultRequest("node-cordon", "node/spare", is_measured=False))
        with sending(context, agent, scale_down):
            until("the first fault", lambda: events(app, Phase.INJECTED))
            with sending(context, agent, cordon):
                until("the second fault", shop.cordoned)
            until("the second revert", lambda: events(app, Phase.REVERTED))
            assert (shop.cordoned(), shop.get("Deployment", "web")["spec"]["replicas"]) == ([], 3)


def test_opting_out_ends_the_fault(shop):
    with shop.app() as app:
        monkey = monkey_for_injection(app.monkeys, FaultRequest("scale-down", "shop/web", {"to": 3}, is_measured=False))
        app.engine.fire_at("shop/web", monkey, shop.clock.now())
        (held,) = app.fault_holder.active.held()
        assert not app.fault_holder.objection(held)
        shop.label("Deployment", "web", "simian-army/opt-out", "true")
        assert app.fault_holder.objection(held)
        app.fault_holder.end("", "the test is over")
        finish(app)


def test_denial_prints_the_label_that_allows_the_fault(shop):
    done = inject(shop, "pod-delete", "shop/search")
    assert (done.returncode, shop.writes()) == (REFUSED, [])
    assert f"label deployment search --namespace shop {OPT_IN}=enabled" in done.stdout


def test_latency_needs_the_latency_label_and_finds_the_workloads_service(shop):
    add_service(shop, "checkout", 80)
    checked = preview(shop, FaultRequest("service-latency", "shop/checkout")).checked
    assert str(checked.fault.target) == "service shop/checkout-local"
    assert [each.fix.key for each in checked.decisions if each.guard == "opt-in"] == [LATENCY]


@pytest.mark.parametrize(
    ("fault", "params", "measures_target"),
    [
        ("scale-down", {"to": 2}, True),
        ("scale-down", {}, False),
        ("scale-down", {"to": "0%"}, False),
        ("service-latency", {"latency": "300ms"}, True),
        ("service-latency", {"latency": "3s"}, False),
        ("service-latency", {"reset": 0}, False),
        ("packet-latency", {}, True),
        ("packet-latency", {"latency": "1s"}, False),
        ("route-fault", {}, True),
        ("route-fault", {"status": 503}, False),
    ],
)
def test_only_callers_are_measured_if_the_service_goes_down(shop, fault, params, measures_target):
    with shop.app(dry_run=True) as app:
        measures = monkey_for_injection(app.monkeys, FaultRequest(fault, "shop/web", params)).measures
    assert (measures.traffic, measures.callers, measures.restart_callers) == (measures_target, True, False)


def test_dry_run_sends_nothing(shop, serve):
    server = serve("web")
    shop.server.writes.clear()
    done = inject(shop, "pod-delete", "shop/web", "--dry-run", "--json")
    assert (done.returncode, json.loads(done.stdout)["verdict"]["result"]) == (DONE, "not tested")
    assert (server.requests, len(shop.pods("web")), recorded(shop, Phase.INTENDED)) == ([], 4, [])


def test_configured_dry_run_applies(shop):
    shop.configure(dry_run=True)
    assert "dry_run" in inject(shop, "pod-delete", "shop/web").stderr
    assert recorded(shop, Phase.INTENDED) == []


@pytest.mark.parametrize(
    ("command", "hint"),
    [
        ("inject pod-delet shop/web", "did you mean pod-delete"),
        ("inject pod-delete", "needs a target"),
        ("inject pod-delete -n shop", "needs a target"),
        ("inject pod-delete shop/wbe", "did you mean shop/web"),
        ("inject pod-delete shop", "entire namespace"),
        ("inject pod-delete shop/web --hold 1m", "omit --hold"),
        ("inject pod-delete shop/web --restart-callers", "service-latency"),
        ("inject scale-down shop/web --hold 13h", "at most 12 h"),
        ("inject scale-down shop/web --set 2", "NAME=VALUE"),
        ("inject scale-down shop/web --set too=2", "did you mean to"),
        ("inject scale-down shop/web --set to=[", "to"),
        ("inject config-fault shop/web", "--set key=VALUE"),
        ("inject instance-stop i-1", "platforms.aws"),
        ("inject test-pod shop/web", "simian test"),
        ("once pod-delete", "inject pod-delete TARGET"),
    ],
)
def test_bad_input(shop, command, hint):
    done = run_simian(*command.split(), cwd=shop.folder, COLUMNS="500")
    assert (done.returncode, shop.writes()) == (2, [])
    assert hint in done.stderr


@pytest.mark.parametrize(("fault", "refused"), [("pod-delete", "DELETE"), ("scale-down", "/statefulsets")])
def test_missing_permission_names_the_chart_value(shop, fault, refused):
    with shop.refusing(refused):
        done = inject(shop, fault, "shop/web")
    assert done.returncode != DONE
    assert f"add {fault} to the chart value rights.faults" in done.stdout + done.stderr


def test_without_arguments_the_faults_are_listed_with_what_they_lack(shop):
    with restricted_to(shop, {"": [*READER, rule("", "pods", ["delete"])]}):
        rows = map(json.loads, inject(shop, "--json").stdout.splitlines())
        obstacles = {row["fault"]: row["obstacle"] for row in rows}
    assert obstacles["pod-delete"] == ""
    assert "rights.faults" in obstacles["scale-down"]
    assert "injector.namespace" in obstacles["packet-latency"]
    assert obstacles.keys().isdisjoint({"instance-stop", "test-pod"})


@pytest.mark.parametrize(("typed", "offered"), [("scale", "scale-down"), ("scale-down shop/web --set t", "to=")])
def test_completion(shop, typed, offered):
    words = f"simian inject {typed}"
    shell = {"COMP_WORDS": words, "COMP_CWORD": str(words.count(" ")), "_SIMIAN_COMPLETE": "complete_bash"}
    assert run_simian(cwd=shop.folder, **shell).stdout.split() == [offered]


def test_workloads_name_never_selects_a_similar_workload(shop):
    names = {"api": "StatefulSet", "api-1": "Deployment", "web-admin": "Deployment"}
    shop.create(*(workload(kind, name, {OPT_IN: "enabled"}, replicas=2) for name, kind in names.items()))
    for name, group in [("web", "Deployment/web"), ("api", "StatefulSet/api"), ("Deployment/api-1",) * 2]:
        assert preview(shop, FaultRequest("pod-delete", f"shop/{name}")).checked.fault.target.group == f"shop/{group}"
    ambiguous = inject(shop, "pod-delete", "shop/api-1")
    assert (ambiguous.returncode, "pod shop/api-1, shop/Deployment/api-1" in ambiguous.stderr) == (2, True), ambiguous


@pytest.mark.slow
@pytest.mark.real_date
def test_agent_on_another_machine_watches_the_lock_in_postgresql(shop, postgres):
    shop.configure(more=f"ledger: {postgres.database()}")
    elsewhere = shop.folder / "elsewhere"
    elsewhere.mkdir()
    shutil.copy(shop.config, elsewhere)
    with open_context(read_config(shop.config)) as context:
        until("the new server to give a lease", context.lease.try_acquire)
        context.lease.release()
    with agent_if(shop, runs=True), terminal(elsewhere, "inject", "node-cordon", "node/node-a", "--hold", "1h") as ann:
        ann.shows("Ctrl-C")
        assert shop.cordoned() == ["node-a"]
        ann.process.kill()

        until("the revert", lambda: not shop.cordoned())


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--dry-run",)])
def test_measuring_gap_names_its_workload_once(shop, options):
    done = run_simian("inject", "pod-delete", "shop/web", *options, cwd=shop.folder, COLUMNS="500")
    (line,) = (line for line in done.stdout.splitlines() if "not measured" in line.lower())
    assert line.count("shop/web") == 1
    assert "the workload" not in line
