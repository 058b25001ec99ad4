"""Play a history against the real ``FaultHolder`` and search for routes. This file stands in for the cluster and agent."""

import random
from collections import Counter
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from math import inf
from types import SimpleNamespace

from simian_army.core.events.backends import HaltState
from simian_army.core.events.event import HeldFault, Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.call_paths import CallPaths
from simian_army.core.model.entities import Evidence, Fault, Health, Level, Mark, Target
from simian_army.core.model.kubernetes.pods import Callers, PodState
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.tested_workloads import Subject
from simian_army.core.util.values import replace
from simian_army.engine.evidence.pod_watch import find_callers
from simian_army.engine.hold import POOLS, FaultHolder
from simian_army.engine.inject import inject_fault
from simian_army.engine.tracker import EvidenceSources
from simian_army.faults.pass_criteria import POD_LOSS
from simian_army.measuring.owner_limits import OwnerLimits
from simian_army.measuring.request_stream import MIN_RATE, RequestSource, Response
from simian_army.results.base.measurements import Answer, Sample
from simian_army.safety.probes.callers import CallerTraffic
from simian_army.testing.fakes import NOW
from tests.engine.fakes import FakeWatchdog, Lever, context_of
from tests.histories.calls.truth import BROKEN_FROM, HOLD, OUTAGE, RELEASE_TIMES, TARGET
from tests.histories.holder.virtual_time import VirtualClock, VirtualExecutor
from tests.histories.holder.world import LONG_AGO, SharedLedger
from tests.histories.virtual_stream import VirtualService, VirtualStream
from tools.cluster.waiting import BUSY

MAIN = "main"
"""The ID of the run that a history is about."""

HORIZON = 600.0
STATUS_DELAY = 4.0
"""How long after the revert a late DaemonSet controller sees that the node is back."""


class Clock(VirtualClock):
    advance = VirtualClock.sleep


@dataclass
class Switch(Lever):
    """A held fault that notes when each run's effect begins and ends."""

    simulation: Simulation | None = None

    def pass_criteria(self, _fault):
        return POD_LOSS

    def inject(self, fault, mark):
        self.simulation.affected.add(fault.target.id)
        self.simulation.injected[mark.run] = self.simulation.clock.time

    def observe(self, fault):
        return Evidence(holds=fault.target.id in self.simulation.affected, detail="observed")

    def revert(self, fault, mark):
        self.simulation.affected.discard(fault.target.id)
        self.simulation.reverted.setdefault(mark.run, self.simulation.clock.time)
        return Evidence(holds=True, detail="reverted")


class Traffic(CallerTraffic):
    """Takes its routes from the history instead of from annotations. ``cluster`` is the simulation."""

    def _sources(self, group, pods):
        name = group.rpartition("/")[2]
        if not pods:
            return Reason(Code.NO_PODS, "no pods")
        if not any(map(self.has_opted_in, pods)):
            return Reason(Code.CALLER_NOT_OPTED_IN, "not opted in")
        if name not in self.cluster.history.routes:
            return Reason(Code.NO_ROUTE, "no route")
        source = replace(self.cluster.source(name, self.cluster.respond), objection=lambda: NO_REASON)
        is_patient = self.cluster.history.disturbance == "patient callers"
        return [replace(source, timeout=30.0, limits=OwnerLimits(30.0, may_relax=True)) if is_patient else source]


