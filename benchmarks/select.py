"""Measure how long it takes to choose and evict one of thousands of opted-in pods, compared with chaoskube.

chaoskube measures nothing, so the monkey sends no test requests either, and does not search for callers.

CHAOSKUBE is the path of the chaoskube binary. Without it, the baseline is the official Python client listing all pods.
PODS=1000,10000,50000 measures each of these cluster sizes in turn.
"""

import os
import statistics
import sys
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.parts import official_client
from benchmarks.parts.process import Cost, run_process, summarise
from tools.cluster import world
from tools.cluster.build import CannotBuildError, say
from tools.cluster.fleet import Fleet, FleetOptions, fleet
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until
from tools.figures import Figure, report_figures

if TYPE_CHECKING:
    from tools.cluster.audit import Call

STANDARD_SIZE = 10_000
"""The number of pods to which the limits and targets apply."""
PODS = [int(number) for number in os.environ.get("PODS", str(STANDARD_SIZE)).split(",")]
CHAOSKUBE = os.environ.get("CHAOSKUBE", "")
ROUNDS = 7
NAMESPACES = [f"crowd-{number}" for number in range(1, 11)]
REPLICAS = 100


def add_pods(cluster: Cluster, first: int, last: int) -> None:
    """Create Deployments of a hundred opted-in pods in ten namespaces, and wait until all are running.

    The pod templates set the node name to bypass the scheduler, which accounts for half of the work.
    """
    nodes = cluster.nodes(4)
    for number in range(first // REPLICAS, last // REPLICAS):
        deployment = world.deployment(f"web-{number}", REPLICAS, {}, {"simian-army/chaos": "enabled"})
        deployment["spec"]["template"]["spec"]["nodeName"] = nodes[number % len(nodes)]
        namespace = NAMESPACES[number % len(NAMESPACES)]
        cluster.admin.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", deployment)
    for namespace in NAMESPACES:
        cluster.settle(namespace, 1800)


def kills(cluster: Cluster, since: int) -> list[Call]:
    """Return all evictions, and chaoskube's deletions (it deletes pods instead of evicting them)."""
    return [
        call
        for call in cluster.calls(since)
        if call.evicts or (call.agent.startswith("chaoskube") and call.verb == "delete")
    ]


def measure_process(
    cluster: Cluster, command: Sequence[str], environment: dict[str, str], *, stays: bool = False
) -> Cost:
    """Measure from a process's start until the API server responds to its kill. If it ``stays``, terminate it."""
    position = cluster.audit_mark()
    wait = (lambda: until("the first kill", lambda: kills(cluster, position))) if stays else None
    process = run_process(command, environment, wait)
    return Cost((kills(cluster, position)[0].done - process.start).total_seconds(), process.cost.megabytes)


def chaoskube(cluster: Cluster, interval: str) -> list[str]:
    """Return the command that makes chaoskube kill one opted-in pod per interval."""
    labels = "--labels=simian-army/chaos=enabled"
    options = ["--no-dry-run", labels, "--max-kill=1", f"--interval={interval}", f"--kubeconfig={cluster.kubeconfig}"]
    return [CHAOSKUBE, *options, "--metrics-address=127.0.0.1:0"]  # by default it listens on all interfaces


def chaoskube_rounds(cluster: Cluster) -> list[float]:
    """Return the seconds from the first request to the kill, for each round of a running chaoskube."""
    position = cluster.audit_mark()

    def enough() -> bool:
        return len(kills(cluster, position)) > ROUNDS

    run_process(chaoskube(cluster, "3s"), dict(os.environ), lambda: until("chaoskube's rounds", enough, 300))
    calls = [call for call in cluster.calls(position) if call.agent.startswith("chaoskube")]
    lists = [call.at for call in calls if call.verb == "list" and call.resource == "pods"]
    ends = [call.done for call in calls if call.verb == "delete"]
    return [(end - max(at for at in lists if at < end)).total_seconds() for end in ends[1:]]


def agent_round(cluster: Cluster, scheduled: Fleet) -> Cost:
    """Return the median time from the scheduled time to the eviction, and the agent's memory usage afterwards."""
    position = cluster.audit_mark()
    process = scheduled.start()
    try:
        until("the agent's evictions", lambda: len(kills(cluster, position)) > ROUNDS, 300)
        status = Path(f"/proc/{process.pid}/status").read_text()
    finally:
        process.stop()
    events = scheduled.events()
    fire_times = {event["run"]: event["data"]["at"] for event in events if event["event"] == "fired"}
    runs = {event["target"]: event["run"] for event in events if event["event"] == "intended"}
    seconds = [
        (call.done - datetime.fromisoformat(fire_times[runs[call.uid]])).total_seconds()
        for call in kills(cluster, position)
    ]
    return Cost(statistics.median(seconds[1:]), int(status.partition("VmRSS:")[2].split()[0]) / 1024)


def measure_starts(cluster: Cluster, by_hand: Fleet) -> tuple[Cost, Cost]:
    """Return the median cost of ``simian once`` and of the baseline, until each has killed a pod."""
    once: list[Cost] = []
    peer: list[Cost] = []
    for _ in range(ROUNDS + 1):  # alternate, so that a busy machine slows both; the first run is a warm-up
        once.append(measure_process(cluster, by_hand.command("once", "pods"), by_hand.environment))
        if CHAOSKUBE:
            peer.append(measure_process(cluster, chaoskube(cluster, "1h"), by_hand.environment, stays=True))
    if not CHAOSKUBE:
        return summarise(once[1:]), official_client.measure_lists(by_hand.environment, official_client.PODS)
    return summarise(once[1:]), summarise(peer[1:])


def measure(cluster: Cluster, pods: int) -> list[Figure]:
    """Print the results for this number of pods, and return the figures that have a limit or a target."""
    print(f"{pods} opted-in pods, real API server, median of {ROUNDS}")
    print(f"  {'':29} {'time':>8} {'ratio':>6}   {'memory':>8} {'ratio':>6}")
    by_hand = fleet(cluster, cluster.folder / "by-hand", FleetOptions(schedule="every: 24h", measures=False))
    once, start = measure_starts(cluster, by_hand)
    _print("chaoskube, from startup" if CHAOSKUBE else "official client, one list", start, start)
    _print("simian once, from startup", once, start)
    peer = start
    if CHAOSKUBE:
        peer = Cost(statistics.median(chaoskube_rounds(cluster)), peer.megabytes)
        _print("chaoskube, later rounds", peer, peer)
    scheduled = fleet(cluster, cluster.folder / f"scheduled-{pods}", FleetOptions(schedule="every: 3s", measures=False))
    agent = agent_round(cluster, scheduled)
    _print("agent, from scheduled time", agent, peer)
    if pods != STANDARD_SIZE:
        return []
    if not CHAOSKUBE:
        print("  not measured: the targets, which are relative to chaoskube; set CHAOSKUBE")
        return [
            Figure("once, time", once.seconds / start.seconds, "x the official client", limit=0.25),
            Figure("agent, time", agent.seconds / start.seconds, "x the official client", limit=0.05),
            Figure("agent, memory", agent.megabytes, "MB", limit=120),
        ]
    return [
        Figure("once, time", once.seconds / start.seconds, "x chaoskube", limit=2, target=0.9),
        Figure("once, memory", once.megabytes / start.megabytes, "x chaoskube", limit=0.45, target=0.4),
        Figure("agent, time", agent.seconds / peer.seconds, "x chaoskube", limit=0.5, target=0.5),
        Figure("agent, memory", agent.megabytes / peer.megabytes, "x chaoskube", limit=0.5, target=1 / 3),
    ]


def _print(name: str, cost: Cost, peer: Cost) -> None:
    time = cost.seconds / peer.seconds
    memory = cost.megabytes / peer.megabytes
    print(f"  {name:29} {cost.seconds:6.2f} s {time:6.2f}   {cost.megabytes:5.0f} MB {memory:6.2f}", flush=True)


def main() -> int:
    figures = []
    try:
        with Cluster() as cluster:
            for namespace in NAMESPACES:
                cluster.namespace(namespace)
            for before, pods in zip([0, *PODS], PODS, strict=False):
                say(f"creating {pods - before} pods ...")
                add_pods(cluster, before, pods)
                figures += measure(cluster, pods)
    except CannotBuildError as error:
        print(f"not measured: {error}")
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
