"""Show a simulated pod as an API server would: late, in merged updates, and with only the latest termination."""

from bisect import bisect_right
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache
from math import floor, inf

from tests.histories.pods.truth import HORIZON, Container, Pod, Run

EPOCH = 1_800_000_000.4
"""The Unix time of every injection. Timestamps lose its fraction."""

BACK_OFF_SHOWN_AFTER = 2.0
"""The seconds after which a terminated container is shown as waiting."""


@dataclass(frozen=True)
class Version:
    """A version of a pod that was stored at the time ``at``. Its status describes the time ``synced``."""

    at: float
    synced: float
    is_gone: bool = False


class StoredPod:
    """All versions of one pod."""

    def __init__(self, pod: Pod, api_skew: float = 0.0) -> None:
        self.pod = pod
        self.api_skew = api_skew
        self.created = timestamp(pod.created + api_skew)
        self.versions = _versions(pod)
        self._times = [version.at for version in self.versions]

    def at(self, time: float) -> Version | None:
        """Return the version that a read returns at that time, if the pod exists."""
        index = bisect_right(self._times, time)
        return None if index == 0 or self.versions[index - 1].is_gone else self.versions[index - 1]

    def is_serving(self, time: float) -> bool:
        version = self.at(time)
        return version is not None and time < self.pod.deleted and _is_ready(self.pod, version.synced)

    def first_showing(self, container: Container, run: Run) -> Version | None:
        """Return the first version whose status includes the end of a run."""
        assert run in container.runs
        return next((version for version in self.versions if version.synced >= run.ended), None)

    def render(self, version: Version) -> dict:
        """Return the Pod object."""
        pod = self.pod
        edits = sum(change.at <= version.at for container in pod.containers for change in container.changes)
        metadata = {"name": pod.name, "creationTimestamp": self.created, "generation": 1 + edits}
        status = _status(pod, version.synced)
        if version.at >= pod.deleted and pod.is_evicted:
            ready = {"type": "Ready", "status": "False", "reason": "PodFailed"}
            ready["lastTransitionTime"] = timestamp(pod.deleted + pod.skew)
            status |= {"reason": "Evicted", "conditions": [ready]}
        elif version.at >= pod.deleted:
            metadata["deletionTimestamp"] = timestamp(pod.deleted + 30 + self.api_skew)
            metadata["deletionGracePeriodSeconds"] = 30
            metadata["generation"] += 1
        containers = [_spec(container, version.at) for container in pod.containers]
        return {"metadata": metadata, "spec": {"containers": containers}, "status": status}


def timestamp(at: float) -> str:
    return _format(floor(EPOCH + at))


