"""Determine where a resilience test sends its requests, and which dependency failures it can simulate."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from simian_army.core.errors import Forbidden, Refused
from simian_army.core.model import Json
from simian_army.core.patterns import matches_patterns
from simian_army.core.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.text import maybe_quoted
from simian_army.core.values import Value
from simian_army.faults.kubernetes.common.pods import containers_of
from simian_army.faults.kubernetes.resilience.workload import Workload
from simian_army.platforms.kubernetes.facts import at, items_at
from simian_army.platforms.kubernetes.service_address import REQUEST, annotated_path, is_path, ranked_services
from simian_army.platforms.kubernetes.service_names import ServiceName, named_services, selecting_services
from simian_army.platforms.kubernetes.workload_facts import is_for_clients

DEPENDENCIES = "simian-army/dependencies"
"""The annotation that lists a workload's dependencies, with a value such as ``cache, db.data:5432``."""

MAX_DEPENDENCIES, MAX_LOOKUPS = 10, 50
HOST_AND_PORT = re.compile(r"(?!.*\.\.)([a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?)(?::([1-9][0-9]{0,4}))?")
PROBES = ("startupProbe", "readinessProbe", "livenessProbe")
_OTHER_PROTOCOLS = ("grpc", "h2c", "http2", "kubernetes.io/h2c", "redis", "mysql", "postgres", "mongo")


class Endpoint(Value):
    """The container port, and optionally the HTTP path, to which a resilience test sends traffic.

    - ``path``: if empty, the test only opens TCP connections.
    - ``lacks_path``: True if the port is known to serve HTTP but ``path`` is empty, which makes the test less
      conclusive.
    - ``is_readiness_path``: True if the pod's readiness probe uses the same path.
    """

    port: int
    host: str
    path: str = ""
    headers: Mapping[str, str] = {}
    tls: bool = False
    lacks_path: bool = False
    is_readiness_path: bool = False

    @property
    def noun(self) -> str:
        """The word for the test traffic in messages: "requests" for HTTP, or "connections" for plain TCP."""
        return "requests" if self.path else "connections"

    @property
    def head(self) -> str:
        """The raw HTTP request that the sidecar sends; empty if there is no path."""
        given = {name.title(): value for name, value in self.headers.items()}
        headers = {"Host": self.host, "User-Agent": "simian-army", "Accept": "*/*", **given, "Connection": "close"}
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"GET {self.path} HTTP/1.1\r\n{lines}\r\n" if self.path else ""


class Dependency(Value):
    """A service that the workload depends on.

    ``aliases`` are the host names that the workload may use for the service. Connections to these names go to the test
    pod's sidecar, which forwards them to the real service at ``upstream``.

    ``problem`` explains why the dependency cannot be tested, and is otherwise empty.
    """

    name: str
    aliases: tuple[str, ...] = ()
    upstream: str = ""
    ports: tuple[int, ...] = ()
    problem: str = ""


def find_endpoint(workload: Workload, services: Iterable[Json], params: Json) -> Endpoint:
    """Return the target port of the workload's Service, or the port specified in ``params``.

    Raises:
        Refused: no Service selects the pods, or the port or path is invalid.
    """
    selecting = ranked_services(services, at(workload.template, "metadata.labels") or {}, workload.obj)
    ports = [(each, port) for each in selecting for port in _tcp_ports(each)]
    if not ports:
        raise Refused("there is no port to test: the workload has no Service that exposes a TCP port")
    ports.sort(key=lambda pair: (not is_for_clients(pair[1]), not _protocol(pair[1]).startswith("http")))
    service, port = ports[0]
    if wanted := str(params.get("port") or ""):
        named = (pair for pair in ports if wanted in (str(pair[1].get(key)) for key in ("port", "name", "targetPort")))
        service, port = next(named, (service, {"targetPort": int(wanted) if wanted.isdigit() else wanted}))
    number = _port_number(workload.template, port.get("targetPort") or port["port"])
    if number is None:
        known = ", ".join(str(each["port"]) for _, each in ports)
        missing = maybe_quoted(str(port.get("targetPort")))
        raise Refused(f"the workload's pods have no port named {missing}; set --port to one of {known}")
    path = str(params.get("request") or "")
    if not path and (path := annotated_path(workload.obj, service)) and not is_path(path):
        raise Refused(f"the annotation {REQUEST} must contain only a path, such as /products")
    protocol, probes = _protocol(port), list(_http_probes(workload.template, number))
    is_other = protocol.startswith(_OTHER_PROTOCOLS)
    return Endpoint(
        port=number,
        host=f"{at(service, 'metadata.name')}.{workload.namespace}.svc",
        path="" if is_other else path,
        headers=params.get("headers") or {},
        tls=protocol == "https" or any(probe.get("scheme") == "HTTPS" for _, probe in probes),
        lacks_path=not (path or is_other) and (protocol in ("http", "https") or bool(probes)),
        is_readiness_path=any(name == "readinessProbe" and probe.get("path", "/") == path for name, probe in probes),
    )


def used_ports(template: Json, endpoint: Endpoint) -> set[int]:
    """Return the ports on which the application is known to listen."""
    containers = containers_of(template)
    declared = [port.get("containerPort") for each in containers for port in items_at(each, "ports")]
    kinds = ("httpGet", "tcpSocket", "grpc")
    probed = [at(each, f"{probe}.{kind}.port") for each in containers for probe in PROBES for kind in kinds]
    return {port for port in (endpoint.port, *declared, *probed) if isinstance(port, int)}


