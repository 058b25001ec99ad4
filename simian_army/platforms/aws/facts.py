"""Validate AWS's descriptions of instances and Auto Scaling groups, and extract the values for ``Target.facts``."""

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from msgspec import field

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.fields import at, items_at
from simian_army.core.model.tested_workloads import IMAGES, REVISION
from simian_army.core.util.text import limited_texts, whole_number
from simian_army.core.util.values import Value

if TYPE_CHECKING:
    from simian_army.platforms.aws.client import RegionClient

type Obj = dict[str, Any]

TEMPLATE_VERSION = "aws:ec2launchtemplate:version"
"""The tag that records an instance's launch template version. Only AWS can set it."""

IN_SERVICE = "InService"

INCLUDE_MANAGED = {"IncludeManagedResources": True}
"""The request parameter that makes EC2 also list AWS-managed resources, such as EKS Auto Mode nodes.

EC2 hides these resources by default. Pass this parameter when listing the resources that a fault affects. Target
discovery omits it, because only AWS may stop a managed instance.
"""

MEMBER = "aws:autoscaling:groupName"
"""The tag that names an instance's Auto Scaling group. Only AWS can set it."""

TRAFFIC_SOURCES = {"elb": "a Classic Load Balancer", "vpc-lattice": "VPC Lattice"}
"""The traffic sources whose health checks we cannot read, keyed by Auto Scaling's name for their type."""


def instance(raw: Any) -> dict[str, Any]:
    """Parse AWS's description of an EC2 instance, converting its tags to a mapping.

    Raises:
        ValueError: a required field is missing.
    """
    return _parse(raw, "InstanceId", "LaunchTime", ("State.Name",))


def group(raw: Any) -> dict[str, Any]:
    """Parse AWS's description of an Auto Scaling group, converting its tags to a mapping.

    Raises:
        ValueError: a required field is missing.
    """
    return _parse(raw, "AutoScalingGroupName", "CreatedTime", ("AutoScalingGroupARN",))


def facts_of(kind: str, obj: Json, group: str) -> dict[str, Any]:
    """Return the ``Target.facts`` of an instance or an Auto Scaling group.

    An instance has these keys:

    - ``state`` and ``group``.
    - ``lifecycle``: the purchasing option, such as ``spot`` or ``on-demand``.
    - ``rootDevice``: ``ebs`` or ``instance-store``.
    - ``Name``: the value of the Name tag.
    - ``host``: the private DNS name, which may also be the instance's Kubernetes node name.

    An Auto Scaling group has ``desired``, ``minimum``, ``maximum``, ``inService`` and ``suspended``.
    """
    if kind == "instance":
        return {
            "state": state(obj),
            "lifecycle": lifecycle(obj),
            "rootDevice": str(obj.get("RootDeviceType") or ""),
            "group": group,
            "Name": obj["Tags"].get("Name", ""),
            "host": str(obj.get("PrivateDnsName") or ""),
        }
    return {
        "desired": obj.get("DesiredCapacity"),
        "minimum": obj.get("MinSize"),
        "maximum": obj.get("MaxSize"),
        "inService": len(in_service(obj)),
        "suspended": suspended(obj),
    }


def subject_facts(obj: Json) -> dict[str, Any]:
    """Return an instance's AMI and launch template version as ``Target.facts`` entries. Unset values are omitted."""
    image = obj.get("ImageId")
    version = obj["Tags"].get(TEMPLATE_VERSION)
    return {**({IMAGES: {"ami": str(image)}} if image else {}), **({REVISION: version} if version else {})}


def places(obj: Json, region: str) -> dict[str, list[str]]:
    """Return a resource's region and Availability Zones, for ``Target.facts["places"]``."""
    zone = at(obj, "Placement.AvailabilityZone")
    zones = obj.get("AvailabilityZones")
    names = [name for name in ([zone] if zone else zones if isinstance(zones, list) else []) if isinstance(name, str)]
    return {"node": [], "region": [region], **({"zone": names} if names else {})}


def some_facts(known: Json, obj: Json, names: Iterable[str]) -> dict[str, Any]:
    """Return a ``Target.facts`` entry for each of ``names``. A name that is not found gets the value None.

    A name is looked up first in ``known``, and then as a path in ``obj``, such as ``Placement.Tenancy``.
    """
    return {name: known[name] if name in known else at(obj, name) for name in names}


def state(obj: Json) -> str:
    """Return the state of an instance: ``running``, ``stopped`` and so on."""
    return str(at(obj, "State.Name") or "")


def lifecycle(obj: Json) -> str:
    """Return an instance's purchasing option, such as ``on-demand`` or ``spot``."""
    return str(obj.get("InstanceLifecycle") or "on-demand")


def exposes_tags(obj: Json) -> bool:
    """Return True if an instance exposes its tags in its metadata, which makes AWS reject tag keys with a ``/``."""
    return bool(at(obj, "MetadataOptions.InstanceMetadataTags") == "enabled")


def in_service(obj: Json) -> list[str]:
    """Return the IDs of the healthy, in-service instances in an Auto Scaling group."""
    return [
        str(member.get("InstanceId"))
        for member in items_at(obj, "Instances")
        if member.get("LifecycleState") == IN_SERVICE and str(member.get("HealthStatus")).lower() == "healthy"
    ]


def lifecycle_states(obj: Json) -> dict[str, str]:
    """Return the state of each instance in an Auto Scaling group, such as ``Pending:Wait``, keyed by instance ID."""
    return {str(member.get("InstanceId")): str(member.get("LifecycleState")) for member in items_at(obj, "Instances")}


