"""From a pod's status and Events, as Kubernetes words them, to the cause of a failure."""

import json
import threading
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.json import encode

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FaultEvidence, RoleChange, UnschedulablePod, WorkloadEvidence
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pod_problems import ContainerProblem, PodProblem, Termination, WorkloadProblems
from simian_army.core.model.kubernetes.pods import PodChange, PodEvent
from simian_army.core.model.server_clock import ServerDate
from simian_army.engine.evidence.diagnosis import find_problems
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import WorkloadPods
from simian_army.platforms.kubernetes.objects.pod_states import STATE_FIELDS, pod_state
from simian_army.platforms.kubernetes.pods import warning_events
from simian_army.platforms.kubernetes.pods.pod_feeds import PodFeeds
from simian_army.platforms.kubernetes.records.object_events import REPORTER
from simian_army.results.base.advice import to_record_cause
from simian_army.results.explain.cause_advice import advice_for
from simian_army.results.explain.outcomes import outcome_data
from simian_army.testing.fakes import FakeClock

INJECTED = datetime(2026, 11, 23, 12, tzinfo=UTC)
WEB = "shop/Deployment/web"
IMAGE = "registry.example.com/web:1.4"
SECRET = "password=hunter2"
RUNNING = {"state": {"running": {}}, "started": True}
PULL = f'Failed to pull image "{IMAGE}": '


def time(seconds):
    return (INJECTED + timedelta(seconds=seconds)).isoformat()


def waiting(reason, message=""):
    return {"state": {"waiting": {"reason": reason, "message": message}}}


def exited(code, reason="Error", restarts=1):
    end = {"exitCode": code, "reason": reason, "message": SECRET, "startedAt": time(10), "finishedAt": time(20)}
    return {"restartCount": restarts, "lastState": {"terminated": end}}


def event(reason, message, at=15, container="app", **fields):
    involved = {"uid": "pod", "fieldPath": f"spec.containers{{{container}}}" if container else ""}
    times = {"firstTimestamp": time(at), "lastTimestamp": time(at)}
    kind = "Normal" if reason == "Killing" else "Warning"
    return {"type": kind, "reason": reason, "message": message, "involvedObject": involved, **times, **fields}


def mount_failure(error):
    return event("FailedMount", f'MountVolume.SetUp failed for volume "settings" : {error}', container="")


def failed_create(error, **fields):
    message = f'Error creating: pods "web-2" is forbidden: {error}'
    return event("FailedCreate", message, involvedObject={"uid": "replicaset"}, **fields)


@pytest.fixture
def judge(monkeypatch):
    """Return a function that judges a workload whose new pod, if any, has this container, and which did not recover."""

    def outcome(container, *events, field="containerStatuses"):
        def listed(_finder, _namespace, selector):
            return [each for each in events if (each["reason"] == "FailedCreate") == ("FailedCreate" in selector)]

        monkeypatch.setattr(warning_events, "_list", listed)
        monkeypatch.setattr(warning_events, "_controllers", lambda *_: {"replicaset"})
        history = WorkloadPods(SimpleNamespace(now=lambda: INJECTED + timedelta(seconds=30)), threading.RLock())
        history.replace([])
        if container:
            pod = {"status": {field: [{"name": "app", "image": IMAGE, "ready": False, **container}]}}
            target = Target("kubernetes", "pod", "pod", "web-2", "shop", WEB, INJECTED + timedelta(seconds=5), {})
            history.update(pod_state(target, STATE_FIELDS.decode(json.dumps(pod))))
        problems = find_problems(history, Injection(INJECTED), (), (), INJECTED)
        problems = warning_events.with_events(None, WEB, problems, INJECTED)
        return outcome_data(FaultEvidence((WorkloadEvidence(WEB, "target", "late", problems=problems),)))

    return outcome


QUOTA = "exceeded quota: compute, requested: pods=1, used: pods=3, limited: pods=3"
LIVENESS_KILL = "Container app failed liveness probe, will be restarted"

