"""Parse iCalendar files and look up the events that cover a given time."""

import threading
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from itertools import chain, islice, pairwise
from typing import Any
from zoneinfo import ZoneInfo

import icalendar
import recurring_ical_events
from dateutil.rrule import rrulestr
from icalendar.timezone import tzp
from msgspec import field

from simian_army.core.util.errors import CalendarError
from simian_army.core.util.text import decode, one_line
from simian_army.core.util.values import Value

MAX_EVENTS = 5000
"""The most events in one calendar. This bounds the work of expanding them, and allows one a day for over 13 years."""

MAX_LINES = 200_000
"""The most lines in one calendar, which allows 40 for each event. The parser needs up to 0.5 kB of memory per line."""

MAX_REPETITIONS = 1_000_000
"""The limit on the total number of recurrences in a calendar, up to the end of the current year.

A calendar with more recurrences is rejected, because expanding them would take several seconds.
"""
MAX_OCCURRENCES = 10_000
"""The maximum number of event occurrences in one month. Expanding more would take several seconds."""
MAX_TEXT = 80
"""Event summaries and zone names are truncated to this many characters."""
MAX_ERROR = 200
"""Error messages are truncated to this many characters, which leaves room for a name and the advice."""
MINUTE = timedelta(minutes=1)
QUARTER = timedelta(minutes=15)
ZONE_MARGIN = timedelta(days=2)  # longer than the difference between any two time zones
LARGEST_OFFSET = timedelta(hours=14)  # no time zone is further ahead of UTC

_reading = threading.Lock()


class Event(Value):
    """One occurrence of an event, from ``start`` up to but not including ``end``, both in UTC."""

    start: datetime
    end: datetime
    name: str


