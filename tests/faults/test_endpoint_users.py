"""Consumers of a Service's endpoints are detected before it is proxied, and cause a refusal or a warning."""

import re
from collections.abc import Sequence
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json
from simian_army.core.util.errors import Forbidden, PlatformError, Refused
from simian_army.core.util.printed_commands import simian
from simian_army.faults.kubernetes.latency.endpoint_users import find_endpoint_users, monitor_warnings
from simian_army.faults.kubernetes.latency.service_refusals import expect_suitable
from tests.faults.fake_port import FakePort
from tests.faults.services import annotated, service

TARGET_GROUPS = "targetgroupbindings.elbv2.k8s.aws"
INGRESSES = "ingresses.networking.k8s.io"
HTTP_ROUTES = "httproutes.gateway.networking.k8s.io"
ENVOY_POLICIES = "backendtrafficpolicies.gateway.envoyproxy.io"
MONITORS = "servicemonitors.monitoring.coreos.com"


def obj(spec: Json, annotations: Json | None = None, name: str = "x", **fields: Any) -> Json:
    return {"metadata": {"name": name, "namespace": "shop", "annotations": annotations}, "spec": spec, **fields}


def used_by(port: FakePort | None = None, **objects: Any) -> FakePort:
    """A Service and the objects around it, by the name of their resource."""
    port = port or service()
    port.nearby.update(objects)
    return port


def ingress(annotations: Json | None = None, name: str = "web", **spec: Any) -> Json:
    """An Ingress that leads to a Service."""
    paths = [{"path": "/", "backend": {"service": {"name": name, "port": {"number": 80}}}}]
    return obj({"rules": [{"http": {"paths": paths}}], **spec}, annotations)


def http_route(controller: str = "example.com/gateway", **rule: Any) -> Json:
    """An HTTPRoute that leads to the Service, through the Gateway ``public``."""
    spec = {"parentRefs": [{"name": "public"}], "rules": [{"backendRefs": [{"name": "web", "port": 80}], **rule}]}
    return obj(spec, status={"parents": [{"controllerName": controller}]})


def binding(target_type: str | None = "ip", name: str = "web") -> Json:
    """A TargetGroupBinding, as the controller of AWS creates it for a Service, an Ingress or a Gateway."""
    return obj({"serviceRef": {"name": name, "port": 80}, **({"targetType": target_type} if target_type else {})})


def policy(kind: str, name: str) -> Json:
    """A policy of Envoy Gateway that is for another object."""
    hashed = {"type": "ConsistentHash", "consistentHash": {"type": "Cookie", "cookie": {"name": "id"}}}
    return obj({"targetRefs": [{"kind": kind, "name": name}], "loadBalancer": hashed})


def rule(host: str) -> Json:
    """A DestinationRule that keeps clients on one pod."""
    return obj({"host": host, "trafficPolicy": {"loadBalancer": {"consistentHash": {"httpCookie": {"name": "id"}}}}})


SENDS_TO_PODS = (
    "the load balancer targets pods directly, so requests would fail until the proxy pods pass its health checks"
)
STICKY = "the fault's proxy pods would break this session affinity; choose another Service"

