"""Value types shared by the sections of simian.yaml: times, names and patterns."""

from collections.abc import Callable
from datetime import timedelta
from typing import Annotated, Any

from simian_army.config.model import AfterValidator, BeforeValidator, Field, LocatedError
from simian_army.config.name_patterns import NameKind, pattern_mistakes
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.text import check_length, quoted, suggest_or_list, typed
from simian_army.scheduler.windows import DailyWindow, DateRange, parse_weekdays


def _duration(value: object) -> object:
    if isinstance(value, timedelta):
        return value
    if not isinstance(value, str):
        raise ValueError(f"{value!r} is not a valid duration: use a value such as 90s, 30m, 2h or 1d")
    return parse_duration(value)


def _daily(value: object) -> object:
    if not isinstance(value, str | DailyWindow):
        raise ValueError(f'{value!r} is not a valid time window: put it in quotes, for example "22:00-06:00"')
    return DailyWindow.parse(value) if isinstance(value, str) else value


def _dates(value: object) -> object:
    return DateRange.parse(str(value))


def _days(value: object) -> object:
    if not isinstance(value, str | list):
        raise ValueError("must be a list of days of the week, for example [sat, sun]")
    days = set[int]()
    for part in _parts(value):
        days.update(parse_weekdays(str(part)))
    return frozenset(days)


def _parts(value: object) -> list[Any]:
    """Convert a list, a comma-separated string (as in chaoskube) or a single value to a list."""
    if not isinstance(value, str):
        return value if isinstance(value, list) else [value]
    check_length(value)
    return [part for part in value.split(",") if part.strip()] or [value]


def read_each(parse: Callable[[Any], Any]) -> Callable[[object], tuple[Any, ...]]:
    """Return a validator that accepts one value or a list, and parses each item with ``parse``."""

    def read(value: object) -> tuple[Any, ...]:
        parts = _parts(value)
        if not parts:
            raise ValueError("the list must not be empty")
        return tuple(map(parse, parts))

    return read


def _check_exclusions(patterns: Names) -> Names:
    for pattern in patterns:
        name = pattern.removeprefix("!")
        if not name or name != name.lstrip(" !"):
            raise ValueError(
                f"{quoted(pattern)} is not a valid exclusion: use a single ! followed by the name, as in !shop-test"
            )
    return patterns


def _anywhere(pattern: str) -> str:
    """Add a wildcard account to a pattern that names only a region: ``eu-west-1`` becomes ``*/eu-west-1``."""
    name = pattern.removeprefix("!")
    is_bare_region = name[:1].isalpha() and "/" not in name
    if not is_bare_region:
        return pattern
    return f"!*/{name}" if pattern.startswith("!") else f"*/{name}"


def _number_as_text(value: object) -> object:
    return str(value) if type(value) is int else value


def _percent(value: object) -> object:
    if isinstance(value, float) and 0 < value < 1:
        raise ValueError(f"{value:g} looks like a fraction: did you mean {100 * value:g}%?")
    return typed(value).removesuffix("%").strip() if isinstance(value, str) else value


def _matching_names_of(kind: NameKind) -> AfterValidator:
    """Return a validator that rejects the patterns which cannot match a Kubernetes name of this kind."""

    def check(patterns: Names) -> Names:
        LocatedError.raise_if_any(list(pattern_mistakes(patterns, kind)))
        return _check_exclusions(patterns)

    return AfterValidator(check)


def _require_some(names: tuple[str, ...]) -> tuple[str, ...]:
    if not names:
        raise ValueError("an empty list would match everything: list at least one name, or remove the key")
    return names


Duration = Annotated[timedelta, BeforeValidator(_duration)]
Seed = Annotated[str, BeforeValidator(_number_as_text)]
Window = Annotated[DailyWindow, BeforeValidator(_daily)]
Days = Annotated[frozenset[int], BeforeValidator(_days)]
Windows = Annotated[tuple[DailyWindow, ...], BeforeValidator(read_each(_daily))]
Ranges = Annotated[tuple[DateRange, ...], BeforeValidator(read_each(_dates))]
Percent = Annotated[int, Field(ge=0, le=100), BeforeValidator(_percent)]
MaxPercent = Annotated[int | None, Field(ge=0, le=100), BeforeValidator(_percent)]
"""A percentage, or ``null`` for no limit."""
Names = tuple[Annotated[str, AfterValidator(str.strip), Field(min_length=1)], ...]
PATTERNS = "patterns"
"""``Annotated`` metadata for types that the generated configuration docs should describe as "list of patterns"."""

Patterns = Annotated[Names, PATTERNS, AfterValidator(_check_exclusions)]
"""Name patterns with shell-style wildcards. A leading ``!`` excludes the matching names."""
NamespacePatterns = Annotated[Names, PATTERNS, _matching_names_of("namespace")]
NodePatterns = Annotated[Names, PATTERNS, _matching_names_of("node")]
ObjectPatterns = Annotated[Names, PATTERNS, _matching_names_of("object")]
Regions = Annotated[
    Names, PATTERNS, AfterValidator(_check_exclusions), AfterValidator(lambda value: tuple(map(_anywhere, value)))
]
"""Patterns for ``account/region``. A region without an account matches that region in every account."""
Some = AfterValidator(_require_some)
"""A validator that requires at least one list item, for keys where an empty list would match everything."""


def optional_section(description: str) -> Any:
    """Declare an optional section. Omitting it is the same as leaving it empty."""
    return Field(default={}, description=description)


def require_known_fault(name: str) -> None:
    """Raise ``ValueError``, with a suggestion, unless a fault of this name is installed."""
    plugins = installed("fault")
    if name not in plugins:
        raise ValueError(f"unknown fault {name!r}; {suggest_or_list(name, plugins)}")
