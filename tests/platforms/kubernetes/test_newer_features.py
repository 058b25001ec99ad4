"""Features of recent Kubernetes versions, as their controllers and API servers treat them."""

import json

import pytest

from simian_army.core.util.errors import Gone, PlatformError
from simian_army.faults.kubernetes.latency.probes import find_request
from simian_army.features.resilience.replicas.kubernetes.resources import budget_with_sidecar
from simian_army.platforms.kubernetes.api.errors import error_for_status
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.manifests.api_schema import find_mistakes
from simian_army.platforms.kubernetes.objects.facts import facts_of


@pytest.mark.parametrize(("replicas", "stopped"), [(1, 1), (3, 1), (4, 2)])
def test_statefulsets_percentage_is_rounded_down(replicas, stopped):
    spec = {"replicas": replicas, "updateStrategy": {"rollingUpdate": {"maxUnavailable": "50%"}}}
    assert facts_of("statefulset", {"spec": spec})["at_once"] == stopped


@pytest.mark.parametrize(("message", "error"), [('pods "web" not found', Gone), ("404 page not found", PlatformError)])
def test_unknown_path_is_not_a_deleted_object(message, error):
    body = json.dumps({"kind": "Status", "reason": "NotFound", "message": message}).encode()
    assert type(error_for_status("host", Call("get", POD, "shop", "web"), 404, body)) is error


@pytest.mark.slow
def test_fields_of_1_38_are_known():
    container = {"name": "web", "hostCgroupNamespace": False, "securityContext": {"cgroupOptions": {"mountMode": "x"}}}
    spec = {"podNetwork": "Default", "containers": [container]}
    assert list(find_mistakes({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec})) == []


@pytest.mark.parametrize(("protocol", "is_repeated"), [("HTTP1", True), ("HTTP2", False)])
def test_only_http_1_probes_are_repeated(protocol, is_repeated):
    service = {"spec": {"clusterIP": "10.96.0.9", "ports": [{"port": 80, "targetPort": 80}]}}
    container = {"readinessProbe": {"httpGet": {"port": 80, "protocol": protocol}}}
    status = {"phase": "Running", "podIP": "10.244.0.9", "conditions": [{"type": "Ready", "status": "True"}]}
    pod = {"metadata": {}, "spec": {"containers": [container]}, "status": status}
    assert bool(find_request(service, [pod])) == is_repeated


def test_sidecar_is_added_to_a_pod_level_budget():
    sidecar = {"requests": {"cpu": "50m", "memory": "32Mi"}, "limits": {"cpu": "500m", "memory": "64Mi"}}
    spec = {"resources": {"requests": {"cpu": "500m"}, "limits": {"memory": "1Gi"}}}
    assert budget_with_sidecar(spec, sidecar) == {
        "resources": {"requests": {"cpu": "550m"}, "limits": {"memory": "1088Mi"}}
    }
    assert budget_with_sidecar({}, sidecar) == {}
