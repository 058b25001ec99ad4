"""Which changes of a pod's status count as a crash, and which faults a crash reverts."""

import json
import threading
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.fault_options import BLAST_RADIUS, NOBODY
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import Callers, Excuse, PodChange
from simian_army.core.util.values import replace
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import WorkloadPods
from simian_army.engine.evidence.pod_rules import Circumstances, Stop, judge_pods
from simian_army.engine.evidence.pod_signs import Period
from simian_army.engine.evidence.pod_watch import PodWatch
from simian_army.platforms.kubernetes.objects.pod_states import STATE_FIELDS, pod_state
from tests.engine.fakes import FakeClock, FakeLedger, context_of
from tests.safety.scenes import node

INJECTED = datetime(2026, 11, 23, 12, tzinfo=UTC)
WEB = "shop/Deployment/web"
CLOCK = SimpleNamespace(now=lambda: INJECTED + timedelta(seconds=1))


def time(seconds):
    return INJECTED + timedelta(seconds=seconds)


def ended(exit_code=137, reason="OOMKilled", started=-3600, finished=0):
    times = {"startedAt": time(started).isoformat(), "finishedAt": time(finished).isoformat()}
    return {"terminated": {"exitCode": exit_code, "reason": reason, **times}}


def restarted(count=1, **end):
    return {"restartCount": count, "lastState": ended(**end)}


def pod(container=None, *, sidecar=None, ready=True, since=-3600, created=-3600, image="web:1", **fields):
    running = {"restartCount": 0, "state": {"running": {}}}
    transition = {"lastTransitionTime": time(since).isoformat()}
    status = {
        "phase": fields.get("phase", "Running"),
        "reason": fields.get("reason"),
        "conditions": [
            {"type": "Ready", "status": str(ready), "reason": fields.get("why"), **transition},
            *fields.get("conditions", ()),
        ],
        "containerStatuses": [{"name": "app", **running, **(container or {})}],
        "initContainerStatuses": [
            {"name": "migrate", "state": ended(0, "Completed")},
            {"name": "proxy", **running, **(sidecar or {})},
        ],
    }
    spec = {
        "restartPolicy": fields.get("policy", "Always"),
        "containers": [{"name": "app", "image": image, **fields.get("spec", {})}],
        "initContainers": [{"name": "migrate"}, {"name": "proxy", "restartPolicy": "Always"}],
    }
    name = fields.get("name", "web-1")
    target = Target("kubernetes", "pod", name, name, "shop", WEB, time(created), {})
    metadata = {"deletionTimestamp": fields.get("deleted"), "generation": fields.get("generation")}
    metadata["deletionGracePeriodSeconds"] = 30
    return pod_state(target, STATE_FIELDS.decode(json.dumps({"metadata": metadata, "spec": spec, "status": status})))


def running_since(started, count, ran, name="web-1", **end):
    """Return a pod whose container has exited ``count`` times, most recently after a run of ``ran`` seconds."""
    state = {"state": {"running": {"startedAt": time(started).isoformat()}}}
    return pod(restarted(count, started=started - ran, finished=started, **end) | state, name=name)


def size(memory, policy="RestartContainer"):
    resize = [{"resourceName": "memory", "restartPolicy": policy}]
    return {"resources": {"limits": {"memory": memory}}, "resizePolicy": resize}


def watch(listed, *changes):
    workload = WorkloadPods(CLOCK, threading.RLock())
    workload.replace(listed)
    for change in changes:
        workload.update(change)
    return workload


def history(listed, *changes):
    return watch([listed], *changes).pods["web-1"]


def judge(workload, checked=None, **circumstances):
    """Judge a workload whose pod the guards saw in the state ``checked``, if they read it."""
    injection = Injection(INJECTED, {"web-1": checked} if checked else {})
    fault = Circumstances(injection, Period(INJECTED, CLOCK.now()), CLOCK.now(), {WEB})
    return judge_pods(WEB, workload, replace(fault, **circumstances))


