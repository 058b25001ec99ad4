"""Find the AWS targets that match a selector: instances, Auto Scaling groups and other resources."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from simian_army.core.model.entities import Level, Selector, Target
from simian_army.core.model.kubernetes.workload_facts import TODAY
from simian_army.core.model.tag_spellings import with_usual_tags
from simian_army.core.model.targets import PLACES, places_of
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.patterns import Scopes, matches_patterns
from simian_army.core.util.values import Value, replace
from simian_army.platforms.aws import facts, tag_queries
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.facts import Obj
from simian_army.platforms.aws.groups import (
    ASG,
    BALANCER_ZONES,
    Group,
    group_in_fields,
    group_of,
    instance_arn,
    zones_by_target_group,
)
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.resources import RESOURCES
from simian_army.platforms.aws.tag_queries import TagRequirement

PLATFORM = "aws"
KINDS = ("asg", "instance", *RESOURCES)

AGE = "ageDays"
"""The key in ``Target.facts`` for an instance's age in days."""

EXISTING = ("pending", "running", "stopping", "stopped")
"""The states of an instance that exists and is not being terminated."""


class Finder(Value):
    """Finds targets in all accounts and regions."""

    lists: AwsLists

    def find(self, selector: Selector) -> list[Target]:
        """Return all targets that match the selector.

        Normally only running instances match. If the selector names a group, the group's pending and stopped instances
        match too, and ``Target.facts`` is filled in completely.

        Raises:
            PlatformError: the selector's kind, field or query is not supported, or a listing failed.
        """
        if selector.kind not in KINDS:
            raise PlatformError(f"aws: unknown target kind {selector.kind!r}; valid kinds: {', '.join(KINDS)}")
        group = group_in_fields(selector.fields)
        needs = tag_queries.parse(selector.labels)
        if group and selector.kind != "instance":
            raise PlatformError(f"aws: the `group` field is supported only for instances, not for {selector.kind}")
        if group:
            account, _, region = group.scope.partition("/")
            needs = (*needs, *group.needs(self.lists.settings.group_tag))
            region_clients = [self.lists.region_client(account, region)]
        else:
            region_clients = self.lists.region_clients()
        scopes = Scopes((selector.scopes,))
        search = {"instance": self._instances, "asg": self._groups}.get(selector.kind, _resources)

        def find_in(region_client: RegionClient) -> list[Target]:
            found = list(map(with_usual_tags, search(region_client, selector, needs)))
            if TODAY not in selector.facts:
                return found
            today = region_client.login.clock.now().date().isoformat()
            return [replace(target, facts={**target.facts, TODAY: today}) for target in found]

        return self.lists.each(
            find_in,
            [region_client for region_client in region_clients if region_client.scope in scopes],
        )

    def targets(self, region_client: RegionClient, kind: str, objs: Sequence[Obj]) -> list[Target]:
        """Convert AWS's descriptions of resources in one region to targets, with ``Target.facts`` fully filled in."""
        if kind in RESOURCES:
            return [RESOURCES[kind].target(region_client, obj) for obj in objs]
        if kind == "asg":
            return [_group(region_client, obj) for obj in objs]
        levels = self.lists.levels(region_client, [obj["Tags"].get(facts.MEMBER, "") for obj in objs])
        return [self._instance(region_client, obj, levels) for obj in objs]

    def _instances(
        self, region_client: RegionClient, selector: Selector, needs: Sequence[TagRequirement]
    ) -> list[Target]:
        states = EXISTING if selector.fields else ("running",)
        wanted = [{"Name": "instance-state-name", "Values": list(states)}, *tag_queries.filters(needs, wild=True)]
        found = self.lists.instances(region_client, wanted)
        matching = [obj for obj in found if facts.state(obj) in states and _matches(selector, needs, obj, "InstanceId")]
        pairs = [
            (target, obj)
            for target, obj in zip(self.targets(region_client, "instance", matching), matching, strict=True)
            if _is_in_place(selector, target)
        ]
        if selector.fields:
            return [target for target, _ in pairs]
        now = region_client.login.clock.now()
        return [
            replace(target, facts={**_selected_facts(selector, target, obj, named=True), **_age(selector, target, now)})
            for target, obj in pairs
        ]

    def _groups(self, region_client: RegionClient, selector: Selector, needs: Sequence[TagRequirement]) -> list[Target]:
        found = self.lists.groups(region_client, Filters=tag_queries.filters(needs, wild=False))
        matching = [obj for obj in found if _matches(selector, needs, obj, "AutoScalingGroupName")]
        pairs = [
            (target, obj)
            for target, obj in zip(self.targets(region_client, "asg", matching), matching, strict=True)
            if _is_in_place(selector, target)
        ]
        found_facts = [_selected_facts(selector, target, obj) for target, obj in pairs]
        if BALANCER_ZONES in selector.facts:
            zones = zones_by_target_group(region_client) if any(obj.get("TargetGroupARNs") for _, obj in pairs) else {}
            for (_, obj), about in zip(pairs, found_facts, strict=True):
                about[BALANCER_ZONES] = _zones_of(obj, zones)
        return [replace(target, facts=about) for (target, _), about in zip(pairs, found_facts, strict=True)]

    def _instance(self, region_client: RegionClient, obj: Obj, levels: Mapping[str, tuple[Level, ...]]) -> Target:
        name = obj["InstanceId"]
        tagged = obj["Tags"]
        group = group_of(region_client.scope, tagged, self.lists.settings.group_tag)
        return Target(
            platform=PLATFORM,
            kind="instance",
            id=instance_arn(region_client.login.caller().partition, region_client.scope, name),
            name=name,
            scope=region_client.scope,
            group=group,
            created=facts.born(obj["LaunchTime"]),
            labels=tagged,
            levels=levels[tagged.get(facts.MEMBER, "")],
            facts={**facts.facts_of("instance", obj, group), PLACES: facts.places(obj, region_client.region)},
            replaced=bool(tagged.get(facts.MEMBER)),
        )


