"""Find ECS services, so that conformity rules can check them. Each becomes a target named ``CLUSTER/SERVICE``."""

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Level, Selector, Target
from simian_army.core.model.kubernetes.fields import at
from simian_army.platforms.aws import ecs, facts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.resources.base import Resources

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient


class Services(Resources):
    """ECS services, as targets of the kind ``service``.

    ``Target.facts`` holds the entries from ``ecs.service_facts``, plus ``subnets`` (empty unless the network mode is
    awsvpc) and the deployment setting ``maximumPercent``.
    """

    kind: ClassVar[str] = "service"
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        **ecs.CLUSTER_READS,
        "ecs:ListServices": {"cluster": "{name}"},
    }

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        clusters = ecs.clusters(region_client, selector.names)
        levels = ecs.cluster_levels(clusters)
        for cluster in clusters:
            for service in cluster.services(cluster.arns("service")).values():
                yield self._target(cluster, levels[cluster.name], service)

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        found = (obj for cluster in ecs.clusters_of(region_client, arn) for obj in cluster.services([arn]).values())
        return next(found, None)

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        cluster = ecs.Cluster(region_client, ecs.last_part(obj["clusterArn"]))
        return self._target(cluster, ecs.cluster_levels([cluster])[cluster.name], obj)

    def _target(self, cluster: ecs.Cluster, top: Level, obj: Obj) -> Target:
        networks = obj.get("taskSets") or [obj]
        subnets = (at(each, "networkConfiguration.awsvpcConfiguration.subnets") or () for each in networks)
        return Target(
            platform="aws",
            kind=self.kind,
            id=obj["serviceArn"],
            name=f"{cluster.name}/{obj['serviceName']}",
            scope=cluster.region_client.scope,
            group=cluster.group(obj["serviceName"]),
            created=facts.born(obj["createdAt"]) if obj.get("createdAt") else None,
            labels=obj["Tags"],
            levels=(top,),
            facts={
                **ecs.service_facts(obj),
                "subnets": sorted({subnet for some in subnets for subnet in some}),
                "maximumPercent": at(obj, "deploymentConfiguration.maximumPercent"),
            },
        )
