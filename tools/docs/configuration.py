"""Generate the tables of configuration keys in docs/reference/configuration.md from the simian.yaml schema."""

import inspect
import re
from annotationlib import Format
from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from enum import Enum
from typing import Annotated, Any, Literal, get_args, get_origin

from simian_army.config.journeys import RequestLine
from simian_army.config.key_types import PATTERNS
from simian_army.config.model import REQUIRED, FieldInfo, SecretStr, Section, fields_of
from simian_army.config.schema import Settings
from simian_army.core.model.journeys import Template
from simian_army.core.plugins.discovery import documented_parameters, installed
from simian_army.core.util.amounts import Amount
from simian_army.judge.metrics.allowance import Allowance
from simian_army.monkeys.conformity.monkey import RULES
from simian_army.monkeys.conformity.rule import Rule
from simian_army.platforms.promql import Query
from simian_army.scheduler.calendars.holidays import YearlyDays
from simian_army.scheduler.cron import Cron
from simian_army.scheduler.windows import WEEKDAYS, DailyWindow, DateRange
from simian_army.scheduler.working_days import Rate, WholeDays, WorkingDays
from tools.docs.tables import DOCS, table

PAGE = DOCS / "reference/configuration.md"
RULES_PAGE = DOCS / "reference/conformity-rules.md"
TYPES: Mapping[Any, str] = {
    bool: "boolean",
    int: "number",
    float: "number",
    str: "string",
    SecretStr: "string",
    timedelta: "duration",
    DailyWindow: 'time of day, `"09:00-16:00"`',
    tuple[DailyWindow, ...]: 'time of day, `"09:00-16:00"`, or list',
    tuple[DateRange, ...]: "date, range or list",
    YearlyDays: "day, range or list",
    frozenset[int]: "list of weekdays",
    RequestLine: "string",
    Cron: "cron expression",
    Query: "string",
    Template: "string",
    Any: "any",
    Rate: "number or fraction",
    WorkingDays: "`2 working days`",
    WholeDays: "`5 working days` or `5d`",
    Amount: "number or percentage",
    Allowance: "percentage or number",
}
"""The description of each value type."""

PLURALS = {
    "number": "numbers",
    "string": "strings",
    "phase": "phases",
    "map": "maps",
    "number or percentage": "numbers or percentages",
}
UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}
RELATIVE_PATH = re.compile(r" (The path is|Paths are) relative to the configuration file\.")
"""The page states this once, under "Value formats"."""

GENERATED = ("personal",)
"""The top-level keys that only `simian test` writes, and that users therefore need not know."""


def sections() -> dict[str, type[Section]]:
    """Return each section by its path, such as ``monkeys[].select``. A reused section gets its first path."""
    found: dict[str, type[Section]] = {"": Settings}
    for path, part in _inside(Settings, ""):
        if path not in GENERATED and not any(issubclass(known, part) for known in found.values()):
            found[path] = part
    return found


def part(name: str) -> str:
    """Return the table of the keys of one section, ``keys SECTION``, that of the built-in monkeys, ``with``, or that of
    the conformity monkey's ``rules``, which is on a page of its own."""
    if name == "with":
        return table(("monkey", "key", "default", "meaning"), _parameters())
    if name == "rules":
        return table(("rule", "targets", "severity", "reports"), map(_rule, RULES))
    section = sections()[name.removeprefix("keys").strip()]
    rows = []
    shared = {
        key
        for known in sections().values()
        if issubclass(section, known) and known is not section
        for key in fields_of(known)
    }
    for key, field in fields_of(section).items():
        if key in shared and field.section is not section:  # the table of that section has it
            continue
        if section is Settings and key in GENERATED:
            continue
        default = "required" if field.default is REQUIRED else _quoted(field.default)
        rows.append((f"`{field.alias}`", _type(field), default, RELATIVE_PATH.sub("", field.description)))
    if not any(default for _, _, default, _ in rows):
        return table(("key", "type", "meaning"), ((key, kind, meaning) for key, kind, _, meaning in rows))
    return table(("key", "type", "default", "meaning"), rows)


def _parameters() -> Iterator[tuple[str, ...]]:
    """Return the built-in monkeys' parameters, from their docstrings."""
    for monkey, plugin in installed("monkey").items():
        if not plugin.origin.startswith("simian-army "):
            continue
        make: Any = plugin.make
        defaults = inspect.signature(make, annotation_format=Format.STRING).parameters
        for name, meaning in documented_parameters(make).items():
            passed_on = defaults[name].kind is inspect.Parameter.VAR_KEYWORD
            key, default = ("others", "") if passed_on else (f"`{name}`", _quoted(defaults[name].default))
            if name == "fault" and hasattr(make, "default_faults"):
                default = ""  # depends on the platform, as the description explains
            yield f"`{monkey}`", key, default, meaning[0].upper() + meaning[1:]


