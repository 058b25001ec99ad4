"""A warning shows in advance that a GitOps tool would end a fault early, and names the setting that prevents it."""

import re
from typing import Any

import pytest

from simian_army.core.model.entities import Json, Level
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.gitops import find_deployer
from tests.faults.fake_port import FakePort


def owned(kind: str, manager: str, field: str, **spec: Any) -> FakePort:
    """An object whose manager has written one field of the spec."""
    entry = {"manager": manager, "operation": "Update", "apiVersion": "v1", "fieldsV1": {"f:spec": {f"f:{field}": {}}}}
    return FakePort(kind, {"managedFields": [entry]}, spec=spec)


def warnings(port: FakePort, fault: str, params: Json | None = None) -> list[str]:
    kind, prepared, _ = port.prepare(fault, params)
    return list(kind.warnings(prepared))


@pytest.mark.parametrize(
    ("manager", "warning"),
    [
        ("argocd-controller", "selfHeal .* add /spec/replicas to ignoreDifferences in the Application$"),
        ("kustomize-controller", "^Flux manages .* add /spec/replicas to the ignore rules of the Kustomization"),
        ("configsync.gke.io", "^Config Sync manages .* `client.lifecycle.config.k8s.io/mutation: ignore"),
        ("fleetagent", "^Rancher Fleet manages .* turn correctDrift off"),
        ("kapp", "^kapp-controller manages .* set spec.paused to true on the App resource"),
    ],
)
def test_a_warning_names_the_tool_that_restores_the_field_and_the_setting_that_avoids_it(
    manager: str, warning: str
) -> None:
    (found,) = warnings(owned("deployment", manager, "replicas", replicas=3), "scale-down")
    assert " manages spec.replicas on this deployment " in found
    assert re.search(warning, found)


def test_a_tool_that_has_not_written_the_field_leaves_it_alone() -> None:
    assert not warnings(owned("deployment", "argocd-controller", "template", replicas=3), "scale-down")
    assert not warnings(owned("deployment", "kubectl", "replicas", replicas=3), "scale-down")


def test_a_host_that_git_names_is_restored_too() -> None:
    port = owned("service", "argocd-controller", "externalName", type="ExternalName", externalName="db.example")
    first, *_ = warnings(port, "dependency-latency", {"ports": [5432]})
    assert first.startswith(
        "Argo CD manages spec.externalName on this service and restores the field within seconds if selfHeal"
    )


def test_an_operator_that_owns_the_target_may_restore_the_field_too() -> None:
    port = FakePort("deployment", spec={"replicas": 3})
    kind, fault, _ = port.prepare("scale-down")
    levels = [Level(name, "web", {}) for name in ("Kafka", "Namespace")]
    (found,) = kind.warnings(replace(fault, target=replace(fault.target, levels=levels)))
    assert found.startswith("Kafka web owns this deployment, so its controller may restore spec.replicas")
    assert not list(kind.warnings(replace(fault, target=replace(fault.target, levels=levels[1:]))))


def test_labels_and_annotations_tell_the_tool_as_well() -> None:
    assert find_deployer(["app", "configmanagement.gke.io/managed"]) == "Config Sync"
    assert find_deployer(["app", "helm"]) == ""
