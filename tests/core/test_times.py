"""Times are shown in the fleet's zone."""

from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from simian_army.core.util.printed_commands import Destination, set_destination
from simian_army.core.util.times import TimeForm, format_time, zone_name

MOMENT = datetime(2027, 3, 1, 15, 33, 18, 200_000, tzinfo=UTC)


def test_times_are_in_utc_without_a_fleet():
    assert format_time(MOMENT) == "2027-03-01 15:33:18 UTC"
    assert zone_name() == "UTC"


def test_a_message_names_the_zone_and_a_table_does_not():
    set_destination(Destination(zone=ZoneInfo("Asia/Tokyo")))

    assert format_time(MOMENT) == "2027-03-02 00:33:18 JST"
    assert format_time(MOMENT.timestamp(), TimeForm.SECOND, in_table=True) == "00:33:18"
    assert format_time(MOMENT, TimeForm.DATE) == "2027-03-02"
    assert zone_name() == "Asia/Tokyo"


@pytest.mark.parametrize(
    ("moment", "form", "text"),
    [
        (MOMENT, TimeForm.MINUTE, "15:34 UTC"),
        (MOMENT, TimeForm.SECOND, "15:33:19 UTC"),
        (MOMENT.replace(second=0, microsecond=0), TimeForm.MINUTE, "15:33 UTC"),
        (MOMENT.replace(hour=23, minute=59), TimeForm.WEEKDAY_MINUTE, "Tue 2027-03-02 00:00 UTC"),
    ],
)
def test_a_time_to_wait_for_is_rounded_up(moment, form, text):
    assert format_time(moment, form, round_up=True) == text


def test_rounding_up_crosses_the_end_of_summer_time():
    moment = datetime(2027, 10, 31, 2, 59, 30, tzinfo=ZoneInfo("Europe/Berlin"))

    assert format_time(moment, TimeForm.MINUTE, zone=moment.tzinfo, round_up=True) == "02:00 CET"
