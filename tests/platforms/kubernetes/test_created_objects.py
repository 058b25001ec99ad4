"""The configured labels and annotations are added to every object that the agent or a fault creates."""

from __future__ import annotations

from simian_army.embedded.kube.server import KubeServer
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.kubernetes.settings import ClusterSettings, ObjectDefaults

WANTED = ObjectDefaults({"cost-centre": "4711", "app": "other"}, {"contact": "sre"}, ("registry",))
POD = {
    "metadata": {"labels": {"app": "proxy"}},
    "spec": {"containers": [{"name": "main", "image": "example.invalid/a:1"}]},
}


def test_created_objects_and_their_pods_have_the_configured_labels_besides_their_own() -> None:
    with KubeServer([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}]) as server:
        cluster = Kubernetes.connect(ClusterSettings(url=server.url, own_defaults=WANTED))
        spec = {"replicas": 1, "selector": {"matchLabels": {"app": "proxy"}}, "template": POD}
        about = {"name": "proxy", "namespace": "shop", "labels": {"app": "proxy"}}
        cluster.create("deployment", {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": about, "spec": spec})
        cluster.secrets().create_secret("shop", {"kind": "Secret", "metadata": {"name": "record"}})
        cluster.close()
        (deployment,) = server.objects("Deployment")
        (secret,) = server.objects("Secret")
    for one in (deployment, deployment["spec"]["template"], secret):
        labels = one["metadata"]["labels"]
        annotations = one["metadata"]["annotations"]
        assert (labels["cost-centre"], annotations["contact"]) == ("4711", "sre")
        assert labels["app"] == ("other" if one is secret else "proxy")
    assert deployment["spec"]["template"]["spec"]["imagePullSecrets"] == [{"name": "registry"}]
