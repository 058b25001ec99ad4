"""The spool stores events while the ledger is unavailable, survives crashes, and reports corruption."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import replace
from simian_army.engine.outbox import Outbox
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.spool import FileSpool
from tests.ledger.places import KEY, File, Place, note, opened


def reverted(*targets: str) -> list[AuditEvent]:
    return [note(Phase.REVERTED, target=target) for target in targets]


def targets(spool: FileSpool) -> list[str]:
    """Return the target of each event in the spool; what is damaged has none."""
    return [event.target for event in spool.read()[0]]


@pytest.fixture
def spool(tmp_path: Path) -> FileSpool:
    return FileSpool(tmp_path / "simian.db.spool", KEY, SystemClock(), "test")


def test_events_come_back_in_order_until_they_are_dropped(spool: FileSpool) -> None:
    odd = note(Phase.REVERTED, target="ü", data={"why": "a\nb\u2028", "undo": {"a": [1, None]}}, key="once/1")
    before = os.umask(0)
    try:
        spool.add(odd)
        spool.add(*reverted("a", "b"))
        events, size = spool.read()
        assert events == [odd, *reverted("a", "b")]
        spool.add(*reverted("meanwhile"))
        spool.drop(size)
    finally:
        os.umask(before)
    assert targets(spool) == ["meanwhile"]
    assert {file.stat().st_mode & 0o777 for file in spool.path.parent.iterdir()} == {0o600}, "whatever the umask"
    spool.drop(spool.read()[1])
    assert not spool.waiting()


@pytest.mark.slow
@given(cut=st.integers(1, 10_000), data=st.binary(min_size=1, max_size=12))
def test_no_damage_keeps_a_whole_line_back_and_none_passes(
    tmp_path_factory: pytest.TempPathFactory, cut: int, data: bytes
) -> None:
    spool = FileSpool(tmp_path_factory.mktemp("spool") / "spool", KEY, SystemClock(), "test")
    spool.add(*reverted(*"abcde"))
    written = spool.path.read_bytes()
    at = cut % len(written)
    spool.path.write_bytes(written[:at] + data + written[at + len(data) :])
    whole = [line for line in spool.path.read_bytes().split(b"\n") if line and line in written.split(b"\n")]
    events, size = spool.read()
    assert [event.target for event in events if event.phase is Phase.REVERTED] == [
        target for target in "abcde" if any(f'"target":"{target}"'.encode() in line for line in whole)
    ]
    is_damaged = spool.path.read_bytes() != written
    assert any(event.phase is Phase.STUCK for event in events) == is_damaged
    spool.drop(size)
    assert spool.path.with_name("spool.damaged").exists() == is_damaged


def test_a_damaged_line_is_reported_and_kept_and_the_others_are_written(place: Place, spool: FileSpool) -> None:
    spool.add(*reverted("a", "b", "c"))
    replace(spool, key=b"another fleet").add(*reverted("d"))
    spool.path.write_text(spool.path.read_text().replace('"target":"b"', '"target":"x"'))
    with opened(place) as ledger:
        Outbox(ledger, spool).retry()
        assert [event.target for event in ledger.query()] == ["a", "", "c", ""]
        for number, event in zip((2, 4), ledger.query(phase="stuck"), strict=True):
            assert f"line {number} of" in event.data["detail"]
            assert "modified, or signed with a different fleet key" in event.data["detail"]
    damaged = spool.path.with_name(f"{spool.path.name}.damaged").read_text()
    assert '"target":"x"' in damaged and '"target":"a"' not in damaged
    assert not spool.waiting()


def test_a_line_that_a_crash_cut_takes_no_later_one_with_it(spool: FileSpool) -> None:
    spool.add(*reverted("a", "b"))
    spool.path.write_bytes(spool.path.read_bytes()[:-20])
    spool.add(*reverted("c"))
    assert targets(spool) == ["a", "", "c"]


def test_a_spool_that_cannot_be_written_says_why(spool: FileSpool, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(file: int, data: bytes) -> None:
        os.write(file, data[:30])
        raise OSError(28, "No space left on device")

    with pytest.raises(LedgerError, match="write permission"):
        replace(spool, path=spool.path / "nowhere" / "spool").add(*reverted("a"))
    with pytest.raises(LedgerError, match="cannot be serialised as JSON"):
        spool.add(note(data={"odd": object()}))
    spool.add(*reverted("a"))
    monkeypatch.setattr("simian_army.ledger.spool._write", full)
    with pytest.raises(LedgerError, match="No space left"):
        spool.add(*reverted("b"))
    assert targets(spool) == ["a"], "what was cut off is taken back"


class DiedError(BaseException):
    """The process ends here; nothing of ours catches this."""


@pytest.mark.parametrize("is_done", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("step", ["append", "replace"])
def test_a_death_at_any_step_loses_nothing_and_doubles_nothing(
    tmp_path: Path, spool: FileSpool, monkeypatch: pytest.MonkeyPatch, step: str, *, is_done: bool
) -> None:
    owner = {"append": SqlLedger, "replace": Path}[step]
    real: Callable[..., Any] = getattr(owner, step)

    def die(*args: Any) -> None:
        if is_done:
            real(*args)
        raise DiedError

    with opened(File(tmp_path / "simian.db")) as ledger:
        outbox = Outbox(ledger, spool)
        outbox.ledger_is_away()
        outbox.write(*reverted("a", "b", "c"))
        with monkeypatch.context() as patch:
            patch.setattr(owner, step, die)
            with pytest.raises(DiedError):
                outbox.retry()
        next_process = Outbox(ledger, spool)
        next_process.retry()
        assert [event.target for event in ledger.query()] == ["a", "b", "c"]
        assert all(event.data["late"] for event in ledger.query())
        assert not next_process.behind
