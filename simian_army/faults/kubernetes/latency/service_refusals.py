"""Refuse to put proxy pods in front of a Service if that could cause harm beyond the requested effect."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from simian_army.core.model.entities import Fault, Json
from simian_army.core.model.kubernetes.containers import MESH_PROXIES
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.services import routing_services
from simian_army.core.plugins.ports.kubernetes import KubernetesProxyPodPort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.text import maybe_quoted
from simian_army.faults.kubernetes.common.base import LIST_EXTENSIONS, allow
from simian_army.faults.kubernetes.common.objects import expect_unmarked, is_terminating, items_at, value_at
from simian_army.faults.kubernetes.common.pods import is_in_ambient_mesh, is_ready
from simian_army.faults.kubernetes.common.service_ports import API_PORT, port_names, port_numbers, target_port
from simian_army.faults.kubernetes.latency import endpoint_users, sticky_sessions
from simian_army.faults.kubernetes.latency.network_policies import PolicyCheck, read_policies
from simian_army.faults.kubernetes.latency.policy_rules import Port
from simian_army.faults.kubernetes.latency.proxy_pods import new_selector
from simian_army.faults.kubernetes.packets.refusals import can_delay_packets
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

PERMISSIONS = (
    *allow("list", "pods"),
    *allow("list", "networkpolicies.networking.k8s.io"),
    *LIST_EXTENSIONS,
    *endpoint_users.PERMISSIONS,
)
"""The permissions that ``expect_suitable`` needs."""


def expect_suitable(port: KubernetesProxyPodPort, fault: Fault, service: Json) -> None:
    """Check that proxy pods can be put in front of the Service that the fault targets.

    Raises:
        Refused: the Service is unsuitable. The message lists every reason, each with a suggested fix.
        Forbidden, PlatformError: an object required by the checks cannot be read.
    """
    expect_unmarked(str(fault.target), service)
    reasons = [*_service_reasons(service)] or [*_cluster_reasons(port, fault, service)]
    if not reasons:
        return
    with suppress(PlatformError):  # the refusal matters more than this advice
        if can_delay_packets(port, service):
            reasons.append("or use packet-latency, which needs platforms.kubernetes.injector instead of proxy pods")
    raise Refused(f"{fault.target}: {'; '.join(dict.fromkeys(reasons))}")


OTHER = "choose another Service"
_LOCAL = "nodes without a proxy pod would drop the Service's traffic; set this field to Cluster"
_ZONES = "proxied traffic would cross zones, which adds latency and may incur charges; remove this setting"
_ROLLOUT = f"Argo Rollouts manages this Service's selector; {OTHER} that is not used by a Rollout"

UNFIT_SPEC: Mapping[str, tuple[object, str]] = {
    "type": ("ExternalName", "the Service routes to an external host; use the dependency-latency fault"),
    "clusterIP": ("None", f"the Service is headless, so clients connect to its pods directly; {OTHER}"),
    "sessionAffinity": (
        "ClientIP",
        "proxy pods hide client IPs, which would break session affinity; set this field to None",
    ),
    "externalTrafficPolicy": ("Local", _LOCAL),
    "internalTrafficPolicy": ("Local", _LOCAL),
    "trafficDistribution": (..., _ZONES),
    "publishNotReadyAddresses": (
        True,
        "proxy pods would receive traffic before they are ready; set this field to false",
    ),
}
"""Service settings that are incompatible with proxy pods, as ``field: (value, reason)``. ``...`` matches any value."""

UNFIT_ANNOTATIONS: Mapping[str, tuple[object, str]] = {
    "service.kubernetes.io/topology-mode": ("auto", _ZONES),
    "service.kubernetes.io/topology-aware-hints": ("auto", _ZONES),
    "argo-rollouts.argoproj.io/managed-by-rollouts": (..., _ROLLOUT),
    **{name: (value, endpoint_users.REASON) for name, value in endpoint_users.BALANCED.items()},
    **{name: (value, sticky_sessions.REASON) for name, value in sticky_sessions.AFFINITY.items()},
}
"""Service annotations that are incompatible with proxy pods.

Maps each annotation name to ``(incompatible value, reason)``. Values are in lower case, and ``...`` matches any
non-empty value.
"""

MESH_ADVICE: Mapping[str, str] = {
    "istio-proxy": "use route-fault",
    "linkerd-proxy": "use Linkerd's fault injection",
    "kuma-sidecar": "use Kuma's MeshFaultInjection",
}
"""The alternative to suggest for each service mesh that has one, by the name of its sidecar."""

BALANCER_GATES = (
    "target-health.",
    "application-networking.k8s.aws/",
    "cloud.google.com/load-balancer-neg-ready",
    "service.readiness.alibabacloud.com/",
    "cloud.tencent.com/load-balancer-",
)
"""Prefixes of the readiness gates that cloud load balancers add to the pods that they target."""


def _service_reasons(service: Json) -> Iterator[str]:
    """Yield reasons to refuse the fault that are evident from the Service's own manifest, such as a UDP port."""
    metadata = service["metadata"]
    if metadata["namespace"] == "kube-system" or (metadata["namespace"], metadata["name"]) == ("default", "kubernetes"):
        yield f"the cluster itself depends on this Service; {OTHER}"
        return
    yield from _field_reasons(service)
    for entry in items_at(service, ("spec", "ports")):
        if entry.get("protocol", "TCP") != "TCP":
            yield f"port {entry['port']} uses {entry['protocol']}, but proxy pods support only TCP; {OTHER}"
    for owner in items_at(metadata, ("ownerReferences",)):
        if str(owner.get("apiVersion")).startswith("flagger.app/"):
            yield f"Flagger ({owner.get('kind')} {owner.get('name')}) manages this Service's selector; {OTHER}"


