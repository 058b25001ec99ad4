"""Rules that detect unsafe FIS experiment templates, and AWS resources at risk from a zone or instance failure."""

from collections.abc import Sequence
from functools import partial

from simian_army import Target
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.marks import LABEL as HELD
from simian_army.core.model.tag_spellings import spelled_for
from simian_army.core.util.printed_commands import CommandValue, aws, aws_fields
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import Value
from simian_army.monkeys.conformity.rule import Problem, Rule

MEMBER = "aws:autoscaling:groupName"
"""The tag that AWS sets on every instance in an Auto Scaling group."""

OPT_IN = "simian-army/chaos"

GRACE = 300
"""The minimum health check grace period to recommend for an Auto Scaling group, in seconds.

Without a grace period, the load balancer's health checks would replace instances that are still starting.
"""


def check_group_zones(target: Target) -> Problem | None:
    """Report an Auto Scaling group whose instances are all in one zone."""
    zones = _texts(target, "AvailabilityZones")
    if len(zones) != 1:
        return None
    subnets = target.facts.get("VPCZoneIdentifier") or "EXISTING_SUBNETS"
    return Problem(
        f"the group's instances are all in {zones[0]}; add a subnet in another zone to VPCZoneIdentifier",
        _scaling(target, "update-auto-scaling-group", "--vpc-zone-identifier {}", f"{subnets},SUBNET_OF_ANOTHER_ZONE"),
    )


def check_balancer_zones(target: Target) -> Problem | None:
    """Report an Auto Scaling group that uses a zone where its load balancer is not enabled.

    Instances in that zone receive no traffic.
    """
    balancer_zones = _texts(target, "balancerZones")
    unserved_zones = sorted(set(_texts(target, "AvailabilityZones")) - set(balancer_zones))
    if not balancer_zones or not unserved_zones:
        return None
    return Problem(
        f"instances in {', '.join(unserved_zones)} receive no traffic, because the group's load balancer is not "
        "enabled there; add a subnet for each missing zone. Include the existing subnets, because set-subnets replaces "
        "the whole list",
        aws(
            "elbv2 set-subnets --load-balancer-arn ARN --subnets EXISTING_SUBNETS NEW_SUBNET --region {}",
            _region(target),
        ),
    )


def check_launches(target: Target) -> Problem | None:
    """Report an Auto Scaling group whose Launch process is suspended, unless a Simian Army fault suspended it."""
    suspended = _texts(target, "suspended")
    if "Launch" not in suspended or HELD in target.labels:
        return None
    return Problem(
        "the Launch process is suspended, so lost instances are not replaced; resume the process",
        _scaling(target, "resume-processes", "--scaling-processes Launch"),
    )


def check_group_health(target: Target) -> Problem | None:
    """Report an Auto Scaling group that ignores its load balancer's health checks."""
    checks = str(target.facts.get("HealthCheckType") or "").split(",")
    if not _texts(target, "TargetGroupARNs") or "ELB" in checks:
        return None

    extra_checks = [check for check in checks if check not in ("", "EC2")]  # EC2 checks are always on
    wanted = ",".join([*extra_checks, "ELB"])
    options = "--health-check-type {}"
    grace = target.facts.get("HealthCheckGracePeriod")
    if not isinstance(grace, int) or grace < GRACE:
        options += f" --health-check-grace-period {GRACE}"
    return Problem(
        "the group ignores load balancer health checks, so instances that fail them are not replaced; "
        f"wait until the load balancer reports all instances healthy, then set HealthCheckType: {wanted}",
        _scaling(target, "update-auto-scaling-group", options, wanted),
    )


