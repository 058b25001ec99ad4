"""Simulate what Auto Scaling does around a termination: draining, launching replacements, and instance refreshes."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import Any, ClassVar
from uuid import uuid4

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.embedded.aws_additions.base import (
    MOTO_LOCK,
    Addition,
    AwsError,
    AwsRequest,
    Body,
    HttpAnswer,
    write_answer,
)
from simian_army.embedded.aws_additions.ec2 import exposes_tags

_DRAINING = {"State": "draining", "Reason": "Target.DeregistrationInProgress"}
_LAUNCHING = ("SetDesiredCapacity", "TerminateInstanceInAutoScalingGroup", "TerminateInstances")


class AutoScaling(Addition):
    """Keeps target groups in step with their Auto Scaling groups, and records scaling activities.

    - ``drain``: the seconds for which an instance keeps running after its group was asked to terminate it.
    - ``activities``: the scaling activities, oldest first.
    - ``refreshes``: the instance refreshes, oldest first. They replace no instances, and a test sets their ``Status``.
    - ``changed``: the group fields that moto does not store, such as ``TrafficSources``, by group name.
    """

    service: ClassVar[str] = "autoscaling"

    def __init__(self) -> None:
        self.clock: Clock = SystemClock()
        self.drain = 0.0
        self.activities: list[Body] = []
        self.refreshes: list[Body] = []
        self.changed: dict[str, Body] = {}
        self._warm: set[str] = set()
        self._unregistered: set[str] = set()
        self._drained_at: dict[str, datetime] = {}

    def answer(self, request: AwsRequest) -> HttpAnswer:
        if self._drained_at:
            self._finish_drains()
        if request.action in _LAUNCHING:
            with self._launching():
                return super().answer(request)
        is_changed = self.changed or self._warm
        if request.action == "DescribeAutoScalingGroups" and is_changed:
            return write_answer(request, self._describe_groups(request))
        if request.action != "DescribeTargetHealth":
            return super().answer(request)

        _register_members(request.params["TargetGroupArn"])
        if not (self._drained_at or self._unregistered):
            return request.pass_on()
        listed = request.usual_answer()["TargetHealthDescriptions"]
        targets = [each for each in listed if each["Target"]["Id"] not in self._unregistered]
        for each in targets:
            if each["Target"]["Id"] in self._drained_at:
                each["TargetHealth"] = _DRAINING
        return write_answer(request, {"TargetHealthDescriptions": targets})

    def move_to_warm_pool(self, name: str) -> None:
        """Keep this instance running with its group's tags, but stop listing and counting it as a member."""
        self._warm.add(name)

    def fail_launches(self, name: str, message: str) -> None:
        """Make all further launches of a group fail with this status message."""

        def fail(*_: object) -> None:
            description = f"Launching a new EC2 instance.  Status Reason: {message}"
            self._record(name, description, StatusCode="Failed", StatusMessage=message)

        with MOTO_LOCK:
            (group,) = (group for group in _groups() if group.name == name)
            group.replace_autoscaling_group_instances = fail

    def terminate_instance_in_auto_scaling_group(self, request: AwsRequest) -> Body:
        """Terminate an instance, after draining it if ``drain`` is set. Its replacement starts immediately."""
        name = request.params["InstanceId"]
        with MOTO_LOCK:
            group, member = next((pair for pair in _members() if pair[1].instance.id == name), (None, None))
        if group is None or member is None:
            return request.usual_answer()

        description = f"Terminating EC2 instance: {name}"
        if not self.drain:
            request.usual_answer()
            return {"Activity": self._record(group.name, description, StatusCode="Successful")}
        with MOTO_LOCK:
            member.lifecycle_state = "Terminating"
            self._drained_at[name] = self.clock.now() + timedelta(seconds=self.drain)
            group.set_desired_capacity(group.desired_capacity)
        return {"Activity": self._record(group.name, description, StatusCode="WaitingForELBConnectionDraining")}

    def describe_scaling_activities(self, request: AwsRequest) -> Body:
        """Return a group's terminations and failed launches, newest first."""
        name = request.params.get("AutoScalingGroupName")
        return {"Activities": [each for each in self.activities[::-1] if name in (None, each["AutoScalingGroupName"])]}

    def start_instance_refresh(self, request: AwsRequest) -> Body:
        """Start an instance refresh, which stays in progress."""
        refresh_id = str(uuid4())
        about = {"InstanceRefreshId": refresh_id, "AutoScalingGroupName": request.params["AutoScalingGroupName"]}
        self.refreshes.append({**about, "Status": "InProgress", "StartTime": self.clock.now()})
        return {"InstanceRefreshId": refresh_id}

    def describe_instance_refreshes(self, request: AwsRequest) -> Body:
        """Return a group's instance refreshes, newest first."""
        name = request.params["AutoScalingGroupName"]
        with MOTO_LOCK:
            if all(group.name != name for group in _groups()):
                raise AwsError("ValidationError", f"Group {name} not found")
        return {"InstanceRefreshes": [each for each in self.refreshes[::-1] if each["AutoScalingGroupName"] == name]}

    def _describe_groups(self, request: AwsRequest) -> Body:
        response = request.usual_answer()
        for group in response["AutoScalingGroups"]:
            members = [each for each in group["Instances"] if each["InstanceId"] not in self._warm]
            group["DesiredCapacity"] -= len(group["Instances"]) - len(members)
            group["Instances"] = members
            group.update(self.changed.get(group["AutoScalingGroupName"], {}))
        return response

    @contextmanager
    def _launching(self) -> Iterator[None]:
        """Apply the groups' tags, lifecycle hooks and suspended processes to the launches that a request causes."""
        with MOTO_LOCK:
            before = {member.instance.id for _, member in _members()}
            rejected = {group.name: key for group, member in _members() if (key := _rejected_key(group, member))}
        for name, key in rejected.items():
            self.fail_launches(name, f"'{key}' is not a valid tag key. Launching EC2 instance failed.")
        yield
        with MOTO_LOCK:
            for group, member in _members():
                if member.instance.id in before:
                    continue
                if any(each["ProcessName"] == "AddToLoadBalancer" for each in group.suspended_processes):
                    self._unregistered.add(member.instance.id)
                if _has_launch_hook(group):
                    member.lifecycle_state = "Pending:Wait"

    def _record(self, group: str, description: str, **status: str) -> Body:
        about = {"ActivityId": str(uuid4()), "AutoScalingGroupName": group, "Cause": "a user request"}
        self.activities.append({**about, "Description": description, "StartTime": self.clock.now(), **status})
        return self.activities[-1]

    def _finish_drains(self) -> None:
        with MOTO_LOCK:
            drained = {name for name, at in self._drained_at.items() if at <= self.clock.now()}
            for group, member in list(_members()):
                if member.instance.id in drained:
                    member.instance.terminate()
                    group.instance_states.remove(member)
                    del self._drained_at[member.instance.id]