def terminating(obj: Json) -> list[str]:
    """Return the IDs of the instances that an Auto Scaling group has taken out of service in order to terminate."""
    return [name for name, state in lifecycle_states(obj).items() if state.startswith("Terminat")]


def protected_from_scale_in(obj: Json) -> list[str]:
    """Return the IDs of the instances in an Auto Scaling group that have scale-in protection."""
    return [
        str(member.get("InstanceId")) for member in items_at(obj, "Instances") if member.get("ProtectedFromScaleIn")
    ]


def weights(obj: Json) -> dict[str, int]:
    """Return the weight of each healthy, in-service instance in an Auto Scaling group. The default weight is 1."""
    numbers = {
        str(member.get("InstanceId")): whole_number(str(member.get("WeightedCapacity") or 1))
        for member in items_at(obj, "Instances")
    }
    return {name: 1 if (number := numbers[name]) is None else number for name in in_service(obj)}


def changing_members(obj: Json) -> list[str]:
    """Describe the instances in an Auto Scaling group that are not in service.

    Return a sorted list of messages such as ``i-0a1b is Pending:Wait``.
    """
    return sorted(f"{name} is {state}" for name, state in lifecycle_states(obj).items() if state != IN_SERVICE)


def unchecked_traffic_sources(obj: Json) -> list[str]:
    """Return the kinds of an Auto Scaling group's traffic sources whose health checks we cannot read."""
    types = {source.get("Type") for source in items_at(obj, "TrafficSources")} - {"elbv2"}
    if obj.get("LoadBalancerNames"):
        types.add("elb")
    return sorted(TRAFFIC_SOURCES.get(str(kind), f"an unknown traffic source ({kind})") for kind in types)


def suspended(obj: Json) -> list[str]:
    """Return the sorted names of an Auto Scaling group's suspended processes, such as ``Launch``."""
    names = [process.get("ProcessName") for process in items_at(obj, "SuspendedProcesses")]
    return sorted(name for name in names if isinstance(name, str))


def born(text: Any) -> datetime:
    """Parse an AWS timestamp and return it in UTC. JSON services use Unix time, and the others use ISO 8601.

    Raises:
        ValueError: the value is not a valid timestamp.
    """
    if isinstance(text, str) and 0 < len(seconds := text.partition(".")[0]) < 12 and seconds.isdigit():
        return datetime.fromtimestamp(float(text), UTC)
    moment = datetime.fromisoformat(text) if isinstance(text, str) else None
    if moment is None or moment.tzinfo is None:
        raise ValueError(f"{text!r} is not a valid timestamp")
    return moment.astimezone(UTC)


def _parse(raw: Any, name: str, created: str, required: tuple[str, ...]) -> dict[str, Any]:
    if not isinstance(raw, dict):
        raise ValueError("not an object")
    missing = [path for path in (name, *required) if not isinstance(at(raw, path), str) or not at(raw, path)]
    if missing:
        raise ValueError(f"missing {', '.join(missing)}")
    born(raw.get(created))
    return {**raw, "Tags": tags_of(raw.get("Tags", []))}


def tag_list(tags: Mapping[str, str]) -> list[dict[str, str]]:
    """Convert a dictionary to AWS's list of ``Key`` and ``Value`` pairs."""
    return [{"Key": key, "Value": value} for key, value in tags.items()]


def tags_of(raw: Any) -> dict[str, str]:
    """Convert AWS's list of ``Key`` and ``Value`` pairs to a dictionary.

    Raises:
        ValueError: the list is malformed.
    """
    if not isinstance(raw, list) or not all(isinstance(tag, dict) for tag in raw):
        raise ValueError("the resource's tags are not a list")
    pairs = [(tag.get("Key"), tag.get("Value", "")) for tag in raw]
    if not all(isinstance(key, str) and isinstance(value, str) for key, value in pairs):
        raise ValueError("a tag has an invalid key or value")  # the unreadable tag could be an opt-out
    return limited_texts({str(key): str(value) for key, value in pairs})


class Storage(Value):
    """Determines how stopping an EC2 instance affects its disks.

    This class is thread-safe, and caches its instance type lookups.
    """

    _types: dict[str, bool] = field(default_factory=dict)

    def has_instance_store(self, region_client: RegionClient, instance_type: str) -> bool:
        """Return whether an instance type has instance store volumes, which are erased when the instance stops.

        Raises:
            Forbidden, PlatformError: the ``DescribeInstanceTypes`` request was denied or failed.
        """
        if instance_type not in self._types:
            found = region_client.read("ec2", "DescribeInstanceTypes", InstanceTypes=[instance_type])["InstanceTypes"]
            self._types[instance_type] = not found or found[0].get("InstanceStorageSupported") is not False
        return self._types[instance_type]

    def customer_keys(self, region_client: RegionClient, instance_id: str) -> list[str]:
        """Return the customer managed KMS keys that encrypt an instance's volumes.

        AWS-managed keys are omitted, because using them needs no extra permission.

        Raises:
            Forbidden, PlatformError: a volume or its key cannot be read.
        """
        attached = [{"Name": "attachment.instance-id", "Values": [instance_id]}]
        volumes = region_client.each("ec2", "DescribeVolumes", "Volumes", Filters=attached)
        keys = sorted({str(volume.get("KmsKeyId")) for volume in volumes if volume.get("Encrypted")})
        return [key for key in keys if not _is_managed_by_aws(region_client, key)]


def _is_managed_by_aws(region_client: RegionClient, key: str) -> bool:
    described = region_client.read("kms", "DescribeKey", KeyId=key).get("KeyMetadata")
    return isinstance(described, dict) and described.get("KeyManager") == "AWS"
