"""Check whether an FIS experiment template is safe to run.

Each reason for refusing a template includes a suggested fix. This module also describes the effects that would remain
after the experiment ends.
"""

from collections.abc import Iterator, Sequence
from datetime import timedelta

from simian_army.core.model import marks
from simian_army.core.model.entities import Target
from simian_army.core.model.tag_spellings import spelled_for
from simian_army.core.plugins.ports.aws import AwsPort, AwsRegion
from simian_army.core.util.text import join_first, maybe_quoted, one_line, span
from simian_army.faults.aws.container_hosts import host_refusals, node_refusal
from simian_army.platforms.aws.fis import template as fis
from simian_army.platforms.aws.fis.actions import REBOOT_DB, Action
from simian_army.platforms.aws.fis.template import Template, TemplateTarget

MOST_CANDIDATES = 200
"""The maximum number of resources that an FIS experiment may choose from.

The fault's record (its mark) includes a hash of each resource, and must fit in ten AWS tags.
"""

FAILOVER = "simian-army/chaos.db-failover"

_MAY_BE_NODES = ("instance", "asg", "network-interface")
_RUNNING_FILTER = '{"path": "State.Name", "values": ["running"]}'


def of_template(template: Template, resource: Target) -> Iterator[str]:
    """Yield problems with the FIS experiment template itself. ``resource`` is the same template as a fault's target.

    If there are any, the experiment's blast radius cannot be determined.
    """
    if template.experiment_options.account_targeting != "single-account":
        yield "the safety checks do not support multi-account experiments: create a template in each account"
    if not template.alarms:
        yield "the template has no stop condition: add a CloudWatch alarm"
    if all(action.is_passive for action in template.actions.values()):
        yield "the template has only wait and alarm-check actions: add an action that injects a fault"
    for name, action in template.actions.items():
        yield from (f"{action_name(name, action)} {reason}" for reason in _of_action(action, template))
    for name, target in template.targets.items():
        yield from (f"target {maybe_quoted(name)} {reason}" for reason in _of_target(target, resource))


def _of_action(action: Action, template: Template) -> Iterator[str]:
    if not action.is_passive and not (action.targets and template.targets.keys() >= {*action.targets.values()}):
        yield (
            "has no target, so the safety checks cannot determine which resources it affects: run this template "
            "directly in FIS, or use db-failover to fail over a database or cache"
        )
    if action.action_id == REBOOT_DB and action.parameters.get("forceFailover", "").lower() != "true":
        yield (
            "causes an outage by rebooting the database without a failover: set forceFailover to true, or use "
            "aws:rds:failover-db-cluster"
        )
    seconds = action.stress_seconds
    if action.is_stress and (seconds is None or seconds > action.length.total_seconds()):
        yield "could keep running after the experiment ends: set DurationSeconds to less than the action's duration"


def _of_target(target: TemplateTarget, template: Target) -> Iterator[str]:
    account, _, region = template.scope.partition("/")
    if target.resource_type not in fis.RESOURCE_TYPES:
        yield (
            f"has the unsupported resource type {one_line(target.resource_type, 128)}, so its opt-in status cannot be "
            "checked: remove the target"
        )
    elif target.resource_type == fis.ROLE and not target.resource_arns:
        yield "selects IAM roles by tag, so their opt-in status cannot be checked: list the roles in resourceArns"
    elif not target.is_bounded:
        opt_in = spelled_for(template, fis.OPT_IN_TAGS[0])
        how = f"add {opt_in}=enabled to its resourceTags, or list the resources in resourceArns"
        yield f"could select resources that have not opted in: {how}"
    for arn in target.resource_arns:
        if arn.split(":")[3:5] not in ([region, account], ["", account]):
            yield f"lists {one_line(arn, 200)}, which is not in account {account}, region {region}: remove the ARN"


def of_length(template: Template, hold: timedelta) -> Iterator[str]:
    """Yield an error message if the experiment would take longer than ``hold``, the duration of the fault.

    If the agent crashed, such an experiment would keep running past the fault's deadline.
    """
    if template.length > hold:
        lengths = f"the template's actions take {span(template.length)}, but `hold` is {span(hold)}"
        yield f"{lengths}: set `hold` to the actions' duration plus one minute, or shorten the actions"


def of_resources(template: Template, others: Sequence[Target]) -> Iterator[str]:
    """Yield reasons to refuse the template because of the resources that it could affect (``others``).

    These are problems that the guards do not look for, such as an ARN that does not exist.
    """
    for name, target in template.targets.items():
        found = {other.id for other in candidates(others, name)}
        about = f"target {maybe_quoted(name)}"
        for arn in sorted({*target.resource_arns} - found):
            yield f"{about} lists {one_line(arn, 200)}, but no such {target.resource_type} exists: remove the ARN"
        if dead := [other.name for other in candidates(others, name) if other.facts.get(fis.IS_TERMINATED)]:
            yield f"{about} matches terminated instances ({join_first(dead, 3)}): add the filter {_RUNNING_FILTER}"
        if target.resource_type == fis.DB and (members := [db.name for db in candidates(others, name) if db.levels]):
            yield (
                f"{about} matches members of a DB cluster ({join_first(members, 3)}): target the cluster with the "
                "aws:rds:failover-db-cluster action instead"
            )
        if not (target.resource_arns or target.most_chosen(len(found)) or (template.may_skip and others)):
            mode = one_line(target.selection_mode, 64)
            yield (
                f"{about} selects no resources ({len(found)} matched, and the selection mode is {mode}): "
                "check its tags, filters and selection mode"
            )
    if (count := len(candidates(others))) > MOST_CANDIDATES:
        yield f"the template matches {count} resources, but the limit is {MOST_CANDIDATES}: use stricter filters"
    for other in others:
        yield from (f"the experiment could affect {other}, {reason}" for reason in _of_resource(other) if reason)


