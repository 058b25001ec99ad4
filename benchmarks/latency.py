"""Measure the overhead of a proxy pod without toxics, compared with a direct connection.

A Service's connections pay this overhead during `service-latency`, in addition to the requested latency.
"""

import asyncio
import os
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter

import msgspec

from benchmarks.parts.process import megabytes
from simian_army.sidecar.proxy_pod.messages import SPEC_VARIABLE, ProxiedPort, ProxySpec, forwarded_ports
from tools.cluster.links import Links
from tools.cluster.process import free_port
from tools.cluster.toxi import Toxi
from tools.cluster.waiting import CLOCK, until
from tools.figures import Figure, report_figures

SECONDS = 3.0
MANY = 50
OPEN = 1000
REQUEST = b"x" * 200
ECHO = """
import asyncio, sys
class Echo(asyncio.Protocol):
    def connection_made(self, transport): self.transport = transport
    def data_received(self, data): self.transport.write(data)
async def main():
    server = await asyncio.get_running_loop().create_server(Echo, "127.0.0.1", int(sys.argv[1]), backlog=2000)
    await server.serve_forever()
asyncio.run(main())
"""


async def ask_for(
    seconds: float, port: int, *, delay: float = 0.0, pause: float = 0.0, reconnect: bool = False
) -> list[float]:
    """Send requests sequentially over one connection, and return each response time in seconds."""
    times = list[float]()
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    await asyncio.sleep(delay)
    end = perf_counter() + seconds
    while perf_counter() < end:
        start = perf_counter()
        if reconnect:
            writer.close()
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(REQUEST)
        await reader.readexactly(len(REQUEST))
        times.append(perf_counter() - start)
        if pause:
            await asyncio.sleep(pause)
    writer.close()
    return times


async def ask_all(connections: int, port: int, *, pause: float = 0.0) -> list[float]:
    """Like ``ask_for``, but over many concurrent connections, whose starts are staggered over the first pause."""
    delays = (pause * number / connections for number in range(connections))
    clients = (ask_for(SECONDS, port, delay=delay, pause=pause) for delay in delays)
    return [taken for times in await asyncio.gather(*clients) for taken in times]


def percentile(times: Sequence[float], share: float) -> float:
    """Return the response time at the quantile ``share``, in milliseconds."""
    return sorted(times)[int(len(times) * share)] * 1000


def print_row(title: str, unit: str, direct: float, proxied: float) -> None:
    print(f"{title:44} {direct:9,.2f} {unit:3} {proxied:9,.2f} {unit:3} {proxied / direct:6.2f} x")


def compare(direct: int, proxied: int) -> list[Figure]:
    """Print the response times of both ports, and return the proxy's overhead."""
    figures = []
    for title, reconnect in (("one connection", False), ("new connection per request", True)):
        both = [asyncio.run(ask_for(SECONDS, port, reconnect=reconnect)) for port in (direct, proxied)]
        for name, share in (("p50", 0.5), ("p99", 0.99)):
            print_row(f"{title}, {name}", "ms", *(percentile(times, share) for times in both))
        without, through = (percentile(times, 0.5) for times in both)
        figures.append(Figure(f"{title}, added", through - without, "ms", limit=3 if reconnect else 1, target=1))
    rates = [len(asyncio.run(ask_all(MANY, port))) / SECONDS for port in (direct, proxied)]
    print_row(f"{MANY} connections, requests per second", "/s", *rates)
    return [*figures, Figure("direct throughput", rates[0] / rates[1], "x that of the proxy", limit=5)]


def processor_seconds(pid: int) -> float:
    """Return the user and system time of a process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure_load(processes: Mapping[str, int], port: int) -> None:
    """Print these processes' resource usage with many open connections that each send one request per second."""
    memory = {name: megabytes(pid) for name, pid in processes.items()}
    used = {name: processor_seconds(pid) for name, pid in processes.items()}
    start = perf_counter()
    times = asyncio.run(ask_all(OPEN, port, pause=1.0))
    taken = perf_counter() - start
    print(f"{OPEN:,} connections, {len(times) / SECONDS:,.0f} requests per second: p50 {percentile(times, 0.5):.1f} ms")
    for name, pid in processes.items():
        share = (processor_seconds(pid) - used[name]) / taken
        print(f"  {name}: {megabytes(pid):.0f} MB ({memory[name]:.0f} MB before), {share:.2f} CPU cores")


@contextmanager
def program(port: int, *words: str, **variables: str) -> Iterator[int]:
    """Run a Python program that listens on this port, and yield its process ID."""
    process = subprocess.Popen([sys.executable, *words], env={**os.environ, **variables})
    try:
        until("a program to listen", lambda: accepts(port))
        yield process.pid
    finally:
        process.kill()
        process.wait()


def accepts(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


def main() -> int:
    direct = free_port()
    proxied = free_port()
    spec = ProxySpec((ProxiedPort("echo", proxied, f"127.0.0.1:{direct}"),), (), CLOCK.now(), 0)
    variables = {SPEC_VARIABLE: msgspec.json.encode(spec).decode()}
    (port,) = forwarded_ports(spec.ports)
    with (
        TemporaryDirectory(prefix="simian-bench-") as folder,
        Toxi(Path(folder)) as toxi,
        program(direct, "-c", ECHO, str(direct)),
        program(int(port.upstream.rpartition(":")[2]), "-m", "simian_army.sidecar.forwarder", **variables) as forwarder,
    ):
        Links(toxi.url).proxy("echo", listen=f"127.0.0.1:{proxied}", upstream=port.upstream)
        print(f"{'200-byte requests':44} {'direct':>13} {'proxy pod':>13} {'ratio':>8}")
        figures = compare(direct, proxied)
        measure_load({"toxiproxy": toxi.pid, "forwarder": forwarder}, proxied)
    return report_figures(figures)


if __name__ == "__main__":
    sys.exit(main())
