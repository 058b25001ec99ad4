"""The ``dependency-latency`` fault: slow down the external host behind an ExternalName Service."""

import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Fault, Json, Mark, Selector
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.toxiproxy import PARAMS, check_toxics, toxic_params, toxics_from_params
from simian_army.core.util.clock import wait_until
from simian_army.core.util.errors import Lacking, Refused
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.base import allow, expect_host_name
from simian_army.faults.kubernetes.common.created_object import CreatedObject
from simian_army.faults.kubernetes.common.field_change import FieldChange, owners_from_undo, owners_to_undo
from simian_army.faults.kubernetes.common.objects import items_at, read_unmarked, value_at
from simian_army.faults.kubernetes.common.service_ports import API_PORT
from simian_army.faults.kubernetes.latency.base import HELPER_KIND, ProxyFault
from simian_army.faults.kubernetes.latency.network_policies import read_policies
from simian_army.faults.kubernetes.latency.policy_rules import Port
from simian_army.faults.kubernetes.latency.probes import PROBE, find_greeting, why_no_greeting
from simian_army.faults.kubernetes.latency.proxy_manifests import COUNT, ProxyPodPlan
from simian_army.faults.kubernetes.latency.proxy_pods import new_selector
from simian_army.sidecar.proxy_pod.messages import OutsideHost, ProxiedPort, ProxySpec

DNS_SECONDS = 60.0
"""How long clients may keep using a stale DNS record, in seconds.

DNS servers cache the record for 30 s, and Java clients cache it for another 30 s.
"""

DNS_SERVER_SECONDS = 35.0
"""How long a new pod, which has no cache of its own, may get the old DNS record: the servers' 30 s, and a margin."""

DRAIN_SECONDS = 90.0
"""The proxy pods close any remaining connections this many seconds after the fault ends.

Clients may still connect for ``DNS_SECONDS``, so this gives the last connections another 30 s to finish.
"""

SLICE = "endpointslice"
PUBLISHED_WITHIN = 30.0
"""Seconds to wait for the helper Service to start routing to the proxy pods."""

_HOST = ("spec", "externalName")
_ADDRESSES = (*allow("list", "nodes"), *allow("list", "services"), *allow("list", "endpointslices.discovery.k8s.io"))