CAUSES = {
    "quota": (CauseCode.QUOTA, "compute", None, failed_create(QUOTA)),
    "quota that began earlier": (CauseCode.QUOTA, "compute", None, failed_create(QUOTA, firstTimestamp=time(-60))),
    "quota in a series": (
        *(CauseCode.QUOTA, "compute", None),
        failed_create(QUOTA, at=-60, series={"lastObservedTime": time(9)}),
    ),
    "webhook": (
        *(CauseCode.ADMISSION, "policy.example", None),
        failed_create('admission webhook "policy.example" denied the request: exceeded quota: ours'),
    ),
    "admission policy": (
        *(CauseCode.ADMISSION, "owners", None),
        failed_create("ValidatingAdmissionPolicy 'owners' with binding 'all' denied request: no owner"),
    ),
    "Pod Security": (
        *(CauseCode.ADMISSION, "restricted:latest", None),
        failed_create('violates PodSecurity "restricted:latest": runAsNonRoot != true'),
    ),
    "image not found": (
        *(CauseCode.MISSING_IMAGE, f"{IMAGE} was not found", waiting("ImagePullBackOff")),
        event("Failed", f"{PULL}failed to resolve reference {'x' * 900}: not found"),
        event("Failed", "Error: ImagePullBackOff", at=25),
    ),
    "registry down": (
        *(CauseCode.MISSING_IMAGE, "connection refused", waiting("ErrImagePull")),
        event("Failed", f"{PULL}dial tcp: connection refused"),
    ),
    "Secret in env": (CauseCode.MISSING_CONFIG, "db", waiting("CreateContainerConfigError", 'secret "db" not found')),
    "key in env": (
        *(CauseCode.MISSING_CONFIG, "no key url"),
        waiting("CreateContainerConfigError", "couldn't find key url in ConfigMap shop/db"),
    ),
    "ConfigMap volume": (
        *(CauseCode.MISSING_CONFIG, "ConfigMap db", waiting("ContainerCreating")),
        mount_failure('configmap "db" not found'),
    ),
    "key in volume": (
        *(CauseCode.MISSING_CONFIG, "no key url", waiting("ContainerCreating")),
        mount_failure("references non-existent secret key: url"),
    ),
    "crash loop": (CauseCode.CRASH_LOOP, "code 3", waiting("CrashLoopBackOff") | exited(3)),
    "readiness": (CauseCode.READINESS_PROBE, "readiness", RUNNING, event("Unhealthy", "Readiness probe failed: 503")),
    "startup": (
        *(CauseCode.READINESS_PROBE, "startup", RUNNING | exited(137, restarts=3)),
        event("Killing", "Container app failed startup probe, will be restarted"),
    ),
    "memory": (CauseCode.OUT_OF_MEMORY, "OOMKilled", waiting("CrashLoopBackOff") | exited(137, "OOMKilled")),
    "liveness": (CauseCode.LIVENESS_PROBE, "liveness", RUNNING | exited(137), event("Killing", LIVENESS_KILL)),
    # These must not be taken for the causes above.
    "quota before the fault": (CauseCode.UNKNOWN, "No new pod", None, failed_create(QUOTA, at=-1)),
    "quota that freed up": (CauseCode.UNKNOWN, "Creating", waiting("ContainerCreating"), failed_create(QUOTA, at=1)),
    "LimitRange": (CauseCode.UNKNOWN, "maximum cpu", None, failed_create("maximum cpu usage per Container is 1")),
    "other config error": (CauseCode.UNKNOWN, "web-2", waiting("CreateContainerConfigError", "will run as root")),
    "single exit": (CauseCode.UNKNOWN, "code 1", {"state": exited(1)["lastState"]}),
    "missing binary": (CauseCode.UNKNOWN, "StartError", waiting("CrashLoopBackOff") | exited(128, "StartError", 4)),
    "failing hook": (
        *(CauseCode.UNKNOWN, "FailedPostStartHook", waiting("CrashLoopBackOff") | exited(0, "Completed", 4)),
        event("FailedPostStartHook", "PostStartHook failed"),
        event("BackOff", "Back-off restarting failed container app", at=25),
    ),
    "other container's probe": (
        *(CauseCode.CRASH_LOOP, "app", RUNNING | exited(1, restarts=2)),
        event("Killing", LIVENESS_KILL, container="proxy"),
    ),
    "earlier run's probe": (
        *(CauseCode.CRASH_LOOP, "app", RUNNING | exited(1, restarts=2)),
        event("Killing", LIVENESS_KILL, at=8),
    ),
}


