"""Refuse faults on Kubernetes nodes and ECS hosts, because a host's opt-in does not cover the containers on it."""

from collections.abc import Mapping, Sequence

from simian_army.core.model.entities import Fault, Json, Target
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.util.errors import PlatformError, Refused

ECS_HOST_PERMISSIONS = (("ecs:ListClusters",), ("ecs:ListContainerInstances",), ("ecs:DescribeContainerInstances",))
"""The permissions needed to recognise an ECS host that has no tag. A fault still runs without them."""

_ALLOW = "`safety.allow_ecs_hosts: true`"

_NODE_TAG_PREFIXES = ("kubernetes.io/cluster/", "eks:", "aws:eks:", "karpenter.sh/")
"""Prefixes of the tags that only nodes of a Kubernetes cluster have."""


def expect_no_container_host(port: AwsPort, instance: Target, obj: Json) -> None:
    """Check that a fault on this instance would not harm pods or tasks. ``obj`` is a result of ``port.get``.

    Raises:
        Refused: the instance is a Kubernetes node, or may be an ECS host and the configuration does not allow that.
    """
    if reason := node_refusal(obj) or host_refusals(port, [instance]).get(instance.name):
        raise Refused(f"{instance}: the instance is {reason}")


def expect_no_nodes(port: AwsPort, fault: Fault) -> None:
    """Check that neither a fault's target nor its blast radius has a Kubernetes node.

    Raises:
        Refused: there is a node, or the Nodes could not be listed.
    """
    if reason := _describe_nodes(port, fault):
        raise Refused(reason)


def never_on_nodes(port: AwsPort, fault: Fault) -> str:
    """Return why no setting or tag could allow a fault that affects a Kubernetes node; empty if none is known."""
    try:
        return _describe_nodes(port, fault)
    except Refused:  # `prepare` reports that
        return ""


def _describe_nodes(port: AwsPort, fault: Fault) -> str:
    affected = [each for each in (fault.target, *fault.others) if each.kind in ("instance", "asg")]
    for each in affected:
        if reason := node_refusal({"Tags": each.labels}):
            return f"{each}: {'the instance' if each.kind == 'instance' else 'each instance in the group'} is {reason}"
    nodes = _cluster_node_refusals(port, [each for each in affected if each.kind == "instance"])
    return next((f"instance {name} is {reason}" for name, reason in nodes.items()), "")


def node_refusal(obj: Json) -> str:
    """If the resource is tagged as a Kubernetes node or node group, return why it cannot be targeted."""
    tag = next((key for key in sorted(obj["Tags"]) if key.startswith(_NODE_TAG_PREFIXES)), "")
    return _describe_node(f"tag {tag}") if tag else ""


def host_refusals(port: AwsPort, instances: Sequence[Target]) -> Mapping[str, str]:
    """Return why each of the cluster's nodes and each ECS host among these instances cannot be targeted.

    Raises:
        Refused: the cluster or ECS could not be read.
    """
    nodes = _cluster_node_refusals(port, instances)
    return {**nodes, **_ecs_host_refusals(port, [instance for instance in instances if instance.name not in nodes])}


def _cluster_node_refusals(port: AwsPort, instances: Sequence[Target]) -> Mapping[str, str]:
    """Return why each instance that a Node of the fleet's cluster names cannot be targeted, keyed by instance ID.

    Raises:
        Refused: the Nodes could not be listed.
    """
    try:
        nodes = port.cluster_nodes(instances)
    except PlatformError as error:
        raise Refused(f"cannot check for Kubernetes nodes: {error}") from error
    return {name: _describe_node(f"Node {node}") for name, node in sorted(nodes.items())}


def _describe_node(evidence: str) -> str:
    advice = "use node-drain or zone-outage instead"
    return f"a Kubernetes node ({evidence}) that might be running pods that have not opted in: {advice}"


def _ecs_host_refusals(port: AwsPort, instances: Sequence[Target]) -> Mapping[str, str]:
    """Return why each ECS host among one region's instances cannot be targeted, keyed by instance ID.

    Raises:
        Refused: ECS could not be read.
    """
    if not instances or port.allows_ecs_hosts():
        return {}
    try:
        hosts = port.ecs_hosts(instances)
    except PlatformError as error:
        raise Refused(f"cannot check for ECS hosts: {error}; to skip this check, set {_ALLOW}") from error

    advice = f"use task-stop instead, or set {_ALLOW}"
    return {
        name: f"an ECS host ({evidence}) that might be running tasks that have not opted in: {advice}"
        for name, evidence in sorted(hosts.items())
    }
