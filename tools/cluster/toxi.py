"""A real toxiproxy server on a free port of loopback."""

from http.client import HTTPConnection
from pathlib import Path
from typing import Self

from tools.cluster import build
from tools.cluster.process import Part, free_port
from tools.cluster.waiting import until


class Toxi:
    """A toxiproxy server that can be killed and restarted on the same port."""

    def __init__(self, folder: Path) -> None:
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._log = folder / "toxiproxy.log"
        self._part: Part | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._part:
            self._part.stop()

    @property
    def pid(self) -> int:
        """The server's process id."""
        assert self._part, "it was not started"
        return self._part.pid

    def start(self) -> None:
        """Start the server, and wait until it responds."""
        self._part = Part([str(build.toxiproxy()), "-host", "127.0.0.1", "-port", str(self.port)], self._log)
        until("toxiproxy to answer", self._answers, 60, 0.02)

    def kill(self) -> None:
        """Kill the server, as a crash would."""
        if self._part:
            self._part.kill()

    def _answers(self) -> bool:
        if self._part:
            self._part.check()
        connection = HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request("GET", "/version")
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()
