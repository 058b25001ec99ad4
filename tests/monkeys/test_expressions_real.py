"""A real API server accepts the same expressions as a custom rule, and gets the same results."""

import json
import subprocess
from collections.abc import Iterator

import pytest

from tests.monkeys.expressions import SHOP, TRUE
from tools.cluster import build
from tools.cluster.plane import Cluster
from tools.cluster.waiting import until

POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
NAME = "expressions.example.com"
SPACE = "expressions"


@pytest.fixture
def cluster(real_cluster: Cluster) -> Iterator[Cluster]:
    """Have the server warn of each expression that is false, and of its opposite if it is true."""
    real_cluster.namespace(SPACE)
    rules = [{"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["deployments"]}]
    validations = [
        {"expression": text, "message": f"[{number}{kind}]"}
        for number, expression in enumerate(TRUE)
        for kind, text in (("", expression), ("-", f"!({expression})"))
    ]
    spec = {"matchConstraints": {"resourceRules": rules}, "validations": validations}
    real_cluster.admin.create(POLICIES, {"metadata": {"name": NAME}, "spec": spec})
    own = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": SPACE}}}
    binding = {"policyName": NAME, "validationActions": ["Warn"], "matchResources": own}
    bindings = POLICIES.replace("policies", "policybindings")
    real_cluster.admin.create(bindings, {"metadata": {"name": NAME}, "spec": binding})
    yield real_cluster
    for path in (bindings, POLICIES):
        real_cluster.admin.delete(f"{path}/{NAME}")
    real_cluster.remove_namespace(SPACE)


def test_what_is_true_for_a_rule_is_true_for_an_admission_policy(cluster: Cluster) -> None:
    labels = SHOP["metadata"]["labels"]
    template = {**SHOP["spec"]["template"], "metadata": {"labels": labels}}
    spec = {**SHOP["spec"], "selector": {"matchLabels": labels}, "template": template}
    web = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": SHOP["metadata"], "spec": spec}

    def warnings() -> str:
        create = ["-n", SPACE, "create", "--dry-run=server", "-f", "-"]
        command = [build.kubectl(), "--kubeconfig", cluster.kubeconfig, *create]
        text = json.dumps(web)
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=60, check=True).stderr

    until("the policy to be in force", lambda: "[0-]" in warnings())
    told = warnings()
    assert [expression for number, expression in enumerate(TRUE) if f"[{number}]" in told] == []
    assert [expression for number, expression in enumerate(TRUE) if f"[{number}-]" not in told] == []
