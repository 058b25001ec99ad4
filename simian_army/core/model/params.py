"""Declare the parameters of a fault. The declarations drive validation, help text, documentation and schemas."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from typing import Annotated, Any, Literal, NamedTuple, Union, get_args, get_origin

from msgspec import Meta, ValidationError, json

from simian_army.core.model.entities import Fault, Json
from simian_army.core.util.conversion import convert, create_schema
from simian_army.core.util.durations import DURATION_PATTERN, parse_duration
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import is_quoted_number, one_line, suggest
from simian_army.core.util.values import PublicValue

MILLISECONDS = "milliseconds"
"""A value for ``Param.unit``. Parameters in this unit or in seconds accept a number, or text such as ``1.5s``."""

_TIME_UNITS = {MILLISECONDS: timedelta(milliseconds=1), "seconds": timedelta(seconds=1)}
_SYMBOLS = {MILLISECONDS: "ms", "seconds": "s", "percent": "%"}
_WORDS = {int: "whole number", float: "number", str: "string", bool: "`true` or `false`"}

_CODE_PARAMS = frozenset({"argv", "command", "image", "script"})
"""Parameters that are assumed to run code, because a plug-in may be older than ``Param.runs_code``."""

type Order = Literal["", "higher", "lower"]


class Param(PublicValue):
    """A fault parameter: ``Param(int, "delay", default=200, least=0, most=60_000, unit="milliseconds")``.

    - ``type``: ``int``, ``float``, ``str``, ``bool``, ``list[int]``, ``dict[str, str]`` and so on.
    - ``meaning``: a human-readable description.
    - ``default``: the value if the parameter is omitted; None leaves the choice to the fault.
    - ``required``: the parameter must be given.
    - ``least``, ``most``: the inclusive minimum and maximum. ``above``: an exclusive minimum.
    - ``unit``: the unit of a number.
    - ``choices``: the allowed values, or for a list the allowed items.
    - ``example``: a sample value for error messages.
    - ``harsher``: whether a ``higher`` or a ``lower`` number makes the fault harsher. Without this order, only a retest
      with an equal value closes a failure.
    - ``is_secret``: dry runs hide the value.
    - ``runs_code``: the value chooses code to run, as an image or a command does, so the console does not accept it.
    - ``admin_only``: the value chooses content or a host, or overrides a protection. Operators may set neither such a
      parameter nor one that runs code.
    - ``narrows``: omitting the parameter widens the fault or changes its target, so a blank value is refused. It
      usually comes from an unset variable.
    - ``admin_if``: returns True for the valid values that operators may not set, if they may set the others.
    """

    type: Any
    meaning: str
    default: Any = None
    required: bool = False
    least: float | None = None
    most: float | None = None
    above: float | None = None
    unit: str = ""
    choices: Sequence[Any] = ()
    example: Any = None
    harsher: Order = ""
    is_secret: bool = False
    runs_code: bool = False
    admin_only: bool = False
    narrows: bool = False
    admin_if: Callable[[Any], bool] | None = None

    def __str__(self) -> str:
        """Return the description, allowed values and default on one line."""
        default = "required" if self.required else f"by default {show(self.default)}" if self.default else ""
        details = "; ".join(filter(None, [self.values, default]))
        return f"{self.meaning} ({details})" if details else self.meaning

    @property
    def values(self) -> str:
        """A description of the allowed values, such as ``0 to 60000 milliseconds``."""
        if self.choices:
            *others, last = map(str, self.choices)
            choices = f"{', '.join(others)} or {last}" if others else last
            return f"list of {choices}" if get_origin(self.type) is list else choices
        limits = self._limits()
        if limits:
            return f"{limits} {self.unit}".rstrip()
        if get_origin(self.type) is list:
            return f"list of {_WORDS.get(get_args(self.type)[0], 'value')}s"
        return "keys and values" if get_origin(self.type) is dict else _WORDS.get(self.type, "")

    def _limits(self) -> str:
        if self.above is not None:
            return f"above {self.above:g}" + ("" if self.most is None else f", up to {self.most:g}")
        if self.least is None:
            return "" if self.most is None else f"up to {self.most}"
        return f"{self.least} or more" if self.most is None else f"{self.least} to {self.most}"

    def read(self, value: object) -> Any:
        """Convert a value to the parameter's declared type. If the value is None, return the parameter's default.

        Raises:
            ValueError: the value is invalid; the message describes what is allowed.
        """
        if value is None and not self.required:
            return self.default
        try:
            return convert(self.as_number(value), self._type())
        except ValidationError as error:
            is_quoted = self.type in (int, float) and is_quoted_number(value)
            raise ValueError(f"{'remove the quotes, and ' if is_quoted else ''}use {self._expected()}") from error

    def as_number(self, value: Any) -> Any:
        """Convert a duration such as ``1.5s`` to a number in the parameter's unit. Return other values as they are."""
        if self.unit not in _TIME_UNITS or not isinstance(value, str):
            return value
        try:
            number = parse_duration(value) / _TIME_UNITS[self.unit]
        except ValueError:
            return value
        return int(number) if number.is_integer() else number

    def schema(self) -> dict[str, Any]:
        """Return the parameter's JSON Schema."""
        types = [self._type()]
        if self.unit in _TIME_UNITS:
            types.append(Annotated[str, Meta(pattern=DURATION_PATTERN, min_length=1)])
        schema = create_schema(Union[tuple(types if self.required else [*types, None])])  # noqa: UP007 - at run time
        default = {} if self.default is None else {"default": self.default}
        return {"description": self.meaning, **schema, **default}

    def _expected(self) -> str:
        limits = self._limits()
        if limits and not self.choices:
            unit = f" of {self.unit}" if self.unit else ""
            between = ", " if self.most is None or self.above is not None else " from "
            return f"a {_WORDS[self.type]}{unit}{between}{limits}"
        article = "a " if self.values.startswith(("list", "string")) else ""
        values = self.values or f"a {' or '.join(_WORDS.get(kind, 'value') for kind in get_args(self.type))}"
        return f"{article}{values}" + ("" if self.example is None else f", such as {show(self.example)}")

    def _type(self) -> Any:
        """Return the type that msgspec validates values against."""
        if self.choices:
            choice: Any = Literal[tuple(self.choices)]
            return list[choice] if get_origin(self.type) is list else choice
        limits: Any = {"ge": self.least, "le": self.most, "gt": self.above}
        given = {name: limit for name, limit in limits.items() if limit is not None}
        return Annotated[self.type, Meta(**given)] if given else self.type


