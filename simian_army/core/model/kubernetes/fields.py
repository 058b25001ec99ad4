"""Read nested fields of Kubernetes objects and other JSON, which may be missing or have an unexpected type."""

from typing import Any

from simian_army.core.model.entities import Json


def at(obj: Json, path: str) -> Any:
    """Return the value at a dotted path, or None if it is not set."""
    value: Any = obj
    for part in path.split("."):
        if not isinstance(value, dict):
            return None
        value = value.get(part)
    return value


def items_at(obj: Json, path: str) -> list[dict[str, Any]]:
    """Return the objects in a list field; empty if the field is not set."""
    items = at(obj, path)
    return [item for item in items if isinstance(item, dict)] if isinstance(items, list) else []
