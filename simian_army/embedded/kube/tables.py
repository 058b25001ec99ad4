"""Format the embedded Kubernetes API server's objects as the tables that ``kubectl get`` prints."""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime

from simian_army.embedded.kube.objects import Json, dig, is_true, leaving, meta, name_of, spec_of, status_of
from simian_army.embedded.kube.resources import (
    BUDGET,
    DAEMONSET,
    DEPLOYMENT,
    EVENT,
    NAMESPACE,
    NODE,
    POD,
    REPLICASET,
    SERVICE,
    STATEFULSET,
    Resource,
)

type Cell = Callable[[Json], object]

TABLE = "Table"
WIDE = frozenset({"Node", "Images"})
"""Columns that only ``-o wide`` shows."""

TIMES = frozenset({"Age", "Last Seen"})
"""Columns that show a timestamp as an age."""

UNITS = (("d", 86400), ("h", 3600), ("m", 60))


def table(items: Sequence[Json], resource: Resource, head: Json, now: datetime) -> Json:
    """Return objects as a Kubernetes Table. ``head`` is the table's metadata.

    The columns depend on the resource kind. If none are defined for the kind, the table shows only name and age.
    """
    columns = COLUMNS.get(resource.id) or _named({})
    definitions = [
        {"name": name, "type": "string", "format": "name" if name == "Name" else "", "priority": int(name in WIDE)}
        for name in columns
    ]
    rows = [
        {
            "cells": [_age(cell(item), now) if name in TIMES else str(cell(item)) for name, cell in columns.items()],
            "object": item,  # kubectl reads the namespace, the labels and the sort field from it
        }
        for item in items
    ]
    about = {"kind": TABLE, "apiVersion": "meta.k8s.io/v1", "metadata": head}
    return {**about, "columnDefinitions": definitions, "rows": rows}


def _age(moment: object, now: datetime) -> str:
    try:
        seconds = max(int((now - datetime.fromisoformat(str(moment))).total_seconds()), 0)
    except ValueError, TypeError:  # Event timestamps come from clients, and may be invalid
        return "<unknown>"
    return next((f"{seconds // size}{unit}" for unit, size in UNITS if seconds >= 2 * size), f"{seconds}s")


def _named(columns: Mapping[str, Cell]) -> Mapping[str, Cell]:
    """Return these columns with the Name and Age columns added."""
    narrow = {name: cell for name, cell in columns.items() if name not in WIDE}
    return {"Name": name_of, **narrow, "Age": _field("metadata.creationTimestamp"), **columns}


def _field(path: str, default: object = "<none>") -> Cell:
    return lambda obj: dig(obj, path.split("."), default)


def _ready_replicas(workload: Json) -> str:
    return f"{status_of(workload).get('readyReplicas', 0)}/{spec_of(workload).get('replicas', 1)}"


def _images(workload: Json) -> str:
    containers = dig(workload, ("spec", "template", "spec", "containers"), ())
    return ",".join(str(container.get("image", "")) for container in containers)


def _ready_containers(pod: Json) -> str:
    count = sum(bool(container.get("ready")) for container in status_of(pod).get("containerStatuses") or ())
    return f"{count}/{len(spec_of(pod).get('containers') or ())}"


def _restarts(pod: Json) -> int:
    return sum(container.get("restartCount", 0) for container in status_of(pod).get("containerStatuses") or ())


def _node_status(node: Json) -> str:
    status = "Ready" if is_true(node, "Ready") else "NotReady"
    return f"{status},SchedulingDisabled" if spec_of(node).get("unschedulable") else status


def _ports(service: Json) -> str:
    return ",".join(f"{port.get('port')}/{port.get('protocol', 'TCP')}" for port in spec_of(service).get("ports") or ())


def _involved(event: Json) -> str:
    return f"{dig(event, ('involvedObject', 'kind'), '')}".lower() + f"/{dig(event, ('involvedObject', 'name'), '')}"


COLUMNS: Mapping[str, Mapping[str, Cell]] = {
    POD.id: _named(
        {
            "Ready": _ready_containers,
            "Status": lambda pod: "Terminating" if leaving(pod) else status_of(pod).get("phase", ""),
            "Restarts": _restarts,
            "Node": _field("spec.nodeName"),
        }
    ),
    NODE.id: _named({"Status": _node_status}),
    NAMESPACE.id: _named({"Status": _field("status.phase")}),
    SERVICE.id: _named({"Type": _field("spec.type", "ClusterIP"), "Port(s)": _ports}),
    DEPLOYMENT.id: _named(
        {
            "Ready": _ready_replicas,
            "Up-to-date": _field("status.updatedReplicas", 0),
            "Available": _field("status.availableReplicas", 0),
            "Images": _images,
        }
    ),
    STATEFULSET.id: _named({"Ready": _ready_replicas, "Images": _images}),
    REPLICASET.id: _named(
        {
            "Desired": _field("spec.replicas", 1),
            "Current": _field("status.replicas", 0),
            "Ready": _field("status.readyReplicas", 0),
        }
    ),
    DAEMONSET.id: _named(
        {
            "Desired": _field("status.desiredNumberScheduled", 0),
            "Current": _field("status.currentNumberScheduled", 0),
            "Ready": _field("status.numberReady", 0),
        }
    ),
    BUDGET.id: _named(
        {
            "Min Available": _field("spec.minAvailable", "N/A"),
            "Max Unavailable": _field("spec.maxUnavailable", "N/A"),
            "Allowed Disruptions": _field("status.disruptionsAllowed", 0),
        }
    ),
    EVENT.id: {
        "Last Seen": lambda event: event.get("lastTimestamp") or meta(event)["creationTimestamp"],
        "Type": _field("type", ""),
        "Reason": _field("reason", ""),
        "Object": _involved,
        "Message": _field("message", ""),
    },
}
"""The table columns for each resource type, in display order."""