def _rule(rule: Rule) -> tuple[str, ...]:
    """Return a rule's table entry. ``reports`` is the first sentence of its check's docstring, without "Report"."""
    reported = (inspect.getdoc(rule.check) or "").partition(".")[0].removeprefix("Report ")
    return f"`{rule.name}`", ", ".join(rule.kinds), rule.severity, reported


def _inside(part: type[Section], path: str) -> Iterator[tuple[str, type[Section]]]:
    for field in fields_of(part).values():
        for inner, many in _sections_in(field.annotation):
            where = f"{path}.{field.alias}".removeprefix(".") + "[]" * many
            yield where, inner
            yield from _inside(inner, where)


def _sections_in(said: Any, *, many: bool = False) -> Iterator[tuple[type[Section], bool]]:
    """Return the sections in a type, and whether there can be many of each."""
    if isinstance(said, type) and issubclass(said, Section):
        yield said, many
    for inner in get_args(said):
        yield from _sections_in(inner, many=many or get_origin(said) is tuple)


def _type(field: FieldInfo) -> str:
    more = get_args(field.annotation) if get_origin(field.annotation) is Annotated else ()
    if PATTERNS in more:
        return "list of patterns"
    for part, many in _sections_in(field.annotation):
        where = next(name for name, known in sections().items() if issubclass(known, part))
        link = f"[{'sections' if many else 'section'}](#{re.sub(r'[^a-zA-Z0-9_-]', '', where)})"
        return f"list of {link}" if many and get_origin(field.annotation) is tuple else link
    limits = [field, *(one for one in more if isinstance(one, FieldInfo))]
    low = next((_value(one.ge) for one in limits if one.ge is not None), "")
    high = next((_value(one.le) for one in limits if one.le is not None), "")
    said = f", {low} to {high}" if low and high else f", at least {low}" if low else f", at most {high}" if high else ""
    return _words(field.annotation) + said


def _words(said: Any) -> str:
    """Describe the type of a value that is not a section."""
    if said in TYPES:
        return TYPES[said]
    if get_origin(said) is Literal:
        *most, last = (f"`{value}`" for value in get_args(said))
        return f"{', '.join(most)} or {last}" if most else last
    if get_origin(said) is Mapping:
        return "map"
    if isinstance(said, type) and issubclass(said, Enum):
        return "phase"
    kinds = [
        one
        for one in get_args(said)
        if one not in (type(None), Ellipsis) and (isinstance(one, type) or get_origin(one))
    ]
    inner = [_words(one) for one in kinds if one is not WholeDays or WorkingDays not in kinds]  # cooldown reads no days
    if get_origin(said) is tuple:
        return f"list of {PLURALS.get(inner[0], inner[0])}"
    return " or ".join(dict.fromkeys(inner))


def _quoted(value: Any) -> str:
    said = _value(value)
    return f"`{said}`" if said else ""


def _value(value: Any) -> str:
    """Return a value as one writes it in simian.yaml; empty for nothing, and for a section."""
    if value is None or isinstance(value, Section):
        return ""
    write = next((write for kind, write in WRITTEN.items() if isinstance(value, kind)), str)
    return f'"{value}"' if value == "*" else write(value)


def _duration(value: timedelta) -> str:
    seconds = int(value.total_seconds())
    return next((f"{seconds // size}{unit}" for unit, size in UNITS.items() if seconds and not seconds % size), "0s")


WRITTEN: Mapping[type, Callable[[Any], str]] = {
    bool: lambda value: str(value).lower(),
    timedelta: _duration,
    SecretStr: SecretStr.get_secret_value,
    Rate: lambda rate: str(rate.limit),
    Enum: lambda value: str(value.value),
    frozenset: lambda days: f"[{', '.join(WEEKDAYS[day] for day in sorted(days))}]" if days else "",
    tuple: lambda values: f"[{', '.join(map(_value, values))}]" if values else "",
    Mapping: lambda values: (
        f"{{{', '.join(f'{key}: {_value(one)}' for key, one in values.items())}}}" if values else ""
    ),
}
"""How a default of each type is written."""
