"""Check the agent's permissions in each account and region without changing anything."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from simian_army.core.evidence.cloud_problems import READ_ACTIVITIES
from simian_army.core.fault_options import FaultOptions
from simian_army.core.model import marks
from simian_army.core.model.entities import ASKED, GRANTED, NOTE, Evidence, Selector, Target
from simian_army.core.model.kubernetes.workload_facts import TODAY
from simian_army.core.plugins.ports.aws import PERIOD
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.errors import Gone, SimianError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value, replace
from simian_army.platforms.aws.balancer_routes import METRIC_READS
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.cloudwatch import LOOK_BACK
from simian_army.platforms.aws.denials import lacks_permission
from simian_army.platforms.aws.ecs_hosts import HOST_READS, MANAGED_TAG
from simian_army.platforms.aws.finder import PLATFORM, Finder
from simian_army.platforms.aws.fis import template as fis
from simian_army.platforms.aws.groups import BALANCER_ZONES
from simian_army.platforms.aws.refreshes import READ_REFRESHES
from simian_army.platforms.aws.request import DryRunSucceeded, operation_of
from simian_army.platforms.aws.resources import RESOURCES
from simian_army.platforms.aws.target_health import READ_HEALTH

type Params = Callable[[str], dict[str, Any]]
"""A function that returns a request's parameters, given an instance ID."""

READ_PERMISSIONS = ("ec2:DescribeInstances", "autoscaling:DescribeAutoScalingGroups")
"""The permissions that every fault needs."""


def _instance_ids(name: str) -> dict[str, Any]:
    return {"InstanceIds": [name]}


def _tag_params(name: str) -> dict[str, Any]:
    return {"Resources": [name], "Tags": [{"Key": marks.LABEL, "Value": "dry-run"}]}


DRY: dict[str, Params] = {
    "ec2:StopInstances": _instance_ids,
    "ec2:StartInstances": _instance_ids,
    "ec2:TerminateInstances": _instance_ids,
    "ec2:CreateTags": _tag_params,
    "ec2:DeleteTags": _tag_params,
}
"""The request parameters for each write action that can be tested with DryRun. Auto Scaling does not support DryRun."""

NEED_INSTANCE: dict[str, Params] = {
    "ec2:DescribeInstanceAttribute": lambda name: {"InstanceId": name, "Attribute": "disableApiTermination"},
    "ec2:DescribeInstanceTypes": lambda _: {"Filters": [{"Name": "instance-type", "Values": ["t3.micro"]}]},
    "ec2:DescribeVolumes": lambda name: {"Filters": [{"Name": "attachment.instance-id", "Values": [name]}]},
}
"""The IAM read actions that can be tested only if an instance exists.

Each maps to a function that builds the test request's parameters from the instance ID.
"""

ABSENT: Mapping[str, Mapping[str, Any]] = {
    "scheduler:DeleteSchedule": {"Name": "{name}"},
    **{action: params for resources in RESOURCES.values() for action, params in resources.trial_changes.items()},
}
"""The IAM write actions that are tested by calling them on a nonexistent resource, with the parameters for each call.

The made-up resource name is covered by the generated IAM policy, so a "not found" error shows that the action is
allowed.
"""

FAULT_READS = {
    "ssm:DescribeInstanceInformation": {"MaxResults": 5},
    "ssm:ListCommandInvocations": {"MaxResults": 1},
    READ_ACTIVITIES: {"MaxRecords": 1},
    READ_REFRESHES: {"AutoScalingGroupName": "{name}", "MaxRecords": 1},
    READ_HEALTH: RESOURCES["load-balancer"].trial_reads[READ_HEALTH],
    **RESOURCES["cache"].trial_reads,  # `fis` reads caches without selecting them
    **{action: params for each in RESOURCES.values() for action, params in each.fault_reads.items()},
}
"""The read-only IAM actions that faults need in addition to those used to find targets.

Each maps to the parameters of a cheap request that tests the permission.
"""

_WITHOUT = {
    READ_HEALTH: "an instance counts as recovered even if it fails its load balancer's health check",
    READ_ACTIVITIES: "a result cannot say why an instance was not replaced",
    READ_REFRESHES: "a fault is not denied during an instance refresh",
}
"""The consequence of lacking each optional read permission."""

_REGULAR_ZONES = (None, "availability-zone")  # Local Zones and Wavelength Zones cannot be shifted

SCHEDULING = ("scheduler:", "iam:PassRole")
"""Prefixes of the IAM actions that are needed only if EventBridge Scheduler is set up to restart stopped instances."""


