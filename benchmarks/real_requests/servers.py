"""Run Traefik and Prometheus on loopback."""

from __future__ import annotations  # noqa: TID251

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path

from benchmarks.real_requests.plan import NAMESPACE
from tools.cluster import build
from tools.cluster.process import Part, free_port
from tools.cluster.waiting import until

HOST = "127.0.0.1"


class Traefik:
    """A proxy that serves the routes in ``folder``, and uses the same ports after a restart."""

    def __init__(self, folder: Path, name: str) -> None:
        self.port = free_port()
        self.metrics_port = free_port()
        self._log = folder / f"{name}.log"
        self._command = [
            str(build.traefik()),
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            f"--entryPoints.web.address={HOST}:{self.port}",
            f"--entryPoints.metrics.address={HOST}:{self.metrics_port}",
            "--metrics.prometheus.entryPoint=metrics",
            "--metrics.prometheus.addRoutersLabels=true",
            f"--providers.file.directory={folder / 'routes'}",
            "--providers.providersThrottleDuration=100ms",
        ]

    def start(self) -> None:
        """Start the process, without waiting."""
        self._part = Part(self._command, self._log)

    def kill(self) -> None:
        """End the process."""
        self._part.kill()

    def wait_until_ready(self) -> None:
        """Return when the proxy has loaded its configuration."""
        until("Traefik to start", lambda: _responds(self._part, self.metrics_port, "/metrics"))


def write_routes(folder: Path, backend_ports: Mapping[str, Sequence[int]]) -> None:
    """Route each service's name to its backends. Running proxies reload the file."""
    routers = {}
    balancers = {}
    for service, ports in backend_ports.items():
        name = f"{NAMESPACE}-{service}-80"
        routers[f"{NAMESPACE}-{service}"] = {"entryPoints": ["web"], "rule": f"Host(`{service}`)", "service": name}
        balancers[name] = {"loadBalancer": {"servers": [{"url": f"http://{HOST}:{port}"} for port in ports]}}

    draft = folder / "routes.draft"
    draft.write_text(json.dumps({"http": {"routers": routers, "services": balancers}}))
    (folder / "routes").mkdir(exist_ok=True)
    draft.replace(folder / "routes" / "routes.yaml")


@contextmanager
def prometheus(folder: Path, interval: int, proxies: Sequence[Traefik] = ()) -> Iterator[str]:
    """Run the server that holds the samples of one scrape interval, and yield its URL.

    Each interval has its own server, so that the preset needs no extra selector.
    """
    # Traefik appends the provider to a service's name, and the preset expects the provider of a cluster.
    as_in_a_cluster = {
        "source_labels": ["service"],
        "regex": "(.+)@file",
        "target_label": "service",
        "replacement": "${1}@kubernetes",
    }
    job = {
        "job_name": "traefik",
        "scrape_interval": f"{interval}s",
        "static_configs": [{"targets": [f"{HOST}:{proxy.metrics_port}" for proxy in proxies]}],
        "metric_relabel_configs": [as_in_a_cluster],
    }
    home = folder / f"prometheus-{interval}"
    home.mkdir(exist_ok=True)
    (home / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))

    port = free_port()
    options = [f"--web.listen-address={HOST}:{port}", "--storage.tsdb.retention.time=10y"]
    part = Part([str(build.prometheus()), *options], home / "prometheus.log")
    try:
        until("Prometheus to start", lambda: _responds(part, port, "/-/ready"))
        yield f"http://{HOST}:{port}"
    finally:
        part.stop()


def _responds(part: Part, port: int, path: str) -> bool:
    part.check()
    connection = HTTPConnection(HOST, port, timeout=10)
    try:
        connection.request("GET", path)
        return connection.getresponse().status == 200
    except OSError:
        return False
    finally:
        connection.close()
