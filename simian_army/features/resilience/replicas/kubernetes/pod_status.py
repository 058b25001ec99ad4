"""Translate a test pod's status and Events into typed observations. Times are Unix times on the node's clock."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.containers import long_running_containers
from simian_army.core.model.resilience.names import SIDECAR
from simian_army.features.resilience.observations.lifecycle import HookFailure, Termination
from simian_army.features.resilience.observations.timeline import Restart
from simian_army.features.resilience.replicas.kubernetes.lifecycle import only_sleeps
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

# a JVM also returns 143 after its shutdown hooks
_KILLED = 137
_TERMINATED = 143


def long_running(pod: Json) -> list[dict[str, Any]]:
    """Return the application's long-running containers, including its own native sidecars."""
    return [each for each in long_running_containers(pod) if each["name"] != SIDECAR]


def statuses_of(pod: Json) -> Mapping[str, Json]:
    """Return the status of each container that has one, by name."""
    parts = ("initContainerStatuses", "containerStatuses")
    return {str(status.get("name")): status for part in parts for status in items_at(pod, f"status.{part}")}


def exits_of(pod: Json) -> Mapping[str, int]:
    """Return how often each of the application's containers has exited, not counting an init container's success."""
    lasting = {each["name"] for each in long_running(pod)}
    counts = {}
    for name, status in statuses_of(pod).items():
        ended = at(status, "state.terminated")
        has_failed = ended and (name in lasting or ended.get("exitCode"))
        is_down = has_failed or (at(status, "state.waiting") and status.get("lastState"))
        counts[name] = int(status.get("restartCount") or 0) + bool(is_down)
    return {name: count for name, count in counts.items() if count and name != SIDECAR}


def last_exit(pod: Json) -> Restart:
    """Return the latest exit of a container that no probe had stopped."""
    statuses = statuses_of(pod)
    ends = {name: last_end(statuses[name]) for name in exits_of(pod)}
    name = max(ends, key=lambda name: str(ends[name].get("finishedAt") or ""))
    code = ends[name].get("exitCode")
    is_signalled = code in (_KILLED, _TERMINATED, None) and ends[name].get("reason") != "OOMKilled"
    return Restart(name, "unknown" if is_signalled else "exit", code)


def with_event(pod: Json, events: Sequence[Json], reason: str) -> list[tuple[Json, Json]]:
    """Return each of the application's containers that has an Event with this reason, together with the Event."""
    return [
        (container, event)
        for container in containers_of(pod)
        for event in events
        if event.get("reason") == reason
        and container["name"] != SIDECAR
        and str(at(event, "involvedObject.fieldPath")).endswith(f"{{{container['name']}}}")
    ]


def termination_of(pod: Json, events: Sequence[Json], deleted: float, grace: int) -> Termination:
    """Return how a deleted pod ended, from its final state."""
    failures = with_event(pod, events, "FailedPreStopHook")
    hook = next((HookFailure(each["name"], _time_of(event), only_sleeps(each)) for each, event in failures), None)
    stops = (_time_of(event) for _, event in with_event(pod, events, "Killing"))
    began = min((time for time in stops if deleted <= time <= deleted + grace), default=0.0)
    statuses = statuses_of(pod)
    ends = {each["name"]: at(statuses.get(each["name"], {}), "state.terminated") or {} for each in long_running(pod)}
    # The kubelet makes up an exit code, with another reason, for a container that it has lost track of.
    if not all(end.get("finishedAt") and end.get("reason") != "ContainerStatusUnknown" for end in ends.values()):
        return Termination(grace, failed_hook=hook, began=began)
    killed = [
        name
        for name, end in ends.items()
        if (end.get("exitCode"), end.get("reason")) == (_KILLED, "Error")
        and unix_time(end["finishedAt"]) + 1 >= deleted + grace
    ]
    # Native sidecars are signalled after the other containers, so they had no chance if one of those was killed.
    main = [each["name"] for each in items_at(pod, "spec.containers") if each["name"] in killed]
    codes = sorted({int(end["exitCode"]) for end in ends.values()} - {0, _TERMINATED})
    ended = max(unix_time(end["finishedAt"]) for end in ends.values())
    return Termination(grace, ended, tuple(main or killed), codes[0] if codes else 0, hook, began)


def unix_time(timestamp: str) -> float:
    """Parse a Kubernetes timestamp."""
    return datetime.fromisoformat(timestamp).timestamp()


def last_end(status: Json) -> Json:
    """Return the state in which a container last terminated; empty if it has not."""
    end: Json = at(status, "state.terminated") or at(status, "lastState.terminated") or {}
    return end


def _time_of(event: Json) -> float:
    """Return when an Event happened, or else the latest time at which it can have.

    Its timestamp is truncated to seconds, but the kubelet ends its name with the nanoseconds, in hexadecimal.
    """
    second = unix_time(event["firstTimestamp"]) if event.get("firstTimestamp") else float("inf")
    with suppress(ValueError, OverflowError):
        exact = int(str(at(event, "metadata.name")).rpartition(".")[2], 16) / 10**9
        if 0 <= exact - second <= 1:
            return exact
    return second + 1
