"""``simian plan`` predicts exactly the targets that the upcoming runs select."""

import json
import re
from datetime import datetime, timedelta
from typing import Any

import pytest
from icalendar import Calendar

from simian_army.cli.once import once
from simian_army.cli.plan import plan
from simian_army.core.util.errors import UsageError
from simian_army.engine import observe
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.forecast.lasting_denials import LastingDenials
from simian_army.forecast.simulation import FireList, Simulation
from tests.stories.shop import (
    CORDON_NODES,
    DONE,
    EVICT_PODS,
    OPT_IN,
    Shop,
    finish,
    monkey,
    run_monkey,
    skip_time,
    workload,
)


def printed(capsys: pytest.CaptureFixture[str], shop: Shop, **options: Any) -> str:
    """Run ``simian plan``, and return what it prints."""
    plan(config=shop.config, **options)
    return capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("budget", "blackout"),
    [("cooldown: 0s", True), ("cooldown: 187m", False), ("cooldown: 0s, per_day: 4, due_after: 6h", False)],
)
def test_the_runs_of_a_day_hit_what_was_planned(shop: Shop, budget: str, blackout: bool) -> None:
    start = shop.clock.now()
    quiet = "-".join(f"{start + timedelta(hours=hours):%H:%M}" for hours in (8, 14))
    safety = f'blackouts: [{{daily: "{quiet}"}}]' if blackout else ""
    shop.configure(monkey("nodes", "node-cordon", hold="1h"), safety=safety, budget=f"{budget}, max_percent: 100")
    with shop.app() as app:
        times = FireList(app.monkeys.upcoming, start, start + timedelta(hours=20))
        planned = [
            (run.at, [hit.fault.target.id for hit in run.faults])
            for run in Simulation.of(app.engine.context, app.monkeys_by_name, start).fires(times)
        ]
        assert app.context.ledger.last_seq() == 0
        assert shop.writes() == []
        happened = []
        for at, name in times.all(app.monkeys_by_name):
            skip_time(shop, app, max(0.0, (at - shop.clock.now()).total_seconds()))
            finish(app)  # a fault counts against `per_group` until its verdict is stored
            taken = app.engine.fire(app.monkeys_by_name[name], at).taken
            happened.append((at, [hit.fault.target.id for hit in taken]))
    assert happened == planned
    assert {len(targets) for _, targets in planned} == {0, 1}


