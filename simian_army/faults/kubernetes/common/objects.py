"""Read a fault's target, and get or set individual fields in its JSON."""

from collections.abc import Iterator, Sequence
from typing import Any

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Json
from simian_army.core.plugins.ports.kubernetes import KubernetesPort
from simian_army.core.util.errors import NotYet, Refused


def read_target(port: KubernetesPort, fault: Fault) -> dict[str, Any]:
    """Return the current state of the target.

    Raises:
        Refused: the target no longer exists.
    """
    obj = port.get(fault.target)
    if obj is None:
        raise Refused(f"{fault.target} is gone")
    return obj


def read_unmarked(port: KubernetesPort, fault: Fault) -> dict[str, Any]:
    """Return the current state of the target, after checking that it has no active fault.

    Raises:
        Refused: the target no longer exists, or another fault is active on it.
    """
    obj = read_target(port, fault)
    expect_unmarked(str(fault.target), obj)
    return obj


def expect_unmarked(name: str, obj: Json) -> None:
    """Check that an object has no active fault. ``name`` identifies the object in messages.

    Raises:
        Refused: the object has a fault's label or annotation.
    """
    if marks.is_marked(obj):
        raise NotYet(f"{name}: another fault is already active: {marks.describe_mark_on(obj)}")


def read_pod(port: KubernetesPort, fault: Fault) -> dict[str, Any]:
    """Return the current state of the target pod.

    Raises:
        Refused: the pod no longer exists or is being deleted.
    """
    pod = port.get(fault.target)
    if pod is None or is_terminating(pod):
        raise Refused(f"{fault.target} no longer exists or is being deleted")
    return pod


def is_terminating(obj: Json) -> bool:
    """Return whether an object is being deleted."""
    return bool(value_at(obj, ("metadata", "deletionTimestamp")))


def value_at(obj: Json, path: Sequence[str]) -> Any:
    """Return the value of a field, or None if it is not set. An example ``path`` is ``("spec", "replicas")``."""
    value: Any = obj
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def items_at(obj: Json, path: Sequence[str]) -> list[dict[str, Any]]:
    """Return the objects in a list field, such as ``spec.containers``; empty if it is not set."""
    items = value_at(obj, path)
    return [item for item in items if isinstance(item, dict)] if isinstance(items, list) else []


def paths_to(obj: Json, path: str) -> Iterator[tuple[dict[str, Any], ...]]:
    """Find the nested objects at ``path``, and yield each one together with its ancestors.

    For example, ``spec.rules[].backendRefs[]`` yields ``(obj, spec, rule, backend_ref)`` for every backend of every
    rule.
    """
    found: list[tuple[dict[str, Any], ...]] = [(dict(obj),)]
    for step in path.split("."):
        name = step.removesuffix("[]")
        inner = [(above, items_at(above[-1], (name,)) if name != step else [above[-1].get(name)]) for above in found]
        found = [(*above, value) for above, values in inner for value in values if isinstance(value, dict)]
    yield from found


def set_value(obj: Json, path: Sequence[str], value: Any) -> list[Json]:
    """Return the JSON Patch operations that set a field to ``value``, or remove the field if ``value`` is None."""
    if value is None:
        return [] if value_at(obj, path) is None else [{"op": "remove", "path": pointer(path)}]
    parents = [path[:depth] for depth in range(1, len(path))]
    missing = [
        {"op": "add", "path": pointer(parent), "value": {}} for parent in parents if value_at(obj, parent) is None
    ]
    return [*missing, {"op": "add", "path": pointer(path), "value": value}]


def pointer(path: Sequence[str]) -> str:
    """Return a path as a JSON pointer (RFC 6901)."""
    return "".join("/" + key.replace("~", "~0").replace("/", "~1") for key in path)
