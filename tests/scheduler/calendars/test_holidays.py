"""Public holidays are looked up by country code, and a year without holiday data is an error."""

from datetime import date

import holidays
import pytest

from simian_army.core.util.errors import CalendarError
from simian_army.scheduler.calendars.holidays import OTHER_COUNTRY_NAMES, PublicHolidays, find_holidays_mistake


def test_another_name_of_a_country_is_answered_with_its_code() -> None:
    for written, meant in {
        "de": "DE",
        "Great Britain": "GB",
        "GER": "DE",
        "Swizerland": "CH",
        "England": "{country: GB, subdivision: ENG}",
    }.items():
        message = f"no holiday data is available for country {written!r}"
        assert find_holidays_mistake(PublicHolidays(written)) == ("country", message, f"did you mean {meant}?")
    for meant in OTHER_COUNTRY_NAMES.values():
        country, _, subdivision = meant.strip("{}").removeprefix("country: ").partition(", subdivision: ")
        assert find_holidays_mistake(PublicHolidays(country, subdivision)) == ("", "", "")


def test_a_year_with_unknown_holidays_is_an_error_that_says_what_helps() -> None:
    last_year = holidays.country_holidays("DE").end_year
    assert PublicHolidays("DE").has(date(last_year, 12, 25))
    with pytest.raises(
        CalendarError, match=f"the holidays for {last_year + 1} are unknown .*; update the holidays library"
    ):
        PublicHolidays("DE").has(date(last_year + 1, 12, 25))
    with pytest.raises(CalendarError) as caught:
        PublicHolidays("BV").has(date(2030, 1, 1))
    assert "update" not in str(caught.value), "a newer library would not know more"
