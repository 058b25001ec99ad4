"""Describe what happened to pods during a run's faults."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from simian_army.core.evidence.fault_evidence import WorkloadEvidence
from simian_army.core.model.kubernetes.capacity import HIDDEN_POD
from simian_army.core.model.kubernetes.pods import KILLED, Excuse, PodChange, PodEvent, PodReport, Preemption
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.text import join_first
from simian_army.results.base.result import sentence

NAMED = 3
"""The maximum number of pods or workloads to list by name in one sentence."""

_EXCUSES: Mapping[Excuse, str] = {
    Excuse.INTENDED: "the pod was stopped intentionally, as part of a fault",
    Excuse.UNSTABLE: "the pod was new, or the container was not stable before the fault",
    Excuse.BATCH: "the pod's containers are expected to exit, as in a Job",
    Excuse.NO_ERROR: "the container did not fail",
    Excuse.NOT_OPTED_IN: "the pod is a client of the target, and its workload has not opted in",
    Excuse.OTHER_FAULT: "the pod is a client of the target, and another fault may have affected it",
    Excuse.SINGLE_POD: "only one pod of a client workload crashed, so the crash may be unrelated to the fault",
    Excuse.UNCLEAR: "it is unknown whether the fault made the container crash",
}


def crash_reason(events: Iterable[PodEvent]) -> Reason:
    """Return a failure reason that lists the crashed pods, or an empty reason if no event counts as a failure."""
    crashes = [event for event in events if event.fails]
    if not crashes:
        return NO_REASON
    crashed = {event.pod for event in crashes}
    count = "a pod" if len(crashed) == 1 else f"{len(crashed)} pods"
    pods = _list(map(describe_crash, crashes))
    return Reason(Code.POD_CRASHED, f"{count} crashed during the fault: {pods}", seen=f"the crash was in {pods}")


def pod_notes(reports: Sequence[PodReport]) -> tuple[str, ...]:
    """Return notes about pod readiness, terminations and gaps in the measurement.

    These notes do not affect the run's result.
    """
    return tuple(map(sentence, _notes(reports)))


def excuse_notes(events: Sequence[PodEvent]) -> Iterator[str]:
    """Yield a sentence for each kind of restart that did not count as a crash."""
    for excuse, text in _EXCUSES.items():
        if restarts := [event for event in events if event.excuse is excuse]:
            yield f"Restarts ignored because {text}: {_list(map(describe_crash, restarts))}."


def describe_preemption(preemption: Preemption) -> str:
    """Name a replacement pod and the pod that it preempted."""
    victim = f"pod {preemption.victim}" if preemption.victim else HIDDEN_POD
    return f"the replacement pod {preemption.replacement} preempted {victim}"


def named_pods(report: PodReport, workloads: Iterable[WorkloadEvidence]) -> Iterator[tuple[str, str]]:
    """Yield the ``namespace/name`` of each pod that a fault's outcome names, with its workload if that is known."""
    yield from ((event.pod, event.group) for event in report.events)
    for preemption in report.preemptions:
        yield from ((pod, "") for pod in (preemption.replacement, preemption.victim) if pod)
    for workload in workloads:
        names = [pod.name for pod in workload.unschedulable]
        names += [pod.name for pod in workload.problems.pods] if workload.problems else []
        names += [replacement.pod for replacement in workload.replacements]
        names += [change.pod for change in workload.role_changes]
        yield from ((name, workload.name) for name in names)


def _notes(reports: Sequence[PodReport]) -> Iterator[str]:
    events = [event for report in reports for event in report.events]
    lowest = dict(sorted((item for report in reports for item in report.lowest_ready.items()), key=lambda it: -it[1]))
    if lowest:
        yield f"lowest number of ready pods: {_list(f'{lowest[group]} in {group}' for group in sorted(lowest))}"
    ended = [event for event in events if event.change is PodChange.TERMINATED]
    if ended:
        yield f"Terminated: {_list(map(_end, sorted(ended, key=lambda event: event.exit_code != KILLED)))}"
    if waiting := [event for event in events if event.change is PodChange.STILL_TERMINATING]:
        yield f"still terminating: {_list(f'{event.pod} after {event.seconds or 0:.0f} s' for event in waiting)}"
    if at_start := [event for event in events if event.excuse is Excuse.AT_START]:
        yield f"crashed after starting during the fault: {_list(map(describe_crash, at_start))}"
    if gaps := [gap for report in reports for gap in report.gaps]:
        yield f"not measured: {_list(gaps)}"


def describe_crash(event: PodEvent) -> str:
    """Name a crashed pod, with its container and exit code."""
    times = f", {event.count} times" if event.count > 1 else ""
    return f"{'caller ' * event.is_caller}{event.pod} ({_exit(event)}{times})"


def _end(event: PodEvent) -> str:
    is_forced = event.exit_code == KILLED and event.reason != "OOMKilled"
    how = f"container {event.container} was killed with exit code {KILLED}" if is_forced else _exit(event)
    return f"{event.pod} after {event.seconds or 0:g} s ({how})"


def _exit(event: PodEvent) -> str:
    if event.exit_code is None:
        return "exit code unknown"
    reason = "" if event.reason in ("", "Error", "Completed") else f"{event.reason}, "
    return f"container {event.container}: {reason}exit code {event.exit_code}"


def _list(texts: Iterable[str]) -> str:
    return join_first(list(dict.fromkeys(texts)), NAMED)
