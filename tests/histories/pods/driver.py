"""Show a generated history to the product's pod watch on a virtual clock, and return its verdict.

The driver stands in for the cluster, and for the parts of the engine that hold a fault and poll for its recovery.
"""

from concurrent.futures import Future
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from math import inf
from types import SimpleNamespace

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.evidence.service_outages import EmptyService
from simian_army.core.fault_options import NOBODY, FaultKinds
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.kubernetes.pod_problems import WarningEvent
from simian_army.core.model.kubernetes.pods import Callers, PodChange, exits_of
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.threads import Executor
from simian_army.core.util.values import replace
from simian_army.engine.evidence.pod_rules import with_recovery
from simian_army.engine.evidence.pod_watch import PodWatch
from simian_army.faults.kubernetes.container_kill import ContainerKill
from simian_army.faults.kubernetes.pod_evict import PodEvict
from simian_army.faults.pass_criteria import pod_loss
from simian_army.platforms.kubernetes.objects.pod_states import pod_state
from simian_army.results.verdict.rules import decide
from tests.histories.pods.api_server import EPOCH, StoredPod, Version, timestamp
from tests.histories.pods.truth import API, CALLER, HORIZON, RECOVERY_LIMIT, World

INJECTED = datetime.fromtimestamp(EPOCH, UTC)

TICK = 1.0
"""The most seconds between two passes of the agent. It also makes one whenever a pod changes."""

BUSY_SECONDS = 100
"""After this time, the agent makes a pass every 10 s, which is how rarely the engine then polls for a recovery."""


@dataclass(frozen=True)
class Outcome:
    """The product's result at the time ``at``.

    ``result`` is ``passed``, ``failed``, ``inconclusive`` or ``endless``. ``blamed`` has the workloads that failed,
    and ``named`` the pods whose restarts the result lists. ``stopped`` is when a crash ended the fault, and
    ``recovered`` when the wait for the recovery was over. ``failure`` is what a retest must close if pods crashed, and
    ``closes`` is True if this run closed an earlier one.
    """

    result: str
    at: float
    blamed: frozenset[str] = frozenset()
    named: frozenset[str] = frozenset()
    stopped: float = inf
    recovered: float = inf
    reason: str = ""
    failure: EarlierFailure | None = None
    closes: bool = False


class Delay:
    """A held fault that stops no pod."""

    unavailable = NOBODY
    pass_criteria = staticmethod(pod_loss)


KINDS = FaultKinds({"evict": PodEvict(None), "kill": ContainerKill(None), "delay": Delay()})


def group_of(workload: str) -> str:
    return f"shop/Deployment/{workload}"


