"""Simulate ElastiCache replication group nodes and the ``TestFailover`` action.

moto provides the replication groups themselves and their tags.
"""

from typing import ClassVar

from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, Body
from simian_army.embedded.aws_additions.failovers import Failovers

MOST_TESTS = 15
_GROUP = "replication-group"
_NODE = "cache-cluster"


class ElastiCache(Failovers):
    """Simulates a failover that promotes a replica, then replaces the old primary. The group stays ``available``.

    The simulation covers only the replication groups that an earlier ``DescribeReplicationGroups`` request returned.
    """

    service: ClassVar[str] = "elasticache"

    def __init__(self) -> None:
        super().__init__()
        self._groups: dict[str, Body] = {}

    def describe_replication_groups(self, request: AwsRequest) -> Body:
        """Return moto's description of the replication groups, with the overrides in ``fields`` applied."""
        answer = request.usual_answer()
        for group in answer["ReplicationGroups"]:
            group.update(self.fields.get(group["ReplicationGroupId"], {}))
            self._groups[group["ReplicationGroupId"]] = group
        return answer

    def describe_cache_clusters(self, request: AwsRequest) -> Body:
        """Return moto's list of cache clusters, with an entry added for each node of a replication group."""
        nodes = [
            {"CacheClusterId": node, "ReplicationGroupId": name, "CacheClusterStatus": "available"}
            | self.fields.get(node, {})
            for name, group in self._groups.items()
            for node in group["MemberClusters"]
        ]
        return {"CacheClusters": [*request.usual_answer()["CacheClusters"], *nodes]}

    def list_tags_for_resource(self, request: AwsRequest) -> Body:
        """Return a resource's tags, or raise ``AwsError`` if it is a replication group that is not ``available``."""
        name = request.params["ResourceName"].rpartition(":")[2]
        if self.fields.get(name, {}).get("Status", "available") != "available":
            raise AwsError("InvalidReplicationGroupState", f"Replication group {name} is not available")
        return request.usual_answer()

    def test_failover(self, request: AwsRequest) -> Body:
        """Begin a failover, and emit the events that the AWS documentation describes."""
        name = request.params["ReplicationGroupId"]
        shard_id = request.params["NodeGroupId"]
        group = self._checked(name)
        shard = next((each for each in group["NodeGroups"] if each["NodeGroupId"] == shard_id), None)
        if shard is None:
            raise AwsError("NodeGroupNotFoundFault", f"Node group {shard_id} not found", 404)
        nodes = sorted(shard["NodeGroupMembers"], key=lambda node: node.get("CurrentRole") != "primary")
        if len(nodes) < 2:
            raise AwsError("InvalidReplicationGroupState", f"Node group {shard_id} has no replica")
        old = nodes[0]["CacheClusterId"]
        new = nodes[1]["CacheClusterId"]

        def promote() -> None:
            if not group["ClusterEnabled"]:
                roles = [{**node, "CurrentRole": "primary" if node is nodes[1] else "replica"} for node in nodes]
                self.show(name, NodeGroups=[{**shard, "NodeGroupMembers": roles}])
            for source in ((old, _NODE), (name, _GROUP)):
                self.report(*source, f"Failover from primary node {old} to replica node {new} completed")

        self.report(name, _GROUP, f"Test Failover API called for node group {shard_id}")
        self._begin(
            name,
            promote,
            lambda: self.report(old, _NODE, "Recovering cache nodes 0001"),
            lambda: self.report(old, _NODE, "Finished recovery for cache nodes 0001"),
        )
        return {"ReplicationGroup": group}

    def _checked(self, name: str) -> Body:
        if name not in self._groups:
            raise AwsError("ReplicationGroupNotFoundFault", f"Replication group {name} not found", 404)
        if len(self.failovers) >= MOST_TESTS:
            raise AwsError("APICallRateForCustomerExceeded", "The customer has exceeded the allowed rate of API calls")
        group = self._groups[name]
        if self._is_failing_over(name) or (group["Status"], group["AutomaticFailover"]) != ("available", "enabled"):
            raise AwsError(
                "InvalidReplicationGroupState", f"Replication group {name} is not in a valid state for failover"
            )
        return group