def _age(selector: Selector, target: Target, now: datetime) -> dict[str, int]:
    """Return the target's age as ``{"ageDays": days}`` if the selector requests it, or else an empty dictionary."""
    return {AGE: (now - target.created).days} if AGE in selector.facts and target.created else {}


def _resources(region_client: RegionClient, selector: Selector, needs: Sequence[TagRequirement]) -> list[Target]:
    resources = RESOURCES[selector.kind]
    try:
        found = list(map(with_usual_tags, resources.find(region_client, selector)))
    except (KeyError, ValueError) as error:
        raise PlatformError(f"aws: cannot list {selector.kind} targets in {region_client.scope}: {error}") from error
    return [
        target
        for target in found
        if ((tags := resources.tags_to_select(target)) is None or tag_queries.holds(needs, tags))
        and matches_patterns(target.name, selector.names)
        and _is_in_place(selector, target)
    ]


def _zones_of(group: Obj, zones: Mapping[str, frozenset[str]] | None) -> list[str] | None:
    """Return the availability zones of an Auto Scaling group's load balancers, or None if unknown."""
    if zones is None:
        return None
    return sorted({zone for arn in group.get("TargetGroupARNs") or () for zone in zones.get(str(arn), ())})


def _group(region_client: RegionClient, obj: Obj) -> Target:
    name = obj["AutoScalingGroupName"]
    group = str(Group(region_client.scope, ASG, name))
    return Target(
        platform=PLATFORM,
        kind="asg",
        id=obj["AutoScalingGroupARN"],
        name=name,
        scope=region_client.scope,
        group=group,
        created=facts.born(obj["CreatedTime"]),
        labels=obj["Tags"],
        facts={**facts.facts_of("asg", obj, group), PLACES: facts.places(obj, region_client.region)},
    )


def _matches(selector: Selector, needs: Sequence[TagRequirement], obj: Obj, name_field: str) -> bool:
    """Return whether an AWS resource meets the tag requirements in ``needs`` and matches the selector's name patterns.

    ``name_field`` is the field that identifies the resource, such as ``InstanceId``. An instance's Name tag is matched
    as well as its ID.
    """
    if not tag_queries.holds(needs, obj["Tags"]):
        return False
    own_names = [
        text for text in (obj[name_field], obj["Tags"].get("Name") if name_field == "InstanceId" else "") if text
    ]
    excluded = tuple(pattern for pattern in selector.names if pattern.startswith("!"))
    included = tuple(pattern for pattern in selector.names if not pattern.startswith("!"))
    # an instance has an id and may have a Name tag: either may include it, and either may exclude it
    return all(matches_patterns(name, excluded) for name in own_names) and any(
        matches_patterns(name, included) for name in own_names
    )


def _is_in_place(selector: Selector, target: Target) -> bool:
    """Return whether all of a target's zones match the selector. A target with an unknown zone does not match."""
    places = places_of(target.facts)
    return all(
        bool(places.get(kind)) and all(matches_patterns(place, patterns) for place in places.get(kind, ()))
        for kind, patterns in selector.placement
    )


def _selected_facts(selector: Selector, target: Target, obj: Obj, *, named: bool = False) -> dict[str, Any]:
    name = {"Name": target.facts["Name"]} if named and target.facts["Name"] else {}
    return {**name, **facts.some_facts(target.facts, obj, selector.facts)}
