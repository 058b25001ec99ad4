"""Read the current revision and images of each Deployment, StatefulSet, DaemonSet and Argo Rollout."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import islice
from typing import Any

from msgspec import Struct, field

from simian_army.agent.progress import Progress, argo_progress, progress_of
from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.tested_workloads import IMAGES
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.core.util.log import warn
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, find_kind
from simian_army.platforms.kubernetes.objects.facts import ANNOTATIONS, at, images_of
from simian_army.platforms.kubernetes.platform import Kubernetes

DEPLOYMENT = "deployment"
STATEFULSET = "statefulset"
DAEMONSET = "daemonset"
ARGO = "rollout"

ALWAYS = (DEPLOYMENT, STATEFULSET)
"""The workload kinds whose revisions are always read. A failure to list one of these kinds is an error."""

OPTIONAL = (DAEMONSET, ARGO)
"""The workload kinds whose rollouts are watched on a best-effort basis: they are skipped if they cannot be listed."""

NUMBERS = {DEPLOYMENT: "deployment.kubernetes.io/revision", ARGO: "rollout.argoproj.io/revision"}
"""Maps each workload kind that uses ReplicaSets to the annotation that holds its revision number."""

ARGO_HASH = "rollouts-pod-template-hash"
"""The label that holds the pod template hash, which an Argo Rollout's status uses to refer to its ReplicaSets."""

ABORTED = "aborted"

MOST_IMAGES = 20

_OF_TEMPLATE = "spec.template.metadata.annotations"
_SPEC = ("replicas", "strategy", "updateStrategy", "paused", "workloadRef")
_FACTS = (ANNOTATIONS, _OF_TEMPLATE, IMAGES, "metadata.generation", "status", *(f"spec.{key}" for key in _SPEC))

# Tenants write all of these, and pipelines receive them, so malformed values are dropped.
_COMMIT = re.compile(r"(?:\S{1,200}@sha1:)?([0-9a-f]{7,40})")  # Flux writes main@sha1:COMMIT
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.:/@-]{0,511}")

type Kept = Mapping[str, dict[str, Any]]
"""The ReplicaSets or ControllerRevisions of one workload, by revision."""


class Release(Value):
    """Identifies the images and commit of one revision of a workload.

    - ``revision``: the revision number, or for a StatefulSet the name of its ControllerRevision.
    - ``images``: the image of each container.
    - ``commit``: the commit named in the annotations, or empty.
    - ``pod_hash``: the hash that identifies the revision in an Argo Rollout's status.
    """

    revision: str
    images: Mapping[str, str]
    commit: str = ""
    pod_hash: str = ""


class Revision(Value):
    """A snapshot of a workload's newest revision: the software that it runs (``release``) and its rollout state.

    - ``rolls_out``: True if some of the workload's pods do not run this revision yet, or the rollout has failed.
    - ``rests``: True if all pods run this revision and are available. While a pod is being replaced outside a rollout,
      both ``rests`` and ``rolls_out`` are False.
    - ``is_ahead``: True if the pod template may have changes that are not in this revision yet. This can happen while
      the workload is paused, while its old pods are stopping, or before its controller has seen the latest spec.

    These fields apply only to an Argo Rollout:

    - ``stable``: the previous release, until the new one is promoted.
    - ``step``: an opaque identifier for the current rollout step, or ``ABORTED`` if the rollout was aborted.
    - ``template_from``: the Deployment that its ``workloadRef`` names, as ``NAMESPACE/NAME``.
    """

    workload: Target
    release: Release
    rolls_out: bool = False
    rests: bool = False
    is_ahead: bool = False
    stable: Release | None = None
    step: str = ""
    template_from: str = ""
    progress: Progress = Progress()

    @property
    def number(self) -> str:
        """The workload's latest revision number or, for a StatefulSet, the name of its latest ControllerRevision."""
        return self.release.revision