class CalendarEvents(Value):
    """The events in one iCalendar file. Recurring events are expanded lazily, one month at a time.

    ``query`` is a recurring-ical-events object, which only one thread may use at a time.
    """

    query: Any
    lock: threading.Lock = field(default_factory=threading.Lock)
    months: dict[tuple[int, int, str], tuple[Event, ...]] = field(default_factory=dict)
    _covered: dict[tuple[int, int, str], Sequence[tuple[datetime, datetime]]] = field(default_factory=dict)

    @classmethod
    def parse(cls, text: bytes, now: datetime) -> CalendarEvents:
        """Parse an iCalendar file, and expand the recurring events in the month of ``now`` to detect errors early.

        Raises:
            ValueError: the file is not valid iCalendar, or has unsupported content or too many events.
        """
        try:
            calendar = _read_calendar(_without_blanks_at_ends(decode(text)))
            _check(calendar, now)
            _separate_copied_events(calendar.walk("VEVENT"))
            _add_zones_to_series_ends(calendar)
            events = cls(recurring_ical_events.of(calendar))
            events._month(now.year, now.month, ZoneInfo("UTC"))
        except CalendarError as error:
            raise ValueError(str(error)) from error
        except UnicodeDecodeError as error:
            raise ValueError("the calendar is not UTF-8 text") from error
        except Exception as error:  # the libraries raise many exception types for an invalid file
            raise ValueError(f"the calendar cannot be parsed as an iCalendar file: {_describe(error)}") from error
        return events

    def at(self, moment: datetime, zone: ZoneInfo) -> list[Event]:
        """Return the events that cover ``moment``. All-day events and floating times are interpreted in ``zone``."""
        moment = moment.astimezone(UTC)
        return [event for event in self._month(moment.year, moment.month, zone) if event.start <= moment < event.end]

    def covered_until(self, moment: datetime, zone: ZoneInfo) -> datetime:
        """Return the end time of the event in progress at ``moment``. Overlapping or adjacent events count as one.

        Return ``moment`` if no event is in progress.

        Only events that overlap the month of ``moment`` are considered.
        """
        moment = moment.astimezone(UTC)
        key = (moment.year, moment.month, zone.key)
        if key not in self._covered:
            self._covered[key] = _join(self._month(moment.year, moment.month, zone))
        spans = self._covered[key]

        started_count = bisect_right(spans, moment, key=lambda span: span[0])
        if not started_count:
            return moment
        _, latest_end = spans[started_count - 1]
        return max(moment, latest_end)

    def ending_early(self, moment: datetime, zone: ZoneInfo) -> Event | None:
        """Return the first current or upcoming event that seems to end a minute too early, such as at 13:59 or 23:59.

        End times are exclusive, so a blackout that ends at 23:59 does not cover the last minute of the day. An end time
        is suspect if it is up to one minute before :00, :15, :30 or :45, unless another event follows immediately.
        """
        for event in self._coming(moment, zone):
            past_the_hour = timedelta(minutes=event.end.minute, seconds=event.end.second)
            until_next_quarter = -past_the_hour % QUARTER  # for example, 1 minute at 13:59
            ends_just_before_quarter = timedelta(0) < until_next_quarter <= MINUTE
            if event.end <= moment or not ends_just_before_quarter:
                continue
            leaves_gap = self.covered_until(event.end, zone) == event.end
            if leaves_gap:
                return event
        return None

    def next_after(self, moment: datetime, zone: ZoneInfo) -> Event | None:
        """Return the first event that starts after ``moment``, or None if there is none within a year."""
        events = (event for event in self._coming(moment, zone) if event.start > moment)
        return min(events, key=lambda event: event.start, default=None)

    def _coming(self, moment: datetime, zone: ZoneInfo) -> Iterator[Event]:
        """Yield the events in the month of ``moment`` and in the following twelve months."""
        for months_ahead in range(13):
            years_ahead, month_index = divmod(moment.month - 1 + months_ahead, 12)
            yield from self._month(moment.year + years_ahead, month_index + 1, zone)

    def _month(self, year: int, month: int, zone: ZoneInfo) -> tuple[Event, ...]:
        with self.lock:
            key = (year, month, zone.key)
            if key not in self.months:
                self.months[key] = tuple(self._expand(year, month, zone))
            return self.months[key]

    def _expand(self, year: int, month: int, zone: ZoneInfo) -> Iterator[Event]:
        month_start = datetime(year, month, 1, tzinfo=UTC)
        month_end = month_start.replace(year=year + 1, month=1) if month == 12 else month_start.replace(month=month + 1)
        try:
            occurrences = self._occurrences(month_start - ZONE_MARGIN, month_end + ZONE_MARGIN)
        except Exception as error:  # the libraries raise many exception types for an invalid file
            raise CalendarError(f"cannot list the events in {month_start:%B %Y}: {_describe(error)}") from error
        for occurrence in occurrences:
            start = _to_utc(occurrence.start, zone)
            end = _to_utc(occurrence.end, zone)
            if start == end:  # no duration is given, so cover the rest of the local day
                end = _to_utc(start.astimezone(zone).date() + timedelta(days=1), zone)
            is_cancelled = str(occurrence.get("STATUS", "")).upper() == "CANCELLED"
            overlaps_month = start < month_end and end > month_start
            if not is_cancelled and start < end and overlaps_month:
                yield Event(start, end, one_line(str(occurrence.get("SUMMARY", "")), MAX_TEXT))

    def _occurrences(self, start: datetime, end: datetime) -> list[Any]:
        """Return the occurrences between ``start`` and ``end``, like ``query.between`` but with a size limit.

        Raises:
            ValueError: the number of occurrences exceeds ``MAX_OCCURRENCES``.
        """
        repetitions = chain.from_iterable(series.between(start, end) for series in self.query.series)
        occurrences = list(islice(repetitions, MAX_OCCURRENCES + 1))
        if len(occurrences) > MAX_OCCURRENCES:
            raise ValueError(f"there are more than {MAX_OCCURRENCES} events in a month")
        return [occurrence.as_component(keep_recurrence_attributes=False) for occurrence in occurrences]


