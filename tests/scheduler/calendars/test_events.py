"""iCalendar events are interpreted as in calendar applications, and ambiguous files are rejected."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest

from simian_army.scheduler.calendars.events import CalendarEvents
from tests.scheduler.calendars.calendar_files import FREEZE, ics

BERLIN = ZoneInfo("Europe/Berlin")
TOKYO = ZoneInfo("Asia/Tokyo")
NOW = datetime(2026, 3, 4, 12, tzinfo=UTC)


def covered_days(text: bytes, zone: ZoneInfo = BERLIN) -> list[str]:
    """Return the days of 2026 whose noon an event covers."""
    events = CalendarEvents.parse(text, NOW)
    noons = [datetime(2026, 1, 1, 12, tzinfo=zone) + timedelta(days=number) for number in range(365)]
    return [f"{noon:%m-%d}" for noon in noons if events.at(noon, zone)]


def begin_and_end(text: bytes, zone: ZoneInfo, month: int, day: int) -> list[str]:
    """Return when events begin and end within two days, in local time."""
    events = CalendarEvents.parse(text, NOW)
    start = datetime(2026, month, day, tzinfo=zone).astimezone(UTC)
    moments = [start + timedelta(minutes=number) for number in range(-1, 2 * 24 * 60)]
    changed = [at for before, at in pairwise(moments) if bool(events.at(before, zone)) != bool(events.at(at, zone))]
    return [f"{at.astimezone(zone):%d %H:%M}" for at in changed]


def test_an_event_begins_and_ends_in_its_own_zone() -> None:
    assert begin_and_end(ics(FREEZE), BERLIN, 3, 4) == ["04 09:00", "04 17:00"]
    assert begin_and_end(ics(FREEZE), TOKYO, 3, 4) == ["04 17:00", "05 01:00"]
    without_zone = "DTSTART:20260401T090000\nDTEND:20260401T100000"
    assert begin_and_end(ics(without_zone), TOKYO, 4, 1) == ["01 09:00", "01 10:00"]
    calendar_with_zone = ics(without_zone, head="X-WR-TIMEZONE:Europe/Berlin")
    assert begin_and_end(calendar_with_zone, TOKYO, 4, 1) == ["01 16:00", "01 17:00"]
    nightly = "DTSTART;TZID=Europe/Berlin:20260101T220000\nDURATION:PT1H\nRRULE:FREQ=DAILY"
    clocks_change = begin_and_end(ics(nightly), BERLIN, 3, 28)
    assert clocks_change == ["28 22:00", "28 23:00", "29 22:00", "29 23:00"]
    assert begin_and_end(ics("DTSTART;VALUE=DATE:20261025"), BERLIN, 10, 25) == ["25 00:00", "26 00:00"]


SERIES = "UID:a\nDTSTART:20260302T090000Z\nDURATION:PT8H\nRRULE:FREQ=WEEKLY;COUNT=3"


@pytest.mark.parametrize(
    ("events", "days"),
    [
        ([SERIES, "UID:a\nRECURRENCE-ID:20260309T090000Z\nDTSTART:20260310T090000Z\nDURATION:PT8H"], "03-02 03-10 03-16"),
        ([SERIES, "UID:a\nRECURRENCE-ID:20260309T090000Z\nDTSTART:20260309T090000Z\nSTATUS:CANCELLED"], "03-02 03-16"),
        (["UID:a\nDTSTART;VALUE=DATE:20260401", "UID:a\nDTSTART;VALUE=DATE:20260403"], "04-01 04-03"),
        (["UID:a\nSEQUENCE:1\nDTSTART;VALUE=DATE:20260402", "UID:a\nSEQUENCE:0\nDTSTART;VALUE=DATE:20260401"], "04-02"),
        (["DTSTART;VALUE=DATE:20260401\nTRANSP:TRANSPARENT\nSTATUS:TENTATIVE"], "04-01"),
        (["DTSTART:20260401T090000Z"], "04-01"),
        (["DTSTART;VALUE=DATE:20260304\nDTEND;VALUE=DATE:20260304"], "03-04"),
    ],
    ids=["moved", "cancelled", "copied with its id", "newer version", "free and tentative", "no end", "ends on its date"],
)  # fmt: skip
def test_an_event_covers_these_days(events: list[str], days: str) -> None:
    assert covered_days(ics(*events)) == days.split()


@pytest.mark.parametrize("zone", ["America/New_York", ""])
@pytest.mark.parametrize("until", ["20260316", "20260316T120000"])
def test_a_series_has_its_last_event_however_its_end_is_written(until: str, zone: str) -> None:
    start = f";TZID={zone}" if zone else ""
    event = f"DTSTART{start}:20260302T120000\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;UNTIL={until}"
    assert covered_days(ics(event), ZoneInfo(zone or "Europe/Berlin")) == ["03-02", "03-09", "03-16"]


DAILY = "DTSTART;VALUE=DATE:20260302\nDTEND;VALUE=DATE:20260303\nRRULE:FREQ=DAILY;UNTIL={}"


@pytest.mark.parametrize("has_exception", [False, True])
@pytest.mark.parametrize(
    ("zone", "until"),
    [
        ("Europe/Berlin", "20260303T230000Z"),
        ("Asia/Kathmandu", "20260303T181500Z"),
        ("Pacific/Auckland", "20260303T110000Z"),
        ("Europe/London", "20260304T000000Z"),
        ("America/Los_Angeles", "20260304T080000Z"),
        ("America/Los_Angeles", "20260304T235959Z"),
        ("America/Los_Angeles", "20260304"),
        ("Europe/Berlin", "20260304"),
    ],
)
def test_all_day_series_ends_on_its_last_day(zone: str, until: str, has_exception: bool) -> None:
    event = DAILY.format(until) + (f"\nEXDATE;TZID={zone}:20260303T000000" if has_exception else "")
    expected = ["03-02", "03-04"] if has_exception else ["03-02", "03-03", "03-04"]
    assert covered_days(ics(event), ZoneInfo("UTC")) == expected


def test_all_day_series_may_end_on_the_last_possible_date() -> None:
    assert covered_days(ics(DAILY.format("99991231T230000Z")))[-1] == "12-31"


OUTLOOK_ZONE = """\
BEGIN:VTIMEZONE
TZID:Customized Time Zone
BEGIN:STANDARD
DTSTART:16010101T030000
TZOFFSETFROM:+0200
TZOFFSETTO:+0200
END:STANDARD
END:VTIMEZONE"""


@pytest.mark.parametrize("zone", ["W. Europe Standard Time", "Customized Time Zone"])
def test_zones_of_other_programs_are_understood(zone: str) -> None:
    event = f"DTSTART;TZID={zone}:20260701T090000\nDURATION:PT1H"
    assert begin_and_end(ics(event, head=OUTLOOK_ZONE), BERLIN, 7, 1) == ["01 09:00", "01 10:00"]


def feed_in_custom_zone(offset: int) -> bytes:
    """A daily freeze at noon, in a zone that is ``offset`` hours east of Greenwich."""
    event = "DTSTART;TZID=Customized Time Zone:20260301T120000\nDURATION:PT1H\nRRULE:FREQ=DAILY"
    return ics(event, head=OUTLOOK_ZONE.replace("+0200", f"+{offset:02}00"))


def utc_hour(events: CalendarEvents) -> int:
    """Return the hour of the next event, in a month that is expanded only now."""
    event = events.next_after(NOW + timedelta(days=60), BERLIN)
    assert event
    return event.start.hour


def test_each_read_uses_its_own_definition_of_a_zone() -> None:
    first = CalendarEvents.parse(feed_in_custom_zone(2), NOW)
    corrected = CalendarEvents.parse(feed_in_custom_zone(9), NOW)
    assert (utc_hour(first), utc_hour(corrected)) == (10, 3)


def test_undefined_zone_is_rejected_even_if_another_feed_defines_it() -> None:
    CalendarEvents.parse(feed_in_custom_zone(2), NOW)
    with pytest.raises(ValueError, match="Customized Time Zone"):
        CalendarEvents.parse(ics("DTSTART;TZID=Customized Time Zone:20260301T120000"), NOW)


@pytest.mark.slow
def test_feeds_that_are_read_concurrently_keep_their_zones() -> None:
    padding = "X-NOTE:long enough for a thread switch between the zone and the event\r\n" * 2000
    feeds = [
        feed_in_custom_zone(offset).replace(b"BEGIN:VEVENT", f"{padding}BEGIN:VEVENT".encode()) for offset in (1, 2, 3)
    ]
    with ThreadPoolExecutor(3) as pool:
        calendars = list(pool.map(lambda feed: CalendarEvents.parse(feed, NOW), feeds))
    assert [utc_hour(events) for events in calendars] == [11, 10, 9]


def test_an_event_may_last_for_months_and_its_name_is_short_and_on_one_line() -> None:
    text = ics(f"SUMMARY:one\\ntwo {'x' * 200}\nDTSTART;VALUE=DATE:20251101\nDTEND;VALUE=DATE:20270301")
    assert len(covered_days(text)) == 365
    (event,) = CalendarEvents.parse(text, NOW).at(NOW, BERLIN)
    assert event.name.startswith("one two xxx")
    assert len(event.name) < 90


def test_blanks_at_the_ends_of_lines_belong_to_no_value() -> None:
    event = "SUMMARY:one\nDTSTART;VALUE=DATE:20260401"
    with_blanks = ics(event).replace(b"\r\n", b" \t\r\n")
    assert covered_days(with_blanks) == ["04-01"]
    long_zone = "DTSTART;TZID=W. Europe \n Standard Time:20260701T090000\nDURATION:PT1H"
    assert begin_and_end(ics(long_zone), BERLIN, 7, 1) == ["01 09:00", "01 10:00"], "the blank is part of the name"


def test_an_event_that_ends_a_minute_early_is_found_unless_another_follows_at_once() -> None:
    days = [f"SUMMARY:day {day}\nDTSTART:2026030{day}T000000\nDTEND:2026030{day}T235900" for day in (5, 6)]
    found = CalendarEvents.parse(ics(*days), NOW).ending_early(NOW, BERLIN)
    assert found and found.name == "day 5"
    overlapping = "DTSTART:20260305T120000\nDTEND:20260306T120000"
    found = CalendarEvents.parse(ics(*days, overlapping), NOW).ending_early(NOW, BERLIN)
    assert found and found.name == "day 6"
    assert CalendarEvents.parse(ics(FREEZE), NOW).ending_early(NOW, BERLIN) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rule", "events"),
    [
        ("FREQ=YEARLY", 60),
        ("FREQ=YEARLY;BYMONTH=1;BYDAY=1TH", 60),
        ("FREQ=MINUTELY;COUNT=10", 1),
        ("FREQ=MINUTELY;UNTIL=19700102T000000Z", 1),
    ],
)
def test_old_series_with_few_repetitions_are_read(rule, events) -> None:
    text = ics(*[f"DTSTART:19700101T090000Z\nDURATION:PT1H\nRRULE:{rule}"] * events)
    new_year = datetime(2026, 1, 1, 9, 30, tzinfo=UTC)
    assert bool(CalendarEvents.parse(text, NOW).at(new_year, BERLIN)) is ("YEARLY" in rule)


WRONG_FILES = {
    "a web page": (b"<html>not found</html>", "cannot be parsed as an iCalendar file"),
    "half a file": (ics(FREEZE)[:-40], "cannot be parsed as an iCalendar file"),
    "bytes": (b"\xff\xfe\x00", "not UTF-8"),
    "an unknown zone": (
        ics("DTSTART;TZID=Mars/Base:20260401T090000\nDURATION:PT1H"),
        "DTSTART has an unknown time zone 'Mars/Base'",
    ),
    "ends before it starts": (ics("DTSTART:20260304T090000\nDTEND:20260304T080000"), "ends before it starts"),
    "a wrong start": (ics("DTSTART:2026-04-01\nDURATION:PT1H"), "an event has an invalid DTSTART"),
    "too frequent": (ics("DTSTART:20260401T090000Z\nDURATION:PT1S\nRRULE:FREQ=SECONDLY"), "have too many occurrences"),
    "too sparse for its count": (
        ics("DTSTART:20200401T090000Z\nRRULE:FREQ=SECONDLY;BYHOUR=9;BYMINUTE=0;BYSECOND=0;COUNT=5000"),
        "have too many occurrences",
    ),
    "only free and busy times": (ics(FREEZE).replace(b"VEVENT", b"VFREEBUSY"), "VFREEBUSY"),
    "too many events": (ics(*["DTSTART:20260401T090000Z"] * 5001), "5001 events"),
}


@pytest.mark.slow
@pytest.mark.parametrize(("text", "reason"), WRONG_FILES.values(), ids=WRONG_FILES)
def test_a_file_in_doubt_is_refused(text: bytes, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        CalendarEvents.parse(text, NOW)


def test_event_outside_a_calendar_is_rejected():
    with pytest.raises(ValueError, match="VCALENDAR"):
        CalendarEvents.parse(f"BEGIN:VEVENT\n{FREEZE}\nEND:VEVENT\n".encode(), NOW)


@pytest.mark.parametrize("start", ["DTSTART;VALUE=DATE:20260304", "DTSTART:20260304T090000"])
def test_start_and_end_may_have_different_forms(start):
    assert covered_days(ics(f"{start}\nDTEND:20260305T170000Z")) == ["03-04", "03-05"]
