"""FIS experiment templates, each with its target resources and an alarm that serves as its stop condition."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, ClassVar

from botocore.exceptions import ClientError

from simian_army.core.model.entities import Json, Target
from simian_army.embedded.aws import ACCOUNT, REGION
from simian_army.embedded.aws_additions.fis import STOPPED_BY_USER, Fis
from simian_army.platforms.aws.fis import template as fis
from simian_army.testing.aws_samples import Samples
from simian_army.testing.aws_samples.databases import Caches, Clusters

ALARM = "shop-errors"
_OPT_IN = {"simian-army/chaos.fis": "enabled", "simian-army/chaos.db-failover": "enabled"}
_TAGS = [{"Key": key, "Value": value} for key, value in _OPT_IN.items()]


def arn(service: str, resource: str) -> str:
    """Return the ARN of a resource in the mock AWS account."""
    return f"arn:aws:{service}:{'' if service == 'iam' else REGION}:{ACCOUNT}:{resource}"


def step(action: str, resource_type: str, *arns: str, **parameters: str) -> tuple[Json, Json]:
    """Return an FIS action and a target definition for these resources."""
    target = {"resourceType": resource_type, "resourceArns": arns, "selectionMode": "ALL"}
    return {"actionId": f"aws:{action}", "parameters": parameters}, target


class ExperimentTemplates(Samples):
    """Sample FIS experiment templates. Each pauses I/O on its own EBS volume for ten seconds."""

    kind: ClassVar[str] = fis.KIND

    def make(self, name: str, tags: Mapping[str, str]) -> None:
        self.create({"Name": name, **tags}, self.steps(name))

    def steps(self, name: str) -> Mapping[str, tuple[Json, Json]]:
        """Create the resources for a template, and return its ``(action, target)`` pairs by name."""
        tagged = [{"ResourceType": "volume", "Tags": [*_TAGS, {"Key": "Name", "Value": name}]}]
        volume = self.client("ec2").create_volume(AvailabilityZone=f"{REGION}a", Size=1, TagSpecifications=tagged)
        named = arn("ec2", f"volume/{volume['VolumeId']}")
        return {"pause": step("ebs:pause-volume-io", fis.VOLUME, named, duration="PT10S")}

    def create(self, tags: Mapping[str, str], steps: Mapping[str, tuple[Json, Json]], **more: Any) -> str:
        """Create an FIS experiment template and return its ID.

        ``steps`` maps a name to an ``(action, target)`` pair, and the template uses that name for both. For an action
        that needs no target, pass an empty target.
        """
        metric = {"Namespace": "Shop", "MetricName": "Errors", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1}
        self.client("cloudwatch").put_metric_alarm(
            AlarmName=ALARM, ComparisonOperator="GreaterThanThreshold", Threshold=0, **metric
        )
        definition = {
            "description": "a sample",
            "roleArn": arn("iam", "role/experiments"),
            "stopConditions": [{"source": "aws:cloudwatch:alarm", "value": arn("cloudwatch", f"alarm:{ALARM}")}],
            "actions": {
                name: {**action, "targets": {"Resources": name} if target else {}}
                for name, (action, target) in steps.items()
            },
            "targets": {name: target for name, (_, target) in steps.items() if target},
        }
        made = self.client("fis").create_experiment_template(**{**definition, **more}, tags=dict(tags))
        return str(made["experimentTemplate"]["id"])

    def look(self) -> Mapping[str, Json]:
        templates = self.client("fis").list_experiment_templates()["experimentTemplates"]
        return {
            **{each["id"]: {"Tags": each["tags"]} for each in templates},
            **{f"experiment {each['id']}": {"active": True} for each in self.server.addition(Fis).active()},
        }

    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        if written := {key: value for key, value in tags.items() if value is not None}:
            self.client("fis").tag_resource(resourceArn=target.id, tags=written)
        if removed := [key for key, value in tags.items() if value is None]:
            self.client("fis").untag_resource(resourceArn=target.id, tagKeys=removed)

    def remove(self, target: Target) -> None:
        self.change(target)
        with suppress(ClientError):
            self.client("fis").delete_experiment_template(id=target.name)

    def change(self, target: Target) -> None:
        experiments = self.server.addition(Fis)
        for each in experiments.active():
            if each["experimentTemplateId"] == target.name:
                experiments.end(each, "stopped", STOPPED_BY_USER)


class WideExperimentTemplates(ExperimentTemplates):
    """Sample FIS templates that target many types of resource.

    For some resource types, checking a template takes extra API requests. These samples exercise every such request.
    """

    def steps(self, name: str) -> Mapping[str, tuple[Json, Json]]:
        ec2 = self.client("ec2")
        vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
        subnet = ec2.create_subnet(VpcId=vpc, CidrBlock="10.0.0.0/24")["Subnet"]["SubnetId"]
        one = {"ImageId": "ami-0123456789abcdef0", "InstanceType": "c5d.large", "MinCount": 1, "MaxCount": 1}
        instance = ec2.run_instances(**one)["Instances"][0]["InstanceId"]
        ec2.create_tags(Resources=[subnet, instance], Tags=_TAGS)
        self.client("iam").create_role(RoleName=name, AssumeRolePolicyDocument="{}", Tags=_TAGS)
        Clusters(self.client, self.server).make(name, _OPT_IN)
        Caches(self.client, self.server).make(name, _OPT_IN)
        cache = arn("elasticache", f"replicationgroup:{name}")
        minute = {"duration": "PT1M"}
        return {
            **super().steps(name),
            "cut": step("network:disrupt-connectivity", fis.SUBNET, arn("ec2", f"subnet/{subnet}"), **minute),
            "stop": step("ec2:stop-instances", fis.INSTANCE, arn("ec2", f"instance/{instance}")),
            "errors": step("fis:inject-api-internal-error", fis.ROLE, arn("iam", f"role/{name}"), **minute),
            "failover": step("rds:failover-db-cluster", fis.DB_CLUSTER, arn("rds", f"cluster:{name}")),
            "power": step("elasticache:replicationgroup-interrupt-az-power", fis.CACHE, cache, **minute),
            "delay": step("lambda:invocation-add-delay", fis.FUNCTION, arn("lambda", f"function:{name}"), **minute),
        }
