"""From the injection until the verdict, the affected workloads and their callers are watched."""

import json
import threading
from datetime import timedelta
from unittest.mock import Mock

import pytest

from simian_army.app.queries.coverage import read_coverage
from simian_army.cli.once import once
from simian_army.core.events.event import Phase
from simian_army.core.events.fault_events import run_of
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.kubernetes.pods import Excuse, PodChange
from simian_army.core.model.reasons import Code
from simian_army.core.model.targets import OWNER
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.embedded.kube.controllers import pods as kubelet
from simian_army.embedded.kube.request import Request
from simian_army.engine import observe
from simian_army.engine.evidence import pod_watch
from simian_army.engine.evidence.pod_history import WorkloadPods
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.monitoring.notifications.channel import Subscription
from simian_army.platforms.kubernetes.pods import pod_feeds
from simian_army.results.runs.run_results import result_of
from tests.stories.pooled_caller import wait_for
from tests.stories.shop import (
    DONE,
    FAILED,
    OPT_IN,
    agent_if,
    denials,
    events,
    meanwhile,
    monkey,
    result,
    run_monkey,
    skip_time,
    workload,
)
from tools.cluster.waiting import until

API = "shop/Deployment/api"
FRONT = "shop/Deployment/front"
OPTED_IN = {OPT_IN: "enabled"}
SCALE_DOWN = monkey("held", "scale-down, params: {to: 3}", select="{names: [api]}", hold="1h")
EVICT = monkey("evict", "pod-evict", select="{labels: app=api}")


@pytest.fixture(autouse=True)
def api(shop):
    """Four pods behind the Service ``api``."""
    spec = {"selector": {"app": "api"}, "ports": [{"port": 80}]}
    deployment = workload("Deployment", "api", {}, replicas=4)
    deployment["metadata"]["labels"] = OPTED_IN
    # Timestamps have whole seconds, and the pods must be older than the fault, also on the clock that commands use.
    shop.clock.off = timedelta(seconds=-2)
    shop.create(deployment)
    shop.clock.off = timedelta(0)
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "api", "namespace": "shop"}, "spec": spec})
    shop.configure(SCALE_DOWN, EVICT)


def add_caller(shop, replicas=3, labels=OPTED_IN, **container):
    front = workload("Deployment", "front", {}, replicas=replicas)
    front["metadata"]["labels"] = labels
    front["spec"]["template"]["spec"]["containers"][0] |= container or {"args": ["--backend=http://api:80"]}
    shop.create(front)
    shop.clock.passed += 2


def run_of_a_minute(shop, ago=0):
    finished = shop.clock.now() - timedelta(seconds=ago)
    started = finished - timedelta(minutes=1)
    return {"startedAt": f"{started:%Y-%m-%dT%H:%M:%SZ}", "finishedAt": f"{finished:%Y-%m-%dT%H:%M:%SZ}"}


def crash(shop, name, count=1, *, restarts=1, ago=0, only=""):
    """Report, as a kubelet would, that containers of some pods were restarted."""
    last = {"reason": "OOMKilled", "exitCode": 137, **run_of_a_minute(shop, ago)}
    status = {"name": name, "restartCount": restarts, "state": {"running": {}}, "lastState": {"terminated": last}}
    pods = [pod for pod in shop.server.objects("Pod") if pod["metadata"]["labels"].get("app") == name]
    staying = [pod["metadata"] for pod in pods if not pod["metadata"].get("deletionTimestamp")]
    staying = [pod for pod in staying if only in ("", pod["name"])]
    for pod in sorted(staying, key=lambda pod: pod["creationTimestamp"])[:count]:
        shop.change("Pod", pod["name"], {"status": {"containerStatuses": [status]}}, "/status")


def watch_caller(app):
    """Wait until the caller's pods are listed. An earlier crash could be dated only by its node's clock."""

    def is_listed():
        app.fault_holder.tick()
        history = app.fault_holder.evidence.pods._histories.get(FRONT)
        return history and history.ready

    until("the caller's pods to be listed", is_listed)


def inject(app, name):
    fired = run_monkey(app, name)
    assert fired.taken, denials(fired)
    return fired.run.id


def outcome(app, run):
    return OutcomeData.from_json(result(app, run))


