"""Extract ``Target.facts`` from Kubernetes objects.

These are the properties that guards, monkeys and selectors use, such as a pod's ``phase`` and ``node``.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.capacity import DEMAND, PREEMPTS, RECREATES, PodDemand, can_preempt
from simian_army.core.model.kubernetes.containers import long_running_containers
from simian_army.core.model.kubernetes.data_loss import DATA_STORE, ERASED_VOLUMES, data_store_of, has_unclaimed_data
from simian_army.core.model.kubernetes.fields import at as at  # noqa: PLC0414 - re-exported
from simian_army.core.model.kubernetes.fields import items_at as items_at  # noqa: PLC0414
from simian_army.core.model.kubernetes.label_selectors import selector_to_query
from simian_army.core.model.kubernetes.pods import ALL_KEYS
from simian_army.core.model.kubernetes.workload_facts import OBJECT
from simian_army.core.util.text import limited_texts, whole_number

ANNOTATIONS = "metadata.annotations"

MIRROR = "kubernetes.io/config.mirror"
"""The annotation that identifies a static pod, which can be changed only through the manifest file on its node."""

WANTED = {
    "Deployment": "spec.replicas",
    "ReplicaSet": "spec.replicas",
    "StatefulSet": "spec.replicas",
    "DaemonSet": "status.desiredNumberScheduled",
}
"""The field that holds a workload's desired pod count, by kind."""

TEMPLATES = {"cronjob": "spec.jobTemplate.spec.template"}
"""The path of the pod template, for kinds that do not have it at ``spec.template``."""


def facts_of(kind: str, obj: Json) -> dict[str, Any]:
    """Build ``Target.facts`` from a complete Kubernetes object (not just its metadata).

    The result always includes ``resourceVersion``. The other keys depend on the kind:

    - pod: ``phase``, ``node``, ``ready``, ``terminating``, ``mirror`` and, if it is true, ``PREEMPTS``.
    - node: ``unschedulable``, ``ready``.
    - other kinds: ``generation`` and, if the spec defines them, ``replicas``, ``selects`` (a label query for its pods)
      and ``at_once`` (how many pods a rollout removes before their replacements are ready), and
      ``RECREATES`` if it is true.
    - a StatefulSet, a well-known data store and their pods: ``ERASED_VOLUMES``, if there are any.
    """
    facts: dict[str, Any] = {"resourceVersion": str(at(obj, "metadata.resourceVersion") or "")}
    if kind == "pod":
        facts |= {
            "phase": str(at(obj, "status.phase") or "Unknown"),
            "node": str(at(obj, "spec.nodeName") or ""),
            "ready": ready(obj),
            "terminating": bool(at(obj, "metadata.deletionTimestamp")),
            "mirror": MIRROR in (at(obj, "metadata.annotations") or {}),
        }
        if can_preempt(obj):
            facts[PREEMPTS] = True
    elif kind == "node":
        facts |= {"unschedulable": at(obj, "spec.unschedulable") is True, "ready": ready(obj)}
    else:
        facts |= {"generation": at(obj, "metadata.generation") or 0, **_workload_facts(kind, obj)}
    if erased := _erased_volumes(kind, obj):
        facts[ERASED_VOLUMES] = erased
    return facts


def select_facts(kind: str, obj: Json, names: Collection[str]) -> dict[str, Any]:
    """Return the requested ``Target.facts`` entries for an object.

    Each name is a key from ``facts_of``, or a field path such as ``spec.nodeName``. Unset fields are None. Entries that
    depend on other objects, such as disruption budgets, are added later by this package's workload_facts.py.
    """
    known = {**facts_of(kind, obj), OBJECT: obj}
    if ANNOTATIONS in names and isinstance(annotations := at(obj, ANNOTATIONS), dict):
        known[ANNOTATIONS] = limited_texts({str(key): str(text) for key, text in annotations.items()})
    if DEMAND in names:
        known[DEMAND] = PodDemand.of(obj)
    if DATA_STORE in names:
        known[DATA_STORE] = data_store_of(pod_template(kind, obj) or {})
    if "images" in names:
        known["images"] = images_of(kind, obj)
    return {name: known[name] if name in known else at(obj, name) for name in names}


