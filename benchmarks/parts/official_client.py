"""A baseline for commands that read a large cluster: list the same objects with the official Python client."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from benchmarks.parts.process import Cost, run_process, summarise

PODS = "CoreV1Api().list_pod_for_all_namespaces()"
DEPLOYMENTS = "AppsV1Api().list_deployment_for_all_namespaces()"


def measure_lists(environment: dict[str, str], *calls: str) -> Cost:
    """Return the cost of a new process that makes these list calls and does nothing with the results."""
    setup = ["from kubernetes import client, config", "config.load_kube_config()"]
    program = "; ".join([*setup, *(f"client.{call}" for call in calls)])
    return run_process([sys.executable, "-c", program], environment).cost


def compare_with_lists(
    command: Sequence[str], environment: dict[str, str], rounds: int, *calls: str
) -> tuple[Cost, Cost]:
    """Print and return the median cost of a ``simian`` command, and that of these list calls.

    The two run alternately, so that a busy machine slows both.
    """
    run_process(command, environment)  # warm up the caches
    pairs = [(run_process(command, environment).cost, measure_lists(environment, *calls)) for _ in range(rounds)]
    cost = summarise([ours for ours, _ in pairs])
    baseline = summarise([theirs for _, theirs in pairs])
    for name, each in (("official client", baseline), ("simian", cost)):
        print(f"  {name:16} {each.seconds:6.2f} s {each.cpu_seconds:6.2f} s of CPU {each.megabytes:5.0f} MB")
    return cost, baseline
