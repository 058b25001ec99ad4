"""Translate the keys, guard names and states that earlier releases stored."""

from collections.abc import Mapping
from typing import Any

from simian_army.core.model.entities import Json

type Names = Mapping[str, str]
"""A mapping from stored names to current ones."""

GUARDS: Names = {
    "behind": "webhooks",
    "leash": "dry-run",
    "line": "recovery",
    "look": "probes",
    "shared": "blast-radius",
}

STATES: Names = {"hit": "injected"}
"""The results of game day steps."""

EXPECTATIONS: Names = {"hit": "injected", "refused": "denied"}
"""The values of a game day step's ``expect``. The ledger and JSON output still use ``refused``."""

EVENT_DATA: Names = {
    "born": "created",
    "candidates": "found",
    "drawn": "denied",
    "kind": "fault",
    "spared": "not_eligible",
    "strikes": "target_kind",
    "verdicts": "guards",
}
"""The keys of event data, which are still stored under their first names."""

_OLDER_GUARDS = frozenset(GUARDS)


def with_todays_keys(data: Json) -> Json:
    """Return an event's data with the keys that ``--json`` output uses."""
    renamed = {key: name for key, name in EVENT_DATA.items() if name not in data}
    return {renamed.get(key, key): _rename_keys(value) if key in renamed else value for key, value in data.items()}


def with_todays_guards(data: Json) -> Json:
    """Return an event's data, updating any old guard names in its decisions and run summary.

    Malformed data is returned unchanged, because a revert still needs the fields that are readable.
    """
    if _KEYS_WITH_GUARDS.isdisjoint(data):
        return data
    try:
        return _rename_guards(data)
    except AttributeError, KeyError, TypeError:
        return data


_KEYS_WITH_GUARDS = frozenset({"verdicts", "spared", "refused", "changes", "drawn"})


def _rename_guards(data: Json) -> Json:
    changed: dict[str, Any] = {}
    for key in ("verdicts", "spared"):
        if key in data and not _OLDER_GUARDS.isdisjoint([row["guard"] for row in data[key]]):
            changed[key] = [{**row, "guard": GUARDS.get(row["guard"], row["guard"])} for row in data[key]]
    for key in ("refused", "changes"):
        if isinstance(data.get(key), dict):
            changed[key] = {GUARDS.get(guard, guard): value for guard, value in data[key].items()}
    if data.get("drawn"):
        changed["drawn"] = [_rename_guards(fault) for fault in data["drawn"]]
    return {**data, **changed} if changed else data


def _rename_keys(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {EVENT_DATA.get(key, key): _rename_keys(inner) for key, inner in value.items()}
    return [_rename_keys(inner) for inner in value] if isinstance(value, list | tuple) else value
