"""Record the counters of HAProxy, Spring Boot, and OpenTelemetry's Java agent and Python SDK during each fault.

``python -m benchmarks.counter_sources.record FOLDER`` takes 15 minutes, and rewrites the recording in ``tests/``. It
needs haproxy, Java, Maven and uv. ``--install`` only downloads the programs into the folder. The ports are fixed, so
record in a network namespace that has only loopback.
"""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

from simian_army.core.util.errors import PlatformError
from simian_army.counters.samples import Period, read_samples
from simian_army.platforms.probe_server import ProbeServer
from tools.cluster import build
from tools.cluster.process import Part
from tools.cluster.waiting import CLOCK, until

HERE = Path(__file__).parent
RECORDING = HERE.parents[1] / "tests/counters/recorded_sources.txt"
HOST = "127.0.0.1"
PROMETHEUS = ProbeServer(f"http://{HOST}:9090", CLOCK, timeout=30)

SERVICE_PORTS = {8000: 9000, 8001: 9001, 8002: 9002}
"""Each port of the Service, and the port of the server behind it: Spring, gRPC and Flask."""

METRICS_PORTS = {"haproxy": 9101, "java-agent": 9102, "python-sdk": 9103, "spring": 9000}
COUNTERS = '{__name__=~"(http|rpc)_.*seconds_count|haproxy_backend_http_responses_total"}'
PYTHON_PACKAGES = (
    "flask",
    "requests",
    "opentelemetry-distro",
    "opentelemetry-exporter-prometheus",
    "opentelemetry-instrumentation-flask",
    "opentelemetry-instrumentation-requests",
)

HEALTHY = "200 0"
FAULTS = {
    "healthy": HEALTHY,
    "404s": "404 0",
    "refusals": HEALTHY,
    "empty": HEALTHY,
    "500s": "500 0",
    "abandoned": "200 8",  # the clients give up after 4 s, and HAProxy after 12 s
    "hung": "200 600",
}
"""The status that the servers return during each fault, and the seconds for which they wait first."""

WARM_UP = 40
BASELINE = 120
FAULT_SECONDS = 15
PAUSE = 65


