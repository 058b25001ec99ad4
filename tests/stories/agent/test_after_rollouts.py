"""With ``schedule: {after: rollout}``, a monkey runs once a workload's new revision is stable."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from itertools import count

import pytest

from simian_army.agent import after_rollouts, agent
from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.cli.check import check
from simian_army.cli.plan import plan
from simian_army.cli.status import status
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.model.reasons import Code
from simian_army.core.util.errors import ConfigError
from simian_army.extensions.resilience.runs import ResilienceExtension
from tests.stories.shop import (
    ALWAYS_BLACKOUT,
    OPT_IN,
    Shop,
    events,
    finish,
    monkey,
    revert_all,
    run_monkey,
    running_agent,
    skip_time,
    workload,
)
from tools.cluster.waiting import until

WEB = "shop/Deployment/web"


@pytest.fixture(autouse=True)
def fresh_readings(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(after_rollouts, "MAX_AGE", 0)


def configure(shop: Shop, schedule: str = "", safety: str = "") -> None:
    """Let a monkey evict a pod after each rollout. Another one can restart workloads."""
    after = monkey("pods", "pod-evict", schedule=f"{{after: rollout{schedule}}}")
    shop.configure(after, monkey("restarts", "rollout-restart", select="{names: [web]}"), safety=safety)


@contextmanager
def leading(shop: Shop) -> Iterator[tuple[App, Callable[[], list[str]]]]:
    """Lead the fleet. The function looks for rollouts, and returns the groups that have had faults so far."""
    with shop.app() as app:
        leader = build_agent(app)
        assert leader.make_rollout_watcher
        watcher = leader.make_rollout_watcher(leader)

        def look() -> list[str]:
            assert shop.server.settle(60)
            finish(app)  # an open fault in the group would deny another one
            for _ in range(2):
                watcher.run_once()
            finish(app)
            return [event.data["group"] for event in events(app, Phase.INTENDED) if event.entry == "pods"]

        look()
        yield app, look


def release(shop: Shop, version: str) -> None:
    """Change the pod template of ``web``; version 1 is the one that it had from the beginning."""
    shop.clock.passed += 1  # Kubernetes tells creation times in whole seconds
    template = {"metadata": {"annotations": None if version == "1" else {"version": version}}}
    shop.change("Deployment", "web", {"spec": {"template": template}})


@pytest.mark.slow
def test_each_new_revision_gets_one_fault(shop: Shop) -> None:
    configure(shop)
    with leading(shop) as (_, look):
        assert look() == []
        release(shop, "2")
        assert look() == [WEB]
        assert look() == [WEB]
        release(shop, "3")
        assert look() == [WEB, WEB]
        release(shop, "1")
        assert look() == [WEB, WEB], "to go back is no rollout"
        shop.create(workload("Deployment", "new", {OPT_IN: "enabled"}, replicas=3))
        assert look() == [WEB, WEB, "shop/Deployment/new"]
    with leading(shop) as (_, look):
        assert len(look()) == 3, "nor is a new start of the agent"


def test_a_change_of_the_size_or_by_a_fault_is_no_rollout(shop: Shop) -> None:
    configure(shop)
    with leading(shop) as (app, look):
        shop.change("Deployment", "web", {"spec": {"replicas": 6}})
        assert look() == []
        before = shop.pods("web")
        assert run_monkey(app, "restarts").taken
        assert look() == []
        assert set(before).isdisjoint(shop.pods("web"))


@pytest.mark.slow
def test_a_rollout_after_a_resilience_test_counts(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ResilienceExtension, "start", lambda *_: None)
    shop.opt_in_to_tests("web")
    tests = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 1h}}"
    shop.configure(monkey("pods", "pod-evict", schedule="{after: rollout}"), tests)
    with leading(shop) as (app, look):
        assert run_monkey(app, "tests").taken
        revert_all(app)
        release(shop, "2")
        assert look() == [WEB]


@pytest.mark.slow
def test_a_rollout_that_fails_gets_no_fault(shop: Shop) -> None:
    configure(shop)
    with leading(shop) as (_, look):
        for node in ("node-a", "node-b", "node-c"):
            shop.change("Node", node, {"spec": {"unschedulable": True}})
        release(shop, "2")
        assert look() == []
        for node in ("node-a", "node-b", "node-c"):
            shop.change("Node", node, {"spec": {"unschedulable": False}})
        assert look() == [WEB]


@pytest.mark.slow
def test_what_cannot_be_read_is_read_again(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    configure(shop)
    with leading(shop) as (_, look):
        release(shop, "2")
        with shop.refusing("GET", "/namespaces/shop/replicasets"):
            assert look() == []
        assert "could not schedule the post-rollout run; will retry" in capsys.readouterr().err
        assert look() == [WEB]


@pytest.mark.slow
def test_a_busy_pipeline_gets_one_fault_after_its_last_release(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    configure(shop, ", rest: 5m")
    with leading(shop) as (app, look):
        for version in ("2", "3"):
            release(shop, version)
            assert look() == []
            skip_time(shop, app, 240)
            assert look() == []
    status(config=shop.config)
    assert "waiting  monkey pods will run after the rollout of deployment shop/web" in capsys.readouterr().out
    with leading(shop) as (app, look):  # another agent leads now
        assert look() == []
        skip_time(shop, app, 301)
        assert look() == [WEB]
        (skipped,) = events(app, Phase.SKIPPED)
        assert skipped.data["reason_code"] == Code.ROLLOUT_GIVEN_UP
        assert "deployment shop/web" in skipped.data["reason"] and "another rollout" in skipped.data["reason"]
    status(config=shop.config)
    assert "waiting" not in capsys.readouterr().out


@pytest.mark.slow
def test_a_revision_that_was_taken_back_before_it_rested_gets_its_run_when_it_comes_again(shop: Shop) -> None:
    configure(shop, ", rest: 5m")
    with leading(shop) as (app, look):
        for version in ("2", "1", "2", "3", "2"):  # 2 and 3 are taken back before their 5 minutes are over
            release(shop, version)
            assert look() == []
            skip_time(shop, app, 240)
        assert look() == []
        skip_time(shop, app, 61)
        assert look() == [WEB]
        for version, runs in {"3": 2, "2": 2}.items():  # only 2 had its run
            release(shop, version)
            look()
            skip_time(shop, app, 301)
            assert len(look()) == runs


@pytest.mark.slow
def test_it_waits_for_the_window_but_not_for_the_end_of_a_blackout(shop: Shop) -> None:
    now = shop.clock.now()
    window = "-".join(f"{now + timedelta(hours=hours):%H:%M}" for hours in (2, 4))
    configure(shop, f', between: "{window}"')
    with leading(shop) as (app, look):
        release(shop, "2")
        assert look() == []
        skip_time(shop, app, 3 * 3600)
        assert look() == [WEB]
    configure(shop, safety=ALWAYS_BLACKOUT)
    with leading(shop) as (app, look):
        release(shop, "3")
        assert look() == [WEB]
        assert "blackout" in str(events(app, Phase.DENIED)[-1].data)


@pytest.mark.slow
def test_the_agent_itself_looks_for_rollouts(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "ROLLOUTS_INTERVAL", 0.1)
    configure(shop)
    with shop.app() as app, running_agent(app):
        versions = map(str, count(2))  # a rollout that ends before the first look has no effect
        until("a fault", lambda: events(app, Phase.INJECTED) or release(shop, next(versions)), 60, every=5)


def test_a_fault_that_belongs_to_no_workload_is_refused(shop: Shop) -> None:
    shop.configure(monkey("nodes", "node-cordon", schedule="{after: rollout}"))
    with (
        pytest.raises(
            ConfigError,
            match="`after: rollout` would never trigger, because node targets do not belong to a Deployment or StatefulSet",
        ),
        shop.app(),
    ):
        pass


@pytest.mark.slow
def test_no_command_promises_a_time_or_counts_other_workloads(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(monkey("pods", "pod-evict, mode: {fixed-percent: 1}", schedule="{after: rollout}"))
    plan(config=shop.config, days=1)
    why(["deployment/web"], config=shop.config)
    check(config=shop.config)
    printed = capsys.readouterr().out
    assert "after rollouts, so they cannot be predicted" in printed
    assert "next run: after the target's workload is rolled out again" in printed
    assert "can be targeted now" in printed, "1 % of all pods would be none"
    assert "`mode` setting selects 0 of" not in printed
