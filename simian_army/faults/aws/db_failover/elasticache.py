"""Fail over one shard of an ElastiCache replication group.

AWS may report the group as available throughout a failover, and does not identify the primary in cluster mode. The
group's ElastiCache events are therefore the best evidence that a failover happened.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from random import Random

from simian_army.core.model.entities import Evidence, Json
from simian_army.core.util.errors import Gone, Refused
from simian_army.core.util.text import join_first
from simian_army.core.util.times import TimeForm, format_time
from simian_army.faults.aws.db_failover.failover import GLOBAL, GONE, Event, Failover, FailoverPlan, beginning, last

PERMISSIONS = (
    ("elasticache:DescribeReplicationGroups",),
    ("elasticache:DescribeCacheClusters",),
    ("elasticache:ListTagsForResource",),
    ("elasticache:DescribeEvents",),
    ("elasticache:TestFailover",),
)

# AWS's quota for test failovers, and the rolling period that it applies to.
MOST_TESTS = 15
DAY = timedelta(hours=24)

LONGEST_REPLACEMENT = timedelta(hours=1)
"""A node replacement is assumed to have finished after this long, even if AWS has reported no completion event."""

# text to match in the messages of ElastiCache events
_TESTED = "Test Failover API called"
_RECOVERING = "Recovering cache nodes"
_RECOVERED = ("Finished recovery", "Recovery completed")
_PROMOTED = "Failover *to replica node * completed"
_LISTED = 10


class CacheFailover(Failover):
    """Fails over one shard of a cache by promoting a replica. AWS then replaces the old primary."""

    def plan(self, obj: Json, now: datetime) -> FailoverPlan:
        if self.params["to"]:
            raise self.refusal("ElastiCache chooses the new primary automatically; remove the `to` parameter")
        shards = obj.get("NodeGroups") or ()
        nodes = obj["Nodes"]
        self.expect_available(
            [
                ("the cache", obj.get("Status")),
                *((f"shard {shard.get('NodeGroupId')}", shard.get("Status")) for shard in shards),
                *((str(node.get("CacheClusterId")), node.get("CacheClusterStatus")) for node in nodes),
            ]
        )
        shard = self._shard(shards, now)
        if obj.get("AutomaticFailover") != "enabled":
            raise self.refusal(f"automatic failover is {obj.get('AutomaticFailover')}; enable it")
        everywhere = self.events("elasticache", now - DAY)
        events = [event for event in everywhere if event.source in (self.target.name, *obj.get("MemberClusters", ()))]
        self._expect_no_replacement(events, now)
        self._expect_quota(everywhere)
        waiting = [
            str(node.get("CacheClusterId"))
            for node in nodes
            if node.get("CacheParameterGroup", {}).get("ParameterApplyStatus") == "pending-reboot"
        ]
        changes = (f"a change to {name}" for each in (obj, *nodes) for name in each.get("PendingModifiedValues") or ())
        risks = self.pending_risks(waiting, changes)
        if name := obj.get("GlobalReplicationGroupInfo", {}).get("GlobalReplicationGroupId"):
            risks[GLOBAL] = f"cross-region replication in the global datastore {name} depends on this cache"
        before = {"writer": _primary(shard), "shard": shard.get("NodeGroupId"), "since": beginning(events, now)}
        return FailoverPlan(before, risks)

    def request(self, before: Json) -> None:
        region = self.port.region(self.target)
        try:
            region.act("elasticache", "TestFailover", ReplicationGroupId=self.target.name, NodeGroupId=before["shard"])
        except Refused as error:
            if "APICallRateForCustomerExceeded" not in str(error):
                raise
            raise Refused(f"{error}; AWS allows only {MOST_TESTS} test failovers in 24 h; try again later") from error

    def progress(self, before: Json) -> Evidence:
        everywhere = self.events("elasticache", datetime.fromisoformat(before["since"]))
        obj = self._read_group()
        shard = next((each for each in obj.get("NodeGroups") or () if each.get("NodeGroupId") == before["shard"]), None)
        if shard is None:
            return Evidence(holds=False, detail=f"shard {before['shard']} no longer exists") if obj else GONE
        nodes = _names(shard)
        old = before["writer"]
        new = _primary(shard)
        # the group reports the failovers of its other shards too
        events = [
            event
            for event in everywhere
            if event.source in nodes or (event.source == self.target.name and {*event.message.split()} & {*nodes})
        ]
        if old and new and new != old:
            detail = f"{new} has taken over from {old}"
        elif promoted := last(events, _PROMOTED):
            detail = f"AWS event for shard {before['shard']}: {promoted.message.rstrip('.')}"
        else:
            tests = [event for event in everywhere if event.source == self.target.name and _TESTED in event.message]
            untouched = obj.get("Status") == "available" and not (tests or last(events, _RECOVERING))
            detail = f"the primary is still {old}" if old else f"AWS reports no failover of shard {before['shard']}"
            return self.not_yet(detail, is_untouched=untouched)
        if last(events, *_RECOVERED):
            return Evidence(holds=True, detail=f"{detail}, and the old primary has been replaced")
        return Evidence(holds=True, detail=f"{detail}; the old primary has not been replaced yet", under_way=True)

    def _read_group(self) -> Json:
        """Return the replication group, or ``{}`` if it does not exist.

        Tags and nodes are omitted to reduce the number of API requests.
        """
        region = self.port.region(self.target)
        name = self.target.name
        try:
            found = region.each(
                "elasticache", "DescribeReplicationGroups", "ReplicationGroups", ReplicationGroupId=name
            )
        except Gone:
            return {}
        return dict(found[0]) if found else {}

    def _shard(self, shards: Sequence[Json], now: datetime) -> Json:
        """Return the shard that the ``shard`` parameter names, or else a random shard that has a replica.

        The choice is seeded with the date, so that `simian why` can predict it.
        """
        named = self.params["shard"]
        ids = [str(shard.get("NodeGroupId")) for shard in shards]
        if named and named not in ids:
            raise self.refusal(f"shard {named} does not exist; set `shard` to one of {join_first(ids, _LISTED)}")
        possible = [shard for shard in shards if named in (None, "", shard.get("NodeGroupId")) and _names(shard)[1:]]
        if not possible:
            raise self.refusal(f"{f'shard {named}' if named else 'the cache'} has no replica to promote; add one")
        return Random(f"{self.target.id} {now.date()}").choice(possible)  # noqa: S311 - not used for security

    def _expect_no_replacement(self, events: Sequence[Event], now: datetime) -> None:
        latest = last(events, _TESTED, _RECOVERING, _PROMOTED, *_RECOVERED)
        if latest and not last([latest], *_RECOVERED) and now - latest.at < LONGEST_REPLACEMENT:
            raise self.refusal(
                f"a failover is in progress (AWS event at {format_time(latest.at, TimeForm.MINUTE)}: "
                f"{latest.message.rstrip('.')}); wait until the old primary has been replaced"
            )

    def _expect_quota(self, events: Sequence[Event]) -> None:
        tests = [event.at for event in events if _TESTED in event.message]
        if len(tests) >= MOST_TESTS:
            raise self.refusal(
                f"this region has had {len(tests)} test failovers in the last 24 h, and the AWS limit is {MOST_TESTS}; "
                f"wait until {format_time(tests[-MOST_TESTS] + DAY, TimeForm.DATE_MINUTE, round_up=True)}"
            )


class CacheInterruption(CacheFailover):
    """Checks that a cache can safely be disrupted by an AWS Fault Injection Service (FIS) experiment.

    FIS can affect any shard, so every shard needs a replica. FIS does not call ``TestFailover``, so that API's quota is
    not checked.
    """

    def plan(self, obj: Json, now: datetime) -> FailoverPlan:
        for shard in obj.get("NodeGroups") or ():
            if len(_names(shard)) < 2:
                raise self.refusal(f"shard {shard.get('NodeGroupId')} has no replica to promote; add one")
        return super().plan(obj, now)

    def _expect_quota(self, events: Sequence[Event]) -> None:
        del events


def _names(shard: Json) -> list[str]:
    return [str(node.get("CacheClusterId")) for node in shard.get("NodeGroupMembers") or ()]


def _primary(shard: Json) -> str:
    """Return the name of the shard's primary node; empty in cluster mode, where AWS does not report it."""
    nodes = shard.get("NodeGroupMembers") or ()
    return next((str(node.get("CacheClusterId")) for node in nodes if node.get("CurrentRole") == "primary"), "")
