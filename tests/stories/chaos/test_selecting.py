"""A monkey selects the targets that match its configuration, and chooses a suitable fault for each."""

from datetime import timedelta

import pytest

from simian_army.app.build import App
from simian_army.core.util.errors import ConfigError
from simian_army.engine.screen import screen_targets
from simian_army.forecast.one_run import Forecast
from simian_army.forecast.simulation import FireList, Simulation
from tests.stories.shop import NOON, OPT_IN, Shop, monkey, run_monkey

UNLIMITED = "cooldown: 0s, max_percent: 100, per_group: 100, concurrent: 100, per_day: 1000"


def eligible(app: App, name: str = "some") -> set[str]:
    """Return the names of the workloads, or nodes, that a monkey may hit."""
    entry = app.monkeys_by_name[name]
    candidates = screen_targets(app.engine.context, entry, entry.find())
    return {(target.group or target.name).rpartition("/")[2] for target in candidates.eligible}


def forecast(app: App, days: float) -> list[Forecast]:
    """Simulate the coming runs of all monkeys."""
    times = FireList(app.monkeys.upcoming, NOON, NOON + timedelta(days=days))
    return list(Simulation.of(app.engine.context, app.monkeys_by_name, NOON).fires(times))


# select


def test_every_key_of_select_narrows_the_candidates(shop: Shop) -> None:
    expected = {
        ("pod-delete", ""): {"web", "checkout"},
        ("pod-delete", "names: ['web-*', '!*x'], labels: app=web"): {"web"},
        ("pod-delete", "nodes: [node-a], namespaces: ['!bank']"): {"web"},
        ("pod-delete", "owners: ['!deployment']"): set(),
        ("pod-delete", "annotations: chaos.example/on=yes"): set(),
        ("pod-delete", "namespace_labels: '!team'"): {"web", "checkout"},
        ("pod-delete", "min_age: 366d"): set(),
        ("node-cordon", "nodes: ['!node-b']"): {"node-a", "node-c"},
        ("node-cordon", "zones: [zone-2]"): {"node-c"},
    }
    shop.label("Node", "node-c", "topology.kubernetes.io/zone", "zone-2")
    shop.configure(
        *(monkey(f"m{number}", fault, select=f"{{{select}}}") for number, (fault, select) in enumerate(expected))
    )
    with shop.app() as app:
        assert {key: eligible(app, f"m{number}") for number, key in enumerate(expected)} == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "mistake"),
    [
        (monkey("some", "pod-evict", select="{ownrs: [Job]}"), "select.ownrs: unknown key; did you mean owners?"),
        (monkey("some", "pod-evict", select="{owners: [Deploymnt]}"), "did you mean Deployment?"),
        (monkey("some", "pod-evict", select="{annotations: 'a=b=c'}"), "select.annotations"),
        (monkey("some", "node-drain", select="{namespaces: [shop]}"), "select.namespaces"),
        (monkey("some", "rollout-restart", select="{zones: [zone-1]}"), "select.zones"),
        (monkey("some", "pod-evict", each_group="{mean: 2d}", budget="{cooldown: 1h}"), "budget.cooldown"),
        (monkey("some", "pod-evict", each_group="{mean: 2d}", schedule="{cron: '0 10 * * wed'}"), "each_group"),
    ],
)
def test_what_cannot_be_meant_is_a_mistake_at_its_line(shop: Shop, line: str, mistake: str) -> None:
    shop.configure(line)
    with pytest.raises(ConfigError) as caught, shop.app():
        pass
    assert mistake in str(caught.value)
    assert f"{shop.config}:" in str(caught.value)


# A monkey with several faults


