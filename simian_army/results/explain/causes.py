"""Name the cause of each workload's failure. A wrong cause is worse than none, so each rule needs an observation."""

import re
from collections.abc import Iterator, Sequence

from simian_army.core.evidence.causes import CauseCode, FailureCause
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadEvidence
from simian_army.core.evidence.real_work import WorkerProgress
from simian_army.core.model.kubernetes.pod_problems import (
    CONFIG_ERROR,
    IMAGE_ERRORS,
    START_ERRORS,
    ContainerProblem,
    PodProblem,
    WarningEvent,
    WorkloadProblems,
)
from simian_army.core.model.kubernetes.pods import KILLED
from simian_army.core.util.text import counted, join_first
from simian_army.core.util.values import Value, replace
from simian_army.results.base.explanation import UNKNOWN
from simian_army.results.base.phrases import duration_text, short_names
from simian_army.results.explain.cloud_causes import cloud_causes
from simian_army.results.explain.observations import Observation, Rank, most_telling, pod_subject, quote
from simian_army.results.explain.pod_notes import NAMED
from simian_army.results.explain.removed_services import broken_promise_cause
from simian_army.results.explain.request_causes import describe_counted_errors, request_cause
from simian_army.results.verdict.outbound import outbound_cause
from simian_army.results.verdict.real_work import failing_services, stalled_workers
from simian_army.results.verdict.rules import FaultVerdict, waited_too_long

# Kubernetes gives these details only as text. If a later version rewords them, the cause becomes unknown.
_NOT_FOUND = re.compile(r"code = NotFound|manifest unknown|name unknown|: not found$")
_MISSING_OBJECT = re.compile(r'\b(secret|configmap)s? "([^"]+)" not found')
_MISSING_KEY = re.compile(r"couldn't find key (\S+) in (Secret|ConfigMap) [^/ ]+/(\S+)")
_MISSING_FILE = re.compile(r"references non-existent (secret|config) key: (\S+)")
_MISSING_VOLUME = re.compile(r"persistentvolumeclaim|persistent volumes|non-existent pv|free storage", re.IGNORECASE)
_HELD_BY_POD = re.compile(r"free ports|anti-affinity|no available disk")
_WEBHOOK_DENIAL = re.compile(r'admission webhook "([^"]+)" denied the request')
_POLICY_DENIAL = re.compile(r"ValidatingAdmissionPolicy '([^']+)'(?: with binding '[^']+')? denied request")
_KINDS = {"secret": "Secret", "configmap": "ConfigMap", "config": "ConfigMap"}

# A policy's own message follows its name, and may mention a quota, so the policies come first.
_REJECTIONS = (
    (CauseCode.ADMISSION, _WEBHOOK_DENIAL, 'the admission webhook "{}" rejects it'),
    (CauseCode.ADMISSION, _POLICY_DENIAL, 'the admission policy "{}" rejects it'),
    (CauseCode.ADMISSION, re.compile(r'violates PodSecurity "([^"]+)"'), "it violates the Pod Security level {}"),
    (CauseCode.ADMISSION, re.compile(r'failed calling webhook "([^"]+)"'), 'the admission webhook "{}" failed'),
    (CauseCode.QUOTA, re.compile(r"exceeded quota: ([^\s,]+)"), 'it would exceed the quota "{}"'),
    (CauseCode.QUOTA, re.compile(r"failed quota: ([^\s:]+)"), 'the quota "{}" rejects it'),
)

_CONTAINER_CAUSES = (
    CauseCode.MISSING_IMAGE,
    CauseCode.MISSING_CONFIG,
    CauseCode.OUT_OF_MEMORY,
    CauseCode.CRASH_LOOP,
    CauseCode.LIVENESS_PROBE,
    CauseCode.READINESS_PROBE,
)
"""The causes that concern one container, in order of precedence.

A container that cannot start can make its neighbours crash or fail their probes, but not the other way round.
"""


class _Finding(Value):
    """A container's problem. ``predicate`` completes a sentence whose subject is its pod."""

    code: CauseCode
    predicate: str
    is_inferred: bool = False