def pod_template(kind: str, obj: Json) -> Json | None:
    """Return a workload's pod template, or a pod itself; None for any other object."""
    pod = obj if kind == "pod" else at(obj, TEMPLATES.get(kind, "spec.template"))
    return pod if isinstance(pod, Mapping) else None


def pod_labels(kind: str, obj: Json) -> Mapping[str, str] | None:
    """Return the labels of a pod, or of the pods that a workload creates; None if it creates none."""
    pod = pod_template(kind, obj)
    if pod is None:
        return None
    labels = at(pod, "metadata.labels")
    return labels if isinstance(labels, Mapping) else {}


def images_of(kind: str, obj: Json) -> dict[str, str]:
    """Return the container images of a pod or of a workload's pod template, keyed by container name.

    A pod's image includes its digest if the node reports one, because a tag may later point to another image.
    """
    pod = pod_template(kind, obj) or {}
    running = {str(state.get("name")): str(state.get("imageID")) for state in items_at(pod, "status.containerStatuses")}
    images = {}
    for container in items_at(pod, "spec.containers"):
        name, image = (str(container.get(key) or "") for key in ("name", "image"))
        _, separator, digest = running.get(name, "").partition("@")  # an image that was loaded on the node has none
        images[name] = image if "@" in image or not separator else f"{image}@{digest}"
    return images


def ready(obj: Json) -> bool:
    """Return whether the Ready condition is true."""
    conditions = at(obj, "status.conditions")
    if not isinstance(conditions, list):
        return False
    states = [c.get("status") for c in conditions if isinstance(c, dict) and c.get("type") == "Ready"]
    return states == ["True"]


def _erased_volumes(kind: str, obj: Json) -> list[str]:
    """Return the names of the emptyDir volumes of a workload or pod that keeps its data on no volume claim."""
    volumes = items_at(pod_template(kind, obj) or {}, "spec.volumes")
    names = [str(volume.get("name")) for volume in volumes if "emptyDir" in volume]
    return names if names and has_unclaimed_data(kind, obj) else []


def has_unknown_strategy(statefulset: Json) -> bool:
    """Return True if a StatefulSet's update strategy may stop all of its pods, as Kubernetes 1.37's `Recreate` does."""
    return at(statefulset, "spec.updateStrategy.type") not in (None, "RollingUpdate", "OnDelete")


def _workload_facts(kind: str, obj: Json) -> dict[str, Any]:
    replicas = at(obj, "spec.replicas")
    selector = at(obj, "spec.selector")
    facts: dict[str, Any] = {"replicas": replicas} if isinstance(replicas, int) else {}
    if isinstance(selector, dict) and selector:
        with suppress(ValueError):  # without the fact, faults and guards that need it refuse
            facts["selects"] = selector_to_query({"matchLabels": selector} if kind == "service" else selector)
    pods = at(obj, "status.desiredNumberScheduled") if kind == "daemonset" else replicas
    if kind in _REMOVED_AT_ONCE and isinstance(pods, int):
        facts["at_once"] = _REMOVED_AT_ONCE[kind](obj, pods)
    if at(obj, "spec.strategy.type") == "Recreate":
        facts[RECREATES] = True
    return facts


