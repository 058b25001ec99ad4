"""An in-process proxy pod: an embedded toxiproxy, a backend, and substitutes for the Linux and Kubernetes files."""

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import timedelta
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from simian_army.core.util.values import replace
from simian_army.embedded.demo_proxies import Backend, request_seconds
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.sidecar.proxy_pod.controller import STEP, Locations, ProxyController
from simian_army.sidecar.proxy_pod.messages import ProxiedPort, ProxySpec, ProxyStatus, ServiceRequest
from simian_army.sidecar.proxy_pod.upstreams import Upstreams
from simian_army.testing.fakes import FakeClock
from tests.sidecar.proxy_pod.forwarding import forwarding
from tools.cluster.process import free_port
from tools.cluster.waiting import BUSY

LATENCY = {"type": "latency", "stream": "downstream", "toxicity": 1.0, "attributes": {"latency": 200, "jitter": 0}}


class Pod:
    """Its Service leads to the backend. ``reports`` are the lines of the log."""

    def __init__(self, folder: Path, toxiproxy: ToxiServer, upstream: str) -> None:
        self.clock = FakeClock()
        self.reports: list[ProxyStatus] = []
        self.controllers: list[ProxyController] = []
        self.toxiproxy = toxiproxy
        self.port = free_port()
        host, _, port = upstream.rpartition(":")
        self.spec = ProxySpec(
            ports=(ProxiedPort("http", self.port, upstream),),
            toxics=(LATENCY,),
            until=self.clock.now() + timedelta(hours=1),
            seconds=600,
            request=ServiceRequest(host, int(port)),
        )
        self.locations = Locations(
            toxiproxy=toxiproxy.url.removeprefix("http://"),
            annotations=folder / "annotations",
            ready=folder / "ready",
            progress=folder / "progress",
            network=folder,
            forwarder_port=free_port(),
            client_seen=folder / "client-seen",
        )
        self.connect(clients=0, total=0)
        self.annotate()

    def start(self, **changes: Any) -> ProxyController:
        """Start a controller, as the kubelet does after each end of the container too."""
        self.spec = replace(self.spec, **changes)
        self.controllers.append(ProxyController(self.spec, self.clock, self.reports.append, self.locations))
        return self.controllers[-1]

    def annotate(self, **annotations: str) -> None:
        """Set the pod's annotations, without their prefix."""
        lines = (f'simian-army/{name}="{value}"\n' for name, value in annotations.items())
        self.locations.annotations.write_text("".join(lines))

    def connect(self, *, clients: int, total: int, left: bool = False, source: str = "0100007F") -> None:
        """Let Linux count these connections from an address in its notation; the clients may have ``left``."""
        state = "08" if left else "01"
        row = f"   0: 0100007F:{self.port:04X} {source}:D431 {state} 00000000:00000000 00:00000000 00000000 0 0 1 1 0\n"
        (self.locations.network / "tcp").write_text("  sl  local_address rem_address st\n" + row * clients)
        accepted = 2 * total  # by toxiproxy and by the forwarder
        (self.locations.network / "snmp").write_text(f"Tcp: ActiveOpens PassiveOpens\nTcp: 7 {accepted}\n")

    def run(self, controller: ProxyController, duration: float = 1.2, *, deleted: bool = False) -> ProxyStatus:
        """Let a controller work for so long, and return its latest report."""
        end = self.clock.monotonic() + duration
        while controller.step(deleted=deleted) and self.clock.monotonic() < end:
            self.clock.advance(STEP)
        return self.reports[-1]

    def is_slow(self) -> bool:
        """Return whether a toxic delays a new connection. On a busy machine, a request is slow without one too."""
        seconds = request_seconds(f"http://127.0.0.1:{self.port}")
        has_toxic = any(any(toxic["attributes"].values()) for toxic in self.toxics())
        return has_toxic and seconds >= 0.2

    def toxics(self) -> list[dict[str, Any]]:
        """Return the toxics that toxiproxy has now."""
        with closing(HTTPConnection(self.locations.toxiproxy, timeout=BUSY)) as api:
            api.request("GET", "/proxies/http/toxics")
            return json.load(api.getresponse())


@contextmanager
def proxy_pod(folder: Path) -> Iterator[Pod]:
    """Run the parts beside the controller."""
    with Backend() as backend, ToxiServer() as toxiproxy:
        pod = Pod(folder, toxiproxy, backend.address)
        with forwarding(pod.spec.ports, Upstreams(None), pod.locations.forwarder_port, pod.locations.client_seen):
            yield pod
        for controller in pod.controllers:
            controller.close()
