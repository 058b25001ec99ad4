"""The base class and field types with which this package declares event data.

A payload wraps the stored JSON object and decodes each field on access. Decoding the whole object into a msgspec
``Struct`` would be a poor fit, for three reasons:

- Most callers need only one or two fields from each of thousands of rows.
- One invalid value must not make the rest of a row unreadable.
- To match the format of earlier releases, some events must omit a key while others store its default value.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from types import MappingProxyType, NoneType
from typing import Any, Protocol, Self, cast, dataclass_transform

from msgspec import to_builtins

from simian_army.core.model.entities import Json
from simian_army.core.model.namespaced_names import confine, confining_namespace
from simian_army.core.model.reasons import Reason, read_reason, reason_json
from simian_army.core.util.conversion import convert

type Types = tuple[type, ...]

OBJECT: Types = (dict, Mapping)  # dict first: checking an abstract class takes five times as long
ARRAY: Types = (list, tuple)
NO_KEYS: Mapping[str, Any] = MappingProxyType({})

NO_TIME = datetime.fromtimestamp(0, UTC)
"""The default value for timestamp fields in event payloads."""

_MISSING = object()


class HasData(Protocol):
    """Any object with a JSON payload, such as an audit event."""

    @property
    def data(self) -> Json:
        """The payload, as a JSON object with the keys that the ledger stores."""


@dataclass_transform(kw_only_default=True, frozen_default=True)
class Payload:
    """A JSON object with typed fields. ``data`` is the object as it is stored.

    The constructor stores exactly the fields that it is given. If a stored value is missing or has the wrong type,
    reading the field returns its default. A payload that has no keys evaluates to False.
    """

    data: Json
    _is_strict = False

    def __init__(self, **values: Any) -> None:
        data: dict[str, Any] = {}
        for name, value in values.items():
            data.update(getattr(type(self), name).write(value))
        self.data = data

    @classmethod
    def of(cls, event: HasData) -> Self:
        """Return the payload of an event."""
        payload = object.__new__(cls)
        payload.data = event.data
        return payload

    @classmethod
    def from_json(cls, data: Json, *, strict: bool = False) -> Self:
        """Wrap a stored JSON object in a payload, without copying it.

        Normally, a missing or invalid field reads as its default. Set ``strict`` if acting on such a default would be
        unsafe. Reading a field then raises ``KeyError`` if a required key is missing, and ``TypeError`` or
        ``ValueError`` if the value is invalid.
        """
        payload = object.__new__(cls)
        payload.data = data
        payload._is_strict = strict
        return payload

    def without(self, key: str) -> Self:
        """Return a copy that lacks this stored key."""
        return self.from_json({name: value for name, value in self.data.items() if name != key})

    def __or__(self, other: Payload) -> Self:
        return self.from_json({**self.data, **other.data})

    def __bool__(self) -> bool:
        return bool(self.data)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Payload) and self.data == other.data

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.data!r})"


class _Field(property):
    """A property that reads one field from an event's payload.

    ``write`` does the reverse: it converts a value to the entries to store in the payload.
    """

    write: Callable[[Any], Json]


def stored[T](  # noqa: PLR0913 - most callers pass only three arguments
    key: str,
    types: Types,
    default: T,
    *,
    decode: Callable[[Any], T] | None = None,
    encode: Callable[[Any], object] | None = None,
    optional: bool = False,
) -> T:
    """Declare a field that is stored under ``key`` as one of these JSON ``types``.

    An ``optional`` key is not written if its value is empty. None is stored as null, and is never passed to ``encode``
    or ``decode``.
    """

    def read(payload: Payload) -> Any:
        value = payload.data.get(key, _MISSING)
        if isinstance(value, types):
            if decode is None or value is None:
                return value
            try:
                return decode(value)
            except KeyError, TypeError, ValueError:
                if payload._is_strict:  # noqa: SLF001 - part of that class
                    raise
        elif payload._is_strict and not (optional and value in (_MISSING, None)):  # noqa: SLF001 - as above
            raise KeyError(key) if value is _MISSING else TypeError(f"{key} is of type {type(value).__name__}")
        return default

    field = _Field(read)
    field.write = partial(_write, key, encode, optional=optional)
    return cast("T", field)


def _write(key: str, encode: Callable[[Any], object] | None, value: object, *, optional: bool) -> Json:
    if optional and not value:
        return NO_KEYS
    return {key: value if encode is None or value is None else encode(value)}


def text(key: str, *, optional: bool = False) -> str:
    """Declare a string field."""
    return stored(key, (str,), "", optional=optional)


def typed_name(key: str, namespace_key: str) -> str:
    """Declare a field that holds a target's name as a user typed it, and the namespace that confines it, if any."""

    def read(payload: Payload) -> str:
        name, namespace = (payload.data.get(each) for each in (key, namespace_key))
        return confine(name, str(namespace or "")) if isinstance(name, str) else ""

    field = _Field(read)
    field.write = lambda name: {key: str(name), **_write(namespace_key, None, confining_namespace(name), optional=True)}
    return cast("str", field)


