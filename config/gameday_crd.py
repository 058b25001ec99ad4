"""Generate the GameDay CustomResourceDefinition from the classes that model its spec and status.

`simian rbac` prints it, and `make docs` writes it into the Helm chart.
"""

import inspect
from collections.abc import Sequence
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from msgspec import Meta, Struct, structs

from simian_army.config.gameday_spec import GameDaySpec
from simian_army.config.gameday_status import Status
from simian_army.config.model import REQUIRED, FieldInfo, Section, fields_of
from simian_army.platforms.kubernetes.api.kinds import GAME_DAY

LONGEST_TEXT = 200
"""The default ``maxLength`` for string fields in the spec. It applies to fields that declare no limit."""

FOR_MONKEYS = frozenset({"after", "rest", "manual"})
"""The schedule keys that apply only to monkeys, not to GameDay resources."""

COLUMNS = (
    ("Phase", "string", ".status.phase", 0),
    ("Step", "string", ".status.step", 0),
    ("Result", "string", ".status.result", 0),
    ("Qualifier", "string", ".status.qualifier", 0),
    ("Next", "string", ".status.nextTime", 0),
    ("Age", "date", ".metadata.creationTimestamp", 0),
    ("Day", "string", ".status.day", 1),
    ("Message", "string", ".status.message", 1),
)
"""The columns that `kubectl get` shows for a GameDay, as ``(name, type, JSON path, priority)``.

Columns with priority 1 appear only with ``-o wide``.
"""

TEAM_VERBS = {
    "view": ("get", "list", "watch"),
    "edit": ("get", "list", "watch", "create", "update", "patch", "delete"),
}
"""The RBAC verbs of each role that can be granted to teams. Neither role may write a GameDay's status."""


def definition() -> dict[str, Any]:
    """Return the CustomResourceDefinition for GameDay resources."""
    # with this default, GitOps tools do not consider an object healthy before an agent has seen it
    status = {**_schema(Status), "default": {"observedGeneration": Status().observed_generation}}
    schema = {
        "description": "A Simian Army game day. It injects faults only in its own namespace.",
        "type": "object",
        "required": ["spec"],
        "properties": {"spec": _schema(GameDaySpec), "status": status},
    }
    version = {
        "name": GAME_DAY.version,
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "additionalPrinterColumns": [
            {"name": name, "type": kind, "jsonPath": path} | ({"priority": priority} if priority else {})
            for name, kind, path, priority in COLUMNS
        ],
        "schema": {"openAPIV3Schema": schema},
    }
    names = {"kind": GAME_DAY.name, "plural": GAME_DAY.plural, "singular": GAME_DAY.name.lower()}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{GAME_DAY.plural}.{GAME_DAY.group}"},
        "spec": {"group": GAME_DAY.group, "scope": "Namespaced", "names": names, "versions": [version]},
    }


def team_rules() -> dict[str, list[dict[str, Any]]]:
    """Return the RBAC rules that give the ``view`` and ``edit`` roles access to GameDay resources."""
    about = {"apiGroups": [GAME_DAY.group], "resources": [GAME_DAY.plural]}
    return {role: [{**about, "verbs": list(verbs)}] for role, verbs in TEAM_VERBS.items()}


def _schema(kind: Any) -> dict[str, Any]:
    """Return a type's OpenAPI schema. Values that need parsing, such as durations, are declared as strings."""
    origin = get_origin(kind)
    parts = get_args(kind)
    if origin is Annotated:
        return _annotated_schema(parts[0], parts[1:])
    if origin in (Union, UnionType):
        return _schema(next(part for part in parts if part is not NoneType))
    if origin is Literal:
        return {"type": "string", "enum": list(parts)}
    if origin is tuple:
        return {"type": "array", "items": _schema(parts[0])}
    if origin is dict:
        return {"type": "object", "additionalProperties": _schema(parts[1])}
    return _class_schema(kind)


def _annotated_schema(kind: Any, metadata: Sequence[object]) -> dict[str, Any]:
    """Return the schema of ``Annotated[kind, *metadata]``: that of the type, plus any description and limits."""
    schema = _schema(kind)
    for annotation in metadata:
        schema |= _notes(annotation, {})
    return schema


def _class_schema(kind: Any) -> dict[str, Any]:
    if isinstance(kind, type) and issubclass(kind, Section):
        return _section_schema(kind)
    if isinstance(kind, type) and issubclass(kind, Struct) and kind.__module__ == Status.__module__:
        return _object(kind, {field.encode_name: _schema(field.type) for field in structs.fields(kind)})
    return {"type": {bool: "boolean", int: "integer"}.get(kind, "string")}


def _section_schema(section: type[Section]) -> dict[str, Any]:
    """Return a section's OpenAPI schema, without the keys that only monkeys support."""
    fields = [field for field in fields_of(section).values() if field.alias not in FOR_MONKEYS]
    properties = {}
    for field in fields:
        schema = _schema(field.annotation)
        is_free_text = schema["type"] == "string" and "enum" not in schema
        limit = {"maxLength": LONGEST_TEXT} if is_free_text else {}
        properties[field.alias] = limit | schema | _notes(field, schema)  # a field's own limit wins
    required = [field.alias for field in fields if field.default is REQUIRED]
    return _object(section, properties) | ({"required": required} if required else {})


def _object(kind: type, properties: dict[str, Any]) -> dict[str, Any]:
    return {"description": inspect.getdoc(kind), "type": "object", "properties": properties}


def _notes(declared: object, schema: dict[str, Any]) -> dict[str, Any]:
    """Convert a field's description and limits to OpenAPI keywords.

    The keywords depend on the type in ``schema``. For example, ``max_length`` becomes ``maxItems`` for an array and
    ``maxLength`` for a string.
    """
    if isinstance(declared, Meta):
        return {"description": declared.description}
    if not isinstance(declared, FieldInfo):
        return {}
    length_keyword = "maxItems" if schema.get("type") == "array" else "maxLength"
    notes = {
        "description": declared.description,
        length_keyword: declared.max_length,
        "minLength": declared.min_length,
        "minimum": declared.ge if schema.get("type") == "integer" else None,
    }
    return {key: value for key, value in notes.items() if value}
