"""Find the pods and Services on which a packet fault would miss its packets, or affect more than its target."""

from collections.abc import Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.services import named_ports_of, resolve_port, selector_of
from simian_army.core.plugins.ports.kubernetes import KubernetesServicePort
from simian_army.faults.kubernetes.common.objects import is_terminating, items_at, value_at
from simian_army.faults.kubernetes.common.pods import is_in_ambient_mesh
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

MAX_PODS = 20
"""Each pod needs its own injector, whose log the agent polls."""

TUNNELS = ("linkerd-proxy", "consul-dataplane")
"""The sidecars that receive traffic on a port of their own. Istio's and Kuma's keep the original port."""


def pod_refusal(pod: Json) -> str:
    """Return why a pod cannot have an injector, or an empty string."""
    name = pod["metadata"]["name"]
    if value_at(pod, ("spec", "hostNetwork")):
        return f"pod {name} uses the host network, so the fault would affect its whole node; choose another target"
    if is_in_ambient_mesh(pod) or any(container["name"] in TUNNELS for container in containers_of(pod)):
        return f"pod {name} is in a service mesh that tunnels its traffic; use the mesh's fault injection"
    return ""


def has_address(pod: Json) -> bool:
    """Return True if a pod has an IP address, by which its injector finds it."""
    return bool(value_at(pod, ("status", "podIP")))


def service_refusal(port: KubernetesServicePort, service: Json, pods: Sequence[Json]) -> str:
    """Return why the replies of a Service with these pods cannot be delayed, or an empty string."""
    metadata = service["metadata"]
    if not pods:
        return "the Service selects no running pod that has one of its TCP ports; check its `selector` and `ports`"
    if len(pods) > MAX_PODS:
        return f"the Service has {len(pods)} pods, and the limit is {MAX_PODS}; choose a smaller Service"
    if metadata["namespace"] == "kube-system":
        return "the cluster itself depends on this Service; choose another Service"
    for called in port.extension_services():
        if (called.scope, called.name) == (metadata["namespace"], metadata["name"]):
            return f"the API server calls this Service ({called.used_by}); choose another Service"
    return ""


def can_delay_packets(port: KubernetesServicePort, service: Json) -> bool:
    """Return True if ``packet-latency`` would accept a Service."""
    pods = running_backends(port, service)
    return all(map(has_address, pods)) and not (any(map(pod_refusal, pods)) or service_refusal(port, service, pods))


def running_backends(port: KubernetesServicePort, service: Json) -> list[Json]:
    """Return the running pods that serve a Service's TCP ports. Unready ones count: they keep their connections."""
    selector = selector_of(service)
    if not selector:
        return []
    pods = port.list_namespace("pod", service["metadata"]["namespace"], selector_to_query({"matchLabels": selector}))
    running = [pod for pod in pods if value_at(pod, ("status", "phase")) == "Running" and not is_terminating(pod)]
    return [pod for pod in running if tcp_ports(service, pod)]


def tcp_ports(service: Json, pod: Json) -> tuple[int, ...]:
    """Return the TCP ports on which a pod serves a Service."""
    named = named_ports_of(pod)
    entries = [entry for entry in items_at(service, ("spec", "ports")) if entry.get("protocol", "TCP") == "TCP"]
    return tuple(sorted({number for entry in entries if (number := resolve_port(entry, named))}))
