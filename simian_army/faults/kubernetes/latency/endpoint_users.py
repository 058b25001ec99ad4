"""Find clients that read a Service's endpoints and connect to its pods directly.

During the fault, these clients would connect to the proxy pods instead.

- A cloud load balancer that registers each pod would have no healthy targets while it health-checks the proxy pods, so
  the fault is refused.
- Ingress controllers and gateways may pin each client to one pod. If they do, the fault is refused; see
  ``sticky_sessions.py``.

These checks need to list several kinds of object. If a listing fails, the user normally just gets a warning. But if the
Service appears to be behind an AWS load balancer, the fault is refused to avoid a possible outage.

Clients that leave no trace in the cluster go undetected, such as Azure load balancers with pod backends, or Hazelcast
with ``service-name``.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.plugins.ports.kubernetes import KubernetesServicePort
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.faults.kubernetes.common.base import allow
from simian_army.faults.kubernetes.common.objects import items_at, value_at
from simian_army.faults.kubernetes.latency.sticky_sessions import (
    GATEWAYS,
    POLICIES,
    Resource,
    Route,
    default_cookies,
    routes_to,
    sticky_policies,
    sticky_routes,
)

BINDINGS: Mapping[str, Resource] = {
    "targetgroupbindings.elbv2.k8s.aws": Resource("TargetGroupBinding", ("spec.serviceRef",)),
    "targetgroupbindings.eks.amazonaws.com": Resource("TargetGroupBinding", ("spec.serviceRef",)),
    "networkendpointgroupbindings.networking.gke.io": Resource("NetworkEndpointGroupBinding", ("spec.backendRef",)),
}
"""The resources that register a Service's pods with a cloud load balancer.

The AWS Load Balancer Controller automatically creates TargetGroupBindings for an Ingress, a Service or a Gateway.
"""

PERMISSIONS = tuple(
    permission for resource in (*BINDINGS, *GATEWAYS, *POLICIES) for permission in allow("list", resource)
)

REASON = (
    "the load balancer targets pods directly, so requests would fail until the proxy pods pass its health checks; "
    "configure the load balancer to target nodes, or choose another Service"
)

BALANCED: Mapping[str, object] = {
    "alb.ingress.kubernetes.io/target-type": "ip",
    "service.beta.kubernetes.io/aws-load-balancer-nlb-target-type": "ip",
    "service.beta.kubernetes.io/aws-load-balancer-type": "nlb-ip",
    "service.beta.kubernetes.io/backend-type": "eni",
    "service.cloud.tencent.com/direct-access": "true",
    "ingress.cloud.tencent.com/direct-access": "true",
}
"""The Ingress and Service annotations that make AWS, Alibaba or Tencent load balancers route directly to pods."""

_CLASSES = ("azure/application-gateway", "azure-application-gateway", "azure-alb-external")
_CONTROLLERS = ("alb.networking.azure.io/alb-controller", "application-networking.k8s.aws/gateway-api-controller")
"""Ingress classes and Gateway controllers whose load balancers always target pods directly (Azure, AWS VPC Lattice)."""

_AWS = ("service.k8s.aws/", "eks.amazonaws.com/", "gateway.k8s.aws/", "alb.ingress.kubernetes.io/")
"""Prefixes for detecting any AWS load balancer, whether it targets pods or nodes.

They can appear in a Service's ``loadBalancerClass``, or in a route's controller name or annotation keys.
"""

_GROUPS = {"cloud.google.com/neg": "exposed_ports", "cloud.google.com/neg-status": "network_endpoint_groups"}
"""Maps each Google Cloud network endpoint group (NEG) annotation to the JSON field that lists the ports."""

type Found = Mapping[str, Sequence[dict[str, Any]] | PlatformError]


class EndpointUsers(Value):
    """The result of checking for clients that connect to pods directly. Any entry in ``refusals`` blocks the fault."""

    refusals: tuple[str, ...]
    warnings: tuple[str, ...]
    balancers: tuple[str, ...] = ()  # the refusals that are about a load balancer that sends directly to pods


def find_endpoint_users(port: KubernetesServicePort, service: Json) -> EndpointUsers:
    """Find the load balancers and gateways in a Service's namespace that connect to its pods directly."""
    namespace = service["metadata"]["namespace"]
    found = port.list_each([*BINDINGS, *GATEWAYS, *POLICIES], namespace)
    routes = [route for name, kind in GATEWAYS.items() for route in routes_to(service, kind, readable(found, name))]
    bindings = [route for name, kind in BINDINGS.items() for route in routes_to(service, kind, readable(found, name))]
    policies = [(kind, readable(found, name)) for name, kind in POLICIES.items()]
    unknown = unreadable(found, BINDINGS, namespace, "whether a load balancer targets the Service's pods directly")
    is_likely = _has_aws_balancer(service, routes)
    registered = (f"{binding} registers its pods: {REASON}" for binding in bindings if _is_for_pods(binding))
    balancers = (*registered, *_balanced_routes(routes))
    return EndpointUsers(
        balancers=(*balancers, *(unknown if is_likely else ())),
        refusals=(
            *balancers,
            *sticky_routes(routes),
            *(reason for kind, objects in policies for reason in sticky_policies(service, routes, kind, objects)),
            *(unknown if is_likely else ()),
        ),
        warnings=(
            *default_cookies(routes),
            *(() if is_likely else unknown),
            *unreadable(found, (*GATEWAYS, *POLICIES), namespace, "whether a gateway uses sticky sessions"),
        ),
    )