def _deployment(obj: Json, pods: int) -> int:
    if at(obj, "spec.strategy.type") == "Recreate":
        return pods
    unavailable = _count(at(obj, "spec.strategy.rollingUpdate.maxUnavailable"), pods, 25 * pods // 100)
    surge = _count(at(obj, "spec.strategy.rollingUpdate.maxSurge"), pods, 1, round_up=True)
    return unavailable if unavailable or surge else 1  # as its controller does, so that the rollout can start


def _statefulset(obj: Json, pods: int) -> int:
    if has_unknown_strategy(obj):
        return pods
    return max(1, _count(at(obj, "spec.updateStrategy.rollingUpdate.maxUnavailable"), pods, 1))


def _daemonset(obj: Json, pods: int) -> int:
    return _count(at(obj, "spec.updateStrategy.rollingUpdate.maxUnavailable"), pods, 1, round_up=True)


def _count(setting: object, pods: int, default: int, *, round_up: bool = False) -> int:
    """Convert an integer or percentage to a number of pods, rounding as the workload's controller does."""
    if isinstance(setting, int):
        return min(setting, pods)
    percent = whole_number(setting.removesuffix("%")) if isinstance(setting, str) else None
    if percent is None:
        return default
    hundredths = pods * percent
    return -(-hundredths // 100) if round_up else hundredths // 100


_REMOVED_AT_ONCE = {"deployment": _deployment, "statefulset": _statefulset, "daemonset": _daemonset}


USES = "uses"
"""A custom selector field that matches pods which use ``configmap/NAME`` or ``secret/NAME``."""

_VOLUME_FIELDS = {"configmap": ("configMap", "name"), "secret": ("secret", "secretName")}
_PROJECTED_FIELDS = {"configmap": "configMap", "secret": "secret"}
_VARIABLE_FIELDS = {"configmap": ("configMapRef", "configMapKeyRef"), "secret": ("secretRef", "secretKeyRef")}
_STORAGE_FIELDS = ("nodePublishSecretRef", "secretRef")


def uses(pod: Json, what: str) -> bool:
    """Return whether a pod refers to a ConfigMap or Secret, as in ``uses(pod, "secret/token")``."""
    kind, _, name = what.partition("/")
    return (
        name in _mounted(pod, kind)
        or name in _variables(pod, kind)
        or (kind == "secret" and name in _other_secrets(pod))
    )


def mounted_keys(pod: Json, what: str) -> list[str]:
    """Return the keys of a ConfigMap or Secret whose changes reach a running pod. A ``subPath`` never changes."""
    kind, _, name = what.partition("/")
    mounts = list[Json]()
    for container in long_running_containers(pod):
        mounts += items_at(container, "volumeMounts")
    updated = {mount.get("name") for mount in mounts if not (mount.get("subPath") or mount.get("subPathExpr"))}

    keys = list[str]()
    for volume in items_at(pod, "spec.volumes"):
        for source_name, source in _volume_sources(volume, kind):
            if source_name == name and volume.get("name") in updated:
                keys += [str(item.get("key")) for item in items_at(source, "items")] or [ALL_KEYS]
    return keys


def _mounted(pod: Json, kind: str) -> Iterator[Any]:
    for volume in items_at(pod, "spec.volumes"):
        yield from (name for name, _ in _volume_sources(volume, kind))


def _volume_sources(volume: Json, kind: str) -> Iterator[tuple[Any, Json]]:
    """Yield the name and the settings of each ConfigMap or Secret in a volume."""
    field, key = _VOLUME_FIELDS[kind]
    yield at(volume, f"{field}.{key}"), at(volume, field)
    for source in items_at(volume, "projected.sources"):
        yield at(source, f"{_PROJECTED_FIELDS[kind]}.name"), at(source, _PROJECTED_FIELDS[kind])


def _variables(pod: Json, kind: str) -> Iterator[Any]:
    whole, single = _VARIABLE_FIELDS[kind]
    for part in ("containers", "initContainers", "ephemeralContainers"):
        for container in items_at(pod, f"spec.{part}"):
            yield from (at(source, f"{whole}.name") for source in items_at(container, "envFrom"))
            yield from (at(variable, f"valueFrom.{single}.name") for variable in items_at(container, "env"))


def _other_secrets(pod: Json) -> Iterator[Any]:
    """Yield the Secrets that are used to pull images or to access storage."""
    yield from (at(reference, "name") for reference in items_at(pod, "spec.imagePullSecrets"))
    for volume in items_at(pod, "spec.volumes"):
        for source in volume.values():
            if isinstance(source, dict):
                yield from (at(source, f"{field}.name") for field in _STORAGE_FIELDS)
