"""Measure ``simian coverage`` for 4,000 workloads on a real API server, with a million events in an SQLite ledger.

Filling the ledger takes a few minutes. Pass a directory as the argument to reuse the ledger in later runs.
"""

from __future__ import annotations

import json
import sys
from concurrent.futures import ProcessPoolExecutor
from datetime import timedelta
from pathlib import Path

from benchmarks.parts.official_client import DEPLOYMENTS, compare_with_lists
from simian_army.core.clock import SystemClock
from simian_army.ledger.ledger import SqlLedger
from tools.cluster import world
from tools.cluster.build import CannotBuildError, say
from tools.cluster.fleet import KEY, Fleet, FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.figures import Figure, report_figures
from tools.simulations.ledger_history import NAMESPACES, PERIOD, append_all, fault_events, resilience_events

WORKLOADS = 4_000
EVENTS = 1_000_000

# Every seventh run is a resilience test of 11 events, and the others are evictions of 6.
RUNS = 149_000
TEST_EVERY = 7
ROUNDS = 5


def create_workloads(cluster: Cluster) -> None:
    """Create opted-in Deployments without pods, which the command does not read."""
    for number in range(NAMESPACES):
        cluster.namespace(f"shop-{number}")
    for number in range(WORKLOADS):
        deployment = world.deployment(f"web-{number}", 0, {"simian-army/chaos": "enabled"}, {})
        cluster.admin.create(f"/apis/apps/v1/namespaces/shop-{number % NAMESPACES}/deployments", deployment)
    for number in range(NAMESPACES):
        cluster.settle(f"shop-{number}", 900)


def fill_ledger(file: Path) -> int:
    """Write two years of runs if the ledger is empty, then one current run per workload. Return the event count."""
    now = SystemClock().now()
    with SqlLedger.open(f"sqlite:///{file}", KEY.encode()) as ledger:
        ages = {} if ledger.last_seq() else {number: PERIOD * (1 - number / RUNS) for number in range(RUNS)}
        first = max(RUNS, ledger.last_seq())
        ages |= dict.fromkeys(range(first, first + WORKLOADS), timedelta(0))
        runs = (
            (fault_events if number % TEST_EVERY else resilience_events)(number, now - age, WORKLOADS)
            for number, age in ages.items()
        )
        append_all(ledger, runs)
        return ledger.last_seq()


def measure(by_hand: Fleet, events: int) -> int:
    """Print the results. Return 1 if a limit is exceeded."""
    print(f"{WORKLOADS} workloads, {events} events, real API server; median of {ROUNDS} rounds")
    cost, baseline = compare_with_lists(by_hand.command("coverage"), by_hand.environment, ROUNDS, DEPLOYMENTS)
    # Check this last: it runs in this process, whose memory would count towards the command's peak.
    tested = json.loads(by_hand.simian("coverage", "--json").stdout)["tested"]
    if tested != WORKLOADS or events < EVENTS:
        raise SystemExit(f"nothing was measured: {tested} workloads are tested, and the ledger has {events} events")
    figures = (
        Figure("time", cost.seconds / baseline.seconds, "x the official client", limit=1.2, target=0.5),
        Figure("peak memory", cost.megabytes, "MB", limit=150, target=200),
    )
    return report_figures(figures)


def main() -> int:
    try:
        with Cluster() as cluster:
            say(f"creating {WORKLOADS} workloads and {EVENTS} events ...")
            create_workloads(cluster)
            folder = Path(sys.argv[1]).absolute() if sys.argv[1:] else cluster.folder / "by-hand"
            by_hand = fleet(cluster, folder, FleetOptions(schedule="every: 24h"))
            with ProcessPoolExecutor(1) as pool:  # the command's peak memory would include that of this process
                events = pool.submit(fill_ledger, folder / "simian.db").result()
            return measure(by_hand, events)
    except CannotBuildError as error:
        print(f"not measured: {error}")
        return 0


if __name__ == "__main__":
    sys.exit(main())
