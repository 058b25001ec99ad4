"""The service under test, as its project and its image describe it."""

import math
from collections.abc import Sequence

from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import join_first, quoted, whole_number
from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.compose.engine import Image, Inventory
from simian_army.features.resilience.replicas.compose.project import Project, ServiceDefinition, tcp_ports
from simian_army.features.resilience.replicas.local.addresses import Command


class ComposeService(Value):
    """One service of a project, with its image and the project's state in the engine."""

    name: str
    project: Project
    image: Image
    inventory: Inventory

    @property
    def definition(self) -> ServiceDefinition:
        """The service's settings in the project."""
        return self.project.services[self.name]

    @property
    def command(self) -> Command:
        """The container's entry point with its arguments, and its environment."""
        own = self.definition
        image = self.image.config
        if own.entrypoint is None:
            arguments = image.cmd if own.command is None else own.command
            words = [*(image.entrypoint or ()), *(arguments or ())]
        else:  # another entry point also discards the image's arguments
            words = [*own.entrypoint, *(own.command or ())]
        defaults = {name: value for name, _, value in (each.partition("=") for each in image.env or ())}
        variables = {**defaults, **own.environment}
        return Command(words, {name: value for name, value in variables.items() if value is not None})

    @property
    def stop_signal(self) -> str:
        """The name or number of the signal that ``docker stop`` sends."""
        return self.definition.stop_signal or self.image.config.stop_signal or "SIGTERM"

    @property
    def grace(self) -> int:
        """The seconds that a container gets to shut down."""
        try:
            return math.ceil(parse_duration(self.definition.stop_grace_period).total_seconds())
        except ValueError:  # Compose normalises the value, so it is in microseconds or nanoseconds
            return 0

    @property
    def health_command(self) -> Sequence[str]:
        """The command of the health check; empty if there is none."""
        own = self.definition.healthcheck
        inherited = self.image.config.healthcheck
        kind, *words = own.test or (inherited.test if inherited else None) or ["NONE"]
        if own.disable or kind == "NONE":
            return []
        return ["/bin/sh", "-c", *words] if kind == "CMD-SHELL" else words

    @property
    def image_ports(self) -> set[int]:
        """The TCP ports that the image exposes."""
        return tcp_ports(self.image.config.exposed_ports or ())

    def names_of(self, service: str) -> list[str]:
        """Return the host names by which this service reaches another one, or itself."""
        definition = self.project.services[service]
        names = [service, definition.container_name, definition.hostname]
        for network, membership in definition.networks.items():
            if membership and network in self.definition.networks:
                names += membership.aliases
        names += [alias for alias, linked in self.definition.link_aliases.items() if linked == service]
        names += [each.name.removeprefix("/") for each in self.inventory.containers_of(service)]
        return list(dict.fromkeys(filter(None, names)))

    def addresses_of(self, other: str) -> list[str]:
        """Return the IP addresses at which this service reaches another one's containers."""
        own = {self.project.networks[key].name for key in self.definition.networks}
        return [
            attachment.address
            for container in self.inventory.containers_of(other)
            for network, attachment in (container.network_settings.networks or {}).items()
            if network in own and attachment.address
        ]

    def find_port(self, typed: str) -> int:
        """Return the container's port that ``--port`` means, or else its only one. Raises ``UsageError``."""
        own = self.definition
        if typed:
            return self._typed_port(typed)
        published = {each.target for each in own.published}
        ports = sorted(published or own.declared_ports or self.image_ports)
        if not ports:
            raise UsageError(
                f"neither {self.name} nor its image declares a port; add --port PORT, or --job COMMAND for a worker"
            )
        if len(ports) > 1:
            listed = join_first([str(each) for each in ports], 5)
            raise UsageError(f"{self.name} has the ports {listed}; choose one, as in --port {ports[0]}")
        return ports[0]

    def _typed_port(self, typed: str) -> int:
        number = whole_number(typed) or 0
        if number not in self.definition.declared_ports:
            named = (each.target for each in self.definition.published if typed in (each.name, str(each.published)))
            number = next(named, number)
        if not 0 < number < 65536:
            raise UsageError(f"--port {quoted(typed)} is not a port of {self.name}; use a number from 1 to 65535")
        return number


def check_supported(name: str, definition: ServiceDefinition) -> None:
    """Raise ``UsageError`` if a copy of the service cannot run in a sidecar's network, apart from its project."""
    instead = "remove that setting in an override file, or test the program with `simian test -- COMMAND`"
    if definition.network_mode:
        raise UsageError(
            f"{name} has network_mode {quoted(definition.network_mode)}, but the test container needs its own "
            f"address in the project's networks; {instead}"
        )
    borrowed = {
        "volumes_from": bool(definition.volumes_from),
        "pid": definition.pid.startswith("service:"),
        "ipc": definition.ipc.startswith("service:"),
    }
    for setting in (setting for setting, is_set in borrowed.items() if is_set):
        raise UsageError(f"{name} is tied to another container by {setting}, so it cannot be copied; {instead}")
