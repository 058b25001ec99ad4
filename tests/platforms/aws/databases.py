"""Databases and caches on the embedded AWS that have opted in to failovers."""

from collections.abc import Mapping
from typing import Any

from simian_army.embedded.aws_additions.elasticache import ElastiCache
from simian_army.embedded.aws_additions.failovers import Failovers
from simian_army.embedded.aws_additions.rds import Rds
from simian_army.testing.aws import SAMPLES
from tests.platforms.aws.world import World

OPT_IN = {"simian-army/chaos.db-failover": "enabled"}
CLUSTER = "database"
INSTANCE = "database-instance"
CACHE = "cache"
SHARDS = "cache-shards"
REQUESTS = {
    CLUSTER: "rds:FailoverDBCluster",
    INSTANCE: "rds:RebootDBInstance",
    CACHE: "elasticache:TestFailover",
    SHARDS: "elasticache:TestFailover",
}
"""The action that fails over each sample."""


def make(world: World, sample: str, name: str = "orders", tags: Mapping[str, str] = OPT_IN, **more: Any) -> Failovers:
    """Make one, and return the service that has it."""
    SAMPLES[sample](world.api, world.server).make(name, tags, **more)
    return world.server.addition(ElastiCache) if sample in (CACHE, SHARDS) else world.server.addition(Rds)
