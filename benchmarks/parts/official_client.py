"""A baseline for commands that read a large cluster: list the same objects with the official Python client."""

import sys

from benchmarks.parts.process import Cost, run_process

PODS = "CoreV1Api().list_pod_for_all_namespaces()"


def measure_lists(environment: dict[str, str], *calls: str) -> Cost:
    """Return the cost of a new process that makes these list calls and does nothing with the results."""
    setup = ["from kubernetes import client, config", "config.load_kube_config()"]
    program = "; ".join([*setup, *(f"client.{call}" for call in calls)])
    return run_process([sys.executable, "-c", program], environment).cost
