"""Collect the crashes and failed replacements in the Auto Scaling groups and ECS services that a fault affects."""

from functools import partial
from math import inf

from msgspec import Struct, field

from simian_army.core.events.event import Phase
from simian_army.core.evidence.cloud_problems import CloudProblems, StoppedTask
from simian_army.core.evidence.fault_evidence import Release, WorkloadEvidence
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.plugins.optional_methods import ReportsProblems
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value, replace
from simian_army.engine.context import EngineContext
from simian_army.engine.evidence.diagnosis import MAX_PODS, TIME_LIMIT
from simian_army.engine.evidence.findings import CloudEvidence, EndedFault, Findings
from simian_army.engine.evidence.tracked_fault import Signals, TrackedFault
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.cloud_causes import describe_stop

NEW_TASK_WATCH = 30.0
"""Seconds after the recovery for which a new ECS task without any health check must stay up.

Such a task counts as healthy as soon as it starts, but most applications that cannot start exit within seconds.
"""

READ_EVERY = 3.0  # seconds between reads during that time

MAX_AFTER_RECOVERY = 600.0
"""Seconds after the recovery from which a crash says nothing about the fault, even if its verdict is still open."""


class CloudWatch(Struct):
    """One ended fault's times, as Unix times, and its workloads' latest ``problems``.

    The times are estimates until the first read. ``unread`` is why the latest read failed. Crashes after the
    ``horizon`` are ignored.
    """

    platform: ReportsProblems
    injected: float
    recovered: float
    horizon: float
    problems: dict[str, CloudProblems] = field(default_factory=dict)
    unread: str = ""
    next_read: float = 0.0
    has_times: bool = False
    is_reading: bool = False

    def crashes(self, problems: CloudProblems) -> list[StoppedTask]:
        """Return the crashes of surviving tasks, and of new ones that had already been counted as recovered."""
        latest = min(self.horizon, self.recovered + MAX_AFTER_RECOVERY)
        crashed = [task for task in problems.stopped_tasks if task.failure != "not started" and task.at <= latest]
        survivors = [task for task in crashed if not task.is_new and task.exit_code != 0]
        return [*survivors, *(task for task in crashed if task.is_new and task.at >= self.recovered)]

    def add_to(self, workload: WorkloadEvidence) -> WorkloadEvidence:
        """Return a workload's evidence with its first crashes, or else with its latest problems.

        If its tasks were already crashing, another crash neither fails the run nor lets it pass.
        """
        problems = self.problems[workload.name]
        crashes = self.crashes(problems)
        tasks = tuple(crashes[:MAX_PODS]) or problems.stopped_tasks[-MAX_PODS:]
        workload = replace(
            workload,
            cloud_problems=replace(
                problems, stopped_tasks=tasks, unhealthy_targets=problems.unhealthy_targets[:MAX_PODS]
            ),
            release=Release(problems.deployed_at) if problems.is_deployed else None,
        )
        if not crashes:
            return workload
        if problems.was_crashing:
            doubt = f"{describe_stop(crashes[0])}, but tasks were also crashing before the fault"
            return replace(workload, unexplained_restart=doubt)
        return replace(workload, crashed=True, crashed_at=min(task.at for task in crashes))

    @property
    def has_unproven_task(self) -> bool:
        """True if a new task has no health check. A new one's crash does not end the watch, which may show a loop."""
        found = self.problems.values()
        has_failed = any(not task.is_new for each in found if not each.was_crashing for task in self.crashes(each))
        return not has_failed and any(problems.has_unchecked_task for problems in found)


