"""Restore a field's ownership in ``metadata.managedFields`` after we have written to it.

Writing a field makes the writer its owner, and restoring the old value does not restore the old owner. The next Helm
release or server-side apply would then conflict with our field manager. To prevent this, we restore the old owner in a
separate write that changes only ``managedFields``. That write does not make us the owner of any field.
"""

import copy
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from simian_army.core.model.entities import Json, Target
from simian_army.core.plugins.ports.kubernetes import KubernetesPort
from simian_army.core.util.errors import Conflict, Gone

OUR_MANAGER = "simian-army"
"""The field manager name that the API server records for our writes: the first part of our user agent."""

TRIES = 10

type Owner = tuple[str, str, str, str]
"""Identifies a ``managedFields`` entry by its manager, operation (Apply or Update), subresource and API version."""

type Path = Sequence[str]
"""The path of a field, such as ``("spec", "replicas")``."""


def owners_of(obj: Json, path: Path) -> tuple[Owner, ...]:
    """Return the field managers that own the field at ``path``, excluding Simian Army.

    The result is empty if the object has no ``managedFields``.
    """
    entries = [entry for entry in _entries(obj) if not _is_ours(entry) and _has_field(entry.get("fieldsV1"), path)]
    return tuple(dict.fromkeys(_owner(entry) for entry in entries))


def restore_owners(port: KubernetesPort, target: Target, path: Path, owners: Sequence[Owner]) -> str:
    """Make ``owners`` the managers of a field again, in place of Simian Army.

    Return an error message, or an empty string on success.

    Raises:
        PlatformError: an API request failed, so the field's managers may or may not have been restored.
    """
    return _replace_entries(port, target, path, lambda obj: _restored_entries(obj, path, owners))


def restore_all_owners(port: KubernetesPort, target: Target, path: Path, earlier: Json) -> str:
    """Restore the previous field managers of the fields under ``path`` that Simian Army now manages.

    The previous managers are read from ``earlier``, an older copy of the object. Fields that have been added since then
    go to the manager that owned the most fields below ``path``. Return an error message, or an empty string on success.

    Raises:
        PlatformError: an API request failed, so it is unknown whether the managers were restored.
    """
    return _replace_entries(port, target, path, lambda obj: _entries_as_before(obj, path, earlier))


def _replace_entries(
    port: KubernetesPort, target: Target, path: Path, restored: Callable[[Json], list[dict[str, Any]] | None]
) -> str:
    for _ in range(TRIES):
        obj = port.get(target)
        entries = None if obj is None else restored(obj)
        if obj is None or entries is None:
            return ""
        # Do not test resourceVersion: during a rollout, status updates change it faster than we can retry. They also
        # change managedFields, but far less often, because its timestamps have a resolution of one second.
        current = obj["metadata"]["managedFields"]
        try:
            port.patch(
                target,
                [
                    {"op": "test", "path": "/metadata/managedFields", "value": current},
                    {"op": "replace", "path": "/metadata/managedFields", "value": entries},
                ],
            )
        except Conflict, Gone:
            continue
        return ""
    return (
        f"{target}: could not restore the field managers of {'.'.join(path)}: all {TRIES} attempts failed with a "
        "conflict; try again"
    )


def _restored_entries(obj: Json, path: Path, owners: Sequence[Owner]) -> list[dict[str, Any]] | None:
    """Return a copy of ``managedFields`` in which ``owners`` own the field at ``path`` instead of Simian Army.

    Return None if Simian Army does not own the field.
    """
    entries = copy.deepcopy(_entries(obj))
    ours = [entry for entry in entries if _is_ours(entry) and _has_field(entry.get("fieldsV1"), path)]
    if not ours:
        return None
    for entry in ours:
        _remove_field(entry["fieldsV1"], path)
    for owner in owners:
        owned = [entry for entry in entries if _owner(entry) == owner and isinstance(entry.get("fieldsV1"), dict)]
        if not owned:  # this was the owner's only field, so its entry was removed when we wrote the field
            owned = [_new_entry(owner, ours[0].get("time"))]
            entries += owned
        _add_field(owned[0]["fieldsV1"], path)
    return [entry for entry in entries if entry not in ours or entry["fieldsV1"]]


