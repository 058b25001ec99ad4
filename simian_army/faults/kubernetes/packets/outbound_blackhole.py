"""The ``outbound-blackhole`` fault: make one pod's dependencies on a port stop responding."""

from collections.abc import Iterator, Sequence
from datetime import timedelta
from ipaddress import ip_interface

from msgspec import structs

from simian_army.core.evidence.packets import PacketCounters, parse_network
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Fault, Json
from simian_army.core.model.kubernetes.services import routing_services
from simian_army.core.model.outbound_ports import LOCK_FREE_PORTS, PORTS_BY_NAME, describe_port, parse_port
from simian_army.core.model.params import Param, ParamProblem, read_params
from simian_army.core.util.errors import Forbidden, Lacking, Refused
from simian_army.core.util.text import quoted, suggest
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.packets.base import PodPacketFault
from simian_army.faults.kubernetes.packets.manifest import addresses
from simian_army.faults.kubernetes.packets.optional_dependencies import Optionality, find_optionality
from simian_army.injector.messages import InjectorSpec
from simian_army.platforms.kubernetes.objects.siblings import find_siblings
from simian_army.platforms.kubernetes.service_address import workload_of

API_PORTS = (443, 6443)
"""The ports on which the Kubernetes API usually listens."""

MAX_NETWORKS = 200
"""The most networks in one fault, each of which becomes part of the injector's argument.

That is enough for a cloud service's published ranges in one region.
"""

_READ_API_ADDRESSES = (*allow("get", "services"), *allow("get", "endpointslices.discovery.k8s.io"))


