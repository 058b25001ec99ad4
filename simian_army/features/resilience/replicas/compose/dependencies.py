"""Choose a service's dependencies, and plan how each one is redirected to the sidecar's proxy."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import count

from simian_army.core.model.resilience.discovery import Need, Source
from simian_army.core.model.resilience.model import Detail
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.harness.messages import Forward
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.replicas.compose.docker import Docker
from simian_army.features.resilience.replicas.compose.neighbours import (
    WEB_PORTS,
    Neighbour,
    find_neighbours,
    find_references,
)
from simian_army.features.resilience.replicas.compose.service import ComposeService
from simian_army.features.resilience.replicas.local.addresses import LOOPBACK, Address, Command, redirect

PROXY = "127.0.1.1"

_UPSTREAM = "upstream.simian-army.invalid"
"""The sidecar's name for an extra host, whose own name leads to the proxy."""

_FIRST_SPARE_PORT = 28_000
"""This is below the ephemeral ports, and no common server's default."""


class ComposeRedirect(Value):
    """A dependency, with the entries of /etc/hosts and the forwarding rules that put the proxy in front of it.

    ``command`` is set if it has to name another address, because the dependency's port or host is shared.
    """

    dependency: Dependency
    hosts: Sequence[tuple[str, str]] = ()
    forwards: Sequence[Forward] = ()
    command: Command | None = None


class Dependencies(Value):
    """The ``redirects`` by the dependency's name, and ``notes`` about the services that were left out."""

    redirects: Mapping[str, ComposeRedirect]
    notes: Sequence[str]


def plan_dependencies(
    service: ComposeService, port: int, typed: Mapping[Need, Sequence[str]], schemes: Mapping[str, str], docker: Docker
) -> Dependencies:
    """Return the ``typed`` dependencies, and the services in ``depends_on``, the environment and the arguments.

    Raises:
        UsageError: a typed dependency is invalid, or a service that is needed is not running.
    """
    neighbours = {each.name: each for each in find_neighbours(service)}
    named = _parse_named(service, neighbours.values(), typed, schemes)
    if stopped := [name for name, each in neighbours.items() if _has_to_start(each, is_named=name in named)]:
        raise UsageError(
            f"{service.name} needs {', '.join(stopped)}, which {'is' if len(stopped) == 1 else 'are'} not running; "
            f"run `{_start_command([neighbours[name] for name in stopped], docker)}`"
        )
    chosen = dict(named)
    notes = []
    for name, each in neighbours.items():
        if name in named or not (each.requirement or each.references):
            continue
        if reason := _why_left_out(service, each, docker):
            note = f"{name} is not tested as a dependency, because {reason}."
            notes.append(Detail(note) if _runs_once(each) else note)
        else:
            chosen[name] = Dependency(name, source=_source(service, each))
    taken = {port, *service.definition.declared_ports}
    redirects = {}
    for name, dependency in chosen.items():
        if name not in neighbours and _shares_host(service, dependency, named):
            redirects[name] = _redirect_address(service, dependency, taken)
        else:
            redirects[name] = redirect_name(service, dependency, neighbours.get(name), taken)
    return Dependencies(redirects, notes)


def _parse_named(
    service: ComposeService,
    neighbours: Collection[Neighbour],
    typed: Mapping[Need, Sequence[str]],
    schemes: Mapping[str, str],
) -> dict[str, Dependency]:
    """Return the dependencies that options name. One outside the project is named with its port."""
    named: dict[str, Dependency] = {}
    for need, text in ((need, text) for need, texts in typed.items() for text in texts):
        name, port = _resolve(service, neighbours, text, named)
        known = named.get(name, Dependency(name))
        if known.need not in ("", need):
            raise UsageError(f"the dependency {name} cannot be both optional and required; choose one")
        ports = (*known.ports, port) if port else known.ports
        named[name] = replace(known, need=need, ports=ports, scheme=schemes.get(text, known.scheme))
    return named


def _resolve(
    service: ComposeService, neighbours: Collection[Neighbour], text: str, earlier: Collection[str]
) -> tuple[str, int]:
    """Return the name and the port, or 0, of the dependency that the user means."""
    host, _, digits = text.partition(":")
    port = int(digits or 0)
    if Address(host, port).canonical.host == LOOPBACK:
        return _published_on(port, neighbours)
    if host == service.name:
        raise UsageError(f"{host} is the service under test; name one of its dependencies instead")
    if host.replace(".", "").isdecimal():
        raise UsageError(f"the dependency {text} cannot be redirected, because it is an IP address; use a host name")
    for each in (each for each in neighbours if host in each.names):
        return each.name, port
    if port:
        return text, port
    for name in (name for name in earlier if name.startswith(f"{host}:")):
        return name, 0
    hint = suggest_or_list(host, [each.name for each in neighbours])
    raise UsageError(f"the dependency {quoted(host)} is neither an active service nor HOST:PORT; {hint}")


def _published_on(port: int, neighbours: Collection[Neighbour]) -> tuple[str, int]:
    for neighbour in neighbours:
        for mapping in neighbour.definition.published:
            if str(mapping.published) == str(port):
                return neighbour.name, mapping.target
    raise UsageError("no other service is published on that local port; name the dependency's service instead")


