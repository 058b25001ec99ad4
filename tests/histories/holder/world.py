"""The platforms, Prometheus, the probe and the ledger, which respond as a history dictates and note who saw harm."""

import random
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from math import inf

from simian_army.core.events.event import ENDS, Phase
from simian_army.core.evidence.cloud_problems import CloudProblems, StoppedTask
from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.model.entities import Evidence, Health, Target
from simian_army.core.model.kubernetes.pod_problems import Termination
from simian_army.core.model.kubernetes.pods import Callers, ContainerState, PodState
from simian_army.core.util.errors import AlreadyThere, PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.counters.waiting import PROXY_TIMEOUT, ScrapePending
from simian_army.engine.evidence.real_work import Plan, Reading
from simian_army.results.base.measurements import Answer, Sample
from simian_army.testing.fakes import NOW
from tests.engine.fakes import Lever
from tests.histories.holder.truth import History, PlannedFault
from tests.histories.holder.virtual_time import VirtualClock

LONG_AGO = NOW - timedelta(days=1)

OPEN_PHASES = (Phase.INTENDED, Phase.INJECTED, Phase.OBSERVED, Phase.ADOPTED, Phase.STUCK)

RESPONSE_LIMIT = 4.0
"""A slower response may come after its reader's time limit, so it does not count as seen."""


@dataclass
class Workload:
    """The workload of one planned fault. Times are the virtual clock's."""

    plan: PlannedFault
    platform: str
    injected: float = inf
    ended: float = inf
    revert_attempts: list[float] = field(default_factory=list)

    @property
    def group(self) -> str:
        return f"shop/Deployment/{self.plan.name}"

    @property
    def harmed(self) -> float:
        return self.injected + self.plan.harm_at

    def member(self, suffix: str = "", created=LONG_AGO) -> Target:
        name = self.plan.name + suffix
        kind = "pod" if self.platform == "kubernetes" else "task"
        return Target(self.platform, kind, name, name, "shop", self.group, created, {})

    def shows_harm(self, source: str, time: float) -> bool:
        is_over = source == "probes" and time >= self.harmed + self.plan.harm_lasts
        return self.plan.harm_in == source and time >= self.harmed and not is_over

    def pods(self, time: float) -> list[PodState]:
        container = ContainerState(starts=1, started=LONG_AGO, is_ready=True)
        if self.shows_harm("pods", time):
            crash = Termination(1, "Error", LONG_AGO, _date(self.harmed))
            container = ContainerState(1, crash, starts=2, started=_date(self.harmed), is_ready=True)
        pods = [PodState(self.member("-survivor"), containers={"app": container})]
        if self.plan.hold or time < self.injected:
            return [*pods, PodState(self.member())]
        if time < self.injected + self.plan.terminates:
            pods.append(PodState(self.member(), is_ready=False, is_leaving=True, is_evicted=True))
        is_ready = time >= self.injected + self.plan.recovers
        return [*pods, PodState(self.member("-new", _date(self.injected)), is_ready=is_ready)]


@dataclass(frozen=True)
class Sighting:
    """A response that showed a workload's harm to a process."""

    process: int
    source: str
    workload: Workload
    requested: float
    received: float


class World:
    def __init__(self, history: History) -> None:
        self.history = history
        self.clock = VirtualClock(history.tick)
        self.draw = random.Random(history.seed)
        self.workloads = {plan.name: Workload(plan, history.platform) for plan in history.faults}
        self.events = []
        self.sightings: list[Sighting] = []
        self.samples: list[float] = []
        self.halted = inf
        self.interrupt = None

    def of_group(self, group: str) -> Workload:
        return self.workloads[group.rpartition("/")[2]]

    def respond(self, source: str, longest: float = 12.0) -> None:
        """Take as long as this read does, and raise an error if it fails."""
        has_recovered = any(self.clock.time >= each.ended + each.plan.recovers for each in self.workloads.values())
        if self.interrupt and source == self.history.interrupted_in and has_recovered:
            self.clock.call_at(self.clock.time + self.draw.random(), self.interrupt)
            self.interrupt = None
            self.clock.sleep(min(longest, self.draw.uniform(4, 8)))
        elif self.draw.random() < self.history.slow.get(source, 0):
            self.clock.sleep(self.draw.uniform(0, self.draw.choice((3, longest))))
        if self.draw.random() < self.history.failing.get(source, 0):
            raise PlatformError("no response")


