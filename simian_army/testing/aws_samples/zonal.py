"""Load balancers, Auto Scaling groups and EKS clusters in three zones, with zonal shift enabled."""

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import ClassVar

from simian_army.core.model.entities import Json, Target
from simian_army.embedded.aws_additions.zonal_shifts import TargetHealth, ZonalShifts
from simian_army.platforms.aws.facts import tag_list, tags_of
from simian_army.platforms.aws.zonal_shifts import Shift
from simian_army.testing.aws_samples import Samples

_IMAGE = "ami-0123456789abcdef0"


class ZonalSamples(Samples):
    """Base class for resources that support zonal shift. ``service`` is the service name in their ARNs."""

    service: ClassVar[str]

    @cached_property
    def arc(self) -> ZonalShifts:
        """The state of the simulated Application Recovery Controller (ARC)."""
        return self.server.addition(ZonalShifts)

    @cached_property
    def subnets(self) -> list[Json]:
        """One subnet in each of the three zones, sorted by zone name."""
        found = self.client("ec2").describe_subnets()["Subnets"]
        return sorted(found, key=lambda subnet: subnet["AvailabilityZone"])[:3]

    def look(self) -> Mapping[str, Json]:
        shifts = {f"shift {shift.id}": {"zone": shift.zone} for shift in self._shifts()}
        return {**shifts, **{name: {"Tags": tags} for name, tags in self._tags().items()}}

    def marks(self) -> Sequence[tuple[str, str]]:
        return [(shift.resource, shift.mark.run) for shift in self._shifts() if shift.mark]

    def change(self, target: Target) -> None:
        for shift in self.arc.active(target.id):
            shift["status"] = "CANCELED"

    def remove(self, target: Target) -> None:
        self.change(target)
        if self.arc.managed.pop(target.id, None):
            self._delete(target)

    def start_instances(self, tags: Mapping[str, str], counts: Sequence[int] = (1, 1, 1)) -> list[str]:
        """Start ``counts[i]`` instances in the i-th zone, and return their IDs."""
        tagged = {"TagSpecifications": [{"ResourceType": "instance", "Tags": tag_list(tags)}]} if tags else {}
        return [
            instance["InstanceId"]
            for subnet, count in zip(self.subnets, counts, strict=True)
            if count
            for instance in self.client("ec2").run_instances(
                ImageId=_IMAGE, MinCount=count, MaxCount=count, SubnetId=subnet["SubnetId"], **tagged
            )["Instances"]
        ]

    @abstractmethod
    def _tags(self) -> Mapping[str, Mapping[str, str]]:
        """Return each resource's tags, keyed by resource name."""

    @abstractmethod
    def _delete(self, target: Target) -> None:
        """Delete the target and the resources that were created for it."""

    def _enable(self, arn: str) -> None:
        self.arc.managed[arn] = [subnet["AvailabilityZoneId"] for subnet in self.subnets]

    def _shifts(self) -> list[Shift]:
        return [Shift.of(raw) for raw in self.arc.active() if f":{self.service}:" in raw["resourceIdentifier"]]


class BalancerSamples(ZonalSamples):
    """Load balancers, each with a target group that has the same name and tags."""

    kind: ClassVar[str] = "load-balancer"
    service: ClassVar[str] = "elasticloadbalancing"

    def make(self, name: str, tags: Mapping[str, str], targets: Sequence[str] = (), kind: str = "application") -> None:
        """Create a load balancer that routes to ``targets``, which are instances or another load balancer.

        By default, it routes to one IP address in each zone.
        """
        api = self.client("elbv2")
        protocol = {"Protocol": "HTTP" if kind == "application" else "TCP", "Port": 80}
        common = {"Name": name, **({"Tags": tag_list(tags)} if tags else {})}
        subnets = [subnet["SubnetId"] for subnet in self.subnets]
        arn = api.create_load_balancer(Subnets=subnets, Type=kind, **common)["LoadBalancers"][0]["LoadBalancerArn"]
        target_type = "ip" if not targets else "alb" if targets[0].startswith("arn:") else "instance"
        made = api.create_target_group(VpcId=self.subnets[0]["VpcId"], TargetType=target_type, **protocol, **common)
        group = {"TargetGroupArn": made["TargetGroups"][0]["TargetGroupArn"]}
        api.create_listener(LoadBalancerArn=arn, DefaultActions=[{"Type": "forward", **group}], **protocol)
        addresses = {f"10.0.{number}.1": subnet["AvailabilityZone"] for number, subnet in enumerate(self.subnets)}
        self.server.addition(TargetHealth).zones |= addresses
        api.register_targets(Targets=[{"Id": target} for target in targets or addresses], **group)
        self._enable(arn)

    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        written, removed = _split(tags)
        if written:
            self.client("elbv2").add_tags(ResourceArns=[target.id], Tags=tag_list(written))
        if removed:
            self.client("elbv2").remove_tags(ResourceArns=[target.id], TagKeys=removed)

    def _tags(self) -> Mapping[str, Mapping[str, str]]:
        arns = [arn for arn in self.arc.managed if f":{self.service}:" in arn]
        found = self.client("elbv2").describe_tags(ResourceArns=arns)["TagDescriptions"] if arns else ()
        return {each["ResourceArn"].split("/")[-2]: tags_of(each.get("Tags", [])) for each in found}

    def _delete(self, target: Target) -> None:
        api = self.client("elbv2")
        (group,) = api.describe_target_groups(Names=[target.name])["TargetGroups"]
        api.delete_load_balancer(LoadBalancerArn=target.id)
        api.delete_target_group(TargetGroupArn=group["TargetGroupArn"])


