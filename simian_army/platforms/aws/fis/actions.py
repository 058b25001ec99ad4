"""Classify FIS actions by their effect on resources, based on AWS's action reference.

For an action that is not listed here, the worst case is assumed.
"""

import json
import re
from collections.abc import Mapping
from datetime import timedelta

from msgspec import field

from simian_army.core.util.conversion import convert
from simian_army.core.util.values import Value

STOP = "aws:ec2:stop-instances"
TERMINATE = "aws:ec2:terminate-instances"
INTERRUPT = "aws:ec2:send-spot-instance-interruptions"
COMMAND = "aws:ssm:send-command"
DISRUPT = "aws:network:disrupt-connectivity"
REBOOT = "aws:ec2:reboot-instances"
REBOOT_DB = "aws:rds:reboot-db-instances"

_PASSIVE = frozenset({"aws:cloudwatch:assert-alarm-state", "aws:fis:wait"})

_STOPPING = frozenset(
    {
        "aws:ebs:pause-volume-io",
        "aws:elasticache:interrupt-cluster-az-power",
        "aws:elasticache:replicationgroup-interrupt-az-power",
        "aws:rds:failover-db-cluster",
        REBOOT,
        REBOOT_DB,
    }
)
"""Actions that temporarily take down an instance, or the writer of a database or cache."""

_DEGRADING = frozenset(
    {
        "aws:dsql:cluster-connection-failure",
        "aws:dynamodb:global-table-pause-replication",
        "aws:ebs:volume-io-latency",
        "aws:ec2:api-insufficient-instance-capacity-error",
        "aws:ec2:asg-insufficient-instance-capacity-error",
        "aws:fis:inject-api-internal-error",
        "aws:fis:inject-api-throttle-error",
        "aws:fis:inject-api-unavailable-error",
        "aws:kinesis:stream-expired-iterator-exception",
        "aws:kinesis:stream-provisioned-throughput-exception",
        "aws:lambda:invocation-add-delay",
        "aws:lambda:invocation-error",
        "aws:lambda:invocation-http-integration-response",
        "aws:network:route-table-disrupt-cross-region-connectivity",
    }
)
"""Actions that have no lasting effect, and leave every instance available."""

_SOME_TRAFFIC = ("dynamodb", "prefix-list", "s3", "s3express")
"""The ``scope`` values for which ``aws:network:disrupt-connectivity`` leaves a subnet reachable within its VPC."""

_STRESS = (
    r"arn:[a-z-]+:ssm:[a-z0-9-]*::document/AWSFIS-Run-"
    r"(CPU-Stress|Disk-Fill|IO-Stress|Memory-Stress|Network-(Blackhole-Port|(Latency|Packet-Loss)(-Sources)?))"
)
"""Matches the AWS-owned SSM documents that roll back their own changes. AWS-owned ARNs have no account ID."""

_DURATIONS = ("duration", "startInstancesAfterDuration", "durationBeforeInterruption", "maxDuration")
_SPOT_NOTICE = timedelta(minutes=2)


class Effect(Value):
    """An action's effect. ``stops`` is True if it stops instances, and ``remains`` describes any lasting change."""

    stops: bool
    remains: str = ""


class Action(Value, rename="camel"):
    """An action in an FIS experiment template.

    The values of ``targets`` are names that refer to the template's top-level target definitions.
    """

    action_id: str
    parameters: Mapping[str, str] = field(default_factory=dict)
    targets: Mapping[str, str] = field(default_factory=dict)
    start_after: tuple[str, ...] = ()

    @property
    def is_passive(self) -> bool:
        """True if the action only waits or reads."""
        return self.action_id in _PASSIVE

    @property
    def ends_instances(self) -> bool:
        """True if an Auto Scaling group has to replace the instances that the action affects."""
        return self.action_id in (STOP, TERMINATE, INTERRUPT)

    @property
    def is_stress(self) -> bool:
        """True if the action runs one of AWS's SSM documents that temporarily stress an instance."""
        return self.action_id == COMMAND and bool(re.fullmatch(_STRESS, self.parameters.get("documentArn", "")))

    @property
    def effect(self) -> Effect:
        """The action's effect. For an unknown action, the worst case is assumed."""
        name = self.action_id
        parameters = self.parameters
        if name in _DEGRADING or name in _STOPPING or self.is_passive or self.is_stress:
            return Effect(stops=name in _STOPPING)
        if name == DISRUPT:
            return Effect(stops=parameters.get("scope") not in _SOME_TRAFFIC)
        remains = {
            STOP: "" if "startInstancesAfterDuration" in parameters else "leaves instances stopped",
            TERMINATE: "terminates instances",
            INTERRUPT: "terminates or stops Spot Instances",
            COMMAND: "runs an SSM document that may not roll back its changes",
        }
        return Effect(stops=True, remains=remains.get(name, "is not a known action, so it may be irreversible"))

    @property
    def length(self) -> timedelta:
        """The action's duration according to its parameters.

        Raises:
            ValueError: a parameter is not a valid duration.
        """
        lengths = [convert(self.parameters[name], timedelta) for name in _DURATIONS if name in self.parameters]
        return max(lengths, default=timedelta(0)) + (_SPOT_NOTICE if self.action_id == INTERRUPT else timedelta(0))

    @property
    def stress_seconds(self) -> int | None:
        """How long the action's AWS Systems Manager (SSM) document runs, in seconds, or None if unknown.

        This is the document's ``DurationSeconds`` parameter, which is independent of the action's own duration.
        """
        try:
            seconds = json.loads(self.parameters["documentParameters"])["DurationSeconds"]
            return max(map(int, seconds)) if isinstance(seconds, list) else int(seconds)
        except KeyError, TypeError, ValueError, OverflowError, RecursionError:
            return None
