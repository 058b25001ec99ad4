"""Record the problems of a failed workload's pods before they vanish. ``results/explain/causes.py`` interprets them."""

from collections.abc import Collection, Container
from datetime import datetime

from msgspec import Struct

from simian_army.core.model.kubernetes.pod_problems import ContainerProblem, PodProblem, WorkloadProblems
from simian_army.core.model.kubernetes.pods import PodEvent, PodSource
from simian_army.core.util.errors import Forbidden
from simian_army.core.util.threads import Executor
from simian_army.core.util.values import replace
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadPods

MAX_PODS = 3
"""How many pods, and how many containers of each, are stored for one workload. Its pods usually fail alike."""

TIME_LIMIT = 5.0
"""The seconds for which a failure's outcome waits for Events.

Events help to explain the failure, but a slow API server must not keep it from being reported.
"""

BACK_OFF = "CrashLoopBackOff"

UNREAD = "the Kubernetes Events that may explain the failure"


class Diagnosis(Struct):
    """One workload's ``problems``, whose Events may be read until the monotonic time ``deadline``.

    ``gap`` explains why they have no Events, unless the permission is missing.
    """

    problems: WorkloadProblems
    deadline: float
    gap: str = f"{UNREAD} (no response in time)"
    is_done: bool = False

    def is_pending(self, now: float) -> bool:
        """Return True if the Events are still worth waiting for."""
        return not self.is_done and now < self.deadline

    def read_events(self, executor: Executor, source: PodSource, group: str, since: datetime, now: float) -> None:
        """Add the Events to the problems. This method returns by the deadline, and never raises."""
        try:
            self.problems = executor.call(lambda: source.with_events(group, self.problems, since), self.deadline - now)
            self.gap = ""
        except Forbidden:
            self.problems = replace(self.problems, are_events_forbidden=True)
            self.gap = ""
        except TimeoutError:
            pass
        except Exception as error:  # noqa: BLE001 - a missing cause must not cost the outcome
            self.gap = f"{UNREAD} ({type(error).__name__})"
        finally:
            self.is_done = True


def find_problems(
    history: WorkloadPods,
    injection: Injection,
    crashes: Collection[PodEvent],
    stopped: Container[str],
    stopped_until: datetime,
) -> WorkloadProblems:
    """Return a workload's pods that are among the ``crashes`` or are not ready, the likeliest first.

    One pod that is still terminating comes last. The fault itself made the ``stopped`` pods (by UID) exit, so their
    exits count only after ``stopped_until``.
    """
    since = injection.since
    problems = list[PodProblem]()
    for uid, pod in history.pods.items():
        is_new = injection.precedes(pod)
        # A StatefulSet's replacement has the name of the pod that crashed.
        crash = next((each for each in crashes if each.pod == pod.name and not is_new), None)
        has_crashed = crash is not None
        if has_crashed or not (pod.leaving or pod.latest.is_ready):
            exits_count_from = max(since, stopped_until) if uid in stopped else since
            containers = _crashed_container(pod, crash) if crash else _unready_containers(pod, exits_count_from)
            state = pod.latest
            problem = PodProblem(pod.name, uid, is_new, has_crashed, state.unschedulable, containers)
            problems.append(replace(problem, events=pod.events, unmet_gates=state.unmet_gates))
    problems.sort(key=lambda pod: (not pod.has_crashed, not pod.is_new, pod.name))

    pods = history.pods.values()
    terminating = [
        PodProblem(pod.name, pod.latest.target.id, is_terminating=True, finalizers=pod.latest.finalizers)
        for pod in pods
        if pod.is_terminating
    ]
    newest = max((pod.latest.target.created or pod.created for pod in pods), default=None)
    has_no_new_pod = bool(history.ready) and not history.gaps and not injection.new_pods(history)
    return WorkloadProblems((*problems[:MAX_PODS], *terminating[:1]), newest_pod=newest, has_no_new_pod=has_no_new_pod)


def _crashed_container(pod: PodHistory, crash: PodEvent) -> tuple[ContainerProblem, ...]:
    ends = [restart.termination for restart in reversed(pod.restarts) if restart.container == crash.container]
    ended = next((end for end in ends if end and (end.reason, end.exit_code) == (crash.reason, crash.exit_code)), None)
    is_looping = any((each.name, each.waiting) == (crash.container, BACK_OFF) for each in pod.latest.unready)
    return (ContainerProblem(crash.container, waiting=BACK_OFF if is_looping else "", exits=crash.count, exit=ended),)


def _unready_containers(pod: PodHistory, since: datetime) -> tuple[ContainerProblem, ...]:
    restarts = [restart for restart in pod.restarts if restart.at >= since and not restart.is_updated]
    containers = list[ContainerProblem]()
    for container in pod.latest.unready:
        own = [restart for restart in restarts if restart.container == container.name]
        containers.append(replace(container, exits=len(own), exit=own[-1].termination if own else None))
    # The containers that may only be waiting for another one come last.
    containers.sort(key=lambda each: (each.waiting == "PodInitializing", bool(each.awaited_probe) and not each.exits))
    return tuple(containers[:MAX_PODS])