class OutboundBlackhole(PodPacketFault):
    """Cut one pod off from a dependency's port. This fault is experimental.

    See [Delay or drop packets](../guides/packets.md).
    """

    name = "outbound-blackhole"
    if_idle = "; run the fault while the pod uses that port"
    shortest_hold = timedelta(seconds=30)  # time to start, and for glibc's resolver to give up after 20 s
    only_removes_pods = True  # it removes none, so a crash of its pod is a finding
    undo = {
        **PodPacketFault.undo,
        "optional": "whether the owner declared the dependency optional",
        "ignored": "why such a declaration did not apply",
    }
    default_hold = timedelta(seconds=60)
    params = {
        "to": Param(int | str, "a port, or its usual name such as `postgres` or `dns`", required=True, example="redis"),
        "networks": Param(
            list[str] | str, "cut off only these IP addresses or CIDRs", example="203.0.113.0/24", narrows=True
        ),
    }
    permissions = (
        *allow("get,list,patch", "pods"),
        *allow("list", "services"),
        *allow("list", "nodes"),
        *_READ_API_ADDRESSES,
    )
    cluster_permissions = _READ_API_ADDRESSES  # the `kubernetes` Service is in the namespace `default`
    optional_permissions = _READ_API_ADDRESSES

    @classmethod
    def check_params(cls, fault: Fault) -> None:
        """Raise ``Refused`` unless the parameters name a port and valid networks."""
        cls._port(fault)
        cls._networks(fault)

    @classmethod
    def likely_typos(cls, fault: Fault) -> Iterator[ParamProblem]:
        """Yield each range with host bits: ``203.0.113.7/2`` covers a quarter of all addresses."""
        for text in cls._listed_networks(fault):
            written = ip_interface(text)
            if written.ip != written.network.network_address:
                problem = f"{fault.kind}: {text} in `networks` has host bits, and means all of {written.network}"
                yield ParamProblem("networks", problem, f"use {written.ip} for one address, or {written.network}")

    def applied_params(self, fault: Fault) -> Json:
        """Return the parameters in one form, so that ``redis`` retests ``6379``."""
        return {"to": self._port(fault), "networks": list(self._networks(fault))}

    def prepare(self, fault: Fault) -> Json | None:
        port = self._port(fault)
        if port not in LOCK_FREE_PORTS and port not in self.port.injector_settings().outbound_ports:
            raise Lacking(
                f"a pod that is cut off from {describe_port(port)} may hold locks that stall its siblings; to accept "
                f"that, add {port} to the setting platforms.kubernetes.injector.outbound_ports"
            )
        undo = super().prepare(fault) or {}
        optionality = self._optionality(fault)
        return {**undo, "optional": optionality.is_optional, "ignored": optionality.note}

    def read_counters(self, fault: Fault) -> PacketCounters:
        undo = fault.undo or {}
        return replace(super().read_counters(fault), is_optional=bool(undo["optional"]), note=undo.get("ignored", ""))

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """Return criteria that test the pod's own workload, which may fail requests while it is cut off."""
        port = self._port(fault)
        advice = f"run it while the pod uses {describe_port(port)}"
        return PassCriteria(target=("effect", "pod unready"), if_unfelt="inconclusive", advice=advice, cut_port=port)

    def cut_off(self, fault: Fault, pod: Json, spec: InjectorSpec) -> InjectorSpec:
        siblings = find_siblings(self.port, pod)
        if not siblings:
            raise Refused(f"{fault.target} is its workload's only pod, and this fault needs two; add a replica")

        services = routing_services(self.port.list_namespace("service", fault.target.scope), pod)
        spared = {address for sibling in siblings for address in addresses(sibling, "podIP")}
        spared.update(address for service in services for address in _cluster_ips(service))
        spared.update(self._api_addresses(fault))
        return structs.replace(
            spec, exempt=tuple(sorted(spared)), to_port=self._port(fault), networks=self._networks(fault)
        )

    def _optionality(self, fault: Fault) -> Optionality:
        owner = workload_of(fault.target)
        if owner is None:
            return Optionality()
        kind, name = owner
        namespace = fault.target.scope
        workload = self.port.find_by_name(kind, namespace, name) or {}
        return find_optionality(workload, namespace, self.port.list_namespace("service", namespace), self._port(fault))

    def _api_addresses(self, fault: Fault) -> list[str]:
        """Return where the Kubernetes API listens on the fault's port. A leader that loses it may exit by design.

        Other ports of those addresses are not spared, since a control plane's node may also run a DNS cache.
        """
        port = self._port(fault)
        found = list[str]()
        try:
            service = self.port.find_by_name("service", "default", "kubernetes") or {}
            if _has_port(items_at(service, ("spec", "ports")), port):
                found += _cluster_ips(service)
            endpoints = self.port.find_by_name("endpointslice", "default", "kubernetes") or {}
        except Forbidden:
            endpoints = {}

        if _has_port(items_at(endpoints, ("ports",)), port):
            found += [address for each in items_at(endpoints, ("endpoints",)) for address in each["addresses"]]
        if not endpoints and port in API_PORTS and not self._networks(fault):
            raise Refused(
                f"the Kubernetes API may use port {port}, and its addresses could not be read; set `networks`, or "
                "grant `get` on the Service and the EndpointSlice default/kubernetes"
            )
        return found

    @classmethod
    def _port(cls, fault: Fault) -> int:
        value = read_params(fault, cls.params)["to"]
        try:
            return parse_port(value)
        except ValueError as error:
            hint = suggest(str(value), PORTS_BY_NAME) if str(value).isalpha() else ""
            hosts = "pooled connections would escape a fault on a host name, so test one host with `simian test`"
            advice = hint or (str(error) if isinstance(value, int) else f"{error}; {hosts}")
            raise Refused(f"{fault.kind}: `to` is {quoted(str(value))}, which is not a port; {advice}") from None

    @classmethod
    def _listed_networks(cls, fault: Fault) -> list[str]:
        value = read_params(fault, cls.params)["networks"] or []
        return [text.strip() for text in (value.split(",") if isinstance(value, str) else value)]

    @classmethod
    def _networks(cls, fault: Fault) -> tuple[str, ...]:
        texts = cls._listed_networks(fault)
        if len(texts) > MAX_NETWORKS:
            raise Refused(f"{fault.kind}: `networks` has {len(texts)} items, and the limit is {MAX_NETWORKS}")
        networks = set[str]()
        for text in texts:
            try:
                networks.add(parse_network(text))
            except ValueError:
                problem = f"{quoted(text)} in `networks` is not a valid IP address or CIDR"
                raise Refused(f"{fault.kind}: {problem}; use a value such as 203.0.113.0/24") from None
        return tuple(sorted(networks))


def _cluster_ips(service: Json) -> list[str]:
    listed = value_at(service, ("spec", "clusterIPs")) or [value_at(service, ("spec", "clusterIP"))]
    return [address for address in listed if address not in (None, "", "None")]


def _has_port(entries: Sequence[Json], port: int) -> bool:
    return any(entry.get("port") == port for entry in entries)