def find_causes(evidence: FaultEvidence, verdict: FaultVerdict) -> tuple[FailureCause, ...]:
    """Return at most one cause for each workload that failed or lost requests. The failures come first."""
    failed = [workload for workload in evidence.workloads if verdict.workloads[workload.name].result == "failed"]
    others = [workload for workload in evidence.workloads if workload not in failed]
    causes = [_failure_cause(evidence, workload) for workload in failed]
    lost = [request_cause(evidence, workload) for workload in others if workload.name in verdict.lost_at_shutdown]
    causes += [cause for cause in lost if cause and cause.code is not CauseCode.UNKNOWN]
    restarted = restarted_callers(evidence)
    return tuple(replace(cause, was_restarted=cause.workload in restarted) for cause in causes if cause)


def restarted_callers(evidence: FaultEvidence) -> set[str]:
    """Return the callers whose pods the run may have deleted after they had failed, together with their logs."""
    return {workload.name for workload in evidence.workloads if workload.role == "caller" and evidence.restarts_callers}


def describe_obstacle(workload: str, problems: WorkloadProblems) -> str:
    """Return what keeps a workload from recovering at the moment; empty if nothing stands out."""
    observations = most_telling(WorkloadEvidence(workload, "affected"), problems)
    text = " ".join(observation.text for observation in observations if observation.rank is not Rank.SYMPTOM)
    if cause := _known_cause(workload, problems):
        text = cause.text
    return text and f"{short_names(workload)}: {text}"


def _failure_cause(evidence: FaultEvidence, workload: WorkloadEvidence) -> FailureCause | None:
    unscheduled = waited_too_long(workload, evidence.recovery_limit)
    if not (workload.crashed or workload.recovery == "late" or unscheduled):
        observations = most_telling(workload, WorkloadProblems())
        if timing := describe_counted_errors(evidence, workload):
            observations.append(Observation(Rank.SYMPTOM, timing))
        unknown = _unknown_cause(workload, observations) if observations else None
        return _cause_with_healthy_pods(evidence, workload) or unknown

    if workload.cloud_problems:
        return _cloud_cause(workload, list(cloud_causes(workload, workload.cloud_problems)))

    problems = workload.problems or WorkloadProblems()
    # After a drain is reverted, its pods find a node, so their last state no longer shows the problem.
    pods = [*problems.pods, *(PodProblem(pod.name, "", is_new=True, unschedulable=pod.reason) for pod in unscheduled)]
    if workload.crashed:
        problems = WorkloadProblems(tuple(pod for pod in pods if pod.has_crashed))
    else:
        problems = replace(problems, pods=tuple(pods))
    unknown = _unknown_cause(workload, most_telling(workload, problems))
    return _known_cause(workload.name, problems) or _with_crashed_container(unknown, problems)


def _with_crashed_container(cause: FailureCause, problems: WorkloadProblems) -> FailureCause:
    """Name the container of the cause's pod that crashed, if one did, because its previous log may show why."""
    containers = [each for pod in problems.pods if pod.name == cause.pod and pod.has_crashed for each in pod.containers]
    exited = [each.name for each in containers if each.exit and each.exit.reason not in START_ERRORS]
    return replace(cause, container=exited[0]) if exited else cause


def _cloud_cause(workload: WorkloadEvidence, causes: Sequence[FailureCause]) -> FailureCause:
    if known := [cause for cause in causes if cause.code is not CauseCode.UNKNOWN]:
        return known[0]
    # A message that we cannot classify still states the cause, in AWS's own words.
    return causes[0] if causes else FailureCause(workload.name, CauseCode.UNKNOWN, UNKNOWN)


def _known_cause(workload: str, problems: WorkloadProblems) -> FailureCause | None:
    causes = [cause for pod in problems.pods for cause in _pod_causes(workload, pod, problems)]
    causes += _creation_causes(workload, problems)
    return min(causes, key=lambda cause: cause.code is CauseCode.READINESS_PROBE, default=None)


