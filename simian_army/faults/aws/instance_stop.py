"""The ``instance-stop`` fault: stop an EC2 instance, and start it again."""

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import ClassVar

from msgspec import Struct, field

from simian_army.core.fault_options import STAYS
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Target
from simian_army.core.model.marks import marked_evidence
from simian_army.core.model.params import Param, Params, read_params
from simian_army.core.plugins.ports.aws import addresses_of_aws
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import Forbidden, NotYet, Refused, SimianError, Throttled
from simian_army.core.util.values import replace
from simian_army.faults.aws.common import (
    GROUP_PERMISSIONS,
    MAX_STEPS,
    READ_PERMISSIONS,
    AwsFault,
    expect_free,
    or_undo,
    under_mark,
)
from simian_army.faults.aws.container_hosts import (
    ECS_HOST_PERMISSIONS,
    expect_no_container_host,
    never_on_nodes,
)
from simian_army.platforms.aws.target_health import READ_TARGET_GROUPS, find_shifted_group

_GROUP_TAG = "aws:autoscaling:groupName"  # AWS puts it on the members of an Auto Scaling group
_RUNNING_STATES = ("running", "pending")
_SETTLED_STATES = ("running", "stopped")
_TERMINATED_STATES = ("shutting-down", "terminated")

_CUSTOMER_KEY = "customer-key"
_INSTANCE_STORE = "instance-store"
_PUBLIC_ADDRESS = "public-address"
RISKS = (_CUSTOMER_KEY, _INSTANCE_STORE, _PUBLIC_ADDRESS)
"""The reasons why a stopped instance might fail to restart, or lose its data or public address.

The fault is refused if one of them applies, unless the user lists it in the ``accept`` parameter.
"""

_STOPPED_ON_PURPOSE = (
    "",
    "Client.InstanceInitiatedShutdown",
    "Client.UserInitiatedHibernate",
    "Client.UserInitiatedShutdown",
    "Server.ScheduledStop",
)
"""The ``StateReason`` codes for a deliberate stop.

If a stopped instance has any other code, the revert concludes that AWS tried to start it and failed.
"""

_STARTED = "started"

# Phrases that describe the steps of a revert, used to build its result message.
_UNSCHEDULED = "schedule removed"
_NO_SCHEDULE = "no schedule left"

_MOST_SECONDS = 20.0
"""The time limit for one attempt at a batch revert, in seconds. The engine retries any unfinished reverts."""

_AT_ONCE = 8
"""The number of instances whose fault tags are removed concurrently during a batch revert."""

type Start = Callable[[Target], None]
"""A callback that starts one instance. It does nothing if a batch request has already started the instance."""


class _Revert(Struct):
    """Tracks the steps of one attempt to revert a fault. In a batch revert, it also stores the result."""

    fault: Fault
    mark: Mark
    steps: list[str] = field(default_factory=list)
    result: Evidence | None = None