@dataclass
class Cluster:
    """The product's clock and its ``PodSource``. ``synced`` has the time up to which each listener is informed."""

    world: World
    pods: list[StoredPod]
    time: float = 0.0
    listeners: dict = field(default_factory=dict)
    synced: dict[str, float] = field(default_factory=dict)
    interrupted: set[str] = field(default_factory=set)

    def now(self) -> datetime:
        return INJECTED + timedelta(seconds=self.time)

    def monotonic(self) -> float:
        return self.time

    def checked_pods(self):
        return {state.target.id: state for state in self._list(API, self.world.checked)}

    def follow(self, group, listener, _among):
        self.listeners[group.rpartition("/")[2]] = listener
        return lambda: None

    def start_lists(self, groups):
        listing = Future()
        broken, repaired = self.world.outage
        if broken <= self.time < repaired:
            listing.set_exception(PlatformError("the API server is unavailable"))
        else:
            for workload, listener in self.listeners.items():
                listener.replace(self._list(workload, self.time))
            listing.set_result(None)
        return dict.fromkeys(groups, listing)

    def callers(self, _targets):
        return Callers(frozenset({group_of(CALLER)}))

    def with_events(self, _group, problems, since):
        if "unreadable Events" in self.world.history.disturbances:
            raise Forbidden("may not list events")
        pods = [replace(pod, events=tuple(self._liveness_events(pod.uid, since))) for pod in problems.pods]
        return replace(problems, pods=tuple(pods))

    def health(self) -> Health:
        up = frozenset(each.pod.name for each in self.pods if each.pod.workload == API and each.is_serving(self.time))
        wanted = [count for at, count in self.world.wanted if at <= self.time][-1]
        return Health(len(up) >= wanted, len(up), wanted, f"{len(up)} of {wanted} pods are ready", up=up)

    def empty_service(self, group):
        broken, repaired = self.world.outage
        if broken <= self.time < repaired:
            raise PlatformError("the API server is unavailable")
        own = [each for each in self.pods if group_of(each.pod.workload) == group]
        return None if any(each.is_serving(self.time) for each in own) else EmptyService(group)

    def deliver(self) -> None:
        """Send what a ``Feed`` would have sent by now."""
        broken, repaired = self.world.outage
        silent_from, silent_until = self.world.silence
        for workload, listener in self.listeners.items():
            if broken <= self.time < repaired:
                self.interrupted.add(workload)
                listener.interrupt()
                if self.time > broken + 2:
                    listener.miss("pods: the API server is unavailable")
            elif workload in self.synced and workload not in self.interrupted:
                if not silent_from <= self.time < silent_until:
                    self._send_changes(workload, listener)
                    self.synced[workload] = self.time
            elif self.time >= self.world.listed[workload]:
                listener.replace(self._list(workload, self.time))
                if workload not in self.synced and not self.world.taken_over:
                    self._replay_deletions(workload, listener)
                self.interrupted.discard(workload)
                self.synced[workload] = self.time

    def target(self, stored: StoredPod) -> Target:
        pod = stored.pod
        created = datetime.fromisoformat(stored.created)
        labels = {"pod-template-hash": pod.template}
        return Target("kubernetes", "pod", pod.name, pod.name, "shop", group_of(pod.workload), created, labels)

    def _state(self, stored: StoredPod, version: Version):
        return pod_state(self.target(stored), stored.render(version))

    def _list(self, workload, time):
        own = [stored for stored in self.pods if stored.pod.workload == workload]
        return [self._state(stored, version) for stored in own if (version := stored.at(time))]

    def _send_changes(self, workload, listener) -> None:
        since = self.synced[workload]
        for stored in self.pods:
            for version in stored.versions if stored.pod.workload == workload else ():
                if since < version.at <= self.time:
                    listener.update(self._state(stored, version), is_gone=version.is_gone)

    def _replay_deletions(self, workload, listener) -> None:
        """The first watch starts where the guards' list ended, and reports the pods that are gone since then."""
        for stored in self.pods:
            last = stored.versions[-1]
            if stored.pod.workload == workload and last.is_gone and self.world.checked < last.at <= self.time:
                listener.update(self._state(stored, last), is_gone=True)

    def _liveness_events(self, name, since):
        (pod,) = [pod for pod in self.world.pods if pod.name == name]
        for container in pod.containers:
            for run in container.runs:
                if run.ended <= self.time and run.exit.cause == "liveness kill":
                    at = datetime.fromisoformat(timestamp(max(0, run.ended - 0.5) + pod.skew))
                    if at >= since:
                        yield WarningEvent("Killing", at, at, container=container.name, probe="liveness")


