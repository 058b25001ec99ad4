"""The immune system keeps watching after a fault or rollout, blocks groups, and rolls back opted-in workloads."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.cli.common.feature_tasks import feature_tasks
from simian_army.cli.halt import halt
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.model.targets import OWNER
from simian_army.extensions.resilience.runs import ResilienceExtension
from simian_army.features.immune.system import ImmuneSystem
from simian_army.report.runs import read_run
from tests.stories.rollouts import OPTED_IN, HealthPage, outcomes, rounds
from tests.stories.shop import Shop, denials, events, finish, monkey, result, revert_all, run_monkey, running_agent
from tools.cluster.waiting import until

GROUP = "shop/Deployment/web"


@contextmanager
def watching(
    shop: Shop, page: HealthPage, immune: str, *others: str, probe: str = "http: URL"
) -> Iterator[tuple[App, ImmuneSystem]]:
    """Lead a fleet whose monkey ``pods`` has a steady state, and whose immune system has these settings."""
    steady_state = f"[{{{probe.replace('URL', page.url)}}}]"
    pods = monkey("pods", "pod-evict", select="{labels: app=web}", steady_state=steady_state)
    shop.configure(pods, *others, more=f"immune: {{{immune}}}")
    with shop.app() as app:
        (task,) = build_agent(app, feature_tasks).feature_tasks
        system: Any = task.create()
        yield app, system


def roll_out(shop: Shop, image: str) -> None:
    """Release another image of ``web``, and wait for its controller."""
    shop.change("Deployment", "web", {"spec": {"template": {"metadata": {"annotations": {"image": image}}}}})
    assert shop.server.settle(60)


def image_of(shop: Shop) -> str:
    annotations = shop.get("Deployment", "web")["spec"]["template"]["metadata"].get("annotations") or {}
    return str(annotations.get("image", "first"))


def test_harm_after_a_fault_stops_the_group(shop: Shop, page: HealthPage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simian_army.features.immune.build.INTERVAL", 0.1)
    with watching(shop, page, "after_fault: 10m") as (app, _), running_agent(app):
        run = run_monkey(app, "pods").run
        result(app, run.id)
        page.status = 500
        (detail,) = until("harm to be seen", lambda: outcomes(app), 60)
        page.status = 200
        assert detail.startswith("the steady state was violated after the fault")
        assert f"run {run.id}" in denials(run_monkey(app, "pods", 2))["recovery"]


PER_WORKLOAD = """prometheus: "URL", query: 'sum(up{app="$group"})', min: 1"""


@pytest.mark.slow
@pytest.mark.parametrize("probe", ["http: URL", PER_WORKLOAD], ids=["for all", "for each workload"])
def test_a_rollout_that_does_harm_is_rolled_back_once(shop: Shop, page: HealthPage, probe: str) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": {**OPTED_IN, OWNER: "team-web"}}})
    with watching(shop, page, "after_rollout: 10m, rollback: true", probe=probe) as (app, system):
        rounds(system)
        roll_out(shop, "bad")
        rounds(system, 1)
        page.status = 500
        rounds(system)
        assert image_of(shop) == "first"
        (detail,) = outcomes(app)
        assert "rolled back to revision 1" in detail
        assert EventData.of(events(app, Phase.JUDGED)[0]).notified_owners == ("team-web",), "who is told of it"
        report = read_run(app.context.ledger, events(app, run=events(app, Phase.JUDGED)[0].run), "test")
        assert [(each.name, each.revision) for each in report.tested] == [(GROUP, "2")]
        assert shop.server.settle(60)
        page.status = 200
        assert "rolled back" in denials(run_monkey(app, "pods"))["recovery"]
        rounds(system)
        page.status = 500
        rounds(system)  # the rollback itself is never undone
        assert (image_of(shop), len(outcomes(app))) == ("first", 1)


@pytest.mark.slow
def test_the_annotations_of_the_revision_come_back_with_it(shop: Shop, page: HealthPage) -> None:
    cause = "kubernetes.io/change-cause"
    reviewed = "shop/reviewed-by"
    head = {"labels": OPTED_IN, "annotations": {cause: "version 1"}}
    shop.change("Deployment", "web", {"metadata": head})
    roll_out(shop, "good")  # its ReplicaSet gets the annotations
    with watching(shop, page, "after_rollout: 10m, rollback: true") as (app, system):
        rounds(system)
        notes = {cause: "version 2", reviewed: "nobody", "simian-army/opt-out": "false"}
        shop.change("Deployment", "web", {"metadata": {"annotations": notes}})
        roll_out(shop, "bad")
        rounds(system, 1)
        page.status = 500
        rounds(system)
        annotations = shop.get("Deployment", "web")["metadata"]["annotations"]
        assert (image_of(shop), annotations[cause], reviewed in annotations) == ("good", "version 1", False)
        assert annotations["simian-army/opt-out"] == "false"
        assert len(outcomes(app)) == 1


@pytest.mark.slow
def test_a_rollout_is_not_blamed_if_nobody_knows_the_steady_state_before_it(shop: Shop, page: HealthPage) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}})
    with watching(shop, page, "after_rollout: 10m, rollback: true", probe=PER_WORKLOAD) as (app, system):
        rounds(system)
        roll_out(shop, "new")
        page.status = 500
        rounds(system)
        assert image_of(shop) == "new"
        assert "cannot confirm that the steady-state checks passed before" in outcomes(app)[0]


@pytest.mark.slow
def test_harm_reverts_the_faults_of_other_monkeys_in_the_group(shop: Shop, page: HealthPage) -> None:
    scale = monkey("scale", "scale-down, params: {to: 3}", select="{names: [web]}", hold="1h")
    with watching(shop, page, "after_rollout: 10m", scale) as (app, system):
        rounds(system)
        roll_out(shop, "good")
        rounds(system, 1)
        assert run_monkey(app, "scale").taken
        page.status = 500
        rounds(system)
        finish(app)
        assert shop.get("Deployment", "web")["spec"]["replicas"] == 4


@pytest.mark.slow
@pytest.mark.parametrize(
    ("labels", "reason"),
    [
        (OPTED_IN, "immune.rollback is off"),
        ({}, "the workload lacks the label simian-army/rollback=enabled. To roll back manually: kubectl"),
    ],
    ids=["off by default", "not opted in"],
)
def test_what_must_not_be_rolled_back_is_left_alone(
    shop: Shop, page: HealthPage, labels: dict[str, str], reason: str
) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": labels}})
    rollback = "" if "is off" in reason else ", rollback: true"
    with watching(shop, page, f"after_rollout: 10m{rollback}") as (app, system):
        rounds(system)
        roll_out(shop, "bad")
        rounds(system, 1)
        page.status = 500
        rounds(system)
        assert image_of(shop) == "bad"
        assert reason in outcomes(app)[0]


@pytest.mark.slow
def test_only_three_bad_answers_in_a_row_are_harm(shop: Shop, page: HealthPage) -> None:
    with watching(shop, page, "after_rollout: 10m") as (app, system):
        rounds(system)
        roll_out(shop, "good")
        for status, count in ((200, 1), (500, 2), (200, 1), (500, 2)):
            page.status = status
            rounds(system, count)
        assert outcomes(app) == []
        rounds(system, 1)
        assert len(outcomes(app)) == 1


@pytest.mark.slow
def test_a_fault_of_ours_rolls_nothing_back(shop: Shop, page: HealthPage) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}})
    with watching(shop, page, "after_rollout: 10m, rollback: true") as (app, system):
        run_monkey(app, "pods")
        finish(app)
        rounds(system)
        roll_out(shop, "good")
        rounds(system, 1)
        page.status = 500
        rounds(system)
        assert image_of(shop) == "good"
        assert "the failure may have been caused by an injected fault, not by the rollout" in outcomes(app)[0]


@pytest.mark.slow
def test_a_test_pod_prevents_no_rollback(shop: Shop, page: HealthPage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ResilienceExtension, "start", lambda *_: None)
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}})
    shop.opt_in_to_tests("web")
    tests = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 1h}}"
    with watching(shop, page, "after_rollout: 10m, rollback: true", tests) as (app, system):
        assert run_monkey(app, "tests").taken
        revert_all(app)
        rounds(system)
        roll_out(shop, "bad")
        rounds(system, 1)
        page.status = 500
        rounds(system)
        assert image_of(shop) == "first"


@pytest.mark.slow
def test_a_halted_fleet_rolls_nothing_back(shop: Shop, page: HealthPage) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}})
    with watching(shop, page, "after_rollout: 10m, rollback: true") as (app, system):
        rounds(system)
        roll_out(shop, "bad")
        rounds(system, 1)
        halt(config=shop.config, reason="incident 7")
        page.status = 500
        rounds(system)
        assert image_of(shop) == "bad"
        assert "incident 7" in outcomes(app)[0]


@pytest.mark.slow
def test_a_rollout_while_the_steady_state_is_broken_may_be_the_remedy(shop: Shop, page: HealthPage) -> None:
    shop.change("Deployment", "web", {"metadata": {"labels": OPTED_IN}})
    with watching(shop, page, "after_rollout: 10m, rollback: true") as (app, system):
        page.status = 500
        rounds(system)
        roll_out(shop, "good")
        rounds(system)
        assert (image_of(shop), outcomes(app)) == ("good", [])