@pytest.mark.parametrize("case", CAUSES.values(), ids=CAUSES)
def test_cause(judge, case):
    code, detail, container, *events = case

    (cause,) = judge(container, *events).causes

    assert (cause.code, cause.is_inferred) == (code, False)
    assert detail in cause.text
    assert all("shop" in step.command for step in advice_for(cause))


@pytest.mark.parametrize(("lead", "at", "counts"), [(0, 0, True), (-4, 0, True), (4, 3, False), (4, 4, True)])
def test_event_before_the_fault_does_not_count_if_the_cluster_clock_is_ahead(monkeypatch, lead, at, counts):
    clock = FakeClock()
    header = clock.now() + timedelta(seconds=lead - 0.5)  # the Date header is truncated
    client = SimpleNamespace(clock=clock, dated=ServerDate(header, clock.monotonic(), clock.monotonic()))
    feeds = PodFeeds(SimpleNamespace(lists=SimpleNamespace(client=client)), None, None)
    monkeypatch.setattr(warning_events, "_list", lambda *_: [failed_create(QUOTA, at=at)])
    monkeypatch.setattr(warning_events, "_controllers", lambda *_: {"replicaset"})

    assert bool(feeds.with_events(WEB, WorkloadProblems(), INJECTED).failed_create) is counts


def test_probe_without_an_event_is_an_inference(judge):
    (cause,) = judge(RUNNING).causes

    assert (cause.code, cause.is_inferred) == (CauseCode.READINESS_PROBE, True)
    assert "probably" in cause.text


def test_running_init_container_has_no_probe(judge):
    (cause,) = judge(RUNNING, field="initContainerStatuses").causes

    assert cause.code is CauseCode.UNKNOWN
    assert "init container app" in cause.text


def test_unknown_cause_shows_the_newest_warning(judge):
    older = mount_failure("timed out")
    newer = event("FailedAttachVolume", "Multi-Attach error for volume", at=20, container="")

    (cause,) = judge(waiting("ContainerCreating"), older, newer).causes

    assert cause.code is CauseCode.UNKNOWN
    assert "Multi-Attach" in cause.text
    assert "timed out" not in cause.text


def test_our_own_event_is_no_observation(judge):
    (cause,) = judge(waiting("ContainerCreating"), event("FaultInjected", "", reportingComponent=REPORTER)).causes

    assert "FaultInjected" not in cause.text


def test_pod_that_the_guards_saw_is_no_replacement_whatever_its_timestamp():
    target = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, INJECTED, {})
    pod = pod_state(target, STATE_FIELDS.decode(json.dumps(pod_with(app=exited(1)))))
    history = WorkloadPods(SimpleNamespace(now=lambda: INJECTED + timedelta(seconds=30)), threading.RLock())
    history.replace([pod])
    crash = PodEvent(at=INJECTED, change=PodChange.CRASHED, group=WEB, pod="shop/web-1", container="app")

    (problem,) = find_problems(history, Injection(INJECTED, {"uid": pod}), [crash], (), INJECTED).pods

    assert (problem.has_crashed, problem.is_new) == (True, False)


