"""Writes to one head file are serialised, even with earlier releases, and do not block other ledgers."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from simian_army.core import files
from simian_army.ledger.head import Head, HeadFile

FIRST, SECOND, THIRD = (Head(seq, f"hash {seq}") for seq in (1, 2, 3))


@pytest.fixture(autouse=True)
def no_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "_TRIES", 1)


@pytest.fixture
def eu(tmp_path: Path) -> Path:
    path = tmp_path / "eu.db.head"
    writer(path).create(FIRST)
    return path


def writer(path: Path) -> HeadFile:
    """Return a writer with descriptors of its own, which locks treat like another process."""
    return HeadFile(path, b"key")


def advance(path: Path, head: Head, meanwhile: Callable[[], object] = lambda: None) -> None:
    """Advance the head file, and call ``meanwhile`` while its lock is held."""

    def hash_of_row(seq: int) -> str:
        meanwhile()
        return f"hash {seq}"

    writer(path).advance(head, hash_of_row)


@contextmanager
def earlier_release(folder: Path) -> Iterator[None]:
    """Hold the lock that every earlier release takes to write a head file."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


def test_ledgers_in_one_folder_do_not_wait_for_each_other(eu: Path) -> None:
    us = eu.with_name("us.db.head")

    def write_us() -> None:
        writer(us).create(FIRST)
        advance(us, THIRD)

    advance(eu, SECOND, write_us)
    assert (writer(eu).read(), writer(us).read()) == (SECOND, THIRD)


@pytest.mark.parametrize("can_open_lock_file", [True, False])
def test_writers_of_one_ledger_take_turns(eu: Path, can_open_lock_file: bool) -> None:
    if not can_open_lock_file:  # as if it belonged to another user
        files.beside(eu, "lock").unlink(missing_ok=True)
        files.beside(eu, "lock").mkdir()
    seen = []

    def write_too() -> None:
        advance(eu, THIRD)
        seen.append(writer(eu).read())

    advance(eu, SECOND, write_too)
    assert (seen, writer(eu).read()) == ([FIRST], SECOND)


def test_writer_waits_for_an_earlier_release(eu: Path) -> None:
    with earlier_release(eu.parent):
        advance(eu, SECOND)
    assert writer(eu).read() == FIRST


def test_earlier_release_waits_for_a_writer(eu: Path) -> None:
    def write_as_earlier_release() -> None:
        with pytest.raises(BlockingIOError), earlier_release(eu.parent):
            pass

    advance(eu, SECOND, write_as_earlier_release)
    assert writer(eu).read() == SECOND
