"""Cron expressions fire at the same times as in APScheduler, and invalid ones are rejected."""

from datetime import UTC, datetime, timedelta
from itertools import islice

import pytest
from apscheduler.triggers.cron import CronTrigger
from hypothesis import assume, given
from hypothesis import strategies as st

from simian_army.scheduler.cron import Cron
from simian_army.scheduler.windows import MONTHS, WEEKDAYS


def field(first: int, last: int) -> st.SearchStrategy[str]:
    """Return ``*``, ``5``, ``5-9``, ``*/2``, ``5-9/2``, ``5/2`` or a list of these."""
    number = st.integers(first, last)
    step = st.integers(1, 3)
    ends = st.tuples(number, number).map(sorted)
    part = st.one_of(
        st.just("*"),
        number.map(str),
        ends.map("{0[0]}-{0[1]}".format),
        step.map("*/{}".format),
        st.builds("{0[0]}-{0[1]}/{1}".format, ends, step),
        st.builds("{}/{}".format, number, step),
    )
    return st.lists(part, min_size=1, max_size=3).map(",".join)


def names(known: tuple[str, ...]) -> st.SearchStrategy[str]:
    """Return ``*``, or a list of names and ranges of names."""
    ends = st.tuples(*[st.integers(0, len(known) - 1)] * 2).map(sorted)
    part = st.sampled_from(known) | ends.map(lambda pair: f"{known[pair[0]]}-{known[pair[1]]}")
    return st.just("*") | st.lists(part, min_size=1, max_size=3).map(",".join)


DAYS_AND_WEEKDAYS = st.tuples(field(1, 28), st.just("*")) | st.tuples(st.just("*"), names(WEEKDAYS))


@pytest.mark.slow
@given(
    field(0, 59),
    field(0, 23),
    DAYS_AND_WEEKDAYS,
    field(1, 12) | names(tuple(month[:3] for month in MONTHS)),
    st.datetimes(datetime(2024, 1, 1), datetime(2030, 1, 1), timezones=st.just(UTC)),
)
def test_it_fires_when_apscheduler_does(
    minutes: str, hours: str, days: tuple[str, str], months: str, start: datetime
) -> None:
    text = f"{minutes} {hours} {days[0]} {months} {days[1]}"
    try:
        trigger = CronTrigger.from_crontab(text, timezone=UTC)
    except ValueError:  # it refuses steps longer than their range
        assume(False)
    cron = Cron.parse(text)
    all_days = (start.date() + timedelta(days=number) for number in range(5 * 366))
    fires = (datetime.combine(day, clock, UTC) for day in all_days for clock in cron.times(day))
    ours = list(islice((fire for fire in fires if fire >= start), 3))
    theirs = [trigger.get_next_fire_time(None, start)]
    while len(theirs) < 3:
        theirs.append(trigger.get_next_fire_time(theirs[-1], theirs[-1] + timedelta(seconds=1)))
    assert ours == theirs


def test_a_list_of_thousands_is_refused_before_it_is_read() -> None:
    with pytest.raises(ValueError, match="is too long: the limit is 10000 characters"):
        Cron.parse(f"{',*' * 10_000} * * * *"[1:])


@pytest.mark.parametrize("text", ["² * * * *", "*/² * * * *", f"{'9' * 5000} * * * *"])
def test_a_number_that_is_none_is_refused_by_name(text: str) -> None:
    with pytest.raises(ValueError, match="^minute .*(is not between 0 and 59|must be a positive integer)$"):
        Cron.parse(text)


@pytest.mark.parametrize(
    ("weekday", "days"),
    [("mon#1", [7]), ("TUE#1", [1]), ("tue#5,fri#2", [11, 29]), ("mon#5", []), ("mon#2,sun", [6, 13, 14, 20, 27])],
)
def test_weekday_can_be_limited_to_one_week_of_the_month(weekday: str, days: list[int]) -> None:
    cron = Cron.parse(f"0 10 * * {weekday}")
    assert [day for day in range(1, 31) if cron.times(datetime(2026, 9, day).date())] == days


@pytest.mark.parametrize("fields", ["1-7 * mon", "* * mon#0", "* * mon#6", "* * mon#L", "* * mon-fri#1", "* * #1"])
def test_other_spellings_of_the_first_monday_show_the_valid_one(fields: str) -> None:
    with pytest.raises(ValueError, match="mon#1"):
        Cron.parse(f"0 10 {fields}")
