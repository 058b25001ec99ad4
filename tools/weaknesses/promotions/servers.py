"""Run PostgreSQL, MariaDB or Redis, and really promote a replica of it."""

import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Literal, Protocol, Self

from tools.cluster.postgres import PASSWORD, Postgres
from tools.cluster.process import free_port
from tools.cluster.waiting import until
from tools.weaknesses.images import postgres_binaries
from tools.weaknesses.installation import run
from tools.weaknesses.local import PATH, is_listening
from tools.weaknesses.workers.processes import Processes

Kind = Literal["postgres", "mariadb", "redis"]

MAX_CONNECTIONS = 400
"""The pools of all services share one server during a promotion."""
_ORDERS = "CREATE TABLE orders (item text)"
_URLS = {
    "postgres": f"postgresql://shop:{PASSWORD}@127.0.0.1:{{port}}/shop",
    "mariadb": f"mysql://shop:{PASSWORD}@127.0.0.1:{{port}}/shop",
    "redis": "redis://127.0.0.1:{port}/0",
}


class Server(Protocol):
    """A running server with the shop's empty database."""

    port: int

    def replicate(self, primary: Self) -> None:
        """Become a read-only replica of a server that has had no client yet."""

    def hand_over(self, replica: Self) -> None:
        """Promote the replica, and follow it as a read-only replica."""


def shop_url(kind: Kind, port: int) -> str:
    """Return the URL with which a service reaches its database."""
    return _URLS[kind].format(port=port)


@contextmanager
def open_server(kind: Kind, folder: Path) -> Iterator[Server]:
    """Run a server on a free port. Its files replace the contents of the folder."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    if kind == "postgres":
        with PostgreSQL(postgres_binaries(), max_connections=str(MAX_CONNECTIONS)) as postgres:
            postgres.create_shop()
            yield postgres
    else:
        with closing(Processes(folder)) as processes:
            yield MariaDB(processes) if kind == "mariadb" else Redis(processes)


class PostgreSQL(Postgres):
    """A primary must restart to become a standby, so its clients lose their connections."""

    def create_shop(self) -> None:
        """Create the shop's user and database."""
        self.run(f"CREATE ROLE shop LOGIN PASSWORD '{PASSWORD}'", "CREATE DATABASE shop OWNER shop")
        self.run("SET ROLE shop", _ORDERS, database="shop")

    def replicate(self, primary: Self) -> None:
        self.stop()
        primary.stop()
        shutil.rmtree(self._data)
        run("cp", "--archive", primary._data, self._data)
        primary.start()
        self._follow(primary)
        self._wait_until_streaming()

    def hand_over(self, replica: Self) -> None:
        self.stop()  # this first sends the rest of the log to the replica
        replica.run("SELECT pg_promote()")
        self._follow(replica)
        self._wait_until_streaming()

    def _follow(self, primary: Self) -> None:
        (self._data / "standby.signal").touch()
        (self._data / "postgresql.auto.conf").write_text(f"primary_conninfo = '{primary.url('postgres')}'\n")
        self.start()

    def _wait_until_streaming(self) -> None:
        until(
            "the standby to stream", lambda: self.run("SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")
        )


class MariaDB:
    """A primary turns read-only while it runs, so its clients keep their connections."""

    def __init__(self, processes: Processes) -> None:
        self.port = free_port()
        common = (
            "--no-defaults",
            f"--datadir={processes.folder / 'data'}",
            "--skip-name-resolve",
            "--innodb-log-file-size=8M",
            "--innodb-flush-log-at-trx-commit=0",
        )
        run("mariadb-install-db", *common, "--auth-root-authentication-method=normal", "--skip-test-db")
        network = "--bind-address=127.0.0.1", f"--port={self.port}", "--socket=socket"
        replication = f"--server-id={self.port}", "--log-bin=binlog", "--log-slave-updates"
        command = "mariadbd", *common, "--user=root", *network, *replication, f"--max-connections={MAX_CONNECTIONS}"
        _start(processes, command, self.port)
        self._run(
            "SET sql_log_bin = 0",  # the replica creates the same objects
            "CREATE DATABASE shop",
            "USE shop",
            _ORDERS,
            f"CREATE USER shop IDENTIFIED BY '{PASSWORD}'",
            "GRANT ALL ON shop.* TO shop",  # a global privilege would override read_only
        )

    def replicate(self, primary: Self) -> None:
        source = f"MASTER_HOST = '127.0.0.1', MASTER_PORT = {primary.port}, MASTER_USER = 'root'"
        self._run(
            "SET GLOBAL read_only = ON", f"CHANGE MASTER TO {source}, MASTER_USE_GTID = current_pos", "START SLAVE"
        )
        until("the replica to connect", lambda: self._run("SHOW STATUS LIKE 'Slave_running'").endswith("ON"))

    def hand_over(self, replica: Self) -> None:
        position = self._run("SET GLOBAL read_only = ON", "SELECT @@gtid_binlog_pos")
        until("the replica to catch up", lambda: replica._run("SELECT @@gtid_slave_pos") == position)
        replica._run("STOP SLAVE", "RESET SLAVE ALL", "SET GLOBAL read_only = OFF")
        self.replicate(replica)

    def _run(self, *statements: str) -> str:
        login = "--host=127.0.0.1", f"--port={self.port}", "--user=root"
        return run("mariadb", "--no-defaults", *login, "--skip-column-names", "--execute", "; ".join(statements))


class Redis:
    """A primary turns read-only while it runs, so its clients keep their connections."""

    def __init__(self, processes: Processes) -> None:
        self.port = free_port()
        settings = "--bind", "127.0.0.1", "--port", str(self.port), "--save", "", "--repl-diskless-sync-delay", "0"
        _start(processes, ("redis-server", *settings), self.port)

    def replicate(self, primary: Self) -> None:
        self._run("replicaof", "127.0.0.1", str(primary.port))
        until("the replica to catch up", lambda: "master_link_status:up" in self._run("info", "replication"))

    def hand_over(self, replica: Self) -> None:
        replica._run("replicaof", "no", "one")
        self.replicate(replica)

    def _run(self, *command: str) -> str:
        return run("redis-cli", "-p", str(self.port), *command)


def _start(processes: Processes, command: tuple[str, ...], port: int) -> None:
    server = processes.start(command[0], command, {"PATH": PATH}, processes.folder)
    until(f"{command[0]} to listen", lambda: server.code is not None or is_listening(port))
    server.check()
