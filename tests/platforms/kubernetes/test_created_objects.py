"""The configured labels and annotations are added to every object that the agent or a fault creates."""

import pytest

from simian_army.embedded.kube.server import KubeServer
from simian_army.platforms.kubernetes.api.settings import ClusterSettings, ObjectDefaults
from simian_army.platforms.kubernetes.platform import Kubernetes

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


@pytest.mark.parametrize(
    ("listed", "ours", "expected"),
    [
        (["team"], ("mirror",), ["team", "mirror"]),
        (["mirror", "team"], ("mirror",), ["mirror", "team"]),
        ([], (), ["account"]),
        ([], ("mirror",), ["mirror"]),
    ],
)
def test_pod_gets_our_pull_secrets_and_its_accounts_only_if_it_has_none(
    listed: list[str], ours: tuple[str, ...], expected: list[str]
) -> None:
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    about = {"name": "web", "namespace": "shop"}
    account = {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": about,
        "imagePullSecrets": [{"name": "account"}],
    }
    spec = {**POD["spec"], "serviceAccountName": "web", "imagePullSecrets": [{"name": name} for name in listed]}
    with KubeServer([namespace, account]) as server:
        cluster = Kubernetes.connect(ClusterSettings(url=server.url, own_defaults=ObjectDefaults(pull_secrets=ours)))
        cluster.create("pod", {"apiVersion": "v1", "kind": "Pod", "metadata": about, "spec": spec})
        cluster.close()
        (pod,) = server.objects("Pod")
    assert [secret["name"] for secret in pod["spec"]["imagePullSecrets"]] == expected