class DependencyLatency(ProxyFault):
    """Slow down, disrupt or cut connections to an external host.

    - Points an `ExternalName` Service at two proxy pods, which forward to the host. TLS passes through.
    - A client must connect through the proxy pods within 75 s.
    - Affects only new connections, once DNS caches expire. See [external hosts](../guides/latency.md#external-hosts).
    - Callers in other namespaces need no opt-in, but [can opt
      out](../guides/opt-in.md#faults-on-a-service-that-you-call).
    """

    name = "dependency-latency"
    restores = ("spec.externalName",)
    params = {
        **PARAMS,
        "ports": Param(
            list[int],
            "ports that clients use to connect to the host; defaults to the Service's ports. Other ports are "
            "unreachable during the fault",
            example=[443],
        ),
        "probe": PROBE,
        "cluster_domain": Param(str, "DNS domain of the cluster", default="cluster.local", admin_only=True),
    }
    undo = {
        "name": "the original host",
        "to": "the hostname that the Service points to during the fault",
        **ProxyFault.undo,
    }
    permissions = tuple(
        dict.fromkeys((*ProxyFault.permissions, *allow("list", "networkpolicies.networking.k8s.io"), *_ADDRESSES))
    )
    cluster_permissions = _ADDRESSES

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        lead_in = 0.0 if fault.restart_limit else DNS_SECONDS  # restarted callers are already connected to the proxy
        return replace(super().pass_criteria(fault), affected=("route",), lead_in=lead_in, is_external=True)

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod in the namespace, since any of them may call the Service."""
        return Selector(kind="pod", scopes=(fault.target.scope,))

    def effect_delay(self, fault: Fault) -> float:
        """Return how long cached DNS records may delay the fault's effect on clients, in seconds."""
        del fault
        return DNS_SECONDS

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Validate the ports, the domain and the combination of toxics (network effects such as latency)."""
        check_toxics(toxic_params(fault))
        _ports_param(fault)
        expect_host_name(fault, "cluster_domain")

    def change(self, undo: Json) -> FieldChange:
        return FieldChange(_HOST, undo.get("name"), undo.get("to"), owners_from_undo(undo))

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        self.check_params(fault)
        service = read_unmarked(self.port, fault)
        helper = CreatedObject(self.port, HELPER_KIND, fault)
        host = self._external_host(fault, service)
        self._expect_host_and_ports(fault, service, host)
        self._expect_open_ports(fault, _ports(fault, service))
        name = f"{helper.name}.{fault.target.scope}.svc.{_domain(fault)}"
        return {"name": host, "to": name, "owners": owners_to_undo(service, _HOST), **self.try_create(fault)}

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Warn about ports that the proxy pods do not listen on. Also warn if the effect cannot be measured."""
        yield from super().warnings(fault)
        service = self.port.get(fault.target)
        if service is not None:
            ports = _ports(fault, service)
            yield (
                f"connections to ports other than {', '.join(map(str, ports))} will fail; make sure that `ports` "
                "lists every port that clients use"
            )
            if find_greeting(str(value_at(service, _HOST)), ports, fault.params.get("probe")) is None:
                yield f"latency will not be measured: {why_no_greeting(ports)}"

    def helper_spec(self, service: Json, proxies: Json) -> dict[str, Any]:
        # headless, so its name resolves directly to the pods, which stay reachable for a while after it is deleted
        del service
        return {"clusterIP": "None", "selector": proxies}

    def plan(self, fault: Fault, mark: Mark, service: Json, helper: Json) -> ProxyPodPlan:
        del helper
        host = str(value_at(service, _HOST))
        ports = _ports(fault, service)
        spec = ProxySpec(
            tuple(ProxiedPort(f"port-{port}", port, f"{host}:{port}") for port in ports),
            toxics_from_params(toxic_params(fault)),
            until=mark.deadline,
            seconds=fault.hold.total_seconds(),
            linger=DNS_SECONDS,
            drain=DRAIN_SECONDS,
            outside=OutsideHost(host, tuple(self.port.inside_addresses()), _domain(fault)),
            greeting=find_greeting(host, ports, fault.params.get("probe")),
        )
        return ProxyPodPlan(spec, {})

    def wait_for_clients(self, helper: Json) -> None:
        """Wait until the proxy pods are published in DNS.

        A client that looked them up any earlier would cache a negative DNS response.
        """
        clock = self.port.clock
        scope = helper["metadata"]["namespace"]
        name = helper["metadata"]["name"]
        deadline = clock.monotonic() + PUBLISHED_WITHIN
        while len(self._published(scope, name)) < COUNT:
            if clock.monotonic() >= deadline:
                raise Refused(
                    f"service {scope}/{name} did not start routing to its proxy pods within {PUBLISHED_WITHIN:g} s"
                )
            clock.wait(threading.Event(), 0.05)

    def wait_for_switch(self, fault: Fault, stop: Callable[[], bool]) -> None:
        del fault
        wait_until(self.port.clock, stop, DNS_SERVER_SECONDS)

    def _published(self, scope: str, name: str) -> set[str]:
        slices = self.port.list_namespace(SLICE, scope, f"kubernetes.io/service-name={name}")
        endpoints = [endpoint for found in slices for endpoint in items_at(found, ("endpoints",))]
        ready = [endpoint for endpoint in endpoints if value_at(endpoint, ("conditions", "ready"))]
        return {address for endpoint in ready for address in endpoint["addresses"]}

    def _external_host(self, fault: Fault, service: Json) -> str:
        """Return the Service's external host.

        Raises:
            Refused: the Service has no external host.
        """
        host = value_at(service, _HOST)
        if value_at(service, ("spec", "type")) != "ExternalName" or not isinstance(host, str):
            raise Refused(
                f"{fault.target} routes to pods, not to an external host; use the service-latency fault instead"
            )
        if host.rstrip(".").endswith(f".svc.{_domain(fault)}"):
            raise Refused(f"{fault.target} points to the Service {host}; use service-latency on that Service")
        return host

    def _expect_host_and_ports(self, fault: Fault, service: Json, host: str) -> None:
        """Raise ``Lacking`` unless the configuration allows the host, and its ports are known."""
        line = f"add it to platforms.kubernetes.proxy_pods.hosts: [{host}]"
        settings = list[str]()
        try:
            if not self.port.proxy_pod_settings().allows(host):
                settings.append(f"{fault.target}: {host} is not an allowed host; {line}")
        except Lacking as lacking:  # without an image, the list of hosts is not available either
            settings += [*lacking.settings, f"{fault.target}: {host} must be an allowed host; {line}"]

        params = {}
        if not (_ports_param(fault) or items_at(service, ("spec", "ports"))):
            advice = "add the host's ports to spec.ports, or to the fault's `params` (for example, `ports: [443]`)"
            params["ports"] = f"{fault.target} does not list any ports; {advice}"
        if settings or params:
            raise Lacking(*settings, params=params)

    def _expect_open_ports(self, fault: Fault, ports: Sequence[int]) -> None:
        """Refuse the fault if a NetworkPolicy would block clients from reaching the proxy pods.

        A later check verifies that the proxy pods can reach the external host.
        """
        policies = read_policies(self.port, fault, new_selector(fault, self.port.clock.now()))
        for port in ports:
            for problem in policies.host_problems(Port(port)):
                raise Refused(f"{fault.target}: {problem}")


def _domain(fault: Fault) -> str:
    return str(fault.params.get("cluster_domain") or "cluster.local")


def _ports(fault: Fault, service: Json) -> list[int]:
    """Return the ports on which clients connect to the Service's external host.

    Raises:
        Refused: the ports are unknown, or a proxy pod cannot listen on one of them.
    """
    listed = items_at(service, ("spec", "ports"))
    for port in listed:
        if port.get("protocol", "TCP") != "TCP":
            raise Refused(
                f"{fault.target}: port {port['port']} uses {port['protocol']}, but proxy pods support only TCP"
            )
    ports = _ports_param(fault) or [int(port["port"]) for port in listed]
    if not ports:
        raise Refused(f"{fault.target} no longer lists any ports")
    if API_PORT in ports:
        raise Refused(f"{fault.target}: port {API_PORT} is reserved for toxiproxy in the proxy pods")
    return ports


def _ports_param(fault: Fault) -> list[int]:
    ports = fault.params.get("ports") or []
    if not all(0 < port < 65536 for port in ports):
        raise Refused(f"{fault.kind}: `ports` must be a list of port numbers from 1 to 65535, got {ports!r}")
    return list(dict.fromkeys(ports))
