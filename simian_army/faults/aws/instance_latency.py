"""The ``instance-latency`` fault: delay an EC2 instance's packets with Amazon's Systems Manager document."""

import re
from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta
from ipaddress import IPv4Network
from math import ceil
from typing import ClassVar

from msgspec import field

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import NOBODY, TARGET
from simian_army.core.model.entities import ABORTED, COMPLETED, Evidence, Fault, Json, Mark, Target
from simian_army.core.model.marks import marked_evidence
from simian_army.core.model.params import MILLISECONDS, Param, Params, read_params
from simian_army.core.plugins.ports.aws import LATENCY_DOCUMENT
from simian_army.core.util.errors import Refused, SimianError
from simian_army.core.util.text import quoted
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import replace
from simian_army.faults.aws.common import (
    GROUP_PERMISSIONS,
    READ_PERMISSIONS,
    AwsFault,
    expect_free,
    last_check,
    under_mark,
)
from simian_army.faults.aws.container_hosts import (
    ECS_HOST_PERMISSIONS,
    expect_no_container_host,
    never_on_nodes,
)
from simian_army.faults.aws.run_commands import (
    DELIVERY_SECONDS,
    RUNNING,
    SUCCEEDED,
    UNFINISHED,
    WAITING,
    Command,
    RunCommands,
)
from simian_army.faults.aws.scale_in import ACCEPT, expect_unprotected, protection_warnings
from simian_army.faults.aws.scaling_groups import expect_in_service, expect_no_refresh, read_groups
from simian_army.faults.pass_criteria import latency

_SCRIPT_SECONDS = 90
"""An estimate of the time for the document's set-up and rollback. Its fallback uses atd, which counts whole minutes."""

_ON_TIME = timedelta(seconds=15)
"""How long after the deadline a command may finish uncancelled. Only its success confirms the revert immediately."""

_CLOCK_SKEW = timedelta(minutes=15)  # AWS rejects requests from a clock that is further off
_SMALLEST_SHARE = 0.1  # a smaller share of slow requests could be noise
_DOMAIN_NAME = re.compile(r"([a-z0-9][a-z0-9-]*\.)+[a-z][a-z0-9-]*")
_NAMED_SOURCES = ("ALL", "DYNAMODB", "S3")