class Checks(Value):
    """Tests the agent's IAM permissions in every configured account and region."""

    finder: Finder

    def run(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector]) -> Iterator[Evidence]:
        """Yield a result for each tested permission, plus one result per region listing the untestable permissions."""
        lists = self.finder.lists
        region_clients = list[RegionClient]()
        for login in lists.logins:
            try:
                caller = login.caller(fresh=True)
            except SimianError as error:
                yield Evidence(holds=False, detail=str(error))
                continue
            yield Evidence(holds=True, detail=f"account {caller.account}: authenticated as {caller.arn}")
            region_clients += [RegionClient(login, region) for region in lists.settings.regions]
        for region_client in region_clients:
            yield from _check_reads(region_client, selectors)
            yield from _check_metrics(region_client) if lists.settings.load_balancer_metrics else ()
        faults = [FaultOptions.of(kind) for kind in kinds if kind.platform == PLATFORM]
        selected = {selector.kind for selector in selectors if TODAY not in selector.facts}  # skip conformity rules
        actions = set[str]()
        required = set[str]()
        for fault in faults:
            needed = {action for (action,) in fault.permissions_on(selected or fault.target_kinds)}
            actions |= needed
            optional = {action for (action,) in fault.optional_permissions}
            required |= needed.difference(optional, fis.DATABASE_READS if fault.target_kind == fis.KIND else ())
        wanted = sorted(
            action for action in actions - {"sts:GetCallerIdentity", *reads_for(selectors)} if self._used(action)
        )
        examples = self._example_instances(region_clients, selectors)
        for region_client in region_clients if wanted else ():
            yield from _check_changes(region_client, wanted, required, examples.get(region_client.scope, ""))

    def _used(self, action: str) -> bool:
        """Return whether the configuration needs an IAM action.

        Scheduling actions are needed only if a scheduler role is configured, and ECS hosts are listed only if faults on
        them are denied.
        """
        settings = self.finder.lists.settings
        if action in HOST_READS:
            return not settings.allow_ecs_hosts
        return bool(settings.scheduler_role) or not action.startswith(SCHEDULING)

    def _example_instances(
        self, region_clients: Sequence[RegionClient], selectors: Sequence[Selector]
    ) -> dict[str, str]:
        """Return one potential target instance per region, to use for dry runs."""
        selected = [selector for selector in selectors if selector.kind == "instance"] or [Selector("instance")]
        found = self.finder.lists.each(lambda region_client: self._first(region_client, selected), region_clients)
        return {target.scope: target.name for target in found}

    def _first(self, region_client: RegionClient, selectors: Sequence[Selector]) -> list[Target]:
        for selector in selectors:
            if region_client.scope not in Scopes((selector.scopes,)):
                continue
            try:
                # Search each region separately, so that an unreadable one does not hide the others.
                found = self.finder.find(replace(selector, scopes=(region_client.scope,)))
            except SimianError:
                continue  # reported by the reads above
            if found:
                return found[:1]
        return []


def reads_for(selectors: Sequence[Selector]) -> Mapping[str, Mapping[str, Any]]:
    """Return the IAM read actions that are needed to find these selectors' targets and any leftover faults.

    Each action is mapped to the parameters of a cheap API request that checks whether the action is allowed.
    """
    reads: dict[str, Mapping[str, Any]] = dict(
        zip(READ_PERMISSIONS, ({"MaxResults": 5}, {"MaxRecords": 1}), strict=True)
    )
    for kind in sorted({selector.kind for selector in selectors} & {*RESOURCES}):
        reads |= RESOURCES[kind].trial_reads
    if any(BALANCER_ZONES in selector.facts for selector in selectors):
        reads |= {f"elasticloadbalancing:Describe{what}": {"PageSize": 1} for what in ("LoadBalancers", "TargetGroups")}
    return reads


def _filled(region_client: RegionClient, params: Any) -> Any:
    """Fill in the placeholders in ``params``: the client's partition, account and region, and a dummy resource name."""
    if isinstance(params, Mapping):
        return {key: _filled(region_client, value) for key, value in params.items()}
    if isinstance(params, list):
        return [_filled(region_client, value) for value in params]
    login = region_client.login
    place = {"partition": login.caller().partition, "region": region_client.region, "account": login.account}
    return params.format(name=f"simian-{login.settings.fleet}-check", **place) if isinstance(params, str) else params


def _check_reads(region_client: RegionClient, selectors: Sequence[Selector]) -> Iterator[Evidence]:
    for action, params in reads_for(selectors).items():
        yield _try_read(region_client, action, _filled(region_client, params))


