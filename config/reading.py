"""Validate the values in a YAML file against a ``Section`` subclass, collecting all errors."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from enum import Enum
from math import isfinite
from operator import ge, gt, le, lt
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from simian_army.config.model import (
    RENAMED_KEYS,
    REQUIRED,
    AfterValidator,
    BeforeValidator,
    FieldInfo,
    Found,
    LocatedError,
    SecretStr,
    Section,
    ValidationInfo,
    Vet,
    checks_of,
    fields_of,
    keys_of,
)
from simian_army.core.util.text import closest, counted, span, suggest, suggest_or_list

# The accepted spellings of ``true`` and ``false``. Words are case-insensitive.
TRUE = (1, "1", "on", "t", "true", "y", "yes")
FALSE = (0, "0", "off", "f", "false", "n", "no")


class WrongValue(LocatedError):
    """A setting's value has the wrong type or size. The setting's help text is appended to the message."""

    def __init__(self, message: str) -> None:
        super().__init__([("", message, None)])


def allow_any_plugin(*_use: object) -> None:
    """Accept any plug-in. Pass this function as ``vet`` to read a file without requiring its plug-ins."""


def read_section[S: Section](kind: type[S], values: object, vet: Vet = allow_any_plugin) -> S:
    """Validate parsed YAML against the section class ``kind``, and return an instance of that class.

    ``vet`` is called to check each plug-in that the section configures.

    Raises:
        LocatedError: the values are invalid. The exception lists every error.
    """
    for check in checks_of(kind, "", before=True):
        values = check(kind, values)
    if not isinstance(values, Mapping):
        raise WrongValue("must be a mapping of keys to values")
    fields_set = [name for name, field in fields_of(kind).items() if not values.keys().isdisjoint(field.keys)]
    section = kind(frozenset(fields_set))
    vars(section).update(_read_keys(kind, values, vet))
    for check in checks_of(kind, "", before=False):
        section = check(section, ValidationInfo(vet, vars(section)))
    return section


def _read_keys(kind: type[Section], values: Mapping[str, Any], vet: Vet) -> dict[str, Any]:
    """Return each key's validated value, or its default, by attribute name."""
    unknown = _unknown_keys(values, kind)
    intended_keys = {meant for meant, _ in unknown.values()}  # what the unknown keys probably stand for
    validated = dict[str, Any]()
    mistakes = list[Found]()
    for name, field in fields_of(kind).items():
        spellings = [key for key in field.keys if key in values]  # `on` has two spellings
        key = spellings[0] if spellings else field.alias
        is_optional_section = field.default == {}  # if omitted, it is read as an empty section
        try:
            if spellings or is_optional_section:
                _refuse_contradiction([(spelling, values[spelling]) for spelling in spellings])
                validated[name] = _read_key(kind, name, values.get(key, {}), ValidationInfo(vet, validated))
            elif field.default is not REQUIRED:
                validated[name] = field.default
            elif key not in intended_keys:  # otherwise it is reported once, as an unknown key
                mistakes.append((key, "is missing", _example(field)))
        except ValueError as error:
            mistakes += [_explain(mistake, field) for mistake in _below(key, error)]

    mistakes += [(key, "unknown key", hint) for key, (_, hint) in unknown.items()]
    LocatedError.raise_if_any(mistakes)
    return validated


def _explain(mistake: Found, field: FieldInfo) -> Found:
    """Add the key's description and an example to a ``WrongValue`` error."""
    path, message, hint = mistake
    if hint is not None:
        return mistake
    meaning = field.description.partition(". ")[0].rstrip(".")
    return path, f"{message} ({meaning})" if meaning else message, _example(field)


def _example(field: FieldInfo) -> str:
    return f"for example, set `{field.alias}: {field.examples[0]}`" if field.examples else ""


def _unknown_keys(values: Mapping[str, Any], kind: type[Section]) -> dict[str, tuple[str, str]]:
    """Map each unknown key to the key that the user probably meant, and a hint for the error message.

    The guessed key is an empty string if there is no good match.
    """
    fields = fields_of(kind)
    known = keys_of(fields.values())
    unknown = [key for key in values if key not in known]
    return {key: _meant(key, [fields[name] for name in fields if kind.accepts(name)]) for key in unknown}


