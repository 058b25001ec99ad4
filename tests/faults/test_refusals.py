"""The conditions under which each Kubernetes fault is refused before it changes anything, and the suggested fixes."""

from base64 import b64encode
from typing import Any

import pytest

from simian_army.core.model.entities import Json
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.secret_fault.secret_backup import RUN_LABEL
from tests.faults.fake_port import FakePort
from tests.faults.fake_port import pod as pod_of
from tests.faults.routes import ROUTED, gateway_route, http_route, mesh, route_ref, traffic_policy, virtual_service
from tests.faults.routes import service as service_of
from tests.faults.suites import SUITES

KEY = {"key": "a"}
SELECTOR = {"matchLabels": {"app": "web"}}
LEAVING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def configmap(metadata: Json | None = None, **fields: Any) -> FakePort:
    return FakePort("configmap", metadata, **{"data": {"a": "1"}, **fields})


def service(**spec: Any) -> FakePort:
    return FakePort("service", spec={"type": "ExternalName", "externalName": "db.example", **spec})


def secret(kind: str = "Opaque", key: str = "a", value: str = "true", **fields: Any) -> FakePort:
    return FakePort("secret", **{"type": kind, "data": {key: b64encode(value.encode()).decode()}, **fields})


def pod(metadata: Json | None = None, *, policies: tuple[Json, ...] = (), **spec: Any) -> FakePort:
    spec = {"containers": [{"name": "app", "image": "app:1"}], **spec}
    return FakePort("pod", {"labels": {"app": "web"}, **(metadata or {})}, {"networkpolicy": list(policies)}, spec=spec)


def policy(*directions: str) -> Json:
    return {"metadata": {"name": "front"}, "spec": {"podSelector": SELECTOR, "policyTypes": directions}}


def node(**spec: Any) -> FakePort:
    return FakePort("node", spec=spec)


def job(conditions: tuple[str, ...] = (), **spec: Any) -> FakePort:
    status = {"conditions": [{"type": name, "status": "True"} for name in conditions]}
    return FakePort("job", spec={"selector": SELECTOR, **spec}, status=status)


def workload(kind: str = "deployment", *autoscalers: Json, **spec: Any) -> FakePort:
    """A workload with five pods."""
    return FakePort(kind, {}, {"horizontalpodautoscaler": [*autoscalers]}, spec={"replicas": 5, **spec})


def autoscaler(minimum: int, **metadata: Any) -> Json:
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "minReplicas": minimum}
    return {"metadata": {"name": "hpa", **metadata}, "spec": spec}


def leads_to(host: str, *nearby: Json, **metadata: Any) -> FakePort:
    return mesh(virtual_service(http_route(host)), *nearby, **metadata)


def applies_to(kind: str, *nearby: Json) -> FakePort:
    return mesh(traffic_policy(targetRefs=[route_ref(kind, "menu")]), *nearby)


