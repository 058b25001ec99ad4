"""Recognise a workload's service mesh, and read the mesh's policies that select pods by label."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress

from simian_army.core.model.entities import Json
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import PlatformError
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.objects.facts import at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

ZTUNNEL = "ztunnel"
"""The proxy of Istio's ambient mode. It runs on the node, but opens its sockets inside the pod."""

TUNNEL_PORT = 15008
"""The port on which ztunnel connects to other pods in the mesh."""

AUTHORIZATION = "authorizationpolicies.security.istio.io"
PEER_AUTHENTICATION = "peerauthentications.security.istio.io"
LINKERD_SERVERS = "servers.policy.linkerd.io"
MESH_POLICIES = (AUTHORIZATION, PEER_AUTHENTICATION, LINKERD_SERVERS)
"""The policies that restrict a pod's callers. By default, a pod that none of them selects admits every caller.

Others are not read, such as EnvoyFilters and the policies of Kuma and Consul. Their labels need ``keep_labels``.
"""

_MODE = "istio.io/dataplane-mode"
MESH_LABELS = (_MODE, "istio.io/rev", "istio.io/use-waypoint", "sidecar.istio.io/inject")
"""The labels that decide whether a pod joins the mesh, and which proxies enforce its policies."""

_ISTIO = (AUTHORIZATION, PEER_AUTHENTICATION)
_ENFORCED_BY: Mapping[str, Sequence[str]] = {"istio-proxy": _ISTIO, ZTUNNEL: _ISTIO, "linkerd-proxy": [LINKERD_SERVERS]}


def proxy_of(pod: Json, sidecars: Collection[str]) -> str:
    """Return the name of the mesh proxy that intercepts a pod's traffic, if any. Meshes inject the ``sidecars``."""
    is_ambient = (at(pod, "metadata.annotations") or {}).get("ambient.istio.io/redirection") == "enabled"
    injected = (each["name"] for each in containers_of(pod) if each["name"] in sidecars)
    return next(injected, ZTUNNEL if is_ambient else "")


def find_proxy(
    port: KubernetesResiliencePort, workload: Workload, replica: Json | None, sidecars: Collection[str]
) -> str:
    """Return the name of a workload's mesh proxy, if any. Without a ``replica``, an injected sidecar is not found."""
    if replica:
        return proxy_of(replica, sidecars)
    namespace = None
    with suppress(PlatformError):
        namespace = port.find_by_name("namespace", "", workload.namespace)
    labels = {**(at(namespace or {}, "metadata.labels") or {}), **workload.labels}
    return proxy_of(workload.template, sidecars) or (ZTUNNEL if labels.get(_MODE) == "ambient" else "")


def describe_interception(proxy: str) -> str:
    """Return why the dependencies of a pod with this mesh proxy cannot be tested."""
    return f"{proxy} intercepts the pod's traffic; use the service mesh's fault injection instead"


def read_mesh_policies(
    port: KubernetesResiliencePort, namespace: str, proxy: str, *, has_replica: bool
) -> Mapping[str, Sequence[Json] | PlatformError]:
    """Return the policies that may protect a workload's pods, or the error from listing them, by resource.

    A workload needs no permission for this if a replica shows that it is outside the mesh.
    """
    resources = _ENFORCED_BY.get(proxy, () if has_replica else MESH_POLICIES)
    # An AuthorizationPolicy in Istio's root namespace, which can have any name, selects pods in all namespaces.
    return {each: port.list_each([each], "" if each == AUTHORIZATION else namespace)[each] for each in resources}
