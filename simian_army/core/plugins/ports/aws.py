"""The AWS operations available to faults and guards."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from simian_army.core.model.entities import Health, Json, Mark, Target
from simian_army.core.util.clock import Clock
from simian_army.core.util.values import Value

LATENCY_DOCUMENT = "AWSFIS-Run-Network-Latency-Sources"
"""Amazon's Systems Manager document for ``instance-latency``, and the only one that the generated policy allows."""

PERIOD = 60
"""The seconds that one CloudWatch data point covers."""

SETTLING = 180.0
"""The seconds after a minute's end from which its counts are taken to be complete.

CloudWatch adds to a minute as data arrives. AWS gives no limit, and Netflix's Atlas waits two minutes for an ALB.
"""


class AwsRegion(Protocol):
    """Sends arbitrary requests to one account and region. Service and operation names follow boto3 and the AWS API."""

    def read(self, service: str, operation: str, **params: Any) -> dict[str, Any]:
        """Send a read-only request, with retries, and return the response."""
        ...

    def each(self, service: str, operation: str, key: str, **params: Any) -> list[Any]:
        """Send a paginated read request, and return the items under ``key`` from all pages of the response."""
        ...

    def act(self, service: str, operation: str, **params: Any) -> dict[str, Any]:
        """Send a mutating request, without retries, and return the response."""
        ...


