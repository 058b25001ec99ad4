"""Collect the crashes and failed replacements in the Auto Scaling groups and ECS services that a fault affects."""

from __future__ import annotations

from msgspec import Struct, field

from simian_army.core.cloud_problems import CloudProblems, StoppedTask
from simian_army.core.errors import LedgerError
from simian_army.core.events import Phase
from simian_army.core.fault_evidence import FaultEvidence, Release, WorkloadEvidence
from simian_army.core.optional_methods import ReportsProblems
from simian_army.core.reasons import Code, Reason
from simian_army.core.values import replace
from simian_army.engine.context import EngineContext
from simian_army.engine.early_end import HaltCheck
from simian_army.engine.evidence.diagnosis import MAX_PODS, TIME_LIMIT
from simian_army.engine.evidence.findings import EndedFault, Key
from simian_army.results.cloud_causes import describe_stop
from simian_army.results.record import read_record

NEW_TASK_WATCH = 30.0
"""Seconds after the recovery for which a new ECS task without any health check must stay up.

Such a task counts as healthy as soon as it starts, but most applications that cannot start exit within seconds.
"""

READ_EVERY = 3.0  # seconds between reads during that time

MAX_AFTER_RECOVERY = 600.0
"""Seconds after the recovery from which a crash says nothing about the fault, even if its verdict is still open."""


class _Watch(Struct):
    """One ended fault's times, as Unix times, and its workloads' latest ``problems``."""

    platform: ReportsProblems
    injected: float
    recovered: float
    problems: dict[str, CloudProblems] = field(default_factory=dict)
    unread: str = ""
    next_read: float = 0.0

    def crashes(self, problems: CloudProblems) -> list[StoppedTask]:
        """Return the crashes of surviving tasks, and of new ones that had already been counted as recovered."""
        latest = self.recovered + MAX_AFTER_RECOVERY
        crashed = [task for task in problems.stopped_tasks if task.failure != "not started" and task.at <= latest]
        survivors = [task for task in crashed if not task.is_new and task.exit_code != 0]
        return [*survivors, *(task for task in crashed if task.is_new and task.at >= self.recovered)]

    def add_to(self, workload: WorkloadEvidence) -> WorkloadEvidence:
        """Return a workload's evidence with its first crashes, or else with its latest problems."""
        problems = self.problems.get(workload.name)
        if problems is None:
            return workload
        crashes = [] if problems.was_crashing else self.crashes(problems)
        tasks = tuple(crashes[:MAX_PODS]) or problems.stopped_tasks[-MAX_PODS:]
        return replace(
            workload,
            cloud_problems=replace(
                problems, stopped_tasks=tasks, unhealthy_targets=problems.unhealthy_targets[:MAX_PODS]
            ),
            crashed=bool(crashes),
            crashed_at=min((task.at for task in crashes), default=None),
            release=Release(problems.deployed_at) if problems.is_deployed else None,
        )

    @property
    def has_unproven_task(self) -> bool:
        """True if a new task has no health check. A new one's crash does not end the watch, which may show a loop."""
        found = self.problems.values()
        has_failed = any(not task.is_new for each in found if not each.was_crashing for task in self.crashes(each))
        return not has_failed and any(problems.has_unchecked_task for problems in found)


class CloudWorkloads(Struct):
    """Reads the problems of each ended fault's workloads. A call blocks for at most ``TIME_LIMIT`` seconds."""

    context: EngineContext
    _watches: dict[Key, _Watch] = field(default_factory=dict)

    def must_wait(self, ended: EndedFault) -> bool:
        """Return True while a new task has yet to show that it stays up."""
        platform = self.context.kinds.platforms.get(ended.fault.target.platform)
        if not isinstance(platform, ReportsProblems):
            return False
        if ended.key not in self._watches:
            self._watches[ended.key] = _Watch(platform, *self._read_times(ended))
        watch = self._watches[ended.key]
        now = self.context.clock.now().timestamp()
        is_watching = ended.went_as_planned and ended.fault.target.kind == "task"
        if not is_watching or now >= watch.recovered + NEW_TASK_WATCH or self._is_interrupted(ended):
            return False
        if now >= watch.next_read:
            watch.next_read = now + READ_EVERY
            self._read(ended, watch)
        return watch.has_unproven_task or bool(watch.unread)

    def add_evidence(self, ended: EndedFault, evidence: FaultEvidence) -> FaultEvidence:
        """Return a fault's evidence with the problems. They are read again, as probes may have taken minutes."""
        watch = self._watches.pop(ended.key, None)
        if watch is None:
            return evidence
        self._read(ended, watch)

        workloads = tuple(map(watch.add_to, evidence.workloads))
        crashed = [each.cloud_problems for each in workloads if each.cloud_problems and each.crashed]
        stops = [describe_stop(task) for problems in crashed for task in problems.stopped_tasks]
        return replace(
            evidence,
            workloads=workloads,
            crash_detail=Reason(Code.POD_CRASHED, "; ".join(stops)) if stops else evidence.crash_detail,
            measurement_gap=evidence.measurement_gap or self._describe_gap(ended, watch),
        )

    def _describe_gap(self, ended: EndedFault, watch: _Watch) -> str:
        """Return why a task's crash may have been missed; empty if none can have been."""
        if ended.fault.target.kind != "task":
            return ""
        if watch.unread:
            return f"the stopped tasks could not be listed: {watch.unread}"
        is_cut_short = self.context.clock.now().timestamp() < watch.recovered + NEW_TASK_WATCH
        if is_cut_short and watch.has_unproven_task and ended.went_as_planned:
            return f"the new task has no health check, and was not watched for {NEW_TASK_WATCH:g} s"
        return ""

    def _is_interrupted(self, ended: EndedFault) -> bool:
        halts = HaltCheck(self.context.halts)
        halts.update([ended.fault.target])
        return self.context.stopping.is_set() or bool(halts.reason(ended.fault.target))

    def _read_times(self, ended: EndedFault) -> tuple[float, float]:
        """Return when the fault was injected, and when its recovery check ended."""
        recovered = ended.at.timestamp()
        estimate = recovered - (ended.seconds or ended.limit) - ended.fault.hold.total_seconds(), recovered
        try:
            events = list(self.context.ledger.read({"run": ended.run.id, "target": ended.fault.target.id}))
        except LedgerError:
            return estimate
        intent = next((event for event in events if event.phase is Phase.INTENDED), None)
        if intent is None:
            return estimate
        (record,) = read_record(events).faults.values()
        if record.ended:  # a process that takes the fault over may do so much later
            recovered = min(recovered, record.ended.timestamp())
        return intent.at.timestamp(), recovered

    def _read(self, ended: EndedFault, watch: _Watch) -> None:
        found = dict[str, CloudProblems]()

        def read_all() -> None:
            for workload in ended.evidence.workloads:
                is_late = workload.recovery == "late"
                if problems := watch.platform.problems(workload.name, watch.injected, is_late=is_late):
                    found[workload.name] = problems

        try:
            self.context.executor.call(read_all, TIME_LIMIT)
            watch.unread = ""
        except Exception as error:  # noqa: BLE001 - whatever fails, the fault needs an outcome
            watch.unread = str(error) or "no response in time"
        watch.problems |= found
