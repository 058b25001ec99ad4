"""Choose the most telling facts about a failure that has no known cause."""

from collections.abc import Iterator
from enum import IntEnum, auto

from simian_army.core.evidence.fault_evidence import WorkloadEvidence
from simian_army.core.model.kubernetes.pod_problems import (
    START_ERRORS,
    ContainerProblem,
    PodProblem,
    WarningEvent,
    WorkloadProblems,
)
from simian_army.core.util.text import join_first, maybe_quoted, one_line
from simian_army.core.util.values import Value
from simian_army.results.explain.pod_notes import NAMED

QUOTED = 200
"""The most characters of a message from Kubernetes that a result quotes."""

SHOWN = 2
"""How many observations replace a cause. A third one mostly repeats the others."""

_ORDINARY_WAITS = ("", "ContainerCreating", "PodInitializing")


class Rank(IntEnum):
    """The kinds of observation, from the one that says most about where to look to the one that says least."""

    REJECTION = auto()  # the scheduler, the API server or the kubelet said why the pod cannot run
    STUCK_STEP = auto()  # a container exited, or the pod waits for one named thing
    EXPLAINED_WARNING = auto()
    TERMINATING_POD = auto()  # it may hold a name, a port or a volume that its replacement needs
    MOVED_ROLE = auto()
    BARE_WARNING = auto()
    SYMPTOM = auto()  # it only restates the failure


class Observation(Value):
    """One sentence, and the ``pod`` (``namespace/name``) that the user should inspect, if there is one."""

    rank: Rank
    text: str
    pod: str = ""


def most_telling(workload: WorkloadEvidence, problems: WorkloadProblems) -> list[Observation]:
    """Return at most ``SHOWN`` observations, of different ranks, because a workload's pods usually fail alike."""
    observations = [observation for pod in problems.pods for observation in _observe_pod(pod)]
    observations += _observe_workload(workload, problems)
    by_rank = dict[Rank, Observation]()
    for observation in sorted(observations, key=lambda observation: observation.rank):
        by_rank.setdefault(observation.rank, observation)
    if len(by_rank) > 1:
        by_rank.pop(Rank.SYMPTOM, None)
    return list(by_rank.values())[:SHOWN]


def pod_subject(pod: PodProblem) -> str:
    """Return the start of a sentence about a workload's pod."""
    name = pod.name.partition("/")[2]
    return f"Its new pod, {name}," if pod.is_new else f"Its pod {name}"


def quote(message: str) -> str:
    """Shorten an untrusted message from Kubernetes, so that it can end a sentence."""
    return one_line(message, QUOTED).rstrip(". ")


def _observe_workload(workload: WorkloadEvidence, problems: WorkloadProblems) -> Iterator[Observation]:
    if rejection := problems.current_failed_create:
        yield Observation(Rank.REJECTION, f"Kubernetes failed to create a pod: {quote(rejection.message)}.")
    for change in workload.role_changes:
        if change.is_takeover:
            role = f"{maybe_quoted(change.label)}={maybe_quoted(change.value)}"
            yield Observation(Rank.MOVED_ROLE, f"The role {role} moved to its pod {change.pod.partition('/')[2]}.")
    if problems.has_no_new_pod and not workload.crashed:
        yield Observation(Rank.SYMPTOM, "No new pod was created.")


def _observe_pod(pod: PodProblem) -> Iterator[Observation]:
    for rank, predicate in _describe_pod(pod):
        yield Observation(rank, f"{pod_subject(pod)} {predicate}.", pod.name)


def _describe_pod(pod: PodProblem) -> Iterator[tuple[Rank, str]]:
    if pod.is_terminating:
        finalizers = join_first(pod.finalizers, NAMED)
        yield Rank.TERMINATING_POD, f"is still terminating{finalizers and f' (finalizers: {finalizers})'}"
    elif pod.unschedulable:
        yield Rank.REJECTION, f"cannot be scheduled: {quote(pod.scheduler_reason)}"
    elif pod.unmet_gates and not pod.containers:  # a gate usually waits for the containers
        yield Rank.STUCK_STEP, f"waits for its readiness gate {join_first(pod.unmet_gates, NAMED)}"
    for container in pod.containers:
        yield from _describe_container(container)

    for event in pod.current_events:
        yield _describe_event(event)

    waiting = next((container.waiting for container in pod.containers if container.waiting), "")
    if not pod.is_terminating:
        yield Rank.SYMPTOM, f"was not ready{waiting and f' ({waiting})'}"


def _describe_container(container: ContainerProblem) -> Iterator[tuple[Rank, str]]:
    if container.message:
        yield Rank.REJECTION, f"cannot start container {container.name}: {quote(container.message)}"
    if container.exit and container.exit.reason in START_ERRORS:
        yield Rank.STUCK_STEP, f"cannot run the command of container {container.name} ({container.exit.reason})"
    elif container.exit:
        yield Rank.STUCK_STEP, f"had a container, {container.name}, that exited with code {container.exit.exit_code}"
    elif container.is_initializing:
        yield Rank.STUCK_STEP, f"is still running its init container {container.name}"
    elif container.waiting not in _ORDINARY_WAITS and not container.message:
        yield Rank.STUCK_STEP, f"cannot start container {container.name} ({container.waiting})"


def _describe_event(event: WarningEvent) -> tuple[Rank, str]:
    if event.message:
        return Rank.EXPLAINED_WARNING, f"got the warning {event.reason}: {quote(event.message)}"
    if event.reason == "BackOff":  # it follows every repeated failure, and would displace the Event that explains it
        return Rank.SYMPTOM, f"got the warning {event.reason}"
    return Rank.BARE_WARNING, f"failed a {event.probe} probe" if event.probe else f"got the warning {event.reason}"
