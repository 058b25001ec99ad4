"""Parse the cells of an exported table: timestamps, and numbers that may have units or decimal commas."""

import math
import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import NamedTuple

from simian_army.core.util.text import quoted, typed

MAX_SECONDS = 1e11
"""The cut-off for guessing the unit of a Unix timestamp.

In seconds, this would be the year 5138, so a timestamp this large must be in milli-, micro- or nanoseconds.
"""

EMPTY = ("", "-", "null", "none", "n/a", "#n/a", "na", "nan")
"""Spellings of a missing value, in lower case."""


class Unit(NamedTuple):
    """A unit of measurement, defined as a multiple of a base unit. For example, ``ms`` is 0.001 ``s``.

    Units with the same ``base`` can be converted into each other.
    """

    size: float
    name: str
    base: str


PLAIN = Unit(1, "", "")

_SECONDS = {"ns": 1e-9, "\xb5s": 1e-6, "\u03bcs": 1e-6, "us": 1e-6, "ms": 1e-3, "s": 1, "sec": 1, "min": 60}
_SECONDS |= {"mins": 60, "h": 3600, "hour": 3600, "hours": 3600, "day": 86400, "days": 86400}
_BYTES = {"B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12}
_BYTES |= {"KiB": 2**10, "MiB": 2**20, "GiB": 2**30, "TiB": 2**40}
_RATES = ("req/s", "ops/s", "c/s", "rd/s", "wr/s", "io/s", "rps")

UNITS = {
    unit.name: unit
    for unit in (
        PLAIN,
        Unit(1, "%", "%"),
        *(Unit(size, name, "") for name, size in (("K", 1e3), ("k", 1e3), ("Mil", 1e6), ("Bil", 1e9))),
        *(Unit(size, name, "s") for name, size in _SECONDS.items()),
        *(Unit(size, name + per, f"B{per}") for name, size in _BYTES.items() for per in ("", "/s")),
        *(Unit(size, prefix + name, name) for name in _RATES for prefix, size in (("", 1), ("K ", 1e3), ("M ", 1e6))),
    )
}
"""The supported units, by name. Grafana can mix units in one column, such as ``980 ms`` and ``1.02 s``."""

_QUANTITY = re.compile(r"([+-]?[.,]?[0-9](?:[0-9.,]|[ '\u2019](?=[0-9]))*+(?:[eE][+-]?[0-9]+)?) *(.*)", re.DOTALL)
_AMBIGUOUS = re.compile(r"[+-]?[1-9][0-9]{0,2}[.,][0-9]{3}")
_GROUPED = re.compile(r"[+-]?[1-9][0-9]{0,2}(?:[., '\u2019][0-9]{3})+")
_DAY_FIRST = re.compile(r"^([0-9]{2})\.([0-9]{2})\.([0-9]{4}),?")
_YEAR_FIRST = re.compile(r"^([0-9]{4})/([0-9]{2})/([0-9]{2})")


def parse_time(text: str) -> float:
    """Parse a timestamp and return it as Unix time. The time zone defaults to UTC.

    Raises:
        ValueError: ``text`` is not a valid timestamp, or the order of its day and month is ambiguous.
    """
    if is_number(text) and math.isfinite(seconds := float(text)):
        while abs(seconds) >= MAX_SECONDS:
            seconds /= 1000
        return seconds
    iso = _YEAR_FIRST.sub(r"\1-\2-\3", _DAY_FIRST.sub(r"\3-\2-\1", typed(text))).removesuffix(" UTC")
    try:
        moment = datetime.fromisoformat(iso)
    except ValueError:
        raise ValueError(
            f"{quoted(text)} is not a valid time: use Unix time or ISO 8601, such as 2026-05-04T10:00:00Z"
        ) from None
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()


def parse_quantity(text: str, name: str, decimal_mark: str) -> tuple[float, Unit]:
    """Parse a table cell into a number and a unit.

    An empty cell is parsed as NaN. ``name`` is the column name, for error messages.

    ``decimal_mark`` is the file's decimal separator, or an empty string if unknown. It is used to interpret ambiguous
    values such as ``1,234`` and ``1.234``.

    Raises:
        ValueError: the text is not a number, is ambiguous, or has an unknown unit.
    """
    text = typed(text)
    if text.lower() in EMPTY:
        return math.nan, PLAIN
    if is_number(text) and (decimal_mark == "." or not _AMBIGUOUS.fullmatch(text)):
        return float(text), PLAIN
    match = _QUANTITY.fullmatch(text)
    digits, unit = match.groups() if match else ("", "")
    mark = _decimal_mark(digits) or decimal_mark
    if not mark and _AMBIGUOUS.fullmatch(digits):
        raise ValueError(f"{quoted(text)} is ambiguous: export {name} without thousands separators, as in 1234.5")
    whole, _, fraction = digits.partition(mark or ".")
    number = f"{re.sub(r'[^0-9+-]', '', whole) if _GROUPED.fullmatch(whole) else whole}{'.' * bool(fraction)}{fraction}"
    if not is_number(number):
        raise ValueError(f"{quoted(text)} is not a number: set {name} to a value such as 0.25, or leave it empty")
    if unit not in UNITS:
        raise ValueError(f"{quoted(text)} has an unknown unit: set {name} to a number without a unit, such as 0.25")
    return float(number), UNITS[unit]


def decimal_marks(cells: Iterable[str]) -> set[str]:
    """Return the decimal separators that the cells clearly use.

    For example, ``0,25`` must have a decimal comma, whereas ``1,234`` is ambiguous.
    """
    matches = (_QUANTITY.fullmatch(typed(cell)) for cell in cells)
    return {_decimal_mark(match[1]) for match in matches if match and match[2] in UNITS} - {""}


def is_number(text: str) -> bool:
    """Return True if the text is a plain number, without units or thousands separators."""
    try:
        float(text)
    except ValueError:
        return False
    return "_" not in text


def _decimal_mark(digits: str) -> str:
    marks = [letter for letter in digits if letter in ".,"]
    if not marks or _AMBIGUOUS.fullmatch(digits):
        return ""
    if marks.count(marks[-1]) > 1:  # only thousands separators repeat
        return "," if marks[-1] == "." else "."
    return marks[-1]
