"""The requests that measure the response time of a Service or an external host."""

import socket
import ssl
from collections.abc import Sequence
from functools import cache
from http.client import HTTPConnection, HTTPResponse, HTTPSConnection, IncompleteRead

from simian_army.core.util.values import replace
from simian_army.sidecar.proxy_pod.messages import OWN_PROBE, Greeting, ProxiedPort, ProxySpec, ServiceRequest

_MAX_BYTES = 1 << 20


class ServiceRequests:
    """Sends the request in the controller's spec, either through the Service or directly to the Service's pods."""

    before = 20
    after = 10
    pause = 0.0
    must_answer = True
    accepted = 0

    def __init__(self, spec: ProxySpec, request: ServiceRequest, seconds: float) -> None:
        self._request = request
        self._past = _past_service(spec, request)
        self._seconds = seconds

    def send(self) -> None:
        """Send a request through the Service."""
        send_request(self._request, self._seconds)

    def send_past(self) -> None:
        """Send a request directly to the application's pods, bypassing the proxy pods that inject the fault."""
        send_request(self._past, self._seconds)


def send_request(request: ServiceRequest, seconds: float) -> None:
    """Send a request over a new connection and read the response.

    Raises:
        OSError, http.client.HTTPException: the response is missing or truncated, or has a 5xx status.
    """
    if request.tls:
        connection: HTTPConnection = HTTPSConnection(request.host, request.port, timeout=seconds, context=_tls())
    else:
        connection = HTTPConnection(request.host, request.port, timeout=seconds)
    connection.response_class = _Response
    headers = {"User-Agent": "simian-army", OWN_PROBE: "1", "Connection": "close"}
    if request.header:
        headers["Host"] = request.header
    try:
        connection.request("GET", request.path, headers=headers)
        response = connection.getresponse()
        body = response.read(_MAX_BYTES)
        if response.length and len(body) < _MAX_BYTES:
            raise IncompleteRead(body, response.length)
    finally:
        connection.close()
    if response.status >= 500:
        raise OSError(f"the server returned HTTP {response.status}")


class _Response(HTTPResponse):
    """An HTTP response that rejects truncated headers, which http.client accepts."""

    def begin(self) -> None:
        lines = list[bytes]()
        read_line = self.fp.readline

        def readline(limit: int | None = -1, /) -> bytes:
            lines.append(read_line(limit))
            return lines[-1]

        self.fp.readline = readline  # type: ignore[method-assign]
        super().begin()
        if not lines[-1]:
            raise IncompleteRead(b"".join(lines))


@cache
def _tls() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # only the timing matters, and nothing secret is sent
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(["http/1.1", OWN_PROBE])
    return context


def _past_service(spec: ProxySpec, request: ServiceRequest) -> ServiceRequest:
    """Return a copy of the request that bypasses the Service and goes directly to the upstream.

    The upstream is chosen by port number. If none matches the request's port, the request is returned unchanged.
    """
    for port in spec.ports:
        host, _, number = port.upstream.rpartition(":")
        if int(number) == request.port:
            return replace(request, host=host.strip("[]"))
    return request


class HostGreetings:
    """Measures how long an external host takes to send its first bytes on a new connection.

    ``send`` connects through toxiproxy, and ``send_past`` bypasses it. Either way, the connection leaves the proxy pod
    through its forwarder container, which refuses to connect to addresses inside the cluster.

    These test connections are counted in ``accepted``, so that they are not mistaken for client traffic.
    """

    # few and infrequent, because it is a third party's server
    before = 5
    after = 5
    pause = 5.0
    must_answer = False  # it may speak another protocol on this port

    def __init__(self, greeting: Greeting, ports: Sequence[ProxiedPort], seconds: float) -> None:
        self.accepted = 0
        self._data = greeting.data
        self._port = next(port for port in ports if port.listen == greeting.port)
        self._seconds = seconds

    def send(self) -> None:
        """Connect to the external host through toxiproxy, as clients do, and wait for its first response."""
        self.accepted += 2  # by toxiproxy and by the forwarder
        send_greeting(self._port.listen, self._data, self._seconds)

    def send_past(self) -> None:
        """Connect to the external host without going through toxiproxy, and wait for its first response."""
        self.accepted += 1
        send_greeting(int(self._port.upstream.rpartition(":")[2]), self._data, self._seconds)


def send_greeting(port: int, data: bytes, seconds: float) -> None:
    """Open a connection to this pod, send ``data`` (if any), and wait for the first bytes of the response.

    Raises:
        OSError: there was no response.
    """
    with socket.create_connection(("127.0.0.1", port), seconds) as connection:
        connection.sendall(data)
        if not connection.recv(65536):  # read everything, because closing with unread data resets the connection
            raise OSError("the connection was closed without a response")
