"""A game day's own probes follow the rules for releases, and for outages that do not end."""

import json
from datetime import timedelta

import pytest

from simian_army.app.context import open_context, read_config
from simian_army.core.events.event import Phase
from simian_army.engine.evidence.pod_watch import PodWatch
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.features.gameday.running_steps import DAY, RunningSteps
from simian_army.measuring import sampling
from simian_army.results.explain.outcomes import outcome_kind
from tests.stories.shop import FAILED, OPT_IN, events, meanwhile, monkey, workload
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def api(shop, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.3)
    deployment = workload("Deployment", "api", {}, replicas=4)
    deployment["metadata"]["labels"] = {OPT_IN: "enabled"}
    shop.clock.off = timedelta(seconds=-2)  # the pods must be older than the fault
    shop.create(deployment)
    shop.clock.off = timedelta(0)
    shop.configure(monkey("evict", "pod-evict", select="{labels: app=api}"))


def play(shop, monkeypatch, probe, change):
    """Evict a pod, and make a change once the pods are watched. Return the day's verdict and the fault's result."""
    find_callers = PodWatch._find_callers

    def change_first(*args):
        shop.change("Deployment", *change)
        find_callers(*args)

    monkeypatch.setattr(PodWatch, "_find_callers", change_first)
    (shop.folder / "day.yaml").write_text(f"name: day\nsteady_state: [{probe}]\nsteps: [{{monkey: evict}}]")
    day = json.loads(run_simian("gameday", "day.yaml", "--json", "--report", "day.xml", cwd=shop.folder).stdout)
    with shop.app() as app:
        return day["verdict"], outcome_kind(events(app, Phase.JUDGED)[-1])


def test_release_that_outlasts_the_probes_is_inconclusive(shop, monkeypatch):
    shop.server.manager.startup = 3600
    release = "api", {"spec": {"template": {"metadata": {"annotations": {"checksum": "2"}}}}}

    def start_pods():
        with open_context(read_config(shop.config)) as context:
            until("the probes to finish", lambda: context.ledger.query(phase=Phase.CONCLUDED), BUSY)
        shop.server.manager.startup = 0
        for pod in shop.pods("api"):
            shop.label("Pod", pod, "image", "pulled")

    with meanwhile(start_pods):
        verdict, outcome = play(shop, monkeypatch, "{workload: shop/api, ready: 3}", release)

    assert (verdict["result"], outcome) == ("inconclusive", "inconclusive")
    assert "release of shop/Deployment/api" in verdict["reason"]
    assert "<failure" not in (shop.folder / "day.xml").read_text()


def roll_out(shop, name):
    """Roll out a new revision of a Deployment, and wait until it has replaced all pods."""
    second = shop.clock.now().replace(microsecond=0)
    until("a later timestamp", lambda: shop.clock.now() >= second + timedelta(seconds=1), BUSY)
    old_pods = set(shop.pods(name))
    shop.change("Deployment", name, {"spec": {"template": {"metadata": {"annotations": {"checksum": "2"}}}}})
    until("the rollout", lambda: old_pods.isdisjoint(shop.pods(name)), BUSY)


@pytest.mark.parametrize(("released", "result"), [("api", "inconclusive"), ("search", "inconclusive"), ("", "failed")])
def test_outage_between_steps_is_excused_only_by_a_release(shop, monkeypatch, released, result):
    start = RunningSteps.start

    def break_and_start(steps, number):
        if number == 2:
            if released:
                roll_out(shop, released)
            shop.change("Deployment", "web", {"spec": {"replicas": 1}})
            until("the outage", lambda: steps.monitors[DAY].problem, BUSY)
        return start(steps, number)

    monkeypatch.setattr(RunningSteps, "start", break_and_start)
    probes = "[{workload: shop/web, ready: 4}]"
    steps = "[{monkey: evict}, {monkey: evict}]"
    (shop.folder / "day.yaml").write_text(f"name: day\nsteady_state: {probes}\nsteps: {steps}")

    day = json.loads(run_simian("gameday", "day.yaml", "--json", cwd=shop.folder).stdout)

    assert day["verdict"]["result"] == result
    with shop.app() as app:
        assert outcome_kind(events(app, Phase.JUDGED)[-1]) == result