class AwsPort(Protocol):
    """The interface for reading and modifying AWS resources, such as EC2 instances.

    Every request has a timeout, and writes are never retried. Any method may raise ``Forbidden``, ``Gone`` or
    ``PlatformError``. A write may also raise ``Unknown`` if there is no response, or ``Refused`` if AWS rejects the
    write because of stop or termination protection, a rate limit or the resource's state.
    """

    @property
    def clock(self) -> Clock:
        """The clock against which a fault's deadline is set."""
        ...

    def health(self, target: Target) -> Health:
        """Return the health of the target's group, as ``Platform.health`` does."""
        ...

    def get(self, target: Target) -> dict[str, Any] | None:
        """Return the target as the API describes it, with ``Tags`` as a mapping.

        Return None if the target does not exist or is a terminated instance.
        """
        ...

    def region(self, target: Target) -> AwsRegion:
        """Return the client for the target's account and region."""
        ...

    def get_all(self, targets: Sequence[Target], expected: str = "") -> Mapping[str, dict[str, Any]]:
        """Read several instances in one account and region. Return them as ``get`` does, keyed by target ID.

        Instances that are gone or unreadable are omitted. For a much faster read, set ``expected`` to the state that
        you expect, such as ``running``. Instances in that state may then come back with only their ``State`` and the
        ``Tags`` that record an active fault.
        """
        ...

    def stop(self, target: Target) -> str:
        """Stop an instance, and return its previous state: ``running``, ``stopped`` and so on."""
        ...

    def start(self, target: Target) -> None:
        """Start an instance."""
        ...

    def check_start(self, target: Target) -> None:
        """Ask AWS whether an instance may be started, with a dry run. Raise ``Forbidden`` if it may not."""
        ...

    def start_all(self, targets: Sequence[Target]) -> None:
        """Start several instances in one account and region. After an error, some of them may have been started."""
        ...

    def terminate(self, target: Target) -> None:
        """Terminate an instance. If it belongs to an Auto Scaling group, the group launches a replacement."""
        ...

    def protected(self, target: Target) -> bool:
        """Return True if an instance has termination protection. Auto Scaling groups ignore this protection."""
        ...

    def ecs_hosts(self, instances: Sequence[Target]) -> Mapping[str, str]:
        """Return the ECS hosts among these instances, which are in one account and region.

        The result maps each host's instance ID to the evidence, such as ``cluster shop``. If the IAM policy does not
        allow listing the hosts, they are recognised only by their tags.
        """
        ...

    def cluster_nodes(self, instances: Sequence[Target]) -> Mapping[str, str]:
        """Return the name of each instance's Node in the fleet's Kubernetes cluster, keyed by instance ID.

        The result is empty if the fleet has no cluster, or may not list its Nodes.
        """
        ...

    def allows_ecs_hosts(self) -> bool:
        """Return True if the configuration allows faults on ECS hosts, whether or not their tasks have opted in."""
        ...

    def has_instance_store(self, target: Target, instance_type: str) -> bool:
        """Return True if this instance type has instance store volumes, which are erased when the instance stops."""
        ...

    def customer_keys(self, target: Target) -> Sequence[str]:
        """Return the KMS keys of an instance's volumes, excluding AWS managed keys.

        The caller that starts the instance needs ``kms:CreateGrant`` on these keys. Without that permission, AWS
        accepts the start request, but the instance stops again.
        """
        ...

    def suspend(self, target: Target, processes: Sequence[str]) -> None:
        """Suspend scaling processes, such as ``HealthCheck``, on an Auto Scaling group."""
        ...

    def resume(self, target: Target, processes: Sequence[str]) -> None:
        """Resume scaling processes on an Auto Scaling group. Processes that are not suspended are unaffected."""
        ...

    def mark(self, target: Target, mark: Mark) -> None:
        """Store a fault's signed mark in the target's tags, and verify that it was written.

        On an Auto Scaling group, the tags are not propagated to the group's instances.

        Raises:
            Refused: the target has another fault's mark, or the mark does not fit in the target's tags.
        """
        ...

    def unmark(self, target: Target, mark: Mark, obj: Json | None = None) -> None:
        """Remove the tags that hold ``mark``. Do nothing if the target has no mark, or has one from another run.

        Pass ``obj`` if you have just read the instance, to avoid reading it again. A mark that this process wrote is
        removed even if it is not visible yet, because AWS tags are eventually consistent.
        """
        ...

    def can_schedule_start(self) -> bool:
        """Return True if the configuration allows creating an AWS schedule that restarts a stopped instance.

        The schedule is a safety net in case the agent fails to restart the instance itself.
        """
        ...

    def schedule_start(self, target: Target, mark: Mark) -> None:
        """Create an AWS schedule that restarts the stopped instance shortly after the fault is due to end.

        The end time is read from ``mark``, the fault's signed record.
        """
        ...

    def cancel_start(self, target: Target, mark: Mark) -> bool:
        """Cancel the instance's scheduled restart (see ``schedule_start``). Return False if none was scheduled."""
        ...

    def describe_marks(self, obj: Json) -> str:
        """Describe the marks (tags that record an active fault) on a resource, including those from other fleets.

        ``obj`` is a result of ``get``. Return an empty string if it has no marks.
        """
        ...

    def has_mark(self, obj: Json, mark: Mark) -> bool:
        """Return True if a resource has any of the tags that store this fault's mark. ``obj`` is a result of ``get``.

        AWS tags are eventually consistent, so new tags may not be visible yet. The result is therefore also True if
        this process wrote the mark and the resource shows no marks at all.
        """
        ...


class Alarm(Value):
    """A CloudWatch alarm. ``scope`` is account/region, and ``state`` is ``OK``, ``ALARM`` or ``INSUFFICIENT_DATA``.

    ``window`` is the number of seconds of data that it evaluates; None if it has no period, like a composite alarm.
    ``evaluation`` is AWS's ``EvaluationState``, such as ``PARTIAL_DATA``; empty if the evaluation was complete.
    ``actions_off`` is ``disabled`` or ``suppressed`` if the alarm changes its state without notifying anyone.
    """

    name: str
    scope: str
    state: str
    reason: str
    window: float | None = None
    evaluation: str = ""
    actions_off: str = ""


def addresses_of_aws(obj: Json) -> list[str]:
    """Return the instance's AWS-owned public IP addresses. Elastic IPs are excluded, as they belong to an account."""
    associations = [interface.get("Association") or {} for interface in obj.get("NetworkInterfaces") or ()]
    return [
        str(association["PublicIp"])
        for association in associations
        if association.get("PublicIp") and not str(association.get("IpOwnerId")).isdigit()
    ]
