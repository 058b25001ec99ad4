"""Parse every duration that has a unit: in settings, options, fault parameters and annotations."""

import re
from datetime import timedelta

from simian_army.core.util.text import quoted, typed

# Unlike in Go, the units must be in this order, so that a typo such as 1m30m is an error. Upper case is refused,
# because 1M can mean a minute or a month.
_UNITS = {
    "weeks": "w(?:eeks?)?",
    "days": "d(?:ays?)?",
    "hours": "h(?:ours?|rs?)?",
    "minutes": "m(?:in(?:ute)?s?)?",
    "seconds": "s(?:ec(?:ond)?s?)?",
    "milliseconds": "ms",
}
_NUMBER = r"[0-9]{1,8}|[0-9]{0,8}\.[0-9]{1,9}"  # longer numbers could overflow a timedelta

DURATION_PATTERN = "^" + "".join(f"(?:({_NUMBER}) ?{unit} ?)?" for unit in _UNITS.values()) + "$"
"""Matches a duration or an empty string, in Python and in the JSON Schemas that Helm validates."""


def parse_duration(text: str) -> timedelta:
    """Parse a duration such as ``500ms``, ``1.5s``, ``30m``, ``1h30m``, ``5 min`` or ``2 weeks``.

    A bare number is refused, because its unit depends on where it is used.

    Raises:
        ValueError: the text is not a duration.
    """
    match = re.fullmatch(DURATION_PATTERN, typed(text))
    if not match or not any(match.groups()):
        raise ValueError(f"{quoted(text)} is not a valid duration: use a value such as 90s, 30m, 2h, 1d or 1h30m")
    return timedelta(**{unit: float(number) for unit, number in zip(_UNITS, match.groups("0"), strict=True)})