def crashes(judged):
    return [event for event in judged.pods.events if event.change is PodChange.CRASHED]


def hold_to_the_end(shop, app, run, restarts):
    """Wait until so many restarts were seen, then let the hold expire."""

    def are_seen():
        app.fault_holder.tick()
        (watched,) = app.fault_holder.evidence.pods.watched_faults
        return watched.callers is not None and watched.checked_restarts >= restarts

    until("the restarts to be seen", are_seen)
    assert app.fault_holder.active.held(run)
    skip_time(shop, app, 3600)
    return outcome(app, run)


@pytest.mark.parametrize("node_is_behind", [0, pytest.param(30, marks=pytest.mark.slow)])
def test_crashed_survivors_fail_an_eviction(shop, node_is_behind):
    with shop.app() as app:
        run = inject(app, "evict")
        crash(shop, "api", 3, ago=node_is_behind)

        judged = outcome(app, run)
        verdict = result_of(events(app, run=run))

    assert (judged.outcome, judged.coded_detail.code) == ("bad", Code.POD_CRASHED)
    assert [(event.reason, event.fails) for event in crashes(judged)] == [("OOMKilled", True)] * 3
    assert verdict.kind == "failed"
    assert "OOMKilled" in verdict.reason


@pytest.mark.slow
def test_crash_reverts_a_held_fault(shop):
    with shop.app() as app:
        run = inject(app, "held")
        until(
            "the pods to be listed",
            lambda: app.fault_holder.tick() or app.fault_holder.evidence.pods._histories[API].ready,
        )
        crash(shop, "api")

        judged = outcome(app, run)
        (reverted,) = events(app, Phase.REVERTED)

    assert EndData.of(reverted).why.code is Code.POD_CRASHED
    assert (judged.outcome, judged.pods.lowest_ready) == ("bad", {API: 3})
    assert shop.get("Deployment", "api")["spec"]["replicas"] == 4


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_crash_ends_a_game_day(shop, agent):
    def crash_a_survivor():
        until("the scale-down", lambda: len(shop.pods("api")) == 3, 60)
        crash(shop, "api")

    (shop.folder / "day.yaml").write_text("name: a day\nsteps: [{monkey: held}, {monkey: evict}]")
    with agent_if(shop, agent), meanwhile(crash_a_survivor):
        assert gameday(shop.folder / "day.yaml", config=shop.config) == FAILED

    with shop.app() as app:
        (reverted,) = events(app, Phase.REVERTED)
        (judged,) = map(OutcomeData.of, events(app, Phase.JUDGED))
    assert EndData.of(reverted).why.code is Code.POD_CRASHED
    assert (judged.outcome, judged.coded_detail.code) == ("bad", Code.POD_CRASHED)
    assert (shop.get("Deployment", "api")["spec"]["replicas"], shop.evictions()) == (4, 0)


@pytest.mark.slow
@pytest.mark.parametrize("earlier", [1, 2], ids=["once", "regularly"])
def test_crash_of_a_container_that_had_crashed_before_is_inconclusive(shop, earlier):
    crash(shop, "api", 4, restarts=earlier, ago=60)
    with shop.app() as app:
        run = inject(app, "held")
        until(
            "the pods to be listed",
            lambda: app.fault_holder.tick() or app.fault_holder.evidence.pods._histories[API].ready,
        )
        before = app.fault_holder.evidence.pods._histories[API].restarts
        crash(shop, "api", restarts=earlier + 1)

        judged = hold_to_the_end(shop, app, run, before + 1)

    assert judged.outcome == "inconclusive"
    assert [event.excuse for event in crashes(judged)] == [Excuse.UNCLEAR]


