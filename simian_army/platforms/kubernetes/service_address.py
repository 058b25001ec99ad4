"""Find the address at which clients reach a workload: the cluster IP of a Service that selects its pods."""

import re
from collections.abc import Collection, Iterable, Mapping
from functools import partial
from ipaddress import ip_address

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.port_protocols import HTTP, protocol_of
from simian_army.core.model.kubernetes.services import (
    BLOCKING_SERVERS,
    named_ports_of,
    resolve_port,
    selecting_services,
)
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.objects.facts import at, items_at, pod_labels
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.services.service_backends import Backend, match_services, read_endpoints
from simian_army.platforms.kubernetes.workloads.workload_facts import is_for_clients

REQUEST = "simian-army/request"
"""The annotation that sets the HTTP path to probe. It can be set on a workload, its pod template or its Service."""

INVALID_REQUEST = f"the annotation {REQUEST} must be a URL path such as /products, without a query string"

WORKLOAD_KINDS = ("deployment", "statefulset", "daemonset", "replicaset")

# Tenants write the annotation, so only RFC 3986 path characters pass. A leading // would name a host.
_PATH = re.compile(r"/(?!/)[A-Za-z0-9._~!$&'()*+,;=:@%/-]{0,1000}")


class ServiceAddress(Value):
    """The address of a Service port. ``name`` includes the namespace, as in ``shop/web``.

    If there is no HTTP ``path``, probes only test that a connection can be opened. ``blocking_server`` names the
    port's usual server, if that locks out such clients. ``other_protocol`` is the port's, if it is known and is not
    plain HTTP.
    """

    name: str
    ip: str
    port: int
    path: str = ""
    blocking_server: str = ""
    other_protocol: str = ""

    @property
    def url(self) -> str:
        """The URL without the path."""
        return f"http://{f'[{self.ip}]' if ':' in self.ip else self.ip}:{self.port}"


def workload_of(target: Target) -> tuple[str, str] | None:
    """Return the kind and name of the target's top-level workload, or None if there is none.

    The workload may be the target itself. Custom resources are ignored.
    """
    chain = [(target.kind, target.name), *((level.kind.lower(), level.name) for level in target.levels)]
    return next((link for link in reversed(chain) if link[0] in WORKLOAD_KINDS), None)


def find_address(cluster: Kubernetes, target: Target, pod: Target | None = None) -> ServiceAddress | Reason:
    """Return the Service address at which clients reach the target's workload, or the reason why there is none."""
    _, address = find_workload_address(cluster, target, pod)
    return address


def find_workload_address(
    cluster: Kubernetes, target: Target, pod: Target | None
) -> tuple[Json, ServiceAddress | Reason]:
    """Return the target's workload, which is empty if it cannot be read, and the result of ``find_address``."""
    owner = workload_of(target)
    try:
        workload = cluster.find_by_name(owner[0], target.scope, owner[1]) if owner else None
        services = list_services(cluster, workload, pod) if workload else []
    except SimianError as error:
        return {}, Reason(Code.UNREADABLE, str(error))
    return workload or {}, address_of(workload or {}, services, pod)


def list_services(cluster: Kubernetes, workload: Json, pod: Target | None = None) -> list[Json]:
    """Return the Services that route to a workload, or to one of its pods.

    Raises:
        PlatformError: the Services cannot be listed.
    """
    namespace = at(workload, "metadata.namespace")
    full_name = f"{namespace}/{workload.get('kind')}/{_name(workload)}"
    backend = Backend.of(namespace, full_name, at(workload, "spec.template") or {})
    backends = [backend, replace(backend, labels=pod.labels) if pod else backend]
    services = cluster.list_namespace("service", namespace)
    of_workload, of_pod = match_services(services, backends, partial(read_endpoints, cluster))
    return of_workload + [service for service in of_pod if service not in of_workload]


