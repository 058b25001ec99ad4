"""Read an Argo Rollout as if it were a Deployment, so that the same conformity rules apply to both."""

from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.workload_facts import TEMPLATE_FROM
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, KINDS
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.objects.facts import WANTED, at, facts_of

REPLICA_FIELDS = {**WANTED, ARGO_ROLLOUT.name: "spec.replicas"}
"""The field that holds a workload's desired pod count, by kind."""


def with_pod_template(client: KubernetesClient, rollout: Json) -> dict[str, Any]:
    """Return a Rollout with its default replica count, and the template and selector that ``workloadRef`` supplies.

    Raises:
        PlatformError: the referenced Deployment cannot be read.
    """
    spec = dict(rollout.get("spec") or {})
    if spec.get("replicas") is None:
        spec["replicas"] = 1
    if spec.get("workloadRef"):
        deployment: Json = {}
        if name := _referenced_deployment(rollout):
            call = Call("get", KINDS["deployment"], at(rollout, "metadata.namespace"), name)
            deployment = client.read_object(call) or {}
        spec["template"] = at(deployment, "spec.template")
        spec["selector"] = spec.get("selector") or at(deployment, "spec.selector")
    return {**rollout, "spec": spec}


def rollout_facts(rollout: Json) -> Json:
    """Return the facts that tell how to change a Rollout's pods, and how many of them that replaces at once."""
    canary = at(rollout, "spec.strategy.canary")
    limits = {"maxUnavailable": 0} if canary is None else canary  # blue-green starts all new pods first
    deployment = {"spec": {"replicas": at(rollout, "spec.replicas"), "strategy": {"rollingUpdate": limits}}}
    at_once = facts_of("deployment", deployment).get("at_once")
    return {TEMPLATE_FROM: _referenced_deployment(rollout), "at_once": at_once}


def _referenced_deployment(rollout: Json) -> str:
    is_deployment = at(rollout, "spec.workloadRef.kind") == "Deployment"
    return str(at(rollout, "spec.workloadRef.name")) if is_deployment else ""
