"""Find the dependencies that only a service's code names, from its connections to the project's other services."""

from collections.abc import Iterable, Mapping

from msgspec import Struct

from simian_army.core.model.resilience.discovery import Source
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.features.resilience.planning.discovery import Findings, Peer
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.replicas.compose.dependencies import ComposeRedirect, redirect_name
from simian_army.features.resilience.replicas.compose.neighbours import Neighbour, find_neighbours
from simian_army.features.resilience.replicas.compose.service import ComposeService


class ComposeDiscovery(Struct):
    """Implements ``Discovery`` for a service that is tested on ``port``, and adds each finding to ``redirects``."""

    service: ComposeService
    port: int
    redirects: dict[str, ComposeRedirect]

    @property
    def candidates(self) -> list[Neighbour]:
        """The other services that can be reached, and are not yet known as dependencies."""
        unknown = [neighbour for neighbour in find_neighbours(self.service) if neighbour.name not in self.redirects]
        return [neighbour for neighbour in unknown if self.service.addresses_of(neighbour.name)]

    def identify(self, peers: Iterable[Peer]) -> Findings:
        """Return the services at these addresses. Servers outside the project are left out."""
        peers = list(peers)
        own_ports = {self.port, *self.service.definition.declared_ports}
        dependencies = []
        for neighbour in self.candidates:
            addresses = self.service.addresses_of(neighbour.name)
            contacted = [peer for peer in peers if peer.address in addresses]
            connected = [peer for peer in contacted if peer.port]
            # Without a socket, the direction is unknown: a reverse proxy may still be calling a reused address.
            may_be_caller = not connected and self.service.name in neighbour.definition.depends_on
            if not contacted or may_be_caller:
                continue
            source = Source("connection", str(connected[0]) if connected else contacted[0].address)
            dependency = Dependency(neighbour.name, ports=tuple(peer.port for peer in connected), source=source)
            redirect = redirect_name(self.service, dependency, neighbour, own_ports)
            self.redirects[neighbour.name] = redirect
            dependencies.append(redirect.dependency)
        return Findings(dependencies)

    def annotations(self, report: ResilienceReport) -> Mapping[str, str]:
        """Return none, because a Compose service has no scheduled tests."""
        del report
        return {}
