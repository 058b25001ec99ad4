"""Measure the CPU time of each guard's check, and of screening 10,000 candidates."""

import sys
import tempfile
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import cache
from pathlib import Path
from time import process_time
from timeit import repeat
from zoneinfo import ZoneInfo

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Fault, Level, Target
from simian_army.core.plugins.protocols import Guard, Scene
from simian_army.core.util.values import replace
from simian_army.engine.screen import screen_targets
from simian_army.safety.blackout import BlackoutGuard
from simian_army.safety.blast_radius import BlastRadiusGuard
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.safety.controlled import ControlledGuard
from simian_army.safety.min_age import MinAgeGuard
from simian_army.safety.myself import MyselfGuard
from simian_army.safety.opt_in import OptInGuard
from simian_army.safety.protected import ProtectedGuard
from simian_army.scheduler.calendars.blackout_windows import BlackoutWindow
from simian_army.scheduler.windows import DailyWindow
from simian_army.scheduler.working_days import Rate, WorkingWeek
from simian_army.testing.fakes import NOW
from tools.figures import Figure, report_figures
from tools.simulations.memory_fleet import open_fleet

CANDIDATES = 10_000
WORKLOADS = 500
ROUNDS = 5
EARLY_GUARDS: Sequence[Guard] = (
    OptInGuard(),
    MinAgeGuard(timedelta(minutes=10)),
    ProtectedGuard(("kube-system", "kube-public", "kube-node-lease")),
    MyselfGuard("uid", "simian-army", "n1"),
    ControlledGuard(),
)


@cache
def workload(number: int) -> tuple[Mapping[str, str], tuple[Level, ...]]:
    """Return the labels and levels shared by a workload's pods. Every other workload is opted in."""
    owner = f"web-{number}"
    namespace = f"shop-{number % 50}"
    labels = {"app": owner, "tier": "front", "pod-template-hash": "5d9c7b", "app.kubernetes.io/name": "web"}
    opt_in = {"simian-army/chaos": "enabled"} if number % 2 else {}
    return labels, (Level("Deployment", owner, {"app": owner} | opt_in), Level("Namespace", namespace, {"team": "a"}))


def pod(number: int) -> Target:
    labels, levels = workload(number % WORKLOADS)
    owner, namespace = levels
    return Target(
        platform="kubernetes",
        kind="pod",
        id=f"{number:08}",
        name=f"{owner.name}-{number}",
        scope=namespace.name,
        group=f"{namespace.name}/Deployment/{owner.name}",
        created=NOW - timedelta(seconds=17 * number),
        labels=labels,
        levels=levels,
    )


def seconds_to_screen(candidates: Sequence[Target]) -> float:
    """Return how long the engine takes to check all candidates, in the fastest of several rounds."""
    with tempfile.TemporaryDirectory() as folder, open_fleet(Path(folder), candidates, Limits()) as fleet:
        context = replace(fleet.context, guards=EARLY_GUARDS)
        return min(
            repeat(
                lambda: screen_targets(context, fleet.monkey, candidates), timer=process_time, number=1, repeat=ROUNDS
            )
        )


def scene(
    target: Target, recent: Sequence[Attempt] = (), reach: Sequence[Target] = (), peers: Sequence[Target] = ()
) -> Scene:
    return Scene(NOW, "shop", "chaos", "pods", Fault("pod-evict", target), peers, recent, reach)


def microseconds(guard: Guard, scenes: Sequence[Scene]) -> float:
    """Return how long one check takes, in the fastest of several rounds."""
    fastest = float("inf")
    for _ in range(ROUNDS):
        start = process_time()
        for each in scenes:
            guard(each)
        fastest = min(fastest, process_time() - start)
    return fastest / len(scenes) * 1e6


def main() -> int:
    candidates = [pod(number) for number in range(CANDIDATES)]
    scenes = [scene(target) for target in candidates]
    costs = {guard.name: microseconds(guard, scenes) for guard in EARLY_GUARDS}
    for name, cost in costs.items():
        print(f"{name:12} {cost:8.2f} us per candidate")
    print(
        f"{'all guards':12} {sum(costs.values()) * CANDIDATES / 1e6:8.3f} s for {CANDIDATES:,} candidates, one by one"
    )
    screening = seconds_to_screen(candidates)
    print(f"{'screening':12} {screening:8.3f} s for the same candidates, in {WORKLOADS} workloads")

    recent = [
        Attempt("r", "e", "pod-evict", target.id, target.group, target.scope, NOW, Phase.REVERTED, open=False)
        for target in candidates[:500]
    ]
    selected = [scene(target, recent, candidates[:110], candidates[:20]) for target in candidates[:200]]
    berlin = ZoneInfo("Europe/Berlin")
    blackout = BlackoutGuard((BlackoutWindow(daily=DailyWindow.parse("17:00-09:00")),), berlin)
    limits = Limits(3, 100, Rate.parse(1000), 1, 5, 5, 5, 50, 34, 34, timedelta(hours=1))
    budget = BudgetGuard(limits, WorkingWeek(berlin))
    for guard, size in ((blackout, "one window"), (budget, "500 attempts"), (BlastRadiusGuard(), "110 affected pods")):
        costs[guard.name] = microseconds(guard, selected)
        print(f"{guard.name:12} {costs[guard.name]:8.2f} us per selected target ({size})")
    figures = (
        Figure("screening", screening, "s", limit=0.1, target=0.05),
        Figure("the slowest guard", max(costs.values()) / 1000, "ms", limit=3, target=1),
    )
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