def find_dependencies(
    port: KubernetesResiliencePort, workload: Workload, services: Sequence[Json], params: Json
) -> list[Dependency]:
    """Return the dependencies listed in ``params`` and in the workload's ``simian-army/dependencies`` annotation.

    For a manual test (`simian test`, which sets the ``attended`` parameter), also include any Service whose name
    appears in the pod template or its ConfigMaps.
    """
    namespace = workload.namespace
    annotations = (at(each, "metadata.annotations") or {} for each in (workload.obj, workload.template))
    text = next((str(each[DEPENDENCIES]) for each in annotations if DEPENDENCIES in each), "")
    listed = [*(params.get("dependencies") or ()), *text[:2000].replace(",", " ").split()][:MAX_LOOKUPS]
    local = {ServiceName(namespace, str(at(each, "metadata.name"))): each for each in services}
    finder = _Finder(port, namespace, local)

    ports: dict[str, list[int]] = {}
    found: list[Dependency] = []
    for entry in listed:
        if (match := HOST_AND_PORT.fullmatch(entry)) and int(match[2] or 1) < 65536:
            ports.setdefault(match[1], []).extend([int(match[2])] if match[2] else [])
        else:
            found.append(
                Dependency(maybe_quoted(entry), problem=f"expected HOST:PORT in the {DEPENDENCIES} annotation")
            )
    found += [finder.by_host(host, numbers) for host, numbers in ports.items()]
    if params.get("attended"):
        own = selecting_services(services, at(workload.template, "metadata.labels") or {})
        names = named_services(workload.template, namespace, port.config_maps(namespace))
        for name in sorted(names, key=lambda name: (name not in local, name.namespace == namespace, name))[
            :MAX_LOOKUPS
        ]:
            with suppress(Forbidden):  # any word with a dot looks like a Service in another namespace
                if (service := finder.service(name)) and service not in own:
                    found.append(finder.of_service(name, service, ()))
    unique: dict[str, Dependency] = {}
    for dependency in found:
        unique.setdefault(dependency.name, dependency)
    too_many = f"only {MAX_DEPENDENCIES} dependencies are tested per run; to include this one, use --dependency"
    return [
        each if number < MAX_DEPENDENCIES else Dependency(each.name, problem=too_many)
        for number, each in enumerate(unique.values())
    ]


class _Finder(Value):
    port: KubernetesResiliencePort
    namespace: str
    local: Mapping[ServiceName, Json]

    def service(self, name: ServiceName) -> Json | None:
        is_local = name.namespace == self.namespace
        return self.local.get(name) if is_local else self.port.find_by_name("service", *name)

    def by_host(self, host: str, ports: Sequence[int]) -> Dependency:
        first, *rest = host.split(".")
        if all(label.isdigit() for label in (first, *rest)):
            return Dependency(host, problem="the test can redirect only host names, not IP addresses; use a host name")
        if rest[1:2] in ([], ["svc"]):
            name = ServiceName(rest[0] if rest else self.namespace, first)
            try:
                if service := self.service(name):
                    return self.of_service(name, service, ports)
            except Forbidden as error:
                if not self._is_allowed(host):
                    return Dependency(host, problem=str(error))
            if len(rest) != 1:  # with one dot, it may also be a domain
                return Dependency(host, problem=f"there is no Service {name.namespace}/{name.name}")
        return self._external(host, (host,), host, ports)

    def of_service(self, name: ServiceName, service: Json, ports: Sequence[int]) -> Dependency:
        qualified = f"{name.name}.{name.namespace}"
        short = (name.name,) if name.namespace == self.namespace else ()
        domain = self.port.resilience_settings().cluster_domain
        aliases = (*short, qualified, f"{qualified}.svc", f"{qualified}.svc.{domain}")
        ports = sorted({*ports, *(int(each["port"]) for each in _tcp_ports(service))})
        if host := at(service, "spec.externalName"):
            return self._external(aliases[0], aliases, str(host).rstrip("."), ports)
        address = str(at(service, "spec.clusterIP"))
        if address == "None" or not ports:
            return Dependency(aliases[0], problem="the Service is headless or has no TCP port, so it cannot be proxied")
        return Dependency(aliases[0], aliases, address, tuple(ports))

    def _external(self, name: str, aliases: tuple[str, ...], host: str, ports: Sequence[int]) -> Dependency:
        if not self._is_allowed(host):
            return Dependency(
                name, problem=f"{host} is outside the cluster; to allow it, add it to `resilience.external_hosts`"
            )
        if not ports:
            return Dependency(name, problem=f"cannot determine the port; specify the dependency as {name}:PORT")
        # With the final dot, the sidecar's lookup bypasses the alias in /etc/hosts.
        return Dependency(name, aliases, f"{host}.", tuple(dict.fromkeys(ports)))

    def _is_allowed(self, host: str) -> bool:
        allowed = self.port.resilience_settings().external_hosts
        return bool(allowed) and matches_patterns(host, allowed)


def _tcp_ports(service: Json) -> list[Json]:
    return [port for port in items_at(service, "spec.ports") if port.get("protocol", "TCP") == "TCP"]


def _protocol(port: Json) -> str:
    return str(port.get("appProtocol") or port.get("name") or "").lower().partition("-")[0]


def _port_number(template: Json, port: object) -> int | None:
    if isinstance(port, int):
        return port
    declared = (each for container in containers_of(template) for each in items_at(container, "ports"))
    return next((int(each["containerPort"]) for each in declared if each.get("name") == port), None)


def _http_probes(template: Json, number: int) -> Iterator[tuple[str, Json]]:
    for container in containers_of(template):
        for name in PROBES:
            if (request := at(container, f"{name}.httpGet")) and _port_number(template, request.get("port")) == number:
                yield name, request
