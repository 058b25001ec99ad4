"""The AWS platform: finds targets, reports their state, and modifies them for faults."""

import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from msgspec import field

from simian_army.core.evidence.cloud_problems import CloudProblems
from simian_army.core.model import marks
from simian_army.core.model.entities import Evidence, Health, Identity, Json, Mark, Selector, Target
from simian_army.core.model.kubernetes.fields import at
from simian_army.core.model.server_clock import is_fresh, read_clocks
from simian_army.core.model.tag_spellings import with_usual_tags
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import Gone, PlatformError, SimianError, Unknown
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import Value, replace
from simian_army.platforms.aws import facts, mark_writer
from simian_army.platforms.aws import marks as aws_marks
from simian_army.platforms.aws.auth import logins
from simian_army.platforms.aws.auto_start import StartSchedule
from simian_army.platforms.aws.batch import read_instances
from simian_army.platforms.aws.checks import Checks
from simian_army.platforms.aws.client import RegionClient
from simian_army.platforms.aws.cluster_nodes import ClusterNodes
from simian_army.platforms.aws.ecs_hosts import find_ecs_hosts
from simian_army.platforms.aws.facts import Obj, Storage
from simian_army.platforms.aws.finder import EXISTING, PLATFORM, Finder
from simian_army.platforms.aws.fis.reach import find_reach
from simian_army.platforms.aws.fis.template import REACH
from simian_army.platforms.aws.groups import Arn, arn_of
from simian_army.platforms.aws.health import health_of
from simian_army.platforms.aws.listing import AwsLists
from simian_army.platforms.aws.mark_writer import Tagger, WrittenMarks
from simian_army.platforms.aws.problems import read_problems
from simian_army.platforms.aws.request import DryRunSucceeded, sdk_service
from simian_army.platforms.aws.request_size import IDS_PER_REQUEST, parts
from simian_army.platforms.aws.resources import RESOURCES
from simian_army.platforms.aws.settings import AwsSettings
from simian_army.platforms.aws.tag_queries import TagRequirement, filters
from simian_army.platforms.aws.zonal_shifts import SHIFTS, marked_by_shifts

_IS_MARKED = (TagRequirement(marks.LABEL, None),)
_MAY_AFFECT_NODES = ("instance", "experiment-template", "load-balancer")