ROLLOUTS = {"manager": "rollouts-controller", "operation": "Update", "fieldsV1": {"f:spec": {"f:http": {}}}}
CANARY = {"kind": "Canary", "name": "menu", "controller": True}
AMBIENT = {"istio.io/dataplane-mode": "ambient"}
KEDA = autoscaler(1, ownerReferences=[{"kind": "ScaledObject", "name": "web"}])
DELETES_CLAIMS = {"volumeClaimTemplates": [{}], "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
DOCKER, SSH, BASIC = (f"kubernetes.io/{name}" for name in ("dockerconfigjson", "ssh-auth", "basic-auth"))

REFUSED: dict[str, list[tuple[FakePort, Json, str]]] = {
    "config-fault": [
        (configmap(), {}, r"the parameter key is missing; add this parameter \(the key to change"),
        (configmap(), {"key": "z"}, "has no key z"),
        (configmap(), {"key": "a", "change": "break"}, "use set, remove, empty or dns"),
        (configmap(), {"key": "a", "change": "set"}, "`value` is required with `change: set`"),
        (configmap(), {"key": "a", "value": "1"}, "already has the requested value"),
        (configmap(), {"key": "a", "value": 2}, "value is 2; use a string"),
        (configmap(), {"key": "a", "change": "dns"}, "`change: dns` requires a value that contains a URL"),
        (configmap(data={}, binaryData={"a": "AAEC"}), {"key": "a", "change": "dns"}, "use `set`, `remove` or `empty`"),
        (configmap(immutable=True), KEY, "is immutable"),
        (configmap({"name": "kube-root-ca.crt"}), KEY, "Kubernetes manages this ConfigMap and would undo the change"),
    ],
    "secret-fault": [
        (secret(immutable=True), KEY, "is immutable"),
        (
            secret("kubernetes.io/tls"),
            KEY,
            r"has an unsupported type \(kubernetes.io/tls\); supported types are Opaque",
        ),
        (secret(data={}), KEY, "has no key a"),
        (secret(metadata={"labels": {RUN_LABEL: "run-0"}}), KEY, "is a backup"),
        (secret(DOCKER, ".dockerconfigjson"), {"key": ".dockerconfigjson", "change": "remove"}, "needs a JSON object"),
        (secret(DOCKER, ".dockerconfigjson"), {"key": ".dockerconfigjson", "value": "x"}, "needs a JSON object"),
        (secret(SSH, "ssh-privatekey"), {"key": "ssh-privatekey"}, "non-empty ssh-privatekey"),
        (secret(BASIC, "password"), {"key": "password", "change": "remove"}, "must have a username or password key"),
    ],
    "dns-fault": [
        (service(), {"to": "Db.example"}, "must be a valid host name"),
        (service(), {"to": "x" * 64}, "must be a valid host name"),
        (service(), {"to": "db.example"}, "already points to db.example"),
        (service(type="ClusterIP"), {}, "not an ExternalName Service"),
    ],
    "dependency-latency": [
        (service(), {"latency": -1, "ports": [443]}, "latency is -1"),
        (service(), {"ports": "443"}, r"ports is '443'; use a list of whole numbers, such as \[443\]"),
        (service(), {"ports": [443], "cluster_domain": "a b"}, "`cluster_domain` .* host name, got 'a b'"),
        (service(), {"ports": [25], "probe": "smtp"}, "probe is 'smtp'; use http, tls"),
        (service(type="ClusterIP"), {}, "routes to pods, .* use the service-latency fault"),
        (
            service(externalName="db.till.svc.cluster.local"),
            {},
            "points to the Service db.till.svc.* use service-latency",
        ),
        (
            service(externalName="db.other"),
            {},
            r"db.other is not an allowed host; add it to platforms.kubernetes.proxy_pods.hosts: \[db.other\]",
        ),
        (service(), {}, r"does not list any ports; .* spec.ports, .*`ports: \[443\]`"),
        (service(ports=[{"port": 53, "protocol": "UDP"}]), {}, "port 53 uses UDP, but proxy pods support only TCP"),
        (service(), {"ports": [8474]}, "port 8474 is reserved"),
    ],
    "job-suspend": [
        (job(("Complete",)), {}, r"has already finished \(Complete\)"),
        (job(suspend=True), {}, "already suspended"),
    ],
    "route-fault": [
        (mesh(virtual_service()), {"latency": 0}, "latency is 0; use a whole number of milliseconds from 1"),
        (mesh(virtual_service()), {"status": 600}, "from 200 to 599"),
        (mesh(virtual_service()), {"status": 503, "grpc_status": "ABORTED"}, "either `status` or `grpc_status`"),
        (mesh(virtual_service()), {"grpc_status": "OK"}, "use CANCELLED, UNKNOWN"),
        (mesh(virtual_service()), {"percent": 0}, "use a number, above 0"),
        (
            leads_to("menu", ownerReferences=[CANARY]),
            {},
            "owned by Canary menu, .* choose a target without an owner",
        ),
        (leads_to("menu", managedFields=[ROLLOUTS]), {}, "Argo Rollouts .* choose a VirtualService that no Rollout"),
        (
            mesh(virtual_service(http_route("menu", fault={}))),
            {},
            "has fault injection configured at /spec/http/0/fault",
        ),
        (
            mesh(virtual_service(http=[], tcp=[http_route("menu")])),
            {},
            "no HTTP route points to a Service, .* HTTP routes; choose a VirtualService with",
        ),
        (mesh(virtual_service({"delegate": {"name": "other"}})), {}, "to the VirtualService shop/other; target that"),
        *(
            (leads_to(host), {}, f"a route points to {host}, .* in the VirtualService's namespace")
            for host in ("a.till", "db.example")
        ),
        (
            leads_to("held", service_of("held", {"simian-army/held": "true"})),
            {},
            "routes to the Service held: another fault is already active",
        ),
        (leads_to("gone"), {}, "routes to the Service gone, which does not exist"),
        (leads_to("db", service_of("db", selector=None)), {}, "the Service db, which has no selector"),
        (
            leads_to("menu", gateway_route("HTTPRoute", "menu", {"kind": "Service", "name": "menu"})),
            {},
            "httproute menu applies to the same Service",
        ),
        (applies_to("Gateway"), {}, "the policy applies to a Gateway, .* contain only HTTPRoutes and GRPCRoutes"),
        (mesh(traffic_policy(targetSelectors=[{"kind": "HTTPRoute"}])), {}, "routes selected by label"),
        (applies_to("HTTPRoute"), {}, "applies to the httproute menu, which does not exist"),
        *(
            (applies_to("HTTPRoute", gateway_route("HTTPRoute", "menu", **backend)), {}, f"points to {name}")
            for backend, name in (({"namespace": "till"}, "Service till/menu"), ({"kind": "Backend"}, "Backend shop/"))
        ),
        *(
            (mesh(traffic_policy(accepted), *ROUTED[-2:]), {}, reason)
            for accepted, reason in (
                ("False", "has not accepted the policy .as the gateway says."),
                ("", "no gateway has accepted"),
            )
        ),
    ],
    "scale-down": [
        (workload(), {"to": "100%"}, "already at or below the requested replica count"),
        (workload(), {"to": -1}, "is not a valid amount"),
        (workload(), {"to": True}, "to is True; use a whole number or string"),
        (
            workload("deployment", autoscaler(3)),
            {"to": 2},
            "HPA hpa would immediately raise the replica count from 2 to 3",
        ),
        (workload("deployment", KEDA), {}, r"KEDA \(HPA hpa\) would scale the workload up from 0; pause KEDA first"),
        (workload("statefulset", **DELETES_CLAIMS), {}, "would delete PVCs and their data"),
    ],
    "rollout-restart": [
        (workload(paused=True), {}, "paused"),
        (workload(updateStrategy={"type": "OnDelete"}), {}, "OnDelete"),
        (workload(replicas=0), {}, "the workload has no pods"),
        (workload(updateStrategy={"rollingUpdate": {"partition": 5}}), {}, "would not replace any pods"),
    ],
    "pod-evict": [(pod(LEAVING), {}, "pod shop/web: the pod is already being deleted")],
    "pod-delete": [(pod(), {"grace": grace}, "whole number of seconds") for grace in (-1, "3", True)],
    "pod-failure": [
        (pod(), {"container": "other"}, "has no container 'other'; available: app"),
        (pod(), {"image": "app:1"}, "already uses the image app:1"),
        (pod(), {"image": " "}, "image ' ' is empty"),
        (pod(LEAVING), {}, "already being deleted"),
        (pod({"annotations": {"kubernetes.io/config.mirror": "x"}}), {}, "in its manifest file on the node"),
        (pod(restartPolicy="Never"), {}, r"app might not restart after the fault \(restartPolicy: Never\)"),
    ],
    "cpu-hog": [
        (
            pod(nodeName="n1"),
            {"millicores": 0},
            "millicores is 0; use a whole number of millicores from 10",
        ),
        (pod(), {}, "the pod is not scheduled"),
    ],
    "memory-hog": [(pod(nodeName="n1"), {"megabytes": True}, "megabytes is True")],
    "network-partition": [
        (pod(), {"direction": "in"}, "direction is 'in'; use ingress, egress or both"),
        (pod(), {"peers": {"app": "a b"}}, "must be a mapping of valid pod labels"),
        (pod(), {"cidrs": "10.0.0.0/8"}, "use a list of strings, such as \\[10.1.0.0/16\\]"),
        (pod(), {"cidrs": ["10.0.0.1/8"]}, "has host bits set"),
        (pod(), {"cidrs": ["0.0.0.0/0"]}, "omit `cidrs` to block all traffic"),
        (pod(), {"cidrs": ["10.0.0.0/8"], "peers": {"app": "x"}}, "set `peers` or `cidrs`, not both"),
        (pod(), {"enforcer": "calico"}, "use NAMESPACE/NAME"),
        (pod(hostNetwork=True), {}, "the host network"),
        # policies add up: ours can only allow more
        (
            pod(policies=[policy("Ingress")]),
            {},
            "front already selects the pod for ingress.* fail to block .* direction: egress$",
        ),
        (pod(policies=[policy("Egress")]), {"peers": {"app": "a"}}, "for egress.* would allow .* direction: ingress$"),
        (pod(policies=[policy("Ingress", "Egress")]), {}, "for ingress and egress, .* the existing policy allows$"),
    ],
    "service-outage": [
        (workload("statefulset"), {}, "is a StatefulSet without a volume claim"),
        (workload(template={"spec": {"containers": [{"name": "a", "image": "redis:8"}]}}), {}, "runs Redis without a"),
        (workload("deployment", KEDA), {}, "KEDA"),
        (workload("statefulset", **DELETES_CLAIMS), {}, "would delete PVCs"),
    ],
    "node-cordon": [(node(unschedulable=True), {}, "already cordoned")],
    "node-drain": [(node(), {"grace": "3"}, "whole number of seconds")],
    "node-taint": [
        (node(), {"effect": "Nothing"}, "effect is 'Nothing'; use NoSchedule"),
        (node(), {"key": "node.kubernetes.io/unschedulable"}, "is reserved for Kubernetes"),
        (node(), {"key": "a b"}, "is not a valid taint"),
        (node(), {"value": "a/b"}, "is not a valid taint"),
        (node(taints=[{"key": "gpu", "effect": "NoSchedule"}]), {"key": "gpu"}, "already has the taint gpu:NoSchedule"),
    ],
}


@pytest.mark.parametrize(
    ("fault", "port", "params", "reason"), [(name, *row) for name, rows in REFUSED.items() for row in rows]
)
def test_a_fault_that_could_not_be_injected_and_reverted_is_refused(
    fault: str, port: FakePort, params: Json, reason: str
) -> None:
    with pytest.raises(Refused, match=reason):
        port.prepare(fault, params)


def test_a_virtual_service_is_refused_where_ambient_mode_ignores_it() -> None:
    """Without a waypoint in front of the Service; a gateway reads the VirtualService itself."""
    pods = [pod_of("menu-1", labels=AMBIENT)]
    with pytest.raises(Refused, match="menu is in ambient mode without a waypoint"):
        leads_to("menu").prepare("route-fault", others=pods)
    at_gateway = virtual_service(http_route("menu"), gateways=["public"])
    has_waypoint = service_of("new", {"istio.io/use-waypoint": "way"})
    for port in (mesh(at_gateway), leads_to("new", has_waypoint)):
        assert port.prepare("route-fault", others=pods)


@pytest.mark.parametrize("name", [name for name, suite in SUITES.items() if suite.fault.platform == "kubernetes"])
def test_a_parameter_that_a_fault_does_not_know_is_refused(name: str) -> None:
    with pytest.raises(Refused, match=f"{name} has no parameter surprise; available: "):
        FakePort(SUITES[name].fault.target_kind).prepare(name, {"surprise": 1})
