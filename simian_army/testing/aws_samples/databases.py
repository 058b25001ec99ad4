"""Databases and caches that can fail over."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, ClassVar

from botocore.exceptions import ClientError

from simian_army.core.model.entities import Json, Target
from simian_army.embedded.aws import REGION
from simian_army.embedded.aws_additions.elasticache import ElastiCache
from simian_army.embedded.aws_additions.rds import Rds
from simian_army.platforms.aws.facts import tag_list
from simian_army.testing.aws_samples import Samples

_LOGIN = {"MasterUsername": "admin1", "MasterUserPassword": "only for tests"}
_CLASS = "db.r6g.large"


class _Tagged(Samples):
    """Base class for resources that are tagged through the Resource Groups Tagging API."""

    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        client = self.client("resourcegroupstaggingapi")
        arns = [target.id]
        if written := {key: value for key, value in tags.items() if value is not None}:
            client.tag_resources(ResourceARNList=arns, Tags=written)
        if removed := [key for key in tags if key not in written]:
            client.untag_resources(ResourceARNList=arns, TagKeys=removed)


class Clusters(_Tagged):
    """Sample Aurora clusters. Each has a writer, ``NAME-1``, in zone ``a`` and a reader, ``NAME-2``, in zone ``b``."""

    kind: ClassVar[str] = "database"

    def make(self, name: str, tags: Mapping[str, str], engine: str = "aurora-postgresql", zones: str = "ab") -> None:
        """Create an Aurora cluster with one instance per zone. For example, ``zones="ab"`` means zones a and b."""
        rds = self.client("rds")
        cluster = {"DBClusterIdentifier": name, "Engine": engine}
        rds.create_db_cluster(**cluster, **_LOGIN, Tags=tag_list(tags))
        for number, zone in enumerate(zones, 1):
            place = {"DBInstanceClass": _CLASS, "AvailabilityZone": f"{REGION}{zone}"}
            rds.create_db_instance(DBInstanceIdentifier=f"{name}-{number}", **cluster, **place)

    def look(self) -> Mapping[str, Json]:
        found = self.client("rds").describe_db_clusters()["DBClusters"]
        failovers = self.server.addition(Rds).failovers
        return {
            each["DBClusterIdentifier"]: _state(each, failovers.count(each["DBClusterIdentifier"])) for each in found
        }

    def remove(self, target: Target) -> None:
        rds = self.client("rds")
        of_cluster = [{"Name": "db-cluster-id", "Values": [target.name]}]
        for each in rds.describe_db_instances(Filters=of_cluster)["DBInstances"]:
            rds.delete_db_instance(DBInstanceIdentifier=each["DBInstanceIdentifier"])
        with suppress(rds.exceptions.DBClusterNotFoundFault):
            rds.delete_db_cluster(DBClusterIdentifier=target.name, SkipFinalSnapshot=True)


class MultiAzInstances(_Tagged):
    """Sample Multi-AZ RDS instances that run PostgreSQL.

    Each has its primary in availability zone ``a`` and its standby in zone ``b``.
    """

    kind: ClassVar[str] = "database"

    def make(self, name: str, tags: Mapping[str, str]) -> None:
        settings = {"Engine": "postgres", "DBInstanceClass": _CLASS, "AllocatedStorage": 20, **_LOGIN}
        rds = self.client("rds")
        rds.create_db_instance(DBInstanceIdentifier=name, MultiAZ=True, Tags=tag_list(tags), **settings)
        zones = {"AvailabilityZone": f"{REGION}a", "SecondaryAvailabilityZone": f"{REGION}b"}
        self.server.addition(Rds).show(name, **zones)

    def look(self) -> Mapping[str, Json]:
        found = self.client("rds").describe_db_instances()
        failovers = self.server.addition(Rds).failovers
        alone = {
            each["DBInstanceIdentifier"]: each for each in found["DBInstances"] if "DBClusterIdentifier" not in each
        }
        return {name: _state(each, failovers.count(name)) for name, each in alone.items()}

    def remove(self, target: Target) -> None:
        rds = self.client("rds")
        with suppress(rds.exceptions.DBInstanceNotFoundFault):
            rds.delete_db_instance(DBInstanceIdentifier=target.name, SkipFinalSnapshot=True)


class Caches(_Tagged):
    """ElastiCache clusters with cluster mode disabled, each with the primary NAME-001 and the replica NAME-002."""

    kind: ClassVar[str] = "cache"
    size: ClassVar[Mapping[str, Any]] = {"ReplicasPerNodeGroup": 1}

    def make(self, name: str, tags: Mapping[str, str]) -> None:
        about = {"ReplicationGroupDescription": name, "Engine": "valkey", "CacheNodeType": "cache.t4g.small"}
        self.client("elasticache").create_replication_group(
            ReplicationGroupId=name, AutomaticFailoverEnabled=True, Tags=tag_list(tags), **about, **self.size
        )

    def look(self) -> Mapping[str, Json]:
        client = self.client("elasticache")
        failovers = self.server.addition(ElastiCache).failovers
        groups = {
            each["ReplicationGroupId"]: each for each in client.describe_replication_groups()["ReplicationGroups"]
        }
        return {
            name: _state(client.list_tags_for_resource(ResourceName=group["ARN"]), failovers.count(name))
            for name, group in groups.items()
        }

    def remove(self, target: Target) -> None:
        with suppress(ClientError):  # already deleted
            self.client("elasticache").delete_replication_group(ReplicationGroupId=target.name)


class CacheShards(Caches):
    """ElastiCache clusters with cluster mode enabled, each with two shards (0001 and 0002) and two nodes per shard."""

    size: ClassVar[Mapping[str, Any]] = {"ClusterMode": "enabled", "NumNodeGroups": 2, "ReplicasPerNodeGroup": 1}


def _state(described: Json, failovers: int) -> Json:
    return {"Failovers": failovers, "Tags": {tag["Key"]: tag["Value"] for tag in described.get("TagList", ())}}