def test_continuing_outage_is_the_headline(shop, monkeypatch):
    verdict, outcome = play(shop, monkeypatch, "{workload: shop/web, ready: 4}", ("web", {"spec": {"replicas": 1}}))

    assert (verdict["result"], outcome) == ("failed", "failed")
    assert "still failing" in verdict["explanation"]["headline"]


def test_halt_during_an_outage_withdraws_the_last_pass(shop, monkeypatch):
    monkeypatch.setattr(RunningSteps, "_is_halted", lambda _: True)  # it is first asked after the last step
    probe = "{workload: shop/web, ready: 4, recovers_within: 5m}"

    verdict, outcome = play(shop, monkeypatch, probe, ("web", {"spec": {"replicas": 1}}))

    assert (verdict["result"], outcome) == ("inconclusive", "inconclusive")


def play_with_outage(shop, monkeypatch, probe, before_step):
    """Evict two pods in turn, but scale ``web`` down just before one step. Return the day's verdict."""
    start = RunningSteps.start

    def break_and_start(steps, number):
        if number == before_step:
            shop.change("Deployment", "web", {"spec": {"replicas": 1}})
            until("the probe to fail", steps.monitors[DAY].still_failing, BUSY)
        return start(steps, number)

    monkeypatch.setattr(RunningSteps, "start", break_and_start)
    steps = "[{monkey: evict}, {monkey: evict}]"
    (shop.folder / "day.yaml").write_text(f"name: day\nsteady_state: [{probe}]\nsteps: {steps}")
    return json.loads(run_simian("gameday", "day.yaml", "--json", cwd=shop.folder).stdout)["verdict"]


def test_outage_before_the_first_step_is_no_failure(shop, monkeypatch):
    verdict = play_with_outage(shop, monkeypatch, "{workload: shop/web, ready: 4}", before_step=1)
    assert (verdict["result"], shop.evictions()) == ("not tested", 0)


def test_next_step_is_not_injected_into_an_outage(shop, monkeypatch):
    verdict = play_with_outage(shop, monkeypatch, "{workload: shop/web, ready: 4, recovers_within: 1s}", before_step=2)
    assert (verdict["result"], shop.evictions()) == ("failed", 1)


def test_next_step_waits_for_an_allowed_outage_to_end(shop, monkeypatch):
    evictions_while_waiting = []

    def end_outage(_steps):
        evictions_while_waiting.append(shop.evictions())
        shop.change("Deployment", "web", {"spec": {"replicas": 4}})
        return False

    monkeypatch.setattr(RunningSteps, "_is_halted", end_outage)  # it is first asked during the wait
    verdict = play_with_outage(shop, monkeypatch, "{workload: shop/web, ready: 4, recovers_within: 5m}", before_step=2)
    assert (verdict["result"], evictions_while_waiting[0], shop.evictions()) == ("passed", 1, 2)


def test_failed_day_does_not_measure_each_steady_state_in_turn(shop, monkeypatch):
    finish = SteadyStateMonitor.finish
    seconds_left = []

    def break_and_finish(monitor, stop, runs, is_halted, deadline):
        shop.change("Deployment", "web", {"spec": {"replicas": 1}})
        seconds_left.append(deadline - monitor.clock.monotonic())
        return finish(monitor, stop, runs, is_halted, deadline)

    monkeypatch.setattr(SteadyStateMonitor, "finish", break_and_finish)
    probes = "steady_state: [{workload: shop/web, ready: 4}]"
    (shop.folder / "day.yaml").write_text(f"name: day\n{probes}\nsteps: [{{monkey: evict, {probes}}}]")

    assert run_simian("gameday", "day.yaml", cwd=shop.folder).returncode == FAILED
    of_step, of_day = seconds_left
    assert of_step > 0 >= of_day
