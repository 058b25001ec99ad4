"""Find a workload's dependencies, and the addresses at which a test pod's sidecar proxies them."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Self

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.services import routing_services
from simian_army.core.model.resilience.discovery import Need, Source
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.printed_commands import setting
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import MAX_DEPENDENCIES, Dependency
from simian_army.features.resilience.replicas.kubernetes.endpoint import tcp_ports
from simian_army.features.resilience.replicas.kubernetes.mesh import describe_interception
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.services.declared_dependencies import (
    DECLARATIONS,
    DEPENDENCIES,
    HOST_AND_PORT,
    MAX_LOOKUPS,
)
from simian_army.platforms.kubernetes.services.references import References
from simian_army.platforms.kubernetes.services.service_names import ServiceName

ENDPOINT_SLICES = "endpointslices.discovery.k8s.io"


class Redirect(Dependency):
    """A dependency, and how its connections are redirected.

    ``aliases`` are the host names that the workload may use for it. Connections to these names go to the test pod's
    sidecar, which forwards them to the real dependency at ``upstream``. ``named_ports`` are the ports that the user
    has specified.
    """

    aliases: tuple[str, ...] = ()
    upstream: str = ""
    named_ports: tuple[int, ...] = ()


def find_dependencies(
    port: KubernetesResiliencePort,
    workload: Workload,
    services: Sequence[Json],
    options: TestOptions,
    references: References,
) -> list[Redirect]:
    """Return the dependencies that the options and the workload's annotations list, and then the ``references``."""
    finder = Finder.of(port, workload, services)
    given = [finder.listed(options.dependencies[need], Source("option", f"--{need}"), need) for need in DECLARATIONS]
    annotated = [
        finder.listed(workload.listed(key), Source("annotation", key), need) for need, key in DECLARATIONS.items()
    ]
    needs = {**_needs(*annotated), **_needs(*given)}
    found = [
        *finder.listed(options.dependency, Source("option", "--dependency")),
        *(each for declared in given for each in declared),
        *finder.listed(workload.listed(DEPENDENCIES), Source("annotation", DEPENDENCIES)),
        *(each for declared in annotated for each in declared),
        *finder.mentioned(references),
    ]
    unique: dict[str, Redirect] = {}
    for each in found:
        unique[each.name] = _merged(unique.get(each.name, each), each)
    both = f"it is listed in both {' and '.join(DECLARATIONS.values())}; remove it from one"
    result = []
    for number, each in enumerate(list(unique.values())[:MAX_LOOKUPS]):
        need = needs.get(each.name, "")
        problem = both if need is None else each.problem
        result.append(within_limit(replace(each, need=need or "", problem=problem), number))
    return result


def within_limit(dependency: Redirect, earlier: int) -> Redirect:
    """Return the dependency, with a ``problem`` if too many were found ``earlier``."""
    too_many = f"only {MAX_DEPENDENCIES} dependencies are tested per run; to include this one, use --dependency"
    return replace(dependency, problem=too_many) if earlier >= MAX_DEPENDENCIES else dependency


def check_mesh(dependency: Redirect, proxy: str) -> Redirect:
    """Return the dependency, with a ``problem`` if the workload has a mesh ``proxy``."""
    return replace(dependency, problem=describe_interception(proxy)) if proxy else dependency


def _needs(optional: Sequence[Redirect], required: Sequence[Redirect]) -> dict[str, Need | None]:
    """Return the declaration of each dependency, or None for one that has both."""
    needs: dict[str, Need | None] = {each.name: "optional" for each in optional}
    return needs | {each.name: None if each.name in needs else "required" for each in required}


def _merged(first: Redirect, other: Redirect) -> Redirect:
    """Combine two mentions of a dependency, of which only one may have its port."""
    if first.problem or other.problem:
        return replace(other, source=first.source) if first.problem and not other.problem else first
    ports, named = (
        tuple(sorted({*pair})) for pair in (first.ports + other.ports, first.named_ports + other.named_ports)
    )
    return replace(first, ports=ports, named_ports=named, scheme=first.scheme or other.scheme)


