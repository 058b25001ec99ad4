"""Apply JSON Patch (RFC 6902) and JSON Merge Patch (RFC 7386) for PATCH requests to the embedded API server."""

from typing import Any

from simian_army.embedded.kube.errors import rejected
from simian_army.embedded.kube.objects import Json, copied


def merge(target: Any, patch: Any) -> Any:
    """Return ``target`` with a merge patch applied: null deletes a key, objects merge, and other values overwrite."""
    if not isinstance(patch, dict):
        return patch
    base = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            base.pop(key, None)
            continue
        base[key] = merge(base.get(key), value)
    return base


def json_patch(target: Json, operations: list[Json]) -> Json:
    """Return ``target`` with all operations of a JSON patch applied, in order.

    Raises:
        ApiError: 422 if an operation cannot be applied or a ``test`` fails.
    """
    document: Any = copied(target)
    for operation in operations:
        try:
            document = _apply(document, operation)
        except (KeyError, IndexError, ValueError, TypeError, AttributeError) as error:
            raise rejected() from error
    if not isinstance(document, dict):
        raise rejected()
    return document


def _apply(document: Any, operation: Json) -> Any:
    kind = operation["op"]
    path = _steps(operation["path"])
    if kind == "test":
        if not _same(_read(document, path, None), operation.get("value")):
            raise ValueError
        return document
    if kind == "add":
        return _add(document, path, operation["value"])
    if kind == "replace":
        _read(document, path)
        return _replace(document, path, operation["value"])
    if kind == "remove":
        return _remove(document, path)
    if kind in ("move", "copy"):
        return _move_or_copy(document, kind, _steps(operation["from"]), path)
    raise ValueError


def _move_or_copy(document: Any, kind: str, source: list[str], path: list[str]) -> Any:
    value = copied(_read(document, source))
    if kind == "move":
        if path[: len(source)] == source and path != source:
            raise ValueError
        document = _remove(document, source)
    return _add(document, path, value)


def _steps(pointer: str) -> list[str]:
    if pointer and not pointer.startswith("/"):
        raise ValueError
    # RFC 6901 requires this order, so that "~01" decodes to "~1" and not to "/".
    return [step.replace("~1", "/").replace("~0", "~") for step in pointer.split("/")[1:]]


_REQUIRED = object()


def _read(document: Any, path: list[str], default: Any = _REQUIRED) -> Any:
    for number, step in enumerate(path):
        if isinstance(document, list):
            document = document[_index(step, len(document) - 1)]
            continue
        if step not in document and default is not _REQUIRED and number == len(path) - 1:
            return default
        document = document[step]
    return document


def _index(step: str, highest: int) -> int:
    if not step.isdecimal() or (len(step) > 1 and step[0] == "0") or int(step) > highest:
        raise IndexError
    return int(step)


def _add(document: Any, path: list[str], value: Any) -> Any:
    if not path:
        return copied(value)
    parent = _read(document, path[:-1])
    if isinstance(parent, list):
        index = len(parent) if path[-1] == "-" else _index(path[-1], len(parent))
        parent.insert(index, copied(value))
        return document
    _an_object(parent)[path[-1]] = copied(value)
    return document


def _replace(document: Any, path: list[str], value: Any) -> Any:
    if not path:
        return copied(value)
    parent = _read(document, path[:-1])
    if isinstance(parent, list):
        parent[_index(path[-1], len(parent) - 1)] = copied(value)
        return document
    _an_object(parent)[path[-1]] = copied(value)
    return document


def _remove(document: Any, path: list[str]) -> Any:
    parent = _read(document, path[:-1])
    if isinstance(parent, list):
        del parent[_index(path[-1], len(parent) - 1)]
        return document
    del _an_object(parent)[path[-1]]
    return document


def _an_object(value: Any) -> Json:
    if not isinstance(value, dict):
        raise TypeError
    return value


def _same(value: Any, other: Any) -> bool:
    # in Python True == 1, in JSON it is not
    if isinstance(value, bool) or isinstance(other, bool):
        return value is other
    if isinstance(value, dict) and isinstance(other, dict):
        return value.keys() == other.keys() and all(_same(value[key], other[key]) for key in value)
    if isinstance(value, list) and isinstance(other, list):
        return len(value) == len(other) and all(map(_same, value, other, strict=True))
    return bool(value == other)