@lru_cache(maxsize=4096)
def _format(second: int) -> str:
    return datetime.fromtimestamp(second, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _syncs(pod: Pod) -> list[float]:
    """Return when the kubelet reports the pod's status. It notices a change late, and then reports all of them."""
    changes = {pod.created}
    for container in pod.containers:
        changes.update(container.blip)
        for run, following in zip(container.runs, [*container.runs[1:], None], strict=False):
            changes |= {run.started, min(run.ready, run.ended), run.ended}
            if not following or following.started > run.ended + BACK_OFF_SHOWN_AFTER:
                changes.add(run.ended + BACK_OFF_SHOWN_AFTER)

    syncs = []
    for change in sorted(changes):
        if change < HORIZON and not (syncs and change <= syncs[-1]):
            syncs.append(change + pod.lag)
    return syncs


def _versions(pod: Pod) -> list[Version]:
    syncs = _syncs(pod)
    gone = next((sync + 0.3 for sync in syncs if sync >= _stopped(pod)), inf)
    if pod.deleted < inf and _stopped(pod) < HORIZON:
        gone = min(gone, _stopped(pod) + pod.lag + 0.3)
        syncs = sorted([*syncs, gone - 0.3])
    if pod.is_evicted:
        gone = inf

    edits = [change.at for container in pod.containers for change in container.changes]
    versions = []
    for at in sorted({pod.created, pod.deleted, *edits, *syncs}):
        if at < min(gone, HORIZON):
            index = bisect_right(syncs, at)
            versions.append(Version(at, syncs[index - 1] if index else -inf))
    return [*versions, Version(gone, versions[-1].synced, is_gone=True)] if gone < inf else versions


def _stopped(pod: Pod) -> float:
    """Return when a deleted pod's last container has stopped."""
    return max([pod.deleted, *(container.runs[-1].ended for container in pod.containers if container.runs)])


def _spec(container: Container, at: float) -> dict:
    changes = [change.what for change in container.changes if change.at <= at]
    memory = f"{256 + changes.count('memory')}Mi"
    return {
        "name": container.name,
        "image": f"{container.name}:{1 + changes.count('image')}",
        "resources": {
            "requests": {"cpu": f"{100 + changes.count('cpu')}m", "memory": memory},
            "limits": {"memory": memory},
        },
        "resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}],
        "livenessProbe": {"httpGet": {"port": 80}},
    }


def _is_ready(pod: Pod, at: float) -> bool:
    return all(container.is_ready(at) for container in pod.containers)


def _status(pod: Pod, at: float) -> dict:
    if at == -inf:
        return {"phase": "Pending", "conditions": [], "containerStatuses": []}
    statuses = [_container_status(container, at, pod.skew) for container in pod.containers]
    is_ready = _is_ready(pod, at)
    ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": timestamp(_changed(pod, at) + pod.skew)}
    phase = "Running" if all(each.runs and each.runs[0].started <= at for each in pod.containers) else "Pending"
    if at >= _stopped(pod):
        has_failed = any(container.runs and container.runs[-1].exit.code for container in pod.containers)
        phase = "Failed" if has_failed else "Succeeded"
    if not is_ready:
        ready["reason"] = {"Failed": "PodFailed", "Succeeded": "PodCompleted"}.get(phase, "ContainersNotReady")
    return {"phase": phase, "conditions": [ready], "containerStatuses": statuses}


def _changed(pod: Pod, at: float) -> float:
    """Return when the pod last became ready or unready."""
    moments = [time for each in pod.containers for run in each.runs for time in (run.ready, run.ended) if time <= at]
    moments += [time for each in pod.containers for time in each.blip if time <= at]
    is_ready = _is_ready(pod, at)
    for moment in sorted(moments, reverse=True):
        if _is_ready(pod, moment - 1e-6) != is_ready:
            return moment
    return pod.created


def _container_status(container: Container, at: float, skew: float) -> dict:
    runs = [run for run in container.runs if run.started <= at]
    status = {"name": container.name, "ready": False, "restartCount": 0, "lastState": {}}
    if not runs:
        return status | {"state": {"waiting": {"reason": "ContainerCreating"}}}

    *earlier, run = runs
    running = _spec(container, run.started)
    status |= {"image": f"docker.io/library/{running['image']}", "resources": running["resources"]}
    status["restartCount"] = container.forgotten + len(earlier)
    status["lastState"] = _terminated(earlier[-1], skew) if earlier else {}
    if at < run.ended:
        state = {"running": {"startedAt": timestamp(run.started + skew)}}
        return status | {"ready": container.is_ready(at), "state": state}
    if at < run.ended + BACK_OFF_SHOWN_AFTER or run.exit.cause == "deletion":
        return status | {"state": _terminated(run, skew)}
    return status | {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": _terminated(run, skew)}


def _terminated(run: Run, skew: float) -> dict:
    reason = "OOMKilled" if run.exit.cause in ("OOM kill", "leak") else "Error" if run.exit.code else "Completed"
    times = {"startedAt": timestamp(run.started + skew), "finishedAt": timestamp(run.ended + skew)}
    return {"terminated": {"reason": reason, "exitCode": run.exit.code, **times}}
