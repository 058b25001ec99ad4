"""Marks are signed, so they cannot be altered, copied to another target, or forged without the key."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Target
from simian_army.core.util.errors import Refused, UsageError
from tests.marks import signed

KEY = b"fleet key"
DEADLINE = datetime(2026, 5, 6, 7, 8, 9, 123456, tzinfo=UTC)
NODE = Target("kubernetes", "node", "uid-1", "n1", "", "", DEADLINE, {})
FAULT = Fault("node-cordon", NODE, undo={"unschedulable": False})
MARK = signed(KEY, "f", "r", FAULT, DEADLINE)
JSON_VALUES = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text()


@pytest.mark.slow
@given(
    st.dictionaries(st.text(max_size=8), JSON_VALUES | st.lists(JSON_VALUES, max_size=3), max_size=4),
    st.text(max_size=20),
)
def test_a_mark_is_read_as_it_was_written(undo: dict[str, object], fleet: str) -> None:
    mark = signed(KEY, fleet, "r", replace(FAULT, undo=undo), DEADLINE)
    read = marks.from_text(marks.to_text(mark))
    assert read == mark
    assert marks.verify(KEY, read, NODE, fleet)


def test_a_mark_is_valid_only_as_it_was_signed() -> None:
    assert marks.verify(KEY, MARK, NODE, "f")
    for changed in (
        replace(MARK, fleet="other"),
        replace(MARK, run="other"),
        replace(MARK, kind="other"),
        replace(MARK, deadline=DEADLINE + timedelta(days=365)),
        replace(MARK, undo={"unschedulable": True}),
        replace(MARK, mac="\udcff"),
    ):
        assert not marks.verify(KEY, changed, NODE, changed.fleet), changed
    assert not marks.verify(KEY, MARK, replace(NODE, id="uid-2"), "f")
    assert not marks.verify(KEY, MARK, NODE, "another fleet")
    assert not marks.verify(b"another key", MARK, NODE, "f")


def test_what_cannot_be_signed_or_stored_is_refused_before_the_injection() -> None:
    with pytest.raises(UsageError, match="simian init"):
        signed(b"", "f", "r", FAULT, DEADLINE)
    with pytest.raises(Refused, match="8192"):
        signed(KEY, "f", "r", replace(FAULT, undo={"x": "y" * 8192}), DEADLINE)
    with pytest.raises(UsageError, match="time zone"):
        signed(KEY, "f", "r", FAULT, DEADLINE.replace(tzinfo=None))
    assert signed(KEY, "f", "r", FAULT, DEADLINE.astimezone(timezone(timedelta(hours=2)))) == MARK


def test_text_that_is_not_written_as_we_do_is_no_mark() -> None:
    text = marks.to_text(MARK)
    fields = json.loads(text)
    for other in (
        json.dumps({**fields, "more": 1}),
        json.dumps({**fields, "run": 7}),
        json.dumps({**fields, "deadline": "2026-05-06T07:08:09"}),
        json.dumps({**fields, "deadline": "0001-01-01T00:00:00+23:59"}),
        text.replace("+00:00", "Z"),
    ):
        assert marks.from_text(other) is None, other
