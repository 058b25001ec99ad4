"""A large fleet on an embedded cluster: ten teams, each with its own namespace, and eight failing workloads.

Of every 20 workloads, two have not opted in, two have one pod, and a PodDisruptionBudget blocks the evictions of one.
The monkey ``pods`` evicts one pod on weekdays, and ``rules`` checks conformity. An hour ago, each of ``FAILING`` lost a
pod that could not be replaced, and ``PASSED`` recovered.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

from simian_army.app.build import App
from tests.stories.shop import (
    OPT_IN,
    Json,
    Shop,
    disruption_budget,
    finish,
    monkey,
    open_shop,
    result,
    run_monkey,
    skip_time,
    workload,
)
from tools.command import Done, run_in_terminal, run_simian

OWNERS = ("ads", "billing", "catalog", "checkout", "growth", "identity", "media", "payments", "search", "shipping")
FAILING = (
    "ads/api",
    "billing/api",
    "growth/api",
    "growth/webhook-dispatcher",
    "identity/api",
    "payments/api",
    "payments/webhook-dispatcher",
    "search/api",
)
PASSED = "catalog/api"
HEALTHY = "media/api"
"""A workload that has never had a fault, and that no guard objects to unless the fleet is paused."""

PODS = monkey("pods", "pod-evict", schedule="{cron: '*/10 9-14 * * mon-fri'}")
RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {cron: '0 8 * * mon-fri'}}"


@dataclass(frozen=True)
class LargeFleet:
    """The fleet's cluster and folder. ``runs`` maps each workload that has had a fault to that run's ID."""

    shop: Shop
    runs: dict[str, str]

    def configure(self, *, is_paused: bool = False, safety: str = "") -> None:
        """Write the configuration. If ``is_paused``, the failures hold all ``concurrent`` slots."""
        slots = len(FAILING) if is_paused else 20
        budget = f"cooldown: 2h, max_percent: 50, concurrent: {slots}, per_hour: 100, per_day: 1000"
        self.shop.configure(PODS, RULES, safety=f"min_age: 0s\n{safety}", budget=budget)

    def terminal(self, *words: str) -> Done:
        """Run a command in a terminal with 100 columns."""
        return run_in_terminal(*words, cwd=self.shop.folder)

    def pipe(self, *words: str) -> Done:
        """Run a command whose output goes to a pipe."""
        return run_simian(*words, cwd=self.shop.folder, COLUMNS="80")


@contextmanager
def open_large_fleet(folder: Path, size: int = 200) -> Iterator[LargeFleet]:
    """Start a fleet with this many workloads, which must be at least 20."""
    with open_shop(folder, [*map(_node, ("full", "roomy")), *map(_namespace, OWNERS)]) as shop:
        shop.clock.off = -timedelta(hours=1)
        shop.server.manager.startup = 0
        fleet = LargeFleet(shop, {})
        fleet.configure()
        shop.create(*(each for number in range(20) for each in _workload(number)))
        _inject_faults(fleet)  # before the other workloads exist, since each run would read all of them
        shop.create(*(each for number in range(20, size) for each in _workload(number)))
        shop.clock.off = -timedelta(seconds=shop.clock.passed)
        yield fleet


def _inject_faults(fleet: LargeFleet) -> None:
    shop = fleet.shop
    shop.change("Node", "full", {"spec": {"unschedulable": True}})
    with shop.app() as app:
        fleet.runs[PASSED] = _evict(app, PASSED, 0)
        finish(app)
        assert result(app, fleet.runs[PASSED])["outcome"] == "clean"

        for hour, name in enumerate(FAILING, 1):
            fleet.runs[name] = _evict(app, name, hour)
        assert shop.server.settle(60)
        app.fault_holder.tick()
        skip_time(shop, app, 301)
        for name in FAILING:
            assert result(app, fleet.runs[name])["outcome"] == "bad"


def _evict(app: App, name: str, hour: int) -> str:
    fired = run_monkey(app, "pods", hour, only=name.replace("/", "/Deployment/"))
    assert fired.taken, fired.denied
    return fired.run.id


def _workload(number: int) -> Iterator[Json]:
    """Yield a Deployment, and its PodDisruptionBudget if it has one."""
    position, team = divmod(number, len(OWNERS))
    owner = OWNERS[team]
    name = ("api", "webhook-dispatcher")[position] if position < 2 else f"service-{position}"
    labels = {} if position % 10 == 9 else {OPT_IN: "enabled"}
    deployment = workload("Deployment", name, labels, replicas=1 if position % 10 == 8 else 2)
    deployment["metadata"]["labels"] = {"simian-army/owner": owner}
    node = "full" if f"{owner}/{name}" in FAILING else "roomy"
    deployment["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": node}
    for each in (deployment, disruption_budget(name, 2)) if position % 20 == 7 else (deployment,):
        each["metadata"]["namespace"] = owner
        yield each


def _node(name: str) -> Json:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}}


def _namespace(name: str) -> Json:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
