"""Find a workload's current pod template, and refuse to test the workload if running an extra replica is unsafe."""

import math
import re
from collections.abc import Iterator, Sequence

from simian_army.core.model.entities import Json, Target
from simian_army.core.model.kubernetes.label_selectors import Labels, selector_to_query
from simian_army.core.plugins.ports.kubernetes import KubernetesResiliencePort
from simian_army.core.util.errors import Refused
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_settings import used_config_maps
from simian_army.platforms.kubernetes.objects.pod_states import containers_of
from simian_army.platforms.kubernetes.services.declared_dependencies import listed_words
from simian_army.platforms.kubernetes.services.references import MAX_CONFIG_MAPS, References, find_references

HASH = "pod-template-hash"
"""How the key of the label ends that tells the revisions of a Deployment or Rollout apart."""

NEEDS_LINUX = "the workload runs on Windows, and the test pod's sidecar needs Linux"

_OS_LABELS = ("kubernetes.io/os", "beta.kubernetes.io/os")
_ONLY_WINDOWS = (("In", ["windows"]), ("NotIn", ["linux"]))
_SHARED_ACCESS = frozenset({"ReadWriteMany", "ReadOnlyMany"})
_DISKS = frozenset(
    {"awsElasticBlockStore", "azureDisk", "cinder", "fc", "gcePersistentDisk", "iscsi", "rbd", "vsphereVolume"}
)
_NO_SURGE = (0, "0", "0%")
_UNSUITABLE = {
    "statefulset": "each StatefulSet pod has its own identity and storage, so it is unsafe to add a test pod",
    "daemonset": "a DaemonSet is meant to run only one pod per node, so it is unsafe to add a test pod",
}


class Workload(Value):
    """The current state of the workload under test.

    - ``obj``: the target Deployment or Rollout. ``source``: the object that defines the pod template, to which
      suggested patches apply. The two differ if a Rollout uses ``workloadRef``.
    - ``running``: the object whose replicas serve the traffic, which is Flagger's primary Deployment or else ``obj``.
    - ``current``: the ReplicaSet of those replicas.
    - ``replica_sets``: all ReplicaSets in the namespace. A test pod must not match their selectors, or one of them
      could adopt it.
    """

    obj: Json
    source: Json
    running: Json
    current: Json
    replica_sets: Sequence[Json]

    @property
    def template(self) -> Json:
        """The pod template of the current ReplicaSet."""
        template: Json = at(self.current, "spec.template")
        return template

    @property
    def labels(self) -> Labels:
        """The labels of the real replicas."""
        return at(self.template, "metadata.labels") or {}

    @property
    def query(self) -> str:
        """The label query that matches the replicas of every revision."""
        return selector_to_query(owner_selector(self.current))

    @property
    def surge(self) -> int:
        """How many extra replicas the next rollout creates."""
        replicas = _replicas(self.running)
        strategy = at(self.running, "spec.strategy") or {}
        keeps_stable = at(strategy, "canary.trafficRouting") and not at(strategy, "canary.dynamicStableScale")
        if "blueGreen" in strategy or keeps_stable:
            return replicas
        surge = str(at(strategy, "rollingUpdate.maxSurge") or at(strategy, "canary.maxSurge") or "25%")
        if not (found := re.fullmatch(r"([0-9]{1,10})(%?)", surge)):  # the API server does not validate a Rollout's
            return replicas
        return math.ceil(replicas * int(found[1]) / 100) if found[2] else min(int(found[1]), replicas)

    @property
    def namespace(self) -> str:
        """The workload's namespace."""
        return str(at(self.obj, "metadata.namespace"))

    def listed(self, annotation: str) -> list[str]:
        """Return the words in an annotation of the workload, or else of its pod template. They are not validated."""
        return listed_words(annotation, *(at(each, "metadata.annotations") or {} for each in (self.obj, self.template)))


def read_workload(port: KubernetesResiliencePort, target: Target) -> Workload:
    """Read the Deployment or Rollout to test, and check that it can be tested.

    Raises:
        Refused: a test pod would be unsafe, or the workload cannot be tested now, for example during a rollout.
    """
    if target.kind in _UNSUITABLE:
        raise Refused(_UNSUITABLE[target.kind])
    if (obj := port.get(target)) is None:
        raise Refused(f"{target} is gone")
    source = running = obj
    if _is_flagger_primary(obj):
        raise Refused(f"Flagger manages this Deployment; test {target.name.removesuffix('-primary')} instead")
    if reference := at(obj, "spec.workloadRef.name"):
        source = port.find_by_name("deployment", target.scope, str(reference)) or obj
    primary = port.find_by_name("deployment", target.scope, f"{target.name}-primary")
    if primary and _is_flagger_primary(primary):
        if _replicas(obj):
            raise Refused("Flagger is analysing a new revision; run the test when the canary has finished")
        running = primary
    replica_sets = port.list_namespace("replicaset", target.scope)
    workload = Workload(obj, source, running, _current_replica_set(running, replica_sets), replica_sets)
    for reason in (*_strategy_problems(running), *_pod_problems(port, target.scope, workload.template)):
        raise Refused(reason)
    return workload