def _field_reasons(service: Json) -> Iterator[str]:
    spec = service["spec"]
    annotations = service["metadata"].get("annotations") or {}
    for name, (unfit, reason) in UNFIT_SPEC.items():
        if spec.get(name) and unfit in (spec[name], ...):
            yield f"spec.{name} is {spec[name]}: {reason}"
    for name, (unfit, reason) in UNFIT_ANNOTATIONS.items():
        if annotations.get(name) and unfit in (annotations[name].lower(), ...):
            yield f"the annotation {name} is {maybe_quoted(annotations[name])}: {reason}"
    for name in endpoint_users.network_endpoint_groups(annotations):
        yield f"the annotation {name} shows that a network endpoint group is in use: {endpoint_users.REASON}"
    if "rollouts-pod-template-hash" in (spec.get("selector") or {}):
        yield f"spec.selector has rollouts-pod-template-hash: {_ROLLOUT}"
    if not spec.get("selector") and spec.get("type") != "ExternalName":
        yield f"spec.selector is not set, so the Service's pods cannot be identified; {OTHER}"


def _cluster_reasons(port: KubernetesProxyPodPort, fault: Fault, service: Json) -> Iterator[str]:
    """Yield reasons to refuse the fault, based on objects other than the Service itself.

    This checks the Service's clients (the API server, load balancers and gateways), its pods and their NetworkPolicies.
    """
    namespace = service["metadata"]["namespace"]
    name = service["metadata"]["name"]
    for called in port.extension_services():
        if (called.scope, called.name) == (namespace, name):
            yield f"the API server calls this Service ({called.used_by}) and would be slowed down too; {OTHER}"
    yield from endpoint_users.find_endpoint_users(port, service).refusals
    query = selector_to_query({"matchLabels": value_at(service, ("spec", "selector"))})
    pods = [pod for pod in port.list_namespace("pod", namespace, query) if not is_terminating(pod)]
    ready = [pod for pod in pods if is_ready(pod)]
    if not ready:
        yield f"the Service has no ready pods ({len(pods)} found with selector {query}); wait until one is ready"
        return
    ready = [pod for pod in ready if routing_services([service], pod)] or ready  # else a port is reported below
    problems = {problem: pod["metadata"]["name"] for pod in reversed(ready) for problem in _pod_problems(pod)}
    yield from (f"pod {first} {problem}" for problem, first in problems.items())
    proxy_selector = new_selector(fault, port.clock.now(), service["spec"]["selector"])
    yield from _port_reasons(service, ready, read_policies(port, fault, proxy_selector))


def _pod_problems(pod: Json) -> Iterator[str]:
    for name in (container["name"] for container in containers_of(pod)):
        if name in MESH_PROXIES:
            advice = MESH_ADVICE.get(name, OTHER)
            yield f"runs {name}, so it is in a service mesh that may reject the proxy pods; {advice}"
    if is_in_ambient_mesh(pod):
        yield "is in Istio's ambient mesh, which may reject proxy pods; use route-fault if the mesh has a waypoint"
    if value_at(pod, ("spec", "hostNetwork")):
        yield f"uses the host network (spec.hostNetwork), so connections from the proxy pods may be blocked; {OTHER}"
    for gate in items_at(pod, ("spec", "readinessGates")):
        if str(gate.get("conditionType")).startswith(BALANCER_GATES):
            yield f"has the readiness gate {gate['conditionType']}: {endpoint_users.REASON}"


def _port_reasons(service: Json, pods: Sequence[Json], policies: PolicyCheck) -> Iterator[str]:
    """Yield a reason for refusal if proxy pods cannot listen on a port, or if a NetworkPolicy would interfere."""
    different = {frozenset(labels.items()): labels for labels in (pod["metadata"]["labels"] for pod in pods)}
    for entry in items_at(service, ("spec", "ports")):
        target = target_port(entry)
        numbers = port_numbers(target, pods) if isinstance(target, str) else [target]
        if len(numbers) != 1:
            found = f"resolves to {' and '.join(map(str, numbers))}" if numbers else "is not defined"
            yield (
                f"port {entry['port']} has targetPort {target}, which {found}; "
                f"define a container port named {target} with the same number in all pods"
            )
        elif numbers[0] == API_PORT:
            yield f"port {entry['port']} maps to {API_PORT}, which the proxy pods reserve for toxiproxy; {OTHER}"
        else:
            port = Port(numbers[0], frozenset(port_names(numbers[0], pods)))
            for labels in different.values():
                yield from policies.service_problems(labels, port)