class CloudWorkloads(Value):
    """A ``Source`` that reads the problems of each ended fault's workloads. Each read takes up to ``TIME_LIMIT``."""

    context: EngineContext

    def poll(self, tracked: TrackedFault, signals: Signals) -> bool:
        """Wait while a new task has yet to show that it stays up, unless the fleet is halted."""
        ended = tracked.ended
        if signals.halt or not (ended.went_as_planned and ended.fault.target.kind == "task"):
            return False
        watch = self._watch_of(tracked)
        now = self.context.clock.now().timestamp()
        if watch is None or now >= watch.recovered + NEW_TASK_WATCH:
            return False
        is_first = not watch.next_read
        is_needed = is_first or watch.is_reading or watch.has_unproven_task or bool(watch.unread)
        if is_needed and not watch.is_reading and now >= watch.next_read:
            watch.next_read = now + READ_EVERY
            watch.is_reading = True
            self.context.executor.submit("cloud", partial(self._read, ended, watch))
        return is_needed

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        """Read the problems again, as probes may have taken minutes, and add them."""
        ended = tracked.ended
        watch = None if ended.is_stuck else self._watch_of(tracked)
        if watch is None:
            return findings
        watch = replace(watch)  # a copy, because an earlier read may still be running
        self._read(ended, watch)

        workloads = {each.name: watch.add_to(each) for each in ended.evidence.workloads if each.name in watch.problems}
        crashed = [each.cloud_problems for each in workloads.values() if each.cloud_problems and each.crashed]
        tracked.has_failed = tracked.has_failed or bool(crashed)
        stops = [describe_stop(task) for problems in crashed for task in problems.stopped_tasks]
        crash_detail = Reason(Code.POD_CRASHED, "; ".join(stops)) if stops else NO_REASON
        return replace(findings, cloud=CloudEvidence(workloads, crash_detail, self._describe_gap(ended, watch)))

    def release(self, tracked: TrackedFault) -> None:
        """Do nothing, because only ``poll`` starts reads."""

    def _watch_of(self, tracked: TrackedFault) -> CloudWatch | None:
        """Return a fault's watch, and create it if necessary. Return None if its platform reports no problems."""
        ended = tracked.ended
        platform = self.context.kinds.platforms.get(ended.fault.target.platform)
        if not isinstance(platform, ReportsProblems):
            return None
        recovered = ended.at.timestamp()
        injected = recovered - (ended.seconds or ended.limit) - ended.fault.hold.total_seconds()
        horizon = tracked.horizon.timestamp() if tracked.horizon else inf
        return tracked.find(CloudWatch) or tracked.store(CloudWatch(platform, injected, recovered, horizon))

    def _describe_gap(self, ended: EndedFault, watch: CloudWatch) -> str:
        """Return why a task's crash may have been missed; empty if none can have been."""
        if ended.fault.target.kind != "task":
            return ""
        if watch.unread:
            return f"the stopped tasks could not be listed: {watch.unread}"
        is_cut_short = self.context.clock.now().timestamp() < watch.recovered + NEW_TASK_WATCH
        if is_cut_short and watch.has_unproven_task and ended.went_as_planned:
            return f"the new task has no health check, and was not watched for {NEW_TASK_WATCH:g} s"
        return ""

    def _read_times(self, ended: EndedFault, watch: CloudWatch) -> None:
        """Replace the estimated times with those in the ledger, if it has them."""
        try:
            events = list(self.context.ledger.read({"run": ended.run.id, "target": ended.fault.target.id}))
        except LedgerError:
            return
        intent = next((event for event in events if event.phase is Phase.INTENDED), None)
        if intent is None:
            return
        (record,) = read_record(events).faults.values()
        if record.ended:  # a process that takes the fault over may do so much later
            watch.recovered = min(watch.recovered, record.ended.timestamp())
        watch.injected = intent.at.timestamp()
        watch.has_times = True

    def _read(self, ended: EndedFault, watch: CloudWatch) -> None:
        found = dict[str, CloudProblems]()

        def read_all() -> None:
            for workload in ended.evidence.workloads:
                is_late = workload.recovery == "late"
                if problems := watch.platform.problems(workload.name, watch.injected, is_late=is_late):
                    found[workload.name] = problems

        try:
            if not watch.has_times:
                self._read_times(ended, watch)
            self.context.executor.call(read_all, TIME_LIMIT)
            watch.unread = ""
        except Exception as error:  # noqa: BLE001 - whatever fails, the fault needs an outcome
            watch.unread = str(error) or "no response in time"
        watch.problems = watch.problems | found
        watch.is_reading = False