def _meant(key: str, fields: Collection[FieldInfo]) -> tuple[str, str]:
    """Guess what the user meant by an unknown key, and return (intended key, suggestion).

    The key may be misspelled, or it may belong in a nested section. The intended key is empty if there is no good
    guess.
    """
    names = [field.alias for field in fields]
    if (successor := RENAMED_KEYS.get(key, "")) in names:
        return successor, f"rename it to {successor}, and keep its value"

    # Does the key belong in a nested section?
    for field in fields:
        for section in _sections_in(field.annotation):
            if any(key in inner.keys for inner in fields_of(section).values()):
                return f"{field.alias}.{key}", f"did you mean {field.alias}.{key}?"

    key = key.lower()
    has_plugin_parameters = "with" in names
    if has_plugin_parameters and not suggest(key, names):
        return "", f"plug-in parameters belong under `with`; {suggest_or_list(key, names)}"

    return closest(key, names), suggest_or_list(key, names)


def _sections_in(kind: Any) -> Iterator[type[Section]]:
    if isinstance(kind, type) and issubclass(kind, Section):
        yield kind
    for inner in get_args(kind):
        yield from _sections_in(inner)


def _refuse_contradiction(entries: Sequence[tuple[str, Any]]) -> None:
    """Raise ``ValueError`` if the file sets both a key and its alias, and the two values differ."""
    for alias, other in entries[1:]:
        name, value = entries[0]
        if other != value:
            raise ValueError(f"this key and its alias {alias} have different values: keep {name}, and remove {alias}")


def _read_key(kind: type[Section], name: str, value: Any, info: ValidationInfo) -> Any:
    field = fields_of(kind)[name]
    for check in checks_of(kind, name, before=True):
        value = check(kind, value, info)
    if value is None and not _allows_null(field.annotation):
        raise WrongValue("is empty" if field.default is REQUIRED else "is empty: set a value, or remove the key")
    value = _read_as(field.annotation, value, info.check_plugin)
    _check_limits(value, field)
    for check in checks_of(kind, name, before=False):
        value = check(kind, value, info)
    return value


def _allows_null(kind: Any) -> bool:
    return kind is NoneType or any(map(_allows_null, get_args(kind)))


def _read_as(kind: Any, value: Any, vet: Vet) -> Any:
    """Convert a raw configuration value to its field's declared type, ``kind``."""
    generic = GENERIC.get(get_origin(kind))
    if generic:
        return generic(get_args(kind), value, vet)
    if kind in SIMPLE:
        return SIMPLE[kind](value)
    if isinstance(kind, type) and issubclass(kind, Section):
        return value if isinstance(value, kind) else read_section(kind, value, vet)
    if isinstance(kind, type) and issubclass(kind, Enum):
        return _choose({word.value: word for word in kind}, value)
    if kind is not Any and not isinstance(value, get_origin(kind) or kind):
        raise TypeError(f"a key of type {kind} needs a BeforeValidator to parse it")
    return value


def _read_annotated(parts: Sequence[Any], value: Any, vet: Vet) -> Any:
    kind, *more = parts
    for part in reversed(more):
        if isinstance(part, BeforeValidator):
            value = part.function(value)
    value = _read_as(kind, value, vet)
    for part in more:
        if isinstance(part, AfterValidator):
            value = part.function(value)
        elif isinstance(part, FieldInfo):
            _check_limits(value, part)
    return value


def _read_optional(parts: Sequence[Any], value: Any, vet: Vet) -> Any:
    """Convert the value of a setting whose type is ``X | None``.

    If the union has more than one type besides ``None``, the value is returned unchanged, so the setting needs a
    ``BeforeValidator``.
    """
    kinds = [part for part in parts if part is not NoneType]
    return value if value is None or len(kinds) > 1 else _read_as(kinds[0], value, vet)


def _read_list(parts: Sequence[Any], value: Any, vet: Vet) -> tuple[Any, ...]:
    """Validate each item of a list. ``parts`` are the arguments of the type ``tuple[ITEM, ...]``."""
    if isinstance(value, Mapping):
        raise WrongValue("must be a list: begin each entry with a dash (-)")
    if not isinstance(value, list | tuple):
        raise WrongValue("must be a list, such as [a, b]")
    by_path = {f"[{number}]": item for number, item in enumerate(value)}
    return tuple(_read_all(by_path, parts[0], vet).values())