def check_standby(target: Target) -> Problem | None:
    """Report a database without a standby."""
    if target.facts.get("standbys") != 0:
        return None
    if target.facts.get("isCluster"):
        return Problem(
            "the cluster has a single instance, so losing it causes an outage; add a reader in another zone",
            _command(
                target,
                "rds create-db-instance --db-cluster-identifier",
                "--db-instance-identifier {} --db-instance-class CLASS --availability-zone ANOTHER_ZONE --engine {}",
                f"{target.name}-reader",
                str(target.facts.get("engine")),
            ),
        )
    problem = "the database has no standby in another zone, so losing its zone causes an outage"
    pending_changes = _texts(target, "pending")
    if "MultiAZ" in pending_changes:
        return Problem(f"{problem}; a standby will be added in the next maintenance window")
    modify = "rds modify-db-instance --db-instance-identifier"
    if pending_changes:  # --apply-immediately would also apply the pending changes, which may need a restart
        advice = (
            "enable Multi-AZ in the next maintenance window, because enabling it immediately would also apply the "
            f"database's pending changes ({', '.join(pending_changes)})"
        )
        return Problem(f"{problem}; {advice}", _command(target, modify, "--multi-az"))
    return Problem(f"{problem}; enable Multi-AZ", _command(target, modify, "--multi-az --apply-immediately"))


DEFAULT_MAX_AGE = 180  # days, as in the InstanceTooOld rule of Netflix's Conformity Monkey


class ExpectedInstance(Value):
    """The configured requirements for every instance: maximum age in days, tags and security groups."""

    max_age: int = DEFAULT_MAX_AGE
    tags: tuple[str, ...] = ()
    security_groups: tuple[str, ...] = ()

    def check_age(self, target: Target) -> Problem | None:
        """Report an instance older than `max_age` days.

        The setup that launched it may no longer work, so a replacement might fail to start.
        """
        age = target.facts.get("ageDays")
        if not self.max_age or not isinstance(age, int) or age <= self.max_age:
            return None
        problem = f"the instance is {age} days old, which exceeds the {self.max_age}-day limit"
        group = target.labels.get(MEMBER)
        if not group:
            return Problem(f"{problem}; replace the instance")
        # Launch the replacement first; otherwise a single-instance group would briefly have none.
        preferences = "--preferences MinHealthyPercentage=100,MaxHealthyPercentage=110"
        refresh = f"autoscaling start-instance-refresh --auto-scaling-group-name {{}} {preferences} --region {{}}"
        return Problem(
            f"{problem}; start an instance refresh on its Auto Scaling group", aws(refresh, group, _region(target))
        )

    def check_tags(self, target: Target) -> Problem | None:
        """Report an instance that lacks a required tag."""
        missing = [tag for tag in self.tags if tag not in target.labels]
        if not missing:
            return None
        tags = [aws_fields(Key=tag, Value="VALUE") for tag in missing]
        return Problem(
            f"the instance is missing required tags: {', '.join(missing)}; add them",
            _command(target, "ec2 create-tags --resources", "--tags {}", tags),
        )

    def check_security_groups(self, target: Target) -> Problem | None:
        """Report an instance that is not in a required security group, which may be given by ID or by name."""
        attached_groups = target.facts.get("SecurityGroups")
        if not self.security_groups or not isinstance(attached_groups, list):
            return None

        ids_and_names: set[str] = set()
        for group in attached_groups:
            if isinstance(group, dict):
                ids_and_names.update(map(str, group.values()))
        missing = [name for name in self.security_groups if name not in ids_and_names]
        if not missing:
            return None
        return Problem(
            f"the instance is missing required security groups: {', '.join(missing)}; attach them",
            _add_security_groups(target, missing),
        )


def _add_security_groups(target: Target, missing: Sequence[str]) -> str:
    """Return the command that adds security groups to an instance's primary network interface.

    Setting the groups on the instance itself would fail if the instance has more than one interface.
    """
    interfaces = items_at(target.facts, "NetworkInterfaces")
    primary = next((interface for interface in interfaces if at(interface, "Attachment.DeviceIndex") == 0), {})
    attached_ids = [str(group.get("GroupId")) for group in items_at(primary, "Groups")]
    if not attached_ids:
        return ""

    missing_ids = [name if name.startswith("sg-") else "GROUP_ID" for name in missing]  # --groups accepts only IDs
    modify = "ec2 modify-network-interface-attribute --network-interface-id {} --groups {} --region {}"
    return aws(modify, str(primary.get("NetworkInterfaceId")), attached_ids + missing_ids, _region(target))


