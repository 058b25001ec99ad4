"""Crashing a container of ``api``. The tests play the kubelet, and write the statuses that a real one reports."""

import json
import re
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.model import marks
from simian_army.core.model.kubernetes.crash_program import ExitCode
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.values import replace
from simian_army.engine import early_end, hold, observe, revert
from simian_army.engine.evidence import group_recovery
from simian_army.measuring import sampling
from simian_army.safety.probes import traffic
from tests.stories.pooled_caller import verdict_of, wait_for
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    DONE,
    FAILED,
    OPT_IN,
    denials,
    disruption_budget,
    events,
    meanwhile,
    monkey,
    run_monkey,
    skip_time,
    workload,
)
from tests.stub_server import Reply, serving
from tools.cluster.waiting import until
from tools.command import run_simian

CLUSTER = "exec: true, proxy_pods: {sidecar: 'simian-army:1'}"
KILLED = {"terminated": {"exitCode": 137, "reason": "Error"}}
slow = pytest.mark.slow


@pytest.fixture(autouse=True)
def quick_checks(monkeypatch):
    monkeypatch.setattr(observe, "LOOK_EVERY", 0.02)
    monkeypatch.setattr(hold, "CONSENT_EVERY", 0.05)
    monkeypatch.setattr(early_end, "CONFIRM_EVERY", 0)
    monkeypatch.setattr(revert, "BACKOFF", (0.01, 0.01))
    monkeypatch.setattr(group_recovery, "CHECK_EVERY", (0.02, 0.02))
    monkeypatch.setattr(sampling, "EVERY", 0.3)
    monkeypatch.setattr(sampling, "AFTER", 3)
    monkeypatch.setattr(traffic, "DEFAULT_TIMEOUT", 1000)  # requests are in flight when a test skips time


@pytest.fixture
def api():
    """The server behind ``api``, which fails the next ``failures`` requests."""
    api = SimpleNamespace(failures=0)

    def respond(_request):
        api.failures -= 1
        return Reply(503 if api.failures >= 0 else 200)

    with serving(respond) as server:
        api.url = server.url
        yield api


def deploy(shop, kind="Deployment", pod_spec=(), cluster=CLUSTER, params="{}", **settings):
    created = workload(kind, "api", {OPT_IN: "enabled"}, replicas=3)
    created["spec"]["template"]["spec"].update(pod_spec)
    shop.create(created)
    crashes = monkey("crash", f"container-crash, params: {params}", select="{labels: app=api}", **settings)
    shop.configure(crashes, cluster=cluster, safety="min_age: 0s")


def test_a_crash_is_printed_without_a_duration(shop):
    deploy(shop)
    printed = run_simian("inject", "container-crash", "shop/api", "--dry-run", cwd=shop.folder).stdout
    assert re.search(r"pod shop/api-\S+\s+container-crash\n", printed), printed


def inject(app):
    """Inject the fault, and leave the wait for its effect to the periodic checks."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(observe, "EFFECT_TIMEOUT", -observe.LONGEST_SHUTDOWN)
        fired = run_monkey(app, "crash")
    assert fired.taken, denials(fired)
    return fired.run.id


def target(shop):
    return next((pod for pod in shop.server.objects("Pod") if "ephemeralContainers" in pod["spec"]), None)


def pod_names(shop):
    return [pod["metadata"]["name"] for pod in shop.server.objects("Pod") if pod["metadata"]["name"].startswith("api-")]


def seen_restarts(app):
    histories = list(app.fault_holder.evidence.pods._histories.values())
    return sum(len(pod.restarts) for history in histories for pod in list(history.pods.values()))


def programs(shop):
    return target(shop)["spec"]["ephemeralContainers"]


def report(shop, exit_code=137, message="", **container):
    """Report that the latest crash program has exited, with these changes to the container's status."""
    pod = until("the crash program", lambda: target(shop))
    state = {"terminated": {"exitCode": exit_code, "message": message}}
    status = {
        "ephemeralContainerStatuses": [{"name": programs(shop)[-1]["name"], "state": state}],
        "containerStatuses": [pod["status"]["containerStatuses"][0] | container],
    }
    shop.change("Pod", pod["metadata"]["name"], {"status": status}, "/status")


