"""Simulate RDS failovers more realistically than moto does.

moto swaps a cluster's writer instantly, never reboots an instance, and emits no failover or reboot events.
"""

from typing import ClassVar

from simian_army.embedded.aws_additions.base import AwsError, AwsRequest, Body
from simian_army.embedded.aws_additions.failovers import Failovers


class Rds(Failovers):
    """Simulates a failover in three steps: a delayed start, promotion of the standby, and completion.

    ``maintenance`` holds the pending maintenance actions by ARN, and ``blue_green`` lists the blue/green deployments.
    """

    service: ClassVar[str] = "rds"

    def __init__(self) -> None:
        super().__init__()
        self.maintenance: dict[str, list[Body]] = {}
        self.blue_green: list[Body] = []
        self._members: dict[str, list[Body]] = {}  # by cluster, as last described

    def describe_db_clusters(self, request: AwsRequest) -> Body:
        """Return moto's description of the DB clusters, with the overrides in ``self.fields`` applied."""
        answer = request.usual_answer()
        for cluster in answer["DBClusters"]:
            cluster.update(self.fields.get(cluster["DBClusterIdentifier"], {}))
            self._members[cluster["DBClusterIdentifier"]] = cluster["DBClusterMembers"]
        return answer

    def describe_db_instances(self, request: AwsRequest) -> Body:
        """Return moto's description of the DB instances, with the overrides in ``self.fields`` applied."""
        answer = request.usual_answer()
        for instance in answer["DBInstances"]:
            instance.update(self.fields.get(instance["DBInstanceIdentifier"], {}))
        return answer

    def describe_blue_green_deployments(self, request: AwsRequest) -> Body:
        """Return the deployments in ``self.blue_green``. moto's own handler fails on paginated requests."""
        del request
        return {"BlueGreenDeployments": self.blue_green}

    def describe_pending_maintenance_actions(self, request: AwsRequest) -> Body:
        """Return the pending maintenance actions that a test has put in ``maintenance``."""
        del request
        found = self.maintenance.items()
        listed = [{"ResourceIdentifier": arn, "PendingMaintenanceActionDetails": actions} for arn, actions in found]
        return {"PendingMaintenanceActions": listed}

    def failover_db_cluster(self, request: AwsRequest) -> Body:
        """Start a cluster failover. moto fails over instantly, so hide the new writer for a while to mimic AWS."""
        name = request.params["DBClusterIdentifier"]
        if self._is_failing_over(name):
            raise AwsError("InvalidDBClusterStateFault", f"DB cluster {name} is not in available state")
        cluster = request.usual_answer()["DBCluster"]
        before = self._members.get(name, cluster["DBClusterMembers"])
        after = cluster["DBClusterMembers"]
        old, new = (next(m["DBInstanceIdentifier"] for m in each if m["IsClusterWriter"]) for each in (before, after))

        def start() -> None:
            self.show(name, Status="failing-over")
            self.show(old, DBInstanceStatus="rebooting")
            self.report(name, "db-cluster", f"Started cross AZ failover to DB instance: {new}")

        def end() -> None:
            self.show(name, Status="available")
            self.show(old, DBInstanceStatus="available")
            self.report(name, "db-cluster", f"Completed failover to DB instance: {new}")

        self.show(name, DBClusterMembers=before)
        self._begin(name, start, lambda: self.fields[name].pop("DBClusterMembers"), end)
        return {"DBCluster": {**cluster, "DBClusterMembers": before}}

    def reboot_db_instance(self, request: AwsRequest) -> Body:
        """Reboot an instance, failing over to its standby if ``ForceFailover`` is set.

        The instance's new availability zone appears only in the last step of the failover.
        """
        name = request.params["DBInstanceIdentifier"]
        instance = request.usual_answer()["DBInstance"] | self.fields.get(name, {})
        if request.params.get("ForceFailover") != "true":
            return {"DBInstance": instance}
        if not instance["MultiAZ"]:
            raise AwsError("InvalidParameterCombination", "ForceFailover requires a Multi-AZ instance")
        if instance["DBInstanceStatus"] != "available":
            raise AwsError("InvalidDBInstanceState", f"DB instance {name} is not in available state")
        old = instance["AvailabilityZone"]
        new = instance.get("SecondaryAvailabilityZone") or f"{request.region}{'a' if old.endswith('b') else 'b'}"
        self.show(name, DBInstanceStatus="rebooting")
        self._begin(
            name,
            lambda: self.report(name, "db-instance", "Multi-AZ instance failover started."),
            lambda: self.report(name, "db-instance", "Multi-AZ instance failover completed."),
            lambda: self.show(name, DBInstanceStatus="available", AvailabilityZone=new, SecondaryAvailabilityZone=old),
        )
        return {"DBInstance": instance | self.fields[name]}