def _has_to_start(neighbour: Neighbour, *, is_named: bool) -> bool:
    is_required = neighbour.requirement is not None and neighbour.requirement.required
    is_meant_to_run = not (neighbour.has_completed or neighbour.definition.has_no_replicas)
    return not neighbour.is_running and (is_named or (is_required and is_meant_to_run))


def _start_command(neighbours: Sequence[Neighbour], docker: Docker) -> str:
    scales = [f"--scale={neighbour.name}=1" for neighbour in neighbours if neighbour.definition.has_no_replicas]
    return docker.compose_command("up", "--detach", *scales, *(neighbour.name for neighbour in neighbours))


def _runs_once(neighbour: Neighbour) -> bool:
    return neighbour.has_completed or bool(neighbour.requirement and neighbour.requirement.is_completion)


def _why_left_out(service: ComposeService, neighbour: Neighbour, docker: Docker) -> str:
    if _runs_once(neighbour):
        return "it runs only once"
    if not neighbour.is_running:
        if neighbour.definition.has_no_replicas:
            return "it is scaled to 0 replicas"
        return f"it is not running; to start it, run `{_start_command([neighbour], docker)}`"
    if not service.addresses_of(neighbour.name):
        return f"it shares no network with {service.name}"
    if not (neighbour.ports or neighbour.references):
        return f"it declares no port; if it has one, add --dependency {neighbour.name}:PORT"
    return ""


def _source(service: ComposeService, neighbour: Neighbour) -> Source:
    if neighbour.requirement:
        return Source("compose", "depends_on")
    place = neighbour.references[0].place
    return Source("environment", place) if place in service.command.environment else Source("argument", service.name)


def _shares_host(service: ComposeService, outside: Dependency, named: Mapping[str, Dependency]) -> bool:
    """Return whether the service uses another server on the same host, as is common with host.docker.internal."""
    host = outside.name.partition(":")[0]
    ports = {port for name, each in named.items() if name.startswith(f"{host}:") for port in each.ports}
    ports |= {each.port for each in find_references(service.command, host, frozenset()) if each.port}
    return len(ports) > 1 and ports != WEB_PORTS


def _redirect_address(service: ComposeService, outside: Dependency, taken: set[int]) -> ComposeRedirect:
    """Replace one address in the service's settings, so that the host's other servers keep working."""
    address = Address(outside.name.partition(":")[0], outside.ports[0])
    proxy = Address(PROXY, next(_spare_ports(taken)))
    found = redirect(service.command, address, proxy)
    outside = replace(outside, ports=(address.port,), scheme=outside.scheme or found.scheme)
    if not found.places or found.loses_tls_name:
        problem = f"the other servers on {address.host} would fail with it; give it its own host name in extra_hosts"
        return ComposeRedirect(replace(outside, problem=problem))
    return ComposeRedirect(outside, forwards=[Forward(*proxy, *address)], command=found.command)


def redirect_name(
    service: ComposeService, dependency: Dependency, neighbour: Neighbour | None, taken: set[int]
) -> ComposeRedirect:
    """Proxy every known port, since the name is redirected as a whole. ``taken`` has the service's own ports."""
    host = dependency.name.partition(":")[0]
    names = neighbour.names if neighbour else [host]
    exposed = neighbour.ports if neighbour else frozenset()
    references = neighbour.references if neighbour else list(find_references(service.command, host, exposed))
    free = exposed - taken - service.image_ports  # both may have a port for metrics or a debugger
    used = {*dependency.ports, *(each.port for each in references if each.port)} or free or exposed - taken or exposed
    addresses = tuple(service.addresses_of(host))
    scheme = dependency.scheme or next((each.scheme for each in references if each.scheme), "")
    dependency = replace(dependency, ports=tuple(sorted(used)), addresses=addresses, backends=addresses, scheme=scheme)
    if not used:
        return ComposeRedirect(replace(dependency, problem=f"its port is unknown; add --dependency {host}:PORT"))

    upstreams = [(_UPSTREAM, address) for name, address in service.definition.hosts if name == host]
    upstream = _UPSTREAM if upstreams else f"{host}."  # with the dot, a lookup skips our entry in /etc/hosts
    forwards = [Forward(PROXY, port, upstream, port) for port in sorted((used | free) - taken)]
    command = None
    for port, spare in zip(sorted(used & taken), _spare_ports(taken | used | exposed), strict=False):
        if not (command := _move_port(command or service.command, names, port, spare)):
            problem = (
                f"the proxy cannot use port {port}, because {service.name} listens on it too; pass {host}:{port} to "
                "the service in a variable or an argument, so that the test can substitute another port"
            )
            return ComposeRedirect(replace(dependency, problem=problem))
        forwards.append(Forward(PROXY, spare, upstream, port))
    return ComposeRedirect(dependency, [*((name, PROXY) for name in names), *upstreams], forwards, command)


def _spare_ports(taken: Collection[int]) -> Iterator[int]:
    return (port for port in count(_FIRST_SPARE_PORT) if port not in taken)


def _move_port(command: Command, names: Sequence[str], port: int, spare: int) -> Command | None:
    """Return the command with another port for these hosts, or None if it does not mention them."""
    moved = command
    for name in names:
        moved = redirect(moved, Address(name, port), Address(name, spare)).command
    return None if moved == command else moved
