"""The ``service-latency`` fault: slow down a Service by routing its traffic through unprivileged toxiproxy pods."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from simian_army.core.model.entities import Fault, Json, Mark, Selector
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.params import Param, read_params
from simian_army.core.plugins.ports.toxiproxy import (
    PARAMS,
    amounts_from_params,
    check_toxics,
    toxic_params,
    toxics_from_params,
)
from simian_army.core.util.clock import wait_until
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.field_change import FieldChange, owners_from_undo, owners_to_undo
from simian_army.faults.kubernetes.common.objects import items_at, read_unmarked, value_at
from simian_army.faults.kubernetes.common.pods import is_ready
from simian_army.faults.kubernetes.common.service_ports import named_ports, proxied_ports
from simian_army.faults.kubernetes.latency.base import ProxyFault
from simian_army.faults.kubernetes.latency.endpoint_users import (
    MONITOR_PERMISSIONS,
    find_endpoint_users,
    monitor_warnings,
)
from simian_army.faults.kubernetes.latency.probes import find_request, probe_path
from simian_army.faults.kubernetes.latency.proxy_manifests import ProxyPodPlan, tolerations_of
from simian_army.faults.kubernetes.latency.service_refusals import PERMISSIONS as PERMISSIONS_TO_CHECK
from simian_army.faults.kubernetes.latency.service_refusals import expect_suitable
from simian_army.faults.pass_criteria import LONGEST_MEASURED_DELAY
from simian_army.sidecar.proxy_pod.messages import ProxySpec

PUBLISHED_WITHIN = 30.0
"""Seconds to wait for a new selector to show in the Service's EndpointSlices, or in full if they cannot be read."""

KUBE_PROXY_SECONDS = 5.0
"""Seconds for kube-proxy to apply changed EndpointSlices on every node. By default, it syncs at most once a second."""

_SLICES = allow("list", "endpointslices.discovery.k8s.io")
_SELECTOR = ("spec", "selector")
_COPIED = ("name", "port", "protocol", "targetPort", "appProtocol")
"""The port fields to copy to the helper Service. ``nodePort`` is omitted because it must be unique in the cluster."""


