"""ElastiCache replication groups (the caches that can have replicas), with or without cluster mode."""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Json, Level, Selector, Target
from simian_army.core.model.targets import ENDPOINTS, LABELS_LATER, PLACES
from simian_army.core.util.errors import Forbidden, Gone, PlatformError
from simian_army.core.util.patterns import matches_patterns
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.resources.base import Resources
from simian_army.platforms.aws.resources.databases import ENGINE, STANDBYS, health_of_members

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

GROUP = "ReplicationGroup"

# The keys in ``Target.facts`` for a cache's shard IDs, and for whether automatic failover is enabled.
#
# A cache also has a ``standbys`` entry: the number of replicas in the shard that has the fewest.
SHARDS = "shards"
AUTOMATIC_FAILOVER = "automaticFailover"

_SMALL_PAGE = {"MaxRecords": 20}
_ARN = "arn:{partition}:elasticache:{region}:{account}"


class Caches(Resources):
    """ElastiCache replication groups, as targets of the kind ``cache``.

    A cache counts as being in its primary node's Availability Zone. In cluster mode, it counts as being in every zone
    in which it has a node.

    ``get`` returns AWS's description of the replication group, with an extra ``Nodes`` key that describes each node.
    """

    kind: ClassVar[str] = "cache"
    group_kinds: ClassVar[tuple[str, ...]] = (GROUP,)
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "elasticache:DescribeReplicationGroups": _SMALL_PAGE,
        "elasticache:ListTagsForResource": {"ResourceName": f"{_ARN}:replicationgroup:{{name}}"},
    }
    fault_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "elasticache:DescribeCacheClusters": _SMALL_PAGE,
        "elasticache:DescribeEvents": _SMALL_PAGE,
    }
    acts_on: ClassVar[Mapping[str, tuple[str, ...]]] = {
        "elasticache:TestFailover": (f"{_ARN}:cluster:*", f"{_ARN}:replicationgroup:*")
    }

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        for group in region_client.each("elasticache", "DescribeReplicationGroups", "ReplicationGroups"):
            # Filter by name first, because reading the tags takes one request per cache.
            if matches_patterns(group["ReplicationGroupId"], selector.names) and (obj := _tagged(region_client, group)):
                yield self.target(region_client, obj)

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        obj = _read(region_client, arn.rpartition(":")[2])
        return obj and _tagged(region_client, obj)

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        name = str(obj["ReplicationGroupId"])
        scope = region_client.scope
        shards = obj.get("NodeGroups") or ()
        nodes = [node for shard in shards for node in shard.get("NodeGroupMembers") or ()]
        zones = {node.get("PreferredAvailabilityZone") for node in nodes if node.get("CurrentRole") != "replica"}
        about = {
            ENGINE: str(obj.get("Engine") or ""),
            ENDPOINTS: _endpoints(obj, shards, nodes),
            SHARDS: [str(shard.get("NodeGroupId")) for shard in shards],
            STANDBYS: min((len(shard.get("NodeGroupMembers") or ()) for shard in shards), default=0) - 1,
            AUTOMATIC_FAILOVER: str(obj.get("AutomaticFailover") or ""),
            PLACES: facts.places({"AvailabilityZones": sorted(zones - {None})}, region_client.region),
        }
        levels: tuple[Level, ...] = ()
        if obj.get(LABELS_LATER):
            about[LABELS_LATER] = obj[LABELS_LATER]
            levels = (Level(self.kind, name, None),)
        created = obj.get("ReplicationGroupCreateTime")
        born = facts.born(created) if created else None
        group = f"{scope}/{GROUP}/{name}"
        return Target("aws", self.kind, str(obj["ARN"]), name, scope, group, born, obj["Tags"], levels, about)

    def health(self, region_client: RegionClient, group: Group) -> Health:
        obj = _read(region_client, group.name)
        if obj is None:
            return Health.of_deleted(group)
        states = {node.get("CacheClusterId"): str(node.get("CacheClusterStatus")) for node in obj["Nodes"]}
        nodes = {name: states.get(name, "not listed") for name in obj.get("MemberClusters") or ()}
        shards = {
            f"shard {shard.get('NodeGroupId')}": str(shard.get("Status")) for shard in obj.get("NodeGroups") or ()
        }
        return health_of_members(group, str(obj.get("ARN")), nodes, {group.name: str(obj.get("Status")), **shards})


def _endpoints(group: Json, shards: Sequence[Json], nodes: Sequence[Json]) -> list[str]:
    endpoints = [group.get("ConfigurationEndpoint")]
    endpoints += [shard.get(key) for key in ("PrimaryEndpoint", "ReaderEndpoint") for shard in shards]
    endpoints += [node.get("ReadEndpoint") for node in nodes]
    return [endpoint["Address"].lower() for endpoint in endpoints if endpoint and endpoint.get("Address")]


def _read(region_client: RegionClient, name: str) -> Obj | None:
    try:
        found = region_client.each(
            "elasticache", "DescribeReplicationGroups", "ReplicationGroups", ReplicationGroupId=name
        )
    except Gone:
        return None
    if not found:
        return None
    nodes = region_client.each("elasticache", "DescribeCacheClusters", "CacheClusters")  # cannot filter by group
    return {**found[0], "Nodes": [node for node in nodes if node.get("ReplicationGroupId") == name]}


def _tagged(region_client: RegionClient, group: Obj) -> Obj | None:
    """Return a replication group with its tags added, or None if the group was just deleted.

    If the tags are temporarily unavailable, the group is returned with no tags, and its ``LABELS_LATER`` entry explains
    why.
    """
    try:
        answer = region_client.read("elasticache", "ListTagsForResource", ResourceName=group["ARN"])
    except Gone:
        return None
    except PlatformError as error:
        if isinstance(error, Forbidden) or group.get("Status") == "available":
            raise
        return {
            **group,
            "Tags": {},
            LABELS_LATER: f"AWS does not return tags while the cache's status is {group.get('Status')}",
        }
    return {**group, "Tags": facts.tags_of(answer.get("TagList") or [])}