@pytest.mark.slow
@pytest.mark.parametrize("exec_enabled", [False, True])
def test_each_target_gets_a_fault_that_applies_to_it_and_that_it_agreed_to(shop: Shop, exec_enabled: bool) -> None:
    faults = ("pod-evict", "pod-delete", "node-cordon", "container-kill")
    several = "{faults: [" + ", ".join(f"{{fault: {fault}}}" for fault in faults) + "]}"
    shop.label("Deployment", "search", f"{OPT_IN}.pod-delete", "enabled")
    shop.configure(
        monkey("some", "ONE", hold="1h", schedule="{every: 1h}").replace("{fault: ONE}", several),
        safety="allow_irreversible: [container-kill]",
        cluster=f"exec: {str(exec_enabled).lower()}",
    )
    with shop.app(dry_run=True) as app:
        hits = [(hit.fault.target, hit.fault.kind) for run in forecast(app, 8) for hit in run.faults]
    on_pods = {"pod-evict", "pod-delete"} | ({"container-kill"} if exec_enabled else set())
    assert {fault for target, fault in hits if target.group.endswith("/web")} == on_pods
    assert {fault for target, fault in hits if target.group.endswith("/search")} == {"pod-delete"}
    assert {fault for target, fault in hits if target.kind == "node"} == {"node-cordon"}


# How often each group is hit


@pytest.mark.slow
def test_each_group_is_hit_at_its_own_pace(shop: Shop) -> None:
    shop.configure(
        monkey(
            "some",
            "pod-evict",
            schedule="{every: 3h, between: '09:00-16:00'}",
            each_group="{mean: 4 working days, min: 2 working days}",
        )
    )
    with shop.app(dry_run=True) as app:
        runs = forecast(app, 40)
        days = [run.at.date() for run in runs for hit in run.faults if hit.fault.target.group.endswith("/web")]
        assert 4 <= len(days) <= 12, "28 working days"
        assert all(day.weekday() < 5 for day in days)
        assert all((later - day).days >= 2 for day, later in zip(days, days[1:], strict=False))
        idle = next(run for run in runs if not run.faults)
        assert "pace" in {guard for guard, _ in idle.candidates.spared}


@pytest.mark.slow
def test_the_labels_of_kube_monkey_say_how_often_and_how_many(shop: Shop) -> None:
    labels = {
        "web": {"mtbf": "1", "kill-mode": "fixed", "kill-value": "2"},
        "checkout": {"mtbf": "soon", "kill-mode": "kill-all"},
        "cart": {"mtbf": "1", "kill-mode": "kill-all"},  # opted out of everything
    }
    for name, own in labels.items():
        enrolled = {"kube-monkey/enabled": "enabled", "kube-monkey/identifier": name}
        shop.change("Deployment", name, {"metadata": {"labels": enrolled | {f"kube-monkey/{k}": own[k] for k in own}}})
        for pod in shop.pods(name):
            shop.label("Pod", pod, "kube-monkey/identifier", name)
    shop.configure(
        monkey("some", "pod-delete, labels: kube-monkey", schedule="{every: 1h, between: '10:00-16:00'}"),
        safety="opt_in: {also: [{label: kube-monkey/enabled, value: enabled, faults: [pod-delete]}]}",
        budget=UNLIMITED,
    )
    with shop.app(dry_run=True) as app:
        runs = forecast(app, 14)
        assert all(run.at.weekday() < 5 for run in runs if run.faults)
        assert {len(run.faults) for run in runs} == {0, 2}, "two pods of web at a time"
        assert 9 <= sum(bool(run.faults) for run in runs) <= 11, "once each working day"
        assert any("kube-monkey/mtbf=soon" in reason for _, reason in run_monkey(app, "some").candidates.spared)


@pytest.mark.slow
def test_a_group_that_was_spared_for_too_long_is_due(shop: Shop) -> None:
    shop.configure(
        monkey("some", "pod-evict, mode: {fixed-percent: 1}"), budget="cooldown: 0s, max_percent: 100, due_after: 14d"
    )
    with shop.app() as app:
        assert not run_monkey(app, "some").taken, "1 % of 6 pods is none"
    shop.clock.passed = timedelta(days=15).total_seconds()
    with shop.app() as app:
        outcome = run_monkey(app, "some", 2)
        assert [hit.fault.target.group for hit in outcome.taken] == ["shop/Deployment/web"]
        assert not run_monkey(app, "some", 4).taken, "it was just hit"