def test_remembered_denials_do_not_change_the_plan(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.create(*(workload("Deployment", f"api-{n}", {OPT_IN: "enabled"}, replicas=n) for n in (1, 2, 3)))
    shop.configure(monkey("pods", "pod-evict", schedule="{every: 1h}"), budget="cooldown: 5h, max_percent: 100")
    with shop.app() as app:
        now = shop.clock.now()
        times = FireList(app.monkeys.upcoming, now, now + timedelta(days=2))

        def planned() -> list[list[str]]:
            runs = Simulation.of(app.engine.context, app.monkeys_by_name, now).fires(times)
            return [[hit.fault.target.id for hit in run.faults] for run in runs]

        remembering = planned()
        monkeypatch.setattr(LastingDenials, "remember", lambda *_: None)
        assert planned() == remembering
    assert {len(targets) for targets in remembering} == {0, 1}


def test_only_the_first_run_of_pods_is_exact(shop: Shop) -> None:
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        now = shop.clock.now()
        times = FireList(app.monkeys.upcoming, now, now + timedelta(hours=5))
        first, second = list(Simulation.of(app.engine.context, app.monkeys_by_name, now).fires(times))[:2]
        outcome = app.engine.fire(app.monkeys_by_name["pods"], first.at)
        assert [hit.fault.target.id for hit in outcome.taken] == [hit.fault.target.id for hit in first.faults]
        assert (first.exact, second.exact) == (True, False), "evicted pods get new names"


@pytest.mark.slow
def test_the_plan_is_a_table_json_or_a_calendar(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(EVICT_PODS, CORDON_NODES, "{name: rules, use: conformity, on: kubernetes, schedule: {every: 12h}}")
    table = printed(capsys, shop, days=1, verbose=True)
    assert "pod shop/web-" in table
    assert "limited by safety.budget.per_day" in " ".join(table.split()), "24 runs share 20 faults"
    assert "shop/checkout" not in table.split("PER WEEK")[1], "its budget never lets it go"
    report = json.loads(printed(capsys, shop, days=1, as_json=True))
    assert {row["monkey"]: row["fires"] for row in report["monkeys"]} == {"pods": 12, "nodes": 12, "rules": 2}
    assert sum(group["expected_per_week"] for group in report["groups"]) == pytest.approx(7 * 20, abs=1)
    calendar: Any = Calendar.from_ical(printed(capsys, shop, days=1, ical=True))
    entries = {str(event["uid"]): event for event in calendar.walk("VEVENT")}
    for run in (run for run in report["fires"] if run["faults"]):
        entry = entries[f"{run['run']}@test.simian-army"]
        assert entry["dtstart"].dt == datetime.fromisoformat(run["at"])
        assert all(hit["name"] in str(entry["description"]) for hit in run["faults"])
    with pytest.raises(UsageError, match="--json and --ical cannot be combined"):
        plan(config=shop.config, ical=True, as_json=True)


@pytest.mark.slow
def test_groups_that_are_always_denied_are_not_expected_to_get_faults(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(monkey("pods", "pod-evict", schedule="{every: 24h}"), budget="max_percent: 34, cooldown: 0s")
    shop.create(*(workload("Deployment", f"lone-{n}", {OPT_IN: "enabled"}, replicas=1) for n in range(9)))
    for days in (1, 7):
        report = json.loads(printed(capsys, shop, days=days, as_json=True))
        assert {group["group"]: group["expected_per_week"] for group in report["groups"]} == {
            "shop/Deployment/web": pytest.approx(7)
        }


@pytest.mark.slow
def test_summary_agrees_with_the_details_on_a_day_off(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    today = shop.clock.now()
    workdays = ", ".join(f"{today + timedelta(days=ahead):%a}".lower() for ahead in range(2, 7))
    daily = monkey("pods", "pod-evict", select="{labels: app=web}", each_group="{mean: 1 working day}")
    shop.configure(daily, budget=f"workdays: [{workdays}]")
    assert "about 5 a week" in printed(capsys, shop)
    (web,) = json.loads(printed(capsys, shop, as_json=True))["groups"]
    assert web["planned"] == 5
    assert web["expected_per_week"] == pytest.approx(5)


@pytest.mark.slow
def test_shortened_plan_extrapolates_nothing(
    shop: Shop, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("simian_army.cli.plan.LONGEST_SEARCH", 0)
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}"))

    report = json.loads(printed(capsys, shop, days=30, as_json=True))

    assert not report["whole"]
    assert report["groups"] == [{"group": "shop/Deployment/web", "planned": 1, "expected_per_week": 1}]
    assert report["monkeys"][0]["round"] is None
    assert "per week" not in printed(capsys, shop, days=30, verbose=True).lower()
    assert "shop/web about " in printed(capsys, shop, days=30), "the summary needs no simulation"


@pytest.mark.parametrize(
    ("settings", "budget", "days", "limit"),
    [
        ({"schedule": "{every: 24h}"}, "", 2, "monkeys[].schedule"),
        ({"schedule": "{every: 6h}"}, ", per_day: 1", 2, "safety.budget.per_day"),
        ({"schedule": "{every: 6h}", "budget": "{cooldown: 4d}"}, "", 4, "monkeys[].budget.cooldown"),
        (
            {"schedule": "{every: 6h}", "budget": "{cooldown: 4d}", "dry_run": "true"},
            "",
            4,
            "monkeys[].budget.cooldown",
        ),
        ({"schedule": "{every: 6h}", "each_group": "{mean: 1d}"}, "", 1, "monkeys[].each_group.mean"),
    ],
    ids=["schedule", "per_day", "cooldown", "only monkey in a dry run", "each_group"],
)
def test_round_and_its_limit(
    shop: Shop, capsys: pytest.CaptureFixture[str], *, settings: dict[str, str], budget: str, days: int, limit: str
) -> None:
    shop.create(workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=2))
    shop.configure(monkey("pods", "pod-evict", **settings), budget=f"max_percent: 100{budget}")

    found = json.loads(printed(capsys, shop, days=7, as_json=True))["monkeys"][0]["round"]

    assert (found["groups"], found["limit"]) == (2, limit), "web and api; checkout is always denied"
    assert found["seconds"] == pytest.approx(timedelta(days=days).total_seconds(), rel=0.2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("schedule", "fault", "budget", "safety"),
    [
        ("{every: 3h}", "pod-evict", "", "blackouts: [{weekdays: [sat, sun]}]"),
        ("{every: 1h, between: '09:00-16:00'}", "pod-evict", ", per_day: 3", ""),
        ("{every: 6h}", "pod-evict, mode: all", ", concurrent: 2", ""),
    ],
    ids=["blackout", "per_day", "concurrent"],
)
def test_estimate_agrees_with_the_simulation(
    shop: Shop, capsys: pytest.CaptureFixture[str], *, schedule: str, fault: str, budget: str, safety: str
) -> None:
    shop.create(*(workload("Deployment", f"api-{n}", {OPT_IN: "enabled"}, replicas=2) for n in range(3)))
    budget = f"cooldown: 0s, max_percent: 100{budget}"
    shop.configure(monkey("pods", fault, schedule=schedule), budget=budget, safety=safety)

    (pods,) = json.loads(printed(capsys, shop, days=7, as_json=True))["monkeys"]

    estimated = pods["round"]["groups"] * timedelta(days=7) / timedelta(seconds=pods["round"]["seconds"])
    assert estimated == pytest.approx(pods["faults"], rel=0.15)


@pytest.mark.slow
def test_summary_names_lasting_denials_and_halts(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    assert once("pods", config=shop.config) == DONE
    shop.configure(EVICT_PODS, budget="cooldown: 30d, max_percent: 100")
    shop.annotate("Namespace", "shop", "simian-army/halt", "a launch")
    capsys.readouterr()

    denied = [line for line in printed(capsys, shop).splitlines() if line.startswith("  denied")]

    assert any("shop/checkout by quorum" in line for line in denied)
    assert any("a launch" in line for line in denied)
    assert not any("shop/web" in line for line in denied), "its cooldown and the halt will pass"


def test_no_group_expects_more_faults_than_its_cooldown_allows(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.create(workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=2))  # web has twice as many pods
    shop.configure(monkey("pods", "pod-evict", schedule="{every: 6h}", budget="{cooldown: 4d}"))

    groups = json.loads(printed(capsys, shop, days=7, as_json=True))["groups"]

    assert [group["expected_per_week"] for group in groups] == [1.75, 1.75]


@pytest.mark.slow
def test_a_dry_run_costs_no_cooldown_and_is_planned_like_a_real_one(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    def planned(*, dry_run: bool) -> list[Any]:
        shop.configure(EVICT_PODS, budget="cooldown: 5h, max_percent: 100", dry_run=dry_run)
        report = json.loads(printed(capsys, shop, days=1, as_json=True))
        return [[hit["group"] for hit in run["faults"]] for run in report["fires"]]

    real = planned(dry_run=False)
    assert once("pods", config=shop.config, dry_run=True) == DONE
    capsys.readouterr()
    assert planned(dry_run=True) == real
    assert 0 < sum(map(bool, real)) < len(real)


@pytest.mark.slow
def test_a_target_that_cannot_be_found_during_its_fault_is_not_planned(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(NodeCordon, "hides_target", True, raising=False)
    shop.configure(monkey("nodes", "node-cordon", hold="3h"))
    with shop.app() as app:
        now = shop.clock.now()
        times = FireList(app.monkeys.upcoming, now, now + timedelta(hours=5))
        first, second = list(Simulation.of(app.engine.context, app.monkeys_by_name, now).fires(times))[:2]
        hidden = {target.name for target in first.candidates.found} - {
            target.name for target in second.candidates.found
        }
        assert hidden == {hit.fault.target.name for hit in first.faults} != set()


@pytest.mark.slow
def test_a_plan_knows_that_held_faults_will_be_over(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(observe, "EFFECT_TIMEOUT", 0)  # no kubelet restarts the pod, so there is no effect to wait for
    monkeypatch.setattr(observe, "LONGEST_SHUTDOWN", 0)
    shop.configure(monkey("pods", "pod-failure", select="{labels: app=web}", hold="1h"))
    with shop.app() as app:
        (held,) = run_monkey(app, "pods").taken
        unready = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
        shop.change("Pod", held.fault.target.name, unready, "/status")
        now = shop.clock.now()
        times = FireList(app.monkeys.upcoming, now, now + timedelta(hours=8))
        forecasts = list(Simulation.of(app.engine.context, app.monkeys_by_name, now).fires(times))
        assert any(run.faults for run in forecasts), "3 of 4 pods of web are ready, and one will be back"


@pytest.mark.slow
def test_rotation_takes_one_line(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    often = monkey("pods", "pod-evict", schedule="{every: 30m}", select="{names: [web-*]}", budget="{cooldown: 12h}")
    shop.configure(often, budget="cooldown: 1h, max_percent: 100")
    text = printed(capsys, shop, days=1)
    assert (text.count("cooldown"), "denie" in text, "to allow it" in text) == (1, False, False)


@pytest.mark.slow
def test_runs_with_nothing_due_are_not_called_denied(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    """The workload `checkout` is denied whenever it is due, which is once a day."""
    shop.configure(monkey("daily", "pod-evict", schedule="{every: 1h}", each_group="{mean: 1 day}"))
    runs = json.loads(printed(capsys, shop, days=2, as_json=True))["fires"]
    without_faults = [run for run in runs if not run["faults"]]
    denied = sum(run["refused"] > 0 for run in without_faults)
    text = printed(capsys, shop, days=2, verbose=True)
    assert 0 < denied < len(without_faults)
    assert re.findall(r"(\d+) runs? will inject nothing, denied", text) == [str(denied)]
    assert f"{len(without_faults) - denied} runs will inject nothing, because no group is due" in text


@pytest.mark.parametrize(
    ("blackouts", "hours"),
    [("[]", "09:00-14:59"), ('[{daily: "09:00-09:30"}]', "09:30-14:59")],
    ids=["all", "blackout"],
)
def test_hours_of_a_fast_schedule(shop: Shop, capsys: pytest.CaptureFixture[str], blackouts: str, hours: str) -> None:
    pods = monkey("pods", "pod-evict", schedule='{every: 20s, between: "09:00-15:00"}')
    shop.configure(pods, safety=f"blackouts: {blackouts}")
    assert hours in printed(capsys, shop)


def test_every_run_of_a_fast_schedule_counts(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    pods = monkey("pods", "pod-evict", schedule='{every: 20s, between: "09:00-09:10"}')
    shop.configure(pods, budget="cooldown: 0s, max_percent: 100, per_hour: 100, per_day: 100")
    assert "about 210 a week" in printed(capsys, shop)