def back_off(shop, app):
    """Report that a survivor's container has exited again, and wait until the run has seen that."""
    (held,) = app.fault_holder.active.open()
    assert shop.server.settle(60)
    pods = [pod["metadata"] for pod in shop.server.objects("Pod") if pod["metadata"]["name"] in shop.pods("api")]
    survivors = [pod for pod in pods if pod["name"] != held.fault.target.name]
    survivor = min(survivors, key=lambda pod: pod["creationTimestamp"])
    last = {"terminated": {"exitCode": 1, **run_of_a_minute(shop)}}
    waiting = {"waiting": {"reason": "CrashLoopBackOff"}}
    status = {
        "conditions": [{"type": "Ready", "status": "False"}],
        "containerStatuses": [{"name": "api", "restartCount": 2, "state": waiting, "lastState": last}],
    }
    shop.change("Pod", survivor["name"], {"status": status}, "/status")

    def is_seen():
        for read in app.fault_holder.evidence.pods.due_reads():
            read()
        history = app.fault_holder.evidence.pods._histories.get(API)
        pod = history and history.pods.get(survivor["uid"])
        return pod and not pod.latest.is_ready

    until("the back-off to be seen", is_seen)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["evict", "held"])
def test_recovery_does_not_wait_for_an_unstable_container(shop, name):
    crash(shop, "api", 4, restarts=2, ago=60)
    with shop.app() as app:
        run = inject(app, name)
        back_off(shop, app)
        if name == "held":
            skip_time(shop, app, 3600)

        judged = outcome(app, run)

    assert judged.evidence.workloads[0].recovery == "in time"
    assert judged.outcome == "inconclusive"
    assert [event.excuse for event in crashes(judged)] == [Excuse.UNCLEAR]


@pytest.mark.slow
def test_unstable_container_does_not_excuse_a_missing_replacement(shop):
    crash(shop, "api", 4, restarts=2, ago=60)
    for node in shop.server.objects("Node"):
        shop.change("Node", node["metadata"]["name"], {"spec": {"unschedulable": True}})
    with shop.app() as app:
        run = inject(app, "evict")
        back_off(shop, app)
        wait_for(app, "a health check", lambda: all(each.problem for each in app.fault_holder.active.faults.values()))
        assert app.fault_holder.active.open()
        skip_time(shop, app, 301)

        assert outcome(app, run).outcome == "bad"


@pytest.mark.slow
def test_verdict_waits_for_the_evicted_pod(shop, capsys):
    assert once("evict", config=shop.config, as_json=True) == DONE

    with shop.app() as app:
        (judged,) = map(OutcomeData.of, events(app, Phase.JUDGED))
    changes = [event.change for event in judged.pods.events]
    changes.remove(PodChange.REPLACEMENT_READY)  # at any position: the replacement starts while the old pod stops
    assert changes == [PodChange.EVICTED, PodChange.TERMINATED]
    notes = json.loads(capsys.readouterr().out.splitlines()[-1])["verdict"]["pods"]
    assert any(note.startswith("Terminated: shop/api-") for note in notes)


@pytest.mark.slow
def test_pod_that_ends_before_the_first_list_has_an_exit_code(shop, monkeypatch):
    monkeypatch.setattr(kubelet, "_leave", lambda *_: 0)
    with shop.app() as app:
        run = inject(app, "evict")
        (held,) = app.fault_holder.active.open()
        name = held.fault.target.name
        killed = {"name": "api", "state": {"terminated": {"exitCode": 137}}}
        shop.change("Pod", name, {"status": {"phase": "Failed", "containerStatuses": [killed]}}, "/status")
        shop.server.answer(Request("DELETE", f"/api/v1/namespaces/shop/pods/{name}?gracePeriodSeconds=0", b"", {}))
        assert shop.server.settle(60)
        assert name not in shop.pods("api")
        (read,) = app.fault_holder.evidence.pods.due_reads()
        read()
        until(
            "the deletion to be replayed",
            lambda: held.fault.target.id in app.fault_holder.evidence.pods._histories[API].pods,
        )

        judged = outcome(app, run)

    assert [event.exit_code for event in judged.pods.events if event.change is PodChange.TERMINATED] == [137]
    assert [event.change for event in judged.pods.events].count(PodChange.REPLACEMENT_READY) == 1
    assert judged.pods.lowest_ready == {API: 3}


@pytest.mark.slow
def test_pods_are_read_during_a_slow_injection(shop, monkeypatch):
    def slowly(*_):
        app.fault_holder.tick()
        followed.extend(app.fault_holder.evidence.pods._histories)

    followed = []
    with shop.app() as app:
        monkeypatch.setattr(type(app.engine.context.kinds["scale-down"]), "inject", slowly)
        monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0)
        inject(app, "held")

    assert followed == [API]


