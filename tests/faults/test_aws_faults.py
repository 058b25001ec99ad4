"""The AWS faults: when they are refused, and how they are reverted from each state."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from simian_army.core.model.entities import Fault, Json, Mark, Selector, Target
from simian_army.core.util.errors import Forbidden, PlatformError, Refused, SimianError, Throttled, Unknown
from simian_army.faults.aws.asg_suspend import AsgSuspend
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.aws.instance_terminate import InstanceTerminate
from simian_army.platforms.aws import marks as aws_marks
from simian_army.platforms.aws.groups import Arn
from simian_army.platforms.aws.mark_writer import Tagger
from simian_army.testing import FakeClock
from tests.marks import signed

INSTANCE = Target("aws", "instance", "arn:aws:ec2:r:1:instance/i-1", "i-1", "1/r", "", None, {})
GROUP = Target("aws", "asg", "arn:asg", "web", "1/r", "1/r/AutoScalingGroup/web", None, {})
STOP = Fault("instance-stop", INSTANCE, undo={"state": "running", "schedule": True})
SUSPEND = Fault("asg-suspend", GROUP, undo={"processes": ["Launch", "Terminate"]})


@dataclass
class FakeAws:
    """An AWS with one instance or Auto Scaling group. ``calls`` are the writes so far, ``errors`` what they raise.

    ``keys`` encrypt the volumes.
    """

    obj: dict[str, Any]
    errors: Mapping[str, SimianError] = field(default_factory=dict)
    is_protected: bool = False
    has_scheduler_role: bool = False
    keys: Sequence[str] = ()
    calls: list[str] = field(default_factory=list)

    def get(self, target: Target) -> Json:
        return dict(self.obj)

    def region(self, target: Target) -> FakeAws:
        return self

    def read(self, service: str, operation: str, **params: object) -> Json:
        return {}

    def each(self, service: str, operation: str, key: str, **params: object) -> list[Json]:
        return []

    def check_start(self, target: Target) -> None:
        pass

    def has_instance_store(self, target: Target, instance_type: str) -> bool:
        return "d." in instance_type

    def customer_keys(self, target: Target) -> Sequence[str]:
        return self.keys

    def allows_ecs_hosts(self) -> bool:
        return False

    def cluster_nodes(self, instances: object) -> dict[str, str]:
        return {}

    def ecs_hosts(self, instances: Sequence[Target]) -> dict[str, str]:
        return {}

    def protected(self, target: Target) -> bool:
        return self.is_protected

    def stop(self, target: Target) -> str:
        before = str(self.obj["State"]["Name"])
        self._write("stop", State={"Name": "stopped"})
        return before

    def start(self, target: Target) -> None:
        self._write("start", State={"Name": "running"})

    def get_all(self, targets: Sequence[Target], expected: str = "") -> Mapping[str, Json]:
        obj = self.obj if self.obj["State"]["Name"] != expected else {key: self.obj[key] for key in ("State", "Tags")}
        return {target.id: dict(obj) for target in targets}

    def start_all(self, targets: Sequence[Target]) -> None:
        if targets:
            self._write("start all", State={"Name": "running"})

    def suspend(self, target: Target, processes: Sequence[str]) -> None:
        self._write("suspend", SuspendedProcesses=[{"ProcessName": name} for name in processes])

    def resume(self, target: Target, processes: Sequence[str]) -> None:
        suspended = [one for one in self.obj["SuspendedProcesses"] if one["ProcessName"] not in processes]
        self._write(f"resume {' '.join(processes)}", SuspendedProcesses=suspended)

    def mark(self, target: Target, mark: Mark) -> None:
        self._write("mark", Tags={**self.obj["Tags"], **aws_marks.to_tags(mark)})

    def unmark(self, target: Target, mark: Mark, obj: Json | None = None) -> None:
        ours = aws_marks.tags_to_remove(self.obj["Tags"], mark)
        self._write("unmark", Tags={key: value for key, value in self.obj["Tags"].items() if key not in ours})

    def can_schedule_start(self) -> bool:
        return self.has_scheduler_role

    def schedule_start(self, target: Target, mark: Mark) -> None:
        self._write("schedule")

    def cancel_start(self, target: Target, mark: Mark) -> bool:
        self._write("unschedule")
        return True

    def describe_marks(self, obj: Json) -> str:
        return aws_marks.describe(obj["Tags"])

    def has_mark(self, obj: Json, mark: Mark) -> bool:
        return bool(aws_marks.tags_to_remove(obj["Tags"], mark))

    def _write(self, call: str, **changes: Any) -> None:
        self.calls.append(call)
        if error := self.errors.get(call):
            raise error
        self.obj.update(changes)


def sign(fault: Fault, run: str = "run-1", fleet: str = "shop") -> Mark:
    return signed(b"a key that only tests have", fleet, run, fault, datetime(2030, 1, 1, tzinfo=UTC))


def tags(fault: Fault, run: str = "run-1", fleet: str = "shop") -> Mapping[str, str]:
    """Return the tags of the mark that a fleet gives the fault in this run."""
    return aws_marks.to_tags(sign(fault, run, fleet))


def instance(state: str = "running", tags: Mapping[str, str] | None = None, **fields: Any) -> dict[str, Any]:
    return {"State": {"Name": state}, "RootDeviceType": "ebs", "Tags": {"app": "a", **(tags or {})}, **fields}


def interfaces(owner: str) -> list[Json]:
    """Return the network interfaces of an instance with a public address of this owner."""
    return [{"Association": {"PublicIp": "192.0.2.1", "IpOwnerId": owner}}, {}]


COSTLY = instance(InstanceType="m5d.large", NetworkInterfaces=interfaces("amazon"))
RISKS = ["customer-key", "instance-store", "public-address"]


def group(*suspended: str, tags: Mapping[str, str] | None = None) -> dict[str, Any]:
    return {"SuspendedProcesses": [{"ProcessName": name} for name in suspended], "Tags": {**(tags or {})}}


@pytest.mark.parametrize(
    ("kind", "target", "port", "params", "reason"),
    [
        (InstanceStop, INSTANCE, FakeAws(instance("stopped")), {}, "is stopped, not running"),
        (InstanceStop, INSTANCE, FakeAws(instance(InstanceLifecycle="spot")), {}, "a spot instance"),
        (InstanceStop, INSTANCE, FakeAws(instance(RootDeviceType=None)), {}, "unknown, but only EBS"),
        (InstanceStop, INSTANCE, FakeAws(instance(tags={"aws:autoscaling:groupName": "web"})), {}, "Scaling group web"),
        (InstanceStop, INSTANCE, FakeAws(instance(tags={"aws:eks:cluster-name": "shop"})), {}, "use node-drain"),
        (InstanceStop, INSTANCE, FakeAws(instance(tags=tags(STOP, fleet="bank"))), {}, "of fleet bank"),
        (InstanceStop, INSTANCE, FakeAws(instance()), {"force": True}, "has no parameter force; available: accept"),
        (
            InstanceStop,
            INSTANCE,
            FakeAws(instance()),
            {"accept": ["public-ip"]},
            "accept is ['public-ip']; use a list of cu",
        ),
        (
            InstanceStop,
            INSTANCE,
            FakeAws(COSTLY, keys=["arn:key"]),
            {"accept": RISKS[1:]},
            "requires kms:CreateGrant",
        ),
        (
            InstanceStop,
            INSTANCE,
            FakeAws(COSTLY),
            {"accept": RISKS[::2]},
            "m5d.large instance erases its instance store",
        ),
        (InstanceStop, INSTANCE, FakeAws(COSTLY), {"accept": RISKS[:2]}, "not Elastic IPs (192.0.2.1)"),
        (InstanceTerminate, INSTANCE, FakeAws(instance("stopped")), {}, "is stopped, not running"),
        (InstanceTerminate, INSTANCE, FakeAws(instance(), is_protected=True), {}, "termination protection"),
        (InstanceTerminate, INSTANCE, FakeAws(instance(tags={"karpenter.sh/nodepool": "a"})), {}, "Kubernetes node"),
        (AsgSuspend, GROUP, FakeAws(group("Launch", "Terminate")), {}, "Launch, Terminate) are already suspended"),
        (
            AsgSuspend,
            GROUP,
            FakeAws(group()),
            {"process": ["Launch"]},
            "has no parameter process; did you mean processes",
        ),
        (
            AsgSuspend,
            GROUP,
            FakeAws(group()),
            {"processes": ["launch"]},
            "processes is ['launch']; use a list of AZRebalance",
        ),
        (
            AsgSuspend,
            GROUP,
            FakeAws(group()),
            {"processes": "Launch"},
            "processes is 'Launch'; use a list of AZRebalance",
        ),
    ],
)
def test_what_could_not_be_restored_is_refused(
    kind: Any, target: Target, port: FakeAws, params: Json, reason: str
) -> None:
    with pytest.raises(Refused, match=re.escape(reason)):
        kind(port).prepare(Fault(kind.name, target, params))


def test_an_instance_is_stopped_if_it_loses_nothing_or_that_is_accepted() -> None:
    for port, params in (
        (FakeAws(instance(InstanceType="m5.large", NetworkInterfaces=interfaces("123456789012"))), {}),
        (FakeAws(COSTLY, keys=["arn:key"]), {"accept": RISKS}),
    ):
        assert InstanceStop(port).prepare(Fault("instance-stop", INSTANCE, params)) == {"state": "running"}


def test_what_is_accepted_and_true_for_an_instance_is_a_warning() -> None:
    fault = Fault("instance-stop", INSTANCE, {"accept": RISKS})
    assert len([*InstanceStop(FakeAws(COSTLY)).warnings(fault)]) == 2
    assert not [*InstanceStop(FakeAws(instance())).warnings(fault)]


@pytest.mark.parametrize(
    ("state", "tags", "calls", "holds"),
    [
        ("stopped", tags(STOP), ["start", "unschedule", "unmark"], True),
        ("stopped", {}, ["start", "unschedule"], True),  # somebody removed the mark; the undo says that we stopped it
        # somebody, or the schedule, has started it, or AWS does not show the stop yet: a start settles that
        ("running", tags(STOP), ["start", "unschedule", "unmark"], True),
        ("stopped", tags(STOP, run="run-2"), ["unschedule"], True),  # another fault holds it now
        ("shutting-down", tags(STOP), ["unschedule"], True),
        ("stopping", tags(STOP), [], False),  # wait until AWS has stopped it
    ],
)
def test_a_revert_does_what_the_state_and_the_mark_of_the_instance_need(
    state: str, tags: Mapping[str, str], calls: list[str], holds: bool
) -> None:
    port = FakeAws(instance(state, tags))
    result = InstanceStop(port).revert(STOP, sign(STOP))
    assert (port.calls, result.holds, result.under_way) == (calls, holds, not holds)


def test_an_instance_that_still_counts_as_running_but_is_stopping_keeps_schedule_and_mark() -> None:
    port = FakeAws(instance("running", tags(STOP)), {"start": Refused("IncorrectInstanceState")})
    assert InstanceStop(port).revert(STOP, sign(STOP)).under_way
    assert port.calls == ["start"]


def test_a_start_that_aws_accepts_and_cannot_carry_out_fails_with_the_reason() -> None:
    reason = {"Code": "Client.InternalError", "Message": "Client.InternalError: Client error on launch"}
    port = FakeAws(instance("stopped", tags(STOP), StateReason=reason))
    result = InstanceStop(port).revert(STOP, sign(STOP))
    assert (port.calls, result.holds, result.under_way) == (["start"], False, False), "it is repeated, and may be stuck"
    assert "stopped again: Client.InternalError: Client error on launch; if a volume has" in result.detail


@pytest.mark.parametrize(
    ("errors", "calls", "detail"),
    [
        ({}, ["start all", "unschedule", "unmark"], "started, schedule removed, mark removed (verified)"),
        # one bad instance is enough for AWS to refuse them all
        ({"start all": Refused("no")}, ["start all", "start", "unschedule", "unmark"], "started, schedule removed"),
        ({"start all": Refused("no"), "start": Refused("no room")}, ["start all", "start"], "Refused: no room"),
    ],
)
def test_instances_that_cannot_be_started_together_are_started_one_by_one(
    errors: dict[str, SimianError], calls: list[str], detail: str
) -> None:
    port = FakeAws(instance("stopped", tags(STOP)), errors)
    (result,) = InstanceStop(port).revert_all([(STOP, sign(STOP))])
    assert (port.calls, result.holds) == (calls, "start" not in errors)
    assert result.detail.startswith(detail)


def test_if_aws_throttles_the_reverts_of_many_instances_the_rest_waits_for_the_next_attempt() -> None:
    held = [(STOP, sign(STOP))] * 100
    for call in ("start all", "unmark"):
        port = FakeAws(instance("stopped", tags(STOP)), {call: Throttled("RequestLimitExceeded")})
        assert all(result.under_way for result in InstanceStop(port).revert_all(held)), "no failure"
        assert port.calls.count(call) < 50, "it does not go on asking"


def test_many_instances_that_cannot_be_read_are_a_failure_of_each_and_are_tried_together_again() -> None:
    class UnreadableAws(FakeAws):
        def get_all(self, targets: Sequence[Target], expected: str = "") -> Mapping[str, Json]:
            raise PlatformError("no answer")

    for result in InstanceStop(UnreadableAws(instance("stopped"))).revert_all([(STOP, sign(STOP))] * 2):
        assert (result.holds, result.under_way, result.detail) == (False, False, "PlatformError: no answer")


def test_an_instance_among_many_that_stops_again_after_its_start_fails_with_the_reason() -> None:
    class StoppingAws(FakeAws):
        def start_all(self, targets: Sequence[Target]) -> None:
            self.obj["StateReason"] = {"Code": "Server.InsufficientInstanceCapacity", "Message": "no capacity"}

    kind = InstanceStop(StoppingAws(instance("stopped", tags(STOP))))
    held = [(STOP, sign(STOP))] * 2
    assert all(result.under_way for result in kind.revert_all(held))
    for result in kind.revert_all(held):
        assert (result.holds, result.under_way) == (False, False)
        assert "stopped again: Server.InsufficientInstanceCapacity: no capacity" in result.detail


def test_a_revert_of_many_instances_stops_after_some_seconds_and_is_continued() -> None:
    clock = FakeClock()
    mark = sign(STOP)

    class SlowAws(FakeAws):
        def unmark(self, target: Target, mark: Mark, obj: Json | None = None) -> None:
            super().unmark(target, mark, obj)
            clock.advance(30)

    port = SlowAws(instance("stopped", tags(STOP)))
    results = InstanceStop(port, clock).revert_all([(STOP, mark)] * 100)
    assert all(result.under_way for result in results)
    assert 1 <= port.calls.count("unmark") < 50
    assert InstanceStop(port, clock).revert(STOP, mark).holds


@pytest.mark.parametrize(
    ("state", "holds", "under_way"),
    [
        ("running", False, True),  # AWS may answer with what was true a moment ago
        ("shutting-down", True, True),
        ("stopping", False, False),
    ],
)
def test_a_termination_has_an_effect_with_the_shutdown_and_is_not_over_then(
    state: str, holds: bool, under_way: bool
) -> None:
    effect = InstanceTerminate(FakeAws(instance(state))).observe(Fault("instance-terminate", INSTANCE))
    assert (effect.holds, effect.under_way) == (holds, under_way)


def test_schedule_and_mark_stay_until_the_instance_runs() -> None:
    class SlowAws(FakeAws):
        def start(self, target: Target) -> None:
            self._write("start")

    port = SlowAws(instance("stopped", tags(STOP)))
    assert InstanceStop(port).revert(STOP, sign(STOP)).under_way
    assert port.calls == ["start"]


@pytest.mark.parametrize(
    ("errors", "calls", "raised"),
    [
        ({"schedule": Refused("no")}, ["mark", "schedule", "unmark"], Refused),
        ({"stop": Refused("no")}, ["mark", "schedule", "stop", "unschedule", "unmark"], Refused),
        ({"stop": Refused("no"), "unschedule": Refused("no")}, ["mark", "schedule", "stop", "unschedule"], Unknown),
        ({"stop": Unknown("no answer")}, ["mark", "schedule", "stop"], Unknown),
    ],
)
def test_a_refused_stop_leaves_nothing_and_an_unknown_one_leaves_mark_and_schedule(
    errors: dict[str, SimianError], calls: list[str], raised: type[SimianError]
) -> None:
    port = FakeAws(instance(), errors, has_scheduler_role=True)
    kind = InstanceStop(port)
    assert kind.prepare(Fault("instance-stop", INSTANCE)) == STOP.undo
    with pytest.raises(raised):
        kind.inject(STOP, sign(STOP))
    assert port.calls == calls
    assert port.has_mark(port.obj, sign(STOP)) is (raised is Unknown)


def test_an_instance_that_somebody_stopped_just_before_is_not_ours() -> None:
    port = FakeAws(instance("stopped"))
    with pytest.raises(Refused, match="the instance was already stopped"):
        InstanceStop(port).inject(STOP, sign(STOP))
    assert port.obj == instance("stopped")


def test_only_processes_that_the_fault_suspended_are_resumed() -> None:
    kind = AsgSuspend(FakeAws(group("HealthCheck", "Launch")))
    assert kind.prepare(Fault("asg-suspend", GROUP)) == {"processes": ["Terminate"]}
    assert kind.blast_radius(SUSPEND) == Selector("instance", fields=(("group", GROUP.group),))
    for mark_tags, calls in (
        (tags(SUSPEND), ["resume Launch Terminate", "unmark"]),  # both: AWS may not show the suspension yet
        ({}, ["resume Launch"]),  # somebody removed the mark; the undo says that we suspended it
        (tags(SUSPEND, fleet="bank"), []),  # another fault holds it now
    ):
        port = FakeAws(group("HealthCheck", "Launch", tags=mark_tags))
        assert AsgSuspend(port).revert(SUSPEND, sign(SUSPEND)).holds
        assert port.calls == calls
    port = FakeAws(group("Launch"))
    assert AsgSuspend(port).revert(replace(SUSPEND, undo={"processes": [1, "rm -rf"]}), sign(SUSPEND)).holds
    assert port.calls == [], "undo data without sense resume nothing"


def test_a_refusal_whose_mark_cannot_be_removed_is_unknown() -> None:
    port = FakeAws(group(), {"suspend": Refused("no"), "unmark": Refused("not now")})
    with pytest.raises(Unknown, match="no; the fault's mark could not be removed: not now"):
        AsgSuspend(port).inject(SUSPEND, sign(SUSPEND))


def test_a_mark_that_was_written_and_cannot_be_read_back_is_unknown() -> None:
    def read_tags() -> Iterator[Mapping[str, str]]:
        yield {}
        raise Forbidden("ExpiredToken")

    region: Any = SimpleNamespace(act=lambda *_, **__: None)
    tagger = Tagger(region, Arn("ec2", "r", "1", "i-1"), INSTANCE, read_tags().__next__, FakeClock())
    with pytest.raises(
        Unknown, match="the fault's tags were written, but could not be verified or removed: ExpiredToken"
    ):
        tagger.put(sign(STOP))
