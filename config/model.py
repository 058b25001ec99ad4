"""Base classes for declaring the schema of a YAML file. ``config/reading.py`` validates files against that schema.

The API is modelled on pydantic's. Pydantic itself would add 0.1 s to each command, because it builds a validator for
every key at startup. This module avoids that cost by inspecting only the sections that appear in the file.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, ClassVar, Literal, Self, cast, get_origin

from msgspec import to_builtins

from simian_army.core.util.errors import Mistake
from simian_army.core.util.values import Value, replace

type Found = tuple[str, str, str | None]
"""A validation error, as ``(key path, message, suggestion)``.

If the suggestion is None, an example value for the key is filled in later.
"""

type Vet = Callable[[str, str, Mapping[str, Any], str], object]
"""A function that validates a plug-in's configuration, called as ``vet(kind, name, arguments, platform)``.

The function raises ``LocatedError`` if there are problems. For a monkey plug-in, it returns the monkey instance.
"""

RENAMED_KEYS: Mapping[str, str] = {"leashed": "dry_run", "undertaker": "watchdog"}
"""The former keys whose errors name their successors. Simply deleting one could make a fault real, or hide one."""

ON = "true"
"""An alias for the key ``on``. YAML 1.1 tools such as PyYAML read ``on`` as a boolean and write it back as ``true``."""

REQUIRED: Any = ...
"""A sentinel default value that marks a configuration key as required."""


class LocatedError(ValueError):
    """A validation error that lists every problem found, each with its key path.

    The paths are relative to the value being validated.
    """

    def __init__(self, found: Sequence[Found]) -> None:
        super().__init__("; ".join(message for _, message, _ in found))
        self.found = found

    @staticmethod
    def raise_if_any(problems: Iterable[Found]) -> None:
        """Raise one error that lists all of these problems, unless there are none."""
        if found := list(problems):
            raise LocatedError(found)


class SecretStr:
    """A string that is hidden when displayed."""

    def __init__(self, text: str) -> None:
        self._text = text

    def get_secret_value(self) -> str:
        """Return the underlying string."""
        return self._text

    def __eq__(self, other: object) -> bool:
        return isinstance(other, SecretStr) and self._text == other._text

    def __hash__(self) -> int:
        return hash(self._text)

    def __repr__(self) -> str:
        return "**********" if self._text else ""


class FieldInfo(Value):
    """A configuration key's metadata, such as its default, description and constraints."""

    default: Any = REQUIRED
    alias: str = ""
    description: str = ""
    examples: Sequence[str] = ()
    gt: Any = None
    ge: Any = None
    lt: Any = None
    le: Any = None
    min_length: int = 0
    max_length: int | None = None
    pattern: str = ""
    shown: Callable[[Any], Any] | None = None
    keys: tuple[str, ...] = ()
    """All accepted spellings of this key, starting with the documented one."""
    section: Any = None
    """The section class that declares this key."""
    annotation: Any = None
    """The key's type."""


def Field(*, default: Any = REQUIRED, **more: Any) -> Any:  # noqa: N802 - as in pydantic
    """Declare a configuration key, passing the arguments on to ``FieldInfo``.

    Use ``default={}`` for an optional section: if omitted, the section is parsed as an empty one. ``pattern`` must
    match the entire string. ``shown`` is a function that redacts the value for display.
    """
    return FieldInfo(default, **more)


class BeforeValidator(Value):
    """``Annotated`` metadata that transforms or rejects a raw value before it is converted to the field's type."""

    function: Callable[[Any], Any]


class AfterValidator(Value):
    """``Annotated`` metadata that transforms or rejects a value after conversion to its declared type."""

    function: Callable[[Any], Any]


class ValidationInfo(Value):
    """The context passed to a validator method as its ``info`` argument, as in pydantic.

    ``data`` holds the section's values that have been validated so far. ``check_plugin`` validates a plug-in's
    settings.
    """

    check_plugin: Vet
    data: Mapping[str, Any]


class SectionValidator(Value):
    """A method that was decorated with ``field_validator`` or ``model_validator``.

    ``keys`` names the fields that the method validates. It is ``("",)`` if the method validates the whole section.
    """

    method: Callable[..., Any]
    keys: tuple[str, ...]
    before: bool

    def __call__(self, *arguments: Any) -> Any:
        """Call the validator method, leaving out the last argument, ``info``, if the method does not accept it."""
        return self.method(*arguments[: self.method.__code__.co_argcount])


def field_validator(*keys: str, mode: Literal["before", "after"] = "after") -> Callable[[Any], Any]:
    """Register a class method as the validator for the given attributes.

    The method must return the validated value. ``mode`` determines whether the method runs before or after the value is
    converted to its type.
    """
    return lambda method: SectionValidator(method.__func__, keys, mode == "before")


def model_validator(*, mode: Literal["before", "after"]) -> Callable[[Any], Any]:
    """Return a decorator that registers a validator for a whole section, as in pydantic.

    With ``mode="before"``, decorate a class method, which receives the raw values. With ``mode="after"``, decorate an
    instance method, which runs on the parsed section.
    """
    return lambda method: SectionValidator(getattr(method, "__func__", method), ("",), mode == "before")