REFUSED: Sequence[tuple[FakePort, str]] = [
    (used_by(**{TARGET_GROUPS: [binding()]}), f"^TargetGroupBinding x registers its pods: {SENDS_TO_PODS}"),
    (used_by(**{TARGET_GROUPS: [binding(None)]}), "TargetGroupBinding x registers its pods"),
    (used_by(**{"targetgroupbindings.eks.amazonaws.com": [binding()]}), "TargetGroupBinding x registers its pods"),
    (
        used_by(**{"networkendpointgroupbindings.networking.gke.io": [obj({"backendRef": {"name": "web"}})]}),
        "NetworkEndpointGroupBinding x registers its pods",
    ),
    (
        used_by(**{INGRESSES: [ingress({"alb.ingress.kubernetes.io/target-type": "ip"})]}),
        "Ingress x has the annotation alb.ingress.kubernetes.io/target-type: ip: the load balancer",
    ),
    (
        used_by(**{INGRESSES: [ingress(ingressClassName="azure-application-gateway")]}),
        "^Ingress x sends traffic to this Service: the load",
    ),
    (
        used_by(**{HTTP_ROUTES: [http_route("alb.networking.azure.io/alb-controller")]}),
        "^HTTPRoute x sends traffic to this Service: the load",
    ),
    (annotated("service.beta.kubernetes.io/aws-load-balancer-type", "nlb-ip"), "type is nlb-ip: the load balancer"),
    (
        annotated("cloud.google.com/neg", '{"exposed_ports": {"80": {}}}'),
        "cloud.google.com/neg shows that a network endpoint group is in use: the load balancer",
    ),
    *(
        (
            annotated("cloud.google.com/neg-status", odd),
            "cloud.google.com/neg-status shows that a network endpoint group is in use",
        )
        for odd in ("?", "[]", '{"network_endpoint_groups": 5}', "[" * 100_000)
    ),
    (
        used_by(**{INGRESSES: [ingress({"nginx.ingress.kubernetes.io/affinity": "cookie"})]}),
        rf"^Ingress x pins each client to one pod \(annotation nginx.ingress.kubernetes.io/affinity\): {STICKY}",
    ),
    (annotated("traefik.ingress.kubernetes.io/service.sticky.cookie", "true"), f"cookie is true: {STICKY}"),
    (used_by(**{HTTP_ROUTES: [http_route(sessionPersistence={"type": "Cookie"})]}), r"pod \(sessionPersistence\)"),
    (
        used_by(
            **{
                "ingressroutes.traefik.io": [
                    obj({"routes": [{"services": [{"name": "web", "sticky": {"cookie": {}}}]}]})
                ]
            }
        ),
        r"^IngressRoute x pins each client to one pod \(sticky\)",
    ),
    (
        used_by(
            **{
                "httpproxies.projectcontour.io": [
                    obj({"routes": [{"services": [{"name": "web"}], "loadBalancerPolicy": {"strategy": "Cookie"}}]})
                ]
            }
        ),
        r"^HTTPProxy x pins each client to one pod \(loadBalancerPolicy\)",
    ),
    (
        used_by(**{HTTP_ROUTES: [http_route()], ENVOY_POLICIES: [policy("Gateway", "public")]}),
        r"^BackendTrafficPolicy x pins each client to one pod \(consistentHash\)",
    ),
    (used_by(**{"destinationrules.networking.istio.io": [rule("web.shop.svc.cluster.local")]}), "^DestinationRule x"),
    (used_by(**{"destinationrules.networking.istio.io": [rule("web")]}), "^DestinationRule x pins each client"),
]


@pytest.mark.parametrize(("port", "reason"), REFUSED, ids=[reason for _, reason in REFUSED])
def test_what_would_cut_off_clients_or_lose_their_sessions_is_refused(port: FakePort, reason: str) -> None:
    with pytest.raises(Refused) as refusal:
        expect_suitable(port, Fault("service-latency", port.target()), port.obj)
    text = str(refusal.value).removeprefix("service shop/web: ")
    assert re.search(reason, text), text


ACCEPTED = {
    "targets are nodes": used_by(**{TARGET_GROUPS: [binding("instance")]}),
    "targets of another Service": used_by(**{TARGET_GROUPS: [binding(name="cart")]}),
    "sessions of another Service": used_by(
        **{INGRESSES: [ingress({"nginx.ingress.kubernetes.io/affinity": "cookie"}, name="cart")]}
    ),
    "nginx sends to the Service": used_by(
        **{
            INGRESSES: [
                ingress(
                    {
                        "nginx.ingress.kubernetes.io/affinity": "cookie",
                        "nginx.ingress.kubernetes.io/service-upstream": "true",
                    }
                )
            ]
        }
    ),
    "GKE may create groups": annotated("cloud.google.com/neg", '{"ingress": true}'),
    "groups of nodes": annotated("cloud.google.com/neg-status", '{"network_endpoint_groups": {"0": "k8s2-a"}}'),
    "a plain route": used_by(**{HTTP_ROUTES: [http_route()], ENVOY_POLICIES: [policy("HTTPRoute", "other")]}),
    "a rule for another host": used_by(**{"destinationrules.networking.istio.io": [rule("web-2")]}),
}


