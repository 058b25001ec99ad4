"""Recognise liveness kills. Most servers exit with 0 at SIGTERM, so only a pod's Events reveal them."""

from collections.abc import Sequence
from datetime import datetime

from simian_army.core.model.kubernetes.pod_problems import PodProblem, WorkloadProblems
from simian_army.core.model.kubernetes.pods import CLOCK_SKEW, PodSource
from simian_army.core.util.threads import Executor
from simian_army.core.util.values import replace
from simian_army.engine.evidence.diagnosis import TIME_LIMIT, Diagnosis
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadPods

MAX_PODS = 10
"""How many pods of one workload have their Events read at a time. Each needs a request."""


def read_liveness_kills(
    executor: Executor,
    source: PodSource,
    history: WorkloadPods,
    pods: Sequence[PodHistory],
    since: datetime,
) -> None:
    """Read the Events of some pods that restarted without an error, and mark the restarts that a probe caused."""
    since -= CLOCK_SKEW  # the node dates its Events
    with history.lock:
        pods = pods[:MAX_PODS]
        for pod in pods:
            pod.investigated = len(pod.restarts)
    unread = tuple(PodProblem(pod.name, pod.latest.target.id) for pod in pods)
    diagnosis = Diagnosis(WorkloadProblems(unread), deadline=TIME_LIMIT)
    diagnosis.read_events(executor, source, pods[0].group, since, now=0.0)
    if diagnosis.gap or diagnosis.problems.are_events_forbidden:
        return

    with history.lock:
        for pod, problem in zip(pods, diagnosis.problems.pods, strict=True):
            pod.events = problem.events
            killed = {event.container for event in pod.events if (event.reason, event.probe) == ("Killing", "liveness")}
            for index, restart in enumerate(pod.restarts[: pod.investigated]):
                is_kill = restart.at >= since and restart.container in killed
                pod.restarts[index] = replace(
                    restart, is_explained=True, is_liveness_kill=restart.is_liveness_kill or is_kill
                )
                if pod.restarts[index] != restart:
                    history.restarts += 1  # so that the faults are checked for crashes again
