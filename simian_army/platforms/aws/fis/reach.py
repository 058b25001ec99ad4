"""Find the resources that an AWS FIS experiment may target, and everything that runs on them."""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from simian_army.core.model.entities import Json, Level, Selector, Target
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.model.tag_spellings import with_usual_tags
from simian_army.core.model.targets import HOSTS, STAYS_UP
from simian_army.core.plugins.ports.aws import addresses_of_aws
from simian_army.core.util.errors import Gone, PlatformError
from simian_army.core.util.values import Value, replace
from simian_army.platforms.aws import facts, tag_queries
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.facts import INCLUDE_MANAGED, Obj, Storage
from simian_army.platforms.aws.finder import EXISTING, PLATFORM, Finder
from simian_army.platforms.aws.fis import template as fis
from simian_army.platforms.aws.fis.actions import STOP
from simian_army.platforms.aws.fis.filters import may_choose
from simian_army.platforms.aws.fis.template import Template, TemplateTarget
from simian_army.platforms.aws.request_size import parts
from simian_army.platforms.aws.resources.caches import GROUP as CACHE_GROUP
from simian_army.platforms.aws.resources.databases import hosts_of

type Found = tuple[Target, Json]
"""A target and its description from the AWS API. The description is empty if it was not fetched."""

_GATEWAYS = ("natgateway", "transitgateway", "gatewayloadbalancer", "gatewayloadbalancerendpoint", "vpcendpoint")
"""The network interface types, such as NAT gateways, that may carry traffic for other subnets.

They are listed in lower case and without underscores, because AWS does not spell them consistently.
"""

_DATABASES = ("amazon-rds", "amazon-elasticache", "RDSNetworkInterface", "ElastiCache")
"""The prefixes that identify a network interface as belonging to a database or cache.

They are matched against the interface's ``RequesterId`` and ``Description``.
"""


def find_reach(finder: Finder, storage: Storage, selector: Selector) -> list[Target]:
    """Return every resource that an FIS experiment template can affect.

    ``selector`` must come from ``Template.reach``. Each result's ``Target.facts`` describes how the template affects
    the resource, using the keys defined in ``template.py``.

    Raises:
        Forbidden, PlatformError: a resource cannot be read.
    """
    (scope,) = selector.scopes
    ((_, text),) = selector.fields
    account, _, region = scope.partition("/")
    try:
        template = Template.read(json.loads(text))
        return _Reach(finder, storage, finder.lists.region_client(account, region), template).all()
    except (KeyError, ValueError) as error:
        raise PlatformError(f"aws: cannot read the FIS template's targets in {scope}: {error}") from error