def _check_metrics(region_client: RegionClient) -> Iterator[Evidence]:
    now = region_client.login.clock.now()
    stat = {
        "Metric": {"Namespace": "AWS/ApplicationELB", "MetricName": "RequestCount"},
        "Period": PERIOD,
        "Stat": "Sum",
    }
    query = {"MetricDataQueries": [{"Id": "check", "MetricStat": stat}], "StartTime": now - LOOK_BACK, "EndTime": now}
    requests: list[dict[str, Any]] = [{"PageSize": 1}, query]
    for action, params in zip(METRIC_READS, requests, strict=True):
        yield _try_read(region_client, action, params, "real requests are not measured")


def _check_changes(
    region_client: RegionClient, actions: Sequence[str], required: set[str], name: str
) -> Iterator[Evidence]:
    possible = {*ABSENT, *FAULT_READS, *HOST_READS, *((*DRY, *NEED_INSTANCE) if name else ())}
    tried = [action for action in actions if action in possible]
    for action in tried:
        result = _try(region_client, action, name, "" if action in required else _WITHOUT.get(action, ""))
        if not result.holds and action not in required and action in fis.DATABASE_READS:
            detail = f"{region_client.scope}: FIS templates that target a database or cache also need {action}"
            result = Evidence(holds=True, detail=f"{detail}; `{simian('iam')}` prints the policy", facts={NOTE: True})
        yield result
    untried = [action for action in actions if action not in tried]
    if untried:
        why = "there is no instance to test with" if {*untried} & {*DRY, *NEED_INSTANCE} else "no dry-run check exists"
        yield Evidence(holds=True, detail=f"{region_client.scope}: not tested ({why}): {', '.join(untried)}")


def _try(region_client: RegionClient, action: str, name: str, fallback: str) -> Evidence:
    if action in HOST_READS:
        fallback = f"ECS hosts are recognised only by the tag {MANAGED_TAG}"
        return _try_read(region_client, action, _filled(region_client, HOST_READS[action]), fallback)
    if action in FAULT_READS:
        return _try_read(region_client, action, _filled(region_client, FAULT_READS[action]), fallback)
    if action in DRY:
        return _try_dry_run(region_client, action, name)
    return (
        _try_on_absent_object(region_client, action)
        if action in ABSENT
        else _try_read(region_client, action, NEED_INSTANCE[action](name))
    )


def _try_read(region_client: RegionClient, action: str, params: dict[str, Any], fallback: str = "") -> Evidence:
    """Test a read permission. If it is optional, ``fallback`` describes what happens without it."""
    service, operation = operation_of(action)
    try:
        with suppress(Gone):  # "not found" shows that IAM allowed the request
            region_client.read(service, operation, **params)
    except SimianError as error:
        if fallback and lacks_permission(error):
            detail = f"{region_client.scope}: without {action}, {fallback}; `{simian('iam')}` prints the policy"
            return Evidence(holds=True, detail=detail, facts={ASKED: True})
        return Evidence(holds=False, detail=str(error))
    return Evidence(holds=True, detail=f"{region_client.scope}: {action}", facts={GRANTED: action})


def _try_on_absent_object(region_client: RegionClient, action: str) -> Evidence:
    service, operation = operation_of(action)
    try:
        params = _filled(region_client, ABSENT[action])
        if "awayFrom" in params:  # ARC may validate the zone before it looks for the resource
            zones = region_client.read("ec2", "DescribeAvailabilityZones").get("AvailabilityZones") or ()
            params["awayFrom"] = min(
                (zone["ZoneId"] for zone in zones if zone.get("ZoneType") in _REGULAR_ZONES), default="none"
            )
        region_client.act(service, operation, **params)
    except Gone:
        detail = f"{region_client.scope}: {action} (tested on a nonexistent resource)"
        return Evidence(holds=True, detail=detail, facts={GRANTED: action})
    except SimianError as error:
        return Evidence(holds=False, detail=str(error))
    return Evidence(
        holds=False,
        detail=f"{region_client.scope}: {action}: a test request for a nonexistent resource unexpectedly succeeded",
    )


def _try_dry_run(region_client: RegionClient, action: str, name: str) -> Evidence:
    service, operation = operation_of(action)
    try:
        region_client.act(service, operation, DryRun=True, **DRY[action](name))
    except DryRunSucceeded:
        return Evidence(
            holds=True, detail=f"{region_client.scope}: {action} (dry run on {name})", facts={GRANTED: action}
        )
    except SimianError as error:
        return Evidence(holds=False, detail=str(error))
    return Evidence(
        holds=False, detail=f"{region_client.scope}: {action}: the endpoint ignored DryRun and may have changed {name}"
    )