def rules_for(expected: ExpectedInstance) -> tuple[Rule, ...]:
    """Return the rules for Auto Scaling groups, instances and database standbys."""
    group = partial(Rule, kinds=("asg",), platform="aws")
    instance = partial(Rule, kinds=("instance",), platform="aws")
    database = partial(Rule, kinds=("database",), platform="aws")
    return (
        group(
            "asg-one-zone",
            "warning",
            "All instances are in one zone, so a zone outage takes them all down.",
            check_group_zones,
            facts=("AvailabilityZones", "VPCZoneIdentifier"),
        ),
        group(
            "asg-balancer-zones",
            "error",
            "Some of the group's zones receive no traffic from the load balancer.",
            check_balancer_zones,
            facts=("AvailabilityZones", "TargetGroupARNs", "balancerZones"),
        ),
        group(
            "asg-launches",
            "error",
            "The group's Launch process is suspended, so lost instances are not replaced.",
            check_launches,
            facts=("suspended",),
        ),
        group(
            "asg-health-check",
            "warning",
            "Instances that the load balancer reports as unhealthy are not replaced.",
            check_group_health,
            facts=("TargetGroupARNs", "HealthCheckType", "HealthCheckGracePeriod"),
        ),
        instance(
            "instance-age",
            "info",
            "The instance is old, so its launch settings may be outdated and a replacement may fail to start.",
            expected.check_age,
            facts=("ageDays",),
        ),
        instance(
            "instance-tags",
            "warning",
            "Required tags are missing.",
            expected.check_tags,
        ),
        instance(
            "security-group",
            "warning",
            "The instance is missing a required security group.",
            expected.check_security_groups,
            facts=("SecurityGroups", "NetworkInterfaces"),
        ),
        database(
            "database-standby",
            "warning",
            "There is no standby, so losing a zone causes an outage.",
            check_standby,
        ),
    )


def _texts(target: Target, fact: str) -> Sequence[str]:
    value = target.facts.get(fact)
    return [text for text in value if isinstance(text, str)] if isinstance(value, list) else []


def _scaling(target: Target, verb: str, options: str, *values: CommandValue) -> str:
    return _command(target, f"autoscaling {verb} --auto-scaling-group-name", options, *values)


def _command(target: Target, verb: str, options: str, *values: CommandValue) -> str:
    return aws(f"{verb} {{}} {options} --region {{}}", target.name, *values, _region(target))


def _region(target: Target) -> str:
    return target.scope.partition("/")[2]


def check_stop_condition(target: Target) -> Problem | None:
    """Report an FIS experiment template without a stop condition."""
    if target.facts.get("alarms") != 0:
        return None
    return Problem(
        "the template has no stop condition, so experiments continue even if the service breaks; add a CloudWatch "
        "alarm as a stop condition"
    )


def check_template_targets(target: Target) -> Problem | None:
    """Report an opted-in FIS experiment template that could select resources that have not opted in.

    To comply, each of the template's targets must either list ARNs or filter by the opt-in tag.
    """
    names = target.facts.get("unbounded")
    if not names or "enabled" not in (target.labels.get(OPT_IN), target.labels.get(f"{OPT_IN}.fis")):
        return None
    return Problem(
        "the template could select resources that have not opted in (targets: "
        f"{', '.join(map(maybe_quoted, names))}); add {spelled_for(target, OPT_IN)}=enabled to each target's "
        "resourceTags, or use resourceArns"
    )


_template = partial(Rule, kinds=("experiment-template",), platform="aws", for_kind="experiment-template")

TEMPLATE_RULES = (
    _template("template-stop-condition", "warning", "The template has no stop condition.", check_stop_condition),
    _template(
        "template-targets",
        "warning",
        "The template could select resources that have not opted in.",
        check_template_targets,
    ),
)
