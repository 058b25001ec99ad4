"""What else happens to a workload during a fault: releases, scale-ins, liveness kills and blocked recoveries."""

import threading
from datetime import timedelta

import pytest

from simian_army.app.queries.coverage import read_coverage
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.causes import CauseCode
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import Forbidden
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.measuring import sampling
from simian_army.platforms.kubernetes.pods import warning_events
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.runs.current_waits import current_wait
from simian_army.results.runs.run_results import result_of
from tests.stories.pooled_caller import wait_for
from tests.stories.shop import OPT_IN, events, meanwhile, monkey, result, run_monkey, skip_time, workload
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = pytest.mark.slow

API = "shop/Deployment/api"


@pytest.fixture(autouse=True)
def api(shop):
    deployment = workload("Deployment", "api", {}, replicas=4)
    deployment["metadata"]["labels"] = {OPT_IN: "enabled"}
    deployment["spec"]["template"]["spec"]["containers"][0]["livenessProbe"] = {"tcpSocket": {"port": 80}}
    shop.clock.off = timedelta(seconds=-2)  # the pods must be older than the fault
    shop.create(deployment)
    shop.clock.off = timedelta(0)
    shop.configure(
        monkey("held", "scale-down, params: {to: 3}", select="{names: [api]}", hold="1h"),
        monkey("evict", "pod-evict", select="{labels: app=api}"),
        monkey("restart", "rollout-restart", select="{names: [api]}"),
    )


def wait_for_pods(app, what, condition):
    """Wait until the run has seen a pod that meets the condition, and return that pod's history."""

    def find():
        app.fault_holder.tick()
        histories = list(app.fault_holder.evidence.pods._histories.values())
        return [pod for history in histories for pod in list(history.pods.values()) if condition(pod)]

    return until(what, find)[0]


def evict_without_room(shop, app):
    for node in shop.server.objects("Node"):
        shop.change("Node", node["metadata"]["name"], {"spec": {"unschedulable": True}})
    run = run_monkey(app, "evict").run.id
    wait_for_pods(app, "the replacement to be unschedulable", lambda pod: pod.unschedulable)
    return run


def release(shop, app):
    containers = [{"name": "api", "image": "example.invalid/api:2"}]
    shop.change("Deployment", "api", {"spec": {"template": {"spec": {"containers": containers}}}})
    wait_for_pods(app, "the new image", lambda pod: "example.invalid/api:2" in pod.first.images)


def restart_cleanly(shop, app, *, is_killed):
    """Let a container exit with 0 during a held fault, and return the run."""
    run = run_monkey(app, "held").run.id
    assert shop.server.settle(60)
    pod = wait_for_pods(app, "a survivor", lambda pod: pod.latest.target.name in shop.pods("api")).latest.target
    now = f"{shop.clock.now():%Y-%m-%dT%H:%M:%SZ}"
    if is_killed:
        involved = {"namespace": "shop", "name": pod.name, "uid": pod.id, "fieldPath": "spec.containers{api}"}
        event = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "kill", "namespace": "shop"}}
        details = {"reason": "Killing", "message": "Container api failed liveness probe, will be restarted"}
        shop.create(event | details | {"type": "Normal", "involvedObject": involved, "lastTimestamp": now})
    last = {"reason": "Completed", "exitCode": 0, "finishedAt": now}
    status = {"name": "api", "restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": last}}
    shop.change("Pod", pod.name, {"status": {"containerStatuses": [status]}}, "/status")
    wait_for_pods(app, "the Events to be read", lambda pod: pod.investigated)
    return run


def outcome(app, run):
    return OutcomeData.from_json(result(app, run))


def test_scale_in_is_no_recovery(shop):
    with shop.app() as app:
        run = evict_without_room(shop, app)
        shop.change("Deployment", "api", {"spec": {"replicas": 3}})

        judged = outcome(app, run)

        assert (judged.outcome, judged.coded_detail.code) == ("inconclusive", Code.SCALED_IN)
        assert not app.context.ledger.stopped_groups()


def test_release_that_never_starts_is_named(shop):
    with shop.app() as app:
        run = evict_without_room(shop, app)
        release(shop, app)
        skip_time(shop, app, 301)

        judged = outcome(app, run)

        assert (judged.outcome, judged.coded_detail.code) == ("inconclusive", Code.RELEASED)
        assert not app.context.ledger.stopped_groups()


@pytest.mark.parametrize(("first", "code"), [("release", Code.RELEASED), ("outage", Code.STEADY_STATE_BROKEN)])
def test_release_that_stops_the_old_pods_first_excuses_only_a_later_outage(shop, monkeypatch, first, code):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.2)
    probe = f"[{{workload: shop/api, ready: {3 if first == 'release' else 4}}}]"
    shop.configure(
        monkey("held", "scale-down, params: {to: 3}", select="{names: [api]}", hold="1h", steady_state=probe)
    )
    shop.server.manager.startup = 3600
    inject = ScaleDown.inject

    def inject_once_watched(*args):
        wait_for_pods(app, "the pods to be watched", lambda pod: pod.is_serving)
        return inject(*args)

    monkeypatch.setattr(ScaleDown, "inject", inject_once_watched)
    with shop.app() as app:
        run = run_monkey(app, "held").run.id
        if first == "outage":
            wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        skip_time(shop, app, 5)
        release(shop, app)  # the embedded controller removes all old pods immediately
        wait_for(app, "the revert", lambda: events(app, Phase.REVERTED))
        skip_time(shop, app, 301)

        assert outcome(app, run).coded_detail.code is code