def is_balanced_directly(port: KubernetesServicePort, service: Json) -> bool:
    """Return whether a load balancer may send traffic straight to a Service's pods, whatever their readiness gates."""
    annotations = value_at(service, ("metadata", "annotations")) or {}
    is_annotated = any(annotations.get(name) == value for name, value in BALANCED.items())
    return (
        is_annotated or any(network_endpoint_groups(annotations)) or bool(find_endpoint_users(port, service).balancers)
    )


def readable(found: Found, resource: str) -> Sequence[dict[str, Any]]:
    """Return the objects of type ``resource`` in ``found``, or an empty sequence if they could not be listed."""
    objects = found[resource]
    return () if isinstance(objects, PlatformError) else objects


def unreadable(found: Found, resources: Iterable[str], namespace: str, question: str) -> list[str]:
    """Return a list with one error message if any of ``resources`` could not be listed, or else an empty list.

    The message has the form ``cannot determine <question>: <errors>``.
    """
    errors = {resource: error for resource in resources if isinstance(error := found[resource], PlatformError)}
    denied = [resource for resource, error in errors.items() if isinstance(error, Forbidden)]
    reasons = dict.fromkeys(str(error) for resource, error in errors.items() if resource not in denied)
    if denied:
        place = f"in namespace {namespace}" if namespace else "at the cluster scope"
        advice = f"run `{simian('rbac')}` to see the required permissions"
        reasons[f"this account is not allowed to list {', '.join(denied)} {place}; {advice}"] = None
    return [f"cannot determine {question}: {'; '.join(reasons)}"] if reasons else []


def network_endpoint_groups(annotations: Mapping[str, str]) -> Iterator[str]:
    """Detect whether Google Cloud routes traffic directly to a Service's pods.

    Yield the name of each annotation that indicates this.
    """
    for name, field in _GROUPS.items():
        try:
            ports = set(json.loads(annotations.get(name) or "{}").get(field) or ())
        except ValueError, AttributeError, TypeError, RecursionError:  # unparsable, so assume the worst
            ports = {"unknown"}
        if ports - {"0"}:  # port 0 denotes a group of nodes
            yield name


def _is_for_pods(binding: Route) -> bool:
    """Return whether a load balancer binding, such as a TargetGroupBinding, registers pods rather than nodes.

    If the controller has not set the target type yet, the binding is assumed to register pods.
    """
    return bool(value_at(binding.obj, ("spec", "targetType")) != "instance")


def _balanced_routes(routes: Sequence[Route]) -> Iterator[str]:
    for route in routes:
        for name, value in BALANCED.items():
            if route.annotations.get(name) == value:
                yield f"{route} has the annotation {name}: {value}: {REASON}"
        if not {*_CLASSES, *_CONTROLLERS}.isdisjoint(_controllers(route)):
            yield f"{route} sends traffic to this Service: {REASON}"


def _controllers(route: Route) -> list[str]:
    """Return the class of an Ingress or, for other kinds of route, the controllers listed in the route's status."""
    classes = [value_at(route.obj, ("spec", "ingressClassName")), route.annotations.get("kubernetes.io/ingress.class")]
    parents = [parent.get("controllerName") for parent in items_at(route.obj, ("status", "parents"))]
    return [str(name) for name in (*classes, *parents) if name]


def _has_aws_balancer(service: Json, routes: Sequence[Route]) -> bool:
    traces = [name for route in routes for name in (*_controllers(route), *route.annotations)]
    traces.append(str(value_at(service, ("spec", "loadBalancerClass"))))
    return "alb" in traces or any(trace.startswith(_AWS) for trace in traces)


MONITORS = (
    "servicemonitors.monitoring.coreos.com",
    "servicemonitors.azmonitoring.coreos.com",
    "vmservicescrapes.operator.victoriametrics.com",
)
"""The ServiceMonitor resources of the Prometheus Operator, Azure and VictoriaMetrics. They may be in any namespace."""

MONITOR_PERMISSIONS = tuple(permission for resource in MONITORS for permission in allow("list", resource))

_SCRAPE = "prometheus.io/scrape"


def monitor_warnings(port: KubernetesServicePort, service: Json) -> Iterator[str]:
    """Warn about Prometheus monitors that would scrape the proxy pods instead of the Service's own pods."""
    found = port.list_each(MONITORS, "")
    monitors = [monitor for resource in MONITORS for monitor in readable(found, resource) if _selects(monitor, service)]
    finders = [f"{found['metadata']['namespace']}/{found['metadata']['name']}" for found in monitors]
    by = [f"ServiceMonitor {', '.join(finders)}"] if finders else []
    if value_at(service, ("metadata", "annotations", _SCRAPE)) == "true":
        by.append(f"its annotation {_SCRAPE}")
    if by:
        yield (
            f"Prometheus discovers pods through this Service (using {' and '.join(by)}), so it cannot scrape them "
            "during the fault: scrape them with a PodMonitor, or use other metrics"
        )
    yield from unreadable(found, MONITORS, "", "whether Prometheus will lose the pods' metrics during the fault")


def _selects(monitor: Json, service: Json) -> bool:
    """Return whether a ServiceMonitor or equivalent selects the Service. An invalid selector is assumed to match."""
    metadata = service["metadata"]
    namespaces = value_at(monitor, ("spec", "namespaceSelector")) or {}
    names = namespaces.get("matchNames") or [monitor["metadata"]["namespace"]]
    if namespaces.get("any") is not True and metadata["namespace"] not in names:
        return False
    try:
        return compile_selector(value_at(monitor, ("spec", "selector")) or {})(metadata.get("labels") or {})
    except ValueError:
        return True
