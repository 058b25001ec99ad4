"""A proxy pod's processes in their own Linux namespaces, with the real toxiproxy and a web server."""

import sys
from datetime import timedelta
from typing import Any

import msgspec

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.conversion import decode
from simian_army.sidecar.proxy_pod.messages import (
    FOLDER,
    READY_PROBE,
    SPEC_VARIABLE,
    ProxiedPort,
    ProxySpec,
    ProxyStatus,
    ServiceRequest,
    listening_probe,
)
from tests.sidecar.proxy_pod.pod import LATENCY
from tools.cluster import build
from tools.cluster.namespaces import Namespaces
from tools.cluster.process import Part, PartDiedError
from tools.cluster.waiting import until

ROOT = build.HERE.parents[1]
FILES = "/run/files"
PORTS = (ProxiedPort("http", 8080, "127.0.0.1:9000"),)
# `python -m http.server` has a listen backlog of 5. On a busy machine it drops connections, which looks like latency.
WEB_SERVER = f"""
import http.server, os
os.chdir("{FILES}")
http.server.ThreadingHTTPServer.request_queue_size = 1024
http.server.ThreadingHTTPServer(("127.0.0.1", 9000), http.server.SimpleHTTPRequestHandler).serve_forever()
"""


class RealPod:
    """The Service is a web server with the files ``small``, ``medium``, and ``big``, which no buffer can hold."""

    def __init__(self, namespaces: Namespaces) -> None:
        self.namespaces = namespaces
        self.parts: list[Part] = []

    def start_web_server(self) -> None:
        """Start the Service; returns when it answers."""
        self.namespaces.run("mkdir", "-p", FOLDER, FILES)
        self.namespaces.run("truncate", "--size=1K", f"{FILES}/small")
        self.namespaces.run("truncate", "--size=200K", f"{FILES}/medium")
        self.namespaces.run("truncate", "--size=900M", f"{FILES}/big")
        self.python("web", "-c", WEB_SERVER)
        until("the web server to answer", lambda: self.succeeds("curl", "-sf", "http://127.0.0.1:9000/small"), 20)

    def start_toxiproxy(self) -> Part:
        """Start it with its defaults, as its image does."""
        return self.start("toxiproxy", str(build.toxiproxy()))

    def start_forwarder(self) -> Part:
        """Start it as the kubelet does; returns when it listens."""
        part = self._start_program("forwarder", "simian_army.sidecar.forwarder")
        until("the forwarder to listen", lambda: self.succeeds(*listening_probe(PORTS)))
        return part

    def start_controller(self, **changes: Any) -> Part:
        """Start it as the kubelet does."""
        return self._start_program("sidecar", "simian_army.sidecar", **changes)

    def _start_program(self, name: str, module: str, **changes: Any) -> Part:
        spec = ProxySpec(
            **{
                "ports": PORTS,
                "toxics": (LATENCY,),
                "until": SystemClock().now() + timedelta(hours=1),
                "seconds": 600,
                "request": ServiceRequest("127.0.0.1", 9000, "/small"),
                **changes,
            }
        )
        return self.python(name, "-m", module, **{SPEC_VARIABLE: msgspec.json.encode(spec).decode()})

    def python(self, name: str, *arguments: str, **variables: str) -> Part:
        """Start a Python program."""
        pairs = (f"{key}={value}" for key, value in {"PYTHONPATH": str(ROOT), **variables}.items())
        return self.start(name, "env", "--chdir=/", *pairs, sys.executable, *arguments)

    def start(self, name: str, *command: str) -> Part:
        """Start a process that ends with the pod, and write its id to a file."""
        script = f'echo $$ > /run/{name}.pid; exec "$@"'
        self.parts.append(self.namespaces.start(name, ["sh", "-c", script, name, *command]))
        return self.parts[-1]

    def send(self, signal: str, name: str) -> None:
        """Send a signal to a process."""
        self.namespaces.run("sh", "-c", f"kill -{signal} $(cat /run/{name}.pid)")

    def close(self) -> None:
        """End all processes."""
        for part in self.parts:
            part.kill()

    def status(self) -> ProxyStatus:
        """Return the last line of the controller's log."""
        log = (self.namespaces.folder / "sidecar.log").read_bytes()
        lines = [line for line in log.splitlines() if line.startswith(b"{")]  # the shell may have complained before
        return decode(lines[-1], ProxyStatus) if lines else ProxyStatus("starting")

    def wait_for(self, state: str) -> ProxyStatus:
        """Return the first status with this state, once the pod is ready."""
        until(f"the controller to be {state}", lambda: self.status().state == state and self.succeeds(*READY_PROBE))
        return self.status()

    def seconds(self) -> float:
        """Return how long a request takes through toxiproxy, over a new connection."""
        words = ("curl", "-sf", "-m", "10", "-o", "/dev/null", "-w", "%{time_total}", "http://127.0.0.1:8080/small")
        return float(self.namespaces.run(*words))

    def delays(self) -> bool:
        """Return False as soon as a request is faster than the toxic allows. A busy machine can slow many in a row."""
        return all(self.seconds() >= 0.2 for _ in range(40))

    def succeeds(self, *command: str) -> bool:
        """Whether a command ends with code 0."""
        try:
            self.namespaces.run(*command)
        except PartDiedError:
            return False
        return True
