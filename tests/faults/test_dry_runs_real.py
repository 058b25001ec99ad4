"""If a real API server's policies, quotas or limits would reject a fault, it is refused before anything is created."""

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json, Selector
from simian_army.core.plugins.ports.kubernetes import ProxyPodSettings
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.config_fault import ConfigFault
from simian_army.faults.kubernetes.hogs import CpuHog
from simian_army.faults.kubernetes.latency.dependency_latency import DependencyLatency
from simian_army.faults.kubernetes.latency.service_latency import ServiceLatency
from simian_army.faults.kubernetes.network_partition.network_partition import NetworkPartition
from simian_army.faults.kubernetes.pod_failure import PodFailure
from simian_army.platforms.kubernetes.api.settings import ClusterSettings
from simian_army.platforms.kubernetes.platform import Kubernetes
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

SPACE = "dry-runs"
CORE = f"/api/v1/namespaces/{SPACE}"
ADMISSION = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"
OBJECTS: Json = {
    "services/web": {"spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}},
    "services/db": {"spec": {"type": "ExternalName", "externalName": "db.example", "ports": [{"port": 5432}]}},
    "configmaps/web": {"data": {"a": "1"}},
}
FAULTS: Any = [
    (CpuHog, "", {}),
    (NetworkPartition, "", {}),
    (PodFailure, "", {}),
    (ConfigFault, "web", {"key": "a", "value": "2"}),
    (ServiceLatency, "web", {"latency": 300}),
    (DependencyLatency, "db", {"latency": 300}),
]
CHANGES = (
    "object.metadata.name.startsWith('simian-army-')",  # what faults create
    "object.kind == 'ConfigMap' && object.data.a == '2'",
    "object.kind == 'Pod' && object.spec.containers.exists(c, c.image.startsWith('simian-army.invalid'))",
)
"""By what a policy recognises the faults, in CEL."""


@pytest.fixture(scope="module")
def port(real_cluster: Cluster) -> Iterator[Kubernetes]:
    """A connection to the cluster, which has a namespace of our own with something to hit."""
    real_cluster.namespace(SPACE)
    real_cluster.deployment(SPACE, "web", 2)
    real_cluster.settle(SPACE)
    for path, obj in OBJECTS.items():
        plural, name = path.split("/")
        real_cluster.admin.create(f"{CORE}/{plural}", {**obj, "metadata": {"name": name}})
    proxy_pods = ProxyPodSettings("army:1", hosts=("db.example",))
    place = ClusterSettings(real_cluster.context, namespaces=(SPACE,), fleet="fleet", key=b"key", proxy_pods=proxy_pods)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(real_cluster.kubeconfig))
        port = Kubernetes.connect(place)
    yield port
    port.close()
    real_cluster.remove_namespace(SPACE)


def refusal(port: Kubernetes, kind: Any, name: str, params: Json) -> str:
    """Prepare a fault, and return why it is refused; empty if it is not."""
    found = port.find(Selector(kind.target_kind, scopes=(SPACE,), names=(name,) if name else ()))
    target = port.read(found[0])
    assert target
    try:
        kind(port).prepare(Fault(kind.name, target, params, hold=timedelta(minutes=5)))
    except Refused as refused:
        return str(refused)
    return ""


def test_policies_and_quotas_refuse_a_fault_before_it_begins(real_cluster: Cluster, port: Kubernetes) -> None:
    admin = real_cluster.admin
    assert [refusal(port, *fault) for fault in FAULTS] == [""] * len(FAULTS)

    admin.create(f"{CORE}/resourcequotas", {"metadata": {"name": "small"}, "spec": {"hard": {"pods": "3"}}})
    until("the quota", lambda: admin.get(f"{CORE}/resourcequotas/small").get("status", {}).get("used") == {"pods": "2"})
    for kind, name, params in FAULTS[-2:]:
        assert "insufficient quota for 2 proxy pods: ResourceQuota small: 2 of 3 pods" in refusal(
            port, kind, name, params
        )
    assert refusal(port, *FAULTS[0]) == "", "one more pod fits"
    admin.patch(f"{CORE}/resourcequotas/small", {"spec": {"hard": {"pods": "2"}}})
    until("the smaller quota", lambda: "exceeded quota: small" in refusal(port, *FAULTS[0]))
    admin.delete(f"{CORE}/resourcequotas/small")

    limits = {"limits": [{"type": "Container", "maxLimitRequestRatio": {"cpu": "4"}}]}
    admin.create(f"{CORE}/limitranges", {"metadata": {"name": "fair"}, "spec": limits})
    for kind, name, params in FAULTS[-2:]:
        until("the limits", lambda: "cpu max limit to request ratio" in refusal(port, kind, name, params))  # noqa: B023
    admin.delete(f"{CORE}/limitranges/fair")

    rules = [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"], "resources": ["*"]}]
    spec = {
        "matchConstraints": {"resourceRules": rules},
        "validations": [{"expression": f"!({' || '.join(CHANGES)})", "message": "no chaos here"}],
    }
    here = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": SPACE}}}
    binding = {"policyName": "calm", "validationActions": ["Deny"], "matchResources": here}
    try:
        admin.create(f"{ADMISSION}ies", {"metadata": {"name": "calm"}, "spec": spec})
        admin.create(f"{ADMISSION}ybindings", {"metadata": {"name": "calm"}, "spec": binding})
        for kind, name, params in FAULTS:
            until(f"the refusal of {kind.name}", lambda: "no chaos here" in refusal(port, kind, name, params))  # noqa: B023
    finally:
        admin.delete(f"{ADMISSION}ybindings/calm")
        admin.delete(f"{ADMISSION}ies/calm")
    created = [obj for plural in ("pods", "services") for obj in admin.items(f"{CORE}/{plural}")]
    assert not [obj for obj in created if obj["metadata"]["name"].startswith("simian-army-")]
