"""Find out which EC2 instances are ECS hosts, which AWS calls container instances."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from simian_army.core.model.entities import Target
from simian_army.core.util.errors import Forbidden
from simian_army.platforms.aws import ecs
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.denials import lacks_permission

MANAGED_TAG = "AmazonECSManaged"
"""The tag that ECS adds to a capacity provider's Auto Scaling group, and so to the instances that it launches later."""

HOST_READS: Mapping[str, Mapping[str, Any]] = {
    "ecs:ListClusters": {"maxResults": 1},
    "ecs:ListContainerInstances": {"cluster": "{name}"},
    "ecs:DescribeContainerInstances": {"cluster": "{name}", "containerInstances": ["0" * 32]},
}
"""The IAM actions needed to recognise untagged hosts, with the parameters that `simian check` uses to test them."""


def find_ecs_hosts(region_client: RegionClient, instances: Sequence[Target]) -> dict[str, str]:
    """Return the evidence for each instance that is an ECS host, such as ``cluster shop``, keyed by instance ID.

    Raises:
        PlatformError: ECS could not be read, for a reason other than a missing permission.
    """
    hosts = {instance.name: f"tag {MANAGED_TAG}" for instance in instances if _has_tag(instance)}
    untagged = [instance.name for instance in instances if instance.name not in hosts]
    if not untagged:
        return hosts

    clusters: list[ecs.Cluster] = []
    with _if_permitted():
        clusters = ecs.clusters(region_client)
    for cluster in clusters:
        with _if_permitted():  # a policy may cover only some clusters
            hosts |= dict.fromkeys(_registered(cluster, untagged), f"cluster {cluster.name}")
    return hosts


def _has_tag(instance: Target) -> bool:
    return MANAGED_TAG in instance.labels or any(MANAGED_TAG in (level.labels or ()) for level in instance.levels)


def _registered(cluster: ecs.Cluster, instance_ids: Sequence[str]) -> set[str]:
    """Return those of the instances that are registered with the cluster."""
    # An FIS template can reach hundreds of instances, which might not fit in one filter.
    query = {"filter": f"ec2InstanceId == {instance_ids[0]}"} if len(instance_ids) == 1 else {}
    hosts = cluster.describe("containerInstances", cluster.arns("containerInstance", **query))
    return set(instance_ids).intersection(host.get("ec2InstanceId") for host in hosts)


@contextmanager
def _if_permitted() -> Iterator[None]:
    """Ignore a missing permission, so that older IAM policies keep working. `simian check` reports it."""
    try:
        yield
    except Forbidden as error:
        if not lacks_permission(error):
            raise
