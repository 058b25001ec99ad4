"""Use the RDS API to fail over a Multi-AZ DB instance or an RDS, DocumentDB or Neptune cluster."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from simian_army.core.model.entities import Evidence, Json, Target
from simian_army.core.util.text import span
from simian_army.core.util.times import TimeForm, format_time
from simian_army.faults.aws.db_failover.failover import (
    GLOBAL,
    GONE,
    OTHER_CLASS,
    Event,
    Failover,
    FailoverPlan,
    beginning,
    last,
)

PERMISSIONS = (
    ("rds:DescribeDBClusters",),
    ("rds:DescribeDBInstances",),
    ("rds:DescribeBlueGreenDeployments",),
    ("rds:DescribePendingMaintenanceActions",),
    ("rds:DescribeEvents",),
    ("rds:FailoverDBCluster",),
    ("rds:RebootDBInstance",),
)

REST = timedelta(minutes=10)
"""The minimum time between two failovers of the same RDS instance.

AWS abandons a failover that is requested too soon after the previous one. It also keeps reporting the old zone for a
few minutes after a failover.
"""

_RECENT = timedelta(hours=1)
_WITHOUT_BLUE_GREEN = ("docdb", "neptune")
_SOURCES = (
    "ReplicationSourceIdentifier",
    "ReadReplicaSourceDBClusterIdentifier",
    "ReadReplicaSourceDBInstanceIdentifier",
)

# the messages of the events RDS-EVENT-0049 and 0015, and of 0034, 0069 and 0070
_COMPLETED = ("instance failover completed", "failover to standby complete")
_GIVEN_UP = ("abandoning user requested failover", "cluster failover failed", "promoting previous primary again")


def failover_type(target: Target) -> type[Failover]:
    """Return the class that fails over this cluster or instance."""
    return ClusterFailover if ":cluster:" in target.id else InstanceFailover


class _RdsFailover(Failover):
    """Behaviour shared by cluster and instance failovers."""

    def _events(self, source_type: str, start: datetime) -> list[Event]:
        return self.events("rds", start, SourceType=source_type, SourceIdentifier=self.target.name)

    def _unchanged(self, events: Sequence[Event], writer: str, state: str, *, is_at_rest: bool) -> Evidence:
        """Report that the database has not failed over: AWS has either given up or not finished yet.

        ``writer`` and ``state`` are phrases for the message, such as "the writer is still db-1" and "the cluster is
        available". ``is_at_rest`` is True if the database is available.
        """
        if given_up := last(events, *_GIVEN_UP):
            return Evidence(holds=False, detail=f"{writer}, and AWS reports: {given_up.message.rstrip('.')}")
        return self.not_yet(f"{writer}, and {state}", is_untouched=is_at_rest and not last(events, "failover"))

    def _risks(self, obj: Json) -> dict[str, str]:
        waiting = [member["name"] for member in obj["Members"] if member["pendingReboot"]]
        return self.pending_risks(waiting, self._maintenance(obj))

    def _maintenance(self, obj: Json) -> Iterator[str]:
        """Yield the pending changes that AWS will apply automatically, skipping unscheduled optional updates."""
        for each in (obj, *obj["Instances"]):
            yield from (f"a change to {name}" for name in each.get("PendingModifiedValues") or ())
        arns = {self.target.id, *(each.get("DBInstanceArn") for each in obj["Instances"])}
        region = self.port.region(self.target)
        for resource in region.each("rds", "DescribePendingMaintenanceActions", "PendingMaintenanceActions"):
            actions = (
                resource.get("PendingMaintenanceActionDetails") if resource.get("ResourceIdentifier") in arns else ()
            )
            for action in actions or ():
                dates = (action.get(key) for key in ("CurrentApplyDate", "AutoAppliedAfterDate", "ForcedApplyDate"))
                if date := next(filter(None, dates), ""):
                    yield f"{action.get('Action')} from {str(date)[:10]}"

    def _expect_no_replica(self, obj: Json) -> None:
        if source := next(filter(None, map(obj.get, _SOURCES)), ""):
            raise self.refusal(f"the database is a read replica of {source}; fail over the source instead")

    def _expect_no_blue_green(self, obj: Json) -> None:
        """Raise ``Refused`` if this database is in an active blue/green deployment, or has been replaced by one.

        After a switchover, the old database keeps its tags, so it still appears to have opted in.
        """
        if obj.get("Engine") in _WITHOUT_BLUE_GREEN:
            return
        for each in self.port.region(self.target).each("rds", "DescribeBlueGreenDeployments", "BlueGreenDeployments"):
            is_over = each.get("Status") == "SWITCHOVER_COMPLETED"
            name = each.get("BlueGreenDeploymentName")
            if is_over and self.target.id == each.get("Source"):
                raise self.refusal(
                    f"this database was replaced in the blue/green deployment {name}; fail over the new database "
                    "instead"
                )
            if not is_over and self.target.id in (each.get("Source"), each.get("Target")):
                raise self.refusal(f"the database is part of the blue/green deployment {name}; wait for the switchover")


class ClusterFailover(_RdsFailover):
    """Fails over a database cluster by promoting one of its readers to writer."""

    def plan(self, obj: Json, now: datetime) -> FailoverPlan:
        members = obj["Members"]
        if obj.get("EngineMode") == "serverless":
            raise self.refusal("Aurora Serverless v1 has no reader to promote; remove the cluster's opt-in tag")
        self.expect_available([("the cluster", obj.get("Status")), *((m["name"], m["status"]) for m in members)])
        writers = [member for member in members if member["writer"]]
        self._expect_no_replica(obj)
        if len(writers) != 1:
            hint = (
                "target the global database's primary cluster instead"
                if obj.get("GlobalClusterIdentifier")
                else "remove its opt-in tag"
            )
            raise self.refusal(f"the cluster has {len(writers)} writers, but a failover needs exactly one; {hint}")
        writer = writers[0]
        successors = self._successors(obj)
        self._expect_no_blue_green(obj)
        risks = self._risks(obj)
        if name := obj.get("GlobalClusterIdentifier"):
            risks[GLOBAL] = f"the failover would also restart readers in other regions (global database: {name})"
        if other := next((each for each in successors if each["class"] != writer["class"]), None):
            risks[OTHER_CLASS] = (
                f"{other['name']} ({other['class']}) may take over from {writer['name']} ({writer['class']}), "
                "which would change the writer's instance class"
            )
        events = self._events("db-cluster", now - _RECENT)
        return FailoverPlan({"writer": writer["name"], "since": beginning(events, now)}, risks)

    def request(self, before: Json) -> None:
        del before
        named = {"TargetDBInstanceIdentifier": self.params["to"]} if self.params["to"] else {}
        self.port.region(self.target).act("rds", "FailoverDBCluster", DBClusterIdentifier=self.target.name, **named)

    def progress(self, before: Json) -> Evidence:
        events = self._events("db-cluster", datetime.fromisoformat(before["since"]))
        obj = self.port.get(self.target)
        old = before["writer"]
        if obj is None:
            return GONE
        writers = [member["name"] for member in obj["Members"] if member["writer"]]
        status = obj.get("Status")
        if writers and old not in writers:
            return Evidence(holds=True, detail=f"{writers[0]} has taken over from {old}")
        detail = f"the writer is still {old}" if writers else "the cluster has no writer"
        is_at_rest = bool(writers) and status == "available"
        return self._unchanged(events, detail, f"the cluster is {status}", is_at_rest=is_at_rest)

    def _successors(self, obj: Json) -> list[Json]:
        """Return the readers that may be promoted: the one the user named, or else those with the highest priority."""
        readers = [member for member in obj["Members"] if not member["writer"]]
        named = self.params["to"]
        if not readers:
            raise self.refusal("the cluster has no reader to promote; add one in another zone")
        if not named:
            best = min(reader["tier"] for reader in readers)
            return [reader for reader in readers if reader["tier"] == best]
        if obj.get("Engine") == "mysql":
            raise self.refusal("AWS chooses the new writer of a Multi-AZ MySQL cluster; remove the `to` parameter")
        found = [reader for reader in readers if reader["name"] == named.lower()]
        if not found:
            names = ", ".join(reader["name"] for reader in readers)
            raise self.refusal(f"{named} is not a reader of this cluster; set `to` to one of {names}")
        return found


class InstanceFailover(_RdsFailover):
    """Fails over a Multi-AZ instance: its standby in another zone takes over under the same name."""

    def plan(self, obj: Json, now: datetime) -> FailoverPlan:
        if str(obj.get("Engine")).startswith("custom-"):
            raise self.refusal("RDS Custom does not support forced failovers; remove the instance's opt-in tag")
        self._expect_no_replica(obj)
        if obj.get("MultiAZ") is not True:
            raise self.refusal("the instance has no standby to promote; enable Multi-AZ")
        if self.params["to"]:
            raise self.refusal("a Multi-AZ instance has only one standby; remove the `to` parameter")
        self.expect_available([("the instance", obj.get("DBInstanceStatus"))])
        events = self._events("db-instance", now - _RECENT)
        if (earlier := last(events, "failover")) and now - earlier.at < REST:
            raise self.refusal(
                f"the last failover was less than {span(REST)} ago, so another failover might not complete; wait "
                f"until {format_time(earlier.at + REST, TimeForm.MINUTE, round_up=True)}"
            )
        self._expect_no_blue_green(obj)
        return FailoverPlan({"writer": obj["Members"][0]["zone"], "since": beginning(events, now)}, self._risks(obj))

    def request(self, before: Json) -> None:
        del before
        region = self.port.region(self.target)
        region.act("rds", "RebootDBInstance", DBInstanceIdentifier=self.target.name, ForceFailover=True)

    def progress(self, before: Json) -> Evidence:
        events = self._events("db-instance", datetime.fromisoformat(before["since"]))
        obj = self.port.get(self.target)
        old = before["writer"]
        if obj is None:
            return GONE
        zone = obj["Members"][0]["zone"]
        status = obj.get("DBInstanceStatus")
        if zone and old and zone != old:
            return Evidence(holds=True, detail=f"the standby in {zone} has taken over from the writer in {old}")
        if last(events, *_COMPLETED):  # AWS shows the new zone minutes later
            return Evidence(
                holds=True, detail=f"AWS reports that the standby has taken over from the previous writer (in {old})"
            )
        detail = f"the writer is still in {old}"
        return self._unchanged(events, detail, f"the instance is {status}", is_at_rest=status == "available")