def _of_resource(other: Target) -> Iterator[str]:
    if unfit := other.facts.get(fis.UNFIT):
        yield f"{unfit}: change the template's targets"
    if other.kind in _MAY_BE_NODES:
        yield node_refusal({"Tags": other.labels})
    if marks.LABEL in other.labels:
        yield "which already has an active fault: wait until that fault ends"
    # A failover affects the whole cluster, whichever member is targeted, so the cluster must opt in.
    owner = other.levels[0] if other.levels else None
    values = [(owner.labels or {} if owner else other.labels).get(FAILOVER), other.labels.get(FAILOVER, "enabled")]
    if other.facts.get(fis.IS_DATABASE) and values != ["enabled", "enabled"]:
        tags = f"{spelled_for(other, FAILOVER)}=enabled and {spelled_for(other, fis.OPT_IN_TAGS[1])}=enabled"
        yield f"which has not opted in to failovers: the owner must tag {'its cluster' if owner else 'it'} with {tags}"


def of_hosts(port: AwsPort, others: Sequence[Target]) -> Iterator[str]:
    """Yield a reason for each untagged node or ECS host that the experiment could affect, even through its subnet."""
    instances = [other for other in others if other.kind == "instance" and not node_refusal({"Tags": other.labels})]
    for name, reason in host_refusals(port, instances).items():
        yield f"the experiment could affect instance {name}, {reason}"


def of_account(template: Template, region: AwsRegion) -> Iterator[str]:
    """Yield problems in the AWS account that would prevent FIS from starting or stopping the experiment.

    The FIS safety lever must be disengaged, and each stop condition alarm must exist and be in the OK state.
    """
    lever = region.read("fis", "GetSafetyLever", id="default").get("safetyLever", {}).get("state", {})
    if lever.get("status") != "disengaged":
        state = f"{lever.get('status', 'unknown')} ({one_line(lever.get('reason') or 'no reason given', 200)})"
        yield f"the FIS safety lever is {state}: wait until it is disengaged"
    names = [arn.partition(":alarm:")[2] or arn for arn in template.alarms]
    answer = region.read("cloudwatch", "DescribeAlarms", AlarmNames=names, AlarmTypes=["MetricAlarm", "CompositeAlarm"])
    alarms = [*answer.get("MetricAlarms", ()), *answer.get("CompositeAlarms", ())]
    states = {alarm.get("AlarmArn"): alarm.get("StateValue") for alarm in alarms}
    for arn, name in zip(template.alarms, names, strict=True):
        if arn not in states:
            yield (
                f"the alarm {maybe_quoted(name)}, used as a stop condition, does not exist in this region: use "
                "another alarm"
            )
        elif states[arn] != "OK":  # FIS would fail the experiment before its first action
            hint = "" if states[arn] == "ALARM" else ", or set the alarm's TreatMissingData to notBreaching"
            yield f"the stop condition alarm {maybe_quoted(name)} is in state {states[arn]}: wait until it is OK{hint}"


def of_skipped_actions(template: Template, others: Sequence[Target]) -> Iterator[str]:
    """Yield a warning for each action that FIS will skip because its target matches no resources."""
    empty = {name for name, target in template.targets.items() if not target.most_chosen(len(candidates(others, name)))}
    for name, action in template.actions.items():
        if empty.intersection(action.targets.values()):
            yield f"{action_name(name, action)} matches no resources: FIS will skip it, making the run inconclusive"


def remains(template: Template, others: Sequence[Target]) -> Iterator[str]:
    """Yield a description of each effect that would remain after the experiment ends, such as lost data."""
    for name, action in template.actions.items():
        if action.effect.remains:
            yield f"{action_name(name, action)} {action.effect.remains}"
    for other in others:
        if lost := other.facts.get(fis.LOST_IN_STOP):
            yield f"the experiment may stop {other}, {lost}"


def candidates(others: Sequence[Target], name: str | None = None) -> list[Target]:
    """Filter the resources in the fault's blast radius (``others``) down to those that FIS could select as targets.

    If ``name`` is given, consider only that entry in the experiment template's ``targets``.
    """
    by = ((other, other.facts.get(fis.CHOSEN_BY, ())) for other in others)
    return [other for other, names in by if (names if name is None else name in names)]


def action_name(name: str, action: Action) -> str:
    """Format an action for messages, such as ``action reboot (aws:ec2:reboot-instances)``."""
    return f"action {maybe_quoted(name)} ({one_line(action.action_id, 128)})"