def excuses(listed, *changes, **circumstances):
    """Return the excuse for each restart of one pod, or None for a crash."""
    verdict = judge(watch([listed] if listed else [], *changes), **circumstances)
    assert bool(verdict.doubts) == any(event.excuse is Excuse.UNCLEAR for event in verdict.restarts)
    return [event.excuse for event in verdict.restarts for _ in range(event.count)]


ERROR = {"exit_code": 1, "reason": "Error"}
CLEAN = {"exit_code": 0, "reason": "Completed"}
SMALL = pod(spec=size("1Gi"))
WORKER = running_since(-40, 5, ran=40, **CLEAN)
KILL = Stop(frozenset({"web-1"}), INJECTED, container="app")

CRASHES = {
    "restart": (pod(), pod(restarted())),
    "before the restart": (pod(), pod({"state": ended()}, ready=False)),
    "native sidecar": (pod(), pod(sidecar=restarted())),
    "unready first": (pod(), pod(ready=False), pod(restarted())),
    "old restart": (pod(restarted(started=-9000, finished=-3600)), pod(restarted(2))),
    "start-up crashes last week": (running_since(-600_000, 3, ran=2), pod(restarted(4, started=-600_000))),
    "much sooner than usual": (running_since(-700, 9, ran=3000), pod(restarted(10, started=-700))),
    "once a day": (running_since(-86_400, 9, ran=86_400), pod(restarted(10, started=-86_400))),
    "clearly after the injection": (pod(restarted(finished=5), ready=False, since=5),),
    "unstable neighbour": (pod(sidecar=restarted(finished=-60)), pod(restarted(), sidecar=restarted(finished=-60))),
    "resize without a restart": (
        pod(spec=size("1Gi", "NotRequired")),
        pod(restarted(**ERROR), spec=size("2Gi", "NotRequired")),
    ),
    "deferred resize": (
        SMALL,
        pod(restarted(**ERROR) | size("1Gi"), spec=size("2Gi"), conditions=[{"type": "PodResizePending"}]),
    ),
    "out of memory during a resize": (SMALL, pod(restarted(), spec=size("2Gi"))),
    "neighbour's new image": (pod(), pod(sidecar=restarted(**ERROR), image="web:2")),
    "shown after the deletion": (pod(), pod(restarted(), deleted="now")),
}

EXCUSED = {
    "recent restart": (Excuse.UNCLEAR, pod(restarted(finished=-60)), pod(restarted(2))),
    "every 20 minutes": (Excuse.UNCLEAR, running_since(-1190, 150, ran=1200), pod(restarted(151, started=-1190))),
    "crash loop": (Excuse.UNCLEAR, running_since(-40, 5, ran=2), pod(restarted(6, started=-40))),
    "cannot start": (Excuse.UNCLEAR, running_since(-40, 5, ran=2), pod(restarted(6, started=-INJECTED.timestamp()))),
    "worker": (Excuse.NO_ERROR, WORKER, pod(restarted(6, started=-40, **CLEAN))),
    "worker that crashes": (Excuse.UNCLEAR, WORKER, pod(restarted(6, started=-40, **ERROR))),
    "worker with a liveness probe, and unread Events": (
        Excuse.UNCLEAR,
        WORKER,
        pod(restarted(6, started=-40, **CLEAN), spec={"livenessProbe": {"httpGet": {"port": 80}}}),
    ),
    "clean exit in a crash loop": (
        Excuse.UNCLEAR,
        running_since(-40, 5, ran=40),
        pod(restarted(6, started=-40, **CLEAN)),
    ),
    "pattern hidden by a new exit": (Excuse.UNCLEAR, pod(restarted(5, started=-20), ready=False, since=0)),
    "down after an exit": (Excuse.UNCLEAR, pod(restarted(finished=-20), ready=False, since=-20), pod(restarted(2))),
    "unready": (Excuse.UNCLEAR, pod(ready=False, since=-30), pod(restarted())),
    "starting": (Excuse.UNCLEAR, pod(ready=False, since=0, created=-5), pod(restarted())),
    "replacement that has not served": (Excuse.UNSTABLE, None, pod(ready=False), pod(restarted(), ready=False)),
    "job": (Excuse.BATCH, pod(policy="OnFailure"), pod(restarted(), policy="OnFailure")),
    "clean exit": (Excuse.NO_ERROR, pod(), pod(restarted(**CLEAN))),
    "reboot": (Excuse.NO_ERROR, pod(), pod(restarted(exit_code=255, reason="Unknown"))),
    "new image": (Excuse.NO_ERROR, pod(), pod(restarted(**ERROR), image="web:2")),
    "resize": (Excuse.NO_ERROR, SMALL, pod(spec=size("2Gi")), pod(restarted(**ERROR), spec=size("2Gi"))),
    "close to the injection": (Excuse.UNCLEAR, pod(restarted(finished=4), ready=False, since=4)),
    "edited before the first list": (Excuse.UNCLEAR, pod(restarted(finished=9, **ERROR), generation=2)),
}

