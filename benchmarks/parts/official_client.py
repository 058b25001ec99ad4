"""A baseline for commands that read a large cluster: list the same objects with the official Python client."""

from __future__ import annotations

import sys

from benchmarks.parts.process import Cost, run_process

PODS = "CoreV1Api().list_pod_for_all_namespaces()"
DEPLOYMENTS = "AppsV1Api().list_deployment_for_all_namespaces()"


def measure_lists(environment: dict[str, str], *calls: str) -> Cost:
    """Return the cost of a new process that makes these list calls and does nothing with the results."""
    setup = ["from kubernetes import client, config", "config.load_kube_config()"]
    program = "; ".join([*setup, *(f"client.{call}" for call in calls)])
    return run_process([sys.executable, "-c", program], environment).cost


def print_comparison(command: str, cost: Cost, baseline: Cost, goal: Cost, max_ratio: float) -> int:
    """Print a command's cost, the baseline and the goal. Return 1 if the command is too slow or uses too much memory.

    Whether the time goal is met depends on the machine, so the time limit is ``max_ratio`` times the baseline.
    """
    within_limits = cost.seconds <= max_ratio * baseline.seconds and cost.megabytes <= goal.megabytes
    for name, each in (("official client", baseline), (command, cost)):
        print(f"  {name:16} {each.seconds:6.2f} s {each.seconds / baseline.seconds:5.2f} x {each.megabytes:5.0f} MB")
    print(f"  goal {goal.seconds:g} s: {'met' if cost.seconds <= goal.seconds else 'MISSED'}")
    print(f"  limits of {max_ratio:g} x and {goal.megabytes:.0f} MB: {'met' if within_limits else 'EXCEEDED'}")
    return int(not within_limits)
