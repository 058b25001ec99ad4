"""The project's other services, and how the service under test refers to them."""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.compose.engine import Container
from simian_army.features.resilience.replicas.compose.project import Requirement, ServiceDefinition, tcp_ports
from simian_army.features.resilience.replicas.compose.service import ComposeService
from simian_army.features.resilience.replicas.local.addresses import Address, Command, addresses_in, redirect

WEB_PORTS = frozenset({80, 443})

_HOST_VARIABLE = re.compile(r"host|addr|server", re.IGNORECASE)


class Reference(NamedTuple):
    """A variable or an argument that names a host. ``port`` is 0 if the client chooses it."""

    place: str
    port: int = 0
    scheme: str = ""


class Neighbour(Value):
    """Another service, with the host ``names`` that lead to it, and its entry in ``depends_on``, if any."""

    name: str
    definition: ServiceDefinition
    containers: Sequence[Container]
    names: Sequence[str]
    ports: frozenset[int]
    references: Sequence[Reference]
    requirement: Requirement | None

    @property
    def is_running(self) -> bool:
        """True if one of its containers is running."""
        return any(each.is_running for each in self.containers)

    @property
    def has_completed(self) -> bool:
        """True if it is a one-shot service, such as a migration, that has succeeded."""
        if not self.containers or not all(each.has_completed for each in self.containers):
            return False
        if self.requirement and self.requirement.is_completion:
            return True
        # A server that has been stopped also exits with 0, and a task may run on a server's image.
        own = self.definition
        if own.restart in ("always", "unless-stopped"):
            return False
        has_own_program = own.entrypoint or (own.command and not own.command[0].startswith("-"))
        runs_a_server_image = bool(self.ports) and not has_own_program
        return not (self.references or own.declared_ports or own.healthcheck.test or runs_a_server_image)


def find_neighbours(service: ComposeService) -> Iterator[Neighbour]:
    """Yield the other services of the active profiles."""
    for name, definition in service.project.services.items():
        if name == service.name:
            continue
        containers = service.inventory.containers_of(name)
        exposed = tcp_ports(port for each in containers for port in each.config.exposed_ports or ())
        ports = frozenset(exposed | definition.declared_ports)
        names = service.names_of(name)
        references = [each for host in names for each in find_references(service.command, host, ports)]
        yield Neighbour(name, definition, containers, names, ports, references, service.definition.depends_on.get(name))


def find_references(command: Command, host: str, known_ports: frozenset[int]) -> Iterator[Reference]:
    """Yield the settings that name a host."""
    if not any(host in text for text in (*command.words, *command.environment.values())):
        return
    # Any other number after the name may be a password, as in postgres://postgres:1234@db.
    certain = {each.port for each in addresses_in(command) if each.host == host}
    for port in sorted(certain | known_ports | WEB_PORTS):
        found = redirect(command, Address(host, port), Address(host, port))
        if found.places:
            yield Reference(found.places[0], port, found.scheme)
    for variable, value in command.environment.items():
        if value == host and _HOST_VARIABLE.search(variable):
            yield Reference(variable)
