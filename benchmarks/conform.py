"""Measure how long ``simian conform`` takes for 3,000 workloads with 10,000 pods on a real API server."""

from __future__ import annotations

import sys

from benchmarks.parts.official_client import DEPLOYMENTS, PODS, compare_with_lists
from tools.cluster import world
from tools.cluster.build import CannotBuildError, say
from tools.cluster.fleet import Fleet, FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.figures import Figure, report_figures

NAMESPACES = 10
WORKLOADS = 3000
REPLICAS = (3, 3, 4)
ROUNDS = 3


def create_workloads(cluster: Cluster) -> None:
    """Create Deployments in ten namespaces, half of them with a disruption budget, and wait until all pods run."""
    nodes = cluster.nodes(4)
    for number in range(NAMESPACES):
        cluster.namespace(f"crowd-{number}")
    for number in range(WORKLOADS):
        namespace = f"crowd-{number % NAMESPACES}"
        name = f"web-{number}"
        deployment = world.deployment(name, REPLICAS[number % len(REPLICAS)], {}, {"simian-army/chaos": "enabled"})
        deployment["spec"]["template"]["spec"]["nodeName"] = nodes[number % len(nodes)]
        cluster.admin.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", deployment)
        if number % 2:
            spec = {"maxUnavailable": 1, "selector": deployment["spec"]["selector"]}
            budget = {"metadata": {"name": name}, "spec": spec}
            cluster.admin.create(f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets", budget)
    for number in range(NAMESPACES):
        cluster.settle(f"crowd-{number}", 900)


def measure(by_hand: Fleet) -> int:
    """Print the results. Return 1 if a limit is exceeded."""
    print(f"{WORKLOADS} workloads, {sum(REPLICAS) * WORKLOADS // len(REPLICAS)} pods, real API server; {ROUNDS} rounds")
    cost, baseline = compare_with_lists(by_hand.command("conform"), by_hand.environment, ROUNDS, DEPLOYMENTS, PODS)
    figures = (
        Figure("time", cost.seconds / baseline.seconds, "x the official client", limit=0.5, target=0.25),
        Figure("peak memory", cost.megabytes, "MB", limit=150, target=250),
    )
    return report_figures(figures)


def main() -> int:
    try:
        with Cluster() as cluster:
            say(f"creating {WORKLOADS} workloads ...")
            create_workloads(cluster)
            return measure(fleet(cluster, cluster.folder / "by-hand", FleetOptions(schedule="every: 24h")))
    except CannotBuildError as error:
        print(f"not measured: {error}")
        return 0


if __name__ == "__main__":
    sys.exit(main())