def _register_members(arn: str) -> None:
    """Register new instances with a target group, and deregister the terminated ones. moto does each only sometimes."""
    with MOTO_LOCK:
        for group in _groups():
            backend = group.autoscaling_backend
            if arn in group.target_group_arns and arn in backend.elbv2_backend.target_groups:
                backend.update_attached_target_groups(group.name)
                terminated = [each.id for each in backend.ec2_backend.all_instances() if each.state == "terminated"]
                backend.elbv2_backend.notify_terminate_instances(terminated)


def _rejected_key(group: Any, member: Any) -> str:
    """Return a propagated tag key that fails the launch of another instance like this member, if there is one."""
    return next((key for key in group.get_propagated_tags() if exposes_tags(member.instance) and "/" in key), "")


def _has_launch_hook(group: Any) -> bool:
    hooks = group.autoscaling_backend.describe_lifecycle_hooks(group.name)
    return any(hook.lifecycle_transition == "autoscaling:EC2_INSTANCE_LAUNCHING" for hook in hooks)


def _groups() -> Iterator[Any]:
    """Yield moto's own object for each Auto Scaling group, because its API can neither drain nor fail a launch."""
    from moto.autoscaling.models import autoscaling_backends

    for account in autoscaling_backends.values():
        for backend in account.values():
            yield from backend.autoscaling_groups.values()


def _members() -> Iterator[tuple[Any, Any]]:
    for group in _groups():
        yield from ((group, member) for member in group.instance_states)
