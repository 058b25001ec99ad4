"""Lock files across processes, and write them atomically so that a crash or power loss never leaves a partial file."""

import fcntl
import os
import threading
from contextlib import suppress
from pathlib import Path

_TRIES = 400

_PAUSE = 0.005  # seconds


def beside(path: Path, end: str) -> Path:
    """Return the path of a companion file, such as ``simian.db.lock`` for ``simian.db``."""
    return path.with_name(f"{path.name}.{end}")


def replace_file(path: Path, text: str | bytes, mode: int = 0o600, *, durable: bool = True) -> None:
    """Atomically create or replace a file, with the permissions ``mode``, subject to the umask.

    If ``durable`` is true, the file is flushed to disk with ``fsync`` before this function returns.

    Raises:
        OSError: the file could not be written; the old one is intact.
    """
    # In the same directory, because a rename is atomic only within one file system.
    new = path.with_name(f".{path.name}.{os.getpid()}.new")
    try:
        new.unlink(missing_ok=True)  # an earlier process with the same pid may have left one
        with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode), "wb") as file:
            file.write(text.encode() if isinstance(text, str) else text)
            if durable:
                file.flush()
                os.fsync(file.fileno())
        new.replace(path)
    except OSError:
        with suppress(OSError):
            new.unlink()
        raise
    if durable:
        sync_folder(path.parent)


def sync_folder(folder: Path) -> None:
    """Flush a directory to disk, so that a new or replaced file survives a power loss."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def lock_file(file: int) -> bool:
    """Lock an open file or folder until it is closed. Return False if the lock is not free within 2 seconds."""
    # Poll, because a blocking flock() has no timeout.
    for _ in range(_TRIES):
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            threading.Event().wait(_PAUSE)
        else:
            return True
    return False