class GroupSamples(ZonalSamples):
    """Auto Scaling groups whose instances inherit the group's tags."""

    kind: ClassVar[str] = "asg"
    service: ClassVar[str] = "autoscaling"

    def make(self, name: str, tags: Mapping[str, str], counts: Sequence[int] = (1, 1, 1)) -> None:
        """Create an Auto Scaling group with ``counts[i]`` instances in the i-th zone.

        The instances are started separately and attached, because moto would launch them all in one zone.
        """
        api = self.client("autoscaling")
        group = {"AutoScalingGroupName": name}
        self.client("ec2").create_launch_template(LaunchTemplateName=name, LaunchTemplateData={"ImageId": _IMAGE})
        api.create_auto_scaling_group(
            MinSize=0,
            MaxSize=2 * sum(counts),
            VPCZoneIdentifier=",".join(subnet["SubnetId"] for subnet in self.subnets),
            LaunchTemplate={"LaunchTemplateName": name},
            AvailabilityZoneImpairmentPolicy={"ZonalShiftEnabled": True},
            Tags=[{**tag, "PropagateAtLaunch": True} for tag in tag_list(tags)],
            **group,
        )
        api.attach_instances(InstanceIds=self.start_instances(tags, counts), **group)
        self._enable(self.described(name)["AutoScalingGroupARN"])

    def described(self, name: str) -> Json:
        """Return the AWS API's description of the Auto Scaling group."""
        (group,) = self.client("autoscaling").describe_auto_scaling_groups(AutoScalingGroupNames=[name])[
            "AutoScalingGroups"
        ]
        return dict(group)

    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        api = self.client("autoscaling")
        written, removed = _split(tags)
        group = {"ResourceId": target.name, "ResourceType": "auto-scaling-group", "PropagateAtLaunch": False}
        if written:
            api.create_or_update_tags(Tags=[{**tag, **group} for tag in tag_list(written)])
        if removed:
            api.delete_tags(Tags=[{"Key": key, **group} for key in removed])

    def _tags(self) -> Mapping[str, Mapping[str, str]]:
        return {}  # ``CloudWorld.look`` already includes all groups

    def _delete(self, target: Target) -> None:
        members = [member["InstanceId"] for member in self.described(target.name)["Instances"]]
        self.client("autoscaling").delete_auto_scaling_group(AutoScalingGroupName=target.name, ForceDelete=True)
        self.client("ec2").terminate_instances(InstanceIds=members)


class ClusterSamples(ZonalSamples):
    """Creates EKS clusters for tests. Each has one node per zone, and opts all of its pods in to zonal shifts."""

    kind: ClassVar[str] = "eks-cluster"
    service: ClassVar[str] = "eks"

    def make(self, name: str, tags: Mapping[str, str]) -> None:
        cluster = self.client("eks").create_cluster(
            name=name,
            roleArn="arn:aws:iam::123456789012:role/eks",
            resourcesVpcConfig={"subnetIds": [subnet["SubnetId"] for subnet in self.subnets]},
            tags={"simian-army/chaos.zone-shift": "enabled", **tags},
        )["cluster"]
        self.start_instances({f"kubernetes.io/cluster/{name}": "owned"})
        self._enable(cluster["arn"])

    def tag(self, target: Target, tags: Mapping[str, str | None]) -> None:
        written, removed = _split(tags)
        if written:
            self.client("eks").tag_resource(resourceArn=target.id, tags=written)
        if removed:
            self.client("eks").untag_resource(resourceArn=target.id, tagKeys=removed)

    def _tags(self) -> Mapping[str, Mapping[str, str]]:
        names = [arn.rpartition("/")[2] for arn in self.arc.managed if f":{self.service}:" in arn]
        return {name: self.client("eks").describe_cluster(name=name)["cluster"]["tags"] for name in names}

    def _delete(self, target: Target) -> None:
        ec2 = self.client("ec2")
        tagged = [{"Name": "tag-key", "Values": [f"kubernetes.io/cluster/{target.name}"]}]
        found = ec2.describe_instances(Filters=tagged)["Reservations"]
        ec2.terminate_instances(InstanceIds=[node["InstanceId"] for each in found for node in each["Instances"]])
        self.client("eks").delete_cluster(name=target.name)


def _split(tags: Mapping[str, str | None]) -> tuple[dict[str, str], list[str]]:
    """Split tag changes into the tags to set and the keys to remove. A value of None means that the tag is removed."""
    written = {key: value for key, value in tags.items() if value is not None}
    return written, [key for key in tags if key not in written]