def texts(key: str, *, optional: bool = False) -> Sequence[str]:
    """Declare a field that holds a list of strings."""
    default: Sequence[str] = ()
    return stored(key, ARRAY, default, decode=lambda items: tuple(map(str, items)), encode=list, optional=optional)


def flag(key: str, *, default: bool = False, optional: bool = False) -> bool:
    """Declare a boolean field."""
    return stored(key, (int,), default, decode=bool, optional=optional)


def derived_flag(key: str, derive: Callable[[Json], bool]) -> bool:
    """Declare a boolean field that is stored only if true. For a row without it, ``derive`` computes the value."""
    field = _Field(lambda payload: payload.data.get(key) is True or derive(payload.data))
    field.write = partial(_write, key, None, optional=True)
    return cast("bool", field)


def integer(key: str, default: int = 0, *, optional: bool = False) -> int:
    """Declare an integer field."""
    return stored(key, (int,), default, optional=optional)


def seconds(key: str) -> float:
    """Declare a field that holds a duration in seconds."""
    return stored(key, (int, float), 0.0)


def seconds_or_none(key: str) -> float | None:
    """Declare a field that holds a duration in seconds, or None if the duration is unknown."""
    return stored(key, (int, float, NoneType), None)


def time(key: str) -> datetime:
    """Declare a timestamp field, which is stored in ISO 8601 format."""
    return stored(key, (str,), NO_TIME, decode=datetime.fromisoformat, encode=datetime.isoformat)


def json_object(key: str) -> Json:
    """Declare a payload field that holds an arbitrary JSON object, such as a fault's parameters."""
    return stored(key, OBJECT, NO_KEYS, encode=dict)


def json_or_none(key: str) -> Json | None:
    """Declare a field that holds an arbitrary JSON object, or None."""
    return stored(key, (*OBJECT, NoneType), None, encode=dict)


def part[P: "Payload"](key: str, kind: type[P], *, optional: bool = False) -> P:
    """Declare a nested payload. The default is an empty payload, which evaluates to False."""
    return stored(key, OBJECT, kind(), decode=kind.from_json, encode=lambda value: value.data, optional=optional)


def rows[P: "Payload"](key: str, kind: type[P]) -> Sequence[P]:
    """Declare a field that holds a list of nested payloads. Items that are not JSON objects are skipped."""

    def decode(items: Sequence[object]) -> Sequence[P]:
        return [kind.from_json(cast("Json", item)) for item in items if isinstance(item, OBJECT)]

    default: Sequence[P] = ()
    return stored(key, ARRAY, default, decode=decode, encode=lambda items: [item.data for item in items])


def values[T](key: str, kind: Any, default: T) -> T:
    """Declare an optional field that holds a ``Value`` or a tuple of them. ``kind`` is the field's type."""
    return stored(key, (*OBJECT, *ARRAY), default, decode=lambda v: convert(v, kind), encode=to_builtins, optional=True)


def coded(key: str, subject: str = "", *, optional: bool = False) -> Reason:
    """Declare a field that holds a ``Reason``: a message and its machine-readable code.

    Ledger rows from earlier releases have no code, so it is inferred from the message. ``subject`` identifies the type
    of message, which determines the patterns that ``derive_reason`` tries.
    """
    field = _Field(lambda payload: read_reason(payload.data, key, subject))
    field.write = lambda reason: reason_json(key, reason) if reason or not optional else NO_KEYS
    return cast("Reason", field)
