"""Convert local times to absolute times, accounting for daylight saving changes."""

from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta
from functools import lru_cache
from itertools import product
from zoneinfo import ZoneInfo

DAY = timedelta(days=1)
MINUTE = timedelta(minutes=1)


def midnight(day: date, zone: ZoneInfo) -> datetime:
    """Return the UTC time at which ``day`` starts in ``zone``."""
    return to_utc(day, time(0), zone)


def to_utc(day: date, clock: time, zone: ZoneInfo) -> datetime:
    """Convert a local time to UTC.

    If the local time occurs twice because of a daylight saving change, use the first occurrence. If the time falls in a
    daylight saving gap, shift it forward by the length of the gap.
    """
    return datetime.combine(day, clock, zone).astimezone(UTC)


def to_latest(day: date, clock: time, zone: ZoneInfo) -> datetime:
    """Return a local time as an aware datetime in ``zone``.

    If a clock change repeats the time, its second occurrence is used.
    """
    occurrences = [datetime.combine(day, clock, zone).replace(fold=fold) for fold in (0, 1)]
    return max(occurrences, key=datetime.timestamp)


def next_local_change(moment: datetime, zone: ZoneInfo, times: Sequence[time]) -> datetime:
    """Return the first time after ``moment`` at which a daily window could open or close.

    The candidates are local midnight, the local ``times`` and any daylight saving change. Around a daylight saving
    change, this may return a time at which nothing opens or closes, but it never skips a real boundary.
    """
    local_day = moment.astimezone(zone).date()
    days = (local_day, local_day + DAY)
    clock_times = (time(0), *times)
    folds = (0, 1)  # the two occurrences of an ambiguous time, which also lie on either side of a skipped one
    candidates = [to_utc(day, clock.replace(fold=fold), zone) for day, clock, fold in product(days, clock_times, folds)]

    utc_day = moment.astimezone(UTC).date()
    clock_changes = (clock_change(utc_day, zone), clock_change(utc_day + DAY, zone))
    candidates += [change for change in clock_changes if change]
    return min(candidate for candidate in candidates if candidate > moment)


@lru_cache(maxsize=4096)
def clock_change(day: date, zone: ZoneInfo) -> datetime | None:
    """Return the time, to the second, at which the UTC offset of ``zone`` changes on this UTC day.

    Return None if the offset does not change on that day.
    """
    start = datetime.combine(day, time(0), UTC)

    def offset(seconds: int) -> timedelta | None:
        return (start + timedelta(seconds=seconds)).astimezone(zone).utcoffset()

    before = 0
    after = int(DAY.total_seconds())
    old_offset = offset(before)
    if offset(after) == old_offset:
        return None
    while after - before > 1:  # binary search for the first second with the new offset
        middle = (before + after) // 2
        if offset(middle) == old_offset:
            before = middle
        else:
            after = middle
    return start + timedelta(seconds=after)


def round_up_to_minute(moment: datetime) -> datetime:
    """Round ``moment`` up to the next whole minute, unless it is already exactly on the minute."""
    rest = timedelta(seconds=moment.second, microseconds=moment.microsecond)
    return moment - rest + MINUTE if rest else moment
