"""EKS clusters as seen through the AWS API. Their Kubernetes API servers are never contacted."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Selector, Target
from simian_army.core.model.targets import PLACES
from simian_army.core.util.errors import Gone
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.text import limited_texts
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.resources.base import Resources

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

CLUSTER = "EksCluster"
"""The kind name for EKS clusters, as used in ``Target.group``: ``account/region/EksCluster/NAME``."""


class EksClusters(Resources):
    """EKS clusters, as targets of the kind ``eks-cluster``.

    ``Target.facts`` includes the cluster's ``status``, but not its Availability Zones.
    """

    kind: ClassVar[str] = "eks-cluster"
    group_kinds: ClassVar[tuple[str, ...]] = (CLUSTER,)
    is_marked_by_tags: ClassVar[bool] = False
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "eks:ListClusters": {"maxResults": 1},
        "eks:DescribeCluster": {"name": "{name}"},
    }

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        for name in region_client.each("eks", "ListClusters", "clusters"):
            if matches_patterns(name, selector.names) and (obj := _describe(region_client, name)):
                yield self.target(region_client, obj)

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        return _describe(region_client, arn.rpartition("/")[2])

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        name = str(obj["name"])
        scope = region_client.scope
        about = {"status": obj.get("status"), PLACES: facts.places({}, region_client.region)}
        group = str(Group(scope, CLUSTER, name))
        born = datetime.fromtimestamp(float(obj["createdAt"]), UTC)
        return Target("aws", self.kind, str(obj["arn"]), name, scope, group, born, obj["Tags"], facts=about)

    def health(self, region_client: RegionClient, group: Group) -> Health:
        del region_client
        return Health(None, 0, 0, f"AWS does not report whether the pods in {group} are ready")


def _describe(region_client: RegionClient, name: str) -> Obj | None:
    try:
        cluster = region_client.read("eks", "DescribeCluster", name=name)["cluster"]
    except Gone:
        return None
    return {**cluster, "Tags": limited_texts(dict(cluster.get("tags") or {}))}
