"""Read a pod's containers, its readiness, and why its containers have exited or are waiting."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from itertools import islice
from typing import Any, TypedDict

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.containers import native_sidecars
from simian_army.core.model.kubernetes.pod_problems import CONFIG_ERROR, IMAGE_ERRORS, ContainerProblem, Termination
from simian_army.core.model.kubernetes.pods import ContainerState, PodState
from simian_army.core.model.targets import FINISHED
from simian_army.core.util.conversion import Decoder, create_decoder
from simian_army.core.util.text import MAX_NAME, SHOWN, limited, one_line
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.objects.facts import at, items_at, ready

MAX_MESSAGE = 400
"""The most characters that are stored of a message from Kubernetes."""

MAX_NAMES = 5
"""How many of a pod's finalizers, and of its readiness gates, are stored."""

# The scheduler gives its reasons only as text, and reading volumes would need another cluster-wide permission. If a
# later version rewords them, a bound pod counts like any other that is unschedulable, which never causes a pass.
_VOLUME_REASONS = ("volume node affinity", "PersistentVolume's node affinity", "available volume zone", "VolumeBinding")
_ANTI_AFFINITY = "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution"


class _Metadata(TypedDict, total=False):
    uid: Any
    resourceVersion: Any
    creationTimestamp: Any
    deletionTimestamp: Any
    deletionGracePeriodSeconds: Any
    finalizers: Any
    generation: Any


class _Container(TypedDict, total=False):
    name: Any
    image: Any
    resources: Any
    resizePolicy: Any
    livenessProbe: Any
    restartPolicy: Any


class _Spec(TypedDict, total=False):
    restartPolicy: Any
    containers: list[_Container] | None
    initContainers: list[_Container] | None
    nodeName: Any
    affinity: Any
    topologySpreadConstraints: Any
    readinessGates: Any


class _ContainerStatus(TypedDict, total=False):
    name: Any
    image: Any
    ready: Any
    started: Any
    resources: Any
    restartCount: Any
    state: Any
    lastState: Any


class _Status(TypedDict, total=False):
    phase: Any
    reason: Any
    conditions: Any
    containerStatuses: list[_ContainerStatus] | None
    initContainerStatuses: list[_ContainerStatus] | None


class PodFields(TypedDict, total=False):
    """The fields of a Pod that this module reads."""

    metadata: _Metadata
    spec: _Spec | None
    status: _Status | None


STATE_FIELDS: Decoder[Any] = create_decoder(PodFields)
"""Decodes only a pod's resourceVersion and the fields that ``pod_state`` reads, which are a small part of the pod."""


def containers_of(pod: Json) -> list[dict[str, Any]]:
    """Return a pod's containers, including its init containers, some of which run as sidecars."""
    return [*items_at(pod, "spec.containers"), *items_at(pod, "spec.initContainers")]


def waiting_reason(pod: Json) -> str:
    """Return why a pod is not running, as reported by the scheduler and kubelet, in at most 200 characters."""
    containers = [*items_at(pod, "status.initContainerStatuses"), *items_at(pod, "status.containerStatuses")]
    waiting = [at(container, "state.waiting") or {} for container in containers]
    unscheduled = [
        condition
        for condition in items_at(pod, "status.conditions")
        if condition.get("type") == "PodScheduled" and condition.get("status") == "False"
    ]
    statuses = [pod.get("status") or {}, *unscheduled, *waiting]
    return " ".join(str(status[key]) for status in statuses for key in ("reason", "message") if status.get(key))[:200]