def test_a_container_that_comes_back_passes(shop):
    deploy(shop, pod_spec={"securityContext": {"runAsUser": 101, "runAsGroup": 102}})
    with shop.app() as app, meanwhile(lambda: report(shop, restartCount=1, lastState=KILLED)):
        assert verdict_of(app, run_monkey(app, "crash").run.id).kind == "passed"
    (program,) = programs(shop)
    assert program["securityContext"].items() >= {"runAsUser": 101, "runAsGroup": 102, "runAsNonRoot": True}.items()
    assert not marks.is_marked(target(shop))
    assert shop.evictions() == 0


def test_waived_hours_allow_the_crash(shop):
    deploy(shop)
    safety = f"min_age: 0s\nwaivable: [hours]\n{ALWAYS_BLACKOUT}"
    shop.configure(monkey("crash", "container-crash", select="{labels: app=api}"), cluster=CLUSTER, safety=safety)
    with shop.app() as app, meanwhile(lambda: report(shop, restartCount=1, lastState=KILLED)):
        waived = replace(app.monkeys_by_name["crash"], waiver=Waiver(("hours",), "ann", "drill"))
        assert verdict_of(app, app.engine.fire(waived, shop.clock.now()).run.id).kind == "passed"


@slow
@pytest.mark.parametrize(
    ("setup", "reason"),
    [
        ({"pod_spec": {"hostPID": True}}, "process namespace"),
        ({"pod_spec": {"shareProcessNamespace": True}}, "process namespace"),
        ({"cluster": ""}, "exec: true"),
        ({"cluster": "exec: true"}, "proxy_pods.sidecar"),
    ],
)
def test_an_unsuitable_pod_or_fleet_is_denied(shop, setup, reason):
    deploy(shop, **setup)
    with shop.app() as app:
        assert reason in str(denials(run_monkey(app, "crash")))
    assert shop.writes() == []


@slow
def test_the_mesh_proxy_is_skipped(shop):
    deploy(shop, pod_spec={"containers": [{"name": name, "image": "a:1"} for name in ("linkerd-proxy", "app")]})
    with shop.app() as app:
        inject(app)
        assert programs(shop)[0]["targetContainerName"] == "app"
        report(shop, ExitCode.NOT_PERMITTED)


@slow
def test_a_named_native_sidecar_crashes_and_comes_back(shop):
    sidecar = {"name": "logs", "image": "a:1", "restartPolicy": "Always", "securityContext": {"runAsUser": 7}}
    deploy(shop, pod_spec={"initContainers": [sidecar]}, params="{container: logs}")
    running = {"name": "logs", "ready": True, "restartCount": 0, "state": {"running": {}}}
    for name in pod_names(shop):
        shop.change("Pod", name, {"status": {"initContainerStatuses": [running]}}, "/status")
    with shop.app() as app:
        run = inject(app)
        restarted = {"initContainerStatuses": [running | {"restartCount": 1, "lastState": KILLED}]}
        shop.change("Pod", target(shop)["metadata"]["name"], {"status": restarted}, "/status")
        report(shop)
        assert verdict_of(app, run).kind == "passed"
    (program,) = programs(shop)
    assert (program["targetContainerName"], program["securityContext"]["runAsUser"]) == ("logs", 7)


@slow
@pytest.mark.parametrize(("count", "is_allowed"), [(19, True), (20, False)])
def test_ephemeral_containers_do_not_pile_up(shop, count, is_allowed):
    deploy(shop)
    earlier = [{"name": f"earlier-{number}", "image": "a:1"} for number in range(count)]
    name = pod_names(shop)[0]
    shop.change("Pod", name, {"spec": {"ephemeralContainers": earlier}}, "/ephemeralcontainers")
    why = run_simian("why", f"shop/{name}", "--json", cwd=shop.folder)
    assert json.loads(why.stdout)["allowed"] is is_allowed
    assert (f"delete pod {name} --namespace shop" in why.stdout) is not is_allowed


@slow
def test_a_forbidden_container_leaves_no_mark(shop):
    deploy(shop)
    with shop.app() as app, shop.refusing("/ephemeralcontainers"):
        assert not run_monkey(app, "crash").taken
    assert not any(map(marks.is_marked, shop.server.objects("Pod")))


@slow
def test_the_second_and_last_attempt_runs_as_the_reported_user(shop):
    deploy(shop)
    with shop.app() as app:
        run = inject(app)
        report(shop, ExitCode.WRONG_USER, "999:998\n")
        wait_for(app, "the second attempt", lambda: programs(shop)[1:])
        report(shop, ExitCode.WRONG_USER, "7:7\n")
        assert verdict_of(app, run).kind == "inconclusive"
    _, retry = programs(shop)
    assert retry["securityContext"].items() >= {"runAsUser": 999, "runAsGroup": 998}.items()
    assert shop.evictions() == 0


