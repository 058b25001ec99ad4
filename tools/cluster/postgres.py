"""A real PostgreSQL with its own folder and a free port on loopback. It never runs as root."""

import os
import pwd
import shutil
import signal
import subprocess
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Self

from tools.cluster.folder import Folder
from tools.cluster.process import Part, PartDiedError, free_port
from tools.cluster.waiting import until

PASSWORD = "open-sesame-4711"
"""The password in every returned URL, so that tests can check where it leaks."""

SETTINGS = {
    "listen_addresses": "127.0.0.1",
    "unix_socket_directories": "",
    "max_connections": "100",
    "shared_buffers": "32MB",
    "timezone": "UTC",
    "fsync": "off",  # tests kill the server, never the machine
}


class Postgres:
    """A server inside ``with``, which can be stopped, killed and frozen meanwhile. Tests use databases of their own.

    Raises (entering): PartDiedError or NeverError when it does not start.
    """

    def __init__(self, binaries: Path, **settings: str) -> None:
        self._binaries = binaries
        self._settings = SETTINGS | settings
        self._numbers = count(1)
        self._part: Part | None = None
        self.port = free_port()

    def __enter__(self) -> Self:
        self._holder = Folder()
        self._data = self._holder.path / "data"
        try:
            self._make()
            self.start()
        except BaseException:
            self._holder.remove()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.thaw()
        self.kill()
        self._holder.remove()

    def url(self, database: str) -> str:
        """How the superuser reaches a database."""
        return f"postgresql://boss:{PASSWORD}@127.0.0.1:{self.port}/{database}"

    def database(self) -> str:
        """Make an empty database; its URL."""
        name = f"test_{os.getpid()}_{next(self._numbers)}"
        self.run(f"CREATE DATABASE {name}")
        return self.url(name)

    def run(self, *statements: str, database: str = "postgres") -> list[tuple[object, ...]]:
        """Run statements as the superuser, each in a transaction of its own; the rows of the last one."""
        import psycopg

        rows: list[tuple[object, ...]] = []
        with psycopg.connect(self.url(database), autocommit=True) as connection:
            for statement in statements:
                done = connection.execute(statement.encode())
                rows = done.fetchall() if done.description else []
        return rows

    def start(self) -> None:
        """Start it, unless it runs, and wait until it answers."""
        if self._part and self._part.code is None:
            return
        settings = [word for name, value in self._settings.items() for word in ("-c", f"{name}={value}")]
        command = self._as_nobody("postgres", "-D", str(self._data), "-p", str(self.port), *settings)
        self._part = Part(command, self._holder.path / "postgres.log")
        until("PostgreSQL to answer", self._answers, 120)

    def stop(self) -> None:
        """Stop the server as an operator would, disconnecting its clients."""
        self._end(signal.SIGINT)

    def kill(self) -> None:
        """Kill the server as a power cut would. The next start runs crash recovery."""
        self._end(signal.SIGQUIT)

    def demote(self) -> None:
        """Restart the server as a standby, as happens to the old primary in a failover."""
        self.stop()
        (self._data / "standby.signal").touch()
        self.start()

    def freeze(self) -> None:
        """Freeze the server: connections stay open, but get no response."""
        self._signal_all(signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume a frozen server."""
        self._signal_all(signal.SIGCONT)

    def _end(self, number: signal.Signals) -> None:
        part = self._part
        self._part = None
        if part and part.code is None:
            os.kill(part.pid, number)
            until("PostgreSQL to end", lambda: part.code is not None, 60)

    def _signal_all(self, number: signal.Signals) -> None:
        if self._part:
            pid = self._part.pid
            children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            for process in (pid, *map(int, children)):
                with suppress(ProcessLookupError):  # the session has just ended
                    os.kill(process, number)

    def _answers(self) -> bool:
        import psycopg

        if self._part:
            self._part.check()
        try:
            psycopg.connect(self.url("postgres"), connect_timeout=10).close()
        except psycopg.OperationalError:
            return False
        return True

    def _make(self) -> None:
        secret = self._holder.path / "password"
        secret.write_text(PASSWORD)
        self._data.mkdir(mode=0o700)
        if os.geteuid() == 0:
            self._holder.path.chmod(0o711)
            for path in (self._data, secret):
                shutil.chown(path, *_unprivileged())
        words = ["-D", str(self._data), "-U", "boss", "-A", "scram-sha-256", "--pwfile", str(secret), "-E", "UTF8"]
        command = self._as_nobody("initdb", *words, "--locale=C.UTF-8", "--no-instructions", "--no-sync")
        done = subprocess.run(command, cwd=self._holder.path, capture_output=True, text=True, timeout=120, check=False)
        secret.unlink()
        if done.returncode:
            raise PartDiedError(f"initdb ended with {done.returncode}:\n{done.stderr}")

    def _as_nobody(self, tool: str, *words: str) -> list[str]:
        """Wrap the command to run as an unprivileged user, because PostgreSQL refuses to run as root."""
        command = [str(self._binaries / tool), *words]
        if os.geteuid() != 0:
            return command
        user, group = _unprivileged()
        # the kernel clears the parent-death signal when the user changes
        drop = [shutil.which("setpriv") or "setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups"]
        return [*drop, "--pdeathsig=KILL", *command]


def find_binaries() -> Path | None:
    """Return the folder that contains `initdb` and `postgres`, or None if PostgreSQL is not installed."""
    on_path = shutil.which("initdb")
    places = [Path(on_path).resolve().parent] if on_path else []
    places += sorted(Path("/usr/lib/postgresql").glob("*/bin"), reverse=True)
    return next((place for place in places if (place / "initdb").exists() and (place / "postgres").exists()), None)


def _unprivileged() -> tuple[int, int]:
    """Return the ids of a user who is not root, and of its group."""
    known = {entry.pw_name: entry for entry in pwd.getpwall()}
    who = known.get("postgres") or known["nobody"]
    return who.pw_uid, who.pw_gid
