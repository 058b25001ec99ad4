"""A toxic's name is its mark, which is signed with the fleet key for one proxy on one server."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simian_army.core.model.entities import Mark
from simian_army.core.util.errors import UsageError
from simian_army.platforms.toxiproxy.marks import is_genuine, parse, toxic_name, without_number

KEY = b"a key of the fleet"
SERVER = "http://127.0.0.1:8474"
PROXY = "shop-cart"
MARK = Mark("shop-eu", "abcdefgh27", "proxy-latency", datetime(2026, 5, 6, 7, 8, 9, 987654, tzinfo=UTC), {}, "")
NAME = toxic_name(KEY, SERVER, PROXY, MARK)

fleets = st.from_regex(r"[a-z0-9][a-z0-9-]{0,39}", fullmatch=True)
runs = st.text("abcdefghijklmnopqrstuvwxyz234567", min_size=10, max_size=10)
deadlines = st.datetimes(datetime(1970, 1, 1), datetime(9999, 12, 31), timezones=st.just(UTC))


@pytest.mark.slow
@settings(max_examples=30)
@given(fleets, runs, deadlines)
def test_a_name_is_read_as_it_was_written(fleet: str, run: str, deadline: datetime) -> None:
    name = toxic_name(KEY, SERVER, PROXY, Mark(fleet, run, "proxy-latency", deadline, {}, ""))
    mark = parse(name)
    assert mark is not None
    assert (mark.fleet, mark.run, mark.deadline) == (fleet, run, deadline.replace(microsecond=0))
    assert is_genuine(KEY, SERVER, PROXY, name)


@pytest.mark.slow
@given(st.integers(0, len(NAME) - 1), st.text(max_size=3))
def test_no_part_of_a_name_can_be_changed(position: int, text: str) -> None:
    changed = NAME[:position] + text + NAME[position + 1 :]
    assert is_genuine(KEY, SERVER, PROXY, changed) == (without_number(changed) == NAME)


def test_a_name_is_genuine_only_on_its_proxy_and_with_its_key() -> None:
    assert NAME.startswith("simian-shop-eu-abcdefgh27-1778051289-")
    assert not is_genuine(KEY, SERVER, "shop-web", NAME)
    assert not is_genuine(KEY, "http://127.0.0.1:8475", PROXY, NAME)
    assert not is_genuine(b"another key", SERVER, PROXY, NAME)
    assert not is_genuine(b"", SERVER, PROXY, NAME)
    assert not is_genuine(KEY, "http://ab", "", toxic_name(KEY, "http://a", "b", MARK)), "parts cannot be shifted"
    for deadline in ("253402300800", "01", "-1", "", "\u0661", "9" * 40):
        assert parse(f"simian-shop-abcdefgh27-{deadline}-0123456789abcdef") is None


def test_a_mark_that_fits_into_no_name_is_an_error() -> None:
    for mark in (replace(MARK, run="run-1"), replace(MARK, fleet="Shop"), replace(MARK, fleet="a" * 41)):
        with pytest.raises(UsageError, match="not a valid toxic name"):
            toxic_name(KEY, SERVER, PROXY, mark)
    with pytest.raises(UsageError, match="key is empty"):
        toxic_name(b"", SERVER, PROXY, MARK)
