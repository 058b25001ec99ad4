"""The fleet is halted while the halt file exists, regardless of its contents."""

import getpass
import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.sources import Unreadable


@pytest.fixture
def source(tmp_path: Path) -> FileSource:
    return FileSource(tmp_path / "simian.halt")


def test_the_text_of_the_file_is_the_reason_and_its_owner_the_author(source: FileSource) -> None:
    assert source.read(None) == {}
    changed = datetime(2026, 3, 4, 12, 0, tzinfo=UTC)
    source.path.write_text("incident 7:\n the shop is on fire\n")
    os.utime(source.path, (changed.timestamp(), changed.timestamp()))
    halt = source.read(None)[""]
    assert (halt.reason, halt.author, halt.at) == ("incident 7: the shop is on fire", getpass.getuser(), changed)
    assert str(source.path) in halt.ends


def test_a_file_with_any_content_halts(source: FileSource) -> None:
    for content in (b" \n", b"\xff\xfe\x00", b"x" * 5000):
        source.path.write_bytes(content)
        halt = source.read(None)[""]
        assert 0 < len(halt.reason) <= 2000
        assert content.strip() or halt.reason == "no reason given"


def test_what_is_no_readable_file_is_an_error_and_not_waited_for(source: FileSource) -> None:
    os.mkfifo(source.path)
    with pytest.raises(Unreadable, match="not a regular file"):
        source.read(None)
    source.path.unlink()
    source.path.symlink_to(source.path)
    with pytest.raises(Unreadable, match=str(source.path)):
        source.read(None)


def test_a_halt_is_written_and_cleared(source: FileSource) -> None:
    source.write("the ledger is away")
    halt = source.read(None)[""]
    assert halt.reason == "the ledger is away"
    for _ in range(2):
        source.clear(halt, "over")
        assert list(source.path.parent.iterdir()) == []
    with pytest.raises(Unreadable, match="cannot be written: No such file"):
        FileSource(source.path.parent / "missing" / "simian.halt").write("x")


def test_file_of_an_unknown_user_halts(source, monkeypatch):
    source.write("incident 7")
    monkeypatch.setattr("pwd.getpwuid", lambda uid: {}[uid])
    halt = source.read(None)[""]
    assert halt.reason == "incident 7"
    assert str(source.path.stat().st_uid) in halt.author


def test_failed_removal_is_reported(source):
    source.write("incident 7")
    halt = source.read(None)[""]
    source.path.unlink()
    source.path.mkdir()  # unlike missing permissions, this also stops root
    with pytest.raises(Unreadable):
        source.clear(halt, "over")
