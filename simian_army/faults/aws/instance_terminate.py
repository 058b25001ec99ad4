"""The ``instance-terminate`` fault: terminate an EC2 instance."""

from collections.abc import Iterator
from typing import ClassVar

from simian_army.core.evidence.cloud_problems import READ_ACTIVITIES
from simian_army.core.model.entities import Evidence, Fault, Json, Mark
from simian_army.core.model.params import Param, Params, read_params
from simian_army.core.util.errors import PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.faults.aws.common import GROUP_PERMISSIONS, READ_PERMISSIONS, MomentaryFault
from simian_army.faults.aws.container_hosts import (
    ECS_HOST_PERMISSIONS,
    expect_no_container_host,
    never_on_nodes,
)
from simian_army.faults.aws.scale_in import ACCEPT, RISK, expect_unprotected, protection_warnings
from simian_army.faults.aws.scaling_groups import (
    describe_groups,
    expect_in_service,
    expect_no_refresh,
    expect_replacement,
)
from simian_army.platforms.aws import facts
from simian_army.platforms.aws.groups import ASG, parse_group
from simian_army.platforms.aws.refreshes import READ_REFRESHES
from simian_army.platforms.aws.target_health import READ_HEALTH

DETECTION = 180.0
"""The seconds that Auto Scaling gets to notice a dead instance. AWS says only that it checks periodically."""

UNCHECKED_TRAFFIC = "unchecked-traffic"
"""The risk of terminating the last healthy instance, because the health checks of a traffic source are not read."""

_REPLACING = {"HealthCheck", "ReplaceUnhealthy", "Terminate"}
"""The Auto Scaling processes without which a dead instance is not replaced."""


class InstanceTerminate(MomentaryFault):
    """Terminate an EC2 instance. Its Auto Scaling group starts a new one.

    - An instance outside a group is not replaced, so terminating it requires
      `safety.allow_irreversible: [instance-terminate]`.
    - Denied for instances with termination protection, and for [container hosts](../guides/aws.md#container-hosts).
    - Denied for instances with scale-in protection, unless `accept` overrides it.
    - Denied if the health of its group's load balancer targets cannot be read. For a Classic Load Balancer or VPC
      Lattice, `accept` can override this.
    - Denied if the instance is not `InService`, or its group could not replace it, as during an instance refresh.
    """

    name: ClassVar[str] = "instance-terminate"
    target_kind: ClassVar[str] = "instance"
    afterwards: ClassVar[str] = "if the instance is in an Auto Scaling group, the group launches a replacement"
    params: ClassVar[Params] = {
        "accept": replace(ACCEPT, choices=(RISK, UNCHECKED_TRAFFIC)),
        "abrupt": Param(bool, "fail the server, without draining or shutting down", default=False),
    }
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        *GROUP_PERMISSIONS,
        *ECS_HOST_PERMISSIONS,
        ("ec2:DescribeInstanceAttribute",),
        ("ec2:TerminateInstances",),
        ("autoscaling:TerminateInstanceInAutoScalingGroup",),
    )
    optional_permissions: ClassVar[tuple[tuple[str], ...]] = ((READ_ACTIVITIES,), (READ_REFRESHES,))
    fallback_permissions: ClassVar[tuple[tuple[str], ...]] = (
        (READ_HEALTH,),
    )  # only groups with a load balancer use it

    def applied_params(self, fault: Fault) -> Json:
        """Return whether the termination is abrupt, so that a retest names the difference."""
        return {"abrupt": _is_abrupt(fault)}

    def detection_takes(self, fault: Fault) -> float:
        """Return the seconds that Auto Scaling may take to notice that the instance is gone."""
        return DETECTION if _is_abrupt(fault) else 0.0

    def always_denied_because(self, fault: Fault) -> str:
        """Return why the fault would harm a Kubernetes node, if it would."""
        return never_on_nodes(self.port, fault)

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        obj = self.port.get(fault.target)
        state = "terminated" if obj is None else str(obj["State"]["Name"])
        if obj is None or state != "running":
            raise Refused(f"{fault.target}: the instance is {state}, not running")
        expect_no_container_host(self.port, fault.target, obj)
        if self.port.protected(fault.target):
            raise Refused(f"{fault.target}: termination protection is enabled (DisableApiTermination)")
        expect_unprotected(self.port, fault, [fault.target])
        expect_no_refresh(self.port, fault)
        if group := self._group(fault):
            expect_in_service(group, [fault.target])
            expect_replacement(self.port, group, [fault.target])
            self._expect_checked_targets(fault, group)
            if _is_abrupt(fault):
                _expect_detection(fault, group)
        return None

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Yield a warning if the fault overrides the instance's scale-in protection."""
        return protection_warnings(self.port, fault, [fault.target])

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark  # a momentary fault leaves no mark
        if not _is_abrupt(fault):
            self.port.terminate(fault.target)
            return
        instances = [fault.target.name]
        self.port.region(fault.target).act("ec2", "TerminateInstances", InstanceIds=instances, SkipOsShutdown=True)

    def observe(self, fault: Fault) -> Evidence:
        obj = self.port.get(fault.target)
        if obj is None:
            return Evidence(holds=True, detail="terminated")
        state = str(obj["State"]["Name"])
        if state == "running" and fault.target.name in facts.terminating(self._group(fault)):
            # Do not wait for the drain: it takes 5 minutes by default, and the instance gets no new requests.
            return Evidence(holds=True, detail="its group is draining the instance", facts={"state": state})
        # The shutdown takes minutes, and EC2 may report the instance as running for a few more seconds.
        return Evidence(
            state == "shutting-down", state, {"state": state}, under_way=state in ("running", "shutting-down")
        )

    def observe_recovery(self, fault: Fault) -> Evidence:
        """Check that the group is healthy without the instance. Auto Scaling counts a dead one until it notices."""
        health = self.port.health(fault.target).after(fault, fault.target.group)
        if health.unchecked:
            raise PlatformError(f"cannot check {health.unchecked}")
        if fault.target.id in health.up:
            return Evidence(holds=False, detail=f"{fault.target.group} still counts {fault.target.name} as in service")
        return Evidence(health.whole is not False, health.detail)

    def _group(self, fault: Fault) -> Json:
        """Return the description of the instance's Auto Scaling group; empty if it has none."""
        group = parse_group(fault.target.group)  # a fault that is read from the ledger has no tags
        names = [group.name] if group and group.kind == ASG else []
        return next(describe_groups(self.port, fault, names), {})

    def _expect_checked_targets(self, fault: Fault, group: Json) -> None:
        """Check that all target health is readable, as a broken replacement would otherwise look healthy."""
        sources = facts.unchecked_traffic_sources(group)
        if sources and UNCHECKED_TRAFFIC not in (fault.params.get("accept") or ()):
            raise Refused(
                f"{fault.target}: its group gets requests from {' and '.join(sources)}, whose health checks cannot be "
                f"read, so it may be the last healthy instance; to allow this, add {UNCHECKED_TRAFFIC} to the "
                "`accept` parameter"
            )
        for arn in group.get("TargetGroupARNs") or ():
            self.port.region(fault.target).read("elbv2", "DescribeTargetHealth", TargetGroupArn=arn)


def _is_abrupt(fault: Fault) -> bool:
    return fault.params.get("abrupt") is True


def _expect_detection(fault: Fault, group: Json) -> None:
    if suspended := sorted(_REPLACING.intersection(facts.suspended(group))):
        raise Refused(
            f"{fault.target}: its group would not replace a dead instance while these processes are suspended: "
            f"{', '.join(suspended)}; wait until they are resumed"
        )
