"""Detect sticky sessions, which pin each client to one pod. A latency fault's proxy pods cannot preserve them.

During the fault, the proxy pods are the Service's endpoints. A gateway would therefore pin each client to a proxy pod,
which forwards to any backend.

``GATEWAYS`` are the resources that route external clients to pods, and ``POLICIES`` are the resources that configure
how a gateway chooses a pod.
"""

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.model.entities import Json
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.objects import items_at, paths_to, value_at


class Resource(Value):
    """A Kubernetes resource type that can configure sticky sessions.

    ``kind`` is shown in messages. ``services`` lists the paths of the fields that refer to Services.
    """

    kind: str
    services: tuple[str, ...] = ()


GATEWAYS: Mapping[str, Resource] = {
    "ingresses.networking.k8s.io": Resource(
        "Ingress", ("spec.defaultBackend.service", "spec.rules[].http.paths[].backend.service")
    ),
    "httproutes.gateway.networking.k8s.io": Resource("HTTPRoute", ("spec.rules[].backendRefs[]",)),
    "grpcroutes.gateway.networking.k8s.io": Resource("GRPCRoute", ("spec.rules[].backendRefs[]",)),
    "ingressroutes.traefik.io": Resource("IngressRoute", ("spec.routes[].services[]",)),
    "traefikservices.traefik.io": Resource("TraefikService", ("spec.weighted.services[]", "spec.mirroring")),
    "httpproxies.projectcontour.io": Resource("HTTPProxy", ("spec.routes[].services[]",)),
    "routes.route.openshift.io": Resource("Route", ("spec.to", "spec.alternateBackends[]")),
}
POLICIES: Mapping[str, Resource] = {
    "destinationrules.networking.istio.io": Resource("DestinationRule"),
    "backendtrafficpolicies.gateway.envoyproxy.io": Resource("BackendTrafficPolicy"),
}

REASON = "the fault's proxy pods would break this session affinity; choose another Service"

AFFINITY: Mapping[str, object] = {
    "nginx.ingress.kubernetes.io/affinity": "cookie",
    "nginx.ingress.kubernetes.io/upstream-hash-by": ...,
    "nginx.com/sticky-cookie-services": ...,
    "traefik.ingress.kubernetes.io/service.sticky.cookie": "true",
    "haproxy.org/cookie-persistence": ...,
    "haproxy-ingress.github.io/affinity": "cookie",
    "router.openshift.io/cookie_name": ...,
}
"""The annotations that enable sticky sessions on an Ingress, Route or Service.

Each annotation maps to the value that enables sticky sessions. An ellipsis (``...``) matches any value.
"""

_NO_COOKIES = "haproxy.router.openshift.io/disable_cookies"
_HASHES = (
    "spec.loadBalancer.consistentHash",
    "spec.trafficPolicy.loadBalancer.consistentHash",
    "spec.trafficPolicy.portLevelSettings[].loadBalancer.consistentHash",
    "spec.subsets[].trafficPolicy.loadBalancer.consistentHash",
)
"""The traffic policy fields that configure consistent-hash load balancing."""


class Route(Value):
    """An object that routes traffic to a Service, such as an Ingress.

    ``paths`` locates each reference to the Service within the object. A path is the chain of nested JSON objects that
    leads to the reference, such as ``(..., rule, backend)``.
    """

    kind: str
    obj: Json
    paths: Sequence[Sequence[Json]]

    def __str__(self) -> str:
        """Return the kind and name, such as ``Ingress web``."""
        return f"{self.kind} {self.obj['metadata']['name']}"

    @property
    def annotations(self) -> Mapping[str, str]:
        """The object's annotations."""
        return value_at(self.obj, ("metadata", "annotations")) or {}


def routes_to(service: Json, resource: Resource, objects: Sequence[Json]) -> Iterator[Route]:
    """Yield a ``Route`` for each routing object, such as an Ingress, that references the Service."""
    for obj in objects:
        paths = [path for field in resource.services for path in paths_to(obj, field) if _is_for(path[-1], service)]
        if paths:
            yield Route(resource.kind, obj, paths)