def pod_state(target: Target, pod: Json) -> PodState:
    """Extract the readiness and container states from a Pod object."""
    conditions = {condition.get("type"): condition for condition in items_at(pod, "status.conditions")}
    sidecars = {each.get("name") for each in native_sidecars(pod)}
    ready_changed = parse_time(at(conditions.get("Ready", {}), "lastTransitionTime"))
    is_evicted_by_kubelet = at(pod, "status.reason") == "Evicted"
    scheduled = conditions.get("PodScheduled", {})
    unschedulable = ""
    if scheduled.get("status") == "False" and scheduled.get("reason") == "Unschedulable":
        unschedulable = str(scheduled.get("message") or "no reason given")
    is_disrupted = conditions.get("DisruptionTarget", {}).get("status") == "True"
    gates = [gate.get("conditionType") for gate in items_at(pod, "spec.readinessGates")]
    containers = containers_of(pod)
    return PodState(
        target,
        is_ready=ready(pod),
        ready_changed=ready_changed,
        is_leaving=is_leaving(pod),
        left=_left(pod, ready_changed) if is_leaving(pod) else None,
        has_ended=at(pod, "status.phase") in FINISHED,
        is_batch=_is_batch(pod),
        is_edited=_is_edited(pod),
        containers=container_states(pod),
        node=str(at(pod, "spec.nodeName") or ""),
        is_evicted=is_disrupted or is_evicted_by_kubelet,
        is_evicted_by_kubelet=is_evicted_by_kubelet,
        unschedulable=unschedulable and one_line(unschedulable, 300),
        is_pinned=bool(unschedulable) and _is_pinned(pod, unschedulable),
        unready=tuple(_unready_containers(pod, sidecars)),
        unmet_gates=_names(gate for gate in gates if conditions.get(gate, {}).get("status") != "True"),
        finalizers=_names(at(pod, "metadata.finalizers") or ()),
        images=tuple(str(container.get("image")) for container in containers),
        liveness_probed=tuple(str(container.get("name")) for container in containers if container.get("livenessProbe")),
    )


def is_leaving(pod: Json) -> bool:
    """Return True if a pod is being deleted, has completed, or was stopped by its node."""
    phase = at(pod, "status.phase")
    if at(pod, "metadata.deletionTimestamp") or phase == "Succeeded":
        return True
    reasons = [each.get("reason") for each in items_at(pod, "status.conditions") if each.get("type") == "Ready"]
    # The kubelet may report the containers that it stopped before the final phase. Only this reason reveals that.
    is_ending = "PodFailed" in reasons or "PodCompleted" in reasons
    # A pod that restarts its containers ends only if its node stops it: under pressure, or when it shuts down.
    return (phase in FINISHED or is_ending) and not _is_batch(pod)


def container_states(pod: Json) -> dict[str, ContainerState]:
    """Return the state of each container by name, including native sidecars and failing init containers."""
    sidecars = {each.get("name") for each in native_sidecars(pod)}
    statuses = items_at(pod, "status.containerStatuses")
    for status in items_at(pod, "status.initContainerStatuses"):
        ended = _container(status).last
        if status.get("name") in sidecars or (ended and ended.exit_code):  # other init containers are meant to exit
            statuses.append(status)

    specs = {spec.get("name"): spec for spec in containers_of(pod)}
    # A resize that the node has no room for restarts nothing.
    is_deferred = any(each.get("type") == "PodResizePending" for each in items_at(pod, "status.conditions"))
    states = dict[str, ContainerState]()
    for status in statuses:
        spec = specs.get(status.get("name"), {})
        running_size = _restarting_resources(spec, status if status.get("resources") else spec)
        size = running_size if is_deferred else _restarting_resources(spec, spec)
        # The status may name the same image differently, so a difference is only a hint.
        differs = size != running_size or not str(status.get("image")).endswith(str(spec.get("image")))
        states[str(status.get("name"))] = replace(
            _container(status),
            is_ready=bool(status.get("ready")),
            revision=str((spec.get("image"), size)),
            may_be_outdated=differs and _is_edited(pod),
        )
    return states


def short_message(text: str) -> str:
    """Return an untrusted message on one line. A long one loses its middle, because the error is often at the end."""
    line = one_line(text, len(text) + 1)
    half = MAX_MESSAGE // 2
    return line if len(line) <= MAX_MESSAGE else f"{line[: half - 1]}…{line[-half:]}"


def _names(names: Iterable[object]) -> tuple[str, ...]:
    return tuple(one_line(str(name), MAX_NAME) for name in islice(names, MAX_NAMES))


def _is_batch(pod: Json) -> bool:
    return at(pod, "spec.restartPolicy") in ("Never", "OnFailure")