@dataclass
class Switch(Lever):
    """A fault kind that starts and ends the faults of a ``world``."""

    world: World | None = None

    def inject(self, fault, _mark) -> None:
        workload = self.world.workloads[fault.target.id]
        if workload.plan.is_refused:
            raise Refused("the target has changed")
        workload.injected = self.world.clock.time
        if not self.held:
            workload.ended = workload.injected
        self.world.clock.sleep(workload.plan.injecting)

    def observe(self, fault) -> Evidence:
        is_reverted = self.held and self.world.workloads[fault.target.id].ended < inf
        return Evidence(holds=not is_reverted, detail="observed")

    def revert(self, fault, _mark) -> Evidence:
        workload = self.world.workloads[fault.target.id]
        workload.revert_attempts.append(self.world.clock.time)
        if len(workload.revert_attempts) <= workload.plan.failed_reverts:
            raise PlatformError("no response")
        workload.ended = min(workload.ended, self.world.clock.time)
        return Evidence(holds=True, detail="reverted")


class Connections:
    """Everything that one process reads."""

    def __init__(self, world: World, process: int, executor) -> None:
        self.world = world
        self.clock = world.clock
        self.process = process
        self.executor = executor
        self.listeners = {}

    def health(self, target: Target) -> Health:
        self.world.respond("health", longest=8)
        workload = self.world.of_group(target.group)
        is_healthy = self.clock.time >= workload.ended + workload.plan.recovers
        return Health(is_healthy, 1 + is_healthy, 2, "counted")

    def probe(self, run: str, targets) -> list[Answer]:
        """A baseline decides only whether the next fault may begin. The earlier ones' measuring is over by then."""
        own = [each for each in self.world.workloads.values() if each.plan.run == run]
        is_baseline = all(self.world.workloads[target.id].injected == inf for target in targets)
        requested = self.clock.time
        try:
            self.world.respond("probes", longest=5)
            is_fine = not any(each.shows_harm("probes", self.clock.time) for each in own)
            for workload in () if is_baseline else own:
                self._sees_harm("probes", workload, requested)
        except PlatformError:
            is_fine = None
        self.world.samples.append(self.clock.time)
        sample = Sample(self.clock.now().timestamp(), 1.0, is_fine)
        return [Answer(f"page of {run}", sample, detail=str(is_fine), lag=self.world.history.probe_lag)]

    def problems(self, group: str, _since: float, **_options) -> CloudProblems:
        workload = self.world.of_group(group)
        requested = self.clock.time
        self.world.respond("cloud")
        if not self._sees_harm("cloud", workload, requested):
            return CloudProblems(has_unchecked_task=self.world.history.seed % 2 == 1)
        return CloudProblems((StoppedTask("task", _date(workload.harmed).timestamp(), "exited", "crash", exit_code=1),))

    def plan_readings(self, _run, fault, *_workloads) -> Plan:
        self.world.respond("counters")
        workload = self.world.of_group(fault.target.group)
        subject = UserRequests(workload.group, workload.plan.name, "proxy")
        return Plan([Reading(subject, partial(self._read_counters, workload, subject))], frozenset())

    def _read_counters(self, workload: Workload, subject: UserRequests, period, *_others):
        requested = self.clock.time
        try:
            self.world.respond("counters")
        except PlatformError:
            return replace(subject, gap="prometheus down")
        is_in_period = NOW.timestamp() + workload.harmed <= period.end + PROXY_TIMEOUT
        errors = 500 if is_in_period and self._sees_harm("counters", workload, requested) else 0
        counted = replace(subject, requests=1000, errors=errors, seconds=60, usual_requests=1000, fewest_to_fail=10)
        scraped = period.end + self.world.history.scrapes_after
        if self.clock.now().timestamp() >= scraped:
            return counted
        return ScrapePending(scraped, scraped + 10, replace(counted, gap="missing scrape"))

    def checked_pods(self) -> dict[str, PodState]:
        return {pod.target.id: pod for workload in self.world.workloads.values() for pod in workload.pods(-inf)}

    # The methods of a `PodSource`

    def follow(self, group, listener, _among=()):
        self.listeners[group] = listener
        self.executor.start(partial(self._watch, group))
        return partial(self.listeners.pop, group)

    def start_lists(self, groups):
        return {group: self.executor.start(partial(self._list, group)) for group in groups}

    def callers(self, _targets) -> Callers:
        self.world.respond("pods")
        return Callers()

    def preemptions(self, *_filters):
        self.world.respond("pods", longest=5)
        return ()

    def dependencies(self, *_workload):
        return ()

    def release_start(self, *_workload):
        return None

    def releases_in(self, *_namespace):
        return {}

    def with_events(self, _group, problems, _since):
        self.world.respond("pods")
        return problems

    def _watch(self, group: str) -> None:
        if not self._list(group):
            if group in self.listeners:
                self.clock.call_at(self.clock.time + 5, partial(self._watch, group), self.executor)
            return
        workload = self.world.of_group(group)
        plan = workload.plan
        changes = (plan.terminates, plan.recovers, inf if self.world.history.has_silent_watch else plan.harm_at)
        for time in (workload.injected + seconds for seconds in changes):
            if self.clock.time < time < inf:
                self.clock.call_at(time, partial(self._deliver, group, time), self.executor)

    def _list(self, group: str) -> bool:
        requested = self.clock.time
        try:
            self.world.respond("pods")
        except PlatformError as error:
            if listener := self.listeners.get(group):
                listener.interrupt()
                listener.miss(str(error))
            return False
        self._deliver(group, requested)
        return True

    def _deliver(self, group: str, requested: float) -> None:
        if listener := self.listeners.get(group):
            workload = self.world.of_group(group)
            self._sees_harm("pods", workload, requested)
            listener.replace(workload.pods(self.clock.time))

    def _sees_harm(self, source: str, workload: Workload, requested: float) -> bool:
        now = self.clock.time
        is_harmed = workload.shows_harm(source, now)
        if is_harmed and (source == "probes" or now - requested < RESPONSE_LIMIT):
            self.world.sightings.append(Sighting(self.process, source, workload, requested, now))
        return is_harmed