class Agent:
    """Runs one fault, from its injection until its verdict."""

    def __init__(self, world: World, pods: list[StoredPod], retested: EarlierFailure | None = None) -> None:
        self.world = world
        self.retested = retested
        self.cluster = Cluster(world, pods)
        limit = timedelta(seconds=RECOVERY_LIMIT)
        context = SimpleNamespace(clock=self.cluster, kinds=KINDS, recovery_limit=limit, executor=Executor())
        context.find_empty_service = self.cluster.empty_service
        self.watch = PodWatch(
            context,
            {"kubernetes": lambda: self.cluster},
            lambda *_: True,
            self._stop,
            checked_pods=self.cluster.checked_pods,
        )
        self.held = self._held_fault()
        self.stopped = inf
        self.ended = inf if world.hold else 0.0
        self.recovered = inf
        self.recovery = ""

    def run(self) -> Outcome:
        if not self.world.taken_over:
            self.watch.expect(self.held, INJECTED)
        self.cluster.time = self.world.taken_over
        self.watch.start(self.held)
        for moment in self._moments():
            self.cluster.time = moment
            self._tick()
            if self.recovery and not self._must_wait():
                return self._judge()
        return Outcome("endless", HORIZON)

    def _held_fault(self) -> HeldFault:
        world = self.world
        alive = [each for each in self.cluster.pods if each.pod.deleted > 0]
        pods = [self.cluster.target(each) for each in alive if each.pod.workload == API]
        fault = Fault(world.history.fault, pods[0], undo={"container": "app"})
        if world.hold:
            service = Target("kubernetes", "service", "service", API, "shop", "", None, {})
            others = [] if world.taken_over else [pod for pod in pods if pod.created < INJECTED - timedelta(hours=1)]
            fault = Fault("delay", service, hold=timedelta(seconds=world.hold), others=others, groups=(group_of(API),))
        return HeldFault(Run("run", "monkey", INJECTED, ""), fault, None, INJECTED + fault.hold, world.hold)

    def _moments(self) -> list[float]:
        world = self.world
        moments = {version.at for stored in self.cluster.pods for version in stored.versions}
        moments |= {*world.listed.values(), *world.outage, *world.silence, world.hold, world.taken_over}
        moments |= {*range(BUSY_SECONDS), *range(BUSY_SECONDS, int(HORIZON), 10)}
        return sorted(moment for moment in moments if world.taken_over <= moment < HORIZON)

    def _tick(self) -> None:
        self.cluster.deliver()
        while reads := self.watch.due_reads():
            for read in reads:
                read()
            self.cluster.deliver()
        if self.watch.start_check():
            self.watch.check()

        now = self.cluster.time
        if self.ended == inf and now >= min(self.world.hold, self.stopped):
            self.ended = now
            self.watch.note_end(self.held)
        if not self.recovery and now >= self.ended and now % TICK == 0:
            self._check_recovery(now)

    def _check_recovery(self, now: float) -> None:
        health = self.watch.correct_health(self.held.key, group_of(API), self.cluster.health())
        if now - self.ended > RECOVERY_LIMIT:
            self.recovery = "late"
        elif self._has_taken_effect(now) and health.whole:
            self.recovery = "in time"
        self.recovered = now

    def _has_taken_effect(self, now: float) -> bool:
        target = self.cluster.pods[0]
        if self.world.history.fault == "delay" or now >= target.pod.deleted:
            return True
        killed = target.pod.containers[0]
        return self.world.history.fault == "kill" and any(
            0 < run.started <= target.at(now).synced for run in killed.runs
        )

    def _stop(self, *_args) -> None:
        self.stopped = min(self.stopped, self.cluster.time)

    def _went_as_planned(self) -> bool:
        return self.recovery == "in time" and self.stopped > self.ended

    def _must_wait(self) -> bool:
        if self._went_as_planned() and self.watch.must_wait(self.held.key):
            return True
        return self.watch.is_diagnosing(self.held.key, [group_of(API)] if self.recovery == "late" else [])

    def _judge(self) -> Outcome:
        if self.stopped > self.ended:
            self.watch.start_last_lists(self.held.key)
        if self._went_as_planned():
            self.watch.find_scale_ins(self.held.key, lambda *_: {group_of(API): self.cluster.health()})
        pods = self.watch.read_evidence(self.held.key, "kubernetes")
        target = pods.workloads.get(group_of(API)) or WorkloadEvidence(group_of(API), "target")
        workloads = [replace(with_recovery(target, self.recovery), role="target")]
        workloads += [replace(pods.workloads[group], role="caller") for group in pods.callers]
        evidence = FaultEvidence(
            tuple(workloads),
            criteria=KINDS.criteria(self.held.fault),
            recovery_limit=RECOVERY_LIMIT,
            recovery_detail=Reason(Code.NOT_RECOVERED if self.recovery == "late" else Code.RECOVERED, self.recovery),
            crash_detail=pods.crash_detail,
            pods_unwatched=pods.is_interrupted,
        )
        if self.retested:
            evidence = replace(evidence, retest=RetestEvidence((self.retested,), tuple(pods.workloads)))
        verdict = decide(evidence)
        retests = [retest for result in verdict.workloads.values() for retest in result.retests]
        crashes = [event for event in pods.report.events if event.change is PodChange.CRASHED]
        return Outcome(
            verdict.result,
            self.cluster.time,
            frozenset(group.rpartition("/")[2] for group in verdict.blocked),
            frozenset(event.pod.removeprefix("shop/") for event in crashes),
            self.stopped,
            self.recovered,
            verdict.reason.text,
            _failure(crashes) if verdict.result == "failed" else None,
            any(retest.state == "closed" for retest in retests),
        )


def _failure(events) -> EarlierFailure | None:
    workload = next((event.group for event in events if event.fails), "")
    crashes = exits_of(event for event in events if event.fails and event.group == workload)
    return EarlierFailure("fault", "run", workload, had_pod_failure=True, crashes=crashes) if workload else None
