"""Record what a Service's users experience, independently of the agent's own measurements."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from math import nan
from pathlib import Path
from statistics import median

from tests.real.harness.release import Release
from tools.cluster.plane import CORE
from tools.cluster.waiting import CLOCK, until
from tools.weaknesses.installation import PYTHON

CLIENT = Path(__file__).with_name("client.py")
SHOPPER = Path(__file__).with_name("shopper.py")


@dataclass(frozen=True, slots=True)
class Result:
    """The result of one request: its start (Unix time), its duration in ms, and the pod that responded."""

    at: float
    ms: float
    pod: str
    error: str = ""


@dataclass(frozen=True)
class Traffic:
    """A running client that sends ``rate`` requests per second, each on a new connection."""

    log: Path
    rate: int

    def results(self) -> list[Result]:
        """Return the requests that have started by now. Waits for them, so that one that hangs counts as a failure."""
        now = CLOCK.now().timestamp()

        def are_finished() -> bool:
            requests = self._read()
            return requests[-1].at > now and len(requests) > round((requests[-1].at - requests[0].at) * self.rate)

        until("the last responses", are_finished, every=0.5)
        return [request for request in self._read() if request.at <= now]

    def _read(self) -> list[Result]:
        *lines, _incomplete = self.log.read_text().split("\n")
        return sorted(map(parse, lines), key=lambda request: request.at)


def send_traffic(
    release: Release, namespace: str, service: str, route: str, rate: int
) -> AbstractContextManager[Traffic]:
    """Send requests to a Service until the block ends. The client runs on the node, so no fault can affect it."""
    return send_requests(release, f"{namespace}-{service}", _address(release, namespace, service) + route, rate)


def send_requests(
    release: Release, name: str, address: str, rate: int, *, method: str = "GET", host: str = "shop"
) -> AbstractContextManager[Traffic]:
    """Send requests to an address, given as ``IP:PORT/PATH``, until the block ends."""
    return _run_client(release, f"requests-{name}", rate, str(CLIENT), "new", address, str(rate), method, host)


def place_orders(release: Release, namespace: str, service: str) -> AbstractContextManager[Traffic]:
    """Order from the shop once a second, until the block ends. Each result is a whole order."""
    return _run_client(release, f"orders-{namespace}", 1, str(SHOPPER), _address(release, namespace, service))


def _address(release: Release, namespace: str, service: str) -> str:
    spec = release.node.admin.get(f"{CORE}/namespaces/{namespace}/services/{service}")["spec"]
    return f"{spec['clusterIP']}:{spec['ports'][0]['port']}"


@contextmanager
def _run_client(release: Release, name: str, rate: int, *arguments: str) -> Iterator[Traffic]:
    with release.node.running(name, str(PYTHON), "-I", "-u", *arguments) as log:
        try:
            until(f"the first response of {name}", log.read_text)
            yield Traffic(log, rate)
        finally:
            shutil.copy(log, release.results)


def parse(line: str) -> Result:
    """Parse a line of ``client.py`` output."""
    at, ms, pod, *error = line.split(" ", 3)
    return Result(float(at), float(ms), "" if pod == "-" else pod, " ".join(error))


def errors(results: Sequence[Result]) -> list[Result]:
    """Return the requests that failed."""
    return [result for result in results if result.error]


def median_ms(results: Sequence[Result]) -> float:
    """Return the median response time. Without requests it is NaN, which fails every comparison."""
    return median(result.ms for result in results) if results else nan
