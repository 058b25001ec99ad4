"""Buffer events in a file while the ledger is unavailable, so that they survive a crash."""

import errno
import hashlib
import hmac
import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.files import beside, lock_file, replace_file, sync_folder
from simian_army.core.util.values import Value
from simian_army.ledger.rows import canonical_json, from_row, to_row

MAX_SHOWN = 80  # characters of a damaged line in a message
_UNREADABLE = (ValueError, TypeError, KeyError, RecursionError, LedgerError)


class FileSpool(Value):
    """Buffers events in a JSON Lines file while the ledger is unavailable. Several processes may share the file.

    Each line holds one event, signed with the fleet key. A damaged line is saved in ``PATH.damaged`` and reported as a
    STUCK event, because it may have recorded a failed revert. The remaining lines are still read.

    ``earlier_key`` is the ledger's key until a rotation is recorded, and verifies the events that were buffered before.
    """

    path: Path
    key: bytes
    clock: Clock
    actor: str
    earlier_key: bytes | None = None

    __repr__ = object.__repr__  # the default repr would expose the key

    def waiting(self) -> bool:
        """Return whether the spool file has events that are waiting to be written to the ledger."""
        try:
            return self.path.stat().st_size > 0
        except OSError:
            return False

    def add(self, *events: AuditEvent) -> None:
        """Append events to the spool file, and flush them to disk.

        Raises:
            LedgerError: the events could not be written.
        """
        text = "".join(self._to_line(event) for event in events).encode()
        with self._locked(), _open(self.path) as file:
            end = os.lseek(file, 0, os.SEEK_END)
            # a crash may have cut off the last line; start a new one, or both would be lost
            text = text if _ends_with_newline(file, end) else b"\n" + text
            try:
                _write(file, text)
                os.fsync(file)
            except OSError:
                os.ftruncate(file, end)  # a partial line would later be reported as damaged
                raise

    def read(self) -> tuple[Sequence[AuditEvent], int]:
        """Return all spooled events in order, and their total size in bytes, which the caller later passes to ``drop``.

        Raises:
            LedgerError: the file cannot be read.
        """
        with self._locked():
            content = self.path.read_bytes() if self.path.exists() else b""
        lines = content.decode(errors="replace").split("\n")
        return [self._read_line(line, number) for number, line in enumerate(lines, 1) if line.strip()], len(content)

    def drop(self, size: int) -> None:
        """Remove the first ``size`` bytes of the spool file, keeping any events that were appended since ``read``.

        Raises:
            LedgerError: the file cannot be written; the next ``read`` returns the same events again.
        """
        with self._locked():
            content = self.path.read_bytes()
            self._keep_damaged_lines(content[:size])
            replace_file(self.path, content[size:])

    def _to_line(self, event: AuditEvent) -> str:
        row = to_row(event)
        return canonical_json({"event": row, "mac": _sign(self.key, row)}) + "\n"

    def _read_line(self, line: str, number: int) -> AuditEvent:
        """Parse one line of the spool file into an event.

        If the line is damaged, return a ``STUCK`` (revert failed) event to warn the user. The line may have recorded
        the result of a revert, so a fault could still be active.
        """
        try:
            return self._parse(line)
        except _UNREADABLE as error:
            return self._report_damage(line, f"line {number} of {self.path}: {error}")

    def _parse(self, line: str) -> AuditEvent:
        fields = json.loads(line)
        row = fields["event"]
        signature = str(fields["mac"]).encode(errors="replace")
        keys = filter(None, (self.key, self.earlier_key))
        if not any(hmac.compare_digest(signature, _sign(key, row).encode()) for key in keys):
            raise ValueError("invalid signature: the event was modified, or signed with a different fleet key")
        return from_row({**row, "hash": ""})

    def _report_damage(self, line: str, reason: str) -> AuditEvent:
        detail = (
            f"an event queued for the ledger cannot be read ({reason}), so the result of a revert may have been lost. "
            f"The damaged entry starts with {line[:MAX_SHOWN]!r} and was saved to {self.path.name}.damaged"
        )
        data = EndData(detail=detail, fault="", reason="spool")
        # the same line always gives the same key, so that it is reported once
        key = f"damaged/{hashlib.sha256(line.encode()).hexdigest()[:32]}"
        return AuditEvent(self.clock.now(), "", Phase.STUCK, self.actor, dry_run=False, key=key, data=data.data)

    def _keep_damaged_lines(self, content: bytes) -> None:
        lines = [line for line in content.split(b"\n") if line.strip() and not self._is_readable(line)]
        if not lines:
            return
        with _open(beside(self.path, "damaged")) as file:
            os.lseek(file, 0, os.SEEK_END)
            _write(file, b"".join(line + b"\n" for line in lines))
            os.fsync(file)

    def _is_readable(self, line: bytes) -> bool:
        try:
            self._parse(line.decode())
        except _UNREADABLE:
            return False
        return True

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """Lock the spool. The lock is on a separate file, because ``drop`` replaces the spool file."""
        try:
            with _open(beside(self.path, "lock")) as file:
                if not lock_file(file):
                    raise LedgerError(
                        f"the ledger's spool file {self.path} is locked by another process: "
                        f"run `fuser` on {self.path}.lock to find the PID"
                    )
                yield
        except OSError as error:
            advice = "grant this user write permission on the spool files and their directory"
            if error.errno == errno.ENOSPC:
                advice = "free some disk space, or enlarge the volume"
            raise LedgerError(f"cannot access the event spool {self.path} ({error}): {advice}") from error


def _sign(key: bytes, row: Any) -> str:
    return hmac.digest(key, canonical_json({"spool": row}).encode(), "sha256").hex()


@contextmanager
def _open(path: Path) -> Iterator[int]:
    """Open a file for reading and writing. A missing file is created, readable only by its owner."""
    is_new = not path.exists()
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        if is_new:
            sync_folder(path.parent)
        yield file
    finally:
        os.close(file)


def _ends_with_newline(file: int, end: int) -> bool:
    return end == 0 or os.pread(file, 1, end - 1) == b"\n"


def _write(file: int, data: bytes) -> None:
    while data:
        data = data[os.write(file, data) :]
