"""Connect to a proxy pod's upstreams: the pods of a Service, or an external host.

toxiproxy could dial an external host directly, but anyone who controls the host's DNS records could then redirect the
connections into the cluster. So the name is resolved and checked here, for each connection.
"""

import asyncio
import os
import socket
import sys
from collections.abc import Callable, Iterable, Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from simian_army.sidecar.proxy_pod.messages import OutsideHost, ProxySpec

type Resolve = Callable[[str], Sequence[str]]
"""A function that resolves a host to its addresses, or raises ``OSError`` if there are none."""

ALWAYS_BLOCKED = (
    "0.0.0.0/8",  # this host
    "127.0.0.0/8",  # loopback
    "169.254.0.0/16",  # link-local, with the metadata service of most clouds
    "224.0.0.0/4",  # multicast
    "::/128",
    "::1/128",
    "fe80::/10",
    "ff00::/8",
    "fd00:ec2::254/128",  # metadata services elsewhere: AWS, Azure, Alibaba Cloud
    "168.63.129.16/32",
    "100.100.100.200/32",
)
"""Networks that are always blocked when the controller connects to an external host."""

SERVICE_SECONDS = 1.0  # per attempt to reach a pod; Linux retransmits a lost packet after one second
SERVICE_ATTEMPTS = 10  # each attempt may be routed to another pod, but the client waits for all of them
REFUSALS = 5  # after this many the client is refused immediately, since there may be no pod
REFUSAL_PAUSE = 0.3  # seconds
HOST_SECONDS = 3.0  # per address of an external host
RESOLVE_SECONDS = 10.0  # two attempts by the C library's resolver
KEEPALIVE_SECONDS = 15  # of idle time before a keepalive probe, as in toxiproxy

_NAT64 = IPv6Network("64:ff9b::/96")  # RFC 6052: the last 32 bits are an IPv4 address


def resolve_host(name: str) -> list[str]:
    """Return a host's IP addresses, in the order that ``getaddrinfo`` returns them."""
    # the trailing dot disables search domains
    found = socket.getaddrinfo(f"{name.rstrip('.')}.", None, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(entry[4][0]) for entry in found))


def parse_networks(texts: Iterable[str]) -> tuple[IPv4Network | IPv6Network, ...]:
    """Parse CIDR ranges such as ``10.0.0.0/8``. A plain IP address becomes a network with one address."""
    return tuple(ip_network(text, strict=False) for text in texts)


def is_blocked(address: str, networks: Iterable[IPv4Network | IPv6Network]) -> bool:
    """Return whether an address, or the IPv4 address embedded in an IPv6 address, is in one of the networks."""
    real = _unwrap(ip_address(address))
    return any(real in network for network in networks)


def _unwrap(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    if isinstance(address, IPv4Address):
        return address
    if address in _NAT64:
        return IPv4Address(int(address) & 0xFFFFFFFF)
    return address.ipv4_mapped or address


class Upstreams:
    """Connects to a Service, or to an external ``host`` if one is given."""

    def __init__(
        self,
        host: OutsideHost | None,
        *,
        resolve: Resolve = resolve_host,
        always_blocked: Sequence[str] = ALWAYS_BLOCKED,
    ) -> None:
        self._host = host
        self._resolve = resolve
        self._blocked = parse_networks((*always_blocked, *(host.refused if host else ())))

    async def connect(self, upstream: str) -> socket.socket:
        """Connect to an upstream, such as ``10.96.3.4:80``.

        Raises:
            OSError: the upstream cannot be reached.
        """
        address, _, port = upstream.rpartition(":")
        if self._host:
            return await self._connect_to_host(self._host.name, int(port))
        try:
            return await _connect_to_service(address.strip("[]"), int(port))
        except OSError as error:
            raise OSError(f"{upstream} cannot be reached from the proxy pod: {error}") from error

    async def check(self, upstreams: Iterable[str]) -> None:
        """Check that each upstream is reachable by connecting to it once.

        If the upstream is an external host, first check that cluster DNS works, because DNS is used to redirect that
        host's clients to the proxy pods.

        Raises:
            OSError: an upstream is unreachable, or the cluster DNS lookup failed.
        """
        if self._host:
            domain = self._host.cluster_domain
            try:
                await self._look_up(f"kubernetes.default.svc.{domain}")
            except OSError as error:
                advice = f"if {domain} is not the cluster's DNS domain, set cluster_domain"
                raise OSError(f"{error}; {advice}") from error
        for upstream in upstreams:
            (await self.connect(upstream)).close()

    async def _connect_to_host(self, name: str, port: int) -> socket.socket:
        """Try the host's addresses in order, skipping blocked ones, and return the first successful connection."""
        problems = []
        for address in await self._look_up(name):
            if is_blocked(address, self._blocked):
                problems.append(f"{address} is blocked, because it is inside the cluster")
                continue
            try:
                return await _open(address, port, HOST_SECONDS)
            except OSError as error:
                problems.append(f"{address} port {port}: {_reason(error, HOST_SECONDS)}")
        raise OSError(f"{name} cannot be reached: {'; '.join(problems)}")

    async def _look_up(self, name: str) -> Sequence[str]:
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(RESOLVE_SECONDS):
                return await loop.run_in_executor(None, self._resolve, name)
        except OSError as error:  # includes TimeoutError
            raise OSError(f"cannot resolve {name}: {str(error) or 'the DNS lookup timed out'}") from error


async def _connect_to_service(address: str, port: int) -> socket.socket:
    """Connect to one of a Service's pods, retrying on failure because the next attempt may reach a different pod.

    An attempt can time out or fail with "no route to host" if the pod no longer exists. It can be refused if the pod is
    starting or terminating.
    """
    refusals = 0
    for _ in range(SERVICE_ATTEMPTS):
        try:
            return await _open(address, port, SERVICE_SECONDS)
        except TimeoutError:
            continue
        except OSError as error:
            refusals += 1
            if refusals == REFUSALS:
                raise OSError(f"{_reason(error, SERVICE_SECONDS)}, {REFUSALS} times") from error
            await asyncio.sleep(REFUSAL_PAUSE)
    raise OSError(f"no response after {SERVICE_ATTEMPTS} connection attempts (timeout: {SERVICE_SECONDS:g} s each)")


async def _open(address: str, port: int, seconds: float) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    server = socket.socket(family, socket.SOCK_STREAM)
    try:
        server.settimeout(0)
        server.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if sys.platform == "linux":
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_SECONDS)
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_SECONDS)
        async with asyncio.timeout(seconds):
            await asyncio.get_running_loop().sock_connect(server, (address, port))
    except BaseException:
        # This includes cancellation, which would otherwise leak the socket.
        server.close()
        raise
    return server


def _reason(error: OSError, seconds: float) -> str:
    """Describe a connection failure without revealing the address. ``seconds`` is the connection timeout."""
    return os.strerror(error.errno) if error.errno else f"no response within {seconds:g} s"


def check_upstreams(spec: ProxySpec) -> None:
    """Check that each port's upstream is reachable.

    Raises:
        OSError: an upstream is unreachable.
    """
    asyncio.run(Upstreams(spec.outside).check(port.upstream for port in spec.ports))
