"""Follow each fault from its injection to its verdict. ``FaultTracker.advance`` is the centre of this file.

``hold.py`` decides when a fault ends, and reverts it without waiting for anything here. Each fault has one record
(``evidence/tracked_fault.py``), which passes through these stages:

1. ``injecting``: its intent is stored.
2. ``active``: it is held or, if it is momentary, its workload has yet to recover. Pods and probes watch for harm.
3. ``recovering``: it has been reverted, and its workloads' health is checked until ``recovery_limit``.
4. ``collecting``: ``advance`` polls the sources in ``evidence/`` until none of them is waiting.
5. ``judging``: one last step takes each source's evidence, decides, and writes the outcome.
6. ``judged``: the record is removed, as soon as the fault has also ended.

A halt never discards a record. It reverts an active fault, and otherwise only shortens some sources' waits:

- ``recovery`` and ``pods`` ignore it, and keep their own time limits.
- ``cloud`` stops watching new ECS tasks immediately.
- ``counters`` reads Prometheus or CloudWatch once more, and reports what it has then (``evidence/real_work.py``).
- ``probes`` stop once the other sources have finished, but at least 4 s after the recovery. A fault with probes or test
  requests is then inconclusive at best, because its measuring was cut short.

The fault is then judged as usual. Harm that any source has seen still fails it, and without probes or test requests, it
can still pass.

A process that exits judges the faults that have already failed, in any stage, and those whose evidence is complete. An
agent leaves the others to the next process, which watches their pods and reads their counters. A command cannot count
on one, so it also judges the faults that are ``collecting``, which are then inconclusive at best.
"""

import logging
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING

from simian_army.core.events.event import AuditEvent, HeldFault, Phase, Run
from simian_army.core.events.fault_events import fault_of, run_of
from simian_army.core.events.origin import was_injected_elsewhere
from simian_army.core.events.payloads.faults import EffectData, EndData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.evidence.fault_evidence import GAME_DAY_PROBE
from simian_army.core.model.entities import Health, Mark, Target
from simian_army.core.model.kubernetes.pods import PodSource, PodState
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value
from simian_army.engine.active_faults import ActiveFaults
from simian_army.engine.early_end import HaltCheck
from simian_army.engine.evidence.cloud_workloads import CloudWorkloads
from simian_army.engine.evidence.findings import Findings, Key
from simian_army.engine.evidence.group_recovery import GroupRecoveryCheck, checks_of
from simian_army.engine.evidence.pod_watch import MAX_WAIT, GroupsHealth, PodWatch
from simian_army.engine.evidence.probes import Probes, find_progress
from simian_army.engine.evidence.shared_failures import SharedFailures, Suspect
from simian_army.engine.evidence.tracked_fault import RecoveringFault, Signals, Source, SourceName, Stage, TrackedFault
from simian_army.engine.evidence.verdicts import Verdicts
from simian_army.engine.extension import Hooks
from simian_army.engine.open_fault import OpenFault
from simian_army.engine.outbox import Outbox
from simian_army.engine.revert import FaultUpdate
from simian_army.measuring.request_stream import RequestStream
from simian_army.measuring.run_measurements import FindCallerTraffic, MeasuredRun, RunMeasurements, seconds_to_recover
from simian_army.results.explain.outcomes import outcome_key, overrule

if TYPE_CHECKING:  # only a fleet with counters imports it
    from simian_army.engine.evidence.real_work import RealWorkWatch

MAX_ATTEMPTS = 3
"""How often a source's poll, or a fault's last step, may raise before the outcome is stored without that evidence."""

RETRY_AFTER = 2.0
"""The seconds between attempts at the last step, which let a plug-in's failed request succeed."""