class Simulation:
    """One history, played to its end. ``requests`` counts the test requests that each workload got."""

    def __init__(self, history):
        self.history = history
        self.clock = Clock(1.0)
        self.events = []
        self.injected = {}
        self.reverted = {}
        self.denied = set()
        self.requests = Counter()
        self.affected = set()
        self.firing = 0
        self.executor = VirtualExecutor(self.clock, random.Random(history.seed), 0.05)
        self.ledger = SharedLedger(self, 0, self.executor)
        self.holder = self._build()

    def outcome(self, run=MAIN):
        judged = [event for event in self.events if event.phase is Phase.JUDGED and event.run == run]
        return judged[-1] if judged else None

    def data(self, run=MAIN):
        return OutcomeData.of(self.outcome(run))

    def play(self):
        history = self.history
        start = 0.0
        if history.disturbance in ("earlier delay", "outdated delay"):
            self._schedule(0, "delay", TARGET, revision="1" if history.disturbance == "outdated delay" else "2")
            start = 90.0
        if history.disturbance in ("harmless fault", "delay elsewhere"):
            self._schedule(0, "delay" if history.disturbance == "delay elsewhere" else "other", history.other)
        self._schedule(start, MAIN, TARGET)
        self.executor.open(POOLS)
        self.clock.call_at(0, self._tick, self.executor)
        self.clock.run(BUSY)
        return self

    # The services

    def source(self, name, respond):
        template = Answer(f"route of {name}", Sample(0, None, None))
        return RequestSource(template, VirtualService(partial(respond, name)), 2.0, MIN_RATE, group=self.group(name))

    def respond(self, name, unix_time):
        self.requests[name] += 1
        time = unix_time - NOW.timestamp()
        reach = self.history.routes[name]
        is_always_failing = self.history.disturbance == "failing route" and name == self.history.other
        if self.history.disturbance == "patient callers" and self._is_failing(reach, time):
            return Response(fine=True, took=1000 * (self.injected[MAIN] + OUTAGE[1] - time)), 0.0
        if is_always_failing or self._is_failing(reach, time):
            return Response.of_error_status(500, f"route of {name} returned 500", 5.0), 0.0
        slowed = self.history.other if self.history.disturbance == "delay elsewhere" else TARGET
        is_slow = slowed in reach and self.injected.get("delay", inf) <= time < self.reverted.get("delay", inf)
        return Response(fine=True, took=305.0 if is_slow else 5.0), 0.0

    def _connect(self, _name, unix_time):
        return Response(fine=not self._is_failing({TARGET}, unix_time - NOW.timestamp()), error="refused"), 0.0

    def _probe(self, _targets):
        is_fine = not self._is_failing(self.history.calls, self.clock.time)
        return [Answer("probe", Sample(self.clock.now().timestamp(), 1.0, is_fine), detail=str(is_fine))]

    def _is_failing(self, reach, time):
        history = self.history
        elapsed = time - self.injected.get(MAIN, inf)
        if history.is_broken_by_other and history.other in reach and elapsed >= BROKEN_FROM:
            return True
        return history.is_harmful and TARGET in reach and OUTAGE[0] <= elapsed < OUTAGE[1]

    # The cluster, and the methods of a `PodSource`

    def group(self, name):
        is_daemon = name == TARGET and self.history.disturbance == "late DaemonSet status"
        return f"shop/{'DaemonSet' if is_daemon else 'Deployment'}/{name}"

    def pod(self, name, suffix="", created=LONG_AGO):
        levels = (Level("Deployment", name, {}),)
        return Target("kubernetes", "pod", name + suffix, name, "shop", self.group(name), created, {}, levels=levels)

    def find(self, _selector):
        return [self.pod(name) for name in self.history.calls if not self._is_at_zero(name)]

    def find_by_name(self, _kind, _scope, name):
        return {"spec": {"replicas": 0 if self._is_at_zero(name) else 2}}

    def callers(self, targets):
        def callers_of(callee):
            return [self.group(name) for name, callees in self.history.calls.items() if callee in callees]

        direct = frozenset(callers_of(targets[0].name))
        return Callers(
            direct, paths=CallPaths(direct, {self.group(name): callers_of(name) for name in self.history.calls})
        )

    def dependencies(self, group, _only_in):
        return list(map(self.group, self.history.calls[group.rpartition("/")[2]]))

    def release_start(self, group, since):
        return self.releases_in("shop", since).get(group)

    def releases_in(self, _namespace, since):
        at = NOW.timestamp() + self.injected[MAIN] + RELEASE_TIMES.get(self.history.disturbance, inf)
        has_begun = since.timestamp() <= at <= self.clock.now().timestamp()
        return {self.group(self.history.other): at} if has_begun else {}

    def follow(self, group, listener, _among=()):
        def deliver():
            listener.replace(self._pods(group.rpartition("/")[2]))
            if group in following:
                self.clock.call_at(self.clock.time + 1, deliver, self.executor)

        is_changing = group == self.group(TARGET) or self.history.other in group
        following = {group} if is_changing else set()
        deliver()
        return following.clear

    def start_lists(self, groups):
        return {group: self.executor.start(lambda: None) for group in groups}

    def preemptions(self, *_filters):
        return ()

    def _pods(self, name):
        history = self.history
        elapsed = self.clock.time - self.injected.get(MAIN, inf)
        pods = [PodState(self.pod(name)), PodState(self.pod(name, "-survivor"))]
        if self._is_at_zero(name):
            return [replace(pod, is_ready=False, is_leaving=True) for pod in pods]
        if name == history.other and elapsed >= RELEASE_TIMES.get(history.disturbance, inf):
            created = NOW + timedelta(seconds=self.injected[MAIN] + RELEASE_TIMES[history.disturbance])
            return [
                *map(partial(_of_template, "old"), pods),
                _of_template("new", PodState(self.pod(name, "-2", created))),
            ]
        if name == TARGET and history.disturbance == "late DaemonSet status" and elapsed > 0:
            created = NOW + timedelta(seconds=self.clock.time)
            return [pods[1], PodState(self.pod(name, "-new", created))] if self._has_seen_revert() else pods[1:]
        return [_of_template("old", pod) for pod in pods]

    def _health(self, group):
        """A late controller wants no more pods than it has."""
        count = sum(pod.is_ready for pod in self._pods(group.rpartition("/")[2]))
        return Health(whole=True, ready=count, wanted=count, detail="counted")

    def _has_seen_revert(self):
        return self.clock.time >= self.reverted.get(MAIN, inf) + STATUS_DELAY

    def _is_at_zero(self, name):
        is_scaled = self.history.disturbance == "scale to zero" and name == self.history.other
        return is_scaled and self.clock.time >= self.injected.get(MAIN, inf) + BROKEN_FROM

    # The agent

    def _schedule(self, time, run_id, name, revision="2"):
        self.firing += 1
        self.clock.call_at(time, partial(self._fire, run_id, name, revision), self.executor)

    def _fire(self, run_id, name, revision):
        holder = self.holder
        measures = MeasureOptions(traffic=self.history.connects and run_id == MAIN, callers=True)
        run = Run(run_id, run_id, NOW, "", measures=measures)
        fault = Fault("held", self.pod(name), undo={}, hold=timedelta(seconds=HOLD))
        tested = [Subject(fault.target.group, revision=revision)]
        with holder.evidence.measurements.begin(run, fault, (), tested) as problem:
            if problem:
                self.denied.add(run_id)
            else:
                while name != TARGET and MAIN not in {*self.injected, *self.denied}:  # its baseline may be longer
                    self.clock.sleep(0.5)
                deadline = self.clock.now() + fault.hold
                mark = Mark("fleet", run_id, fault.kind, deadline, {}, "")
                held = HeldFault(run, fault, mark, deadline, self.clock.time + HOLD)
                intent = intent_data(fault, deadline) | IntentData(recovery_limit=60.0, tested=tested)
                self.ledger.append(holder.context.event_factory.create(Phase.INTENDED, run, fault.target, intent))
                with holder.evidence.injecting(held):
                    with holder.injecting():
                        inject_fault(holder.context, holder, held)
                    holder.active.expect_effect(held)
                    holder.note_effect(held, Evidence(holds=True, detail="in effect"))
        self.firing -= 1

    def _tick(self):
        is_busy = self.firing or self.holder.active.tracked() or self.holder.evidence.pending()
        if is_busy and self.clock.time < HORIZON:
            self.holder.tick()
            self.clock.call_at(self.clock.time + 1, self._tick, self.executor)
        else:
            self.executor.is_dead = True

    def _caller_traffic(self, run, fault):
        traffic = Traffic(self, lambda pod: pod.name not in self.history.opted_out)
        return traffic.find(find_callers(self, run, fault, POD_LOSS, ()).paths)

    def _build(self):
        context = context_of(
            {},
            self.ledger,
            self.clock,
            SimpleNamespace(refresh=lambda: None, last_read=lambda *_: HaltState(None), new_events=tuple),
            executor=self.executor,
            recovery_limit=timedelta(seconds=60),
            steady_states={MAIN: self._probe} if self.history.has_probe else {},
            find_traffic=lambda _affected: [replace(self.source(TARGET, self._connect), unit="connections")],
            stream_type=VirtualStream,
        )
        context = replace(context, kinds=FaultKinds({"held": Switch(held=True, name="held", simulation=self)}))
        sources = EvidenceSources(
            lambda target: self._health(target.group),
            groups_health=lambda _platform, groups: {group: self._health(group) for group in groups},
            pods={"kubernetes": lambda: self},
            has_opted_in=lambda *_: True,
            caller_traffic=self._caller_traffic,
        )
        return FaultHolder(context, FakeWatchdog(), lambda _held: NO_REASON, sources)


def simulate(history):
    return Simulation(history).play()


def _of_template(template, pod):
    return replace(pod, target=replace(pod.target, labels={"pod-template-hash": template}))
