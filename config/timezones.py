"""Validate the time zone names in a configuration. UTC and IANA names such as ``Europe/Berlin`` are accepted."""

import re
from difflib import get_close_matches
from typing import Annotated
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

from simian_army.config.model import AfterValidator, LocatedError

WRITE = "use a name such as Europe/Berlin"
_OFFSET = re.compile(r"(?:UTC|GMT)?[+-]\d{1,2}(?::?\d{2})?", re.IGNORECASE)
NOWHERE = {
    "localtime": "an alias for the host's local time zone",
    "posixrules": "a file of default daylight saving rules",
    "Factory": "the placeholder for an unconfigured time zone",
    "posix": "a duplicate entry in the posix/ directory of the time zone database",
    "right": "a variant that counts leap seconds",
}
"""Time zone database entries that are not geographic zones. Each maps to a description for the error message."""


def _check_zone(value: str) -> str:
    """Accept only a geographic IANA time zone, such as ``Europe/Berlin``."""
    first_part, _, rest = value.partition("/")
    if description := NOWHERE.get(first_part):
        raise _error(f"{value!r} is {description}, not a geographic time zone", _most_similar(rest))
    try:
        ZoneInfo(value)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        if _OFFSET.fullmatch(value.strip()):
            # Suggest nothing: the closest name to UTC+2 is Etc/GMT+2, which is two hours behind UTC, not ahead of it.
            raise _error(f"{value!r} is a fixed offset, which ignores daylight saving time", "") from error
        raise _error(f"{value!r} is not an IANA time zone", _most_similar(value)) from error
    return value


Zone = Annotated[str, AfterValidator(_check_zone)]


def _error(message: str, near: str) -> LocatedError:
    return LocatedError([("", message, f"did you mean {near}?" if near else WRITE)])


def _most_similar(value: str) -> str:
    """Return the time zone that the user probably meant, or an empty string if there is no close match.

    Matching ignores case and accepts a bare city name, so ``new york`` gives ``America/New_York``.
    """
    wanted = value.strip().replace(" ", "_").casefold()
    known = sorted(name for name in available_timezones() if name.partition("/")[0] not in NOWHERE)
    by_name = {name.casefold(): name for name in known}
    by_city = {name.rpartition("/")[2].casefold(): name for name in reversed(known)}  # the first zone wins a tie
    if exact := by_name.get(wanted) or by_city.get(wanted):
        return exact
    if not wanted:
        return ""

    for zones in (by_name, by_city):
        # The cutoff is stricter than difflib's 0.6, so that a typo matches but an unrelated name does not.
        if matches := get_close_matches(wanted, zones, n=1, cutoff=0.75):
            return zones[matches[0]]
    return ""
