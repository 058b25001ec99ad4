"""The configuration passed to a proxy pod's controller, and the status that it reports.

The controller has no access to the API server. Both the controller and the pod's forwarder container read ``ProxySpec``
from their environment. The agent sends later commands as pod annotations, which the kubelet writes to a file. Each line
that the controller logs is a ``ProxyStatus``.

The agent and the controller may be different versions. Both ignore unknown fields, and a new field needs a default.
"""

import os
import sys
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Literal

import msgspec

from simian_army.core.util.conversion import decode
from simian_army.core.util.values import Value, replace

SPEC_VARIABLE = "SIMIAN_SIDECAR"
"""The environment variable that holds the controller's configuration (a ``ProxySpec``) as JSON."""

ANNOTATIONS_FILE = "/etc/simian-sidecar/annotations"
"""The file in which the downward API exposes the pod's annotations."""

FOLDER = "/run/simian-sidecar"
"""The emptyDir volume in which the controller saves its state, so that the state survives a container restart."""

READY = f"{FOLDER}/ready"
"""A file that exists while the pod can accept connections, both during and after the fault."""

CLIENT_SEEN = f"{FOLDER}/client-seen"
"""A file that the forwarder creates once it has relayed data from a client other than a proxy pod's own probe."""

READY_PROBE = ("python", "-I", "-S", "-c", f"import os, sys; sys.exit(not os.path.exists('{READY}'))")
"""The readiness probe command. It uses Python because the image has no shell."""

CONFIRMED = "simian-army/confirmed"
"""The annotation that the agent updates periodically to confirm that the fault may continue.

The value is a timestamp, but the controller only checks that it keeps changing, and never compares it with a clock.
"""

DELAY_UNTIL = "simian-army/delay-until"
"""The pod annotation that makes a waiting controller apply its ``DeferredToxics``. Its value is when they end."""

ENDING = "simian-army/ending"
"""The pod annotation that the agent sets to make the controller end the fault.

Its value is a timestamp. The annotation is set once the Service stops routing to the proxy pods, which happens when the
Service is restored by the agent or overwritten by another user or a Kubernetes controller.

If the fault targets an external host, clients are redirected through DNS. They may therefore keep connecting to the
proxy pods after the annotation is set, until their cached DNS records expire.
"""

OWN_PROBE = "simian-proxy-probe"
"""The token that distinguishes Simian Army's own test requests from client traffic.

It is sent as a header name, and with TLS also as an ALPN protocol, which is not encrypted.
"""


class ProxiedPort(Value):
    """A port on which toxiproxy listens, and its upstream address, such as ``10.96.3.4:80``."""

    name: str
    listen: int
    upstream: str


class ServiceRequest(Value):
    """An HTTP request that measures the Service's response time. ``header`` is its Host header."""

    host: str
    port: int
    path: str = "/"
    header: str = ""
    tls: bool = False


class Greeting(Value):
    """Settings for measuring an external host's response time.

    The controller sends ``data`` and waits for the first byte of the response.

    ``port`` is one of the proxied ports. ``data`` is empty for protocols in which the server sends the first message.
    """

    port: int
    data: bytes = b""


class OutsideHost(Value):
    """A host outside the cluster. Its name is resolved for each connection.

    Connections to addresses in the ``refused`` networks are blocked. ``cluster_domain`` is the cluster's DNS domain.
    The controller checks that the domain resolves, because clients reach the proxy pods through a name in that domain.
    """

    name: str
    refused: tuple[str, ...]
    cluster_domain: str = "cluster.local"


class DeferredToxics(Value):
    """Toxics that are applied only once the agent sets ``DELAY_UNTIL``, and then for at most ``seconds``.

    They have their own field so that an older controller, which would apply them immediately, applies none.
    """

    toxics: tuple[Mapping[str, Any], ...]
    seconds: float