def _is_for(reference: Json, service: Json) -> bool:
    metadata = service["metadata"]
    wanted = ("Service", metadata["name"], metadata["namespace"])
    return (reference.get("kind", "Service"), reference.get("name"), reference.get("namespace", wanted[2])) == wanted


def sticky_routes(routes: Sequence[Route]) -> Iterator[str]:
    """Yield a refusal message for each setting that enables sticky sessions on these routes."""
    for route in routes:
        # With this setting, ingress-nginx connects to the Service's cluster IP, so affinity has no effect anyway.
        if route.annotations.get("nginx.ingress.kubernetes.io/service-upstream") != "true":
            for name, value in AFFINITY.items():
                if route.annotations.get(name) and value in (route.annotations[name].lower(), ...):
                    yield f"{route} pins each client to one pod (annotation {name}): {REASON}"
        if settings := [setting for path in route.paths if (setting := _sticky_setting(path))]:
            yield f"{route} pins each client to one pod ({settings[0]}): {REASON}"


def _sticky_setting(path: Sequence[Json]) -> str:
    """Return the name of the field that enables sticky sessions, or an empty string if there is none.

    ``path`` is the chain of nested JSON objects to search, from a route down to its reference to the Service.
    """
    if path[-1].get("sticky") and not path[-1].get("nativeLB"):  # Traefik
        return "sticky"
    if any(part.get("sessionPersistence") for part in path):  # Gateway API
        return "sessionPersistence"
    strategies = {str(value_at(part, ("loadBalancerPolicy", "strategy"))) for part in path}  # Contour
    return "" if strategies.isdisjoint({"Cookie", "RequestHash"}) else "loadBalancerPolicy"


def default_cookies(routes: Sequence[Route]) -> Iterator[str]:
    """Yield a warning for each OpenShift Route that has session cookies enabled, which is the default.

    The fault is not refused, because the application may not depend on the cookies.
    """
    for route in routes:
        if route.kind == "Route" and route.annotations.get(_NO_COOKIES) != "true":
            yield (
                f"{route} uses session affinity (the OpenShift default), so users may lose their sessions during the "
                f"fault; if the pods are stateless, annotate the Route with {_NO_COOKIES}: true"
            )


def sticky_policies(
    service: Json, routes: Sequence[Route], resource: Resource, policies: Sequence[Json]
) -> Iterator[str]:
    """For each policy that applies consistent hashing to the Service, yield a reason to refuse the fault."""
    for policy in policies:
        is_for = _has_host(policy, service) if resource.kind == "DestinationRule" else _is_attached(policy, routes)
        if is_for and any(any(paths_to(policy, field)) for field in _HASHES):
            name = policy["metadata"]["name"]
            yield f"{resource.kind} {name} pins each client to one pod (consistentHash): {REASON}"


def _has_host(rule: Json, service: Json) -> bool:
    """Return whether a DestinationRule applies to the Service."""
    name = f"{service['metadata']['name']}.{service['metadata']['namespace']}.svc.cluster.local"
    host = str(value_at(rule, ("spec", "host")))
    return f"{name}.".startswith(f"{host}.") or (host.startswith("*") and name.endswith(host[1:]))


def _is_attached(policy: Json, routes: Sequence[Route]) -> bool:
    """Return whether a BackendTrafficPolicy is attached to one of these routes or their gateways."""
    gateways = [parent.get("name") for route in routes for parent in items_at(route.obj, ("spec", "parentRefs"))]
    wanted = {*(("Gateway", name) for name in gateways), *((r.kind, r.obj["metadata"]["name"]) for r in routes)}
    targets = [*items_at(policy, ("spec", "targetRefs")), value_at(policy, ("spec", "targetRef")) or {}]
    return any((target.get("kind"), target.get("name")) in wanted for target in targets)
