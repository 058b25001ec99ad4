"""Estimating a server's clock from the Date header of its response."""

from datetime import timedelta

from simian_army.core.model.server_clock import FRESH, ServerDate, carried_forward, is_fresh, read_clocks, server_date
from tests.engine.fakes import NOW, FakeClock

HEADER = "Wed, 04 Mar 2026 12:00:00 GMT"


def test_a_date_is_read_in_whatever_zone_it_is_written() -> None:
    for header in (HEADER, "Wed, 04 Mar 2026 13:00:00 +0100", "Wed, 04 Mar 2026 12:00:00 -0000"):
        assert server_date(header, 1, 2) == ServerDate(NOW, 1, 2)
    assert server_date("now", 1, 2) is None
    assert read_clocks(None, FakeClock()) is None


def test_the_server_answered_halfway_and_in_the_middle_of_its_second() -> None:
    clock = FakeClock(wall=NOW + timedelta(seconds=2), ticks=1002.0)
    reading = read_clocks(server_date(HEADER, 1000.0, 1002.0), clock)
    assert reading
    assert (reading.theirs, reading.ours) == (NOW + timedelta(seconds=1.5), NOW + timedelta(seconds=2))
    assert (reading.doubt, reading.age) == (timedelta(seconds=1), timedelta(0))
    clock.advance(30)
    clock.wall += timedelta(hours=1)  # somebody sets it
    later = carried_forward(reading, clock)
    assert later.theirs == reading.theirs + timedelta(seconds=30)
    assert later.ours == reading.ours + timedelta(hours=1, seconds=30)
    assert later.age == timedelta(seconds=30)


def test_response_is_fresh_for_a_limited_time() -> None:
    clock = FakeClock()
    answer = ServerDate(NOW, clock.ticks, clock.ticks)
    clock.advance(FRESH)
    assert is_fresh(answer, clock)
    clock.advance(1)
    assert not is_fresh(answer, clock)