def _join(events: Iterable[Event]) -> list[tuple[datetime, datetime]]:
    """Return the intervals that the events cover, in order, merging those that overlap or touch."""
    spans: list[tuple[datetime, datetime]] = []
    for event in sorted(events, key=lambda event: event.start):
        if spans:
            last_start, last_end = spans[-1]
            if event.start <= last_end:
                spans[-1] = (last_start, max(last_end, event.end))
                continue
        spans.append((event.start, event.end))
    return spans


def _read_calendar(text: str) -> Any:
    """Parse a calendar with its own time zone definitions only.

    The iCalendar library caches the first definition of each zone name for the whole process, but Exchange calls many
    different zones "Customized Time Zone".
    """
    if text.count("\n") > MAX_LINES:
        raise CalendarError(f"the calendar has more than {MAX_LINES:,} lines: use one that has only blackout events")
    with _reading:
        tzp.use_zoneinfo()  # clears the cache
        return icalendar.Calendar.from_ical(text)


def _without_blanks_at_ends(text: str) -> str:
    """Strip trailing whitespace from each line, unless a continuation line follows.

    Whitespace before a continuation line is part of the value.
    """
    lines = text.replace("\r\n", "\n").split("\n")
    stripped_lines = []
    for line, next_line in pairwise([*lines, ""]):
        is_continued = next_line.startswith((" ", "\t")) and bool(next_line.strip())
        stripped_lines.append(line if is_continued else line.rstrip(" \t"))
    return "\n".join(stripped_lines)


def _check(calendar: Any, now: datetime) -> None:
    """Reject calendars that the iCalendar library would silently misread or take too long to expand.

    Raises:
        ValueError: the calendar is rejected; the message gives the reason.
    """
    events = calendar.walk("VEVENT")
    if calendar.name != "VCALENDAR":
        raise ValueError(f"the top-level component is {calendar.name}; expected VCALENDAR")
    if len(events) > MAX_EVENTS:
        raise ValueError(f"the calendar has {len(events)} events, which exceeds the limit of {MAX_EVENTS}")
    if calendar.walk("VFREEBUSY"):
        raise ValueError(
            "free/busy calendars (VFREEBUSY) are not supported: export or share the calendar with event details"
        )
    for event in events:
        _check_event(event)
        _check_end(event)
        for rule in _as_list(event.get("RRULE")):
            _check_rule(rule, event["DTSTART"].dt)
    if sum(_count_repetitions(event, now) for event in events) > MAX_REPETITIONS:
        raise ValueError(
            "recurring events have too many occurrences: "
            "move their start dates (DTSTART) closer to today, or make them repeat at most once a day"
        )


def _check_event(event: Any) -> None:
    if event.errors:
        raise ValueError(f"an event has an invalid {event.errors[0][0] or 'line'}")
    if "DTSTART" not in event:
        raise ValueError("an event has no DTSTART")
    for name in ("DTSTART", "DTEND", "RECURRENCE-ID", "RDATE", "EXDATE"):
        for value in _as_list(event.get(name)):
            _check_zone(name, value)


def _check_end(event: Any) -> None:
    """Reject an event that ends before it starts.

    An all-day event whose DTEND equals its DTSTART is changed to last one day, because several calendar programs write
    one-day events that way.
    """
    if "DTEND" not in event:
        return
    start = event["DTSTART"].dt
    end = event["DTEND"].dt
    is_all_day = not isinstance(start, datetime)
    have_same_type = isinstance(start, datetime) == isinstance(end, datetime)
    if not have_same_type or _has_zone(start) != _has_zone(end):
        return  # they cannot be compared

    if end < start:
        summary = one_line(str(event.get("SUMMARY", "")), MAX_TEXT)
        raise ValueError(f"the event {summary!r} ends before it starts")
    if end == start and is_all_day:
        del event["DTEND"]


