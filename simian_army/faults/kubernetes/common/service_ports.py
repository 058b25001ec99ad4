"""Resolve a Service's target ports, and determine which ones its proxy pods listen on."""

from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.services import named_ports_of
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.common.objects import items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of
from simian_army.sidecar.proxy_pod.messages import ProxiedPort

API_PORT = 8474
"""The port on which the toxiproxy API listens inside each proxy pod."""


def port_numbers(name: str, pods: Sequence[Json]) -> list[int]:
    """Return the port numbers that a named TCP port resolves to in these pods."""
    return sorted({number for pod in pods if (number := named_ports_of(pod).get((name, "TCP")))})


def port_names(number: int, pods: Sequence[Json]) -> list[str]:
    """Return the names that ``pods`` give to the TCP container port ``number``.

    A name is omitted if it also refers to a different port number.
    """
    ports = [port for pod in pods for container in containers_of(pod) for port in items_at(container, ("ports",))]
    tcp = [port for port in ports if port.get("protocol", "TCP") == "TCP" and port["containerPort"] == number]
    names = {str(port["name"]) for port in tcp if port.get("name")}
    return sorted(name for name in names if port_numbers(name, pods) == [number])


def named_ports(service: Json, pods: Sequence[Json]) -> dict[str, int]:
    """Return the names and numbers of the container ports that the Service routes to, such as ``{"http": 8080}``.

    A name comes from the Service's ``targetPort`` or from the pods' specs. The proxy pods declare the same names and
    numbers, because a NetworkPolicy can refer to a port by either.
    """
    targets = list(map(target_port, items_at(service, ("spec", "ports"))))
    by_service = {name: port_numbers(name, pods)[:1] for name in targets if isinstance(name, str)}
    named = {name: numbers[0] for name, numbers in by_service.items() if numbers}
    listening = {*named.values(), *(target for target in targets if isinstance(target, int))}
    return named | {name: number for number in sorted(listening) for name in port_names(number, pods)}


def proxied_ports(service: Json, named: Mapping[str, int], address: str) -> tuple[ProxiedPort, ...]:
    """Return the proxy pods' ports. Each forwards to the corresponding Service port at ``address``.

    Raises:
        Refused: a named port no longer exists in the Service's pods.
    """
    host = f"[{address}]" if ":" in address else address
    found = dict[int, ProxiedPort]()
    for port in items_at(service, ("spec", "ports")):
        target = target_port(port)
        listen = named.get(target) if isinstance(target, str) else target
        if listen is None:
            raise Refused(f"service {service['metadata']['name']}: the pods no longer have a port named {target}")
        found.setdefault(listen, ProxiedPort(f"port-{port['port']}", listen, f"{host}:{port['port']}"))
    return tuple(found.values())


def target_port(port: Json) -> int | str:
    """Return a Service port's target port: a number, or the name of a container port."""
    target: int | str = port.get("targetPort", port["port"])
    return target
