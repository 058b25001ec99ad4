"""Identify the workloads in a summary."""

from typing import NamedTuple


class Workload(NamedTuple):
    """A top-level object in a namespace, such as a Deployment, a Service, or a pod without an owner."""

    namespace: str
    name: str
    kind: str


def workload_of(name: str) -> Workload | None:
    """Return the workload for a name such as ``shop/Deployment/web`` or ``pod shop/debug``.

    Return None for anything outside a namespace, such as a node or an AWS resource.
    """
    group = name.removeprefix("pod ").replace("/", "/Pod/", 1) if name.startswith("pod ") else name
    match group.split("/"):
        case [namespace, kind, name] if namespace:
            return Workload(namespace, name, kind)
    return None