class InstanceStop(AwsFault):
    """Stop an EC2 instance and start it again.

    - The instance is shut down, not hibernated, so any data in RAM is lost.
    - Denied if the instance could lose its public address or instance store, or might not restart, unless `accept`
      lists that risk.
    - Denied for Auto Scaling group members, Spot Instances, instances that boot from instance store, and [container
      hosts](../guides/aws.md#container-hosts).
    - Denied if IAM would not allow the restart, and during a zonal shift of the instance's load balancer.
    """

    clock: Clock = field(default_factory=SystemClock)
    _started: set[str] = field(default_factory=set)  # the MACs of the marks whose start request AWS accepted
    name: ClassVar[str] = "instance-stop"
    target_kind: ClassVar[str] = "instance"
    hides_target: ClassVar[bool] = True  # stopped instances are not candidates for other faults
    restores: ClassVar[tuple[str, ...]] = ("State.Name", "Tags")
    without_agent: ClassVar[str] = (
        "if `platforms.aws.scheduler_role` is set, AWS starts the instance again 2 min after the fault's deadline; "
        f"otherwise {STAYS}"
    )
    params: ClassVar[Params] = {
        "accept": Param(
            list[str],
            f"side effects that you accept (default: none). Include `{_CUSTOMER_KEY}` only if both the agent and "
            "`scheduler_role` have the `kms:CreateGrant` permission on the volumes' KMS keys",
            default=[],
            choices=RISKS,
            admin_only=True,
        )
    }
    undo: ClassVar[Mapping[str, str]] = {
        "state": "the instance's previous state, which is always `running`",
        "schedule": "whether an automatic restart was scheduled in EventBridge Scheduler and must be cancelled on "
        "revert",
    }
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        *GROUP_PERMISSIONS,
        *ECS_HOST_PERMISSIONS,
        (READ_TARGET_GROUPS,),
        ("ec2:DescribeInstanceTypes",),
        ("ec2:DescribeVolumes",),
        ("kms:DescribeKey",),
        ("ec2:CreateTags",),
        ("ec2:DeleteTags",),
        ("ec2:StopInstances",),
        ("ec2:StartInstances",),
        ("scheduler:CreateSchedule",),
        ("scheduler:DeleteSchedule",),
        ("iam:PassRole",),
    )
    optional_permissions: ClassVar[tuple[tuple[str], ...]] = GROUP_PERMISSIONS

    def always_denied_because(self, fault: Fault) -> str:
        """Return why the fault would harm a Kubernetes node, if it would."""
        return never_on_nodes(self.port, fault)

    def prepare(self, fault: Fault) -> Json | None:
        accepted = read_params(fault, self.params)["accept"]
        obj = expect_free(self.port, fault)
        reason = _refusal(obj)
        if reason:
            raise Refused(f"{fault.target}: {reason}")
        expect_no_container_host(self.port, fault.target, obj)
        for risk in RISKS:
            if risk not in accepted and (reason := self._risk(fault, obj, risk)):
                raise Refused(f"{fault.target}: {reason}; to allow this, add {risk} to the `accept` parameter")
        self._expect_restart_allowed(fault)
        if group := find_shifted_group(self.port.region(fault.target), obj):
            raise NotYet(f"{fault.target}: its target group {group} is in a zonal shift; wait until that has ended")
        return {"state": "running", **({"schedule": True} if self.port.can_schedule_start() else {})}

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Yield a warning for each risk that the user listed in ``accept``, if it applies to this instance."""
        obj = self.port.get(fault.target) if fault.params.get("accept") else None
        if obj is not None:
            yield from filter(None, (self._risk(fault, obj, str(risk)) for risk in fault.params["accept"]))

    def inject(self, fault: Fault, mark: Mark) -> None:
        under_mark(self.port, fault, mark, lambda: self._schedule_and_stop(fault, mark))

    def observe(self, fault: Fault) -> Evidence:
        obj = self.port.get(fault.target)
        if obj is None:
            return Evidence(holds=False, detail="the instance no longer exists")
        state = _state(obj)
        marked = bool(self.port.describe_marks(obj))
        effect = marked_evidence(state, is_changed=state in ("stopping", "stopped"), is_marked=marked)
        return replace(effect, facts={"state": state})

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        revert = _Revert(fault, mark)
        for _ in range(MAX_STEPS):  # the final read verifies the last change
            result = self._step(revert, self.port.get(fault.target), self.port.start)
            if result is not None:
                return result
        return _under_way(revert.steps)

    def revert_all(self, held: Sequence[tuple[Fault, Mark]]) -> list[Evidence]:
        """Revert many faults, reading and starting their instances in batches.

        Removing the fault tags (marks) still takes one request per instance, because the tag values differ between
        instances.
        """
        reverts = [_Revert(fault, mark) for fault, mark in held]
        deadline = self.clock.monotonic() + _MOST_SECONDS
        failure: Evidence | None = None
        try:
            for _ in range(MAX_STEPS):
                unfinished = [revert for revert in reverts if revert.result is None]
                if not unfinished or self.clock.monotonic() > deadline:
                    break
                self._step_all(unfinished, deadline)
        except Throttled:
            pass  # the next attempt handles the rest
        except SimianError as error:
            failure = _failed(error)
        return [revert.result or failure or _under_way([*revert.steps, "still in progress"]) for revert in reverts]

    def _step_all(self, reverts: Sequence[_Revert], deadline: float) -> None:
        """Take the next step of each revert.

        Raises:
            Throttled: there were too many requests; some of the steps may have been completed.
            Forbidden, PlatformError: the instances cannot be read.
        """
        # Instances in an unexpected state are read in full, which includes the reason why a start failed.
        expected = "running" if self._started.intersection(revert.mark.mac for revert in reverts) else "stopped"
        instances = self.port.get_all([revert.fault.target for revert in reverts], expected)
        start = self._start_all(reverts, instances)

        throttled = threading.Event()

        def step(revert: _Revert) -> None:
            if throttled.is_set() or self.clock.monotonic() > deadline:
                return
            try:
                revert.result = self._step_of_many(revert, instances.get(revert.fault.target.id), start)
            except Throttled:
                throttled.set()  # stop the other threads too
                raise

        # Individual starts are sent one at a time, because concurrent ones would soon be throttled.
        with ThreadPoolExecutor(1 if start == self.port.start else _AT_ONCE, "revert-stops") as pool:
            list(pool.map(step, reverts))

    def _start_all(self, reverts: Sequence[_Revert], instances: Mapping[str, Json]) -> Start:
        """Try to start all the instances with a single request.

        Return a fallback function to call for each instance. The fallback starts the instance if the batch request
        failed, and otherwise does nothing. If AWS throttles the batch request, raise ``Throttled``.
        """
        found = [(revert, instances.get(revert.fault.target.id)) for revert in reverts]
        to_start = [revert.fault.target for revert, obj in found if obj and self._must_start(revert, obj)]
        try:
            self.port.start_all(to_start)
        except Throttled:
            raise
        except SimianError:  # one invalid instance fails the whole request
            return self.port.start
        return lambda _target: None

    def _step_of_many(self, revert: _Revert, obj: Json | None, start: Start) -> Evidence | None:
        """Advance one revert in a batch by a single step.

        A ``SimianError`` other than ``Throttled`` is returned as a failed result, so the other reverts can continue.
        """
        try:
            if obj is None:  # it is gone, or cannot be read
                return self.revert(revert.fault, revert.mark)
            return self._step(revert, obj, start)
        except Throttled:
            raise
        except SimianError as error:
            return _failed(error)

    def _step(self, revert: _Revert, obj: Json | None, start: Start) -> Evidence | None:
        """Take the next step of a revert, based on the instance's current state (``obj``).

        Return the result of this revert attempt, or None if the caller should refresh ``obj`` and call this method
        again.
        """
        if obj is None or _state(obj) in _TERMINATED_STATES:
            self._unschedule(revert)
            return Evidence(holds=True, detail="the instance was terminated, so there is nothing to revert")
        state = _state(obj)
        if state not in _SETTLED_STATES:
            return _under_way([*revert.steps, f"{state}: waiting for AWS"])
        step = self._start if state == "stopped" else self._unmark
        return step(revert, obj, start)

    def _expect_restart_allowed(self, fault: Fault) -> None:
        """Refuse if the revert would be denied. A policy can allow stopping an instance without allowing its start."""
        try:
            self.port.check_start(fault.target)
        except Forbidden as error:
            raise Refused(f"{fault.target} could not be started again: {error}") from error

    def _risk(self, fault: Fault, obj: Json, risk: str) -> str:
        """Describe one risk of stopping this instance. ``risk`` is its name, such as ``public-address``.

        Return an empty string if the risk does not apply.
        """
        if risk == _INSTANCE_STORE:
            instance_type = str(obj.get("InstanceType"))
            erased = self.port.has_instance_store(fault.target, instance_type)
            return f"stopping this {instance_type} instance erases its instance store" if erased else ""
        if risk == _PUBLIC_ADDRESS:
            addresses = ", ".join(addresses_of_aws(obj))
            return f"public IPs that are not Elastic IPs ({addresses}) would change on restart" if addresses else ""
        keys = ", ".join(self.port.customer_keys(fault.target))
        return f"restarting the instance requires kms:CreateGrant on its volumes' KMS keys ({keys})" if keys else ""

    def _schedule_and_stop(self, fault: Fault, mark: Mark) -> None:
        if not _scheduled(fault):
            self._stop(fault)
            return
        # Create the schedule first: the agent and the watchdog could both die right after the stop.
        self.port.schedule_start(fault.target, mark)
        or_undo(lambda: self._stop(fault), lambda: self.port.cancel_start(fault.target, mark), "schedule")

    def _stop(self, fault: Fault) -> None:
        before = self.port.stop(fault.target)
        if before not in _RUNNING_STATES:
            raise Refused(f"{fault.target}: the instance was already {before}")

    def _must_start(self, revert: _Revert, obj: Json) -> bool:
        """Return whether the revert's next step is to start the instance.

        An instance that has the fault's tags may need to be started even if EC2 reports it as running. The API is
        eventually consistent, so it may not show the stop yet.
        """
        if _STARTED in revert.steps or _state(obj) not in _SETTLED_STATES:
            return False
        if _state(obj) == "running" and revert.mark.mac in self._started:
            return False
        # Start it even if our mark was removed, because the ledger records that we stopped it.
        return self.port.has_mark(obj, revert.mark) or (_state(obj) == "stopped" and not self.port.describe_marks(obj))

    def _start(self, revert: _Revert, obj: Json, start: Start) -> Evidence | None:
        """Start the stopped instance, unless this revert attempt has already done so or another fault is active on it.

        Return None if the caller should read the instance again to check that it started. Otherwise, return the result
        of the attempt.
        """
        if _STARTED in revert.steps:
            return _under_way(revert.steps)
        if not self._must_start(revert, obj):
            self._unschedule(revert)  # the schedule would undo the other fault
            return Evidence(
                holds=True, detail=f"not restarted: another fault is active ({self.port.describe_marks(obj)})"
            )
        start(revert.fault.target)
        self._started.add(revert.mark.mac)
        if failure := _start_failure(obj):
            return Evidence(
                holds=False, detail=f"AWS accepted the start request, but the instance stopped again: {failure}"
            )
        revert.steps.append(_STARTED)
        return None

    def _unmark(self, revert: _Revert, obj: Json, start: Start) -> Evidence | None:
        """Finish a revert once the instance is running: delete its restart schedule and the tags that mark the fault.

        Return None right after removing the tags, so that the caller reads the instance again to verify the removal.
        """
        steps = revert.steps
        if self._must_start(revert, obj):
            try:
                start(revert.fault.target)  # does nothing to a running instance
                self._started.add(revert.mark.mac)
            except Refused as refusal:  # the instance is stopping, and the read was stale
                rejected = f"the instance is listed as running, but AWS rejected the start request: {refusal}"
                return _under_way([*steps, rejected])
        self._unschedule(revert)
        if self.port.has_mark(obj, revert.mark):
            self.port.unmark(revert.fault.target, revert.mark, obj)
            steps.append(
                "mark removed" if _STARTED in steps else "the instance was already running; removed the fault's tags"
            )
            return None
        self._started.discard(revert.mark.mac)
        done = ", ".join(step for step in steps if step != _NO_SCHEDULE)
        unchanged = "nothing to undo: the instance is running and has no tags from this run"
        detail = f"{done} (verified)" if done else unchanged
        return Evidence(holds=True, detail=detail, facts={"state": "running"})

    def _unschedule(self, revert: _Revert) -> None:
        if not _scheduled(revert.fault) or {_UNSCHEDULED, _NO_SCHEDULE} & {*revert.steps}:
            return
        removed = self.port.cancel_start(revert.fault.target, revert.mark)
        revert.steps.append(_UNSCHEDULED if removed else _NO_SCHEDULE)


def _scheduled(fault: Fault) -> bool:
    """Return whether the fault scheduled an automatic restart of the instance.

    This uses the data saved for the revert, because the configuration may have changed since the injection.
    """
    return bool((fault.undo or {}).get("schedule"))


def _refusal(obj: Json) -> str:
    """Return the reason an instance cannot be stopped and restarted, or an empty string if it can."""
    state = _state(obj)
    lifecycle = str(obj.get("InstanceLifecycle") or "")
    if state != "running":
        return f"the instance is {state}, not running"
    if _GROUP_TAG in obj["Tags"]:
        return f"the instance belongs to the Auto Scaling group {obj['Tags'][_GROUP_TAG]}, which would replace it"
    if lifecycle:
        return f"a {lifecycle} instance might not start again after it is stopped"
    if obj.get("RootDeviceType") != "ebs":
        return (
            f"the root device type is {obj.get('RootDeviceType') or 'unknown'}, "
            "but only EBS-backed instances can be stopped"
        )
    return ""


def _start_failure(obj: Json) -> str:
    """Return why an instance failed to start, based on its ``StateReason``.

    Return an empty string if ``StateReason`` shows a deliberate stop rather than a failure.
    """
    reason = obj.get("StateReason") or {}
    code = str(reason.get("Code") or "")
    message = str(reason.get("Message") or "")
    if code in _STOPPED_ON_PURPOSE:
        return ""
    text = message if code in message else f"{code}: {message}"
    if code != "Client.InternalError":
        return text
    return f"{text}; if a volume has a customer-managed KMS key, allow kms:CreateGrant on that key"


def _state(obj: Json) -> str:
    return str(obj["State"]["Name"])


def _failed(error: SimianError) -> Evidence:
    return Evidence(holds=False, detail=f"{type(error).__name__}: {error}")


def _under_way(steps: list[str]) -> Evidence:
    return Evidence(holds=False, detail=", ".join(steps), under_way=True)