class ProxySpec(Value):
    """The controller's configuration.

    - ``toxics``: the disturbances to apply, such as a delay, in toxiproxy's API format: ``type``, ``stream``,
      ``toxicity``, ``attributes``.
    - ``until``: the fault's deadline, as a timezone-aware UTC datetime. ``seconds``: its maximum duration. The
      controller enforces both even if the agent is gone. Normally, the agent restores the Service a few seconds before
      either limit is reached.
    - ``silence``: the fault ends if the agent does not update the ``CONFIRMED`` annotation for this many seconds. A
      container restart resets this timer, but not the two limits above.
    - ``drain``: how many seconds a deleted pod waits for open connections to finish. The pod's termination grace
      period is longer.
    - ``linger``: the minimum time in seconds for which a deleted pod keeps running, since it may still receive new
      connections.
    - ``request``, ``greeting``: how to measure the response time of a Service or an external host, respectively. If
      both are None, nothing is measured.
    - ``outside``: the external host that all ports forward to instead of their upstreams; None for a Service.
    - ``deferred``: set instead of ``toxics`` if the Service's callers are restarted before the delay.
    """

    ports: tuple[ProxiedPort, ...]
    toxics: tuple[Mapping[str, Any], ...]
    until: datetime
    seconds: float
    silence: float = 60.0
    drain: float = 30.0
    linger: float = 3.0
    request: ServiceRequest | None = None
    outside: OutsideHost | None = None
    greeting: Greeting | None = None
    deferred: DeferredToxics | None = None

    @property
    def all_toxics(self) -> tuple[Mapping[str, Any], ...]:
        """The fault's toxics, whether they are applied immediately or deferred."""
        return self.deferred.toxics if self.deferred else self.toxics


def read_spec() -> ProxySpec:
    """Read the controller's configuration from the environment. Exit the process if it is missing or invalid."""
    try:
        return decode(os.environ.get(SPEC_VARIABLE, ""), ProxySpec)
    except msgspec.DecodeError as error:
        sys.exit(f"{SPEC_VARIABLE} is not a valid sidecar spec: {error}")


class Measurement(Value):
    """Request counts and response times. The percentiles are in milliseconds, and cover only successful requests."""

    requests: int = 0
    failed: int = 0
    p50: float = 0.0
    p99: float = 0.0


State = Literal["starting", "waiting", "slow", "ended", "draining"]


class ProxyStatus(Value):
    """The controller's status, written as one line of its log.

    - ``state``: ``starting`` until the pod is ready, and again while toxiproxy is failing; ``waiting`` while deferred
      toxics have not been applied; ``slow`` while toxics of any type are applied; ``ended`` once they no longer have
      any effect; ``draining`` while a deleted pod waits for open connections to close.
    - ``why`` explains the state.
    - ``open``: proxied connections that are open now; ``total``: all proxied connections since the start.
    - ``before``, ``during``, ``after``: the response times, or None if not measured yet. ``during`` covers only the
      most recent requests.
    - ``has_clients``: whether a connection came from anything but the proxy pods' own probes; None if unknown.
    - ``sources``: the addresses that were seen to have a connection while the toxics were applied.
    """

    state: State
    why: str = ""
    open: int = 0
    total: int = 0
    before: Measurement | None = None
    during: Measurement | None = None
    after: Measurement | None = None
    has_clients: bool | None = None
    sources: tuple[str, ...] = ()


FIRST_PORT = 28474
"""The start of the port range on which the forwarder accepts connections from toxiproxy."""


def forwarded_ports(ports: Sequence[ProxiedPort], first_port: int = FIRST_PORT) -> tuple[ProxiedPort, ...]:
    """Return copies of ``ports`` that send their traffic through the controller's TCP forwarder.

    Each copy gets its own port on 127.0.0.1 as its upstream. The port numbers count up from ``first_port``, skipping
    any that toxiproxy listens on.
    """
    listened = {port.listen for port in ports}
    free = (number for number in range(first_port, 65536) if number not in listened)
    return tuple(replace(port, upstream=f"127.0.0.1:{number}") for port, number in zip(ports, free, strict=False))


def listening_probe(ports: Sequence[ProxiedPort]) -> tuple[str, ...]:
    """Return a probe command that succeeds once the forwarder is listening.

    The command reads ``/proc/net/tcp`` instead of connecting to the port, because a test connection would be forwarded
    to the upstream.
    """
    last = int(forwarded_ports(ports)[-1].upstream.rpartition(":")[2])
    listens = f":{last:04X} 00000000:0000 0A"  # 0A is the LISTEN state
    return ("python", "-I", "-S", "-c", f"import sys; sys.exit('{listens}' not in open('/proc/net/tcp').read())")