@pytest.mark.slow
def test_pod_that_is_still_terminating_passes(shop, monkeypatch):
    monkeypatch.setattr(kubelet, "_leave", lambda *_: 0)
    with shop.app() as app:
        run = inject(app, "evict")
        until("the recovery", lambda: app.fault_holder.tick() or events(app, Phase.CLOSED, run=run))
        until("the pods to be listed", lambda: app.fault_holder.evidence.pods._histories[API].ready)
        assert not events(app, Phase.JUDGED)
        skip_time(shop, app, 61)

        judged = outcome(app, run)

    assert judged.outcome == "clean"
    assert judged.pods.events[-1].change is PodChange.STILL_TERMINATING


@pytest.mark.slow
@pytest.mark.parametrize(
    ("has_successor", "outcomes"), [(False, ["inconclusive"]), (True, [])], ids=["command", "agent"]
)
def test_shutdown_passes_no_fault_whose_pod_is_still_terminating(shop, monkeypatch, has_successor, outcomes):
    monkeypatch.setattr(kubelet, "_leave", lambda *_: 0)
    with shop.app() as app:
        run = inject(app, "evict")
        until("the recovery", lambda: app.fault_holder.tick() or events(app, Phase.CLOSED, run=run))

        app.fault_holder.close(has_successor=has_successor)

        assert [OutcomeData.of(event).outcome for event in events(app, Phase.JUDGED)] == outcomes


@pytest.mark.slow
@pytest.mark.parametrize(("replicas", "crashed"), [(3, 2), (1, 1)])
def test_crashed_caller_fails_the_run(shop, replicas, crashed):
    add_caller(shop, replicas)
    with shop.app() as app:
        run = inject(app, "held")
        watch_caller(app)
        crash(shop, "front", crashed)

        judged = outcome(app, run)

    assert (judged.coded_detail.code, judged.pods.callers) == (Code.POD_CRASHED, (FRONT,))
    assert [(event.is_caller, event.fails) for event in crashes(judged)] == [(True, True)] * crashed


@pytest.mark.slow
def test_callers_crash_close_to_the_injection_is_inconclusive(shop):
    add_caller(shop, 1)
    with shop.app() as app:
        run = inject(app, "held")
        crash(shop, "front")

        judged = hold_to_the_end(shop, app, run, 1)

    assert (judged.outcome, judged.coded_detail.code) == ("inconclusive", Code.RESTART_UNEXPLAINED)


@pytest.mark.slow
def test_crashed_caller_has_the_weakness_until_it_survives_the_same_fault(shop):
    def failed_workloads():
        return [row.id for row in read_coverage(app).failed]

    add_caller(shop)
    with shop.app() as app:
        run = inject(app, "held")
        watch_caller(app)
        crash(shop, "front", 2, ago=10)  # so that its timestamp clearly precedes the retest
        outcome(app, run)
        assert failed_workloads() == [FRONT]

        app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, run_of(events(app, run=run)[0])))
        shop.clock.passed += 2
        hold_to_the_end(shop, app, run_monkey(app, "held", 1).run.id, restarts=0)
        assert failed_workloads() == []


@pytest.mark.slow
def test_retest_that_excuses_the_same_crash_closes_nothing(shop):
    add_caller(shop)
    with shop.app() as app:
        run = inject(app, "held")
        watch_caller(app)
        crash(shop, "front", 2, ago=10)
        outcome(app, run)
        app.context.ledger.append(app.context.event_factory.create(Phase.ANALYSED, run_of(events(app, run=run)[0])))
        shop.clock.passed += 2

        retest = run_monkey(app, "held", 1).run.id
        watch_caller(app)
        crash(shop, "front", 1, restarts=2)
        skip_time(shop, app, 3600)
        judged = outcome(app, retest)

        assert judged.outcome == "clean"
        assert [event.excuse for event in crashes(judged)] == [Excuse.SINGLE_POD]
        assert [row.id for row in read_coverage(app).failed] == [FRONT]