class RevisionReader(Struct):
    """Lists a cluster's workloads and their revisions. All tasks that watch rollouts share one reader.

    - ``optional``: the kinds to read in addition to Deployments and StatefulSets (DaemonSets, Argo Rollouts or both).
    - ``left_out``: the last error for each kind that could not be read.
    - ``commit_annotations``: the annotations that may hold a release's commit.
    - ``_releases``: a cache of ReplicaSets and ControllerRevisions, by kind and UID. A workload's entries are refreshed
      only when its state changes.
    """

    cluster: Kubernetes
    optional: Sequence[str] = ()
    commit_annotations: Sequence[str] = ()
    left_out: dict[str, str] = field(default_factory=dict)
    _latest: tuple[float, Sequence[Revision]] = field(default=(float("-inf"), ()))
    _releases: dict[str, dict[str, tuple[object, Sequence[Release]]]] = field(default_factory=dict)

    def read(self) -> Sequence[Revision]:
        """Return the current revision of each workload in the configured namespaces.

        Workloads that do not have a revision yet are skipped.

        Raises:
            PlatformError: the Deployments or StatefulSets cannot be listed.
        """
        now = self.cluster.clock.monotonic()
        found = [revision for kind in ALWAYS for revision in self._read_kind(kind)]
        found += [revision for kind in self.optional for revision in self._read_optional(kind)]
        self._latest = now, found
        return found

    def read_again_after(self, seconds: float) -> Sequence[Revision]:
        """Return the last result of ``read``, or read again if that result is older than ``seconds``.

        Raises:
            PlatformError: the Deployments or StatefulSets cannot be listed.
        """
        read_at, revisions = self._latest
        return revisions if self.cluster.clock.monotonic() - read_at < seconds else self.read()

    def has_argo(self) -> bool:
        """Return True if the Argo Rollouts API is installed in the cluster.

        Raises:
            PlatformError: API discovery failed.
        """
        return self.cluster.finder.catalog.serves(ARGO_ROLLOUT)

    def _read_optional(self, kind: str) -> Sequence[Revision]:
        """Return the revisions of all DaemonSets or all Argo Rollouts, without failing if they cannot be listed.

        If access is forbidden, return an empty list. After any other API error, return the previous result, so that no
        rollout is missed.
        """
        try:
            found = self._read_kind(kind) if kind != ARGO or self.has_argo() else []
        except PlatformError as error:
            if kind not in self.left_out:
                warn("cannot watch rollouts", kind=find_kind(kind).name, why=str(error))
            self.left_out[kind] = str(error)
            earlier = [revision for revision in self._latest[1] if revision.workload.kind == kind]
            return [] if isinstance(error, Forbidden) else earlier
        self.left_out.pop(kind, None)
        return found

    def _read_kind(self, kind: str) -> list[Revision]:
        workloads = self.cluster.find(Selector(kind, facts=_FACTS))
        releases = self._kept_releases(kind, workloads) if kind in OPTIONAL else {}
        found = (self._revision(workload, releases.get(workload.id, ())) for workload in workloads)
        return [revision for revision in found if revision]

    def _kept_releases(self, kind: str, workloads: Sequence[Target]) -> Mapping[str, Sequence[Release]]:
        """Return each workload's revision history, keyed by the workload's UID.

        This is needed for the workload kinds that do not reliably report their current revision in ``status``.
        """
        listed: Callable[[str], Mapping[str, Kept]] = cache(partial(_kept_by_owner, self.cluster, kind))
        earlier = self._releases.get(kind, {})
        found = {}
        for workload in workloads:
            status = workload.facts["status"] or {}
            annotations = workload.facts[ANNOTATIONS] or {}
            is_argo = kind == ARGO
            state = (status.get("currentPodHash"), annotations.get(NUMBERS[ARGO])) if is_argo else _seen(status)
            known = earlier.get(workload.id)
            if known is None or known[0] != state:
                kept = listed(workload.scope).get(workload.id, {})
                known = state, [self._kept_release(number, obj) for number, obj in kept.items() if number.isdecimal()]
            found[workload.id] = known
        self._releases[kind] = found
        return {uid: releases for uid, (_, releases) in found.items()}

    def _revision(self, workload: Target, kept: Sequence[Release]) -> Revision | None:
        """Return the workload's revision, or None if the controller has not assigned one yet."""
        # Drop the facts, because the result stays in memory until the next listing.
        facts = workload.facts
        small = replace(workload, facts={})
        status = facts["status"] or {}
        if workload.kind == ARGO:
            return _argo_revision(small, status, facts["spec.workloadRef"] or {}, kept)
        number = {
            DEPLOYMENT: (facts[ANNOTATIONS] or {}).get(NUMBERS[DEPLOYMENT]),
            STATEFULSET: status.get("updateRevision"),
            DAEMONSET: max((release.revision for release in kept), key=int, default=None),
        }[workload.kind]
        if not (number and _NAME.fullmatch(number)):
            return None
        generation = facts["metadata.generation"]
        spec = {key: facts[f"spec.{key}"] for key in _SPEC}
        obj = {"metadata": {"generation": generation}, "spec": spec, "status": status}
        progress = progress_of(find_kind(workload.kind).name, obj)
        rolls_out = bool(progress.unfinished)
        is_available = 0 < (spec["replicas"] or 0) <= (status.get("availableReplicas") or 0)
        release = Release(number, _valid(facts[IMAGES]), self._commit(facts[_OF_TEMPLATE], facts[ANNOTATIONS]))
        is_ahead = bool(spec["paused"]) or _seen(status) != generation or progress.is_draining
        return Revision(small, release, rolls_out, is_available and not rolls_out, is_ahead, progress=progress)

    def _kept_release(self, number: str, obj: Json) -> Release:
        commit = self._commit(at(obj, _OF_TEMPLATE), at(obj, ANNOTATIONS))
        return Release(number, _valid(images_of("replicaset", obj)), commit, pod_hash_of(obj))

    def _commit(self, *annotations: Mapping[str, str] | None) -> str:
        texts = (str(each.get(key, "")) for key in self.commit_annotations for each in annotations if each)
        return next((found[1] for text in texts if (found := _COMMIT.fullmatch(text))), "")