class Section:
    """Base class for the sections of a YAML file. Each annotated attribute is a key, and unknown keys are errors."""

    __slots__ = ("__dict__", "model_fields_set", "plugin")
    model_fields_set: frozenset[str]
    """The names of the keys that are set explicitly in the file."""
    plugin: Any
    """The monkey instance that was created during validation, or None if this section does not configure a monkey."""

    def __init__(self, keys_set: frozenset[str]) -> None:
        """Create an empty section for ``config/reading.py`` to fill in. ``keys_set`` are the keys in the file."""
        object.__setattr__(self, "model_fields_set", keys_set)
        object.__setattr__(self, "plugin", None)

    def __setattr__(self, name: str, value: Any) -> None:
        raise AttributeError(f"{type(self).__name__}.{name} cannot be changed")

    @classmethod
    def accepts(cls, name: str) -> bool:
        """Return whether a field may be set. A section can inherit fields that it refuses."""
        del name
        return True

    def as_value[V: Value](self, kind: type[V]) -> V:
        """Convert this section to the struct type ``kind``, matching the struct's fields to settings by name."""
        return kind(**{name: getattr(self, name) for name in kind.__struct_fields__})

    def model_copy(self, update: Mapping[str, Any]) -> Self:
        """Return a copy with some values replaced. The new values are not validated."""
        copy = type(self)(self.model_fields_set)
        vars(copy).update(vars(self), **update)
        return copy

    def model_dump(self) -> dict[str, Any]:
        """Return the values as JSON-compatible data, without secrets."""
        dumped: dict[str, Any] = to_builtins(self, enc_hook=_shown, order="deterministic")
        return dumped

    def given_values(self) -> dict[str, Any]:
        """Return the non-default values as JSON-compatible data, without secrets.

        Because defaults are left out, the result does not change when a new release adds a setting.
        """
        values: dict[str, Any] = to_builtins(self, enc_hook=_without_defaults, order="deterministic")
        return values

    def __eq__(self, other: object) -> bool:
        return type(self) is type(other) and vars(self) == vars(other)

    def __hash__(self) -> int:
        return hash(repr(self))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.model_dump()})"


def _shown(value: Any) -> Any:
    """Convert a value to a type that msgspec supports, leaving out any secrets."""
    if not isinstance(value, Section):
        return str(value)  # a SecretStr becomes asterisks
    fields = fields_of(type(value))
    shown = dict(vars(value))
    for name, field in fields.items():
        if field.shown and shown.get(name):  # `field.shown` is a function that redacts the value
            shown[name] = field.shown(shown[name])
    return shown


def _without_defaults(value: Any) -> Any:
    """Prepare a configuration value for serialisation, keeping only the settings that differ from their defaults.

    Secrets are left out, and so are nested sections that contain only defaults.
    """
    shown = _shown(value)
    if not isinstance(value, Section):
        return shown
    fields = fields_of(type(value))
    settings = {name: _without_defaults(item) if isinstance(item, Section) else item for name, item in shown.items()}
    return {name: item for name, item in settings.items() if item != fields[name].default}


def _once[F: Callable[..., Any]](function: F) -> F:
    """Cache a function's results like ``functools.cache``, but preserve its type signature.

    With plain ``functools.cache``, mypy rejects section classes as unhashable arguments.
    """
    return cast("F", cache(function))


@_once
def fields_of(section: type[Section]) -> dict[str, FieldInfo]:
    """Return a section's field declarations by attribute name, with inherited fields first."""
    hints: dict[str, tuple[type[Section], Any]] = {}
    for owner in reversed(section.__mro__):
        if issubclass(owner, Section) and owner is not Section:
            hints |= {name: (owner, hint) for name, hint in owner.__annotations__.items()}

    fields = dict[str, FieldInfo]()
    for name, (owner, hint) in hints.items():
        if get_origin(hint) is ClassVar:
            continue
        field = _declaration(section, name)
        alias = field.alias or name
        keys = (alias, ON) if alias == "on" else (alias,)  # YAML 1.1 tools rewrite `on` as "true"
        fields[name] = replace(field, alias=alias, keys=keys, section=owner, annotation=hint)
    return fields


def renamed_keys(mistakes: Iterable[Mistake]) -> list[Mistake]:
    """Return the errors that are about one of the ``RENAMED_KEYS``."""
    return [mistake for mistake in mistakes if mistake.path.rpartition(".")[2] in RENAMED_KEYS]


def keys_of(fields: Iterable[FieldInfo]) -> set[str]:
    """Return every accepted spelling of these fields' keys."""
    keys = set[str]()
    for field in fields:
        keys.update(field.keys)
    return keys


def _declaration(section: type[Section], name: str) -> FieldInfo:
    """Return the ``Field`` that declares an attribute, in the section or in its closest base class.

    A plain value, as in ``timeout = 5``, replaces only the field's default.
    """
    values = [vars(owner)[name] for owner in section.__mro__ if name in vars(owner)]  # subclass first
    field = next((value for value in values if isinstance(value, FieldInfo)), FieldInfo())
    has_plain_value = values and values[0] is not field
    if has_plain_value:
        return replace(field, default=values[0])
    return field


def checks_of(section: type[Section], key: str, *, before: bool) -> list[SectionValidator]:
    """Return the validators for the attribute ``key``, or for the whole section if ``key`` is empty.

    If ``before`` is True, return the validators that run before type conversion. Otherwise, return those that run after
    it.
    """
    return [check for check in _all_checks(section) if key in check.keys and check.before is before]


@_once
def _all_checks(section: type[Section]) -> list[SectionValidator]:
    attributes: dict[str, Any] = {}
    for owner in reversed(section.__mro__):  # base classes first, so that a subclass can override a validator
        attributes.update(vars(owner))
    return [attribute for attribute in attributes.values() if isinstance(attribute, SectionValidator)]