@pytest.mark.parametrize("port", ACCEPTED.values(), ids=ACCEPTED)
def test_others_are_accepted_without_a_warning(port: FakePort) -> None:
    expect_suitable(port, Fault("service-latency", port.target()), port.obj)
    assert not find_endpoint_users(port, port.obj).warnings


DENIED = Forbidden("403")


def test_without_a_permission_a_service_is_accepted_with_a_warning_that_names_it() -> None:
    port = used_by(**{TARGET_GROUPS: DENIED, INGRESSES: DENIED, HTTP_ROUTES: DENIED})
    expect_suitable(port, Fault("service-latency", port.target()), port.obj)
    balancers, gateways = find_endpoint_users(port, port.obj).warnings
    assert balancers == (
        "cannot determine whether a load balancer targets the Service's pods directly: this account is not allowed to "
        f"list targetgroupbindings.elbv2.k8s.aws in namespace shop; run `{simian('rbac')}` to see the required "
        "permissions"
    )
    assert "cannot determine whether a gateway uses sticky sessions" in gateways
    assert "list ingresses.networking.k8s.io, httproutes.gateway.networking.k8s.io in namespace shop" in gateways


@pytest.mark.parametrize(
    "port",
    [
        service(type="LoadBalancer", loadBalancerClass="service.k8s.aws/nlb"),
        used_by(**{INGRESSES: [ingress(ingressClassName="alb")]}),
        used_by(**{HTTP_ROUTES: [http_route("gateway.k8s.aws/alb")]}),
    ],
    ids=["Service", "Ingress", "Gateway"],
)
def test_without_it_a_service_behind_a_load_balancer_of_aws_is_refused(port: FakePort) -> None:
    used_by(port, **{TARGET_GROUPS: DENIED})
    with pytest.raises(
        Refused,
        match="cannot determine whether a load balancer targets the Service's pods directly: this account is not allowed to list",
    ):
        expect_suitable(port, Fault("service-latency", port.target()), port.obj)


def test_the_cookies_that_openshift_adds_by_default_are_a_warning() -> None:
    def warnings(annotations: Json) -> tuple[str, ...]:
        route = obj({"to": {"kind": "Service", "name": "web"}}, annotations)
        port = used_by(**{"routes.route.openshift.io": [route]})
        return find_endpoint_users(port, port.obj).warnings

    assert warnings({})[0].startswith("Route x uses session affinity (the OpenShift default), so users may lose")
    assert not warnings({"haproxy.router.openshift.io/disable_cookies": "true"})


def monitor(namespace: str = "shop", **spec: Any) -> Json:
    return {"metadata": {"name": "all", "namespace": namespace}, "spec": spec}


@pytest.mark.parametrize(
    ("found", "warning"),
    [
        (
            [monitor(selector={"matchLabels": {"team": "a"}})],
            "through this Service (using ServiceMonitor shop/all), so it cannot scrape",
        ),
        ([monitor("monitoring", namespaceSelector={"any": True})], "(using ServiceMonitor monitoring/all)"),
        ([monitor("monitoring", namespaceSelector={"matchNames": ["shop"]}, selector={})], "monitoring/all"),
        ([monitor("monitoring")], ""),
        ([monitor(selector={"matchLabels": {"team": "b"}})], ""),
        (DENIED, "is not allowed to list servicemonitors.monitoring.coreos.com at the cluster scope; run `simian rbac"),
        (PlatformError("api: 503 down"), "during the fault: api: 503 down"),
    ],
)
def test_a_warning_names_the_monitors_that_lose_the_pods(found: Any, warning: str) -> None:
    port = used_by(service({"labels": {"team": "a"}}), **{MONITORS: found})
    text = " ".join(monitor_warnings(port, port.obj))
    assert warning in text
    assert bool(warning) is bool(text)
