"""An AWS test environment for the conformance suite, backed by moto. Each target is a newly created resource."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any

from botocore.config import Config
from botocore.session import Session

from simian_army.core.model import marks
from simian_army.core.model.entities import Json, Mark, Selector, Target
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.values import replace as replace_value
from simian_army.embedded.aws import REGION, SEEDING, CloudServer
from simian_army.embedded.aws_additions.ssm import Ssm
from simian_army.platforms.aws import marks as aws_marks
from simian_army.platforms.aws.checks import READ_PERMISSIONS
from simian_army.platforms.aws.facts import tag_list
from simian_army.platforms.aws.finder import Finder
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.platform import Aws
from simian_army.platforms.aws.resources import RESOURCES
from simian_army.platforms.aws.settings import AwsSettings
from simian_army.testing.aws_samples import Samples
from simian_army.testing.aws_samples.databases import Caches, CacheShards, Clusters, MultiAzInstances
from simian_army.testing.aws_samples.experiment_templates import ExperimentTemplates, WideExperimentTemplates
from simian_army.testing.aws_samples.tasks import TaskSamples
from simian_army.testing.aws_samples.zonal import BalancerSamples, ClusterSamples, GroupSamples
from simian_army.testing.diff import FOREIGN_VALUE
from simian_army.testing.world import OtherPlace

_IMAGE = "ami-0123456789abcdef0"
_OTHER_ACCOUNTS_ROLE = "arn:aws:iam::210987654321:role/other"
_OTHER_REGION = "ap-south-1"
_REAL_KINDS = {"member": "instance"}
_EXISTING_STATES = ["pending", "running", "stopping", "stopped"]
_READS = ("sts:GetCallerIdentity", *READ_PERMISSIONS, "ec2:DescribeTags")  # the last one is optional
_GRANTED_TO_EVERY_FLEET = frozenset((name,) for name in _READS)
_ALSO_NEEDED = {
    "scheduler:CreateSchedule": ("iam:PassRole",),
    "ec2:DescribeVolumes": ("ec2:DescribeInstanceTypes",),  # read once per instance type
    "ec2:StopInstances": ("kms:DescribeKey",),  # for encrypted volumes
}
_IN_IAM = {"monitoring": "cloudwatch", "tagging": "tag"}  # signing name -> IAM prefix, where they differ
_INSTANCE_FIELDS = ("InstanceId", "InstanceType", "ImageId", "EbsOptimized")
_GROUP_FIELDS = ("MinSize", "MaxSize", "DesiredCapacity", "HealthCheckType", "DefaultCooldown")

SAMPLES: Mapping[str, type[Samples]] = {
    "cache": Caches,
    "cache-shards": CacheShards,
    "database": Clusters,
    "database-instance": MultiAzInstances,
    "eks-cluster": ClusterSamples,
    "experiment-template": ExperimentTemplates,
    "load-balancer": BalancerSamples,
    "task": TaskSamples,
    "wide-experiment-template": WideExperimentTemplates,
    "zonal-asg": GroupSamples,
}


class CloudWorld:
    """An embedded mock of AWS with one account and one region.

    Requires the ``demo`` extra (moto). A process can have only one ``CloudWorld`` at a time.

    The target kinds are ``instance``, ``asg``, ``member`` (an instance in an Auto Scaling group) and those in
    ``aws_samples``. ``role`` is an optional IAM role for scheduling the restart of stopped instances.
    """

    fleet = "conformance"
    key = b"a key that only tests have"

    def __init__(self, *, role: str = "") -> None:
        self._role = role
        self._clock = _ClockAhead()
        self._groups_of: dict[str, str] = {}
        self._server = CloudServer()
        self._server.start()
        self._target_count = 0
        self._other_account: Aws | None = None
        self._clients: dict[str, Any] = {}
        self._samples: dict[str, Samples] = {}
        self._made_by: dict[str, Samples] = {}

    def port(self) -> Any:
        """Return the shared AWS connection, which is reused because creating its clients takes half a second."""
        return self._aws

    def target(self, kind: str) -> Target:
        """Create a new AWS resource of this kind, and return it as a target."""
        self._target_count += 1
        name = f"{kind}-{self._target_count}"
        samples = self.samples(kind) if kind in SAMPLES else None
        if samples:
            samples.make(name, {"app": name})
        elif kind == "instance":
            self._make_instance(name)
        else:
            self._make_group(name)
        port = self.port()
        matches = port.find(Selector(samples.kind if samples else _REAL_KINDS.get(kind, kind), labels=f"app={name}"))
        target = port.read(matches[0])
        if not isinstance(target, Target):
            raise AssertionError(f"{matches[0]} disappeared immediately after it was created")
        if samples:
            self._made_by[target.id] = samples
        elif kind != "instance":
            self._groups_of[target.id] = name
        return target

    def samples(self, kind: str) -> Samples:
        """Return the helper that creates sample resources of this kind, which must be a key of ``SAMPLES``.

        After this call, the ``look()`` snapshot and the ``marks()`` list also include resources of this kind.
        """
        return self._samples.setdefault(kind, SAMPLES[kind](self._client, self._server))

    def look(self) -> Json:
        """Return a snapshot of every instance, Auto Scaling group, schedule, running command and sample resource."""
        instances = self._instances()
        names = {item["InstanceId"] for item in instances}
        commands = [item for item in self._server.addition(Ssm).running() if names.intersection(item["InstanceIds"])]
        return {
            **{f"command {item['CommandId']}": {"Parameters": item["Parameters"]} for item in commands},
            **{name: {**item, "Tags": _without_marks(item.get("Tags", {}))} for name, item in self._others().items()},
            **{f"schedule {name}": {} for name in self._schedules()},
            **{f"instance {self._scope}/{item['InstanceId']}": _instance(item) for item in instances},
            **{f"asg {self._scope}/{item['AutoScalingGroupName']}": _group(item) for item in self._groups()},
        }

    def marks(self) -> list[tuple[str, str]]:
        """Return ``(resource name, run ID)`` for each mark, such as a tag, that a fault left in the mock account."""
        tagged = [
            (item.get("InstanceId") or item["AutoScalingGroupName"], _tags(item))
            for item in self._instances_and_groups()
        ]
        tagged += [(name.rpartition("/")[2], item.get("Tags", {})) for name, item in self._others().items()]
        found = [(name, aws_marks.read_mark(tags, self.fleet)) for name, tags in tagged if aws_marks.describe(tags)]
        others = [mark for samples in self._samples.values() for mark in samples.marks()]
        return [*((name, mark.run if mark else "?") for name, mark in found), *others]

    def writes(self) -> int:
        """Return the number of successful writes."""
        return sum(write.code < 300 for write in self._server.writes)

    def asked(self) -> list[tuple[str, ...]]:
        """Return the IAM actions, such as ``ec2:StopInstances``, that were needed for the requests made so far."""
        actions = [f"{_IN_IAM.get(asked.service, asked.service)}:{asked.action}" for asked in self._server.asked]
        return [(request,) for name in actions for request in (name, *_ALSO_NEEDED.get(name, ()))]

    def always(self) -> Collection[tuple[str, ...]]:
        """Return the IAM actions that every installation is granted, so that it can find and read targets."""
        kinds = {samples.kind for samples in self._samples.values()} & {*RESOURCES}
        return _GRANTED_TO_EVERY_FLEET | {(action,) for kind in kinds for action in RESOURCES[kind].trial_reads}

    def found(self, kinds: Collection[str]) -> Sequence[tuple[Target, Mark | None]]:
        """Return the targets that are marked as having an active fault, as ``Platform.marked`` does."""
        return list(replace_value(self._aws, settings=replace(self._aws.settings, marked=tuple(kinds))).marked())

    def change(self, target: Target, before: Json) -> None:
        """Simulate another user who modifies the target during a fault.

        This adds a tag and manually undoes the fault, for example by starting a stopped instance or by resuming a
        suspended Auto Scaling process.
        """
        del before
        if samples := self._made_by.get(target.id):
            samples.change(target)
        if target.kind == "instance":
            self._ec2.start_instances(InstanceIds=[target.name])
        for name in self._suspended(target)[:1]:
            self._scaling.resume_processes(AutoScalingGroupName=target.name, ScalingProcesses=[name])
        self._tag(target, {"theirs": FOREIGN_VALUE})

    def remove(self, target: Target) -> None:
        """Delete the target. If it is an Auto Scaling group, its instances are terminated too."""
        if samples := self._made_by.get(target.id):
            samples.remove(target)
        elif target.kind == "instance":
            self._ec2.terminate_instances(InstanceIds=[target.name])
        else:
            self._scaling.delete_auto_scaling_group(AutoScalingGroupName=target.name, ForceDelete=True)

    def clear(self, target: Target) -> None:
        """Clean up after a test: delete the target, its Auto Scaling group if any, and all EventBridge schedules."""
        if samples := self._made_by.pop(target.id, None):
            samples.remove(target)
        group_name = self._groups_of.pop(target.id, "")
        if group_name:
            groups = [group for group in self._groups() if group["AutoScalingGroupName"] == group_name]
            for group in groups:
                self._scaling.delete_auto_scaling_group(AutoScalingGroupName=group_name, ForceDelete=True)
                self._terminate([member["InstanceId"] for member in group["Instances"]])
        if target.kind == "instance":
            self._terminate([target.name])
        for name in self._schedules():
            self._scheduler.delete_schedule(Name=name)

    def forge(self, target: Target, mark: Mark) -> None:
        """Write a forged fault mark to the target's tags."""
        self._tag(target, aws_marks.to_tags(mark))

    def strip(self, target: Target) -> None:
        """Remove the target's fault marks, which are stored in tags."""
        if samples := self._made_by.get(target.id):
            tags = self._aws.get(target) or {"Tags": {}}
            samples.tag(target, dict.fromkeys(tags["Tags"].keys() - _without_marks(tags["Tags"]).keys()))
        for item in self._instances_and_groups():
            ours = [key for key in _tags(item) if key.startswith((marks.ANNOTATION, marks.LABEL))]
            if target.name in (item.get("InstanceId"), item.get("AutoScalingGroupName")) and ours:
                self._untag(target, ours)

    @contextmanager
    def other_places(self, target: Target) -> Iterator[Sequence[OtherPlace]]:
        """Yield connections to another AWS account and region.

        Tests use these connections to attempt a revert in the wrong account or region.
        """
        del target  # both places are empty
        aws = self._aws
        settings = replace(aws.settings, regions=(_OTHER_REGION,))
        other_region = Aws(settings, Finder(AwsLists(settings, aws.finder.lists.logins)), aws.clock)
        self._other_account = self._other_account or Aws.connect(replace(aws.settings, role=_OTHER_ACCOUNTS_ROLE))
        yield [OtherPlace("another account", self._other_account), OtherPlace("another region", other_region)]

    @contextmanager
    def later(self, by: timedelta) -> Iterator[None]:
        """Temporarily set the connection's clock ahead. The server's is unchanged, so its commands keep running."""
        self._clock.ahead = by
        try:
            yield
        finally:
            self._clock.ahead = timedelta(0)

    def close(self) -> None:
        """Close every client, and stop the server."""
        self._aws.close()
        if self._other_account:
            self._other_account.close()
        for client in self._clients.values():
            client.close()
        self._server.stop()

    @property
    def _scope(self) -> str:
        return f"123456789012/{REGION}"

    @cached_property
    def _aws(self) -> Aws:
        settings = AwsSettings((REGION,), endpoint=self._server.url, embedded=True, fleet=self.fleet, key=self.key)
        return Aws.connect(replace(settings, scheduler_role=self._role), self._clock)

    @property
    def _ec2(self) -> Any:
        return self._client("ec2")

    @property
    def _scaling(self) -> Any:
        return self._client("autoscaling")

    @property
    def _scheduler(self) -> Any:
        return self._client("scheduler")

    def _client(self, service: str) -> Any:
        if service not in self._clients:
            self._clients[service] = self._new_client(service)
        return self._clients[service]

    def _others(self) -> dict[str, Json]:
        every = self._samples.values()
        return {f"{each.kind} {self._scope}/{name}": item for each in every for name, item in each.look().items()}

    def _new_client(self, service: str) -> Any:
        session = Session()
        config = Config(user_agent_extra=SEEDING, proxies={}, retries={"total_max_attempts": 1})
        session.set_credentials("embedded", "embedded")
        return session.create_client(service, region_name=REGION, endpoint_url=self._server.url, config=config)

    def _instances(self) -> list[dict[str, Any]]:
        reservations = self._ec2.describe_instances(
            Filters=[{"Name": "instance-state-name", "Values": _EXISTING_STATES}]
        )["Reservations"]
        return [instance for reservation in reservations for instance in reservation["Instances"]]

    def _instances_and_groups(self) -> list[dict[str, Any]]:
        return [*self._instances(), *self._groups()]

    def _groups(self) -> list[dict[str, Any]]:
        return list(self._scaling.describe_auto_scaling_groups()["AutoScalingGroups"])

    def _schedules(self) -> list[str]:
        if not self._role:
            return []
        return [schedule["Name"] for schedule in self._scheduler.list_schedules()["Schedules"]]

    def _terminate(self, instance_ids: Sequence[str]) -> None:
        if instance_ids:
            self._ec2.terminate_instances(InstanceIds=list(instance_ids))

    def _suspended(self, target: Target) -> list[str]:
        groups = [group for group in self._groups() if group["AutoScalingGroupName"] == target.name]
        return [process["ProcessName"] for group in groups for process in group["SuspendedProcesses"]]

    def _make_instance(self, name: str) -> None:
        tags = [{"Key": "app", "Value": name}]
        settings = {"ImageId": _IMAGE, "InstanceType": "t3.micro", "MinCount": 1, "MaxCount": 1}
        self._ec2.run_instances(**settings, TagSpecifications=[{"ResourceType": "instance", "Tags": tags}])

    def _make_group(self, name: str) -> None:
        self._ec2.create_launch_template(LaunchTemplateName=name, LaunchTemplateData={"ImageId": _IMAGE})
        self._scaling.create_auto_scaling_group(
            AutoScalingGroupName=name,
            MinSize=0,
            MaxSize=4,
            DesiredCapacity=1,
            VPCZoneIdentifier=self._ec2.describe_subnets()["Subnets"][0]["SubnetId"],
            LaunchTemplate={"LaunchTemplateName": name},
            Tags=[{"Key": "app", "Value": name, "PropagateAtLaunch": True}],
        )

    def _tag(self, target: Target, tags: Mapping[str, str]) -> None:
        if samples := self._made_by.get(target.id):
            samples.tag(target, tags)
            return
        if target.kind == "instance":
            self._ec2.create_tags(Resources=[target.name], Tags=tag_list(tags))
            return
        resource = {"ResourceId": target.name, "ResourceType": "auto-scaling-group", "PropagateAtLaunch": False}
        self._scaling.create_or_update_tags(Tags=[{**tag, **resource} for tag in tag_list(tags)])

    def _untag(self, target: Target, keys: Sequence[str]) -> None:
        if target.kind == "instance":
            self._ec2.delete_tags(Resources=[target.name], Tags=[{"Key": key} for key in keys])
            return
        resource = {"ResourceId": target.name, "ResourceType": "auto-scaling-group"}
        self._scaling.delete_tags(Tags=[{"Key": key, **resource} for key in keys])


class _ClockAhead(SystemClock):
    ahead = timedelta(0)

    def now(self) -> datetime:
        return super().now() + self.ahead


def _instance(described: Json) -> dict[str, Any]:
    kept = {key: described.get(key) for key in _INSTANCE_FIELDS}
    return {**kept, "State": {"Name": described["State"]["Name"]}, "Tags": _without_marks(_tags(described))}


def _group(described: Json) -> dict[str, Any]:
    suspended = {process["ProcessName"]: True for process in described["SuspendedProcesses"]}
    return {
        **{key: described.get(key) for key in _GROUP_FIELDS},
        "SuspendedProcesses": suspended,
        "Tags": _without_marks(_tags(described)),
    }


def _without_marks(tags: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in tags.items() if not key.startswith((marks.ANNOTATION, marks.LABEL))}


def _tags(item: Json) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in item.get("Tags") or ()}
