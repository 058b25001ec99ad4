"""Build an IAM policy from a list of actions, limiting each action to as few resources as possible."""

import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from functools import cache
from itertools import product
from typing import Any

from botocore.exceptions import UnknownRegionError
from botocore.session import Session

from simian_army.core.model import marks
from simian_army.core.plugins.ports.aws import LATENCY_DOCUMENT
from simian_army.core.util.values import Value
from simian_army.platforms.aws.fis.template import ON_EXPERIMENTS
from simian_army.platforms.aws.resources import RESOURCES

type Statement = dict[str, Any]

MAX_SIZE = 6144
"""The maximum size of a managed policy, in characters excluding white space."""

_INSTANCES = ("arn:{partition}:ec2:{region}:{account}:instance/*",)
# Starting an instance is also authorised on its licence and its host resource group, which another account may share.
_LICENSING = (
    "arn:{partition}:license-manager:{region}:*:license-configuration:*",
    "arn:{partition}:resource-groups:{region}:*:group/*",
)
_GROUPS = ("arn:{partition}:autoscaling:{region}:{account}:autoScalingGroup:*:autoScalingGroupName/*",)
_SCHEDULES = ("arn:{partition}:scheduler:{region}:{account}:schedule/default/simian-{fleet}-*",)
_KEYS = ("arn:{partition}:kms:{region}:*:key/*",)  # a volume may have the key of another account
_DOCUMENT = "arn:{partition}:ssm:{region}::document/" + LATENCY_DOCUMENT  # Amazon's documents have no account
_WORKSPACES = ("arn:{partition}:aps:{region}:*:workspace/*",)

ACTS_ON: Mapping[str, tuple[str, ...]] = {
    **dict.fromkeys(("ec2:StopInstances", "ec2:TerminateInstances"), _INSTANCES),
    "ec2:StartInstances": (*_INSTANCES, *_LICENSING),
    **dict.fromkeys(("ec2:CreateTags", "ec2:DeleteTags"), _INSTANCES),
    **dict.fromkeys(("autoscaling:SuspendProcesses", "autoscaling:ResumeProcesses"), _GROUPS),
    **dict.fromkeys(("autoscaling:CreateOrUpdateTags", "autoscaling:DeleteTags"), _GROUPS),
    "autoscaling:TerminateInstanceInAutoScalingGroup": _GROUPS,
    **dict.fromkeys(("scheduler:CreateSchedule", "scheduler:DeleteSchedule"), _SCHEDULES),
    **dict.fromkeys(("kms:DescribeKey", "kms:CreateGrant"), _KEYS),
    **dict.fromkeys(("aps:QueryMetrics", "aps:ListAlertManagerAlerts"), _WORKSPACES),
    "ssm:SendCommand": (*_INSTANCES, _DOCUMENT),
    **{action: arns for resources in RESOURCES.values() for action, arns in resources.acts_on.items()},
}
"""Maps each IAM action to the ARN patterns on which the policy allows it.

Unlisted actions are either reads that require ``Resource: *``, or actions that come from plug-ins.
"""

NEED_NONE = frozenset({"sts:GetCallerIdentity"})
"""Actions that need no IAM permission."""

_TAGGING = ("CreateTags", "DeleteTags", "CreateOrUpdateTags", "AddTags", "RemoveTags", "TagResource", "UntagResource")
_GLOBAL = ("iam:", "sts:")


class Reach(Value):
    """The regions and accounts in which a fleet acts. If ``accounts`` is empty, any account is allowed."""

    fleet: str
    regions: tuple[str, ...]
    accounts: tuple[str, ...] = ()

    def statements(self, actions: Collection[str]) -> list[Statement]:
        """Return statements that allow these actions, grouping those with the same resources and conditions."""
        alike = defaultdict[tuple[tuple[str, ...], str], list[str]](list)
        for action in sorted({*actions} - NEED_NONE):
            alike[ACTS_ON.get(action, ()), repr(self._conditions(action))].append(action)
        return [
            allow(names, self._arns(patterns) or ["*"], self._conditions(names[0]))
            for (patterns, _), names in sorted(alike.items())
        ]

    def roles(self, role: str) -> list[str]:
        """Return the ARN of a role in each account."""
        return sorted({role.format(account=account) for account in self.accounts or ("*",)})

    def own_roles(self, role: str) -> list[str]:
        """Expand a role ARN that contains ``{account}`` into the ARNs to list in an IAM policy.

        Use this when the policy and the role are in the same account. If exactly one account is configured, its ID goes
        in the ARN's account field. Otherwise, that field is ``*``, which keeps the policy short.
        """
        return self.roles(role.replace(":{account}:", f":{self._account}:"))

    @property
    def _account(self) -> str:
        # Repeating each ARN for each account would exceed MAX_SIZE, and a role acts only in its own account anyway.
        return self.accounts[0] if len(self.accounts) == 1 else "*"

    def _arns(self, patterns: Iterable[str]) -> list[str]:
        # Several regions are listed once, in a condition, which is shorter than an ARN for each.
        region = self.regions[0] if len(self.regions) == 1 else "*"
        found = (
            pattern.format(partition=partition, region=region, account=self._account, fleet=self.fleet)
            for pattern, partition in product(patterns, sorted({*map(_partition, self.regions)}))
        )
        return list(dict.fromkeys(found))

    def _conditions(self, action: str) -> Statement:
        conditions: Statement = {}
        if (action not in ACTS_ON or len(self.regions) > 1) and not action.startswith(_GLOBAL):
            conditions["StringEquals"] = {"aws:RequestedRegion": list(self.regions)}
        if action == "kms:CreateGrant":
            conditions["Bool"] = {"kms:GrantIsForAWSResource": "true"}
        if action in ACTS_ON and action.partition(":")[2] in _TAGGING:  # so that the agent cannot add opt-in tags
            keys = [
                marks.LABEL,
                f"{marks.ANNOTATION}.{self.fleet}.*",
                *(ON_EXPERIMENTS if action.startswith("fis:") else ()),
            ]
            conditions |= {"ForAllValues:StringLike": {"aws:TagKeys": keys}, "Null": {"aws:TagKeys": "false"}}
        return conditions


def allow(actions: Iterable[str], resources: Iterable[str], conditions: Statement | None = None) -> Statement:
    """Return an IAM policy statement that allows these actions on these resources."""
    statement = {"Effect": "Allow", "Action": list(actions), "Resource": list(resources)}
    return {**statement, "Condition": conditions} if conditions else statement


def policy(statements: Iterable[Statement]) -> dict[str, Any]:
    """Return an IAM policy document with these statements."""
    return {"Version": "2012-10-17", "Statement": list(statements)}


def size_of(document: Mapping[str, Any]) -> int:
    """Return the number of characters in a policy that count towards IAM's size limit."""
    return len(json.dumps(document, separators=(",", ":")))


@cache  # each new session reads botocore's endpoint data again
def _partition(region: str) -> str:
    try:
        return str(Session().get_partition_for_region(region))
    except UnknownRegionError:
        return "aws"