class ServiceLatency(ProxyFault):
    """Slow down or disrupt connections to a Service.

    - Routes the Service's traffic through two unprivileged [proxy pods](../guides/latency.md#how-it-works), which are
      deleted afterwards.
    - Affects only new connections, and not the TCP handshake. To reach connection pools, set
      [`restart_callers`](../guides/latency.md#restart-the-callers).
    """

    name = "service-latency"
    restores = ("spec.selector",)
    params = {
        **PARAMS,
        "probe": Param(
            str,
            "HTTP path used to measure the Service's latency; defaults to the readiness probe's path",
            example="/healthz",
            admin_only=True,
        ),
    }
    undo = {"selector": "the original selector", **ProxyFault.undo}
    permissions = tuple(dict.fromkeys((*ProxyFault.permissions, *PERMISSIONS_TO_CHECK, *MONITOR_PERMISSIONS, *_SLICES)))
    optional_permissions = _SLICES
    cluster_permissions = MONITOR_PERMISSIONS

    def takes_service_down(self, fault: Fault) -> bool:
        """Return True if the toxics break connections, or delay them for longer than a test request waits."""
        amounts = amounts_from_params(fault)
        breaks_connections = not amounts.keys().isdisjoint(("timeout", "reset", "data_limit"))
        return breaks_connections or amounts.get("latency", 0) + amounts.get("jitter", 0) > LONGEST_MEASURED_DELAY

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for the pods behind the Service."""
        if fault.undo:  # its selector may already point to the proxy pods
            query = selector_to_query({"matchLabels": fault.undo["selector"]})
        else:
            query = str(fault.target.facts.get("selects") or "")
        # `prepare` refuses a Service without a selector
        return Selector(kind="pod", scopes=(fault.target.scope,), labels=query) if query else None

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Validate the probe path and the combination of toxics."""
        probe_path(fault)
        check_toxics(toxic_params(fault))

    def change(self, undo: Json) -> FieldChange:
        return FieldChange(_SELECTOR, undo.get("selector"), undo.get("proxies"), owners_from_undo(undo))

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        self.check_params(fault)
        service = read_unmarked(self.port, fault)
        expect_suitable(self.port, fault, service)
        self.port.proxy_pod_settings()  # refuses if they are not configured
        selector = value_at(service, _SELECTOR)
        if selector_to_query({"matchLabels": selector}) != fault.target.facts.get("selects"):
            raise Refused(f"{fault.target}: spec.selector has changed since the safety checks ran")
        undo = self.try_create(fault, selector, tolerations_of(self._ready_pods(fault, service)))
        return {"selector": selector, "owners": owners_to_undo(service, _SELECTOR), **undo}

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Warn about side effects on clients and metrics. Also warn if the effect cannot be measured."""
        yield from super().warnings(fault)
        service = self.port.get(fault.target)
        if service is None:
            return
        yield from find_endpoint_users(self.port, service).warnings
        yield from monitor_warnings(self.port, service)
        service_type = value_at(service, ("spec", "type"))
        if service_type in ("NodePort", "LoadBalancer"):
            yield f"the Service's pods will see proxy pod IPs instead of client IPs (spec.type is {service_type})"
        if find_request(service, self._ready_pods(fault, service), probe_path(fault)) is None:
            yield (
                "latency will not be measured at the Service itself, only at its measured callers: the pods have no "
                "HTTP readiness probe; if the Service uses HTTP, set `probe` to a path"
            )

    def helper_spec(self, service: Json, proxies: Json) -> dict[str, Any]:
        del proxies  # the helper selects the target's pods, so that the proxy pods can connect to them
        ports = [{key: port[key] for key in _COPIED if key in port} for port in items_at(service, ("spec", "ports"))]
        return {"selector": service["spec"]["selector"], "ports": ports}

    def plan(self, fault: Fault, mark: Mark, service: Json, helper: Json) -> ProxyPodPlan:
        pods = self._ready_pods(fault, service)
        named = named_ports(service, pods)
        spec = ProxySpec(
            proxied_ports(service, named, helper["spec"]["clusterIP"]),
            toxics_from_params(toxic_params(fault)),
            until=mark.deadline,
            seconds=fault.hold.total_seconds(),
            request=find_request(service, pods, probe_path(fault)),
        )
        return ProxyPodPlan(spec, named, tolerations=tolerations_of(pods))

    def wait_for_switch(self, fault: Fault, stop: Callable[[], bool]) -> None:
        clock = self.port.clock
        wait_until(clock, lambda: stop() or self._is_published(fault), PUBLISHED_WITHIN)
        wait_until(clock, stop, KUBE_PROXY_SECONDS)

    def _is_published(self, fault: Fault) -> bool:
        """Return True if the Service's EndpointSlices list the proxy pods exactly while its selector matches them."""
        undo = fault.undo or {}
        target = fault.target
        with suppress(PlatformError):
            is_redirected = value_at(self.port.get(target) or {}, _SELECTOR) == undo["proxies"]
            proxy_pods = self._proxies(fault, undo).names()
            published = set[str]()
            query = f"kubernetes.io/service-name={target.name}"
            for endpoint_slice in self.port.list_namespace("endpointslice", target.scope, query):
                endpoints = items_at(endpoint_slice, ("endpoints",))
                published.update(value_at(endpoint, ("targetRef", "name")) for endpoint in endpoints)
            if is_redirected:
                return bool(published) and published <= proxy_pods
            return published.isdisjoint(proxy_pods)
        return False

    def _ready_pods(self, fault: Fault, service: Json) -> list[Json]:
        query = selector_to_query({"matchLabels": service["spec"]["selector"]})
        return [pod for pod in self.port.list_namespace("pod", fault.target.scope, query) if is_ready(pod)]
