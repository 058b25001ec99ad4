"""Describe a section's keys, defaults and allowed values as JSON Schema, so that tests can compare releases."""

from collections.abc import Mapping
from datetime import timedelta
from enum import Enum
from typing import Any, Literal, get_args, get_origin

from msgspec import json

from simian_army.config.model import REQUIRED, FieldInfo, SecretStr, Section, fields_of
from simian_army.core.util.conversion import decode


def schema_of(section: type[Section]) -> dict[str, Any]:
    """Return the schema of a section, with those of the sections in it."""
    fields = fields_of(section).values()
    return {
        "properties": {key: _key(field) for field in fields for key in field.keys},
        "required": [field.alias for field in fields if field.default is REQUIRED],
    }


def _key(field: FieldInfo) -> dict[str, Any]:
    default = {} if field.default is REQUIRED else {"default": _default(field.default)}
    return _type(field.annotation) | default


def _type(kind: Any) -> dict[str, Any]:
    origin = get_origin(kind)
    parts = get_args(kind)
    if isinstance(kind, type) and issubclass(kind, Section):
        return schema_of(kind)
    if isinstance(kind, type) and issubclass(kind, Enum):
        return {"enum": [word.value for word in kind]}
    if origin is Literal:
        return {"enum": list(parts)}
    if origin is tuple:
        return {"items": _type(parts[0])}
    if origin is Mapping:
        return {"additionalProperties": _type(parts[1])}
    return {"anyOf": [_type(part) for part in parts]}


def _default(value: Any) -> Any:
    if not isinstance(value, timedelta):
        return decode(json.encode(value, enc_hook=_text), Any)
    minutes, seconds = divmod(int(value.total_seconds()), 60)
    hours, minutes = divmod(minutes, 60)
    return "PT" + ("".join(f"{n}{unit}" for n, unit in ((hours, "H"), (minutes, "M"), (seconds, "S")) if n) or "0S")


def _text(value: object) -> str:
    return value.get_secret_value() if isinstance(value, SecretStr) else str(value)
