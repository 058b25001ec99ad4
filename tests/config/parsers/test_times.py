"""Parsing times, days and amounts, and round-tripping their printed forms."""

from collections.abc import Callable
from datetime import date, timedelta
from fractions import Fraction
from typing import Any

import pytest
from hypothesis import assume, example, given
from hypothesis import strategies as st

from simian_army.core.util.amounts import Amount
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.text import span
from simian_army.scheduler.calendars.holidays import LEAP_YEAR, YearlyRange
from simian_army.scheduler.windows import WEEKDAYS, DailyWindow, DateRange, parse_weekdays
from simian_army.scheduler.working_days import MAX_DAYS, MAX_WORKING_DAYS, Rate, WholeDays, WorkingDays

MINUTES = st.times().map(lambda clock: clock.replace(second=0, microsecond=0, fold=0))
DAYS_OF_YEAR = st.dates(date(LEAP_YEAR, 1, 1), date(LEAP_YEAR, 12, 31)).map(lambda day: (day.month, day.day))
PRINTED: dict[Callable[[str], Any], st.SearchStrategy[Any]] = {
    DailyWindow.parse: st.builds(DailyWindow, MINUTES, MINUTES).filter(lambda window: window.start != window.end),
    DateRange.parse: st.tuples(st.dates(), st.dates()).map(lambda days: DateRange(min(days), max(days))),
    YearlyRange.parse: st.builds(YearlyRange, DAYS_OF_YEAR, DAYS_OF_YEAR),
    WorkingDays.parse: st.builds(WorkingDays, st.integers(1, MAX_WORKING_DAYS)),
    WholeDays.parse: st.builds(WholeDays, st.integers(1, MAX_DAYS), st.booleans()),
    Amount.parse: st.builds(Amount, st.integers(0, 999_999)) | st.builds(Amount, st.integers(0, 100), st.just(True)),
}


@pytest.mark.slow
@pytest.mark.parametrize("parse", PRINTED, ids=lambda parse: parse.__self__.__name__)
@given(data=st.data())
def test_what_is_printed_is_read_as_the_same(parse: Callable[[str], Any], data: st.DataObject) -> None:
    value = data.draw(PRINTED[parse])
    assert parse(str(value)) == value


@given(st.tuples(*[st.none() | st.integers(0, 10**8 - 1)] * 4))
def test_a_duration_is_the_sum_of_its_parts(numbers: tuple[int | None, ...]) -> None:
    parts = [(number, unit) for number, unit in zip(numbers, "dhms", strict=True) if number is not None]
    assume(parts)
    units = {"d": timedelta(days=1), "h": timedelta(hours=1), "m": timedelta(minutes=1), "s": timedelta(seconds=1)}
    text = "".join(f"{number}{unit}" for number, unit in parts)
    assert parse_duration(text) == sum((number * units[unit] for number, unit in parts), timedelta())


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("0.5s", 0.5), (".5s", 0.5), ("500 ms", 0.5), ("1.5h", 5400), ("1m0.25s", 60.25), ("2s5ms", 2.005)],
)
def test_durations_may_have_fractions_and_milliseconds(text: str, seconds: float) -> None:
    assert parse_duration(text).total_seconds() == seconds
    assert seconds > 10 or parse_duration(span(parse_duration(text))).total_seconds() == seconds


@pytest.mark.parametrize("text", ["", "300", "-1s", "+1s", "1m-5s", "1,5s", "1e3s", "1M", "1m30m", "1h30", ".s"])
def test_signed_and_ambiguous_durations_are_refused(text: str) -> None:
    with pytest.raises(ValueError, match="is not a valid duration"):
        parse_duration(text)


@pytest.mark.slow
@given(st.integers(0, 10**12).map(lambda seconds: timedelta(seconds=seconds)))
def test_a_printed_span_is_a_duration(length: timedelta) -> None:
    assert parse_duration(span(length)) == length


@pytest.mark.slow
@given(st.integers(0, 6), st.integers(0, 6))
def test_a_range_of_weekdays_goes_from_one_to_the_next(first: int, last: int) -> None:
    days = [first]
    while days[-1] != last:
        days.append((days[-1] + 1) % 7)
    assert parse_weekdays(f"{WEEKDAYS[first]}-{WEEKDAYS[last]}") == set(days)


def test_a_range_of_weekdays_has_two_ends() -> None:
    with pytest.raises(ValueError, match="is not a day of the week"):
        parse_weekdays("mon-")


@pytest.mark.slow
@given(st.integers(0, 400), st.integers(1, 400))
@example(1, 366)
def test_a_rate_allows_as_much_as_it_says_or_a_little_less(faults: int, days: int) -> None:
    wanted = Fraction(faults, days)
    try:
        rate = Rate.parse(f"{faults}/{days}")
    except ValueError:
        assert wanted > 1 or wanted < Fraction(1, MAX_DAYS)
        return
    allowed = Fraction(rate.limit, rate.period.days)
    assert allowed <= wanted
    assert rate.period.days == 1 or Fraction(rate.limit, rate.period.days - 1) > wanted
