"""`--since` reads a time in UTC, or in the zone that follows it."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import Destination, thread_destination
from simian_army.terminal.options import moment_of
from simian_army.testing.fakes import FakeClock


def since(text, zone="Europe/Berlin"):
    with thread_destination(Destination(zone=ZoneInfo(zone))):
        return moment_of(text, FakeClock())


@pytest.mark.parametrize(
    ("text", "zone", "utc"),
    [
        ("2027-01-04 20:04 CET", "Europe/Berlin", "2027-01-04 19:04"),
        ("2027-07-04 20:04:30 CEST", "Europe/Berlin", "2027-07-04 18:04:30"),
        ("2027-07-04 20:04 CET", "Europe/Berlin", "2027-07-04 19:04"),
        ("2027-10-31 02:30 CEST", "Europe/Berlin", "2027-10-31 00:30"),
        ("2027-10-31 02:30 CET", "Europe/Berlin", "2027-10-31 01:30"),
        ("2027-01-04 20:04 CST", "Asia/Shanghai", "2027-01-04 12:04"),
        ("2027-01-04 20:04 CST", "America/Chicago", "2027-01-05 02:04"),
        ("2027-01-04 20:04 +04", "Asia/Dubai", "2027-01-04 16:04"),
        ("2027-01-04 20:04 Asia/Tokyo", "Europe/Berlin", "2027-01-04 11:04"),
        ("2027-01-04 CET", "Europe/Berlin", "2027-01-03 23:00"),
        ("2027-01-04 20:04 UTC", "Europe/Berlin", "2027-01-04 20:04"),
        ("2027-01-04T20:04Z", "Europe/Berlin", "2027-01-04 20:04"),
        ("2027-01-04 20:04", "UTC", "2027-01-04 20:04"),
    ],
)
def test_unambiguous_time_is_read_without_a_note(capsys, text, zone, utc):
    assert since(text, zone) == datetime.fromisoformat(utc).replace(tzinfo=UTC)
    assert capsys.readouterr().err == ""


def test_bare_time_is_utc_and_a_fleet_in_another_zone_says_so(capsys):
    assert since("2027-01-04 20:04") == datetime(2027, 1, 4, 20, 4, tzinfo=UTC)
    printed = capsys.readouterr()
    assert "UTC" in printed.err
    assert "--since '2027-01-04 20:04 CET'" in printed.err
    assert printed.out == ""


@pytest.mark.parametrize("zone", ["JST", "Europe", "Europe/Berlim", "../UTC", "zone.tab", "+01:00 CET"])
def test_unknown_zone_is_a_usage_error(zone):
    with pytest.raises(UsageError, match="Europe/Berlin"):
        since(f"2027-01-04 20:04 {zone}")