def _read_mapping(parts: Sequence[Any], value: Any, vet: Vet) -> dict[str, Any]:
    if not isinstance(value, Mapping):
        raise WrongValue("must be a mapping of keys to values")
    return _read_all(value, parts[1], vet)


def _read_all(values: Mapping[str, Any], kind: Any, vet: Vet) -> dict[str, Any]:
    validated = dict[str, Any]()
    mistakes = list[Found]()
    for key, value in values.items():
        try:
            validated[key] = _read_as(kind, value, vet)
        except ValueError as error:
            mistakes += _below(key, error)
    LocatedError.raise_if_any(mistakes)
    return validated


def _choose(known: Mapping[str, Any], value: Any) -> Any:
    if not isinstance(value, str) or value not in known:
        *most, last = map(repr, known)
        raise WrongValue(f"must be {', '.join(most)} or {last}" if most else f"must be {last}")
    return known[value]


GENERIC: Mapping[Any, Callable[[Sequence[Any], Any, Vet], Any]] = {
    Annotated: _read_annotated,
    Union: _read_optional,
    UnionType: _read_optional,
    Literal: lambda words, value, _vet: _choose({word: word for word in words}, value),
    tuple: _read_list,
    Mapping: _read_mapping,
}


def _read_text(value: Any) -> str:
    if not isinstance(value, str):
        raise WrongValue("must be a string: put it in quotes" if isinstance(value, int | float) else "must be a string")
    return value


def _read_number(value: Any) -> float:
    if isinstance(value, int | float | str) and not isinstance(value, bool):
        with suppress(ValueError, OverflowError):
            number = float(value)
            if isfinite(number):
                return number
    raise WrongValue("must be a number")


def _read_integer(value: Any) -> int:
    number = _read_number(value)
    if not number.is_integer():
        raise WrongValue("must be an integer")
    return int(number)


def _read_bool(value: Any) -> bool:
    word = value.lower() if isinstance(value, str) else value
    if word not in TRUE + FALSE:
        raise WrongValue("must be true or false")
    return word in TRUE


SIMPLE: Mapping[Any, Callable[[Any], Any]] = {
    str: lambda value: _read_text(value).strip(),
    SecretStr: lambda value: SecretStr(_read_text(value)),
    int: _read_integer,
    float: _read_number,
    bool: _read_bool,
}


def _check_limits(value: Any, field: FieldInfo) -> None:
    if value is None:
        return
    limits = (
        (field.gt, gt, "must be greater than"),
        (field.ge, ge, "must be at least"),
        (field.lt, lt, "must be less than"),
        (field.le, le, "must be at most"),
    )
    for limit, holds, words in limits:
        if limit is not None and not holds(value, limit):
            raise WrongValue(f"{words} {span(limit) if isinstance(limit, timedelta) else limit}")
    if field.min_length and len(value) < field.min_length:
        raise WrongValue(f"must be at least {counted(field.min_length, 'character')} long")
    if field.max_length and len(value) > field.max_length:
        unit = "characters" if isinstance(value, str) else "entries"
        raise WrongValue(f"must have at most {field.max_length} {unit}")
    if field.pattern and not re.fullmatch(field.pattern, value):
        raise WrongValue(f"must match the regular expression {field.pattern}")


def _below(key: str, error: ValueError) -> list[Found]:
    """Convert an exception from validating ``key`` to a list of errors whose paths start with that key.

    For example, if ``key`` is ``schedule``, an error at ``every`` becomes an error at ``schedule.every``.
    """
    if not isinstance(error, LocatedError):
        message = re.sub("^(True|False|None) ", lambda word: word[0].lower(), str(error))  # as YAML writes them
        return [(key, message, "")]

    mistakes = list[Found]()
    for path, message, hint in error.found:
        needs_dot = path and not path.startswith("[")
        full_path = f"{key}.{path}" if needs_dot else key + path
        mistakes.append((full_path, message, hint))
    return mistakes
