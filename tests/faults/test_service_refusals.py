"""The Services that cannot be proxied, and the reason given for each."""

from collections.abc import Sequence

import pytest

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Json
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.latency.service_latency import ServiceLatency
from simian_army.faults.kubernetes.latency.service_refusals import expect_suitable
from tests.faults.fake_port import FakePort
from tests.faults.services import annotated, pod, policy, service

PROXIES = {"app.kubernetes.io/managed-by": "simian-army"}


def with_pods(*pods: Json) -> FakePort:
    port = service()
    port.nearby["pod"] = list(pods)
    return port


def with_policies(*policies: Json, port: FakePort | None = None) -> FakePort:
    port = port or service()
    port.nearby["networkpolicy"] = list(policies)
    return port


def labels(**matches: str) -> Json:
    return {"matchLabels": matches}


WEB = labels(app="web")
SHOP = labels(app="shop")
ADMITS_PROXIES = {"podSelector": {"matchLabels": PROXIES}}
DENY_ALL = policy("deny", {}, ingress=[])
HELD = {"labels": {marks.LABEL: "true"}}

REFUSED: Sequence[tuple[FakePort, str]] = [
    (service(type="ExternalName", selector=None), "spec.type is ExternalName: .*; use the dependency-latency fault"),
    (service(clusterIP="None"), "spec.clusterIP is None: the Service is headless"),
    (service(selector=None), "spec.selector is not set"),
    (service(ports=[{"port": 53, "protocol": "UDP"}]), "port 53 uses UDP"),
    (service(sessionAffinity="ClientIP"), "spec.sessionAffinity is ClientIP: .* set this field to None"),
    (service(externalTrafficPolicy="Local"), "spec.externalTrafficPolicy is Local: .* set this field to Cluster"),
    (service(internalTrafficPolicy="Local"), "spec.internalTrafficPolicy is Local"),
    (service(trafficDistribution="PreferClose"), "spec.trafficDistribution is PreferClose"),
    (
        annotated("service.kubernetes.io/topology-mode", "Auto"),
        "topology-mode is Auto: proxied traffic would cross zones",
    ),
    (service(publishNotReadyAddresses=True), "spec.publishNotReadyAddresses is True"),
    (
        annotated("cloud.google.com/neg-status", '{"network_endpoint_groups": {"80": "k8s1-a"}}'),
        "the load balancer targets pods",
    ),
    (service({"name": "kubernetes", "namespace": "default"}), "the cluster itself depends on this Service"),
    (service({"namespace": "kube-system"}), "the cluster itself depends on this Service"),
    (service({"name": "policy"}), "the API server calls this Service .validating webhook policy."),
    (
        service(selector={"app": "web", "rollouts-pod-template-hash": "1"}),
        "Argo Rollouts manages this Service's selector",
    ),
    (
        service({"ownerReferences": [{"apiVersion": "flagger.app/v1beta1", "kind": "Canary", "name": "web"}]}),
        "Flagger .Canary web. manages this Service's selector",
    ),
    (service(HELD), "another fault is already active"),
    (with_pods(), "the Service has no ready pods .0 found with selector app=web."),
    (with_pods(pod(ready="False")), "the Service has no ready pods .1 found with selector app=web."),
    (with_pods(pod("istio-proxy")), "pod web-1 runs istio-proxy, .* use route-fault"),
    (with_pods(pod(initContainers=[{"name": "linkerd-proxy"}])), "use Linkerd's fault injection"),
    (with_pods(pod(metadata={"annotations": {"ambient.istio.io/redirection": "enabled"}})), "Istio's ambient mesh"),
    (with_pods(pod(hostNetwork=True)), "uses the host network"),
    (
        with_pods(pod(readinessGates=[{"conditionType": "target-health.elbv2.k8s.aws/a"}])),
        "target-health.* the load balancer",
    ),
    (with_pods(pod(), pod(port=9090)), "port 80 has targetPort http, .* 8080 and 9090"),
    (service(ports=[{"port": 80, "targetPort": "web"}]), "port 80 has targetPort web, which is not defined"),
    (service(ports=[{"port": 80, "targetPort": 8474}]), "port 80 maps to 8474, which the proxy pods reserve"),
    (with_policies(DENY_ALL), "NetworkPolicy deny blocks traffic from the proxy pods to the Service's pods"),
    (
        with_policies(policy("https", {}, ingress=[{"ports": [{"port": 443, "endPort": 8079}]}])),
        "https blocks traffic from the proxy pods",
    ),
    (
        with_policies(policy("net", {}, ingress=[{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}])),
        "net blocks traffic from the proxy",
    ),
    (
        with_policies(policy("web", {}, egress=[{"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}])),
        r"behind the Service \(some network plugins, such as Cilium, never apply ipBlock rules to pods\): allow this",
    ),
    (
        with_policies(policy("front", WEB, ingress=[{"from": [{"podSelector": {}}]}])),
        (
            "front restricts access.* add a NetworkPolicy "
            "with the same ingress rules for pods labelled app.kubernetes.io/managed-by=simian-army"
        ),
    ),
    (
        with_policies(policy("out", {}, egress=[{"ports": [{"port": 53}]}])),
        "out prevents proxy pods from connecting to the pods",
    ),
    (
        with_policies(policy("proxies", labels(**PROXIES), ingress=[{"from": [{"podSelector": SHOP}]}])),
        "NetworkPolicy proxies prevents proxy pods from connecting to each other",
    ),
    (
        with_policies(policy("client", SHOP, egress=[{"to": [{"podSelector": WEB}]}])),
        "NetworkPolicy client in shop allows egress to the Service's pods, but not to the proxy pods",
    ),
]


@pytest.mark.parametrize(("port", "reason"), REFUSED, ids=[reason for _, reason in REFUSED])
def test_a_service_whose_clients_could_be_cut_off_is_refused(port: FakePort, reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        expect_suitable(port, Fault("service-latency", port.target()), port.obj)


FOR_PROXIES = policy("proxies", labels(**PROXIES), ingress=[{"from": [{"podSelector": SHOP}, ADMITS_PROXIES]}])
FRONT = policy("front", WEB, ingress=[{"from": [{"podSelector": SHOP}, ADMITS_PROXIES], "ports": [{"port": 8080}]}])

SUITABLE = {
    "load balancer": service(type="LoadBalancer", externalTrafficPolicy="Cluster", sessionAffinity="None"),
    "numeric port": service(ports=[{"port": 80, "targetPort": 8080}]),
    "some pods are starting": with_pods(pod(), pod(ready="False", port=9090)),
    "open namespace": with_policies(policy("same", {}, ingress=[{"from": [{"podSelector": {}}]}])),
    "policies that name a port as the pods do": with_policies(
        policy("http", {}, ingress=[{"ports": [{"port": "http"}]}], egress=[{"ports": [{"port": "http"}]}]),
        port=service(ports=[{"port": 80, "targetPort": 8080}]),
    ),
    "policies of others": with_policies(policy("db", labels(app="db"), ingress=[], egress=[])),
    "policies that admit proxy pods": with_policies(DENY_ALL, FRONT, FOR_PROXIES),
}


@pytest.mark.parametrize("port", SUITABLE.values(), ids=SUITABLE)
def test_others_are_accepted(port: FakePort) -> None:
    expect_suitable(port, Fault("service-latency", port.target()), port.obj)


def test_warnings_say_what_else_changes_for_an_accepted_service() -> None:
    def warnings(port: FakePort, **params: str) -> str:
        return "; ".join(ServiceLatency(port).warnings(Fault("service-latency", port.target(), params)))

    assert warnings(service(type="LoadBalancer"), probe="/healthz") == (
        "the Service's pods will see proxy pod IPs instead of client IPs (spec.type is LoadBalancer)"
    )
    assert warnings(service()).startswith("latency will not be measured")


def test_all_reasons_are_named_at_once() -> None:
    port = service(sessionAffinity="ClientIP", externalTrafficPolicy="Local")
    with pytest.raises(Refused, match=r"^service shop/web: spec.sessionAffinity .*; spec.externalTrafficPolicy "):
        expect_suitable(port, Fault("service-latency", port.target()), port.obj)
