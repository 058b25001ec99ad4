"""Keep checking a workload's steady state (its health probes) for a while after a fault or a rollout.

If the steady state is violated, the immune system limits the damage:

1. It reverts the active faults on the affected workloads.
2. It undoes the rollout, if the owner opted in and no fault could have caused the failure (``response.py``).
3. It records a failure, which sends a notification and blocks new faults on those workloads until a user runs
   ``simian analyse``.
4. If the steady state does not recover after a rollback, it reports that too.

A dry run only records what it would do. After a fault, events are added to that fault's run in the ledger. Each rollout
gets a new run.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import timedelta

from msgspec import Struct, field

from simian_army.agent.progress import Progress
from simian_army.agent.revisions import ARGO, Revision, RevisionReader
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.events.fault_events import fault_of, subjects_data
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.model.entities import Identity
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.engine.context import EngineContext
from simian_army.engine.engine import Engine
from simian_army.engine.select import run_id
from simian_army.features.immune import argo_traffic
from simian_army.features.immune.response import Responder
from simian_army.features.immune.rollback import undoes
from simian_army.features.immune.rollouts import (
    MonkeyGroups,
    Rollout,
    RolloutSteadyState,
    fails_to_start,
    find_rollouts,
    remember,
    steady_state_for,
    workloads_to_watch,
)
from simian_army.features.immune.watch import RollbackCheck, Watch, is_good
from simian_army.measuring.sampling import SteadyStateRecord
from simian_army.results.base.run_record import ROLLOUT, broken_steady_state
from simian_army.results.explain.outcomes import outcome_kind


class RolloutSettings(Value):
    """The settings for monitoring a workload's health after a rollout.

    - ``seconds``: how long to monitor each rollout.
    - ``steady_states``: the available sets of probes. A rollout uses the first set that applies to its workload.
    - ``groups``: a cache of the workloads that each monkey may affect. A monkey's probes apply to those workloads.
    """

    seconds: float
    workloads: RevisionReader
    steady_states: Sequence[RolloutSteadyState]
    groups: Sequence[MonkeyGroups]
    responder: Responder


class ImmuneSystem(Struct):
    """Monitors workloads after faults and rollouts. Create a new instance each time the agent becomes the leader.

    - ``after_fault``: how many seconds to keep checking the steady state after a fault; 0 disables this.
    - ``rollouts``: the settings for monitoring rollouts; None disables this.

    A new leader finds recent faults in the ledger and resumes their checks. Rollout monitoring cannot be resumed,
    because the leader detects rollouts only by watching for revision changes. A rollout that happens while there is no
    leader is therefore missed.
    """

    engine: Engine
    after_fault: float
    rollouts: RolloutSettings | None = None
    _watches: dict[str, Watch] = field(default_factory=dict)  # by monkey after faults, by uid after rollouts
    _last_seq: int = field(default=0)
    _revisions: dict[str, Revision] = field(default_factory=dict)
    _undos: dict[str, str] = field(default_factory=dict)  # by uid: the revision that undid a rollout
    _was_good: dict[str, bool | None] = field(default_factory=dict)
    # By uid: `_was_good` from before the workload's old pods were stopped.
    _before_drain: dict[str, Mapping[str, bool | None]] = field(default_factory=dict)
    _rollbacks: dict[str, RollbackCheck] = field(default_factory=dict)  # by uid

    @property
    def _context(self) -> EngineContext:
        return self.engine.context

    def run_once(self) -> None:
        """Probe each monitored workload once, then look for more workloads to monitor.

        Monitoring starts when a workload begins a rollout, or when a fault on it ends.

        Raises:
            LedgerError, PlatformError: the ledger or the workloads could not be read; the next round tries again.
        """
        for uid, check in list(self._rollbacks.items()):
            if event := check.measure(self._context.clock.monotonic()):
                self._write(event)
                del self._rollbacks[uid]
        for key, watch in list(self._watches.items()):  # first, so that it works even if the reads below fail
            if self._measure(watch):
                del self._watches[key]
        if self.after_fault:
            self._find_ended_faults()
        if self.rollouts:
            self._find_rollouts(self.rollouts)

    # After a fault

    def _find_ended_faults(self) -> None:
        """Start monitoring the targets of recently ended faults, in case a problem appears only later.

        Faults whose outcome is already a failure are skipped.

        All faults of the same monkey share one ``Watch``.
        """
        since = self._context.clock.now() - timedelta(seconds=self.after_fault)
        for event in self._context.ledger.query(phase=Phase.JUDGED, since=since, after=self._last_seq):
            self._last_seq = event.seq
            watch = self._watches.get(event.entry)
            if outcome_kind(event) == "failed":
                if watch and watch.record.run.id == event.run:
                    del self._watches[event.entry]
            elif event.entry in self._context.steady_states and not event.dry_run:
                self._watch_fault(event, watch)

    def _watch_fault(self, judged: AuditEvent, watch: Watch | None) -> None:
        context = self._context
        if watch is None or watch.record.run.id != judged.run:
            since = context.clock.monotonic() - max(0.0, (context.clock.now() - judged.at).total_seconds())
            run = Run(judged.run, judged.entry, judged.at, context.seed)
            record = SteadyStateRecord(run, context.event_factory, context.steady_states[run.entry])
            watch = self._watches[judged.entry] = Watch(record, since, since + self.after_fault)
        for intent in context.ledger.query(run=judged.run, phase=Phase.INTENDED):
            if intent.target == judged.target:
                fault, _ = fault_of(intent)
                watch.targets[intent.target] = fault.target
                watch.outcomes[intent.target] = judged

    # After a rollout

    def _find_rollouts(self, settings: RolloutSettings) -> None:
        """Start a watch for each new rollout of a workload that has steady-state probes configured."""
        # if this round fails, the state is unknown in the next one
        was_good = self._was_good
        self._was_good = {}
        # Measure before listing, so that the result predates every rollout that the next round finds.
        good = {steady_state.name: is_good(steady_state.measure([])) for steady_state in settings.steady_states}
        for groups in settings.groups:
            groups.read()
        found = workloads_to_watch(settings.workloads.read())
        rollouts = [(each, settings.responder.is_way_back(each)) for each in find_rollouts(self._revisions, found)]
        self._revisions = remember(self._revisions, found)
        now = self._context.clock.monotonic()
        drained = self._before_drain
        # A Recreate Deployment is already down when its revision changes, so use the measurement from before it
        # drained.
        draining = (uid for uid, revision in found.items() if revision.progress.is_draining)
        self._before_drain = {uid: drained.get(uid, was_good) for uid in draining}
        for rollout, is_way_back in rollouts:
            uid = rollout.workload.id
            earlier = self._watches.get(uid)
            # The same rollout has advanced a step.
            if earlier and earlier.rollout and earlier.rollout.new.revision == rollout.new.revision:
                earlier.until = max(earlier.until, now + settings.seconds)
                continue
            # Two broken releases in quick succession can be missed: the first is superseded before it fails, and the
            # second is not watched if the steady state is already violated.
            if earlier:
                self._write(*self._watches.pop(uid).without_harm("the rollout was superseded by a newer one"))
            is_undo = self._undos.pop(uid, "") == rollout.new.revision  # the same undo has advanced a step
            if is_undo or (
                earlier and earlier.rollout and undoes(settings.workloads.cluster, rollout, earlier.rollout)
            ):
                # Probes lag behind, so the undo must not be blamed and rolled back.
                self._undos[uid] = rollout.new.revision
            elif not is_way_back and (steady_state := steady_state_for(settings.steady_states, rollout.workload)):
                self._rollbacks.pop(uid, None)  # from here on, the probes measure the new release
                before = drained.get(uid, was_good).get(steady_state.name)
                self._watch_rollout(settings, rollout, steady_state, found[uid].progress, was_good=before)
        for uid in self._watches.keys() & found.keys():
            self._watches[uid].follow(found[uid].progress, now, settings.seconds)
        self._was_good = good

    def _watch_rollout(
        self,
        settings: RolloutSettings,
        rollout: Rollout,
        steady_state: RolloutSteadyState,
        progress: Progress,
        *,
        was_good: bool | None,
    ) -> None:
        context = self._context
        workload = rollout.workload
        name = steady_state.name
        at = context.clock.now()
        now = context.clock.monotonic()
        run = Run(run_id(context, f"{name}/{workload.id}", at), name, at, context.seed, dry_run=steady_state.dry_run)
        record = SteadyStateRecord(run, context.event_factory, steady_state.measure, SteadyStateData(subject=ROLLOUT))
        until = now + settings.seconds
        watch = Watch(record, now, until, {workload.id: workload}, rollout=rollout, was_good=was_good)
        watch.gap_ends = now + context.recovery_limit.total_seconds()
        watch.follow(progress, now, settings.seconds)
        detail = f"watching the steady state after {rollout}"
        if was_good is False:  # this rollout may be the remedy
            detail = f"not watching {rollout}: the steady state was already violated"
        self._write(watch.found(ROLLOUT, detail, f"{ROLLOUT}/{run.id}", _subject(settings, rollout)))
        if was_good is not False:
            self._watches[workload.id] = watch
            self._measure(watch)  # immediately, while most pods are still the old ones

    # Measuring and responding

    def _measure(self, watch: Watch) -> bool:
        """Run the probes once, and handle any steady-state violation (see ``_react``).

        Return True if ``watch`` has finished and needs no further measurements.
        """
        now = self._context.clock.monotonic()
        if any(held.run.entry == watch.record.run.entry for held in self.engine.fault_holder.active.open()):
            return watch.rollout is None  # the monkey's active run measures this steady state itself
        if watch.is_in_gap(now):
            if not self._cannot_start(watch):
                watch.wait_out_gap(now)
                return False
            watch.gap_ends = now
        watch.measure(now)
        if watch.is_broken() and not self._is_untouched(watch):
            self._react(watch)
            return True
        is_over = now >= watch.until or watch.is_broken()
        self._write(*(watch.without_harm() if is_over else watch.record.events()))
        return is_over

    def _is_untouched(self, watch: Watch) -> bool:
        rollout = watch.rollout
        if self.rollouts and rollout and rollout.workload.kind == ARGO:  # its ready pods may get no traffic
            cluster = self.rollouts.workloads.cluster
            return argo_traffic.is_untouched(cluster, rollout, had_ready_pod=watch.most_serving > 0)
        return watch.is_untouched()

    def _cannot_start(self, watch: Watch) -> bool:
        return bool(self.rollouts and watch.rollout and fails_to_start(self.rollouts.workloads.cluster, watch.rollout))

    def _react(self, watch: Watch) -> None:
        """Limit the damage after the steady-state probes of ``watch`` have failed.

        Revert the active faults on the affected workloads, and block further faults. If the probes were monitoring a
        rollout and rollbacks are allowed, undo the rollout too.
        """
        record = watch.record
        holder = self.engine.fault_holder
        conclusion = record.conclude()
        groups = {target.group for target in watch.targets.values()} - {""}
        for held in holder.active.open():
            if held.fault.target.group in groups and not record.run.dry_run:
                holder.end(held.run.id, broken_steady_state(conclusion.reason), held.fault.target.id)
        self._write(*record.events(now=True))  # the evidence must survive a crash during the response
        detail = f"the steady state was violated after the fault: {conclusion.reason}"
        about = OutcomeData()
        if watch.rollout and self.rollouts:
            response = self.rollouts.responder.respond(watch, watch.rollout, conclusion.reason)
            about = OutcomeData(case=response.case, response=response.text)
            if response.has_restored:
                now = self._context.clock.monotonic()
                limit = self._context.recovery_limit.total_seconds()
                self._rollbacks[watch.rollout.workload.id] = RollbackCheck(watch, response.case, now, limit)
            detail = f"{watch.rollout} violated the steady state: {conclusion.reason}; {about.response}"
        judged = [watch.judged(target, detail, about) for target in watch.targets.values()]
        self._write(*judged, record.conclusion_event(conclusion))

    def _write(self, *events: AuditEvent) -> None:
        self.engine.fault_holder.evidence.measurements.write(*events)


def _subject(settings: RolloutSettings, rollout: Rollout) -> EventData:
    """Return event data with the rollout's images, its revision and, if available, the cluster's identity."""
    identity: Identity | None = None
    with suppress(PlatformError):  # the cluster's identity is optional, and must not hold up the watch
        (identity,) = settings.workloads.cluster.identities()
    return subjects_data([Subject(rollout.workload.group, rollout.new.images, rollout.new.revision)], identity)