NO_CRASHES = {
    "steady": (pod(), pod()),
    "earlier restart": (pod(restarted(finished=-60)), pod(restarted(finished=-60))),
    "scaled down": (pod(), pod({"state": ended(reason="Error")}, deleted="now")),
    "stopped by its node": (pod(), pod({"state": ended(reason="Error")}, phase="Failed")),
    "node pressure": (pod(), pod({"state": ended(reason="Error")}, ready=False, why="PodFailed")),
    "lost at its deletion": (
        pod(),
        pod({"restartCount": 1, "state": ended(reason="ContainerStatusUnknown")}, deleted="now"),
    ),
    "job done": (pod(policy="Never"), pod({"state": ended(**CLEAN)}, policy="Never")),
}


@pytest.mark.parametrize("name", CRASHES)
def test_crash(name):
    assert excuses(*CRASHES[name]) == [None]


@pytest.mark.parametrize("name", EXCUSED)
def test_excused(name):
    excuse, *states = EXCUSED[name]

    assert excuses(*states) == [excuse]


@pytest.mark.parametrize("name", NO_CRASHES)
def test_no_crash(name):
    assert excuses(*NO_CRASHES[name]) == []


@pytest.mark.parametrize("clock", [-30, -2, 2, 30])
def test_guards_count_outranks_the_nodes_clock(clock):
    crashed = pod(restarted(finished=clock), ready=False, since=clock)

    assert excuses(crashed, checked=pod()) == [None]
    assert excuses(crashed, checked=crashed) == []


def test_undated_crash_does_not_excuse_the_next():
    assert excuses(pod(restarted(finished=-2)), pod(restarted(2))) == [Excuse.UNCLEAR, None]


def test_kill_excuses_one_restart_of_one_container():
    killed = pod(restarted(**ERROR))

    assert excuses(pod(), killed, stops=[KILL]) == [Excuse.INTENDED]
    assert excuses(pod(), killed, pod(restarted(2, **ERROR)), stops=[KILL]) == [Excuse.INTENDED, None]
    assert excuses(pod(), pod(sidecar=restarted()), stops=[KILL]) == [None]


def test_lasting_fault_excuses_restarts_until_it_ends():
    restarts = [pod(restarted(count)) for count in (1, 2, 3)]
    partition = Stop(frozenset({"web-1"}), INJECTED)

    assert excuses(pod(), *restarts, stops=[partition]) == [Excuse.INTENDED] * 3
    assert excuses(pod(), *restarts, stops=[replace(partition, until=INJECTED)]) == [Excuse.INTENDED, None, None]


def test_new_image_excuses_one_restart():
    restarts = [pod(restarted(count, **ERROR), image="web:2") for count in (1, 2)]

    assert excuses(pod(), *restarts) == [Excuse.NO_ERROR, None]


