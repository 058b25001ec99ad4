"""Sample targets for ``route-fault``, with their Services and routes."""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from tests.faults.fake_port import FakePort

Obj = dict[str, Any]

NAMESPACE = "shop"


def virtual_service(*routes: Obj, **spec: Any) -> Obj:
    """Return a VirtualService; without ``routes`` it leads to the Services menu and reviews."""
    http = [*routes] or [http_route("menu"), http_route("reviews")]
    return resource("networking.istio.io/v1", "VirtualService", spec={"hosts": ["web"], "http": http, **spec})


def http_route(*hosts: str, **fields: Any) -> Obj:
    """Return a route of a VirtualService to these hosts."""
    return {"route": [{"destination": {"host": host}} for host in hosts], **fields}


def traffic_policy(accepted: str = "True", **spec: Any) -> Obj:
    """Return a BackendTrafficPolicy for the HTTPRoute menu and the GRPCRoute reviews; ``accepted`` is its status."""
    gateway = {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "public"}
    since = {"lastTransitionTime": "2026-01-01T00:00:00Z"}
    conditions = [
        {"type": "Accepted", "status": accepted, "reason": "Given", "message": "as the gateway says", **since}
    ]
    ancestors = [{"ancestorRef": gateway, "controllerName": "example.com/gateway", "conditions": conditions}]
    targets = [route_ref("HTTPRoute", "menu"), route_ref("GRPCRoute", "reviews")]
    about = {"spec": {"targetRefs": targets, **spec}, "status": {"ancestors": ancestors if accepted else []}}
    return resource("gateway.envoyproxy.io/v1alpha1", "BackendTrafficPolicy", **about)


def route_ref(kind: str, name: str) -> Obj:
    """Return how a policy names a route."""
    return {"group": "gateway.networking.k8s.io", "kind": kind, "name": name}


def gateway_route(kind: str, name: str, /, *parents: Obj, **backend: Any) -> Obj:
    """Return a route of the Gateway API to the Service of its name."""
    spec = {"parentRefs": [*parents], "rules": [{"backendRefs": [{"name": name, "port": 80, **backend}]}]}
    return resource("gateway.networking.k8s.io/v1", kind, name, spec=spec)


def service(name: str, labels: Mapping[str, str] | None = None, **spec: Any) -> Obj:
    """Return a Service of the pods with the label ``app: NAME``."""
    spec = {"selector": {"app": name}, "ports": [{"port": 80}], **spec}
    return resource("v1", "Service", name, labels, spec=spec)


def resource(version: str, kind: str, name: str = "web", labels: Mapping[str, str] | None = None, **fields: Any) -> Obj:
    """Return an object in the namespace of all these examples."""
    metadata = {"name": name, "namespace": NAMESPACE, "labels": dict(labels or {})}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def definition(api_version: str, kind: str, plural: str) -> Obj:
    """Return a CustomResourceDefinition that accepts everything."""
    group, _, version = api_version.partition("/")
    names = {"kind": kind, "listKind": f"{kind}List", "singular": kind.lower(), "plural": plural}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": version, "served": True, "storage": True, "schema": schema}]
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": versions},
    }


DEFINITIONS = (
    definition("networking.istio.io/v1", "VirtualService", "virtualservices"),
    definition("gateway.envoyproxy.io/v1alpha1", "BackendTrafficPolicy", "backendtrafficpolicies"),
    definition("gateway.networking.k8s.io/v1", "HTTPRoute", "httproutes"),
    definition("gateway.networking.k8s.io/v1", "GRPCRoute", "grpcroutes"),
)

SERVICE_USERS = (
    definition("elbv2.k8s.aws/v1beta1", "TargetGroupBinding", "targetgroupbindings"),
    definition("eks.amazonaws.com/v1", "TargetGroupBinding", "targetgroupbindings"),
    definition("networking.gke.io/v1beta1", "NetworkEndpointGroupBinding", "networkendpointgroupbindings"),
    definition("networking.istio.io/v1", "DestinationRule", "destinationrules"),
    definition("projectcontour.io/v1", "HTTPProxy", "httpproxies"),
    definition("route.openshift.io/v1", "Route", "routes"),
    definition("traefik.io/v1alpha1", "IngressRoute", "ingressroutes"),
    definition("traefik.io/v1alpha1", "TraefikService", "traefikservices"),
    definition("monitoring.coreos.com/v1", "ServiceMonitor", "servicemonitors"),
    definition("azmonitoring.coreos.com/v1", "ServiceMonitor", "servicemonitors"),
    definition("operator.victoriametrics.com/v1beta1", "VMServiceScrape", "vmservicescrapes"),
)
"""The custom resources that find pods by the endpoints of a Service."""

ROUTED = (
    service("menu"),
    service("reviews"),
    gateway_route("HTTPRoute", "menu"),
    gateway_route("GRPCRoute", "reviews"),
)
"""What a cluster needs besides the targets."""

ROUTES = {"virtualservice": virtual_service(), "backendtrafficpolicy": traffic_policy()}
"""The targets."""


def mesh(obj: Obj, *nearby: Obj, **metadata: Any) -> FakePort:
    """Return a cluster with this target, the Services menu and reviews, and what is in ``nearby``."""
    around = defaultdict[str, list[Obj]](list)
    for other in (*nearby, service("menu"), service("reviews")):
        around[other["kind"].lower()].append(other)
    return FakePort(obj["kind"].lower(), metadata, around, spec=obj["spec"], status=obj.get("status", {}))
