"""Run an embedded server with targets in a separate process, as a real server would be.

The process prints its URL. For each line of standard input, it prints when it last handled a write request.
"""

import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import IO

from simian_army.embedded.aws import CloudServer
from simian_army.embedded.kube.server import KubeServer
from simian_army.embedded.toxiproxy.server import ToxiServer
from tools.cluster import world
from tools.cluster.waiting import CLOCK, pause

LOOK_EVERY = 0.002  # seconds
PODS_EACH = 10


@dataclass(frozen=True, slots=True)
class ServerProcess:
    """A server that runs in another process."""

    url: str
    questions: IO[str]
    answers: IO[str]

    def last_write(self) -> datetime:
        """Return the time when the server last handled a write request."""
        self.questions.write("\n")
        self.questions.flush()
        return datetime.fromisoformat(self.answers.readline().strip())


@contextmanager
def server_process(platform: str, count: int) -> Iterator[ServerProcess]:
    """Run a platform's embedded server with ``count`` proxies, nodes or instances."""
    command = [sys.executable, "-m", "benchmarks.parts.server", platform, str(count)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdin
        assert process.stdout
        yield ServerProcess(process.stdout.readline().strip(), process.stdin, process.stdout)
        process.stdin.close()  # EOF makes the server exit


def proxies(count: int) -> ToxiServer:
    proxy = {"listen": "127.0.0.1:0", "upstream": "127.0.0.1:9"}
    return ToxiServer([{"name": f"proxy-{number}", **proxy} for number in range(count)])


def nodes(count: int) -> KubeServer:
    server = KubeServer()
    for number in range(count):
        server.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"node-{number}"}})
    return server


def pods(count: int) -> KubeServer:
    """Return a server with opted-in Deployments of ten pods each."""
    server = nodes(10)
    for number in range(count // PODS_EACH):
        server.apply(world.deployment(f"web-{number}", PODS_EACH, {}, {"simian-army/chaos": "enabled"}))
    return server


def instances(count: int) -> CloudServer:
    """Return a server without instances: the client creates them."""
    del count
    return CloudServer()


SERVERS: Mapping[str, Callable[[int], ToxiServer | KubeServer | CloudServer]] = {
    "toxiproxy": proxies,
    "kubernetes": nodes,
    "pods": pods,
    "aws": instances,
}


def main(platform: str, count: str) -> None:
    with SERVERS[platform](int(count)) as server:
        last_write = CLOCK.now()
        answered = len(server.writes)

        def look() -> None:
            nonlocal last_write, answered
            while True:
                if len(server.writes) != answered:
                    last_write = CLOCK.now()
                    answered = len(server.writes)
                pause(LOOK_EVERY)

        threading.Thread(target=look, daemon=True).start()
        print(server.url, flush=True)
        for _ in sys.stdin:
            print(last_write.isoformat(), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