@pytest.mark.slow
def test_verdict_waits_for_a_replacement_that_crashes_during_the_measurements(shop):
    def tick_until(what, condition):
        return until(what, lambda: app.fault_holder.tick() or condition())

    def replacements():
        pods = app.fault_holder.evidence.pods._histories[API].pods.values()
        return [pod for pod in pods if pod.latest.target.name not in old_pods and pod.has_served]

    old_pods = shop.pods("api")
    probe = "[{workload: shop/api, ready: 2}]"
    shop.configure(monkey("evict", "pod-evict", select="{labels: app=api}", steady_state=probe))
    with shop.app() as app:
        run = inject(app, "evict")
        tick_until("the recovery", lambda: app.fault_holder.active.tracked()[0].waits_for == {"probes"})
        (replacement,) = tick_until("the replacement", replacements)
        crash(shop, "api", only=replacement.latest.target.name)
        tick_until("the crash to be seen", lambda: replacement.restarts)
        for _ in range(20):  # the measurements need 30 s, and the replacement 70 s
            skip_time(shop, app, 5)
            app.fault_holder.tick()

        judged = outcome(app, run)

    assert judged.outcome == "clean"
    assert [event.excuse for event in crashes(judged)] == [Excuse.UNSTABLE]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("labels", "crashed", "excuse"), [({}, 3, Excuse.NOT_OPTED_IN), (OPTED_IN, 1, Excuse.SINGLE_POD)]
)
def test_crashed_caller_is_only_reported(shop, labels, crashed, excuse):
    add_caller(shop, labels=labels)
    with shop.app() as app:
        run = inject(app, "held")
        watch_caller(app)
        crash(shop, "front", crashed)

        judged = hold_to_the_end(shop, app, run, crashed)

    assert judged.outcome == "clean"
    assert [event.excuse for event in crashes(judged)] == [excuse] * crashed


@pytest.mark.slow
def test_crash_under_two_faults_is_a_shared_failure(shop):
    add_caller(shop, 4)
    shop.configure(
        SCALE_DOWN,
        monkey("other", "pod-evict", select="{labels: app=front}"),
        budget="cooldown: 0s, max_percent: 100, concurrent: 5",
    )
    with shop.app() as app:
        run = inject(app, "held")
        assert outcome(app, inject(app, "other")).outcome == "clean"
        watch_caller(app)
        crash(shop, "front", 2)

        judged = hold_to_the_end(shop, app, run, 2)

    assert (judged.result, judged.coded_detail.code) == ("inconclusive", Code.SHARED_FAILURE)


@pytest.mark.slow
def test_crash_during_a_fault_on_another_platform_is_a_shared_failure(shop):
    add_caller(shop)
    with shop.app() as app:
        run = inject(app, "held")
        (held,) = app.fault_holder.active.held()
        database = replace(held.fault.target, platform="aws", id="database")
        failover = replace(held, run=replace(held.run, id="other"), fault=replace(held.fault, target=database))
        with app.fault_holder.revert_if_unknown(failover):
            app.fault_holder.evidence.pods.start(failover)
        app.fault_holder.evidence.pods.forget(failover.key)
        watch_caller(app)
        crash(shop, "front", 2)

        judged = hold_to_the_end(shop, app, run, 2)

    assert (judged.result, judged.coded_detail.code) == ("inconclusive", Code.SHARED_FAILURE)


@pytest.mark.slow
@pytest.mark.parametrize(("setting", "callers"), [("false", ()), ("true", (FRONT,))])
def test_configmaps_are_searched_only_with_the_setting(shop, setting, callers):
    metadata = {"name": "front", "namespace": "shop"}
    shop.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"API": "api.shop:80"}})
    add_caller(shop, envFrom=[{"configMapRef": {"name": "front"}}])
    shop.configure(EVICT, cluster=f"search_configmaps: {setting}")
    with shop.app() as app:
        assert outcome(app, inject(app, "evict")).pods.callers == callers


@pytest.mark.slow
def test_unreadable_services_are_not_measured(shop):
    with shop.app() as app, shop.refusing("GET", "/services"):
        judged = outcome(app, inject(app, "evict"))

    assert judged.outcome == "clean"
    assert ["services" in gap for gap in judged.pods.gaps] == [True]


