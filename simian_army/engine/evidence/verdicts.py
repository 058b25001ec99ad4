"""Collect each ended fault's evidence, wait until it is complete, and record the verdict as a JUDGED event."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from typing import Protocol, TypeAlias

from msgspec import Struct, field

from simian_army.core.callers import callers_of, may_name
from simian_army.core.errors import LedgerError, PlatformError
from simian_army.core.events import AuditEvent, HeldFault, Phase, Run, with_caller_owners
from simian_army.core.fault_evidence import GAME_DAY_PROBE, FaultEvidence, Role, WorkloadEvidence
from simian_army.core.fault_options import NOBODY
from simian_army.core.kubernetes.pods import members_of
from simian_army.core.model import Fault, Target
from simian_army.core.origin import cluster_of
from simian_army.core.payloads.faults import EffectData
from simian_army.core.payloads.results import OutcomeData
from simian_army.core.real_work import UserRequests, WorkerProgress
from simian_army.core.reasons import NO_REASON, Code, Reason
from simian_army.core.severity import BAD, WITHOUT_EFFECT
from simian_army.core.values import Value, replace
from simian_army.engine.evidence.earlier_failures import with_earlier_failures
from simian_army.engine.evidence.other_changes import find_dependency_releases
from simian_army.engine.evidence.pod_rules import with_recovery
from simian_army.engine.evidence.pod_watch import GroupsHealth, PodEvidence, PodWatch
from simian_army.engine.evidence.shared_failures import SharedFailures, Suspect
from simian_army.engine.extension import Collected, Hooks
from simian_army.measuring.run_measurements import MeasureContext, Measured, RunMeasurements
from simian_army.results.outcomes import fault_id, outcome_data, outcome_key
from simian_army.results.real_work import with_readiness
from simian_army.results.record import detail_of
from simian_army.results.verdict import decide, failed_on_requests

Key: TypeAlias = tuple[str, str]

KnownCallers: TypeAlias = Callable[[Key], Collection[str] | None]
"""Returns the callers of a fault that has no outcome yet, or None if this process has not looked them up."""


class EndedFault(Value):
    """A fault whose recovery check finished at the time ``at``.

    - ``evidence``: how the fault ended, and which workloads recovered.
    - ``limit``: the seconds allowed for recovery.
    - ``seconds``, ``group_seconds``: how long the target's group and the other affected groups took to recover.
    """

    run: Run
    fault: Fault
    at: datetime
    evidence: FaultEvidence
    limit: float
    seconds: float | None
    group_seconds: Mapping[str, float]

    @property
    def key(self) -> Key:
        """The run ID and target ID, which identify the fault."""
        return self.run.id, self.fault.target.id

    @property
    def went_as_planned(self) -> bool:
        """True if the fault ran its course, and everything recovered."""
        recoveries = {workload.recovery for workload in self.evidence.workloads}
        return self.evidence.ending == "as planned" and recoveries.isdisjoint({"late", "unconfirmed"})


class RealWork(Value):
    """The counts from Prometheus for one fault, and which of those workloads are ``callers``.

    ``gap`` is set if it is not even known which Services and workers to read.
    """

    requests: tuple[UserRequests, ...] = ()
    progress: tuple[WorkerProgress, ...] = ()
    callers: frozenset[str] = frozenset()
    gap: str = ""

    @property
    def workloads(self) -> list[str]:
        """The workloads that were read."""
        return [*(counted.workload for counted in self.requests), *(worker.workload for worker in self.progress)]


class RealWorkSource(Protocol):
    """Reads the counters of ended faults in the background. ``real_work.py`` implements it."""

    def find_outage(self, run: Run, fault: Fault, callers: KnownCallers) -> str: ...

    def must_wait(self, ended: EndedFault, callers: KnownCallers, *, has_failed: bool) -> bool: ...

    def take_note(self, key: Key) -> str: ...

    def has_failed(self, ended: EndedFault) -> bool: ...

    def take_evidence(self, key: Key) -> RealWork: ...


class CloudSource(Protocol):
    """Reads the crashes and failed replacements of workloads without pods. ``cloud_workloads.py`` implements it."""

    def must_wait(self, ended: EndedFault) -> bool: ...

    def add_evidence(self, ended: EndedFault, evidence: FaultEvidence) -> FaultEvidence: ...


class PendingVerdicts(Struct):
    """Holds the ended faults whose effect, pods or requests are still being observed."""

    context: MeasureContext
    write: Callable[..., None]
    pods: PodWatch
    measurements: RunMeasurements
    shared: SharedFailures
    is_ledger_away: Callable[[], bool]
    cloud: CloudSource
    real_work: RealWorkSource | None = None
    groups_health: GroupsHealth = lambda _platform, _groups: {}
    _hooks: dict[Key, Hooks] = field(default_factory=dict)
    _waiting: dict[Key, EndedFault] = field(default_factory=dict)
    _observing: set[Key] = field(default_factory=set)
    _effective: set[Key] = field(default_factory=set)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def expect(self, held: HeldFault, hooks: Hooks) -> None:
        """Include an extension's evidence in a fault's verdict."""
        self._hooks[held.key] = hooks

    def forget(self, held: HeldFault) -> None:
        """Drop the extension of a fault that will get no verdict from this process."""
        self._hooks.pop(held.key, None)

    @contextmanager
    def observing(self, held: HeldFault) -> Iterator[None]:
        """Postpone a fault's verdict while its effect is checked. A group also looks recovered if nothing happened."""
        self._observing.add(held.key)
        try:
            yield
        finally:
            self._observing.discard(held.key)

    def note_effect(self, held: HeldFault) -> None:
        """Record that a fault's effect was observed, which saves a search of the ledger."""
        self._effective.add(held.key)

    def note_obstacle(self, held: HeldFault, obstacle: str) -> None:
        """Record what blocks the recovery from a fault, for the commands that show its progress."""
        if held.key in self._effective:  # earlier releases take every OBSERVED event for the fault's effect
            data = EffectData(fault=held.fault.kind, detail=obstacle, is_obstacle=True)
            self.write(self.context.event_factory.create(Phase.OBSERVED, held.run, held.fault.target, data))

    def note_failure(self, key: Key, workload: str) -> None:
        """Check whether another run may have caused a workload's failure, which has just been noticed."""
        self.shared.note(workload, self.pods.suspects(key, workload))

    def note_outage(self, run: Run, target: Target, probe: str, workload: str) -> None:
        """Do the same for a probe. A configured one has no ``workload``, and may be in other runs' steady states."""
        key = run.id, target.id
        if workload:
            self.note_failure(key, workload)
            return
        nearby = self.pods.suspects(key, target.group)[1:]
        for caller in self.pods.callers(key) or ():  # the probe may watch any of them
            nearby += [suspect for suspect in self.pods.suspects(key, caller)[1:] if suspect not in nearby]
        with_same_probe = [Suspect(*fault) for fault in self.measurements.others_measured_by(probe, run.id)]
        self.shared.note(probe, [Suspect(run, target), *nearby, *with_same_probe])

    def note_violation(self, faults: Sequence[HeldFault]) -> None:
        """Check whether another run may have violated the steady state of these faults' game day."""
        for held in faults:
            if held.run.measures.game_day_probe:  # in the background, because other reverts must not wait
                self.context.executor.start(partial(self.note_outage, held.run, held.fault.target, GAME_DAY_PROBE, ""))

    def add(self, faults: Sequence[EndedFault]) -> list[AuditEvent]:
        """Return the outcomes that the caller can write now. The others are written once their evidence is complete."""
        for ended in faults:
            if ended.evidence.ending == "for harm":
                self.measurements.note_failure(ended.run.id)
            for workload in ended.evidence.workloads:
                if workload.recovery == "late":
                    self.note_failure(ended.key, workload.name)
                    self.measurements.note_failure(ended.run.id)
        waiting = {ended.key: ended for ended in faults if self._must_wait(ended)}
        with self._lock:
            self._waiting |= waiting
        return self._unless_measured([ended for ended in faults if ended.key not in waiting])

    def waiting(self) -> set[Key]:
        """Return the faults whose effect or pods are still being observed."""
        with self._lock:
            return set(self._waiting)

    def release(self, *, is_closing: bool = False) -> None:
        """Write the outcomes that no longer have to wait."""
        with self._lock:
            waiting = list(self._waiting.values())
        released = [ended for ended in waiting if is_closing or not self._must_wait(ended)]
        self.write(*self._unless_measured(released))
        with self._lock:
            for ended in released:
                self._waiting.pop(ended.key, None)

    def _must_wait(self, ended: EndedFault) -> bool:
        if ended.went_as_planned and (ended.key in self._observing or self.pods.must_wait(ended.key)):
            return True
        if ended.evidence.ending in ("not reverted", "maybe not injected"):  # an operator must learn of it immediately
            return False
        late = [workload.name for workload in ended.evidence.workloads if workload.recovery == "late"]
        if self.pods.is_diagnosing(ended.key, late) or self.cloud.must_wait(ended):
            return True
        if self.real_work is None:
            return False

        # This comes last, so that the counted window includes the termination of evicted pods.
        has_pod_failure = bool(late) or self.pods.has_crashes(ended.key)
        has_failed = (
            has_pod_failure or ended.evidence.ending == "for harm" or self.measurements.has_failed(ended.run.id)
        )
        is_reading = self.real_work.must_wait(ended, self.pods.callers, has_failed=has_failed)
        if self.real_work.has_failed(ended):
            self.measurements.note_failure(ended.run.id)
        if ended.key in self._effective and (note := self.real_work.take_note(ended.key)):
            data = EffectData(fault=ended.fault.kind, detail=note, is_obstacle=True, is_about_counters=True)
            self.write(self.context.event_factory.create(Phase.OBSERVED, ended.run, ended.fault.target, data))
        return is_reading

    def _unless_measured(self, faults: Sequence[EndedFault]) -> list[AuditEvent]:
        """Return the outcomes of the faults without probes, and leave the others to their run's measurements."""
        outcomes = list[AuditEvent]()
        for ended in faults:
            if not self.measurements.keep(ended.key, partial(self._judge, ended)):
                outcomes.append(self._judge(ended, Measured()))
        return outcomes

    def _judge(self, ended: EndedFault, measured: Measured) -> AuditEvent:
        """Take the evidence from every collector, and return the fault's outcome."""
        run = ended.run
        hooks = self._hooks.pop(ended.key, None)
        work = self.real_work.take_evidence(ended.key) if self.real_work else RealWork()
        suspects = {name: self.pods.suspects(ended.key, name, at_any_time=True) for name in work.workloads}
        if ended.evidence.ending == "as planned":  # even if one workload recovered late, the others may pass
            self.pods.start_last_lists(ended.key)
            self.pods.await_last_lists(ended.key)
        if ended.went_as_planned:
            self.pods.find_scale_ins(ended.key, self.groups_health)
        pods = self.pods.take_evidence(ended.key, ended.fault.target.platform)
        collected = self._collect(ended, pods, measured, work)
        if hooks:
            collected = hooks.add_evidence(collected)
        workloads = _workloads(ended, collected, pods, work)
        evidence = replace(
            collected.evidence,
            workloads=self._with_member(ended.fault, workloads),
            has_hidden_callers=_has_hidden_callers(run, collected),
        )
        evidence = self._with_shared_failures(ended.key, self.cloud.add_evidence(ended, evidence), suspects)
        evidence = self._with_dependency_releases(ended, evidence, pods)
        evidence = self._with_earlier_failures(ended, evidence, pods)
        if ended.went_as_planned and (unseen := self._missing_effect(ended.key)):
            evidence = replace(evidence, ending="not as planned", ending_detail=unseen)
        self._effective.discard(ended.key)

        data = _facts(ended) | OutcomeData(pods=collected.pods) | outcome_data(evidence)
        if hooks:
            data = hooks.add_details(data, measured)
        data |= OutcomeData(awaits_probes=run.measures.game_day_probe and data.outcome != BAD)
        event = self.context.event_factory.create(
            Phase.JUDGED, run, ended.fault.target, data, key=outcome_key(*ended.key)
        )
        return replace(with_caller_owners(event, pods.caller_owners), at=ended.at)

    def _collect(self, ended: EndedFault, pods: PodEvidence, measured: Measured, work: RealWork) -> Collected:
        evidence = replace(
            ended.evidence,
            probes=measured.probes,
            measurement_gap=measured.gap,
            criteria=self.context.kinds.criteria(ended.fault),
            recovery_limit=ended.limit,
            hold=ended.fault.hold.total_seconds(),
            id=fault_id(*ended.key),
            crash_detail=pods.crash_detail,
            pods_unwatched=pods.is_interrupted,
            preemption=pods.preemption,
            # The harm began no later than this. A game day that knows better revises the outcome.
            later_harm_began=pods.reverted_at if ended.evidence.ending == "for harm" else None,
            refused_evictions=pods.refused_evictions,
            user_requests=tuple(with_readiness(counted, pods.without_ready_pod) for counted in work.requests),
            progress=work.progress,
        )
        checked_callers = {caller.group for caller in callers_of(ended.fault.target) if not caller.is_hidden}
        report = replace(pods.report, gaps=(*pods.report.gaps, work.gap)) if pods.report and work.gap else pods.report
        return Collected(evidence, report, pods.callers | measured.callers | work.callers | checked_callers)

    def _with_shared_failures(
        self, key: Key, evidence: FaultEvidence, suspects: Mapping[str, Sequence[Suspect]]
    ) -> FaultEvidence:
        """Add the failures that another run may have caused, including those that only the counters show."""
        if suspects:
            without_counters = replace(evidence, user_requests=(), progress=())
            for workload in sorted(decide(evidence).blocked - decide(without_counters).blocked):
                self.shared.note(workload, suspects.get(workload, ()))
        return replace(evidence, shared_failures=self.shared.take_evidence(key))

    def _with_dependency_releases(self, ended: EndedFault, evidence: FaultEvidence, pods: PodEvidence) -> FaultEvidence:
        """If a workload is about to fail on its requests, add the releases of its dependencies and the target's."""
        read_source = self.pods.sources.get(ended.fault.target.platform)
        failing = failed_on_requests(evidence)
        is_stuck = evidence.ending in ("not reverted", "maybe not injected")  # an operator must learn of it immediately
        if not (failing and read_source and pods.since) or is_stuck:
            return evidence
        try:
            workloads = find_dependency_releases(
                read_source(),
                self.context.clock,
                evidence.workloads,
                callers={*failing, evidence.workloads[0].name},  # the target passes such errors on to its callers
                since=pods.since,
                only_in=ended.run.only_in,
            )
        except PlatformError:
            return evidence
        return replace(evidence, workloads=workloads)

    def _with_member(self, fault: Fault, workloads: Sequence[WorkloadEvidence]) -> tuple[WorkloadEvidence, ...]:
        """Identify the target if it is a StatefulSet's pod that the fault took down, even if no pods could be read."""
        target, *others = workloads
        options = self.context.kinds.options.get(fault.kind)
        if options and fault.target.kind == "pod" and options.stopped_by(fault) != NOBODY:
            target = replace(target, members=members_of([fault.target]))
        return target, *others

    def _with_earlier_failures(self, ended: EndedFault, evidence: FaultEvidence, pods: PodEvidence) -> FaultEvidence:
        """Add the failures that the fault repeats. If the ledger is unavailable, the fault closes none."""
        # A stuck fault is judged by a thread that reverts faults, which must not wait for the ledger.
        if evidence.ending in ("not reverted", "maybe not injected") or self.is_ledger_away():
            return evidence
        stable = [
            each.name for each in evidence.workloads if each.cloud_problems and not each.cloud_problems.was_crashing
        ]
        try:
            return with_earlier_failures(self.context, ended.key, ended.fault, evidence, {*pods.workloads, *stable})
        except LedgerError:
            return evidence

    def _missing_effect(self, key: Key) -> Reason:
        """Return a reason if the ledger does not show the fault's effect, which another process may have observed."""
        if key in self._effective:
            return NO_REASON
        run, target = key
        unseen = Reason(Code.EFFECT_UNSEEN, "the fault's effect was not observed")
        try:
            events = {event.phase: event for event in self.context.ledger.read({"run": run, "target": target})}
        except LedgerError:
            return unseen
        if Phase.OBSERVED in events or Phase.INTENDED not in events:
            return NO_REASON
        if Phase.NO_EFFECT in events:
            return Reason(Code.NO_EFFECT, f"{WITHOUT_EFFECT}: {detail_of(events[Phase.NO_EFFECT])}")
        return unseen