class Service:
    """Forwards connections to the servers, as a cluster IP does, and publishes the Service's names."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._connections: set[asyncio.StreamWriter] = set()

    async def open(self) -> None:
        """Accept connections."""
        self._listeners = [
            await asyncio.start_server(partial(self._forward, target), HOST, port)
            for port, target in SERVICE_PORTS.items()
        ]

    def close(self) -> None:
        """Close the open connections, and refuse new ones."""
        for closable in (*self._listeners, *self._connections):
            closable.close()

    async def set_endpoints(self, *, exist: bool) -> None:
        """Add or remove the endpoints, as DNS does for a headless Service, and the ingress controller for HAProxy."""
        names = "api api.shop api.shop.svc.cluster.local" if exist else ""
        _replace(self._folder / "hosts", f"{HOST} localhost {names}\n")
        reader, writer = await asyncio.open_connection(HOST, 9998)
        writer.write(f"set server shop_svc_api_http/SRV_1 state {'ready' if exist else 'maint'}\n".encode())
        await reader.read()
        writer.close()

    async def _forward(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections.add(writer)
        with suppress(OSError):
            server_reader, server_writer = await asyncio.open_connection(HOST, port)
            await asyncio.gather(_copy(reader, server_writer), _copy(server_reader, writer))
        self._connections.remove(writer)
        writer.close()


def install(folder: Path) -> None:
    """Download the libraries, and compile the Java program."""
    commands = (
        ("uv", "venv", "--allow-existing", "venv"),
        ("uv", "pip", "install", "--python", "venv/bin/python", *PYTHON_PACKAGES),
        ("mvn", "-q", "-f", HERE / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={folder / 'lib'}"),
        ("sh", "-c", "mv lib/opentelemetry-javaagent-*.jar agent.jar"),
        ("javac", "-cp", "lib/*", "-d", "classes", HERE / "Shop.java"),
    )
    folder.mkdir(exist_ok=True)
    for command in commands:
        subprocess.run(command, cwd=folder, check=True)
    build.prometheus()


def record(folder: Path) -> None:
    """Run the programs, inject each fault, and write the recording."""
    os.chdir(folder)
    _replace(folder / "fault", HEALTHY)
    _replace(folder / "hosts", f"{HOST} localhost api api.shop api.shop.svc.cluster.local\n")
    (folder / "prometheus.yml").write_text(json.dumps(_scrape_config()))
    with ExitStack() as stack:
        for name, command in _commands().items():
            stack.callback(Part(["/usr/bin/env", *command], folder / f"{name}.log").kill)
        until("the programs to start", _are_all_scraped, 600, 2)
        began, starts = asyncio.run(_inject_faults(folder))
        found = read_samples(PROMETHEUS, COUNTERS, Period(began, _now()))

    lines = [
        "# Written by benchmarks/counter_sources. Times are seconds since the baseline began.",
        f"# Each fault lasted {FAULT_SECONDS} s. Each series is followed by its samples, as SECOND=VALUE.",
        *(f"fault {name}\t{start - began:.1f}" for name, start in starts.items()),
    ]
    for series in found:
        labels = dict(series.labels)
        name = labels.pop("__name__")
        matchers = ",".join(f"{label}={json.dumps(value)}" for label, value in labels.items())
        samples = " ".join(f"{time - began:.1f}={value:.0f}" for time, value in series.samples)
        lines.append(f"{name}{{{matchers}}}\t{samples}")
    RECORDING.write_text("\n".join(lines) + "\n")


def _commands() -> dict[str, list[str]]:
    telemetry = [
        "OTEL_METRICS_EXPORTER=prometheus",
        "OTEL_TRACES_EXPORTER=none",
        "OTEL_LOGS_EXPORTER=none",
        f"OTEL_EXPORTER_PROMETHEUS_HOST={HOST}",
        "OTEL_SEMCONV_STABILITY_OPT_IN=http/dup,rpc/dup",  # both the stable and the older conventions
    ]
    java = [
        *("java", "-javaagent:agent.jar", "-XX:TieredStopAtLevel=1", "-cp", "classes:lib/*"),
        *("-Djdk.net.hosts.file=hosts", "-Dsun.net.inetaddr.ttl=0", "-Dsun.net.inetaddr.negative.ttl=0"),
        "shop.Shop",
        "--server.port=9000",
        "--spring.threads.virtual.enabled=true",
        "--spring.http.clients.read-timeout=4s",
        "--management.endpoints.web.exposure.include=prometheus",
    ]
    python = ["venv/bin/opentelemetry-instrument", "venv/bin/python", str(HERE / "shop.py")]
    return {
        "haproxy": ["haproxy", "-f", str(HERE / "haproxy.cfg")],
        "java": [*telemetry, f"OTEL_EXPORTER_PROMETHEUS_PORT={METRICS_PORTS['java-agent']}", *java],
        "python": [*telemetry, f"OTEL_EXPORTER_PROMETHEUS_PORT={METRICS_PORTS['python-sdk']}", *python],
        "prometheus": [str(build.prometheus()), f"--web.listen-address={HOST}:9090"],
    }


def _scrape_config() -> dict[str, object]:
    """Return a job for each program, with the labels that a PodMonitor attaches."""
    jobs = []
    for name, port in METRICS_PORTS.items():
        labels = {"namespace": "shop", "pod": "api-7d9c6b5f48-x2k4q"}
        if name == "haproxy":
            labels = {"namespace": "ingress", "pod": "haproxy-0"}
        path = "/actuator/prometheus" if name == "spring" else "/metrics"
        target = {"targets": [f"{HOST}:{port}"], "labels": labels}
        jobs.append({"job_name": name, "metrics_path": path, "static_configs": [target]})
    return {"global": {"scrape_interval": "10s"}, "scrape_configs": jobs}


def _are_all_scraped() -> bool:
    try:
        found = read_samples(PROMETHEUS, 'up{job!=""}', Period(_now() - 20, _now()))
    except PlatformError:
        return False
    return sum(series.samples[-1][1] for series in found) == len(METRICS_PORTS)


async def _inject_faults(folder: Path) -> tuple[float, dict[str, float]]:
    """Return the Unix times at which the baseline and each fault began."""
    service = Service(folder)
    await service.open()
    traffic = asyncio.create_task(_call_haproxy())
    await asyncio.sleep(WARM_UP)
    began = _now()
    await asyncio.sleep(BASELINE)

    starts = {}
    for name, response in FAULTS.items():
        starts[name] = _now()
        is_refusing = name in ("refusals", "empty")
        _replace(folder / "fault", response)
        await service.set_endpoints(exist=name != "empty")
        if is_refusing:
            service.close()
        await asyncio.sleep(FAULT_SECONDS)

        if is_refusing:
            await service.open()
        await service.set_endpoints(exist=True)
        _replace(folder / "fault", HEALTHY)
        await asyncio.sleep(PAUSE)
    traffic.cancel()
    return began, starts


async def _call_haproxy() -> None:
    async def call() -> None:
        reader, writer = await asyncio.open_connection(HOST, 8080)
        writer.write(b"GET /orders HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n")
        with suppress(OSError):  # includes the timeout
            await asyncio.wait_for(reader.read(), 4)
        writer.close()

    async with asyncio.TaskGroup() as calls:
        while True:
            calls.create_task(call())
            await asyncio.sleep(0.25)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
    writer.close()


def _replace(file: Path, text: str) -> None:
    """Write a file so that no program reads it half written."""
    draft = file.with_suffix(".draft")
    draft.write_text(text)
    draft.replace(file)


def _now() -> float:
    return CLOCK.now().timestamp()


if __name__ == "__main__":
    (install if "--install" in sys.argv else record)(Path(sys.argv[1]).resolve())