def _unknown_cause(workload: WorkloadEvidence, observations: Sequence[Observation]) -> FailureCause:
    text = " ".join((UNKNOWN, *(observation.text for observation in observations)))
    pod = next((observation.pod for observation in observations if observation.pod), "")
    return FailureCause(workload.name, CauseCode.UNKNOWN, text, pod=pod)


def _cause_with_healthy_pods(evidence: FaultEvidence, workload: WorkloadEvidence) -> FailureCause | None:
    for worker in stalled_workers(evidence):
        if worker.workload == workload.name:
            return _stall_cause(worker, evidence.recovery_limit)
    if cause := broken_promise_cause(evidence, workload.name):
        return cause
    if evidence.criteria.cut_port:
        return outbound_cause(evidence) if workload.role == "target" else None
    # Counters are too coarse to show a cause, and a few failed test requests may have another.
    has_user_errors = any(service.workload == workload.name for service in failing_services(evidence))
    if has_user_errors and not any(probe.state == "broken" for probe in evidence.probes):
        return None
    return request_cause(evidence, workload)


def _stall_cause(worker: WorkerProgress, recovery_limit: float) -> FailureCause:
    namespace = worker.workload.partition("/")[0]
    pods = [pod.rpartition("/")[2] for pod in worker.stalled]
    text = (
        f"Its counter {worker.metric} rose steadily before the fault, but did not rise again on "
        f"{join_first(pods, NAMED)} within {duration_text(recovery_limit)}. "
        "The worker may not have reconnected, or its queue may have run empty."
    )
    return FailureCause(worker.workload, CauseCode.STALLED_WORKER, text, pod=f"{namespace}/{pods[0]}")


def _creation_causes(workload: str, problems: WorkloadProblems) -> Iterator[FailureCause]:
    """Yield why the workload's controller could not create a pod, unless it has created one since."""
    event = problems.current_failed_create
    if event is None:
        return

    # Timestamps are in whole seconds, so a pod from the same second may be a successful retry.
    is_inferred = problems.newest_pod == event.last
    start = f"A new pod {'probably ' if is_inferred else ''}cannot be created"
    for code, pattern, reason in _REJECTIONS:
        if match := pattern.search(event.message):
            detail = quote(event.message[match.end() :].lstrip(":, "))
            text = f"{start}, because {reason.format(match[1])}{detail and f' ({detail})'}."
            yield FailureCause(workload, code, text, is_inferred)
            return


def _pod_causes(workload: str, pod: PodProblem, problems: WorkloadProblems) -> list[FailureCause]:
    """Return the causes that a pod shows, with the likeliest root cause first."""
    subject = pod_subject(pod)
    if pod.unschedulable:
        text = f"{subject} fits on no node. The scheduler reports: {quote(pod.scheduler_reason)}."
        return [FailureCause(workload, CauseCode.NO_ROOM, text, pod=pod.name)] if _lacks_room(pod, problems) else []

    # A probe may fail only because another container is down, as with a proxy in front of the application.
    are_all_running = all(
        container.awaited_probe or container.waiting == "PodInitializing" for container in pod.containers
    )
    causes = list[FailureCause]()
    for container in pod.containers:
        events = [event for event in pod.current_events if event.container in ("", container.name)]
        finding = (
            _image_problem(container, events)
            or _config_problem(container, events)
            or _kill_problem(container, events)
            or _crash_loop(container, events)
            or (_probe_problem(container, events) if are_all_running else None)
        )
        if finding:
            text = f"{subject} {finding.predicate}."
            causes.append(FailureCause(workload, finding.code, text, finding.is_inferred, pod.name, container.name))
    return sorted(causes, key=lambda cause: _CONTAINER_CAUSES.index(cause.code))


def _lacks_room(pod: PodProblem, problems: WorkloadProblems) -> bool:
    """Return False if an unschedulable pod waits for a volume, or for what a terminating pod may still hold."""
    is_held = any(other.is_terminating for other in problems.pods) and _HELD_BY_POD.search(pod.scheduler_reason)
    return not (is_held or _MISSING_VOLUME.search(pod.scheduler_reason))