def _workloads(
    ended: EndedFault, collected: Collected, pods: PodEvidence, work: RealWork
) -> tuple[WorkloadEvidence, ...]:
    """Combine what the recovery check, the pods and the connections showed about each workload."""
    recoveries = {workload.name: workload.recovery for workload in ended.evidence.workloads}
    shrunk = {workload.name for workload in ended.evidence.workloads if workload.has_shrunk}
    requested = [probe.workload for probe in collected.evidence.probes if probe.workload]
    roles: dict[str, Role] = dict.fromkeys((*recoveries, *pods.workloads, *requested, *work.workloads), "affected")
    roles.update(dict.fromkeys(sorted(collected.callers), "caller"))
    roles[ended.evidence.workloads[0].name] = "target"

    workloads = list[WorkloadEvidence]()
    for name, role in roles.items():
        workload = pods.workloads.get(name) or WorkloadEvidence(name, role, has_shrunk=name in shrunk)
        workload = with_recovery(workload, recoveries.get(name, "not checked"))
        workloads.append(replace(workload, role=role, connections_delayed=collected.is_delayed.get(name, False)))
    return tuple(workloads)


def _has_hidden_callers(run: Run, collected: Collected) -> bool:
    unlisted = collected.pods.unlisted_callers if collected.pods else ()
    return not all(may_name(caller, run.only_in) for caller in unlisted)


def _facts(ended: EndedFault) -> OutcomeData:
    """Return the fields of an outcome that identify the fault and give its recovery times."""
    fault = ended.fault
    data = OutcomeData(
        recovered=None if ended.seconds is None else round(max(0.0, ended.seconds), 1),
        limit=ended.limit,
        fault=fault.kind,
        group=fault.target.group,
        scope=fault.target.scope,
        left_running=fault.left_running,
        cluster_uid=cluster_of(fault.origin),
    )
    if fault.groups:
        data |= OutcomeData(group_seconds={name: round(seconds, 1) for name, seconds in ended.group_seconds.items()})
    return data