def _seen(status: Json) -> object:
    return status.get("observedGeneration")


def _valid(images: Mapping[str, str]) -> dict[str, str]:
    return dict(islice((pair for pair in images.items() if all(map(_NAME.fullmatch, pair))), MOST_IMAGES))


def _argo_revision(workload: Target, status: Json, reference: Json, kept: Sequence[Release]) -> Revision | None:
    """Return an Argo Rollout's revision, by matching the hashes in its status with its ReplicaSets (``kept``)."""
    by_hash = {release.pod_hash: release for release in kept}
    current = by_hash.get(str(status.get("currentPodHash")))
    stable = by_hash.get(str(status.get("stableRS")))
    source = f"{workload.scope}/{reference.get('name')}" if reference.get("kind") == "Deployment" else ""
    if current is None:  # the Rollout is paused, or may not create its ReplicaSet
        return Revision(workload, stable, step=ABORTED, template_from=source) if stable else None
    position = (status.get("currentStepIndex"), status.get("stableRS"), at(status, "blueGreen.activeSelector"))
    step = ABORTED if status.get("abort") else str(position)
    previous = None if stable is current else stable
    return Revision(workload, current, stable=previous, step=step, template_from=source, progress=argo_progress(status))


def pod_hash_of(replica_set: Json) -> str:
    """Return the hash by which an Argo Rollout identifies one of its ReplicaSets."""
    return str(at(replica_set, f"metadata.labels.{ARGO_HASH}") or "")


def name_revision(cluster: Kubernetes, revision: Revision) -> tuple[str, bool]:
    """Return ``(name, is_newest)`` for the ReplicaSet or ControllerRevision that stores this revision.

    ``is_newest`` is True if that object is the workload's most recently created one. This distinguishes a normal
    rollout, which creates a new object, from ``kubectl rollout undo``, which reuses an old one. The revision number
    would not show the difference, because a Deployment renumbers the reused object.

    Raises:
        PlatformError: the revisions cannot be listed, or this revision is not among them.
    """
    revisions = kept_revisions(cluster, revision.workload)
    current = revisions.get(revision.number)
    if current is None:
        raise PlatformError(
            f"revision {revision.number} of {revision.workload} was not found: the workload may have changed"
        )
    newest = max(obj["metadata"]["creationTimestamp"] for obj in revisions.values())
    return str(current["metadata"]["name"]), current["metadata"]["creationTimestamp"] == newest


def kept_revisions(cluster: Kubernetes, workload: Target) -> Kept:
    """Return the ReplicaSets or ControllerRevisions of a workload.

    Raises:
        PlatformError: the revisions cannot be listed.
    """
    return _kept_by_owner(cluster, workload.kind, workload.scope).get(workload.id, {})


def _kept_by_owner(cluster: Kubernetes, kind: str, namespace: str) -> Mapping[str, Kept]:
    found = defaultdict[str, dict[str, dict[str, Any]]](dict)
    for uid, number, obj in _list_kept(cluster, kind, namespace):
        found[uid][number] = obj
    return found


def _list_kept(cluster: Kubernetes, kind: str, namespace: str) -> Iterator[tuple[str, str, dict[str, Any]]]:
    """Yield (owner UID, revision, object) for each ReplicaSet or ControllerRevision in a namespace."""
    labels = ARGO_HASH if kind == ARGO else ""
    for obj in cluster.list_namespace("replicaset" if kind in NUMBERS else "controllerrevision", namespace, labels):
        metadata = obj["metadata"]
        number = metadata["name"] if kind == STATEFULSET else obj.get("revision")
        if kind in NUMBERS:
            number = (metadata.get("annotations") or {}).get(NUMBERS[kind])
        yield from ((owner["uid"], str(number), obj) for owner in metadata.get("ownerReferences") or ())
