"""Compare snapshots of a test platform field by field, and report what a revert failed to restore."""

import json
from collections.abc import Mapping
from typing import Any

from simian_army.core.model.entities import Json

type Path = tuple[str, ...]
"""The keys that lead to a field, starting with the object's name: ``("node n1", "spec", "unschedulable")``."""

FOREIGN_VALUE = "theirs00"
"""The value that a simulated third party writes. It is a valid name, image, label, hostname and base64 string."""

_NAME_KEYS = ("name", "key", "ProcessName")
_JSON_TYPES = "a dict that uses only JSON types: dict, list, str, int, float, bool, None (no tuple, set, date or NaN)"


def changed_paths(old: Json, new: Json) -> list[Path]:
    """Return the sorted paths at which two snapshots differ. An empty mapping and None count as absent."""
    old_fields = _present_fields(old)
    new_fields = _present_fields(new)
    return sorted(path for path in {*old_fields, *new_fields} if old_fields.get(path) != new_fields.get(path))


def revert_errors(before: Json, injected: Json, changed: Json, after: Json) -> list[str]:
    """Describe each field that has the wrong value after a revert.

    The arguments are snapshots in chronological order: before the fault, after the injection, after another writer made
    changes, and after the revert. A field that the other writer changed must keep its new value; every other field must
    have its original value.
    """
    old, held, foreign, now = map(_present_fields, (before, injected, changed, after))
    errors = []
    for path in sorted({*old, *held, *foreign, *now}):
        expected = old.get(path) if foreign.get(path) == held.get(path) else foreign.get(path)
        if now.get(path) != expected:
            errors.append(f"{path_text(path)} is {now.get(path)!r}, not {expected!r}")
    return errors


def path_text(path: Path) -> str:
    """Format the path to an object's field, for example ``node n1: spec.unschedulable``."""
    return f"{path[0]}: {'.'.join(path[1:]) or 'the whole object'}" if path else "everything"


def fields_of(value: Any, path: Path = ()) -> dict[Path, Any]:
    """Flatten ``value`` into its leaf fields, keyed by path. List items are keyed by name, or else by position."""
    if isinstance(value, list | tuple) and value and all(_item_name(item) for item in value):
        value = {_item_name(item): item for item in value}
    if isinstance(value, list | tuple) and value and all(isinstance(item, Mapping) for item in value):
        value = {str(position): item for position, item in enumerate(value)}
    if not isinstance(value, Mapping) or not value:
        return {path: value}
    return {
        field_path: field
        for key, child in value.items()
        for field_path, field in fields_of(child, (*path, str(key))).items()
    }


def _present_fields(snapshot: Json) -> dict[Path, Any]:
    return {path: value for path, value in fields_of(snapshot).items() if value not in ({}, None)}


def _item_name(item: Any) -> str:
    if not isinstance(item, Mapping):
        return ""
    return next((str(item[key]) for key in _NAME_KEYS if isinstance(item.get(key), str)), "")


def change_again(before: Any, now: Any) -> Any:
    """Simulate another writer who overwrites every field that changed between the snapshots ``before`` and ``now``.

    Return a copy of ``now`` in which each of those fields has a third value. A boolean has no third value, so it is
    reset to its value in ``before``.
    """
    if before == now:
        return now
    if isinstance(now, dict) and isinstance(before, dict | None):
        return {key: change_again((before or {}).get(key), now.get(key)) for key in {**(before or {}), **now}}
    if isinstance(now, list) and isinstance(before, list | None):
        return _change_list_again(before or [], now)
    example = before if now is None else now
    if isinstance(example, bool):
        return before if before is not None else not now
    if isinstance(example, int):
        return max(number for number in (before, now) if number is not None) + 1
    return FOREIGN_VALUE


def _change_list_again(before: list[Any], now: list[Any]) -> list[Any]:
    if len(before) == len(now):
        return [change_again(old_item, item) for old_item, item in zip(before, now, strict=True)]
    return [*before, *(_foreign_item(item) for item in now if item not in before)]


def _foreign_item(item: Any) -> Any:
    """Return a copy of the list item with a different name."""
    if not isinstance(item, dict):
        return FOREIGN_VALUE
    return {key: FOREIGN_VALUE if key in ("name", "key") else value for key, value in item.items()}


def json_error(name: str, value: object) -> str:
    """Check that ``value`` is a JSON object that is unchanged after being serialised and parsed again.

    Return an error message, or an empty string if the check passes.
    """
    if _reads_back(value):
        return ""
    return f"{name} {value!r} does not survive a JSON round trip; it must be {_JSON_TYPES}"


def _reads_back(value: object) -> bool:
    try:
        return isinstance(value, Mapping) and _equal(json.loads(json.dumps(dict(value), allow_nan=False)), value)
    except TypeError, ValueError:
        return False


def _equal(read: Any, written: Any) -> bool:
    """Return True if both the types and the values match.

    Comparing only the values is not enough, because ``1 == 1.0 == True`` in Python.
    """
    if isinstance(written, Mapping):
        same_keys = isinstance(read, dict) and set(read) == set(written)
        return same_keys and all(_equal(read[key], written[key]) for key in written)
    if isinstance(written, list):
        return isinstance(read, list) and len(read) == len(written) and all(map(_equal, read, written, strict=True))
    return type(read) is type(written) and bool(read == written)