class InstanceLatency(AwsFault):
    """Delay an EC2 instance's packets, through Systems Manager.

    See the [requirements and risks](../guides/aws.md#latency).
    """

    _late_ends: dict[str, datetime] = field(default_factory=dict)  # when a late command's delay ends, by the mark's MAC
    name: ClassVar[str] = "instance-latency"
    target_kind: ClassVar[str] = "instance"
    is_latency: ClassVar[bool] = True
    restores: ClassVar[tuple[str, ...]] = ("Tags",)
    longest_hold: ClassVar[timedelta] = timedelta(minutes=5)
    overrun: ClassVar[timedelta] = timedelta(seconds=DELIVERY_SECONDS + _SCRIPT_SECONDS)
    without_agent: ClassVar[str] = "the instance ends the delay"
    params: ClassVar[Params] = {
        "sources": Param(
            list[str],
            "IPv4 addresses, CIDR blocks, domain names, `DYNAMODB`, `S3` or `ALL`",
            required=True,
            example=["db.example.com"],
            admin_if=lambda sources: any(map(_DOMAIN_NAME.fullmatch, sources)),
        ),
        "latency": Param(int, "delay", default=200, least=1, most=60_000, unit=MILLISECONDS, harsher="higher"),
        "jitter": Param(int, "variation; 0 is sent as 1", default=10, least=0, most=60_000, unit=MILLISECONDS),
        "direction": Param(str, "from or to the sources", default="ingress", choices=("ingress", "egress")),
        "accept": ACCEPT,
    }
    undo: ClassVar[Mapping[str, str]] = {
        "since": "when the fault was prepared; the command's comment ends with this time",
        "instances": "the number of instances that share the group's requests",
    }
    permissions: ClassVar[tuple[tuple[str], ...]] = (
        *READ_PERMISSIONS,
        *GROUP_PERMISSIONS,
        *ECS_HOST_PERMISSIONS,
        ("ec2:CreateTags",),
        ("ec2:DeleteTags",),
        ("ssm:DescribeInstanceInformation",),
        ("ssm:ListCommandInvocations",),
        ("ssm:SendCommand",),
        ("ssm:CancelCommand",),
    )
    optional_permissions: ClassVar[tuple[tuple[str], ...]] = GROUP_PERMISSIONS

    @classmethod
    def check_params(cls, fault: Fault) -> None:
        """Raise ``Refused`` unless the sources are valid. They reach a shell script that runs as root."""
        sources = read_params(fault, cls.params)["sources"]
        advice = "use IPv4 addresses, CIDR blocks, lowercase domain names, DYNAMODB, S3 or ALL"
        if not sources:
            raise Refused(f"{cls.name}: `sources` is empty; {advice}")
        for source in sources:
            if not (source in _NAMED_SOURCES or _DOMAIN_NAME.fullmatch(source) or _is_network(source)):
                raise Refused(f"{cls.name}: {quoted(source)} in `sources` is not valid; {advice}")

    def unavailable_for(self, fault: Fault) -> str:
        """Return what counts as unavailable: the target, if all sources are delayed."""
        # Delaying all sources also delays the health checks, so the instance may be replaced.
        return TARGET if {"ALL", "0.0.0.0/0"}.intersection(fault.params.get("sources", ())) else NOBODY

    def warnings(self, fault: Fault) -> Iterator[str]:
        """Yield a warning if all traffic is delayed."""
        if self.unavailable_for(fault) == TARGET:
            yield "delaying all sources also delays health checks, so the instance may be replaced"
        yield from protection_warnings(self.port, fault, self._instances_at_risk(fault))

    def effect_delay(self, fault: Fault) -> float:
        """Return the seconds in which the command must start."""
        del fault
        return DELIVERY_SECONDS

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """Return the criteria of a delay that only this instance's share of the requests gets."""
        share = max(_SMALLEST_SHARE, 1 / (fault.undo or {}).get("instances", 1))
        advice = "add an `http` probe whose requests make this instance use one of the `sources`"
        return replace(latency(read_params(fault, self.params)["latency"], share, advice), lead_in=DELIVERY_SECONDS)

    def always_denied_because(self, fault: Fault) -> str:
        """Return why the fault would harm a Kubernetes node, if it would."""
        return never_on_nodes(self.port, fault)

    def prepare(self, fault: Fault) -> Json | None:
        self.check_params(fault)
        expect_no_container_host(self.port, fault.target, expect_free(self.port, fault))
        expect_unprotected(self.port, fault, self._instances_at_risk(fault))
        expect_no_refresh(self.port, fault)
        for group in read_groups(self.port, fault, [fault.target]):
            expect_in_service(group, [fault.target])
        commands = self._commands(fault)
        if reason := commands.unavailable_because():
            raise Refused(f"{fault.target}: {reason}")
        for command in commands.running():
            if "AWSFIS-Run-Network-" in command.document:  # these documents cannot run in parallel
                raise Refused(f"{fault.target}: another network fault is active: {command}; wait until it ends")
        instances = max(1, self.port.health(fault.target).ready)
        return {"since": self.port.clock.now().isoformat(), "instances": instances}

    def inject(self, fault: Fault, mark: Mark) -> None:
        with last_check("no command was sent"):
            expect_free(self.port, fault)
        under_mark(self.port, fault, mark, lambda: self._send(fault, mark))

    def observe(self, fault: Fault) -> Evidence:
        obj = self.port.get(fault.target)
        if obj is None:
            return Evidence(holds=False, detail="the instance no longer exists")
        command = self._find(fault)
        if command is None or command.status in WAITING:
            waiting = Evidence(holds=False, detail="the command has not reached the instance")
            is_late = command and (self.port.clock.now() - command.sent).total_seconds() > DELIVERY_SECONDS
            return replace(waiting, ending=ABORTED) if is_late else replace(waiting, under_way=True)
        if command.status == RUNNING:
            return marked_evidence(str(command), is_changed=True, is_marked=bool(self.port.describe_marks(obj)))
        if command.status == SUCCEEDED and self.port.clock.now() >= _since(fault) + fault.hold:
            return Evidence(holds=False, detail=str(command), ending=COMPLETED)
        advice = "read its output, and check that the instance has atd, dig, jq, lsof and tc"
        return Evidence(holds=False, detail=f"{command} before the end of `hold`; {advice}", ending=ABORTED)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        obj = self.port.get(fault.target)
        if obj is None:
            return Evidence(holds=True, detail="the instance was terminated, so there is nothing to revert")
        is_marked = self.port.has_mark(obj, mark)
        now = self.port.clock.now()
        usual_end = mark.deadline + self.overrun
        try:
            command = self._find(fault)
            may_start_late = command and command.status in (UNFINISHED if now >= usual_end else WAITING)
            if may_start_late:  # its whole duration may still lie ahead, even if the cancellation is accepted
                self._late_ends[mark.mac] = now + fault.hold + self.overrun - timedelta(seconds=DELIVERY_SECONDS)
            ended = self._cancel(fault, mark, command, is_marked=is_marked)
        except SimianError as error:  # the delay ends on time all the same
            ended = Evidence(holds=False, detail=f"the command could not be cancelled: {error}")

        latest_end = max(usual_end, self._late_ends.get(mark.mac, usual_end))
        if not ended.holds and now < latest_end:
            detail = f"{ended.detail}; the delay may last until {format_time(latest_end, TimeForm.SECOND)}"
            return Evidence(holds=False, detail=detail, under_way=True)
        if is_marked:
            self.port.unmark(fault.target, mark, obj)
        self._late_ends.pop(mark.mac, None)
        return ended if ended.holds else Evidence(holds=True, detail=f"{ended.detail}; its duration has passed")

    def _instances_at_risk(self, fault: Fault) -> list[Target]:
        return [fault.target] if self.unavailable_for(fault) == TARGET else []

    def _send(self, fault: Fault, mark: Mark) -> None:
        params = read_params(fault, self.params)
        seconds = ceil(min(mark.deadline - self.port.clock.now(), self.longest_hold).total_seconds())
        if seconds <= 0:
            raise Refused(f"{fault.target}: the fault's deadline passed before the command could be sent")
        parameters = {
            "Sources": ",".join(params["sources"]),
            "DelayMilliseconds": params["latency"],
            "JitterMilliseconds": max(1, params["jitter"]),  # some versions of the document exit on 0
            "TrafficType": params["direction"],
            "DurationSeconds": seconds,
            "InstallDependencies": "False",
        }
        self._commands(fault).send(LATENCY_DOCUMENT, parameters, f"simian-army {mark.run} {_since(fault).isoformat()}")

    def _cancel(self, fault: Fault, mark: Mark, command: Command | None, *, is_marked: bool) -> Evidence:
        """Cancel the command if it may be running. The result holds only if it has succeeded, or was never sent."""
        if command is None:  # the mark is written first, so without one, nothing was sent
            return Evidence(holds=not is_marked, detail="Systems Manager lists no command of this run")
        is_finishing = command.status == RUNNING and mark.deadline <= self.port.clock.now() < mark.deadline + _ON_TIME
        if command.status in (*WAITING, RUNNING) and not is_finishing:
            self._commands(fault).cancel(command)
            return Evidence(holds=False, detail=f"Systems Manager command {command.id} is being cancelled")
        return Evidence(holds=command.status == SUCCEEDED, detail=str(command))

    def _find(self, fault: Fault) -> Command | None:
        """Find the command by its comment, because the response with its ID may have been lost."""
        since = _since(fault)
        recent = self._commands(fault).sent_after(since - _CLOCK_SKEW)
        return next((command for command in recent if command.comment.endswith(since.isoformat())), None)

    def _commands(self, fault: Fault) -> RunCommands:
        return RunCommands(self.port.region(fault.target), fault.target.name)


def _since(fault: Fault) -> datetime:
    return datetime.fromisoformat((fault.undo or {})["since"])


def _is_network(source: str) -> bool:
    try:
        return str(IPv4Network(source)) in (source, f"{source}/32")
    except ValueError:
        return False
