"""Store the watchdog's records of active faults as files in a directory, for a fleet that runs outside a cluster."""

import fcntl
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO

from msgspec import Struct, field

from simian_army.core.util.files import replace_file
from simian_army.recovery.watchdog.store import RecordsError, Role, StoredRecord

# The file name suffixes for a fault's record and its status files. Do not change them: existing files use them.
RECORD = ".json"
ACKNOWLEDGED = ".seen"
REVERTED = ".ended"
FAILED = ".failed"

type FileVersion = tuple[int, int]
"""Identifies a version of a file by its inode and its modification time in nanoseconds."""


class FileRecordStore(Struct):
    """A ``RecordStore`` that uses a directory, for an agent and a watchdog on the same machine.

    The directory is readable only by its owner (0700). Writes are flushed to disk before a call returns, except for
    heartbeats and the error messages of failed reverts.
    """

    path: Path
    poll_interval: float = 0.1
    _lock: IO[str] | None = None
    _texts: dict[str, tuple[FileVersion, str]] = field(default_factory=dict)

    @property
    def place(self) -> str:
        return f"the folder {self.path}"

    def put(self, name: str, text: str) -> None:
        self._write(name + RECORD, text)

    def get(self, name: str) -> StoredRecord | None:
        with self._translate_errors():
            return self._read(name)

    def all(self) -> Sequence[StoredRecord]:
        with self._translate_errors():
            files = self._files()
            names = sorted(name.removesuffix(RECORD) for name in files if name.endswith(RECORD))
            self._texts = {name: text for name in names if (text := self._changed_text(files[name + RECORD], name))}
            proofs = {name: _read_text(self.path / (name + REVERTED)) for name in names if name + REVERTED in files}
            failures = {name: _read_text(self.path / (name + FAILED)) for name in names if name + FAILED in files}
            return [
                StoredRecord(name, text, name + ACKNOWLEDGED in files, proofs.get(name) or "", failures.get(name) or "")
                for name, (_, text) in self._texts.items()
            ]

    def acknowledge(self, name: str) -> None:
        self._write_status(name, ACKNOWLEDGED, "")

    def mark_reverted(self, name: str, proof: str) -> None:
        self._write_status(name, REVERTED, proof)

    def mark_failed(self, name: str, failure: str) -> None:
        self._write_status(name, FAILED, failure, durable=False)

    def delete(self, name: str) -> None:
        with self._translate_errors():
            # Delete the record last, so that a crash cannot leave the other files behind without it.
            for suffix in (ACKNOWLEDGED, REVERTED, FAILED, RECORD):
                (self.path / (name + suffix)).unlink(missing_ok=True)

    def write_heartbeat(self, role: Role, text: str) -> None:
        self._write(f"{role}.beat", text, durable=False)

    def read_heartbeat(self, role: Role) -> str:
        with self._translate_errors():
            return _read_text(self.path / f"{role}.beat") or ""

    def lock(self) -> bool:
        """Take an exclusive lock on the records directory. Return False if another process holds the lock."""
        with self._translate_errors():
            self._make_folder()
            file = (self.path / "undertaker.lock").open("a+")
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                file.close()
                return False
            # Keep the file open, because closing it releases the lock.
            self._lock = file
            return True

    def unlock(self) -> None:
        """Release the lock, so that another process can become the watchdog."""
        if self._lock:
            self._lock.close()
            self._lock = None

    def _files(self) -> dict[str, os.DirEntry[str]]:
        with suppress(FileNotFoundError), os.scandir(self.path) as entries:
            return {entry.name: entry for entry in entries}
        return {}

    def _changed_text(self, entry: os.DirEntry[str], name: str) -> tuple[FileVersion, str] | None:
        """Return a record's version and text. The file is read again only if it has changed.

        This matters because up to 1,000 records are polled ten times a second.
        """
        with suppress(FileNotFoundError):  # it was deleted just now
            status = entry.stat()
            version = (status.st_ino, status.st_mtime_ns)
            known = self._texts.get(name)
            if known and known[0] == version:
                return known
            text = _read_text(self.path / entry.name)
            return None if text is None else (version, text)
        return None

    def _read(self, name: str) -> StoredRecord | None:
        text = _read_text(self.path / (name + RECORD))
        if text is None:
            return None
        acknowledged = (self.path / (name + ACKNOWLEDGED)).exists()
        proof, failure = (_read_text(self.path / (name + suffix)) or "" for suffix in (REVERTED, FAILED))
        return StoredRecord(name, text, acknowledged, proof, failure)

    def _write_status(self, name: str, suffix: str, text: str, *, durable: bool = True) -> None:
        """Write a status file, unless the agent has deleted its record, because nothing would remove the file then."""
        with self._translate_errors():
            if (self.path / (name + RECORD)).exists():
                self._write(name + suffix, text, durable=durable)

    def _write(self, name: str, text: str, *, durable: bool = True) -> None:
        with self._translate_errors():
            self._make_folder()
            replace_file(self.path / name, text, durable=durable)

    def _make_folder(self) -> None:
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise RecordsError(f"cannot access watchdog records in {self.path}: {error.strerror or error}") from error


def _read_text(file: Path) -> str | None:
    with suppress(FileNotFoundError):
        return file.read_text(errors="replace")  # a binary file fails the signature check anyway
    return None
