"""Work out which protocol a Service port speaks, from its ``appProtocol``, its names, its probes and its number."""

import re
from collections.abc import Iterator

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.containers import long_running_containers
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.kubernetes.services import BLOCKING_SERVERS, named_ports_of, resolve_port

HTTP = "HTTP"
"""Plain HTTP/1.1, which is the only protocol of test requests."""

GRPC = "gRPC"

_PROTOCOLS: tuple[tuple[str, set[str], set[int]], ...] = (
    # The protocol, the words for it in a port's name, and its usual ports. `http-grpc` is gRPC, and `redis-tls` Redis.
    (BLOCKING_SERVERS[22], {"ssh", "sftp"}, {22}),
    (BLOCKING_SERVERS[3306], {"mysql", "mariadb"}, {3306}),
    (GRPC, {"grpc", "grpcs"}, {50051}),
    ("TLS", {"https", "wss"}, {443, 8443}),
    ("HTTP/2", {"h2c", "http2"}, set()),
    (HTTP, {"http", "web", "ws"}, set()),
    ("Redis", {"redis", "valkey"}, {6379, 26379}),
    ("PostgreSQL", {"postgres", "postgresql"}, {5432}),
    ("MongoDB", {"mongo", "mongodb"}, {27017}),
    ("Memcached", {"memcache", "memcached"}, {11211}),
    ("AMQP", {"amqp", "amqps"}, {5671, 5672}),
    ("Kafka", {"kafka"}, {9092}),
    ("TLS", {"tls"}, set()),
)


def protocol_of(service_port: Json, pod: Json) -> str:
    """Return the protocol of a Service port that leads to this pod or pod template; empty if nothing reveals it."""
    return next(filter(None, _clues(service_port, pod)), "")


def _clues(service_port: Json, pod: Json) -> Iterator[str]:
    """Yield what each clue suggests, the most reliable first."""
    number = resolve_port(service_port, named_ports_of(pod))
    numbers = {service_port.get("port"), number}
    yield _named(service_port.get("appProtocol"))
    yield _named(service_port.get("name"))
    for container in long_running_containers(pod):
        declared = [port for port in items_at(container, "ports") if port.get("containerPort") == number]
        names = [port.get("name") for port in declared]
        yield from map(_named, names)
        for kind in ("readinessProbe", "livenessProbe", "startupProbe"):
            yield _probed(container.get(kind) or {}, [number, *names])
    yield from (protocol for protocol, _, usual in _PROTOCOLS if usual & numbers)


def _named(name: object) -> str:
    words = set(re.split(r"[-./]", str(name).lower()))
    return next((protocol for protocol, known, _ in _PROTOCOLS if known & words), "")


def _probed(probe: Json, port: list[object]) -> str:
    """Return the protocol in which a probe addresses a port, which is given by its number and names."""
    if at(probe, "grpc.port") in filter(None, port):
        return GRPC
    if at(probe, "httpGet.port") in filter(None, port):
        if at(probe, "httpGet.protocol") == "HTTP2":
            return "HTTP/2"
        return "TLS" if at(probe, "httpGet.scheme") == "HTTPS" else HTTP
    command = " ".join(map(str, at(probe, "exec.command") or ()))
    _, _, arguments = command.replace("_", "-").partition("grpc-health-probe")
    return GRPC if str(port[0]) in re.findall(r":(\d+)\b", arguments) else ""
