"""Refuse a fault whose Auto Scaling group is being released, or could not replace an instance."""

import re
from collections.abc import Iterator, Sequence

from simian_army.core.model.entities import Fault, Json, Target
from simian_army.core.model.kubernetes.fields import items_at
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.text import maybe_quoted
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.denials import lacks_permission
from simian_army.platforms.aws.refreshes import read_refreshes
from simian_army.platforms.aws.request_size import GROUPS_PER_REQUEST, parts
from simian_army.platforms.aws.resources.load_balancers import LoadBalancers, scaling_groups_behind

_METADATA_KEY = re.compile(r"[0-9a-zA-Z\-_+=,.@:]+")
"""The tag keys that AWS accepts on an instance that exposes its tags in its metadata."""


def read_groups(port: AwsPort, fault: Fault, instances: Sequence[Target]) -> Iterator[Json]:
    """Yield the Auto Scaling groups of these instances, which are in the fault's account and region.

    Raises:
        Forbidden, PlatformError: a group cannot be read.
    """
    return describe_groups(port, fault, _group_names(instances))


def describe_groups(port: AwsPort, fault: Fault, names: Sequence[str]) -> Iterator[Json]:
    """Like ``read_groups``, but for the groups with these names."""
    for batch in parts(names, GROUPS_PER_REQUEST):
        yield from port.region(fault.target).each(
            "autoscaling", "DescribeAutoScalingGroups", "AutoScalingGroups", AutoScalingGroupNames=batch
        )


def expect_no_refresh(port: AwsPort, fault: Fault) -> None:
    """Check that no group that the fault affects has an instance refresh, as far as the policy allows reading it.

    All members are in service during a refresh's warm-ups, checkpoints and bake time, so its health does not show one.

    Raises:
        Refused: a refresh or its rollback is in progress.
        PlatformError: the request failed for a reason other than a missing permission.
    """
    region = port.region(fault.target)
    names = _group_names([fault.target, *fault.others])
    if fault.target.kind == LoadBalancers.kind:
        names += scaling_groups_behind(region, fault.target.name)
    for name in names:
        try:
            refreshes = read_refreshes(region, name)
        except PlatformError as error:
            if lacks_permission(error):  # older policies lack it, which `simian check` and the result report
                continue
            raise
        for refresh in refreshes:
            if not refresh.is_finished:
                raise Refused(
                    f"the group {maybe_quoted(name)} is being released: instance refresh {refresh.id} is "
                    f"{refresh.status}; wait until it has finished"
                )


def expect_in_service(group: Json, instances: Sequence[Target]) -> None:
    """Raise ``Refused`` unless those of the instances that belong to this group are ``InService``."""
    states = facts.lifecycle_states(group)
    for instance in _members(group, instances):
        state = states.get(instance.name, "in the warm pool, or has left")  # a group does not list its warm pool
        if state != facts.IN_SERVICE:
            raise Refused(
                f"{instance} is not in service in its group {maybe_quoted(group['AutoScalingGroupName'])} "
                f"(it is {state}); choose an instance that is {facts.IN_SERVICE}"
            )


def expect_replacement(port: AwsPort, group: Json, instances: Sequence[Target]) -> None:
    """Check that the group could launch and register a replacement for those of the instances that belong to it.

    Raises:
        Refused: a replacement would be rejected, or would get no requests.
        Forbidden, PlatformError: the instances cannot be read.
    """
    members = _members(group, instances)
    if not members:
        return

    name = maybe_quoted(group["AutoScalingGroupName"])
    has_balancer = group.get("TargetGroupARNs") or facts.unchecked_traffic_sources(group)
    if has_balancer and "AddToLoadBalancer" in facts.suspended(group):
        raise Refused(
            f"the group {name} would never register a replacement with its load balancer, because its "
            "AddToLoadBalancer process is suspended; resume that process"
        )

    propagated = [tag["Key"] for tag in items_at(group, "Tags") if tag.get("PropagateAtLaunch")]
    rejected = sorted(key for key in propagated if not _METADATA_KEY.fullmatch(key))
    if rejected and any(map(facts.exposes_tags, port.get_all(members).values())):
        raise Refused(
            f"the group {name} could not launch a replacement: it propagates the tag {maybe_quoted(rejected[0])}, and "
            "AWS rejects that key on instances that expose their tags in their metadata; set PropagateAtLaunch to "
            "false, or rename the tag (`simian-army:` can replace `simian-army/`)"
        )


def _members(group: Json, instances: Sequence[Target]) -> list[Target]:
    return [instance for instance in instances if instance.labels.get(facts.MEMBER) == group["AutoScalingGroupName"]]


def _group_names(targets: Sequence[Target]) -> list[str]:
    names = {target.name if target.kind == "asg" else target.labels.get(facts.MEMBER, "") for target in targets}
    return sorted(names - {""})