def late(*pods, **facts):
    """Return the cause for a workload that did not recover, and had these pods at the limit."""
    history = WorkloadPods(SimpleNamespace(now=lambda: INJECTED + timedelta(seconds=30)), threading.RLock())
    history.replace([])
    for number, pod in enumerate(pods):
        target = Target("kubernetes", "pod", str(number), f"web-{number}", "shop", WEB, INJECTED, {})
        history.update(pod_state(target, STATE_FIELDS.decode(json.dumps(pod))))
    problems = find_problems(history, Injection(INJECTED), (), (), INJECTED)
    (cause,) = outcome_data(
        FaultEvidence((WorkloadEvidence(WEB, "target", "late", problems=problems, **facts),))
    ).causes
    return cause


def pod_with(**containers):
    return {"status": {"containerStatuses": [{"name": name, **state} for name, state in containers.items()]}}


def unschedulable(reason):
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": reason}
    return {"status": {"conditions": [condition]}}


HELD_BY_FINALIZER = {
    "metadata": {"deletionTimestamp": time(0), "finalizers": ["example.com/backup"]},
    "status": {"phase": "Succeeded"},
}
NO_PORT = unschedulable("0/2 nodes are available: 2 node(s) didn't have free ports for the requested pod ports.")

OBSERVATIONS = {
    "finalizer": ("example.com/backup", HELD_BY_FINALIZER),
    "readiness gate": ("example.com/lb", {"spec": {"readinessGates": [{"conditionType": "example.com/lb"}]}}),
    "port of the old pod": ("web-1 is still terminating", NO_PORT, HELD_BY_FINALIZER),
    "no volume": ("volumes", unschedulable("2 node(s) didn't find available persistent volumes to bind.")),
    "probe next to a stopped container": ("RunContainerError", pod_with(a=RUNNING, b=waiting("RunContainerError"))),
}


@pytest.mark.parametrize("case", OBSERVATIONS.values(), ids=OBSERVATIONS)
def test_observation_replaces_a_guess(case):
    shown, *pods = case

    cause = late(*pods)

    assert cause.code is CauseCode.UNKNOWN
    assert shown in cause.text


@pytest.mark.parametrize("name", ["app", "php"])
def test_readiness_ranks_last_among_containers(name):
    containers = {name: waiting("ErrImagePull"), "b": RUNNING, "c": RUNNING, "nginx": RUNNING}

    cause = late(pod_with(**dict(sorted(containers.items()))))

    assert (cause.code, cause.container) == (CauseCode.MISSING_IMAGE, name)


def test_mount_failure_before_a_start_is_no_cause(judge):
    (cause,) = judge(RUNNING, mount_failure('configmap "db" not found'), field="initContainerStatuses").causes

    assert "not found" not in cause.text


def test_failure_with_healthy_pods_shows_a_role_that_moved():
    takeover = RoleChange("shop/web-1", 100, "role", "primary", is_takeover=True)
    workload = WorkloadEvidence(WEB, "target", "in time", role_changes=(takeover,))

    (cause,) = outcome_data(FaultEvidence((workload,), later_harm="writes failed")).causes

    assert cause.code is CauseCode.UNKNOWN
    assert "web-1" in cause.text


@pytest.mark.parametrize("code", list(CauseCode))
@pytest.mark.parametrize("pod", ["", "shop/web-2"])
def test_no_logs_command_for_a_caller_that_we_restarted(code, pod):
    cause = FailureCause(WEB, code, "", pod=pod, container="app", is_caller=True, was_restarted=True)

    assert not [step for step in advice_for(cause) if " logs " in step.command]


def test_analyse_command_keeps_a_guess_a_guess():
    cause = FailureCause("shop/Deployment/web", CauseCode.CUT_AT_SHUTDOWN, "", is_inferred=True)

    command = to_record_cause("r1", cause).command

    assert command.endswith("--cause 'probably cut at shutdown'")


