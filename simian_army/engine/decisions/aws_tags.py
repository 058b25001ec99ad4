"""Build the AWS CLI commands that set or remove a tag. The commands differ from service to service."""

from simian_army.core.model.entities import Target
from simian_army.core.model.tag_spellings import spelled_for
from simian_army.core.util.printed_commands import aws, aws_fields
from simian_army.core.util.text import maybe_quoted


def tag_command(target: Target, place: tuple[str, str], key: str, value: str | None) -> str:
    """Return the AWS CLI command that sets a tag on the target or on a parent resource.

    If ``value`` is None or empty, the command removes the tag instead.

    ``place`` is the kind and identifier of the resource to tag. The identifier is a name for an instance or Auto
    Scaling group, and an ARN for any other resource.
    """
    kind, name = place
    key = spelled_for(target, key)
    region = target.scope.partition("/")[2]  # the scope is ACCOUNT/REGION
    tag = {"Key": key, "Value": value} if value else {"Key": key}
    if kind == "instance":
        verb = "create-tags" if value else "delete-tags"
        return aws(f"ec2 {verb} --region {{}} --resources {{}} --tags {{}}", region, name, aws_fields(**tag))
    if kind not in ("asg", "AutoScalingGroup"):
        arn = target.id if kind == target.kind else name
        return _in_ecs(region, arn, key, value) if ":ecs:" in arn else _by_arn(kind, region, arn, key, value)

    group_tag = {"ResourceId": name, "ResourceType": "auto-scaling-group", **tag}
    if value:
        command = "autoscaling create-or-update-tags --region {} --tags {}"
        return aws(command, region, aws_fields(**group_tag, PropagateAtLaunch="false"))
    return aws("autoscaling delete-tags --region {} --tags {}", region, aws_fields(**group_tag))


def _by_arn(kind: str, region: str, arn: str, key: str, value: str | None) -> str:
    if not value:
        command = "resourcegroupstaggingapi untag-resources --region {} --resource-arn-list {} --tag-keys {}"
        return aws(command, region, arn, key)
    if kind == "role":  # IAM has no regions
        return aws("iam tag-role --role-name {} --tags {}", arn.rpartition("/")[2], aws_fields(Key=key, Value=value))
    command = "resourcegroupstaggingapi tag-resources --region {} --resource-arn-list {} --tags {}"
    if kind == "experiment-template":
        command = "fis tag-resource --region {} --resource-arn {} --tags {}"
    return aws(command, region, arn, aws_fields(**{key: value}))


def _in_ecs(region: str, arn: str, key: str, value: str | None) -> str:
    """Return the command that sets or removes a tag on an ECS resource, or advice if it cannot be tagged."""
    has_old_format = arn.count("/") < 2 and ":cluster/" not in arn  # the long format is TYPE/CLUSTER/NAME
    if has_old_format:
        resource = maybe_quoted(arn.rpartition(":")[2])
        why = f"{resource} uses the old ARN format, which does not support tags"
        change = f"add tag {key}={value}" if value else f"remove tag {key}"
        return f"{why}: migrate to the long ARN format, then {change}"
    if value:
        command = "ecs tag-resource --region {} --resource-arn {} --tags {}"
        return aws(command, region, arn, aws_fields(key=key, value=value))
    return aws("ecs untag-resource --region {} --resource-arn {} --tag-keys {}", region, arn, key)