@pytest.mark.slow
def test_failed_search_for_callers_is_not_repeated(shop, monkeypatch):
    def fail(*_):
        searches.append(1)
        raise TypeError

    searches = []
    monkeypatch.setattr(pod_feeds.PodFeeds, "callers", fail)
    shop.configure(monkey("evict", "pod-evict", select="{labels: app=api}", callers="false"), safety="min_age: 0s")
    with shop.app() as app:
        judged = outcome(app, inject(app, "evict"))

    assert (judged.outcome, len(judged.pods.gaps), len(searches)) == ("clean", 1, 1)


@pytest.mark.slow
def test_pods_are_listed_if_they_may_not_be_watched(shop, monkeypatch):
    def forbidden(*_):
        raise pod_feeds.Forbidden("may not watch pods")
        yield

    monkeypatch.setattr(pod_feeds, "stream_changes", forbidden)
    monkeypatch.setattr(pod_feeds, "RETRY_EVERY", 0.05)
    with shop.app() as app:
        run = inject(app, "held")
        until(
            "the pods to be listed",
            lambda: app.fault_holder.tick() or app.fault_holder.evidence.pods._histories[API].gaps,
        )
        crash(shop, "api")

        judged = outcome(app, run)

    assert judged.coded_detail.code is Code.POD_CRASHED
    assert len(judged.pods.gaps) == 1


@pytest.mark.slow
def test_verdict_waits_for_a_broken_watch(shop, monkeypatch):
    def broken(*_):
        shop_is_listed.set()
        raise pod_feeds.PlatformError("the connection was reset")
        yield

    def is_interrupted():
        app.fault_holder.tick()
        return shop_is_listed.is_set() and app.fault_holder.evidence.pods._histories[API].is_interrupted

    shop_is_listed = threading.Event()
    monkeypatch.setattr(pod_feeds, "stream_changes", broken)
    monkeypatch.setattr(pod_feeds, "RETRY_EVERY", 100_000)
    with shop.app() as app:
        run = inject(app, "held")
        until("the watch to break", is_interrupted)
        monkeypatch.setattr(pod_feeds, "current_version", Mock(side_effect=pod_feeds.PlatformError("unavailable")))
        skip_time(shop, app, 3600)
        until("the recovery", lambda: app.fault_holder.tick() or app.fault_holder.evidence._in_stage("collecting"))
        skip_time(shop, app, 61)

        judged = outcome(app, run)

    assert (judged.outcome, judged.coded_detail.code) == ("inconclusive", Code.RESTART_UNEXPLAINED)


def silence_watches(monkeypatch):
    monkeypatch.setattr(pod_feeds, "stream_changes", lambda *_: (change for change in ()))
    monkeypatch.setattr(pod_feeds, "RETRY_EVERY", 100_000)


