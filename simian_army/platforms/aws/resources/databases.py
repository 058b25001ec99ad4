"""RDS, DocumentDB and Neptune databases: every cluster, and every standalone instance.

Read replicas of instances are excluded.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ClassVar

from simian_army.core.model.entities import Health, Json, Selector, Target
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.model.membership import Membership
from simian_army.core.model.targets import ENDPOINTS, HOSTS, PLACES
from simian_army.core.util.errors import Gone
from simian_army.core.util.grouping import group_by
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import Group
from simian_army.platforms.aws.resources.base import Resources

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

# The keys in a database's ``Target.facts``.
#
# They hold its number of standbys, whether it is a cluster, its engine, and its pending changes.
STANDBYS = "standbys"
IS_CLUSTER = "isCluster"
ENGINE = "engine"
PENDING = "pending"

MEMBERS = "members"
"""The key in ``Target.facts`` for the list of a database's instances.

Each instance has ``name``, ``writer``, ``zone``, ``class``, ``tier`` (lower tiers are promoted first), ``status`` and
``pendingReboot`` (true if parameter changes apply at its next reboot).
"""

CLUSTER = "DBCluster"
INSTANCE = "DBInstance"

_SERVING = frozenset({"available", "backing-up", "snapshotting", "storage-optimization"})
"""The states in which a database or cache is fully operational."""

_SMALL_PAGE = {"MaxRecords": 20}
_ARN = "arn:{partition}:rds:{region}:{account}"


class Databases(Resources):
    """RDS, DocumentDB and Neptune databases, as targets of the kind ``database``.

    A database counts as being in the Availability Zone of its writer instance.

    ``get`` adds two keys to AWS's description. ``Instances`` holds the full description of each of the database's
    instances, and ``Members`` holds a summary of each (see ``MEMBERS``).
    """

    kind: ClassVar[str] = "database"
    group_kinds: ClassVar[tuple[str, ...]] = (CLUSTER, INSTANCE)
    trial_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "rds:DescribeDBInstances": _SMALL_PAGE,
        "rds:DescribeDBClusters": _SMALL_PAGE,
    }
    fault_reads: ClassVar[Mapping[str, Mapping[str, Any]]] = {
        "rds:DescribeBlueGreenDeployments": _SMALL_PAGE,
        "rds:DescribeEvents": _SMALL_PAGE,
        "rds:DescribePendingMaintenanceActions": _SMALL_PAGE,
    }
    acts_on: ClassVar[Mapping[str, tuple[str, ...]]] = {
        "rds:FailoverDBCluster": (f"{_ARN}:cluster:*", f"{_ARN}:db:*"),  # IAM also authorises the reader named in `to`
        "rds:RebootDBInstance": (f"{_ARN}:db:*",),
    }

    def find(self, region_client: RegionClient, selector: Selector) -> Iterator[Target]:
        del selector
        clusters = region_client.each("rds", "DescribeDBClusters", "DBClusters")
        instances = region_client.each("rds", "DescribeDBInstances", "DBInstances")
        by_cluster = group_by(instances, lambda each: each.get("DBClusterIdentifier") or "")
        for cluster in clusters:
            yield self.target(region_client, _completed(cluster, by_cluster.get(cluster["DBClusterIdentifier"], [])))
        for each in by_cluster.get("", ()):
            if not each.get("ReadReplicaSourceDBInstanceIdentifier"):
                yield self.target(region_client, _completed(each, [each]))

    def get(self, region_client: RegionClient, arn: str) -> Obj | None:
        *_, word, name = arn.split(":")
        return _read(region_client, CLUSTER if word == "cluster" else INSTANCE, name)

    def target(self, region_client: RegionClient, obj: Obj) -> Target:
        kind = INSTANCE if "DBInstanceArn" in obj else CLUSTER
        scope = region_client.scope
        members = obj["Members"]
        zones = [member["zone"] for member in members if member["writer"] and member["zone"]]
        hosts = hosts_of(obj, *obj["Instances"])
        about: dict[str, object] = {
            IS_CLUSTER: kind == CLUSTER,
            ENGINE: str(obj.get("Engine") or ""),
            MEMBERS: members,
            HOSTS: hosts,
            ENDPOINTS: [*hosts, *([obj["ReaderEndpoint"].lower()] if obj.get("ReaderEndpoint") else [])],
            PLACES: facts.places({"AvailabilityZones": zones}, region_client.region),
        }
        if kind == CLUSTER:
            about[STANDBYS] = len(members) - 1
        else:
            about |= {
                STANDBYS: int(obj.get("MultiAZ") is True),
                PENDING: sorted(obj.get("PendingModifiedValues") or ()),
            }
        name = str(obj[f"{kind}Identifier"])
        created = obj.get("ClusterCreateTime") or obj.get("InstanceCreateTime")
        born = facts.born(created) if created else None
        group = f"{scope}/{kind}/{name}"
        return Target("aws", self.kind, str(obj[f"{kind}Arn"]), name, scope, group, born, obj["Tags"], facts=about)

    def health(self, region_client: RegionClient, group: Group) -> Health:
        obj = _read(region_client, group.kind, group.name)
        if obj is None:
            return Health.of_deleted(group)
        states = {each["name"]: each["status"] for each in sorted(obj["Members"], key=lambda each: not each["writer"])}
        if group.kind == INSTANCE and obj.get("MultiAZ"):  # AWS does not report the standby separately
            states["its standby"] = states[group.name]
        if obj.get("EngineMode") == "serverless":  # version 1, whose only instance is not listed
            states = {group.name: str(obj.get("Status"))}
        own = {group.name: str(obj.get("Status"))} if group.kind == CLUSTER else {}
        return health_of_members(group, str(obj.get(f"{group.kind}Arn")), states, own)


def health_of_members(group: Group, arn: str, members: Mapping[str, str], parts: Mapping[str, str]) -> Health:
    """Return the health of a database or cache from the states of its instances and its other components.

    ``members`` maps each instance's name to its state. ``parts`` does the same for other components, such as shards.

    Guards look for the fault's target in ``Health.up``, but here the target is the whole database or cache (``arn``).
    We therefore use ``arn`` as the first instance's ID, so that a failover counts as the loss of one instance.
    """
    ids = {name: f"{arn}/{name}" if number else arn for number, name in enumerate(members)}
    up = frozenset(ids[name] for name, state in members.items() if state in _SERVING)
    states = [*parts.items(), *members.items()]
    moving = ", ".join(dict.fromkeys(f"{name} is {state}" for name, state in states if state != "available"))
    is_whole = bool(members) and all(state in _SERVING for _, state in states)
    detail = f"{len(up)} of {len(members)} instances in {group} are available"
    if moving:
        detail += f" ({moving})"
    # Without any serving instance, nothing has recovered, even if all the original ones were deleted.
    membership = _membership(members, parts) if up else None
    return Health(is_whole, len(up), len(members), detail, moving=moving, up=up, membership=membership)


def _membership(members: Mapping[str, str], parts: Mapping[str, str]) -> Membership:
    """Return the instances that are not being deleted, and the other components, which must recover like them."""
    states = {f"instance {name}": state for name, state in members.items() if state != "deleting"}
    states.update(parts)
    return Membership(tuple(states), {name: 1 for name, state in states.items() if state in _SERVING})


def hosts_of(*described: Json) -> list[str]:
    """Return the host names of the writer endpoints of these clusters and instances."""
    found = (
        host
        for each in described
        for host in (each.get("Endpoint"), at(each, "Endpoint.Address"), *(each.get("CustomEndpoints") or ()))
    )
    return list(dict.fromkeys(host.lower() for host in found if isinstance(host, str)))


def _read(region_client: RegionClient, kind: str, name: str) -> Obj | None:
    try:
        found = region_client.each("rds", f"Describe{kind}s", f"{kind}s", **{f"{kind}Identifier": name})
    except Gone:
        return None
    if not found or kind == INSTANCE:
        return _completed(found[0], found) if found else None
    of_cluster = [{"Name": "db-cluster-id", "Values": [name]}]
    return _completed(found[0], region_client.each("rds", "DescribeDBInstances", "DBInstances", Filters=of_cluster))


def _completed(raw: Obj, instances: Sequence[Obj]) -> Obj:
    described = {each.get("DBInstanceIdentifier"): each for each in instances}
    alone = [{"DBInstanceIdentifier": raw.get("DBInstanceIdentifier"), "IsClusterWriter": True}]
    roles = alone if "DBInstanceArn" in raw else raw.get("DBClusterMembers") or ()
    members = [_member(role, described.get(role.get("DBInstanceIdentifier"), {})) for role in roles]
    return {**raw, "Tags": facts.tags_of(raw.get("TagList") or []), "Instances": instances, "Members": members}


def _member(role: Obj, instance: Obj) -> Obj:
    parameters = [group.get("ParameterApplyStatus") for group in instance.get("DBParameterGroups") or ()]
    return {
        "name": str(role.get("DBInstanceIdentifier")),
        "writer": role.get("IsClusterWriter") is True,
        "zone": str(instance.get("AvailabilityZone") or ""),
        "class": str(instance.get("DBInstanceClass") or ""),
        "tier": role.get("PromotionTier", 1),
        "status": str(instance.get("DBInstanceStatus") or "not listed"),
        "pendingReboot": "pending-reboot" in (role.get("DBClusterParameterGroupStatus"), *parameters),
    }