@dataclass(frozen=True)
class Write:
    """An attempt to store an outcome, by a task that ``began`` at that time."""

    event: object
    process: int
    began: float
    time: float


class SharedLedger:
    """One process's connection to the world's events. Like the real ledger, it accepts each key only once."""

    def __init__(self, world: World, process: int, executor) -> None:
        self.world = world
        self.process = process
        self.executor = executor
        self.outcomes: list[Write] = []

    def append(self, *events):
        if self.executor.is_dead:
            return events
        stored = self.world.events
        clock = self.world.clock
        is_duplicate = not {event.key for event in events if event.key}.isdisjoint(event.key for event in stored)
        if len(events) == 1 or not is_duplicate:  # otherwise, the outbox sends them again separately
            judged = [event for event in events if event.phase is Phase.JUDGED]
            self.outcomes += [Write(event, self.process, clock.task_began, clock.time) for event in judged]
        if is_duplicate:
            raise AlreadyThere("the key exists")
        for event in events:
            stored.append(replace(event, seq=len(stored) + 1))
        return events

    def read(self, filters, after=0, **_options):
        events = self.world.events[after:]
        for name, value in filters.items():
            events = [event for event in events if value in ("", getattr(event, name))]
        return events

    def query(self, *, run="", phase="", after=0, **_options):
        return self.read({"run": run, "phase": phase}, after)

    def read_runs(self, runs, phase):
        return [event for event in self.query(phase=phase) if event.run in runs]

    def without_outcome(self):
        over = {event.target for event in self.world.events if event.phase in (Phase.JUDGED, Phase.DENIED)}
        ends = {event.target: event for event in self.world.events if event.phase in (*ENDS, Phase.STUCK)}
        intents = self.query(phase=Phase.INTENDED)
        return [(intent, ends.get(intent.target)) for intent in intents if intent.target not in over]

    def open_faults(self):
        ended = {event.target for event in self.world.events if event.phase in (*ENDS, Phase.DENIED)}
        phases = {event.target: event.phase for event in self.world.events if event.phase in OPEN_PHASES}
        intents = self.query(phase=Phase.INTENDED)
        return [(intent, phases[intent.target]) for intent in intents if intent.target not in ended]

    def last_seq(self):
        return len(self.world.events)

    def with_key(self, _beginning):
        return []

    def attempts(self, _since):
        return []

    def halted(self):
        return None


def _date(time: float):
    return NOW + timedelta(seconds=time)
