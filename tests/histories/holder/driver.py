"""Play a history against the real ``FaultHolder``, with the shipped time limits. This file stands in for the agent."""

from datetime import timedelta
from functools import partial
from math import inf
from types import SimpleNamespace

from simian_army.core.events.backends import HaltState
from simian_army.core.events.event import AuditEvent, HeldFault, Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Evidence, Fault, Halt, Mark
from simian_army.core.model.reasons import NO_REASON
from simian_army.core.util.values import replace
from simian_army.engine.evidence.real_work import RealWorkWatch
from simian_army.engine.hold import POOLS, FaultHolder
from simian_army.engine.in_flight import InFlight
from simian_army.engine.inject import inject_fault
from simian_army.engine.tracker import EvidenceSources
from simian_army.recovery.recovery import Recovery
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.testing.fakes import NOW
from tests.engine.fakes import FakeWatchdog, context_of
from tests.histories.holder.truth import RECOVERY_LIMIT, History, PlannedFault
from tests.histories.holder.virtual_time import VirtualExecutor
from tests.histories.holder.world import Connections, SharedLedger, Switch, World
from tools.cluster.waiting import BUSY

HORIZON = 1000.0
GRACE = 20.0
SCAN_EVERY = 7.0
"""The agent scans for abandoned faults once a minute. More scans are more likely to meet a fault that is ending."""

FORCED = EndData(is_forced=True, author="ann", reason="stuck")
NO_ORPHANS = SimpleNamespace(read=tuple, not_before_heartbeats=lambda now: now, revert_orphans=lambda *_: 0)


class Process:
    """An agent. It leads from ``started`` until ``deposed``, and ``stopped`` is when it was told to stop."""

    def __init__(self, simulation: Simulation) -> None:
        self.simulation = simulation
        world = self.world = simulation.world
        history = world.history
        number = len(simulation.processes)
        self.started = world.clock.time
        self.deposed = inf
        self.stopped = inf
        self.longest_tick = 0.0
        self.executor = VirtualExecutor(world.clock, world.draw, history.lateness)
        self.ledger = SharedLedger(world, number, self.executor)
        self.reads = Connections(world, number, self.executor)
        self.holder = self._build(history)
        self.recovery = Recovery(self.holder.context, self.holder, InFlight(), NO_ORPHANS, NO_ORPHANS)
        self.executor.open(POOLS)
        self.holder._thread = SimpleNamespace(join=lambda: None)  # `tick` does its work
        self.call_in(0, self.tick)
        self.call_in(SCAN_EVERY, self.scan)

    def call_in(self, seconds: float, work) -> None:
        self.world.clock.call_at(self.world.clock.time + seconds, work, self.executor)

    def tick(self) -> None:
        clock = self.world.clock
        if self.holder.is_closed:
            return
        if self.simulation.is_over():
            self.simulation.finish()
            return
        began = clock.time
        self.holder.tick()
        self.longest_tick = max(self.longest_tick, clock.time - began)
        self.call_in(self.world.history.tick, self.tick)

    def scan(self) -> None:
        if self.deposed == inf:
            self.recovery.run_once()
            self.call_in(SCAN_EVERY, self.scan)

    def fire(self, plans: list[PlannedFault]) -> None:
        """Inject one run's faults, one after the other."""
        clock = self.world.clock
        run = Run(plans[0].run, plans[0].run, NOW, "")
        for plan in plans:
            clock.sleep(plan.delay)
            if self._may_inject(run):
                self._inject(run, plan)
        self.simulation.firing.discard(run.id)

    def stop(self, *, has_successor: bool = True) -> None:
        self.stopped = self.world.clock.time
        self.holder.context.stopping.set()
        self.holder.stop(GRACE, has_successor=has_successor)

    def force_close(self) -> None:
        for held in self.holder.active.held()[:1]:
            self._record(Phase.CLOSED, held, FORCED)
            self.holder.drop(held)
            self.simulation.dropped.add(held.fault.target.id)

    def _may_inject(self, run: Run) -> bool:
        is_stopped = self.deposed < inf or self.world.halted < inf
        return not (is_stopped or self.holder.active.why_ended(run.id))

    def _inject(self, run: Run, plan: PlannedFault) -> None:
        holder = self.holder
        clock = self.world.clock
        target = self.world.workloads[plan.name].member()
        held_fault = Fault("held", target, undo={}, hold=timedelta(seconds=plan.hold))
        fault = held_fault if plan.hold else Fault("momentary", target)
        with (
            holder.evidence.measurements.begin(run, fault) as problem,
            self.recovery.in_flight.under_way(run.id, target.id),
        ):
            if problem or not self._may_inject(run):
                return
            held = _held(run, fault, clock.now() + fault.hold, clock.time + plan.hold)
            limits = IntentData(recovery_limit=RECOVERY_LIMIT, allowance=None if self.world.history.can_resume else 1)
            self._record(Phase.INTENDED, held, intent_data(fault, held.end) | limits)
            with holder.evidence.injecting(held):
                with holder.injecting():
                    injection = inject_fault(holder.context, holder, held)
                if injection.refused:
                    self._record(Phase.DENIED, held)
                    return
                holder.active.expect_effect(held)
                clock.sleep(min(plan.observing, plan.hold / 2 or inf))
                holder.note_effect(held, Evidence(holds=True, detail="in effect"))

    def _record(self, phase: Phase, held: HeldFault, data=None) -> None:
        self.ledger.append(self.holder.context.event_factory.create(phase, held.run, held.fault.target, data))

    def _read_halts(self, *_scopes) -> HaltState:
        return HaltState(Halt("ann", "incident", NOW) if self.world.halted < inf else None)

    def _build(self, history: History) -> FaultHolder:
        reads = self.reads
        runs = {plan.run for plan in history.faults}
        context = context_of(
            {},
            self.ledger,
            self.world.clock,
            SimpleNamespace(refresh=lambda: None, last_read=self._read_halts, new_events=tuple),
            executor=self.executor,
            recovery_limit=timedelta(seconds=RECOVERY_LIMIT),
            steady_states={run: partial(reads.probe, run) for run in runs if history.has_probes},
            reads_counters=lambda _fault: history.has_counters,
        )
        kinds = {name: Switch(held=name == "held", name=name, world=self.world) for name in ("held", "momentary")}
        context = replace(context, kinds=FaultKinds(kinds, {"aws": SimpleNamespace(problems=reads.problems)}))
        sources = EvidenceSources(
            reads.health,
            pods={"kubernetes": lambda: reads},
            checked_pods=reads.checked_pods,
            has_opted_in=lambda *_: True,
            real_work=partial(RealWorkWatch, context, reads.plan_readings),
        )
        return FaultHolder(context, FakeWatchdog(), lambda _held: NO_REASON, sources)


