"""Helpers that read and modify the embedded Kubernetes objects, which are plain JSON dictionaries.

Helpers that modify an object return a copy, so callers can use stored objects without copying them first.
"""

from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from random import Random
from typing import Any

from simian_army.core.model.kubernetes.rules import tolerates

type Json = dict[str, Any]
type Change = Callable[[Json], Json]

ALPHABET = "bcdfghjklmnpqrstvwxz2456789"


def meta(obj: Json) -> Json:
    """Return an object's metadata, or an empty dict if it has none."""
    found: Json = obj.get("metadata") or {}
    return found


def name_of(obj: Json) -> str:
    """Return an object's name."""
    return str(meta(obj).get("name", ""))


def uid_of(obj: Json) -> str:
    """Return an object's UID."""
    return str(meta(obj).get("uid", ""))


def space_of(obj: Json) -> str:
    """Return an object's namespace, or an empty string if the object is cluster-scoped."""
    return str(meta(obj).get("namespace", ""))


def labels_of(obj: Json) -> dict[str, str]:
    """Return an object's labels, or an empty dict if it has none."""
    return meta(obj).get("labels") or {}


def spec_of(obj: Json) -> Json:
    """Return an object's spec, or an empty dict if it has none."""
    found: Json = obj.get("spec") or {}
    return found


def status_of(obj: Json) -> Json:
    """Return an object's status, or an empty dict if it has none."""
    found: Json = obj.get("status") or {}
    return found


def leaving(obj: Json) -> bool:
    """Return True if the object is being deleted."""
    return "deletionTimestamp" in meta(obj)


def controller_of(obj: Json) -> Json | None:
    """Return the owner reference that points to an object's controller, or None if it has no controller."""
    return next((r for r in meta(obj).get("ownerReferences") or () if r.get("controller")), None)


def owned_by(owner: Json) -> Json:
    """Return the owner reference that makes ``owner`` the controller of an object."""
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": name_of(owner),
        "uid": uid_of(owner),
        "controller": True,
        "blockOwnerDeletion": True,
    }


def dig(obj: Json, path: Iterable[str], default: Any = None) -> Any:
    """Return the value at ``path``, or ``default`` if a part of the path is missing."""
    for step in path:
        obj = obj.get(step) if isinstance(obj, dict) else None  # type: ignore[assignment]
    return default if obj is None else obj


def put(obj: Json, path: tuple[str, ...], value: Any) -> Json:
    """Return a copy of an object with ``value`` set at ``path``. Unchanged parts are shared with the original."""
    head = path[0]
    rest = path[1:]
    return {**obj, head: put(obj.get(head) or {}, rest, value) if rest else value}


def drop(obj: Json, path: tuple[str, ...]) -> Json:
    """Return a copy of an object without the value at ``path``."""
    head = path[0]
    rest = path[1:]
    if head not in obj:
        return obj
    if rest:
        return {**obj, head: drop(obj[head] or {}, rest)}
    return {key: value for key, value in obj.items() if key != head}


def copied(value: Any) -> Any:
    """Return a deep copy of a JSON value."""
    if isinstance(value, dict):
        return {key: copied(item) for key, item in value.items()}
    if isinstance(value, list):
        return [copied(item) for item in value]
    return value


def stamp(now: datetime) -> str:
    """Format a time as a Kubernetes timestamp: RFC 3339, in UTC and whole seconds."""
    return now.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def suffix(random: Random, length: int = 5) -> str:
    """Return a random suffix for a generated name. It has no vowels, so it cannot spell a word."""
    return "".join(random.choices(ALPHABET, k=length))


def new_uid(random: Random) -> str:
    """Return a random UID in the form of a version 4 UUID."""
    digits = f"{random.getrandbits(128):032x}"
    return (
        f"{digits[:8]}-{digits[8:12]}-4{digits[13:16]}-{'89ab'[int(digits[16], 16) % 4]}{digits[17:20]}-{digits[20:]}"
    )


def condition(kind: str, now: str, status: str = "True", reason: str = "") -> Json:
    """Build an entry for ``status.conditions``."""
    entry = {"type": kind, "status": status, "lastTransitionTime": now}
    return {**entry, "reason": reason} if reason else entry


def is_true(obj: Json, kind: str) -> bool:
    """Return True if the object has a condition of type ``kind`` whose status is ``"True"``."""
    found = (c for c in status_of(obj).get("conditions") or () if c.get("type") == kind)
    return any(c.get("status") == "True" for c in found)


def ready(pod: Json) -> bool:
    """Return True if the pod is ready and not being deleted."""
    return not leaving(pod) and is_true(pod, "Ready")


def lets_in(node: Json, pod_spec: Json, effects: Sequence[str] = ("NoSchedule", "NoExecute")) -> bool:
    """Return True if a pod with this spec tolerates all of the node's taints that have one of these effects."""
    taints = [taint for taint in spec_of(node).get("taints") or () if taint.get("effect") in effects]
    return all(tolerates(pod_spec.get("tolerations"), taint) for taint in taints)


def finished(pod: Json) -> bool:
    """Return True if the pod has terminated."""
    return status_of(pod).get("phase") in ("Succeeded", "Failed")