def test_exit_that_a_merged_update_hides_is_unclear():
    assert excuses(pod(), pod(restarted(2, **ERROR), image="web:2")) == [Excuse.UNCLEAR, Excuse.NO_ERROR]


def test_replacement_that_crashes_twice_after_it_has_served_fails():
    assert excuses(None, pod(), pod(restarted()), pod(restarted(2))) == [None, None]


@pytest.mark.parametrize(("seconds", "is_doubtful"), [(16, True), (17, False)])
def test_replacement_must_outlive_its_crashed_run(seconds, is_doubtful):
    workload = watch([], pod(), pod(restarted(started=-7)))

    assert bool(judge(workload, now=CLOCK.now() + timedelta(seconds=seconds)).doubts) is is_doubtful


def test_deleted_replacement_need_not_stay_up():
    assert not judge(watch([], pod(), pod(restarted()), pod(restarted(), deleted="now"))).doubts


def test_second_crash_after_a_recent_restart_fails():
    assert excuses(pod(restarted(finished=-60)), pod(restarted(2)), pod(restarted(3, started=-2))) == [None, None]


@pytest.mark.parametrize(("age", "excuse"), [(3600, None), (900, Excuse.UNCLEAR)])
def test_second_clean_exit_fails_only_a_long_running_container(age, excuse):
    exits = [pod(restarted(started=-age, **CLEAN)), pod(restarted(2, started=-2, **CLEAN))]

    assert excuses(pod(), *exits) == [excuse, excuse]


@pytest.mark.parametrize(
    ("siblings_age", "end", "excuse"),
    [(10, CLEAN, Excuse.NO_ERROR), (10, ERROR, None), (600_000, CLEAN, Excuse.UNCLEAR)],
    ids=["worker", "errors", "start-up crashes last week"],
)
def test_new_pod_inherits_a_pattern_only_for_clean_exits(siblings_age, end, excuse):
    sibling = running_since(-siblings_age, 40, ran=30, name="web-2", **CLEAN)
    exits = [pod(restarted(count, started=-30, **end)) for count in (1, 2)]

    assert [event.excuse for event in judge(watch([sibling], pod(), *exits)).restarts] == [excuse]


def test_survivor_that_its_kubelet_evicts_is_named():
    evicted = pod({"state": ended(reason="Error")}, phase="Failed", reason="Evicted")

    (doubt,) = judge(watch([pod()], evicted)).doubts

    assert "shop/web-1" in doubt


@pytest.mark.parametrize(
    "fields", [{"phase": "Failed", "reason": "Evicted"}, {"deleted": time(10).isoformat()}], ids=["failed", "deleted"]
)
def test_pod_that_had_left_is_ignored(fields):
    dead = pod(restarted(finished=-3), ready=False, name="web-2", **fields)

    verdict = judge(watch([pod(), dead], pod(restarted())), affected=())

    assert [(event.pod, event.fails) for event in verdict.restarts] == [("shop/web-1", True)]
    assert not verdict.doubts


@pytest.mark.parametrize(
    ("created", "listed", "is_new"), [(-2, {WEB}, True), (-2, (), False), (0, (), True), (-3600, {WEB}, False)]
)
def test_guards_list_outranks_the_api_servers_clock(created, listed, is_new):
    assert Injection(INJECTED, listed=listed).precedes(history(pod(created=created))) is is_new


@pytest.mark.parametrize(
    ("crashed", "circumstances", "excuse"),
    [
        (2, {}, None),
        (1, {}, Excuse.SINGLE_POD),
        (2, {"has_opted_in": lambda _pod: False}, Excuse.NOT_OPTED_IN),
        (2, {"hit_by_own_run": {WEB}}, Excuse.OTHER_FAULT),
    ],
)
def test_crashes_of_a_caller(crashed, circumstances, excuse):
    names = ["web-1", "web-2", "web-3"]
    caller = watch([pod(name=name) for name in names], *(pod(restarted(), name=name) for name in names[:crashed]))

    verdict = judge(caller, affected=(), **circumstances)

    assert [(event.is_caller, event.excuse) for event in verdict.restarts] == [(True, excuse)] * crashed


