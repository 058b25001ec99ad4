"""The SQLite ledger backend: durable after each commit, and safe for several processes to write to."""

import os
import shutil
import sqlite3
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from simian_army.core.util.errors import LedgerError
from simian_army.ledger.database import Connection, Database
from simian_army.ledger.url import DatabaseUrl

LOCK_TIMEOUT_MS = 10_000
"""How long to wait for a database lock, in milliseconds."""
SYNCHRONOUS = "FULL"
"""SQLite's ``synchronous`` setting, which makes each commit wait until its data is on disk."""

# Per-connection cache sizes. A larger page cache saves no time, because the kernel caches the file too.
CACHE_KB = 500
CACHED_STATEMENTS = 20

MIN_FREE_BYTES = 1 << 20
"""The free space below which a disk counts as full. A failed write can leave a few blocks, and a run needs more."""

_OTHERS = 0o007
"""The permission bits for users who are neither a file's owner nor in its group."""
_WAL_TRIES = 500
_WAL_PAUSE = 0.02  # seconds


class SqliteConnection(Connection):
    """A connection to an SQLite file."""

    dialect = "sqlite"

    def begin(self, *, write: bool) -> None:
        self.execute("BEGIN IMMEDIATE" if write else "BEGIN")

    def has_table(self, name: str) -> bool:
        return self.value("SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = :name", name=name) is not None


class SqliteDatabase(Database):
    """A ledger database in an SQLite file. With ``read_only``, the file is neither created nor modified.

    Raises:
        LedgerError: the URL does not name a file, or its directory does not exist.
    """

    def __init__(self, url: DatabaseUrl, *, read_only: bool = False) -> None:
        self._path = _database_file(url)
        self._read_only = read_only
        self._turn = threading.Lock()
        super().__init__(str(url), sqlite3, file=self._path)

    def connect(self) -> Connection:
        if self._read_only:
            connection = _open(_read_only_uri(self._path), LOCK_TIMEOUT_MS / 1000)
            connection.execute("PRAGMA query_only=ON")
            return SqliteConnection(connection)
        _keep_private(self._path)
        connection = _open(str(self._path))
        try:
            _use_write_ahead_log(connection)
            connection.execute(f"PRAGMA busy_timeout={LOCK_TIMEOUT_MS}")
            connection.execute(f"PRAGMA synchronous={SYNCHRONOUS}")
            connection.execute(f"PRAGMA cache_size=-{CACHE_KB}")
        except sqlite3.Error:  # the file is damaged or locked
            connection.close()
            raise
        return SqliteConnection(connection)

    def is_full(self) -> bool:
        with suppress(OSError):
            usage = shutil.disk_usage(self._path)
            return usage.total > 0 and usage.free < MIN_FREE_BYTES  # some file systems report no sizes
        return False

    @contextmanager
    def write(self) -> Iterator[Connection]:
        # a thread waiting on SQLite's own lock may notice 0.1 s late that it is free, and lose it to another
        has_turn = self._turn.acquire(timeout=LOCK_TIMEOUT_MS / 1000)
        try:
            with super().write() as connection:
                yield connection
        finally:
            if has_turn:
                self._turn.release()


def _open(uri: str, timeout: float = 0) -> sqlite3.Connection:
    # isolation_level=None: the driver would start transactions late, and without the write lock
    connection = sqlite3.connect(
        uri,
        timeout=timeout,
        isolation_level=None,
        check_same_thread=False,
        cached_statements=CACHED_STATEMENTS,
        uri=True,
    )
    connection.text_factory = _decode
    return connection


def _read_only_uri(file: Path) -> str:
    """Return the URI for reading a database. It may allow writes, so the caller must set ``PRAGMA query_only``.

    SQLite needs two auxiliary files (``-wal`` and ``-shm``) even to read, so the URI uses:

    - ``mode=ro`` if the ``-wal`` file already exists.
    - ``mode=rw`` if SQLite has to create these files, because only a writable connection removes them on close.
    - ``immutable=1`` if SQLite cannot create them, such as on a read-only volume. SQLite then assumes that there are no
      writers, which is true as long as the auxiliary files do not exist.
    """
    uri = file.absolute().as_uri()
    if file.with_name(f"{file.name}-wal").exists():
        return f"{uri}?mode=ro"
    return f"{uri}?mode=rw" if os.access(file.parent, os.W_OK) else f"{uri}?immutable=1"


def _decode(text: bytes) -> str:
    """Decode a column leniently, so that verification continues even if tampering has left invalid UTF-8."""
    return text.decode(errors="surrogateescape")


def _database_file(url: DatabaseUrl) -> Path:
    if url.servers or url.database in {"", ":memory:"} or url.database.startswith("file:"):
        raise LedgerError("an SQLite ledger must be a file: use sqlite:///simian.db or sqlite:////full/path.db")
    file = Path(url.database)
    if not file.parent.is_dir():
        raise LedgerError(
            f"the ledger's directory, {file.parent}, does not exist: create it with `mkdir -p {file.parent}`"
        )
    return file


def _keep_private(file: Path) -> None:
    """Create the ledger file with owner-only access, because the data for reverting a fault may include passwords.

    An existing file may be world-readable, because version 0.1.0 created it that way. If so, we remove world access.
    Group permissions are left alone. SQLite gives its ``-wal`` and ``-shm`` files the same mode.
    """
    with suppress(OSError):  # SQLite reports any problem with the file, and another user may own it
        # O_EXCL never opens an existing file; closing one would release our other connections' locks
        os.close(os.open(file, os.O_RDONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))
    for end in ("", "-wal", "-shm", ".head"):
        with suppress(OSError):
            path = file.with_name(f"{file.name}{end}")
            mode = path.stat().st_mode
            if mode & _OTHERS:
                path.chmod(mode & 0o777 & ~_OTHERS)


def _use_write_ahead_log(connection: sqlite3.Connection) -> None:
    """Enable the write-ahead log, retrying for up to 10 s.

    The retry loop is needed because SQLite ignores ``busy_timeout`` when two processes change the journal mode at the
    same time.
    """
    for _ in range(_WAL_TRIES):
        try:
            connection.execute("PRAGMA journal_mode=WAL")
        except sqlite3.OperationalError as error:
            if "locked" not in str(error):
                raise
            threading.Event().wait(_WAL_PAUSE)
        else:
            return
    connection.execute("PRAGMA journal_mode=WAL")


_NETWORK_FILE_SYSTEMS = frozenset({"9p", "afs", "ceph", "cifs", "fuse.glusterfs", "fuse.sshfs", "nfs", "nfs4", "smb3"})


def network_file_system(file: Path, mounts: Path = Path("/proc/self/mountinfo")) -> str:
    """Return the type of network file system that holds the file; empty if the file system is local or unknown.

    SQLite's locks and write-ahead log are unreliable on network file systems (sqlite.org/useovernet.html).
    """
    try:
        lines = [line.split() for line in mounts.read_text().splitlines()]
    except OSError:  # not on Linux
        return ""
    types = {Path(fields[4]): fields[fields.index("-") + 1] for fields in lines if "-" in fields}
    found = next((types[folder] for folder in file.resolve().parents if folder in types), "")
    return found if found in _NETWORK_FILE_SYSTEMS else ""