def address_of(workload: Json, services: Collection[Json], pod: Target | None = None) -> ServiceAddress | Reason:
    """Return the address of a Service that selects the workload's pods, or the reason why none is usable.

    ``services`` are those from ``list_services``. They are tried in the order given by ``ranked_services``.
    A Service that selects the fault's target ``pod``, but not the whole workload, may be meant to fail with that pod.
    It comes last, unless its owner has annotated it.
    """
    whole = ranked_services(services, pod_labels("deployment", workload) or {}, workload)
    selecting_pod = ranked_services(services, pod.labels, workload) if pod else []
    narrow = [service for service in selecting_pod if service not in whole]
    annotated = [service for service in narrow if _path_of(service) is not None]
    for service in (*annotated, *whole, *narrow):
        if (ip := _cluster_ip(service)) and (port := _preferred_port(service, workload)):
            path = annotated_path(workload, service)
            if path and not is_path(path):
                return Reason(Code.INVALID_PATH, INVALID_REQUEST)
            name = f"{at(service, 'metadata.namespace')}/{_name(service)}"
            protocol = _protocol(port, workload)
            other_protocol = "" if protocol == HTTP else protocol
            return ServiceAddress(name, ip, int(port["port"]), path, _blocking_server(port, workload), other_protocol)
    # Without a selector, a Service's endpoints could be any address.
    if manual := next((service for service in services if not at(service, "spec.selector")), None):
        text = f"the Service {_name(manual)} has no selector, so only its callers can be measured"
        return Reason(Code.NO_SERVICE, text)
    return Reason(Code.NO_SERVICE, "no Service with a cluster IP and a TCP port selects its pods")


def ranked_services(services: Iterable[Json], labels: Mapping[str, str], workload: Json) -> list[Json]:
    """Return the Services that select pods with these labels, in order of preference for probing.

    Services with a ``simian-army/request`` annotation come first, followed by the Service that has the same name as the
    workload.
    """
    name = at(workload, "metadata.name")
    selecting = selecting_services(services, labels)
    return sorted(selecting, key=lambda each: (_path_of(each) is None, _name(each) != name, _name(each)))


def annotated_path(workload: Json, service: Json) -> str:
    """Return the probe's URL path, as set in the ``simian-army/request`` annotation, or an empty string.

    The workload is checked first, then its pod template, then the Service. The path is not validated.
    """
    paths = map(_path_of, (workload, at(workload, "spec.template") or {}, service))
    return next((path for path in paths if path is not None), "")


def is_path(text: str) -> bool:
    """Return whether untrusted text is a plain URL path, such as ``/products``, with no host or query string."""
    return bool(_PATH.fullmatch(text))


def _name(obj: Json) -> str:
    return str(at(obj, "metadata.name"))


def _path_of(obj: Json) -> str | None:
    path = (at(obj, "metadata.annotations") or {}).get(REQUEST)
    return None if path is None else str(path)


def _cluster_ip(service: Json) -> str:
    try:
        return str(ip_address(str(at(service, "spec.clusterIP"))))
    except ValueError:  # headless
        return ""


def _preferred_port(service: Json, workload: Json) -> Json | None:
    """Return the Service's client-facing TCP port that is most likely to speak HTTP, and least likely to block us."""

    def rank(port: Json) -> tuple[bool, bool, bool]:
        protocol = _protocol(port, workload)
        may_be_raw = str(port.get("name")).startswith("tcp")
        return protocol != HTTP, bool(_blocking_server(port, workload)), bool(protocol) or may_be_raw

    ports = items_at(service, "spec.ports")
    usable = [port for port in ports if port.get("protocol", "TCP") == "TCP" and is_for_clients(port)]
    return min(usable, key=rank, default=None)


def _protocol(port: Json, workload: Json) -> str:
    return protocol_of(port, at(workload, "spec.template") or {})


def _blocking_server(port: Json, workload: Json) -> str:
    """Return the server from ``BLOCKING_SERVERS`` that a Service port, or the pods' port behind it, suggests."""
    if (protocol := _protocol(port, workload)) in BLOCKING_SERVERS.values():
        return protocol
    target = resolve_port(port, named_ports_of(at(workload, "spec.template") or {}))
    return BLOCKING_SERVERS.get(port["port"]) or BLOCKING_SERVERS.get(target or 0, "")