def test_pod_that_vanishes_during_a_gap_is_doubtful_unless_the_fault_removed_it():
    workload = watch([pod()])
    workload.interrupt()
    workload.replace([])

    assert judge(workload).doubts
    assert not judge(workload, removed={"web-1"}).doubts


def test_pod_that_turns_ready_after_its_deletion_is_no_replacement():
    starting = pod(ready=False)

    assert watch([], starting, pod()).pods["web-1"].arrival()
    assert not watch([], starting, pod(ready=False, deleted="now"), pod(deleted="now")).pods["web-1"].arrival()


def test_back_off_counts_once():
    backing_off = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": ended()}
    created = {"state": {"waiting": {}}, **restarted()}

    assert excuses(pod(), pod({"state": ended()}), pod(backing_off), pod(created), pod(restarted())) == [None]


def test_departure_names_the_killed_container():
    last = pod({"state": ended(143, "Error")}, sidecar={"state": ended(137, "Error")}, deleted="now", phase="Failed")

    evicted, end = history(pod(deleted="now"), last).departure(INJECTED, CLOCK.now())

    assert (evicted.change, end.change) == (PodChange.EVICTED, PodChange.TERMINATED)
    assert (end.container, end.exit_code) == ("proxy", 137)


@pytest.mark.parametrize(("ready_since", "lowest"), [(-3600, 1), (0, 1), (1, 0)])
def test_lowest_ready_count_before_the_first_list(ready_since, lowest):
    workload = WorkloadPods(CLOCK, threading.RLock())
    workload.replace([pod(since=ready_since)])

    assert workload.lowest_ready(INJECTED) == lowest


class Cluster:
    """Has two pods of web, and remembers the runs whose faults were ``reverted``."""

    def __init__(self):
        self.listeners = {}
        self.reverted = []
        self.clock = FakeClock(INJECTED)
        kinds = {"delay": SimpleNamespace(unavailable=NOBODY), "reboot": SimpleNamespace(unavailable=BLAST_RADIUS)}
        context = context_of(kinds, FakeLedger(), self.clock, None)
        self.watch = PodWatch(context, {"kubernetes": lambda: self}, lambda *_: True, self.revert)

    def follow(self, group, listener, _among):
        self.listeners[group] = listener
        listener.replace([pod(name="web-1"), pod(name="web-2")] if group == WEB else [])
        return lambda: None

    def callers(self, _targets):
        return Callers()

    def revert(self, run, _reason, _target):
        self.reverted.append(run)

    def inject(self, run, kind, group, others=()):
        fault = Fault(kind, node(run), hold=timedelta(minutes=5), others=others, groups=(group,))
        held = HeldFault(Run(run, "monkey", INJECTED, ""), fault, None, INJECTED + fault.hold, 0)
        self.watch.expect(held, INJECTED)
        self.watch.start(held)
        for read in self.watch.due_reads():
            read()

    def crash(self, name):
        self.clock.advance(30)
        self.listeners[WEB].update(pod(restarted(reason="Error", finished=29), name=name))
        assert self.watch.start_check()
        self.watch.check()


def test_crash_reverts_only_the_fault_on_its_workload():
    cluster = Cluster()
    cluster.inject("on-cart", "delay", "shop/Deployment/cart")
    cluster.inject("on-web", "delay", WEB)

    cluster.crash("web-1")

    assert cluster.reverted == ["on-web"]


@pytest.mark.parametrize(
    ("stopped", "reverted"),
    [(["web-1"], []), (["web-2"], ["run"]), ([], [])],
    ids=["stopped pod", "other pod", "pods unknown after a takeover"],
)
def test_pod_that_the_fault_stops_may_restart(stopped, reverted):
    cluster = Cluster()
    cluster.inject("run", "reboot", WEB, others=[pod(name=name).target for name in stopped])

    cluster.crash("web-1")

    assert cluster.reverted == reverted