def _left(pod: Json, ready_changed: datetime | None) -> datetime | None:
    """Return when a pod began to leave. A deletionTimestamp is the end of the grace period."""
    if deadline := parse_time(at(pod, "metadata.deletionTimestamp")):
        with suppress(TypeError, OverflowError):
            return deadline - timedelta(seconds=at(pod, "metadata.deletionGracePeriodSeconds"))
        return deadline
    # A pod that its node refused to admit has no conditions.
    return ready_changed or parse_time(at(pod, "metadata.creationTimestamp"))


def _is_edited(pod: Json) -> bool:
    return at(pod, "metadata.generation") not in (None, 0, 1)


def _restarting_resources(spec: Json, holder: Json) -> list[object]:
    """Return the amounts in a container's spec or status (``holder``) that its ``spec`` cannot resize in place."""
    policies = items_at(spec, "resizePolicy")
    names = [policy.get("resourceName") for policy in policies if policy.get("restartPolicy") == "RestartContainer"]
    return [at(holder, f"resources.{bound}.{name}") for name in names for bound in ("requests", "limits")]


def _unready_containers(pod: Json, sidecars: set[Any]) -> Iterator[ContainerProblem]:
    init_containers = items_at(pod, "status.initContainerStatuses")
    for status in (*init_containers, *items_at(pod, "status.containerStatuses")):
        if status.get("ready"):
            continue
        waiting = one_line(str(at(status, "state.waiting.reason") or ""), SHOWN)
        # Other messages, such as that of a RunContainerError, can quote the container's command or environment.
        message = at(status, "state.waiting.message") if waiting in (*IMAGE_ERRORS, CONFIG_ERROR) else ""
        problem = ContainerProblem(
            str(status.get("name")),
            short_message(str(status.get("image") or "")),
            waiting,
            short_message(message or ""),
        )
        can_have_probes = status not in init_containers or status.get("name") in sidecars
        if at(status, "state.running") is None:
            yield problem
        elif can_have_probes:
            yield replace(problem, awaited_probe="startup" if status.get("started") is False else "readiness")
        else:
            yield replace(problem, is_initializing=True)


def _is_pinned(pod: Json, message: str) -> bool:
    """Return True if the scheduler rejects a node only for the pod's volume, or for its required spread over zones.

    The scheduler reports the first filter that rejects each node, and checks taints and resources before these.
    """
    if any(reason in message for reason in _VOLUME_REASONS):
        return True
    terms = list[Json]()
    if "topology spread constraints" in message:
        spreads = items_at(pod, "spec.topologySpreadConstraints")
        terms += [spread for spread in spreads if spread.get("whenUnsatisfiable") == "DoNotSchedule"]
    if "anti-affinity" in message:
        terms += items_at(pod, _ANTI_AFFINITY)
    return any(str(term.get("topologyKey")).endswith("/zone") for term in terms)


def _container(status: Json) -> ContainerState:
    current = at(status, "state.terminated")
    restarts = status.get("restartCount") or 0
    last = current or at(status, "lastState.terminated")
    running = at(status, "state.running")
    started = parse_time(running.get("startedAt")) if running else None
    if not last:
        return ContainerState(restarts, starts=restarts + (running is not None), started=started)
    # restartCount only grows once the container is created again, which a back-off delays by up to five minutes
    is_created = at(status, "state.waiting") == {}  # the next run is already counted, and about to start
    is_stopped = running is None and not is_created
    reason = limited(str(last.get("reason") or ""), MAX_NAME)
    ended = Termination(
        last.get("exitCode") or 0, reason, parse_time(last.get("startedAt")), parse_time(last.get("finishedAt"))
    )
    if is_stopped:
        started = ended.started
    return ContainerState(restarts + is_stopped, ended, is_stopped, starts=restarts + (not is_created), started=started)


def parse_time(text: object) -> datetime | None:
    """Return a Kubernetes timestamp in UTC, or None if it is missing or invalid."""
    with suppress(ValueError, OverflowError):
        return datetime.fromisoformat(str(text)).astimezone(UTC)
    return None
