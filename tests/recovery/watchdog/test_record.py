"""A held fault's record round-trips unchanged, and is accepted only if this fleet wrote it."""

import pytest

from simian_army.recovery.watchdog.record import Record, from_text, to_text
from tests.recovery.watchdog.stores import FLEET, KEY, held


def record(target: str = "a") -> Record:
    fault = held(target)
    return Record(fault.run, fault.fault, fault.mark, fault.end)


def test_a_record_is_read_as_it_was_written_and_only_with_the_key_of_its_fleet() -> None:
    text = to_text(KEY, record())
    assert from_text(KEY, FLEET, text) == record()
    assert from_text(b"another-key-of-32-characters-xxx", FLEET, text) is None
    assert from_text(KEY, "other", text) is None
    for place, character in enumerate(text):
        changed = text[:place] + chr(ord(character) ^ 1) + text[place + 1 :]
        assert from_text(KEY, FLEET, changed) is None, changed


@pytest.mark.parametrize("text", ["", "null", "{}", '{"fault": 1}', "[" * 100_000])
def test_text_that_is_no_record_is_none(text: str) -> None:
    assert from_text(KEY, FLEET, text) is None


def test_the_name_fits_a_secret_whatever_the_target_is_called() -> None:
    name = record("arn:aws:ec2:eu-west-1:123456789012:instance/i-0A1b").name
    assert set(name) <= set("abcdefghijklmnopqrstuvwxyz0123456789-")
    assert len(name) <= 63
