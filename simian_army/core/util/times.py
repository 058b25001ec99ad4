"""Format times for people, in the fleet's time zone. Timestamps in JSON and in the ledger stay in UTC."""

from datetime import UTC, datetime, timedelta, tzinfo
from enum import Enum

from simian_army.core.util.printed_commands import current_destination


class TimeForm(Enum):
    """The parts of a time to show."""

    DATE = "%Y-%m-%d"
    MINUTE = "%H:%M"
    SECOND = "%H:%M:%S"
    DATE_MINUTE = "%Y-%m-%d %H:%M"
    DATE_SECOND = "%Y-%m-%d %H:%M:%S"
    WEEKDAY_MINUTE = "%a %Y-%m-%d %H:%M"
    WEEKDAY_SECOND = "%a %Y-%m-%d %H:%M:%S"


def format_time(
    moment: datetime | float,
    form: TimeForm = TimeForm.DATE_SECOND,
    *,
    zone: tzinfo | None = None,
    round_up: bool = False,
    in_table: bool = False,
) -> str:
    """Format a datetime or a Unix time, such as ``2027-03-01 14:00:00 CET``.

    - ``zone`` defaults to the fleet's.
    - ``round_up`` is for a time to wait for, which must not be shown as earlier than it is.
    - ``in_table`` omits the zone, because a table or a plot names it once, with ``zone_name``. A date never has one.
    """
    utc = moment.astimezone(UTC) if isinstance(moment, datetime) else datetime.fromtimestamp(moment, UTC)
    if round_up:
        step = timedelta(seconds=1 if form.value.endswith("%S") else 60)
        utc += (datetime.min.replace(tzinfo=UTC) - utc) % step
    suffix = "" if in_table or form is TimeForm.DATE else " %Z"
    return utc.astimezone(zone or fleet_zone()).strftime(form.value + suffix)


def fleet_zone() -> tzinfo:
    """Return the time zone of the fleet whose configuration was read last, or UTC if there is none."""
    return current_destination().zone


def zone_name() -> str:
    """Return the zone for a table's heading, such as ``Europe/Berlin``. Unlike ``CET``, that holds all year."""
    return str(fleet_zone())
