"""Run Redis or RabbitMQ in a network namespace of its own, and really restart it or fail it over."""

import shutil
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from tools.cluster.process import Part
from tools.cluster.waiting import until
from tools.weaknesses.installation import run
from tools.weaknesses.local import PATH, is_listening, leave_network
from tools.weaknesses.workers.processes import Processes, kill_tree
from tools.weaknesses.workers.software import rabbitmq

STANDBY_PORT = 7000
START_LIMIT = 300
"""RabbitMQ needs about ten seconds of CPU time to start, and the machine may be busy."""


@contextmanager
def open_broker(name: str, folder: Path) -> Iterator[Broker]:
    """Move the calling thread into a new network namespace permanently, and run a broker there in an emptied folder."""
    leave_network()
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    with closing(Processes(folder)) as processes:
        yield Redis(processes) if name == "redis" else RabbitMQ(processes)


class Broker(ABC):
    """A running broker on its usual port. Use it only in the thread that called ``open_broker``."""

    port: int

    def __init__(self, processes: Processes) -> None:
        self.processes = processes
        self._primary = self._serve(self.port)

    @abstractmethod
    def stop(self) -> None:
        """Shut the broker down in an orderly way."""

    @abstractmethod
    def resume(self) -> None:
        """Start the stopped broker with its data, and wait until it accepts connections."""

    def start_standby(self) -> None:
        """Start a second server. Call this before any client connects, so that the kernel tracks every connection."""
        self._serve(STANDBY_PORT)
        _iptables("-A INPUT -m conntrack --ctstate NEW")

    def fail_over(self) -> None:
        """Send new connections to the standby, and drop every packet of the old ones, as if their server had died."""
        _iptables(f"-t nat -A OUTPUT -p tcp --dport {self.port} -j REDIRECT --to-ports {STANDBY_PORT}")
        # Packets are dropped on arrival, because a sender would notice a drop in OUTPUT.
        _iptables(f"-A INPUT -p tcp -m conntrack --ctreplsrcport {self.port} -j DROP")
        # Once the kernel forgets an old connection, its retransmissions must not reach the standby and be reset.
        _iptables("-A INPUT -p tcp ! --syn -m conntrack --ctstate NEW,INVALID -j DROP")
        kill_tree(self._primary)

    @abstractmethod
    def _launch(self, port: int, data: Path) -> Part:
        """Start a server."""

    def _serve(self, port: int) -> Part:
        data = self.processes.folder / f"data-{port}"
        data.mkdir(exist_ok=True)
        server = self._launch(port, data)
        until("the broker to listen", lambda: server.code is not None or is_listening(port), START_LIMIT)
        server.check()
        return server


class Redis(Broker):
    """Redis, which saves its data when it stops. Its standby is a replica."""

    port = 6379

    def stop(self) -> None:
        self._primary.stop()

    def resume(self) -> None:
        self._primary = self._serve(self.port)

    def start_standby(self) -> None:
        super().start_standby()
        self._on_standby("replicaof", "127.0.0.1", str(self.port))
        until("the replica to catch up", lambda: "master_link_status:up" in self._on_standby("info"), every=1)

    def fail_over(self) -> None:
        self._on_standby("replicaof", "no", "one")
        super().fail_over()

    def _launch(self, port: int, data: Path) -> Part:
        return self.processes.start("redis", ("redis-server", "--port", str(port)), {"PATH": PATH}, data)

    def _on_standby(self, *command: str) -> str:
        return run("redis-cli", "-p", str(STANDBY_PORT), *command)


class RabbitMQ(Broker):
    """RabbitMQ. Its standby starts empty, and clients declare their queues again.

    It restarts as with ``rabbitmqctl stop_app`` and ``start_app``, because booting Erlang outlasts a short outage.
    """

    port = 5672

    def __init__(self, processes: Processes) -> None:
        (self._erts,) = rabbitmq().glob("usr/lib/erlang/erts-*/bin")
        # Debian's `erl` script only sets variables, to paths under /usr.
        (processes.folder / "erl").symlink_to(self._erts / "erlexec")
        # Otherwise Erlang starts its port mapper as a daemon, which would outlive the experiment.
        processes.start("epmd", (str(self._erts / "epmd"),), {}, processes.folder)
        until("epmd to listen", lambda: is_listening(4369))
        super().__init__(processes)

    def stop(self) -> None:
        self._call("rabbit stop")

    def resume(self) -> None:
        self._call("rabbit start")
        until("RabbitMQ to listen", lambda: is_listening(self.port))

    def _launch(self, port: int, data: Path) -> Part:
        (server,) = rabbitmq().glob("usr/lib/rabbitmq/lib/*/sbin/rabbitmq-server")
        environment = {
            "PATH": f"{self.processes.folder}:{PATH}",
            "HOME": data,
            "LANG": "C.UTF-8",
            "ROOTDIR": self._erts.parents[1],
            "BINDIR": self._erts,
            "EMU": "beam",
            "PROGNAME": "erl",
            "RUNNING_UNDER_SYSTEMD": "true",  # the script then replaces itself with Erlang
            "RABBITMQ_NODENAME": f"rabbit{port}@localhost",
            "RABBITMQ_NODE_PORT": port,
            "RABBITMQ_MNESIA_BASE": data,
            "RABBITMQ_LOG_BASE": data,
            "RABBITMQ_ENABLED_PLUGINS_FILE": data / "plugins",
            # One scheduler that never spins.
            "RABBITMQ_SERVER_ERL_ARGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -setcookie simian",
        }
        return self.processes.start("rabbitmq", (str(server),), environment, data)

    def _call(self, function: str) -> None:
        node = f"127.0.0.1:{self.port + 20000}"  # RabbitMQ's default port for other Erlang nodes
        run(self._erts / "erl_call", "-address", node, "-h", "control", "-c", "simian", "-a", function)


def _iptables(rule: str) -> None:
    run("iptables", "--wait", *rule.split())