@pytest.mark.parametrize("is_released", [False, True])
def test_our_restart_is_no_release(shop, is_released):
    shop.server.manager.startup = 3600
    with shop.app() as app:
        run = run_monkey(app, "restart").run.id
        wait_for_pods(app, "a new pod", lambda pod: not pod.latest.is_ready and not pod.leaving)
        if is_released:
            release(shop, app)
        skip_time(shop, app, 3000)

        assert outcome(app, run).coded_detail.code is (Code.RELEASED if is_released else Code.NOT_RECOVERED)


@pytest.mark.parametrize(("is_released", "result"), [(True, "inconclusive"), (False, "failed")])
def test_release_that_breaks_a_game_days_probe_blocks_nothing(shop, monkeypatch, is_released, result):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 2.0)
    is_broken = threading.Event()

    def break_page():
        until("the scale-down", lambda: len(shop.pods("api")) == 3, BUSY)
        if is_released:
            old = set(shop.pods("api"))
            shop.change("Deployment", "api", {"spec": {"template": {"metadata": {"annotations": {"checksum": "2"}}}}})
            until("the rollout", lambda: old.isdisjoint(shop.pods("api")), BUSY)
        is_broken.set()

    with serving(lambda _: Reply(500 if is_broken.is_set() else 200)) as page, meanwhile(break_page):
        day = f"name: day\nsteady_state: [{{http: '{page.url}', rate: 0}}]\nsteps: [{{monkey: held}}]"
        (shop.folder / "day.yaml").write_text(day)
        run_simian("gameday", "day.yaml", cwd=shop.folder)

    with shop.app() as app:
        assert outcome_kind(events(app, Phase.JUDGED)[-1]) == result
        assert bool(app.context.ledger.stopped_groups()) is not is_released


def test_only_a_release_outdates_a_result(shop):
    def is_outdated():
        (row,) = [row for row in read_coverage(app).workloads if row.id == API]
        return row.cells["pod-evict"].state == "outdated"

    with shop.app() as app:
        for hour, name in enumerate(("evict", "restart", "restart")):
            assert outcome(app, run_monkey(app, name, hour).run.id).outcome == "clean"
            assert shop.server.settle(60)
        assert not is_outdated()

        shop.change("Deployment", "api", {"spec": {"template": {"metadata": {"annotations": {"checksum": "2"}}}}})
        assert shop.server.settle(60)
        assert is_outdated()


def test_liveness_kill_is_a_crash_despite_exit_code_0(shop):
    with shop.app() as app:
        judged = outcome(app, restart_cleanly(shop, app, is_killed=True))  # long before the hold is over

    assert judged.coded_detail.code is Code.POD_CRASHED
    assert [cause.code for cause in judged.causes] == [CauseCode.LIVENESS_PROBE]


def test_excused_restart_is_a_note(shop):
    with shop.app() as app:
        run = restart_cleanly(shop, app, is_killed=False)
        skip_time(shop, app, 3600)
        outcome(app, run)
        verdict = result_of(events(app, run=run))

    assert verdict.kind == "passed"
    assert any("exit code 0" in note for note in verdict.explanation.notes)


def test_clean_restart_without_events_is_inconclusive(shop, monkeypatch):
    def forbid(*_):
        raise Forbidden("may not list events")

    monkeypatch.setattr(warning_events, "_list", forbid)
    with shop.app() as app:
        run = restart_cleanly(shop, app, is_killed=True)
        skip_time(shop, app, 3600)

        judged = outcome(app, run)

    assert (judged.outcome, judged.coded_detail.code) == ("inconclusive", Code.RESTART_UNEXPLAINED)


def test_progress_shows_what_blocks_the_recovery(shop):
    def obstacle():
        app.fault_holder.tick()
        return current_wait(read_record(events(app, run=run)), shop.clock.now()).obstacle

    with shop.app() as app:
        run = evict_without_room(shop, app)
        skip_time(shop, app, 15)

        assert "fits on no node" in until("the obstacle to be reported", obstacle)
        assert not events(app, Phase.JUDGED)


def test_report_calls_a_run_inconclusive_only_once_no_process_continues_it(shop):
    with shop.app() as app:
        run = evict_without_room(shop, app)
        report = run_simian("report", run, cwd=shop.folder).stdout
        assert "**Running.**" in report
        assert "inconclusive" not in report.lower()
        assert "pod-evict: inconclusive" not in run_simian("report", "--since", "1h", cwd=shop.folder).stdout

    assert "**Inconclusive.**" in run_simian("report", run, cwd=shop.folder).stdout


def waits_for(app):
    return [tracked.waits_for for tracked in app.fault_holder.active.tracked()]


def test_halt_while_a_polled_probe_may_still_recover_cannot_pass(shop, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    probe = "[{workload: shop/web, ready: 4, recovers_within: 5m}]"
    shop.configure(monkey("evict", "pod-evict", select="{labels: app=api}", steady_state=probe))
    with shop.app() as app:
        run = run_monkey(app, "evict").run.id
        shop.change("Deployment", "web", {"spec": {"replicas": 1}})
        wait_for(app, "the recovery", lambda: waits_for(app) == [{"probes"}])
        run_simian("halt", "--reason", "an incident", cwd=shop.folder)

        judged = outcome(app, run)

    assert (judged.outcome, judged.evidence.still_failing) == ("inconclusive", [""])


def test_next_process_does_not_measure_a_finished_run_again(shop, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.3)
    probe = "[{workload: shop/web, ready: 4}]"
    shop.configure(monkey("evict", "pod-evict", select="{labels: app=api}", steady_state=probe))
    with shop.app() as app:
        run = evict_without_room(shop, app)
        skip_time(shop, app, 301)
        assert outcome(app, run).coded_detail.code is Code.NOT_RECOVERED
        assert app.context.ledger.open_faults()

    with shop.app() as app:
        app.recovery.recover()
        assert not app.fault_holder.evidence.measurements.pending()
