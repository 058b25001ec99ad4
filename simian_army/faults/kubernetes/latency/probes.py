"""Choose the probe that measures the response time of a Service or an external host.

For a Service this is an HTTP request, by default the one that its pods' readiness probe sends. For a host it is a
*greeting*: the shortest message that the server responds to without authentication.
"""

import re
import ssl
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress

from simian_army.core.model.entities import Fault, Json
from simian_army.core.model.kubernetes.services import BLOCKING_SERVERS
from simian_army.core.model.params import Param
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.common.pods import is_ready
from simian_army.faults.kubernetes.common.service_ports import target_port
from simian_army.sidecar.proxy_pod.messages import Greeting, ServiceRequest

# PostgreSQL's SSLRequest message, which the server responds to before authentication.
_SSL_REQUEST = bytes.fromhex("00000008 04d2162f")


def _client_hello(host: str) -> bytes:
    """Return a TLS ClientHello for this host."""
    data = ssl.MemoryBIO()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), data, server_hostname=host).do_handshake()
    return data.read()


_PROTOCOLS: Mapping[str, Callable[[str], bytes]] = {
    "http": lambda host: f"HEAD / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode(),
    "tls": _client_hello,
    "postgresql": lambda _: _SSL_REQUEST,
    "redis": lambda _: b"PING\r\n",
    "greeting": lambda _: b"",
}
"""Maps each protocol to a function that builds the probe's request for a given host.

``greeting`` is for protocols such as SMTP, in which the server sends the first message, so its request is empty.
"""

_PORTS: Mapping[int, str] = {
    **dict.fromkeys((80, 8080, 9200), "http"),
    **dict.fromkeys((443, 465, 636, 993, 995, 5671, 6380, 8443), "tls"),
    **dict.fromkeys((5432, 5439, 6432), "postgresql"),
    6379: "redis",
    **dict.fromkeys((21, 25, 587), "greeting"),
}

PROBE = Param(
    str,
    "protocol of the first port, which is probed to measure the delay. Set this if the port number is non-standard. "
    "Use `greeting` if the server sends data first",
    choices=tuple(_PROTOCOLS),
)


def find_greeting(host: str, ports: Sequence[int], protocol: str | None = None) -> Greeting | None:
    """Return the probe message for the first port whose protocol is known, or None.

    If ``protocol`` is given, the first port is probed with that protocol.
    """
    protocols = {ports[0]: protocol} if protocol else _PORTS
    port = next((port for port in ports if port in protocols), None)
    return None if port is None else Greeting(port, _PROTOCOLS[protocols[port]](host.rstrip(".")))


def why_no_greeting(ports: Sequence[int]) -> str:
    """Explain why none of these ports can be probed.

    Call this when ``find_greeting`` finds no probe for any of the ports.
    """
    if blocking := [BLOCKING_SERVERS[port] for port in ports if port in BLOCKING_SERVERS]:
        return f"the probe is skipped because {blocking[0]} may block clients that connect without logging in"
    return f"cannot determine the protocol used on port {ports[0]}; specify the protocol in the `probe` parameter"


# Tenants write readiness probes, so a probe whose path or Host header is not plain ASCII is ignored.
_PATH = re.compile(r"/[!-~]{0,1000}")
_HOST_HEADER = re.compile(r"[A-Za-z0-9.:_-]{0,253}")


def probe_path(fault: Fault) -> str:
    """Return the ``probe`` parameter, or an empty string if it is not set.

    Raises:
        Refused: the value is not an HTTP path.
    """
    path = str(fault.params.get("probe") or "")
    if path and not _PATH.fullmatch(path):
        raise Refused(f"{fault.kind}: `probe` must be an HTTP path such as /healthz, got {path!r}")
    return path


def find_request(service: Json, pods: Sequence[Json], path: str = "") -> ServiceRequest | None:
    """Return the HTTP request to use for measuring the Service's response time, or None if none can be determined.

    The request is copied from the pods' readiness probe. Pass ``path`` to override the probe's URL path. If there is no
    readiness probe, ``path`` is requested on the Service's first port.
    """
    address = value_at(service, ("spec", "clusterIP"))
    ports = items_at(service, ("spec", "ports"))
    found = next((probe for pod in pods if is_ready(pod) for probe in _probes(service, pod)), None)
    if found is None and path and ports:
        found = ServiceRequest(str(address), int(ports[0]["port"]))
    return replace(found, path=path) if found and path else found


def _probes(service: Json, pod: Json) -> Iterator[ServiceRequest]:
    """Yield a request for each of the pod's HTTP readiness probes whose port the Service exposes."""
    for container in items_at(pod, ("spec", "containers")):
        request = value_at(container, ("readinessProbe", "httpGet"))
        if not isinstance(request, dict) or request.get("protocol") == "HTTP2":  # we send only HTTP/1.1
            continue
        names = {str(port.get("name")): port.get("containerPort") for port in items_at(container, ("ports",))}
        number = names.get(request["port"], request["port"])
        offered = [
            port["port"]
            for port in items_at(service, ("spec", "ports"))
            if names.get(str(target := target_port(port)), target) == number
        ]
        path = "/" + str(request.get("path") or "").removeprefix("/")
        header = _host_header(request)
        if offered and _PATH.fullmatch(path) and _HOST_HEADER.fullmatch(header):
            is_tls = request.get("scheme") == "HTTPS"
            yield ServiceRequest(str(service["spec"]["clusterIP"]), int(offered[0]), path, header, is_tls)


def _host_header(request: Json) -> str:
    headers = items_at(request, ("httpHeaders",))
    return next((str(header.get("value")) for header in headers if str(header.get("name")).lower() == "host"), "")