def owner_selector(replica_set: Json) -> Json:
    """Return the selector of a ReplicaSet's Deployment or Rollout, which is its own without the revision's hash."""
    selector = at(replica_set, "spec.selector") or {}
    labels = selector.get("matchLabels") or {}
    return {**selector, "matchLabels": {key: value for key, value in labels.items() if not key.endswith(HASH)}}


def runs_on_windows(pod: Json) -> bool:
    """Return whether a pod or pod template can run only on Windows nodes."""

    def needs_windows(term: Json) -> bool:
        return any(
            each.get("key") in _OS_LABELS and (each.get("operator"), each.get("values")) in _ONLY_WINDOWS
            for each in items_at(term, "matchExpressions")
        )

    terms = items_at(pod, "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms")
    named = [at(pod, "spec.os.name"), *map((at(pod, "spec.nodeSelector") or {}).get, _OS_LABELS)]
    return "windows" in named or (bool(terms) and all(map(needs_windows, terms)))


def read_references(port: KubernetesResiliencePort, workload: Workload) -> References:
    """Search the pod template, and the keys that it uses of each ConfigMap.

    Raises:
        PlatformError: a request failed for another reason than a missing permission.
    """
    config_maps = port.config_maps(workload.namespace, used_config_maps(workload.template)[:MAX_CONFIG_MAPS])
    return find_references(workload.template, workload.namespace, config_maps)


def _is_flagger_primary(obj: Json) -> bool:
    owners = items_at(obj, "metadata.ownerReferences")
    return any(owner.get("kind") == "Canary" and "flagger.app/" in str(owner.get("apiVersion")) for owner in owners)


def _replicas(obj: Json) -> int:
    replicas = at(obj, "spec.replicas")
    return 1 if replicas is None else int(replicas)


def _current_replica_set(running: Json, replica_sets: Sequence[Json]) -> Json:
    if not _replicas(running):
        raise Refused("the workload is scaled to zero replicas, so no revision is running; scale it up first")
    uid = at(running, "metadata.uid")
    active = [
        each
        for each in replica_sets
        if _replicas(each) and any(owner.get("uid") == uid for owner in items_at(each, "metadata.ownerReferences"))
    ]
    # An Argo Rollout reports its observed generation as a string.
    is_observed = str(at(running, "status.observedGeneration")) == str(at(running, "metadata.generation"))
    if len(active) != 1 or not is_observed or not at(running, "status.updatedReplicas"):
        raise Refused("a rollout is in progress; run the test after the rollout finishes")
    return active[0]


def _strategy_problems(running: Json) -> Iterator[str]:
    if at(running, "spec.strategy.type") == "Recreate":
        yield "the workload uses the Recreate strategy, so running an extra pod may be unsafe"
    if any(at(running, f"spec.strategy.{kind}.maxSurge") in _NO_SURGE for kind in ("rollingUpdate", "canary")):
        yield "the workload's maxSurge is 0, so running an extra pod may be unsafe"


def _pod_problems(port: KubernetesResiliencePort, namespace: str, template: Json) -> Iterator[str]:
    containers = containers_of(template)
    if runs_on_windows(template):
        yield NEEDS_LINUX
    if at(template, "spec.hostNetwork"):
        yield "the workload uses the host network, so a test pod cannot be isolated"
    if any(each.get("hostPort") for container in containers for each in items_at(container, "ports")):
        yield "the workload uses a host port, so a test pod would receive real traffic"
    mounts = [mount for container in containers for mount in items_at(container, "volumeMounts")]
    written = {mount.get("name") for mount in mounts if not mount.get("readOnly")}
    for volume in items_at(template, "spec.volumes"):
        is_exclusive = not _DISKS.isdisjoint(volume) or ("hostPath" in volume and volume.get("name") in written)
        if name := at(volume, "persistentVolumeClaim.claimName"):
            claim = port.find_by_name("persistentvolumeclaim", namespace, str(name)) or {}
            is_exclusive = _SHARED_ACCESS.isdisjoint(at(claim, "spec.accessModes") or ())
        if is_exclusive:
            yield f"volume {volume.get('name')} is intended for a single writer, so a test pod cannot share it"