@slow
def test_the_fault_stays_active_while_its_program_may_start(shop):
    deploy(shop)
    with shop.app() as app:
        run = inject(app)
        app.fault_holder.end(run, "an incident")
        app.fault_holder.tick()
        assert marks.is_marked(target(shop))
        skip_time(shop, app, 41)
        assert verdict_of(app, run).kind == "inconclusive"
    assert not marks.is_marked(target(shop))
    assert shop.evictions() == 0


@slow
@pytest.mark.parametrize("ended", [{"exitCode": 1}, {"exitCode": 137, "reason": "OOMKilled"}])
def test_another_exit_is_not_the_effect(shop, ended):
    deploy(shop)
    with shop.app() as app:
        run = inject(app)
        report(shop, restartCount=1, lastState={"terminated": ended})
        assert verdict_of(app, run).kind == "inconclusive"


@slow
def test_a_survivor_is_evicted(shop):
    deploy(shop)
    with shop.app() as app:
        run = inject(app)
        report(shop, ExitCode.SURVIVED)
        assert verdict_of(app, run).kind == "inconclusive"
    assert shop.evictions() == 1


@slow
@pytest.mark.parametrize("kind", ["StatefulSet", "Deployment"], ids=["its data", "its budget"])
def test_a_survivor_that_cannot_be_evicted_is_stuck(shop, kind):
    deploy(shop, kind, {"volumes": [{"name": "data", "emptyDir": {}}]})
    with shop.app() as app:
        inject(app)
        if kind == "Deployment":
            shop.create(disruption_budget("api", 3))
        report(shop, ExitCode.SURVIVED)
        (stuck,) = wait_for(app, "the stuck fault", lambda: events(app, Phase.STUCK))
    assert f"delete pod {target(shop)['metadata']['name']} --namespace shop" in stuck.data["detail"]
    assert marks.is_marked(target(shop))
    assert shop.evictions() == 0


@slow
def test_a_crash_loop_fails_although_it_is_ready_for_a_moment(shop):
    deploy(shop)
    with shop.app() as app:
        run = inject(app)
        report(shop, restartCount=1, lastState=KILLED, state={"running": {"startedAt": shop.server.cluster.now()}})
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        wait_for(app, "a health check", lambda: not app.fault_holder.evidence.awaits_first_check())
        failed = {"terminated": {"exitCode": 1, "reason": "Error"}}
        report(shop, restartCount=2, ready=False, lastState=failed, state={"waiting": {"reason": "CrashLoopBackOff"}})
        wait_for(app, "the watch to see the crash", lambda: seen_restarts(app) >= 2)
        skip_time(shop, app, 301)
        verdict = verdict_of(app, run)
        (judged,) = events(app, Phase.JUDGED)
    assert (verdict.kind, verdict.explanation.cause_code) == ("failed", CauseCode.CRASH_LOOP)
    assert f"delete pod {target(shop)['metadata']['name']} --namespace shop" in judged.data["detail"]


@slow
@pytest.mark.parametrize("command", [("once", "crash"), ("gameday", "day.yaml")], ids=["monkey", "game day"])
@pytest.mark.parametrize(
    ("outage_lasts", "exit_code", "text"),
    [(False, DONE, "(lost requests)"), (True, FAILED, "`allowance` of 2 s")],
    ids=["within", "after"],
)
def test_requests_may_fail_only_within_the_allowance(shop, api, *, command, outage_lasts, exit_code, text):
    probes = f"[{{http: '{api.url}'}}]"
    deploy(shop, params="{allowance: 2}", **({"steady_state": probes} if "once" in command else {}))
    (shop.folder / "day.yaml").write_text(f"name: day\nsteps: [{{name: crash, monkey: crash, steady_state: {probes}}}]")

    def crash():
        until("the crash program", lambda: target(shop))
        api.failures = 8
        until("an outage", lambda: api.failures < 0)
        api.failures = 10_000 if outage_lasts else 0
        report(shop, restartCount=1, lastState=KILLED)

    shop.start_watchdog(until_idle=False)
    with meanwhile(crash):
        done = run_simian(*command, cwd=shop.folder)
    assert done.returncode == exit_code, done.stdout + done.stderr
    assert text in " ".join(done.stdout.replace("\\", "").split()), done.stdout
    with shop.app() as app:
        run = events(app, Phase.INJECTED)[0].run
    assert "--only shutdown" not in done.stdout + run_simian("report", run, cwd=shop.folder).stdout