def _check_rule(rule: Any, start: date) -> None:
    """Reject a recurrence rule that is malformed or can never match, such as "yearly on 30 February".

    The search for such a rule's next occurrence might never end.
    """
    if "FREQ" not in rule:
        raise ValueError("an event's recurrence rule (RRULE) has no FREQ")
    if min(rule.get("INTERVAL", [1])) < 1:
        raise ValueError("an event's recurrence rule (RRULE) has an INTERVAL below 1")

    endless_rule = rule.copy()
    for end in ("COUNT", "UNTIL"):
        endless_rule.pop(end, None)
    # The search ends only in the year 9999, so shorten it by starting late. The Gregorian calendar repeats every 400
    # years, so one of the years 9500 to 9899 has the same dates and weekdays as the real start.
    late_start = start.replace(year=9500 + (start.year - 9500) % 400)
    time_of_day = late_start.time() if isinstance(late_start, datetime) else time()
    occurrences = rrulestr(endless_rule.to_ical().decode(), dtstart=datetime.combine(late_start, time_of_day))
    if next(iter(occurrences), None) is None:
        raise ValueError("an event's recurrence rule produces no occurrences")


def _has_zone(moment: date) -> bool:
    return isinstance(moment, datetime) and moment.tzinfo is not None


def _check_zone(name: str, value: Any) -> None:
    """Reject an unknown time zone, because the iCalendar library would silently use a naive time instead."""
    zone = value.params.get("TZID", "")
    moments = [getattr(item, "dt", None) for item in getattr(value, "dts", [value])]
    if zone and any(isinstance(moment, datetime) and moment.tzinfo is None for moment in moments):
        raise ValueError(
            f"{name} has an unknown time zone {str(zone)[:MAX_TEXT]!r}: use an IANA name, or add a VTIMEZONE"
        )


def _count_repetitions(event: Any, now: datetime) -> int:
    """Return a rough upper bound on how many times the event recurs up to the end of this year."""
    return sum(_count_steps(rule, event["DTSTART"].dt, now) for rule in _as_list(event.get("RRULE")))


def _count_steps(rule: Any, start: date, now: datetime) -> int:
    """Return a rough upper bound on the candidate times that the iCalendar library tries for one recurrence rule."""
    frequency = str(rule["FREQ"][0]).upper()
    has_filters = any(name.startswith("BY") for name in rule)
    periods_per_day = {"SECONDLY": 86400, "MINUTELY": 1440, "HOURLY": 24}.get(frequency, 1)
    # A filter can make a frequent rule try millions of times before it reaches its COUNT.
    ignores_count = periods_per_day > 1 and has_filters
    count = 0 if ignores_count else min(rule.get("COUNT", [0]))  # 0 means unlimited

    # These lists can add times to each period: a daily rule with BYHOUR=9,17 has two. Where a list only filters, as
    # BYHOUR does in a SECONDLY rule, multiplying overestimates, which is safe for an upper bound.
    times_per_period = 1
    for name in ("BYHOUR", "BYMINUTE", "BYSECOND"):
        times_per_period *= len(rule.get(name, [])) or 1

    years = max(1, now.year + 1 - start.year)  # up to the end of this year
    days = years * _days_per_year(rule, frequency, has_filters=has_filters)
    for until in _as_list(rule.get("UNTIL")):
        # Add one day because UNTIL is inclusive, and another because it may be in a different time zone.
        days_until_end = max(1, until.toordinal() - start.toordinal() + 2)
        days = min(days, days_until_end)

    steps = days * periods_per_day * times_per_period
    return min(steps, count) if count > 0 else steps