def _entries_as_before(obj: Json, path: Path, earlier: Json) -> list[dict[str, Any]] | None:
    """Build a ``managedFields`` list that restores the previous managers of the fields under ``path``.

    Only fields that Simian Army manages are reassigned. Their previous managers are read from ``earlier``, an older
    copy of the object. Return None if there are no such fields, or no previous managers.
    """
    owners = _owners_below(earlier, path)
    most = Counter(owner for found in owners.values() for owner in found).most_common(1)
    entries = copy.deepcopy(_entries(obj))
    ours = next((entry for entry in entries if _is_ours(entry) and _has_field(entry.get("fieldsV1"), path)), None)
    if ours is None or not most:
        return None
    leaves = _owners_below({"metadata": {"managedFields": [ours]}}, path, ours=True)
    _remove_field(ours["fieldsV1"], path)
    by_owner = {_owner(entry): entry for entry in entries if isinstance(entry.get("fieldsV1"), dict)}
    for leaf in leaves:
        for owner in owners.get(leaf, [most[0][0]]):
            fields = by_owner.setdefault(owner, _new_entry(owner, ours.get("time")))["fieldsV1"]
            for key in leaf:
                fields = fields.setdefault(key, {})
    return [entry for entry in by_owner.values() if entry["fieldsV1"]]


def _owners_below(obj: Json, path: Path, *, ours: bool = False) -> dict[tuple[str, ...], list[Owner]]:
    """Map each field under ``path`` to the field managers that own it.

    By default, Simian Army's own field manager is left out. With ``ours=True``, it is the only one included.
    """
    start = tuple(f"f:{key}" for key in path)
    owners = dict[tuple[str, ...], list[Owner]]()
    for entry in _entries(obj):
        for leaf in _leaves(entry.get("fieldsV1")) if _is_ours(entry) is ours else ():
            if leaf[: len(start)] == start:
                owners.setdefault(leaf, []).append(_owner(entry))
    return owners


def _leaves(fields: Any) -> Iterator[tuple[str, ...]]:
    """Yield the path of each leaf field."""
    for key, inner in fields.items() if isinstance(fields, dict) else ():
        if inner:
            yield from ((key, *rest) for rest in _leaves(inner))
        else:
            yield (key,)


def _entries(obj: Json) -> list[dict[str, Any]]:
    entries = obj["metadata"].get("managedFields")
    return [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []


def _owner(entry: Json) -> Owner:
    manager, operation, subresource, version = (
        str(entry.get(key, "")) for key in ("manager", "operation", "subresource", "apiVersion")
    )
    return manager, operation, subresource, version


def _new_entry(owner: Owner, time: Any) -> dict[str, Any]:
    manager, operation, subresource, version = owner
    entry = {
        "manager": manager,
        "operation": operation,
        "apiVersion": version,
        "fieldsType": "FieldsV1",
        "fieldsV1": {},
    }
    return {**entry, **({"subresource": subresource} if subresource else {}), **({"time": time} if time else {})}


def _is_ours(entry: Json) -> bool:
    return _owner(entry)[:3] == (OUR_MANAGER, "Update", "")


def _has_field(fields: Any, path: Path) -> bool:
    for key in path:
        fields = fields.get(f"f:{key}") if isinstance(fields, dict) else None
    return isinstance(fields, dict)


def _remove_field(fields: dict[str, Any], path: Path) -> None:
    """Remove a field, along with any parent fields that are left empty."""
    key = f"f:{path[0]}"
    rest = path[1:]
    if rest:
        _remove_field(fields[key], rest)
    if not rest or set(fields[key]) <= {"."}:
        del fields[key]


def _add_field(fields: dict[str, Any], path: Path) -> None:
    for key in path:
        fields = fields.setdefault(f"f:{key}", {})