class Finder(Value):
    """Looks up the dependencies of pods with this ``template``. ``local`` has the Services in their ``namespace``."""

    port: KubernetesResiliencePort
    namespace: str
    template: Json
    local: Mapping[ServiceName, Json]

    @classmethod
    def of(cls, port: KubernetesResiliencePort, workload: Workload, services: Sequence[Json]) -> Self:
        """Return the finder for a workload, given the Services in its namespace."""
        return cls(port, workload.namespace, workload.template, {ServiceName.of(each): each for each in services})

    def listed(self, entries: Sequence[str], source: Source, need: Need = "") -> list[Redirect]:
        """Look up the dependencies that an option or annotation lists as HOST or HOST:PORT."""
        found = []
        for entry in dict.fromkeys(entries[:MAX_LOOKUPS]):
            if (match := HOST_AND_PORT.fullmatch(entry)) and int(match[2] or 1) < 65536:
                ports = (int(match[2]),) if match[2] else ()
                found.append(replace(self._by_host(match[1], ports), need=need, named_ports=ports, source=source))
            else:
                problem = f"expected HOST:PORT in lower case in {source.name}"
                found.append(Redirect(maybe_quoted(entry), problem=problem, source=source))
        return found

    def mentioned(self, references: References) -> Iterator[Redirect]:
        """Yield the Services whose names appear in a pod template or its ConfigMaps."""
        names = references.services
        ranked = sorted(names, key=lambda name: (name not in self.local, name.namespace == self.namespace, name))
        for name in ranked[:MAX_LOOKUPS]:
            with suppress(Forbidden):  # any word with a dot looks like a Service in another namespace
                if (service := self._service(name)) and (found := self.unnamed(service, names[name])):
                    yield replace(found, scheme=references.schemes.get(name, ""))

    def unnamed(self, service: Json, source: Source) -> Redirect | None:
        """Return a Service that no user has named as a dependency; None if it is the workload's own."""
        name = ServiceName.of(service)
        if name.namespace == self.namespace and routing_services([service], self.template):
            return None
        return replace(self._of_service(name, service, ()), source=source)

    def _service(self, name: ServiceName) -> Json | None:
        is_local = name.namespace == self.namespace
        return self.local.get(name) if is_local else self.port.find_by_name("service", *name)

    def _by_host(self, host: str, ports: Sequence[int]) -> Redirect:
        first, *rest = host.split(".")
        if all(label.isdigit() for label in (first, *rest)):
            return Redirect(host, problem="the test can redirect only host names, not IP addresses; use a host name")
        if rest[1:2] in ([], ["svc"]):
            name = ServiceName(rest[0] if rest else self.namespace, first)
            try:
                if service := self._service(name):
                    return self._of_service(name, service, ports)
            except Forbidden as error:
                if not self._is_allowed(host):
                    return Redirect(host, problem=str(error))
            if len(rest) != 1:  # with one dot, it may also be a domain
                return Redirect(host, problem=f"there is no Service {name.namespace}/{name.name}")
        return self._external(host, (host,), host, ports)

    def _of_service(self, name: ServiceName, service: Json, ports: Sequence[int]) -> Redirect:
        qualified = f"{name.name}.{name.namespace}"
        short = (name.name,) if name.namespace == self.namespace else ()
        domain = self.port.resilience_settings().cluster_domain
        full_name = f"{qualified}.svc.{domain}"
        aliases = (*short, qualified, f"{qualified}.svc", full_name)
        ports = sorted({*ports, *(int(each["port"]) for each in tcp_ports(service))})
        if host := at(service, "spec.externalName"):
            return self._external(aliases[0], aliases, str(host).rstrip("."), ports)
        address = str(at(service, "spec.clusterIP"))
        if address == "None" or not ports:
            return Redirect(aliases[0], problem="the Service is headless or has no TCP port, so it cannot be proxied")
        return Redirect(
            aliases[0],
            ports=tuple(ports),
            addresses=tuple(at(service, "spec.clusterIPs") or [address]),
            backends=self._backends(name),
            server=full_name,
            aliases=aliases,
            upstream=address,
        )

    def _backends(self, name: ServiceName) -> tuple[str, ...]:
        """Return the addresses of a Service's endpoints; none if they cannot be read. The permission is optional."""
        try:
            slices = self.port.list_namespace(
                "endpointslice", name.namespace, f"kubernetes.io/service-name={name.name}"
            )
        except PlatformError:
            return ()
        endpoints = (end for each in slices if each.get("addressType") != "FQDN" for end in items_at(each, "endpoints"))
        return tuple(sorted({address for each in endpoints for address in each["addresses"]}))

    def _external(self, name: str, aliases: tuple[str, ...], host: str, ports: Sequence[int]) -> Redirect:
        if not self._is_allowed(host):
            allowing = setting("`resilience.external_hosts`", "--external-host")
            return Redirect(name, problem=f"{host} is outside the cluster; to allow it, name it in {allowing}")
        if not ports:
            return Redirect(name, problem=f"cannot determine the port; specify the dependency as {name}:PORT")
        # With the final dot, the sidecar's lookup bypasses the alias in /etc/hosts.
        return Redirect(name, ports=tuple(dict.fromkeys(ports)), server=host, aliases=aliases, upstream=f"{host}.")

    def _is_allowed(self, host: str) -> bool:
        allowed = self.port.resilience_settings().external_hosts
        return bool(allowed) and matches_patterns(host, allowed)
