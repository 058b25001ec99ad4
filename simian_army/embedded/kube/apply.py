"""Server-side apply for ConfigMaps, which need no schema because all their fields are scalars or maps of strings."""

from collections.abc import Collection, Iterable
from typing import Any

from simian_army.embedded.kube.errors import ApiError
from simian_army.embedded.kube.objects import Json, dig, drop, meta, put

type Path = tuple[str, ...]

APPLICABLE = "configmaps"
"""The only resource that can be applied."""

_MAPS: tuple[Path, ...] = (("data",), ("binaryData",), ("metadata", "labels"), ("metadata", "annotations"))
_IMMUTABLE: Path = ("immutable",)
_MANAGED_FIELDS: Path = ("metadata", "managedFields")

_UNTRACKED = "before-first-apply"
"""The manager of the fields that no apply has set. A real server uses this name if it does not know the writer."""


def apply_to(old: Json, applied: Json, manager: str, now: str, *, force: bool) -> Json:
    """Return ``old`` with the applied fields, and without those that only ``manager`` owned and no longer applies.

    Raises:
        ApiError: 409 if another manager owns a field with a different value, unless ``force`` is set.
    """
    wanted = _fields(applied)
    changed = {path for path, value in wanted.items() if dig(old, path) != value}
    entries = _entries(old, now)
    previous = [entry for entry in entries if (entry["manager"], entry["operation"]) == (manager, "Apply")]
    others = [entry for entry in entries if entry not in previous]
    conflicts = changed & _owned(others, old)
    if conflicts and not force:
        names = ", ".join("." + ".".join(path) for path in sorted(conflicts))
        raise ApiError(409, "Conflict", f"Apply failed with {len(conflicts)} conflicts: {names}", {})
    if not changed and _owned(previous, old) == wanted.keys():
        return old

    new = old
    for path in _owned(previous, old) - _owned(others, old) - wanted.keys():
        new = drop(new, path)
    for path, value in wanted.items():
        new = put(new, path, value)
    for path in _MAPS:
        if dig(new, path) == {}:
            new = drop(new, path)
    ours = {**_entry(manager, "Apply", now), "fieldsV1": _field_set(wanted)}
    return put(new, _MANAGED_FIELDS, [ours, *_release(others, changed, old)])


def release_changed_fields(old: Json, new: Json) -> Json:
    """Return ``new``, in which no manager owns the fields that a write other than an apply has changed."""
    entries = meta(old).get("managedFields")
    sets_managers = meta(new).get("managedFields") not in (None, entries)
    if not entries or sets_managers:
        return new
    changed = {path for path, value in _fields(old).items() if dig(new, path) != value}
    return put(new, _MANAGED_FIELDS, _release(entries, changed, old) if changed else entries)


def _fields(obj: Json) -> dict[Path, Any]:
    """Return the value of each field that a manager can own."""
    fields: dict[Path, Any] = {_IMMUTABLE: obj["immutable"]} if "immutable" in obj else {}
    for path in _MAPS:
        fields |= {(*path, key): value for key, value in (dig(obj, path) or {}).items()}
    return fields


def _entries(obj: Json, now: str) -> list[Json]:
    """Return the object's ``managedFields``, with an additional entry for the fields that have no manager."""
    entries = list(meta(obj).get("managedFields") or ())
    if unowned := _fields(obj).keys() - _owned(entries, obj):
        entries.append({**_entry(_UNTRACKED, "Update", now), "fieldsV1": _field_set(unowned)})
    return entries


def _entry(manager: str, operation: str, now: str) -> Json:
    return {"manager": manager, "operation": operation, "apiVersion": "v1", "time": now, "fieldsType": "FieldsV1"}


def _owned(entries: Iterable[Json], obj: Json) -> set[Path]:
    """Return the fields of ``obj`` that any of these managers owns."""
    owned = set[Path]()
    for entry in entries:
        owned.update(path for path in _fields(obj) if dig(entry, ("fieldsV1", *_keys(path))) is not None)
    return owned


def _release(entries: Iterable[Json], paths: Collection[Path], obj: Json) -> list[Json]:
    """Return the entries without these fields. A manager that has no fields left is removed."""
    remaining = []
    for entry in entries:
        owned = _owned([entry], obj).difference(paths)
        if owned:
            remaining.append({**entry, "fieldsV1": _field_set(owned)})
    return remaining


def _field_set(paths: Iterable[Path]) -> Json:
    field_set: Json = {}
    for path in sorted(paths):
        field_set = put(field_set, _keys(path), {})
    return field_set


def _keys(path: Path) -> Path:
    return tuple(f"f:{step}" for step in path)