@pytest.mark.slow
@pytest.mark.parametrize("workload", ["api", "front"])
def test_last_list_finds_the_crashes_that_a_silent_watch_missed(shop, monkeypatch, workload):
    silence_watches(monkeypatch)
    add_caller(shop)
    with shop.app() as app:
        run = inject(app, "held")
        watch_caller(app)
        crash(shop, workload, 2)
        skip_time(shop, app, 3600)

        judged = outcome(app, run)

    assert judged.coded_detail.code is Code.POD_CRASHED
    assert [event.count for event in crashes(judged)] == [1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("problem", ["fails", "hangs"])
def test_run_is_inconclusive_without_its_last_list(shop, monkeypatch, problem):
    def read_version(*_):
        if problem == "hangs":
            is_judged.wait(60)
        raise pod_feeds.PlatformError("the connection was reset")

    is_judged = threading.Event()
    silence_watches(monkeypatch)
    monkeypatch.setattr(pod_watch, "LAST_LIST_SECONDS", 0.05)
    add_caller(shop)
    with shop.app() as app:
        run = inject(app, "held")
        watch_caller(app)
        monkeypatch.setattr(pod_feeds, "current_version", read_version)
        skip_time(shop, app, 3600)

        judged = outcome(app, run)
        is_judged.set()

    assert (judged.outcome, judged.coded_detail.code) == ("inconclusive", Code.RESTART_UNEXPLAINED)


@pytest.mark.slow
def test_restart_that_the_fault_causes_does_not_count(shop):
    def restart_target():
        (held,) = until("the injection", app.fault_holder.active.held)
        crash(shop, "api", only=held.fault.target.name)

    shop.configure(monkey("held", "pod-failure", select="{labels: app=api}", hold="1h"))
    with shop.app() as app:
        with meanwhile(restart_target):
            run = inject(app, "held")

        judged = hold_to_the_end(shop, app, run, 1)

    assert judged.outcome == "clean"
    assert [event.excuse for event in crashes(judged)] == [Excuse.INTENDED]


@pytest.mark.slow
def test_injection_waits_for_no_read(shop, monkeypatch):
    def follow(_feeds, _group, _listener, among):
        evictions.append((shop.evictions(), among))
        return lambda: None

    evictions = []
    monkeypatch.setattr(pod_feeds.PodFeeds, "follow", follow)
    with shop.app() as app:
        inject(app, "evict")
        assert evictions == []
        app.fault_holder.tick()

    assert evictions == [(1, {API})]


@pytest.mark.slow
def test_many_workloads_share_one_watch(shop, monkeypatch):
    monkeypatch.setattr(pod_feeds, "FEEDS_PER_NAMESPACE", 1)
    groups = [API, "shop/Deployment/web", "shop/Deployment/cart"]
    with shop.app() as app:
        feeds = app.fault_holder.sources.pods["kubernetes"]()
        histories = [WorkloadPods(shop.clock, threading.RLock()) for _ in groups]
        stops = list(map(feeds.follow, groups, histories, strict=False))
        until("the pods to be listed", lambda: all(history.ready for history in histories))

        assert [dict(call.query) for call in feeds._feeds] == [{"labelSelector": "app=api"}, {}]
        assert [len(history.pods) for history in histories] == [len(shop.pods(name)) for name in ("api", "web", "cart")]
        for stop in stops:
            stop()


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "scope"), [("FEEDS_PER_NAMESPACE", "shop"), ("MAX_FEEDS", "")])
def test_workloads_that_are_followed_together_share_a_watch_from_the_start(shop, monkeypatch, limit, scope):
    monkeypatch.setattr(pod_feeds, limit, 2)
    groups = [API, "shop/Deployment/web", "shop/Deployment/cart"]
    with shop.app() as app:
        feeds = app.fault_holder.sources.pods["kubernetes"]()
        histories = {group: WorkloadPods(shop.clock, threading.RLock()) for group in groups}
        stops = [feeds.follow(group, history, among=groups) for group, history in histories.items()]
        until("the pods to be listed", lambda: all(history.ready for history in histories.values()))

        assert [(call.scope, call.query) for call in feeds._feeds] == [(scope, ())]
        assert len(histories[API].pods) == len(shop.pods("api"))
        for stop in stops:
            stop()


@pytest.mark.slow
def test_watch_ends_with_its_last_listener(shop, monkeypatch):
    monkeypatch.setattr(pod_feeds, "WATCH_SECONDS", 3600)
    started = []
    monkeypatch.setattr(pod_feeds, "start_thread", lambda work: started.append(in_background(work)))
    with shop.app() as app:
        feeds = app.fault_holder.sources.pods["kubernetes"]()
        first = WorkloadPods(shop.clock, threading.RLock())
        last = WorkloadPods(shop.clock, threading.RLock())
        stop_first = feeds.follow(API, first)
        stop_last = feeds.follow(API, last)
        until("the pods to be listed", lambda: last.ready)
        listed = set(last.pods)

        stop_first()
        shop.change("Deployment", "api", {"spec": {"replicas": len(listed) + 1}})
        until("the new pod", lambda: set(last.pods) - listed)
        stop_last()
        (watch,) = started
        until("the watch to end", watch.done)


@pytest.mark.slow
@pytest.mark.parametrize("crashing", [0, 2])
def test_callers_owner_is_notified_only_if_it_failed(shop, crashing):
    add_caller(shop, labels={**OPTED_IN, OWNER: "team-front"})
    with shop.app() as app:
        run = inject(app, "held")
        if crashing:
            watch_caller(app)
            crash(shop, "front", crashing)
            result(app, run)
        else:
            hold_to_the_end(shop, app, run, restarts=0)
        (judged,) = events(app, Phase.JUDGED)
    notice = Subscription(None, frozenset(Phase), ("team-front",)).notice_for(judged, "test")
    assert (notice and notice.severity) == ("error" if crashing else None)