def show(value: object) -> str:
    """Format a value as it would be written in YAML."""
    return (
        value
        if isinstance(value, str)
        else json.encode(value).decode().replace('"', "").replace(",", ", ").replace(":", ": ")
    )


type Params = Mapping[str, Param | str]
"""A fault kind's parameters by name. A parameter declared with only a description accepts any value."""


class ParamProblem(NamedTuple):
    """An invalid parameter: its name, the problem, and a hint about what to write instead."""

    name: str
    text: str
    hint: str = ""


def declared_params(params: Params) -> dict[str, Param]:
    """Return a fault kind's parameters as ``Param`` objects. A parameter with only a description accepts any value."""
    return {name: param if isinstance(param, Param) else Param(Any, str(param)) for name, param in params.items()}


def code_params(params: Params) -> dict[str, Param]:
    """Return the parameters that run code."""
    declared = declared_params(params)
    return {name: param for name, param in declared.items() if param.runs_code or name in _CODE_PARAMS}


def admin_params(params: Params) -> dict[str, Param]:
    """Return the parameters that operators may not set to any value."""
    return {name: param for name, param in declared_params(params).items() if param.admin_only} | code_params(params)


def find_admin_values(declared: Params, given: Json) -> list[str]:
    """Return the names of the given parameters that only an administrator may set to their given values."""
    names = [name for name in admin_params(declared) if name in given]
    for name, param in declared_params(declared).items():
        with suppress(ValueError):  # ``find_problems`` rejects an invalid value
            if param.admin_if and name in given and param.admin_if(param.read(given[name])):
                names.append(name)
    return names


def find_problems(kind: str, declared: Params, given: Json) -> Iterator[ParamProblem]:
    """Validate a fault's parameters, and yield a problem for each unknown, invalid or missing one."""
    for name in sorted(map(str, given.keys() - declared.keys())):
        hint = suggest(name, declared) or f"available: {', '.join(declared) or 'none'}"
        if name in ("duration", "hold"):
            hint = "a fault's duration is not a parameter: use --hold, or `hold` in a file"
        yield ParamProblem(name, f"{kind} has no parameter {name}", hint)
    for name, param in declared_params(declared).items():
        if name in given:
            try:
                param.read(given[name])
            except ValueError as error:
                yield ParamProblem(name, f"{kind}: {name} is {given[name]!r}", str(error))
        elif param.required:
            yield ParamProblem(
                name, f"{kind}: the parameter {name} is missing", f"add this parameter ({param.meaning})"
            )


def find_blanks(kind: str, declared: Params, given: Json) -> Iterator[ParamProblem]:
    """Yield a problem for each narrowing parameter that is given without a value. Stored faults are not checked."""
    for name, param in declared_params(declared).items():
        if param.narrows and name in given and is_blank(given[name]):
            yield ParamProblem(name, f"{kind}: {name} is empty", f"set a value, or omit {name} ({param.meaning})")


def is_blank(value: object) -> bool:
    """Return True for a missing value or blank text, but not for an explicit empty list."""
    return value is None or (isinstance(value, str) and not value.strip())


def read_params(fault: Fault, declared: Params) -> dict[str, Any]:
    """Return all of a fault's parameters by name, with defaults filled in.

    Raises:
        Refused: a parameter is unknown, missing or invalid.
    """
    for problem in find_problems(fault.kind, declared, fault.params):
        raise Refused(f"{problem.text}; {problem.hint}")
    return {name: param.read(fault.params.get(name)) for name, param in declared_params(declared).items()}


def describe_params(declared: Params, given: Json) -> str:
    """Return a fault's valid parameters with their defaults and units, such as ``latency=2 ms, jitter=0 ms``."""
    described = list[str]()
    for name, param in declared_params(declared).items():
        value = param.default if given.get(name) is None else param.as_number(given[name])
        is_number = type(value) in (int, float)
        is_off_by_default = name not in given and not value and not is_number
        if value is None or is_off_by_default:
            continue
        text = "(hidden)" if param.is_secret else one_line(show(value), 200)
        unit = _SYMBOLS.get(param.unit, param.unit) if is_number else ""
        described.append(f"{name}={text} {unit}".rstrip())
    return ", ".join(described)
