"""A leader lease for agents on the same machine, implemented by locking a file next to the ledger."""

import fcntl
import json
import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import IO, Any

from msgspec import Struct

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError

# The number of attempts to lock the file, and the delay between attempts in seconds.
TRIES = 5
RETRY_AFTER = 0.05


class FileLeaseStore(Struct):
    """A ``LeaseStore`` (see ``lease.py``) backed by a file that is locked with ``flock``.

    The kernel releases the lock when its holder dies, even from SIGKILL; a stopped holder (SIGSTOP) keeps it. Such
    locks are unreliable on network file systems. The file records the holder and the time of the last renewal.
    """

    path: Path
    actor: str
    clock: Clock
    _file: IO[str] | None = None

    @property
    def place(self) -> str:
        return str(self.path)

    def acquire(self) -> bool:
        file = self._open()
        if not self._lock(file):
            file.close()
            return False
        self._file = file
        return self.renew()

    def renew(self) -> bool:
        file = self._file
        if file is None or not self.is_valid():
            return False
        text = json.dumps({"actor": self.actor, "pid": os.getpid(), "beat": self.clock.now().isoformat()})
        with suppress(OSError):  # only the lock matters, so a full disk does not lose the lease
            # overwrite in one call, so that a command never finds the file empty
            os.pwrite(file.fileno(), text.ljust(os.fstat(file.fileno()).st_size).encode(), 0)
        return True

    def is_valid(self) -> bool:
        """Return True if the locked file is still at ``path``. If not, another process could lock a new file there."""
        file = self._file
        if file is None:
            return False
        try:
            return os.path.samestat(os.fstat(file.fileno()), self.path.stat())
        except OSError, ValueError:  # deleted, or closed meanwhile
            return False

    def release(self) -> None:
        file = self._file
        self._file = None
        if file:
            with suppress(OSError):
                file.close()

    def holder(self) -> dict[str, Any]:
        try:
            content = json.loads(self.path.read_text())
        except OSError, ValueError:
            return {}
        return content if isinstance(content, dict) else {}

    def is_taken(self) -> bool | None:
        """Return True if another process has locked the file."""
        try:
            with self.path.open("r") as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except FileNotFoundError:
            return False
        except OSError:
            return True
        return False

    def _open(self) -> IO[str]:
        try:
            return os.fdopen(os.open(self.path, os.O_RDWR | os.O_CREAT, 0o666), "r+")
        except OSError as error:
            hint = "give this user write permission on the file and its directory"
            raise LedgerError(f"cannot open the lock file {self.path}: {error.strerror}; {hint}") from error

    def _lock(self, file: IO[str]) -> bool:
        for tries_left in reversed(range(TRIES)):
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                if tries_left:  # a command that checks for a leader briefly holds a shared lock
                    self.clock.wait(threading.Event(), RETRY_AFTER)
                continue
            return True
        return False