class Simulation:
    """One history, played to its end. ``dropped`` has the faults that were force-closed."""

    def __init__(self, history: History) -> None:
        self.world = World(history)
        self.firing = {plan.run for plan in history.faults}
        self.dropped: set[str] = set()
        self.awaits_successor = False
        self.finished = inf
        self.processes: list[Process] = []
        self.processes.append(Process(self))

    def outcome(self, name: str) -> AuditEvent | None:
        """Return the outcome that counts for a fault, which is the last one stored."""
        return {event.target: event for event in self.world.events if event.phase is Phase.JUDGED}.get(name)

    def result(self, name: str) -> str:
        outcome = self.outcome(name)
        return outcome_kind(outcome) if outcome else ""

    def is_over(self) -> bool:
        """Return True if nothing is left to do, except to wait for workloads that never recover."""
        if self.world.clock.time > HORIZON:
            return True
        if self.firing or self.awaits_successor:
            return False
        leader = self.processes[-1]
        if leader.holder.evidence.pending() or leader.ledger.without_outcome():
            return False
        if any(tracked.stage != "judged" for tracked in leader.holder.active.tracked()):
            return False
        plans = [self.world.workloads[held.fault.target.id].plan for held in leader.holder.active.open()]
        return all(plan.recovers == inf and not plan.hold for plan in plans) or self._is_health_unreadable()

    def finish(self) -> None:
        self.finished = min(self.finished, self.world.clock.time)
        for process in self.processes:
            process.deposed = min(process.deposed, self.finished)
        self.world.clock.call_at(self.finished + 60, self._end_processes)

    def interrupt(self) -> None:
        world = self.world
        (first,) = self.processes
        if self.finished < inf:
            return
        match world.history.interruption:
            case "halt":
                world.halted = world.clock.time
            case "force-close":
                first.force_close()
            case "shutdown" | "interrupted command":
                self._depose(first)
                first.stop(has_successor=world.history.interruption == "shutdown")
                self._replace(first)
            case "kill":
                self._depose(first)
                self._replace(first)
            case "former leader":  # it notices only later that it has lost the lease
                self._depose(first)
                self._start_successor()
                world.clock.sleep(world.draw.uniform(0, 40))
                first.stop()

    def _is_health_unreadable(self) -> bool:
        return self.world.history.failing.get("health") == 1 and not self.processes[-1].holder.active.held()

    def _depose(self, process: Process) -> None:
        self.awaits_successor = True
        process.deposed = self.world.clock.time

    def _replace(self, process: Process) -> None:
        process.executor.is_dead = True
        self.firing.clear()
        self.world.clock.sleep(self.world.history.downtime)
        self._start_successor()

    def _start_successor(self) -> None:
        successor = Process(self)
        self.processes.append(successor)
        successor.recovery.recover()
        self.awaits_successor = False

    def _end_processes(self) -> None:
        for process in self.processes:
            process.executor.is_dead = True


def simulate(history: History) -> Simulation:
    simulation = Simulation(history)
    (first,) = simulation.processes
    for run in sorted(simulation.firing):
        first.call_in(0, partial(first.fire, [plan for plan in history.faults if plan.run == run]))
    if history.interruption and history.interrupted_in:
        simulation.world.interrupt = simulation.interrupt
    elif history.interruption:
        simulation.world.clock.call_at(history.interrupted_at, simulation.interrupt)
    simulation.world.clock.run(BUSY)
    return simulation


def _held(run: Run, fault: Fault, deadline, until: float) -> HeldFault:
    return HeldFault(run, fault, Mark("fleet", run.id, fault.kind, deadline, {}, ""), deadline, until)