class EvidenceSources(Value):
    """Where the evidence comes from.

    - ``health`` returns the health of a target's group.
    - ``groups_health`` returns the health of several groups, given their platform and names.
    - ``pods`` maps each platform to the object that reads its pods.
    - ``checked_pods`` returns the pods that the guards have just read, by UID.
    - ``has_opted_in`` returns whether one of the target's client pods has opted in to the fault.
    - ``caller_traffic`` finds the routes on which to measure a fault's callers, and ``journey_traffic`` its journeys.
    - ``real_work`` creates the reader of real requests and workers' progress, if the configuration has counters.
    """

    health: Callable[[Target], Health]
    groups_health: GroupsHealth = lambda _platform, _groups: {}
    pods: Mapping[str, Callable[[], PodSource]] = {}
    has_opted_in: Callable[[HeldFault, Target], bool] = lambda _held, _pod: False
    caller_traffic: FindCallerTraffic = lambda _run, _fault: ()
    journey_traffic: FindCallerTraffic = lambda _run, _fault: ()
    real_work: Callable[[Mapping[Key, TrackedFault], Callable[..., None]], RealWorkWatch] | None = None
    checked_pods: Callable[[], Mapping[str, PodState]] = dict


class FaultTracker:
    """Owns the faults' records and the sources of evidence. A source that sees harm calls ``end`` for a revert."""

    def __init__(self, active: ActiveFaults, readers: EvidenceSources, outbox: Outbox, end: Callable[..., int]) -> None:
        context = self.context = active.context
        self.active = active
        self.halts = HaltCheck(context.halts)
        self.pods = PodWatch(
            context,
            readers.pods,
            readers.has_opted_in,
            end,
            self._note_obstacle,
            readers.checked_pods,
            readers.groups_health,
        )
        self.recovery = GroupRecoveryCheck(
            context, readers.health, readers.groups_health, self.pods.correct_health, active.is_reverting
        )
        self.measurements = RunMeasurements(context, outbox.write, end, readers.caller_traffic, readers.journey_traffic)
        self.counters = readers.real_work(active.records, outbox.write) if readers.real_work else None
        self._sources: dict[SourceName, Source] = {
            "recovery": self.recovery,
            "pods": self.pods,
            "cloud": CloudWorkloads(context),
            "probes": Probes(),
        }
        if self.counters:
            self._sources["counters"] = self.counters
        self._write = outbox.write
        self._buffered_keys = outbox.buffered_keys
        self._shared = SharedFailures(context, outbox.write, end, active.records)
        self._verdicts = Verdicts(context, self.pods, self._shared, outbox.is_away)
        self._is_advancing = False

    def tick(self) -> None:
        """Start the background work that is due. This runs in the thread that starts reverts, so it never blocks."""
        submit = self.context.executor.submit
        if self.pods.start_check():
            submit("checks", self._check_pods)
        self.read_pods()
        if self.recovery.start_check(self._in_stage("recovering")):
            submit("recovery", self._check_recovery)
        if not self._is_advancing and self._in_stage("collecting"):
            self._is_advancing = True
            submit("polls", self._advance_all)
        for run in self.measurements.start_due():
            submit("measurements", partial(self._sample, run))

    # Stages 4 to 6: from the recovery to the verdict

    def advance(self, faults: Sequence[TrackedFault]) -> None:
        """Poll the sources of some faults that are judged together, and start their last step once none is waiting."""
        for tracked in faults:
            if tracked.stage != "collecting":
                continue
            signals = self._read_signals(tracked)
            tracked.is_cut_short |= bool(signals.halt)
            for name in self._sources:
                if self._poll(name, tracked, signals):
                    tracked.waits_for.add(name)
                else:
                    tracked.waits_for.discard(name)

        now = self.context.clock.monotonic()
        if all(tracked.is_complete and now >= tracked.next_attempt for tracked in faults):
            for tracked in faults:
                tracked.stage = "judging"
            # An operator must learn of a stuck fault immediately, so it does not queue behind other faults' last reads.
            pool = "stuck" if any(tracked.ended.is_stuck for tracked in faults) else "verdicts"
            self.context.executor.submit(pool, partial(self._judge, faults))

    def _poll(self, name: SourceName, tracked: TrackedFault, signals: Signals) -> bool:
        """Return True while the verdict must wait for a source. One that keeps raising leaves a gap instead."""
        if tracked.poll_errors[name] >= MAX_ATTEMPTS:
            tracked.gap = f"an error prevented the evidence ({name}) from being gathered; the log has the details"
            return False
        try:
            return self._sources[name].poll(tracked, signals)
        except Exception:  # a plug-in may raise anything, and its fault still needs an outcome
            logging.getLogger(__name__).exception("the evidence about %s could not be gathered", tracked.fault.target)
            tracked.poll_errors[name] += 1
            return True

    def _read_signals(self, tracked: TrackedFault) -> Signals:
        has_run_failed = tracked.probes is not None and tracked.probes.record.has_failed
        return Signals(self.halts.reason(tracked.fault.target), has_failed=tracked.has_failed or has_run_failed)

    def _judge(self, faults: Sequence[TrackedFault]) -> None:
        """Collect the evidence, write the outcomes and their run's conclusion, and release the faults."""
        try:
            outcomes = [self._decide(tracked, may_retry=tracked.attempts + 1 < MAX_ATTEMPTS) for tracked in faults]
            self._store(outcomes, faults[0].probes)
        except Exception:
            for tracked in faults:
                tracked.attempts += 1
                tracked.next_attempt = self.context.clock.monotonic() + RETRY_AFTER
                tracked.stage = "collecting"
            raise
        for tracked in faults:
            self._release(tracked)

    def _decide(self, tracked: TrackedFault, *, may_retry: bool) -> AuditEvent:
        try:
            findings = Findings()
            for source in self._sources.values():
                findings = source.add_evidence(tracked, findings)
            return self._verdicts.judge(tracked, findings)
        except Exception as error:  # a plug-in may raise anything, and its fault still needs an outcome
            if may_retry:
                raise
            logging.getLogger(__name__).exception("the evidence about %s could not be judged", tracked.fault.target)
            return self._verdicts.judge_after_error(tracked, error)

    def _store(self, outcomes: Sequence[AuditEvent], concluded: MeasuredRun | None) -> None:
        """Write some outcomes. After a change of leader, the other process may have stored its own first."""
        self._write(*(concluded.final_events(outcomes) if concluded else outcomes))
        for outcome in () if self._verdicts.is_ledger_away() else outcomes:
            with suppress(LedgerError):
                self._write(*overrule(self.context.ledger, self.context.event_factory, outcome))

    def _release(self, tracked: TrackedFault) -> None:
        for source in self._sources.values():
            source.release(tracked)
        self.active.mark_judged(tracked)

    def _advance_all(self) -> None:
        try:
            for faults in self._batches():
                self.advance(faults)
        finally:
            self._is_advancing = False

    def _batches(self) -> list[list[TrackedFault]]:
        """Group the unjudged faults: those that share probes are judged together, and the others one by one."""
        batches = defaultdict[object, list[TrackedFault]](list)
        for tracked in self._in_stage("active", "recovering", "collecting", "judging"):
            batches[tracked.probes or tracked].append(tracked)
        return list(batches.values())

    def close(self, why: str, *, has_successor: bool) -> None:
        """Judge the faults that cannot be left to the next process. Call this once the pools have stopped."""
        for tracked in self._in_stage("judging"):  # their last step was cancelled
            tracked.stage = "collecting"
        for run in self.measurements.runs():
            self.measurements.stop(run, why)
            self._conclude_if_abandoned(run, self._of_run(run))
        for tracked in self._in_stage("active", "recovering"):
            tracked.recovery = self.recovery.cut_short(tracked, Reason(Code.SHUTDOWN, why))

        batches = self._concluded_batches()
        while batches:  # judging takes time, in which a pod may crash that the next process could not date
            crashed = self._with_crashes()
            for faults in batches:
                self._judge_at_exit(faults, why, has_successor=has_successor)
            newly_crashed = self._with_crashes() - crashed
            batches = [faults for faults in self._concluded_batches() if newly_crashed.intersection(faults)]

        if self.counters:  # after a reload, their threads would keep reading for the faults that were handed over
            for tracked in self._in_stage("recovering", "collecting"):
                self.counters.release(tracked)
        self.pods.close()

    def _concluded_batches(self) -> list[list[TrackedFault]]:
        return [faults for faults in self._batches() if faults[0].probes is None or faults[0].probes.conclusion]

    def _with_crashes(self) -> set[TrackedFault]:
        return {tracked for tracked in self.active.tracked() if self.pods.has_crashes(tracked.key)}

    def _judge_at_exit(self, faults: Sequence[TrackedFault], why: str, *, has_successor: bool) -> None:
        """Judge faults on the evidence so far. Store every failure, because its evidence may not outlive us."""
        outcomes = dict[TrackedFault, AuditEvent]()
        for tracked in faults:
            tracked.is_cut_short = True
            is_due = tracked.is_complete or (tracked.stage == "collecting" and not has_successor)
            if tracked.waits_for - {"probes"}:  # the probes report their own gap
                tracked.gap = f"{why} before all evidence had been read"
            outcome = self._decide(tracked, may_retry=False)
            if is_due or is_bad_outcome(outcome):
                outcomes[tracked] = outcome
        self._store(list(outcomes.values()), faults[0].probes if len(outcomes) == len(faults) else None)
        for tracked in outcomes:
            self._release(tracked)

    # Stages 1 to 3: from the injection to the recovery

    @contextmanager
    def injecting(self, held: HeldFault) -> Iterator[None]:
        """Track a fault while it is injected and its effect is checked. Drop it if it was never held."""
        tracked = self.active.track(held.run, held.fault)
        tracked.is_observing = True
        try:
            yield
        finally:
            tracked.is_observing = False
            if tracked.stage == "injecting":
                self._release(tracked)

    def follow(self, held: HeldFault, hooks: Hooks | None) -> None:
        """Start measuring a fault that has just become active, and watching its pods. This never blocks."""
        tracked = self.active.records[held.key]
        if tracked.stage != "active":  # it is a test, or has reappeared after its end
            return
        tracked.hooks = tracked.hooks or hooks
        happened_at = None if self.active.is_reversible(held) else held.until
        tracked.probes = self.measurements.follow(held.run.id, held.fault.target, happened_at)
        if tracked.open and tracked.open.is_adopted:
            tracked.is_adopted = True
            tracked.horizon = self._find_horizon(held)
        tracked.pods = self.pods.start(held, tracked.horizon)

    def note_effect(self, held: HeldFault) -> None:
        """Record that a fault's effect was observed, which saves a search of the ledger."""
        if tracked := self.active.records.get(held.key):
            tracked.has_effect = True
        self.measurements.note(held, "observed")

    @contextmanager
    def ending(self, updates: Sequence[FaultUpdate]) -> Iterator[None]:
        """Start these faults' recovery checks. Write their ends within the block, so that no outcome precedes them."""
        ending = list[TrackedFault]()
        for open_fault, phase, data in updates:
            tracked = self.active.records.get(open_fault.held.key)
            if tracked and tracked.stage == "active":
                tracked.recovery = self.recovery.start(open_fault, phase, data)
                ending.append(tracked)
        try:
            yield
        finally:
            for tracked in ending:
                self._note_recovery(tracked)

    def check_overdue(self, open_fault: OpenFault) -> None:
        """Begin to judge a momentary fault whose group has missed its deadline. The fault stays open."""
        tracked = self.active.records.get(open_fault.held.key)
        if tracked and tracked.stage == "active" and (late := self.recovery.find_overdue(open_fault)):
            tracked.recovery = late
            self._note_recovery(tracked)

    def catch_up(self) -> None:
        """Take over the faults that have ended, but whose outcome an earlier process did not record.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        ours = self._ended_here()
        buffered = self._buffered_keys()  # before the ledger is read, because they may move there at any time
        unjudged = self.context.ledger.without_outcome()
        ours |= self._ended_here()  # meanwhile, other threads may have written outcomes and ended more faults
        abandoned = [(intent, end) for intent, end in unjudged if end and (intent.run, intent.target) not in ours]

        # An outcome may be waiting in the spool. A second one would be logged and announced, but never stored.
        abandoned = [(intent, end) for intent, end in abandoned if outcome_key(end.run, end.target) not in buffered]

        # A workload of the same name in this cluster says nothing about a fault in another cluster.
        platforms = self.context.kinds.platforms
        abandoned = [(intent, end) for intent, end in abandoned if not was_injected_elsewhere(platforms, intent)]

        for run in {intent.run: run_of(intent) for intent, _ in abandoned}.values():
            self.measurements.resume(run)
        for intent, end in abandoned:
            pending, result = self.recovery.take_over(intent, end)
            tracked = self.active.track(pending.run, pending.fault)
            tracked.is_adopted = True
            tracked.recovery = result or pending
            tracked.probes = self.measurements.take_over(pending.run, pending.fault.target, pending.since)
            if pending.fault.kind in self.context.kinds and not (result and result.is_stuck):
                self._watch_ended(tracked, intent, end)
            self._note_recovery(tracked)

    def _watch_ended(self, tracked: TrackedFault, intent: AuditEvent, end: AuditEvent) -> None:
        """Start watching the pods of a fault that ended in another process."""
        _, deadline = fault_of(intent)
        unsigned = Mark(self.context.fleet, tracked.run.id, tracked.fault.kind, deadline, {}, "")
        held = HeldFault(tracked.run, tracked.fault, unsigned, deadline, self.context.clock.monotonic())
        tracked.horizon = self._find_horizon(held, end)
        tracked.pods = self.pods.start(held, tracked.horizon)
        if end.phase is Phase.REVERTED:
            self.pods.note_end(held, end.at)

    def _find_horizon(self, held: HeldFault, end: AuditEvent | None = None) -> datetime | None:
        """Return when a fault's recovery was over at the latest, if that was before this process took it over."""
        ended = min(held.end, end.at) if end else held.end
        horizon = ended + timedelta(seconds=seconds_to_recover(self.context, held.fault))
        if end and EndData.of(end).recovered is not None:  # only the evicted pods may have been left to terminate
            horizon = end.at + MAX_WAIT
        return horizon if horizon < self.context.clock.now() else None

    def drop(self, held: HeldFault) -> None:
        """Give up a force-closed fault, unless its verdict is under way. ``catch_up`` judges it from the ledger."""
        tracked = self.active.records.get(held.key)
        if tracked and tracked.recovery is None:
            self._release(tracked)

    def _check_recovery(self) -> None:
        for tracked in self.recovery.check(self._in_stage("recovering")):
            self._note_recovery(tracked)

    def _note_recovery(self, tracked: TrackedFault) -> None:
        """Move an ended fault to the stage that its recovery check has reached."""
        if isinstance(tracked.recovery, RecoveringFault):
            tracked.stage = "recovering"
            return
        if tracked.ended.evidence.ending == "for harm":
            tracked.has_failed = True
        try:
            for workload in tracked.ended.late:
                self.note_failure(tracked.key, workload)
        finally:
            tracked.waits_for = set(self._sources)
            tracked.stage = "collecting"

    # Watching for harm, in every stage

    def read_pods(self, held: HeldFault | None = None) -> None:
        """Start the reads that are due for the pods of this fault, or of all faults."""
        for read in self.pods.due_reads(held):
            self.context.executor.submit("pods", read)

    def note_failure(self, key: Key, workload: str) -> None:
        """Record that a workload has failed, and check whether another run may have been the cause."""
        if tracked := self.active.records.get(key):
            tracked.has_failed = True
        self._shared.note(workload, self.pods.suspects(key, workload))

    def note_violation(self, faults: Sequence[HeldFault]) -> None:
        """Check whether another run may have violated the steady state of these faults' game day."""
        for held in faults:
            if held.run.measures.game_day_probe:  # in the background, because other reverts must not wait
                self.context.executor.start(partial(self._note_outage, held.run, held.fault.target, GAME_DAY_PROBE, ""))

    def _check_pods(self) -> None:
        for key, workload in self.pods.check():
            self.note_failure(key, workload)

    def _sample(self, run: MeasuredRun) -> None:
        try:
            faults = self._of_run(run)
            progress = find_progress(faults, [self._read_signals(tracked).halt for tracked in faults])
            for target, probe, workload in self.measurements.measure(run, progress):
                self._note_outage(run.record.run, target, probe, workload)
        finally:
            self.measurements.end_sample(run)
        self._conclude_if_abandoned(run, faults)

    def _conclude_if_abandoned(self, run: MeasuredRun, faults: Sequence[TrackedFault]) -> None:
        """Write the conclusion of a run whose faults were all dropped, because no last step will."""
        if run.conclusion and not any(tracked.probes is run for tracked in faults):
            self._write(*run.final_events([]))

    def _note_outage(self, run: Run, target: Target, probe: str, workload: str) -> None:
        """Check whether another run may have caused a probe's failure. A configured probe has no ``workload``."""
        key = run.id, target.id
        if workload:
            self._shared.note(workload, self.pods.suspects(key, workload))
            return
        nearby = self.pods.suspects(key, target.group)[1:]
        tracked = self.active.records.get(key)
        callers = tracked.pods.callers if tracked and tracked.pods else None
        for caller in sorted(callers.groups | callers.paths.workloads) if callers else ():  # the probe may watch any
            nearby += [suspect for suspect in self.pods.suspects(key, caller)[1:] if suspect not in nearby]
        with_same_probe = [Suspect(*fault) for fault in self.measurements.others_measured_by(probe, run.id)]
        self._shared.note(probe, [Suspect(run, target), *nearby, *with_same_probe])

    def _note_obstacle(self, held: HeldFault, obstacle: str) -> None:
        """Record what blocks the recovery from a fault, for the commands that show its progress."""
        tracked = self.active.records.get(held.key)
        if tracked and tracked.has_effect:  # earlier releases take every OBSERVED event for the fault's effect
            data = EffectData(fault=held.fault.kind, detail=obstacle, is_obstacle=True)
            self._write(self.context.event_factory.create(Phase.OBSERVED, held.run, held.fault.target, data))

    # Queries

    def pending(self, run: str = "") -> int:
        """Return how many ended faults lack an outcome, plus how many runs are being measured, in one run or all."""
        measured = self.measurements.pending(run)  # first, because a concluded run's faults are judged next
        ended = self._in_stage("recovering", "collecting", "judging")
        return measured + sum(run in ("", tracked.run.id) for tracked in ended)

    def routes(self, held: HeldFault) -> list[RequestStream]:
        """Return a fault's request streams. Its verdict may still need them after the measuring has ended."""
        tracked = self.active.records.get(held.key)
        return tracked.probes.routes(held.fault.target.id) if tracked and tracked.probes else []

    def awaits_first_check(self) -> bool:
        """Return True if a fault has ended, but its workloads' health, or then its other sources, were never polled."""
        is_unchecked = any(not pending.checked for pending in checks_of(self._in_stage("recovering")))
        return is_unchecked or any("recovery" in tracked.waits_for for tracked in self._in_stage("collecting"))

    def _in_stage(self, *stages: Stage) -> list[TrackedFault]:
        return [tracked for tracked in self.active.tracked() if tracked.stage in stages]

    def _of_run(self, run: MeasuredRun) -> list[TrackedFault]:
        unjudged = self._in_stage("active", "recovering", "collecting")
        return [tracked for tracked in unjudged if tracked.run.id == run.record.run.id]

    def _ended_here(self) -> set[Key]:
        return {tracked.key for tracked in self.active.tracked() if tracked.recovery}