def _image_problem(container: ContainerProblem, events: list[WarningEvent]) -> _Finding | None:
    if container.waiting not in IMAGE_ERRORS:
        return None
    # During the back-off, older kubelets keep the registry's error only in an Event.
    messages = [event.message for event in events if event.reason == "Failed" and event.message]
    message = messages[0] if messages else container.message
    if _NOT_FOUND.search(message) and "no match for platform" not in message:
        return _Finding(CauseCode.MISSING_IMAGE, f"cannot pull its image: {container.image} was not found")
    error = quote(message.rpartition(f'{container.image}": ')[2]) or container.waiting
    return _Finding(CauseCode.MISSING_IMAGE, f"cannot pull its image {container.image}: {error}")


def _config_problem(container: ContainerProblem, events: list[WarningEvent]) -> _Finding | None:
    messages = [container.message] if container.waiting == CONFIG_ERROR else []
    if container.waiting in ("ContainerCreating", "PodInitializing") and not container.exits:
        messages = [event.message for event in events if event.reason == "FailedMount"]
    for message in messages:
        if match := _MISSING_OBJECT.search(message):
            missing = f"the {_KINDS[match[1]]} {match[2]} was not found"
        elif match := _MISSING_KEY.search(message):
            missing = f"the {match[2]} {match[3]} has no key {match[1]}"
        elif match := _MISSING_FILE.search(message):
            missing = f"a {_KINDS[match[1]]} that it mounts has no key {match[2]}"
        else:
            continue
        return _Finding(CauseCode.MISSING_CONFIG, f"cannot start: {missing}")
    return None


def _kill_problem(container: ContainerProblem, events: list[WarningEvent]) -> _Finding | None:
    ended = container.exit
    if ended is None:
        return None
    name = f"container {container.name}"
    if ended.reason == "OOMKilled":
        return _Finding(CauseCode.OUT_OF_MEMORY, f"ran out of memory: {name} was killed (OOMKilled)")

    # The Events and the exit have their times from the same node, so clock skew does not matter.
    if ended.started and ended.finished:
        events = [event for event in events if event.first <= ended.finished and event.last >= ended.started]
    failures = {(event.reason, event.probe) for event in events}
    if ("Killing", "liveness") in failures:
        return _Finding(CauseCode.LIVENESS_PROBE, f"failed its liveness probe, so Kubernetes restarted {name}")
    if ("Killing", "startup") in failures:
        return _Finding(CauseCode.READINESS_PROBE, f"failed its startup probe, so Kubernetes restarted {name}")
    if ("Unhealthy", "liveness") in failures and ended.exit_code == KILLED:  # the kubelet drops Events if it has many
        predicate = f"failed its liveness probe, which is probably why {name} was killed"
        return _Finding(CauseCode.LIVENESS_PROBE, predicate, is_inferred=True)

    return None


def _crash_loop(container: ContainerProblem, events: list[WarningEvent]) -> _Finding | None:
    if container.exit is None or not (container.exits > 1 or container.waiting == "CrashLoopBackOff"):
        return None
    # A program that never started, or that the kubelet stopped, has not crashed, and its log shows no error.
    if container.exit.reason in START_ERRORS or any(event.reason == "FailedPostStartHook" for event in events):
        return None
    exits = f"exited {counted(container.exits, 'time')}, most recently with code {container.exit.exit_code}"
    return _Finding(CauseCode.CRASH_LOOP, f"is in a crash loop: container {container.name} {exits}")


def _probe_problem(container: ContainerProblem, events: list[WarningEvent]) -> _Finding | None:
    probe = container.awaited_probe
    if not probe:
        return None
    if any(event.probe == probe for event in events):
        return _Finding(
            CauseCode.READINESS_PROBE, f"is running, but container {container.name} fails its {probe} probe"
        )
    predicate = f"is running but not ready, probably because container {container.name} fails its {probe} probe"
    return _Finding(CauseCode.READINESS_PROBE, predicate, is_inferred=True)