class _Reach(Value):
    """Finds the resources that an FIS experiment template can affect.

    If a resource cannot be read, this class raises an error. Skipping the resource would be unsafe, because FIS might
    still select it.
    """

    finder: Finder
    storage: Storage
    client: RegionClient
    template: Template

    def all(self) -> list[Target]:
        found: dict[str, Target] = {}

        def add(new: Target, *, stops: bool, chosen_by: Sequence[str] = ()) -> None:
            known = found.get(new.id, new).facts
            # As in db-failover, the database or cache itself stands for its writer; the other members stay up.
            can_go_down = new.kind == "instance" or (bool(chosen_by) and new.kind in ("database", "cache"))
            more = {STAYS_UP: not (stops and can_go_down) and known.get(STAYS_UP, True)}
            more[fis.CHOSEN_BY] = [*known.get(fis.CHOSEN_BY, ()), *chosen_by]
            found[new.id] = replace(new, facts={**known, **new.facts, **more})

        for name, target in self.template.targets.items():
            stops = self.template.stops(name)
            for resource, riders in self._with_riders(target, self._candidates(name, target)):
                about = {**resource.facts, fis.CARRIES: [rider.id for rider in riders]}
                add(replace(resource, facts=about), stops=stops, chosen_by=[name])
                for rider in riders:
                    add(rider, stops=stops)
        # FIS matches tags exactly, so their spelling must not change until the candidates are known.
        return [with_usual_tags(each, needs_colon=self.template.uses_colon) for each in found.values()]

    def _candidates(self, name: str, target: TemplateTarget) -> list[Found]:
        """Return the resources that FIS may select for one entry in the experiment template's ``targets``."""
        listers: Mapping[str, Callable[[TemplateTarget], Iterable[Found]]] = {
            fis.INSTANCE: self._instances,
            fis.SPOT: self._instances,
            fis.VOLUME: self._volumes,
            fis.SUBNET: self._subnets,
            fis.GROUP: self._groups,
            fis.ROLE: self._roles,
            fis.DB_CLUSTER: self._db_clusters,
            fis.DB: self._db_instances,
        }
        listed = listers.get(target.resource_type, self._tagged)(target)
        found = [(each, obj) for each, obj in listed if may_choose(target, each.id, each.labels, obj)]
        if target.resource_type == fis.INSTANCE and STOP in {each.action_id for each in self.template.actions_on(name)}:
            return [(replace(each, facts={**each.facts, **self._lost_in_stop(each, obj)}), obj) for each, obj in found]
        return found

    # Resources that FIS may select

    def _instances(self, target: TemplateTarget) -> list[Found]:
        found = [each for filters in _filters(target, "instance-id") for each in self._read_instances(filters)]
        found = [
            (each, obj) for each, obj in found if target.resource_type != fis.SPOT or facts.lifecycle(obj) == "spot"
        ]
        if target.resource_arns:  # also used during the experiment, which may have terminated them itself
            return [(each, obj) for each, obj in found if facts.state(obj) in EXISTING]
        # FIS selects terminated instances by tag for as long as EC2 lists them, which is about an hour.
        return [(each if facts.state(obj) in EXISTING else _as_terminated(each), obj) for each, obj in found]

    def _volumes(self, target: TemplateTarget) -> Iterator[Found]:
        for filters in _filters(target, "volume-id"):
            for obj in self.client.each("ec2", "DescribeVolumes", "Volumes", Filters=filters, **INCLUDE_MANAGED):
                yield self._of_ec2("volume", obj["VolumeId"], obj.get("Tags")), obj

    def _subnets(self, target: TemplateTarget) -> Iterator[Found]:
        for filters in _filters(target, "subnet-id"):
            for obj in self.client.each("ec2", "DescribeSubnets", "Subnets", Filters=filters):
                yield self._of_ec2("subnet", obj["SubnetId"], obj.get("Tags")), obj

    def _groups(self, target: TemplateTarget) -> Iterator[Found]:
        names = [arn.partition("autoScalingGroupName/")[2] for arn in target.resource_arns]
        wanted = {"AutoScalingGroupNames": names} if names else {"Filters": _tag_filters(target, wild=False)}
        listed = self.client.each("autoscaling", "DescribeAutoScalingGroups", "AutoScalingGroups", **wanted)
        objs = [facts.group(raw) for raw in listed]
        return zip(self.finder.targets(self.client, "asg", objs), objs, strict=True)

    def _roles(self, target: TemplateTarget) -> Iterator[Found]:
        caller = self.client.login.caller().arn
        for arn in target.resource_arns:
            name = arn.rpartition("/")[2]
            unfit = ""
            if f":assumed-role/{name}/".lower() in caller.lower():
                unfit = "the agent's own role"
            elif ":role/aws-service-role/" in arn:
                unfit = "a service-linked role, which the whole account depends on"
            try:
                tags = facts.tags_of(self.client.read("iam", "ListRoleTags", RoleName=name)["Tags"])
            except Gone:
                continue
            yield self._target("role", arn, name, tags, {fis.UNFIT: unfit}), {}

    def _db_clusters(self, target: TemplateTarget) -> Iterator[Found]:
        for obj in self._read_databases("DBCluster", target.resource_arns):
            yield self._database("DBCluster", obj), obj

    def _db_instances(self, target: TemplateTarget) -> Iterator[Found]:
        objs = self._read_databases("DBInstance", target.resource_arns)
        names = sorted({obj["DBClusterIdentifier"] for obj in objs if obj.get("DBClusterIdentifier")})
        clusters = self._read_databases("DBCluster", names if target.resource_arns else ()) if names else ()
        owners = {obj["DBClusterIdentifier"]: self._database("DBCluster", obj) for obj in clusters}
        for obj in objs:
            owner = obj.get("DBClusterIdentifier")
            yield (self._member(owners[owner], obj) if owner else self._database("DBInstance", obj)), obj

    def _tagged(self, target: TemplateTarget) -> Iterator[Found]:
        """Yield resources from the tagging API. It returns no attributes, so the template's filters exclude none."""
        kind, resource_type = fis.TAGGED_TYPES[target.resource_type]
        api = ("resourcegroupstaggingapi", "GetResources")
        key = "ResourceTagMappingList"
        if target.resource_arns:  # this form is not paginated, and omits resources without tags
            asked = parts(target.resource_arns, 100)
            listed = [each for arns in asked for each in self.client.read(*api, ResourceARNList=list(arns))[key]]
        else:
            wanted = [{"Key": name, "Values": [value]} for name, value in target.resource_tags.items()]
            listed = self.client.each(*api, key, ResourceTypeFilters=[resource_type], TagFilters=wanted)
        tags = {each["ResourceARN"]: facts.tags_of(each.get("Tags", [])) for each in listed}
        for arn in target.resource_arns or tags:
            name = arn.split(":", 5)[-1].replace(":", "/", 1).partition("/")[2]
            found = self._target(kind, arn, name, tags.get(arn, {}), {fis.IS_DATABASE: kind == "cache"})
            yield replace(found, group=f"{found.scope}/{CACHE_GROUP}/{name}" if kind == "cache" else ""), {}

    # Resources that run on them

    def _with_riders(self, target: TemplateTarget, found: Sequence[Found]) -> list[tuple[Target, list[Target]]]:
        """Pair each resource with the resources that an FIS action on it would affect indirectly.

        A database cluster is paired with its instances, a volume with the instances that it is attached to, and a
        subnet with the resources in it.
        """
        if target.resource_type == fis.DB_CLUSTER:
            return [(each, self._members(each, obj)) for each, obj in found]
        uses: dict[str, list[Obj]] = {each.name: [] for each, _ in found}
        if target.resource_type == fis.VOLUME:
            uses = {each.name: [{"Attachment": use} for use in obj.get("Attachments", ())] for each, obj in found}
        for names in parts([*uses]) if target.resource_type == fis.SUBNET else ():
            wanted = {"Filters": [{"Name": "subnet-id", "Values": names}], **INCLUDE_MANAGED}
            for obj in self.client.each("ec2", "DescribeNetworkInterfaces", "NetworkInterfaces", **wanted):
                uses[obj["SubnetId"]].append(obj)
        ids = sorted({at(obj, "Attachment.InstanceId") or "" for each in uses.values() for obj in each} - {""})
        read = [each for part in parts(ids) for each in self._read_instances([{"Name": "instance-id", "Values": part}])]
        instances = {each.name: each for each, _ in read}
        return [(each, list(self._riders(uses[each.name], instances))) for each, _ in found]

    def _members(self, cluster: Target, obj: Json) -> list[Target]:
        names = [member["DBInstanceIdentifier"] for member in obj.get("DBClusterMembers", ())]
        return [self._member(cluster, each) for each in self._read_databases("DBInstance", names)] if names else []

    def _riders(self, uses: Iterable[Obj], instances: Mapping[str, Target]) -> Iterator[Target]:
        for obj in uses:
            name = at(obj, "Attachment.InstanceId")
            if name and name not in instances:  # owned by another account, so it cannot opt in
                yield self._of_ec2("instance", name, [])
            elif name and instances[name].facts["state"] in EXISTING:
                yield instances[name]
            elif not name and "NetworkInterfaceId" in obj and obj.get("Status") != "available":
                interface = self._interface(obj)
                yield from [] if interface.labels.get("managedByFIS") == "true" else [interface]

    def _interface(self, obj: Obj) -> Target:
        kind = str(obj.get("InterfaceType", ""))
        is_gateway = kind.replace("_", "").lower() in _GATEWAYS
        about = {
            fis.UNFIT: f"a {kind} that is in a targeted subnet but may carry traffic for other subnets" * is_gateway,
            fis.IS_DATABASE: any(str(obj.get(key)).startswith(_DATABASES) for key in ("RequesterId", "Description")),
        }
        return replace(self._of_ec2("network-interface", obj["NetworkInterfaceId"], obj.get("TagSet")), facts=about)

    def _lost_in_stop(self, instance: Target, obj: Json) -> dict[str, str]:
        """Describe the permanent effect of stopping this instance, such as erasing its instance store.

        Return the description as a ``Target.facts`` entry, or an empty dictionary if there is no such effect.
        """
        if instance.replaced:
            return {fis.LOST_IN_STOP: "which its Auto Scaling group would then terminate"}
        if self.storage.has_instance_store(self.client, str(obj.get("InstanceType"))):
            return {fis.LOST_IN_STOP: "which would erase its instance store"}
        return {fis.LOST_IN_STOP: "which would change its public IP address"} if addresses_of_aws(obj) else {}

    # Requests and targets

    def _read_instances(self, filters: Sequence[Obj]) -> list[Found]:
        listed = self.client.each("ec2", "DescribeInstances", "Reservations", Filters=list(filters), **INCLUDE_MANAGED)
        objs = [facts.instance(raw) for reservation in listed for raw in reservation["Instances"]]
        return list(zip(self.finder.targets(self.client, "instance", objs), objs, strict=True))

    def _read_databases(self, kind: str, names: Sequence[str]) -> list[Any]:
        """Return the RDS clusters or instances with these names or ARNs, or all of them if ``names`` is empty."""
        key = "db-cluster-id" if kind == "DBCluster" else "db-instance-id"
        wanted = {"Filters": [{"Name": key, "Values": list(names)}]} if names else {}
        return self.client.each("rds", f"Describe{kind}s", f"{kind}s", **wanted)

    def _database(self, kind: str, obj: Json) -> Target:
        name = obj[f"{kind}Identifier"]
        tags = facts.tags_of(obj.get("TagList") or [])
        found = self._target("database", obj[f"{kind}Arn"], name, tags, {fis.IS_DATABASE: True, HOSTS: hosts_of(obj)})
        return replace(found, group=f"{found.scope}/{kind}/{name}")

    def _member(self, cluster: Target, obj: Json) -> Target:
        levels = (Level("DBCluster", cluster.id, cluster.labels),)
        member = self._database("DBInstance", obj)
        about = {**member.facts, HOSTS: [*member.facts[HOSTS], *cluster.facts[HOSTS]]}  # any member may be the writer
        return replace(member, group=cluster.group, levels=levels, facts=about)

    def _of_ec2(self, kind: str, name: str, tags: Any) -> Target:
        login = self.client.login
        arn = f"arn:{login.caller().partition}:ec2:{self.client.region}:{login.account}:{kind}/{name}"
        return self._target(kind, arn, name, facts.tags_of(tags or []), {})

    def _target(self, kind: str, arn: str, name: str, tags: Mapping[str, str], about: Json) -> Target:
        return Target(PLATFORM, kind, arn, name, self.client.scope, "", None, tags, facts=about)


def _as_terminated(instance: Target) -> Target:
    """Return a copy of the instance, flagged as terminated.

    The copy's ``group`` is cleared, so that guards no longer count the instance as part of its group.
    """
    return replace(instance, group="", levels=(), facts={**instance.facts, fis.IS_TERMINATED: True})


def _filters(target: TemplateTarget, by_id: str) -> list[list[Obj]]:
    """Build the EC2 API filters that look up the resources for one target in an FIS template.

    Each inner list holds the filters for one request. Resource IDs go in the filter named ``by_id``, because passing
    them as a request parameter would fail the whole request if any ID were unknown.
    """
    ids = [arn.rpartition("/")[2] for arn in target.resource_arns]
    return [[{"Name": by_id, "Values": part}] for part in parts(ids)] or [_tag_filters(target, wild=True)]


def _tag_filters(target: TemplateTarget, *, wild: bool) -> list[Obj]:
    needs = [tag_queries.tag_is(*tag) for tag in target.resource_tags.items()]
    return tag_queries.filters(needs, wild=wild, is_literal=True)
