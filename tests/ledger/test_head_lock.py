"""Writes to one head file are serialised, and do not block other ledgers."""

from pathlib import Path

import pytest

from simian_army.core.util import files
from simian_army.ledger.head import Head, HeadCheck, HeadFile, Standing
from simian_army.ledger.keys import FleetKeys


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "_TRIES", 1)


def writer(path: Path) -> HeadFile:
    """Return a writer with its own descriptors, which locks treat like another process."""
    file = HeadFile(path, FleetKeys(b"key"))
    file.create(Head(1, "first"))
    return file


def advance(file: HeadFile, seq: int) -> int:
    """Try to advance the file to this row, and return the row that it has afterwards."""
    file.advance(Head(seq, "later"), HeadCheck(None, Standing.INTACT))
    return file.read().seq


def test_only_writers_of_the_same_ledger_wait(tmp_path: Path) -> None:
    other_eu = writer(tmp_path / "eu.db.head")
    us = writer(tmp_path / "us.db.head")
    with writer(tmp_path / "eu.db.head")._locked():
        assert advance(other_eu, 2) == 1
        assert advance(us, 2) == 2


def test_slower_writer_does_not_move_the_file_back(tmp_path: Path) -> None:
    file = writer(tmp_path / "eu.db.head")
    assert advance(file, 3) == 3
    assert advance(file, 2) == 3
