"""Derive the IAM policies that a configuration needs, for `simian iam`."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from simian_army.actions.rbac import listed_by
from simian_army.config.plugin_checks import fault_names
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.errors import UsageError
from simian_army.platforms.aws.balancer_routes import METRIC_READS
from simian_army.platforms.aws.checks import SCHEDULING, reads_for
from simian_army.platforms.aws.policy import Reach, Statement, allow

if TYPE_CHECKING:
    from simian_army.config import platforms as sections
    from simian_army.config.probes import ProbeSection
    from simian_army.config.schema import Settings

AWS = "aws"
AGENT = "agent"
ROLE = "role"
SCHEDULER = "scheduler-role"

_SIGNED = {"prometheus": "aps:QueryMetrics", "alertmanager": "aps:ListAlertManagerAlerts"}
_START = "ec2:StartInstances"
_PASS_ROLE = "iam:PassRole"  # noqa: S105 - an action, not a password


def statements_by_identity(settings: Settings, faults: Sequence[str] = ()) -> Mapping[str, list[Statement]]:
    """Return the required IAM policy statements, grouped by who needs them: the agent or a configured role.

    ``faults`` names extra faults to grant permissions for, such as those that only game days use.

    Raises:
        UsageError: one of ``faults`` is not an AWS fault, or AWS is not configured. Permissions for SigV4-signed probes
            alone need no AWS configuration.
        PluginError: a fault is not installed.
    """
    probes = [*settings.probes().values(), *settings.comparisons.values()]
    signed = sorted({(probe.sigv4, _SIGNED[probe.kind]) for probe in probes if probe.sigv4})
    own = [each for region, action in signed for each in Reach(settings.fleet, (region,)).statements([action])]
    section = settings.platforms.aws
    if section is None or section.embedded:
        if section and (faults or not own):
            raise UsageError("the embedded AWS needs no IAM policy: remove `platforms.aws.embedded` to print one")
        if faults or not own:
            raise UsageError("AWS is not configured: add `platforms.aws` with a list of regions")
        return {AGENT: own}
    reach = Reach(settings.fleet, section.regions, section.accounts)
    actions = {*_of_faults(settings, faults), *reads_for(listed_by(settings, AWS)), *map(_of_probe, probes)} - {""}
    if any(probe.kind == "cloudwatch_metric" for probe in probes):
        actions.add("cloudwatch:ListMetrics")  # for `simian check`
    if section.load_balancer_metrics:
        actions.update(METRIC_READS)
    acting, more = _with_schedules(section, reach, actions)
    if section.role:
        return {ROLE: acting, AGENT: [allow(["sts:AssumeRole"], reach.roles(section.role)), *own], **more}
    return {AGENT: [*acting, *own], **more}


def _with_schedules(
    section: sections.Aws, reach: Reach, actions: set[str]
) -> tuple[list[Statement], dict[str, list[Statement]]]:
    """Return the IAM statements for the agent and for the EventBridge Scheduler role, as a pair.

    The statements allow the agent to perform ``actions``, and the Scheduler to restart any instances that the agent
    leaves stopped. If the Scheduler is not used, the second item is empty.
    """
    if not section.scheduler_role or _PASS_ROLE not in actions:
        return reach.statements({action for action in actions if not action.startswith(SCHEDULING)}), {}
    only_to = {"StringEquals": {"iam:PassedToService": "scheduler.amazonaws.com"}}
    passing = allow([_PASS_ROLE], reach.own_roles(section.scheduler_role), only_to)
    starting = reach.statements({_START, *actions & {"kms:CreateGrant"}})
    return [*reach.statements(actions - {_PASS_ROLE}), passing], {SCHEDULER: starting}


def _of_faults(settings: Settings, more: Sequence[str]) -> Iterator[str]:
    for name in more:
        if (platform := pick("fault", name).options.platform) != AWS:
            raise UsageError(f"--fault {name}: this fault runs on {platform}, so it needs no AWS permissions")
    needed = [permission for name in more for permission in pick("fault", name).options.permissions]
    for monkey in settings.monkeys:
        for options in (pick("fault", name).options for name in fault_names(monkey) if monkey.on == AWS):
            needed += options.permissions_on(monkey.select.kinds or options.usual_target_kinds)
    for (action,) in needed:
        yield action
        yield from ["ec2:DescribeTags"] if action == _START else []  # a faster way to find marked instances
    if any('"customer-key"' in json.dumps(monkey.with_, default=str) for monkey in settings.monkeys):
        yield "kms:CreateGrant"


def _of_probe(probe: ProbeSection) -> str:
    if probe.kind == "cloudwatch" and not hasattr(probe, "metrics"):
        return "cloudwatch:DescribeAlarms"
    return "cloudwatch:GetMetricData" if probe.kind.startswith("cloudwatch") else ""