class Aws(Value):
    """Finds, reads and modifies resources in the configured AWS accounts and regions. Thread-safe.

    Implements ``Platform`` (core/plugins/protocols.py). Also implements ``AwsPort`` (core/plugins/ports/aws.py), the
    interface that faults use.
    """

    settings: AwsSettings
    finder: Finder
    clock: Clock
    name: str = PLATFORM
    storage: Storage = field(default_factory=Storage)
    written_marks: WrittenMarks = field(default_factory=WrittenMarks)
    nodes: ClusterNodes = ClusterNodes()

    @classmethod
    def connect(cls, settings: AwsSettings, clock: Clock | None = None) -> Aws:
        """Load the AWS configuration named in ``settings``. No connection is opened until the first request.

        Raises:
            ConfigError: the settings cannot be used.
        """
        clock = clock or SystemClock()
        return cls(settings, Finder(AwsLists(settings, logins(settings, clock))), clock)

    def close(self) -> None:
        """Close the idle connections."""
        for login in self.finder.lists.logins:
            login.close()

    @property
    def unreadable(self) -> int:
        """The number of resources skipped so far in list responses because they could not be read."""
        return self.finder.lists.unreadable

    def find(self, selector: Selector) -> list[Target]:
        if selector.kind == REACH:
            return find_reach(self.finder, self.storage, selector)
        return self.finder.find(selector)

    def parts(self, selector: Selector) -> Sequence[Selector]:
        """Split a selector into one selector for each account and region that it covers."""
        scopes = Scopes((selector.scopes,))
        found = [region_client.scope for region_client in self.finder.lists.region_clients()]
        return [replace(selector, scopes=(scope,)) for scope in found if scope in scopes]

    def read(self, target: Target) -> Target | None:
        obj = self.get(target)
        if obj is None:
            return None
        (found,) = self.finder.targets(self.region(target), target.kind, [obj])
        found = with_usual_tags(found, needs_colon=facts.exposes_tags(obj))
        return replace(found, facts={**found.facts, **facts.subject_facts(obj)})

    def health(self, target: Target, *, floors: bool = False) -> Health:
        return health_of(self.finder, target.group, floors=floors and self.settings.min_size)

    def problems(self, workload: str, since: float, *, is_late: bool) -> CloudProblems | None:
        """Return what AWS reports about a workload's crashes and replacements. See ``ReportsProblems``."""
        return read_problems(self.finder.lists, workload, since, is_late=is_late)

    def identity(self, target: Target) -> Identity:
        region_client, arn = self._locate(target)
        caller = region_client.login.caller(fresh=True)
        dates = region_client.login.dates
        service = sdk_service(arn.service)
        dated = dates.latest(service, region_client.region)
        if dated is None or not is_fresh(dated, self.clock):
            self.get(target)
            dated = dates.latest(service, region_client.region)
        return Identity(
            self.name, caller.account, caller.endpoint, self.settings.embedded, read_clocks(dated, self.clock)
        )

    def identities(self) -> Sequence[Identity]:
        callers = [login.caller(fresh=True) for login in self.finder.lists.logins]
        return tuple(Identity(self.name, caller.account, caller.endpoint, self.settings.embedded) for caller in callers)

    def marked(self, scopes: Collection[str] = ()) -> Iterator[tuple[Target, Mark | None]]:
        """Yield ``(target, mark)`` for each resource on which this fleet has recorded an active fault.

        The mark is the fault's signed record, stored in the resource's tags or in a zonal shift's comment. It is None
        if the record is invalid.
        """
        del scopes  # only the configured accounts and regions are reachable
        failed: list[PlatformError] = []

        def marked_targets(region_client: RegionClient) -> list[Target]:
            kinds = [kind for kind in self.settings.marked if kind in RESOURCES and RESOURCES[kind].is_marked_by_tags]
            others = [partial(self.find, Selector(kind, (region_client.scope,), labels=marks.LABEL)) for kind in kinds]
            found: list[Target] = []
            for search in (partial(self._marked_targets, region_client), *others):
                try:
                    found += search()
                except PlatformError as error:  # continue with the other searches
                    failed.append(error)
            return found

        lists = self.finder.lists
        yield from self._shifted(failed)
        for target in lists.each(marked_targets, lists.region_clients()):
            fleets = aws_marks.fleets(target.labels)
            if fleets and self.settings.fleet not in fleets:
                continue
            mark = aws_marks.read_mark(target.labels, self.settings.fleet)
            if mark is not None and not marks.verify(self.settings.key, mark, target, self.settings.fleet):
                warn("forged", target=str(target), run=mark.run)
                mark = None
            yield (target if mark else replace(target, facts={"mark": aws_marks.describe(target.labels)})), mark
        if failed:
            raise failed[0]

    def check(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector] = ()) -> Iterator[Evidence]:
        yield from Checks(self.finder).run(kinds, selectors)
        if any(kind.platform == PLATFORM and kind.target_kind in _MAY_AFFECT_NODES for kind in kinds):
            yield from self.nodes.check()

    def get(self, target: Target) -> dict[str, Any] | None:
        region_client, arn = self._locate(target)
        try:
            if target.kind in RESOURCES:
                return RESOURCES[target.kind].get(region_client, target.id)
            obj = _describe(region_client, arn)
        except (KeyError, ValueError) as error:
            raise PlatformError(f"aws: cannot read {target}: {error}") from error
        if obj is None or facts.state(obj) == "terminated":
            return None
        # a group that was deleted and created again has the same name but another ARN
        return obj if arn.service == "ec2" or obj["AutoScalingGroupARN"] == target.id else None

    def region(self, target: Target) -> RegionClient:
        return self._locate(target)[0]

    def get_all(self, targets: Sequence[Target], expected: str = "") -> Mapping[str, dict[str, Any]]:
        ids = {arn_of(target.id).name: target.id for target in targets}
        found = read_instances(self.finder.lists, self.region(targets[0]), [*ids], expected)
        return {ids[obj["InstanceId"]]: obj for obj in found}

    def stop(self, target: Target) -> str:
        region_client, arn = self._locate(target)
        stopping = region_client.act("ec2", "StopInstances", InstanceIds=[arn.name]).get("StoppingInstances")
        before = at(stopping[0], "PreviousState.Name") if isinstance(stopping, list) and stopping else None
        if not isinstance(before, str):
            raise Unknown(f"{target}: ec2:StopInstances returned no previous state; the instance may be stopping")
        self._wait_until(target, lambda obj: facts.state(obj) != "running")
        return before

    def start(self, target: Target) -> None:
        region_client, arn = self._locate(target)
        region_client.act("ec2", "StartInstances", InstanceIds=[arn.name])

    def check_start(self, target: Target) -> None:
        region_client, arn = self._locate(target)
        with suppress(DryRunSucceeded):
            region_client.act("ec2", "StartInstances", InstanceIds=[arn.name], DryRun=True)

    def start_all(self, targets: Sequence[Target]) -> None:
        for part in parts(targets, IDS_PER_REQUEST):
            names = [arn_of(target.id).name for target in part]
            self.region(part[0]).act("ec2", "StartInstances", InstanceIds=names)

    def terminate(self, target: Target) -> None:
        region_client, arn = self._locate(target)
        if facts.MEMBER not in self._get_existing(target)["Tags"]:
            region_client.act("ec2", "TerminateInstances", InstanceIds=[arn.name])
            return
        operation = "TerminateInstanceInAutoScalingGroup"
        region_client.act("autoscaling", operation, InstanceId=arn.name, ShouldDecrementDesiredCapacity=False)

    def protected(self, target: Target) -> bool:
        region_client, arn = self._locate(target)
        answer = region_client.read(
            "ec2", "DescribeInstanceAttribute", InstanceId=arn.name, Attribute="disableApiTermination"
        )
        return at(answer, "DisableApiTermination.Value") is not False

    def ecs_hosts(self, instances: Sequence[Target]) -> Mapping[str, str]:
        return find_ecs_hosts(self.region(instances[0]), instances) if instances else {}

    def cluster_nodes(self, instances: Sequence[Target]) -> Mapping[str, str]:
        return self.nodes.find(instances) if instances else {}

    def allows_ecs_hosts(self) -> bool:
        return self.settings.allow_ecs_hosts

    def has_instance_store(self, target: Target, instance_type: str) -> bool:
        return self.storage.has_instance_store(self.region(target), instance_type)

    def customer_keys(self, target: Target) -> list[str]:
        region_client, arn = self._locate(target)
        return self.storage.customer_keys(region_client, arn.name)

    def suspend(self, target: Target, processes: Sequence[str]) -> None:
        self._change_processes("SuspendProcesses", target, processes)
        self._wait_until(target, lambda group: {*processes} <= {*facts.suspended(group)})

    def resume(self, target: Target, processes: Sequence[str]) -> None:
        self._change_processes("ResumeProcesses", target, processes)

    def mark(self, target: Target, mark: Mark) -> None:
        self._tagger(target).put(mark)

    def unmark(self, target: Target, mark: Mark, obj: Json | None = None) -> None:
        self._tagger(target).take(mark, None if obj is None else obj["Tags"])

    def can_schedule_start(self) -> bool:
        """Return True if ``scheduler_role`` is configured, which lets an AWS schedule restart a stopped instance."""
        return bool(self.settings.scheduler_role)

    def schedule_start(self, target: Target, mark: Mark) -> None:
        """Create a schedule that restarts the stopped instance after the fault's deadline."""
        self._start_schedule(target).put(mark)

    def cancel_start(self, target: Target, mark: Mark) -> bool:
        """Delete the schedule that ``schedule_start`` created. Return False if it does not exist."""
        return self._start_schedule(target).take(mark)

    def describe_marks(self, obj: Json) -> str:
        """Describe the faults that are recorded in a resource's tags. Return an empty string if there are none."""
        return aws_marks.describe(obj["Tags"])

    def has_mark(self, obj: Json, mark: Mark) -> bool:
        """Return whether a resource has any of the tags that store ``mark``, the record of an active fault.

        Because AWS tags are eventually consistent, also return True if this process wrote the mark and no marks are
        visible on the resource yet.
        """
        return bool(aws_marks.tags_to_remove(obj["Tags"], mark)) or (
            mark in self.written_marks and not self.describe_marks(obj)
        )

    def _locate(self, target: Target) -> tuple[RegionClient, Arn]:
        arn = arn_of(target.id)
        return self.finder.lists.region_client(arn.account, arn.region), arn

    def _get_existing(self, target: Target) -> Obj:
        obj = self.get(target)
        if obj is None:
            raise Gone(f"{target}: not found")
        return obj

    def _wait_until(self, target: Target, is_changed: Callable[[Obj], bool]) -> None:
        """Wait up to two seconds for a change to become visible, because reads are eventually consistent."""
        for _ in range(mark_writer.MAX_READS):
            try:
                obj = self.get(target)
            except SimianError:  # the change was accepted, even if this read fails
                return
            if obj is None or is_changed(obj):
                return
            self.clock.wait(threading.Event(), mark_writer.PAUSE)

    def _change_processes(self, operation: str, target: Target, processes: Sequence[str]) -> None:
        region_client, arn = self._locate(target)
        self._get_existing(target)  # the request names the group only by name, and it may have been created again
        region_client.act("autoscaling", operation, AutoScalingGroupName=arn.name, ScalingProcesses=list(processes))

    def _tagger(self, target: Target) -> Tagger:
        region_client, arn = self._locate(target)

        def tags() -> dict[str, str] | None:
            obj = self.get(target)
            return None if obj is None else obj["Tags"]

        return Tagger(region_client, arn, target, tags, self.clock, self.written_marks)

    def _start_schedule(self, target: Target) -> StartSchedule:
        region_client, arn = self._locate(target)
        return StartSchedule(region_client, arn, target.id, self.settings.scheduler_role)

    def _shifted(self, failed: list[PlatformError]) -> list[tuple[Target, Mark | None]]:
        """Find this fleet's active zonal shifts, and return ``(target, mark)`` for each.

        These shifts are recognised by their comment field, which holds a record of the fault (its mark). Errors are
        appended to ``failed`` instead of being raised. The search is skipped if no configured fault uses zonal shifts.
        """

        def search(region_client: RegionClient) -> list[tuple[Target, Mark | None]]:
            try:
                return list(marked_by_shifts(region_client))
            except PlatformError as error:
                failed.append(error)
                return []

        lists = self.finder.lists
        return lists.each(search, lists.region_clients()) if SHIFTS in self.settings.marked else []

    def _marked_targets(self, region_client: RegionClient) -> list[Target]:
        lists = self.finder.lists
        targets = self.finder.targets
        states = {"Name": "instance-state-name", "Values": list(EXISTING)}
        instances = lists.instances(region_client, [states, *filters(_IS_MARKED, wild=True)])
        groups = lists.groups(region_client, Filters=filters(_IS_MARKED, wild=False))
        return [*targets(region_client, "instance", instances), *targets(region_client, "asg", groups)]


def _describe(region_client: RegionClient, arn: Arn) -> Obj | None:
    if arn.service == "autoscaling":
        found = region_client.each(
            "autoscaling", "DescribeAutoScalingGroups", "AutoScalingGroups", AutoScalingGroupNames=[arn.name]
        )
        return facts.group(found[0]) if found else None
    try:
        answer = region_client.read("ec2", "DescribeInstances", InstanceIds=[arn.name])
    except Gone:
        return None
    members = [
        instance for reservation in answer.get("Reservations") or () for instance in reservation.get("Instances") or ()
    ]
    return facts.instance(members[0]) if members else None