def _days_per_year(rule: Any, frequency: str, *, has_filters: bool) -> int:
    """Return an upper bound on the days of one year on which a recurrence rule can occur."""
    if frequency == "WEEKLY":
        days_per_week = len(rule.get("BYDAY", [])) or 1
        return 53 * days_per_week  # a weekday occurs at most 53 times a year

    # A yearly rule stays within its BYMONTH months, or within one month if it has no filters. Other filters, such as
    # BYDAY, can match in any month.
    if frequency == "YEARLY" and ("BYMONTH" in rule or not has_filters):
        month_count = len(rule.get("BYMONTH", [])) or 1
        return 31 * month_count
    return 366


def _separate_copied_events(events: Iterable[Any]) -> None:
    """Give a new UID to each event that duplicates another's UID, as happens when a user copies and pastes an event.

    The iCalendar library would otherwise drop the duplicates. Revisions of an event and rescheduled occurrences of a
    series are meant to share a UID, so they are left unchanged.
    """
    seen: set[tuple[str, int]] = set()
    for number, event in enumerate(events):
        uid = str(event.get("UID", ""))
        revision = int(event.get("SEQUENCE", 0))
        if "RECURRENCE-ID" in event:  # a rescheduled occurrence
            continue
        if (uid, revision) in seen:
            event["UID"] = f"{uid}/{number}"
        seen.add((uid, revision))


def _add_zones_to_series_ends(calendar: Any) -> None:
    """Convert the end of each recurring event (``UNTIL``) to a full date and time that includes its last occurrence.

    Otherwise the iCalendar library could drop the last occurrence, because it treats a time without a zone as UTC, and
    a plain date as the start of that day.
    """
    calendar_zone = ZoneInfo(str(calendar["X-WR-TIMEZONE"])) if "X-WR-TIMEZONE" in calendar else None
    for event in calendar.walk("VEVENT"):
        start = event["DTSTART"].dt
        for rule in _as_list(event.get("RRULE")):
            if "UNTIL" in rule:
                rule["UNTIL"] = [_end_of_series(start, until, calendar_zone) for until in _as_list(rule["UNTIL"])]


def _end_of_series(start: date, until: date, calendar_zone: tzinfo | None) -> datetime:
    if not isinstance(start, datetime):
        return _end_of_all_day_series(until)
    zone = start.tzinfo or calendar_zone
    moment = until if isinstance(until, datetime) else datetime.combine(until, time(23, 59, 59))
    if moment.tzinfo or not zone:
        return moment
    return moment.replace(tzinfo=zone).astimezone(UTC)


def _end_of_all_day_series(until: date) -> datetime:
    """Return a UTC time that has the date of the series' last day, and is not before that day's local midnight.

    The iCalendar library compares the dates, or the times if an exception (``EXDATE``) has a zone. The series itself
    has no zone. Near the date line, where the last day is ambiguous, the later day is chosen.
    """
    if not isinstance(until, datetime) or not until.tzinfo:
        return datetime.combine(until, time(12), UTC)  # by then, the day has begun in every zone

    # Exchange writes the last day's local midnight in UTC, which is on the previous date east of Greenwich.
    may_be_midnight = not timedelta(minutes=until.minute, seconds=until.second) % QUARTER
    if not may_be_midnight or until.date() == date.max:
        return until
    last_day = (until + LARGEST_OFFSET).date()
    return max(until, datetime.combine(last_day, time(0), UTC))


def _to_utc(moment: date, zone: ZoneInfo) -> datetime:
    """Convert a date or datetime to UTC. Dates (as midnight) and naive datetimes are interpreted in ``zone``."""
    if not isinstance(moment, datetime):
        moment = datetime.combine(moment, time(0), zone)
    if not moment.tzinfo:
        moment = moment.replace(tzinfo=zone)
    return moment.astimezone(UTC)


def _as_list(value: Any) -> list[Any]:
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def _describe(error: Exception) -> str:
    return one_line(str(error) if isinstance(error, ValueError) else f"{type(error).__name__}: {error}", MAX_ERROR)