@pytest.mark.parametrize(("kind", "command"), [("Deployment", "test shop/web"), ("StatefulSet", "conform shop/web")])
def test_liveness_probe_points_to_a_test_or_a_rule(kind, command):
    cause = FailureCause(f"shop/{kind}/web", CauseCode.LIVENESS_PROBE, "", pod="shop/web-2")

    assert command in advice_for(cause)[-1].command


@pytest.mark.parametrize("code", [code for code in CauseCode if code is not CauseCode.UNKNOWN])
def test_reference_describes_each_cause_once(code):
    reference = Path(__file__).parents[2] / "docs/guides/fix-a-failure.md"

    assert reference.read_text().count(f"| `{code}` |") == 1


def test_single_crash_points_to_the_previous_log():
    container = ContainerProblem("app", exits=1, exit=Termination(exit_code=1, reason="Error"))
    problems = WorkloadProblems((PodProblem("shop/web-1", "uid", has_crashed=True, containers=(container,)),))
    crashed = WorkloadEvidence(WEB, "target", "in time", crashed=True, problems=problems)

    (cause,) = outcome_data(FaultEvidence((crashed,))).causes

    assert advice_for(cause)[0].command.endswith("logs web-1 --namespace shop --container app --previous")


def test_crash_loop_points_to_the_previous_log(judge):
    (cause,) = judge(waiting("CrashLoopBackOff") | exited(3)).causes

    assert advice_for(cause)[0].command.endswith("logs web-2 --namespace shop --container app --previous")


@pytest.mark.parametrize(
    ("reason", "code"),
    [
        ("0/3 nodes are available: 3 Insufficient cpu.", CauseCode.NO_ROOM),
        ("0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims.", CauseCode.UNKNOWN),
    ],
)
def test_unschedulable_during_a_drain(reason, code):
    workload = WorkloadEvidence(WEB, "affected", "in time", unschedulable=(UnschedulablePod("shop/web-2", 60, reason),))

    (cause,) = outcome_data(FaultEvidence((WorkloadEvidence("node", "target"), workload), recovery_limit=60)).causes

    assert (cause.workload, cause.code, cause.pod) == (WEB, code, "shop/web-2")


def test_no_room_quotes_only_why_the_nodes_do_not_fit():
    nodes = "0/2 nodes are available: 1 Insufficient example.com/gpu, 1 node(s) had untolerated taint(s)."
    reason = (
        f"{nodes} no new claims to deallocate, preemption: 0/2 nodes are available: 1 No preemption victims"  # 1.34
    )
    workload = WorkloadEvidence(WEB, "target", "in time", unschedulable=(UnschedulablePod("shop/web-2", 60, reason),))

    (cause,) = outcome_data(FaultEvidence((workload,), recovery_limit=60)).causes

    assert cause.text.endswith(nodes)


def test_nothing_that_a_workload_wrote_is_stored(judge):
    events = [
        event("Unhealthy", f"Liveness probe failed: {SECRET}"),
        event("FailedPostStartHook", SECRET),
        event("Failed", f"Error: failed to create containerd task: exec: {SECRET}"),
        event("ProbeWarning", f"Readiness probe warning: {SECRET}"),
    ]

    outcome = judge(waiting("RunContainerError", SECRET) | exited(128, "StartError"), *events)

    assert len(outcome.evidence.workloads[0].problems.pods[0].events) == 4
    assert b"hunter2" not in encode([outcome.evidence, outcome.causes])


def test_hostile_messages_are_bounded_text(judge):
    hostile = "\x1b[2J\n\u202e" * 10_000
    events = [mount_failure(f"{number}{hostile}") for number in range(9)]

    outcome = judge(waiting("ContainerCreating"), *events, failed_create(f"{QUOTA}{hostile}"))

    assert outcome.causes[0].text.isprintable()
    assert len(outcome.causes[0].text) < 400
    assert len(encode(outcome.evidence)) < 5000
