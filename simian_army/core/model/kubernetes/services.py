"""Decide from their manifests whether a Service routes to a pod, as Kubernetes' EndpointSlice controller does."""

from collections.abc import Iterable, Mapping

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.containers import native_sidecars
from simian_army.core.model.kubernetes.fields import at, items_at

type NamedPorts = Mapping[tuple[str, str], int]
"""A pod's port numbers, by name and protocol."""

BLOCKING_SERVERS: Mapping[int, str] = {22: "SSH", 3306: "MySQL"}
"""The servers, by their usual port, that block any IP address that keeps connecting without logging in.

A probe could therefore lock out other pods that share its address.
"""


def selector_of(service: Json) -> Mapping[str, str]:
    """Return a Service's selector; empty for an ExternalName Service, whose selector Kubernetes ignores."""
    return {} if at(service, "spec.type") == "ExternalName" else at(service, "spec.selector") or {}


def selecting_services(services: Iterable[Json], labels: Mapping[str, str]) -> list[Json]:
    """Return the Services that select pods with these labels. Pass only Services in the pods' namespace."""
    return [
        service for service in services if (selector := selector_of(service)) and selector.items() <= labels.items()
    ]


def routing_services(services: Iterable[Json], pod: Json) -> list[Json]:
    """Return the Services that select a pod or pod template, and can reach it."""
    ports = named_ports_of(pod)
    return [each for each in selecting_services(services, at(pod, "metadata.labels") or {}) if can_reach(each, ports)]


def can_reach(service: Json, ports: NamedPorts) -> bool:
    """Return whether a Service sends traffic to a selected pod that has these ports."""
    service_ports = items_at(service, "spec.ports")
    if is_headless(service) or not service_ports:
        return True
    return any(resolve_port(port, ports) is not None for port in service_ports)


def is_headless(service: Json) -> bool:
    """Return whether a Service's name resolves to its pods' addresses, which it does whatever ports they have."""
    return bool(at(service, "spec.clusterIP") == "None")


def resolve_port(service_port: Json, ports: NamedPorts) -> int | None:
    """Return the pod's port for a Service port; None if it lacks that name. A number needs no declaration."""
    target = service_port.get("targetPort") or service_port.get("port")
    return ports.get((target, _protocol(service_port))) if isinstance(target, str) else target


def named_ports_of(pod: Json) -> NamedPorts:
    """Return the named ports of a pod or pod template. Of the init containers, only native sidecars count."""
    ports = dict[tuple[str, str], int]()
    for container in (*items_at(pod, "spec.containers"), *native_sidecars(pod)):
        for port in items_at(container, "ports"):
            if port.get("name") and "containerPort" in port:
                ports.setdefault((str(port["name"]), _protocol(port)), port["containerPort"])
    return ports


def _protocol(port: Json) -> str:
    return str(port.get("protocol") or "TCP")
