"""Add the Services to which a test pod connects to the plan of an attended run."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from msgspec import Struct

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.services import selecting_services
from simian_army.core.model.resilience.discovery import Source
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.discovery import Findings, Peer
from simian_army.features.resilience.replicas.kubernetes.annotations import matching_annotations
from simian_army.features.resilience.replicas.kubernetes.dependencies import Finder, Redirect, check_mesh, within_limit
from simian_army.features.resilience.replicas.kubernetes.endpoint import port_number, tcp_ports
from simian_army.features.resilience.replicas.kubernetes.mesh import TUNNEL_PORT, ZTUNNEL
from simian_army.features.resilience.replicas.kubernetes.planning import PodPlan
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.services.declared_dependencies import MAX_LOOKUPS


class ServiceDirectory(Struct):
    """Looks up addresses in ``namespace``, whose Services are ``local``, and elsewhere if the permissions allow it."""

    port: KubernetesResiliencePort
    namespace: str
    local: Sequence[Json]
    _everywhere: Sequence[Json] | None = None
    _pods: Sequence[Json] | None = None

    def services_at(self, peer: Peer) -> Sequence[Json]:
        """Return the Services that a connection may have been meant for. A failed lookup finds none."""
        return _with_address(self.local, peer) or self._in_front_of_pod(peer) or self._elsewhere(peer)

    def _in_front_of_pod(self, peer: Peer) -> Sequence[Json]:
        """A headless Service resolves to its pods, and Cilium replaces a cluster IP inside the client's socket."""
        with suppress(PlatformError):
            for pod in self._pods_at(peer.address):
                if at(pod, "status.phase") == "Running":  # a finished pod's address is used again
                    selecting = selecting_services(self.local, at(pod, "metadata.labels") or {})
                    serving = [each for each in selecting if peer.port in _target_ports(each, pod)]
                    return [each for each in serving if at(each, "spec.clusterIP") != "None"] or serving
        return ()

    def _pods_at(self, address: str) -> Sequence[Json]:
        """The API server selects pods only by their first address, so a dual-stack pod's second is matched here."""
        if pods := self.port.listed("pod", "", (("status.podIP", address),), self.namespace):
            return list(pods.values())
        if self._pods is None:
            self._pods = list(self.port.listed("pod", scope=self.namespace).values())
        return [pod for pod in self._pods if any(each.get("ip") == address for each in items_at(pod, "status.podIPs"))]

    def _elsewhere(self, peer: Peer) -> Sequence[Json]:
        if self._everywhere is None:
            try:
                return list(self.port.listed("service", fields=(("spec.clusterIP", peer.address),)).values())
            except Forbidden:
                self._everywhere = ()
            except PlatformError:  # Kubernetes 1.30 cannot select by this field
                self._everywhere = ()
                with suppress(PlatformError):
                    self._everywhere = list(self.port.listed("service").values())
        return _with_address(self._everywhere, peer)


class PodDiscovery(Struct):
    """Implements ``Discovery``. ``planned`` grows with each dependency, so read it for every new test pod."""

    port: KubernetesResiliencePort
    planned: PodPlan
    _directory: ServiceDirectory | None = None

    def identify(self, peers: Iterable[Peer]) -> Findings:
        planned = self.planned
        self._directory = self._directory or ServiceDirectory(self.port, planned.workload.namespace, planned.services)
        added = list[Redirect]()
        outside = list[Peer]()
        for peer in peers:
            if planned.mesh_proxy == ZTUNNEL and peer.port == TUNNEL_PORT:
                continue  # the application's own socket shows the address that it asked for
            if services := self._directory.services_at(peer):
                added += self._add(peer, services)
            else:
                outside.append(peer)
        return Findings(added, outside)

    def annotations(self, report: ResilienceReport) -> Mapping[str, str]:
        return matching_annotations(self.planned.workload, self.planned.redirects, report)

    def _add(self, peer: Peer, services: Sequence[Json]) -> list[Redirect]:
        """Plan the tests of the Services behind an address, unless one of them is known or is the workload's own."""
        planned = self.planned
        workload = self.planned.workload
        finder = Finder.of(self.port, workload, planned.services)
        known = dict(planned.redirects)
        found = [finder.unnamed(each, Source("connection", str(peer))) for each in services]
        if any(each is None or each.name in known for each in found):
            return []
        added = []
        for each in filter(None, found[: MAX_LOOKUPS - len(known)]):
            ports = (peer.port,) if peer.port in each.ports else ()
            each = replace(each, named_ports=ports, addresses=(*each.addresses, peer.address))  # noqa: PLW2901
            checked = check_mesh(within_limit(each, len(known)), planned.mesh_proxy)
            known[each.name] = planned.design.check_ports(workload.template, checked)
            added.append(known[each.name])
        self.planned = replace(planned, redirects=known)
        return added


def _with_address(services: Sequence[Json], peer: Peer) -> Sequence[Json]:
    return [each for each in services if peer.address in (at(each, "spec.clusterIPs") or [at(each, "spec.clusterIP")])]


def _target_ports(service: Json, pod: Json) -> set[int | None]:
    return {port_number(pod, each.get("targetPort") or each["port"]) for each in tcp_ports(service)}
