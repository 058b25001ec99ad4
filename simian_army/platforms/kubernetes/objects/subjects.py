"""Extract an object's container images and revision, to record which version was tested."""

import hashlib
import json
from collections.abc import Mapping
from typing import TypedDict

from simian_army.core.model.entities import Json
from simian_army.core.util.text import limited
from simian_army.platforms.kubernetes.objects.facts import at, images_of

MOST = 512
"""The length limit for image names and revisions, which are untrusted input from tenants."""

POD_REVISIONS = ("pod-template-hash", "controller-revision-hash")
"""The labels in which controllers store a pod's revision."""

WORKLOAD_REVISIONS = (
    "deployment.kubernetes.io/revision",
    "deprecated.daemonset.template.generation",  # apps/v1 still maintains it, and has no field in its place
    "rollout.argoproj.io/revision",
)
"""The annotations that hold a workload's revision number, which increases whenever its pod template changes."""

RESTARTED_REVISION = "simian-army/restarted-revision"
"""The workload annotation with which our own restart keeps its revision, so that it outdates no result.

Its value is ``REVISION@DIGEST``. It applies for as long as the pod template has that digest.
"""

RESTARTED = "simian-army/restarted"
"""The pod template annotation that triggers our restart.

Its value is ``RUN@GENERATION``: the run ID, followed by the workload's ``metadata.generation``.
"""


class SubjectFacts(TypedDict):
    """A target's container images and revision at the time of a fault. Unknown values are None."""

    images: Mapping[str, str] | None
    revision: str | None


def subject_facts(kind: str, obj: Json) -> SubjectFacts:
    """Return an object's revision and container images, to record which version was tested.

    Images are keyed by container name; an object that runs no pods has none. For a node, the kubelet version and OS
    image are returned instead.
    """
    if kind == "node":
        system, kubelet = (_text(at(obj, f"status.nodeInfo.{name}")) for name in ("osImage", "kubeletVersion"))
        return SubjectFacts(images={"system": system} if system else None, revision=kubelet or None)
    images = {_text(name): _text(image) for name, image in images_of(kind, obj).items()}
    return SubjectFacts(images=images, revision=_text(_revision(kind, obj)) or None)


def restarted_revision(kind: str, workload: Json) -> str:
    """Return the value of ``RESTARTED_REVISION`` for a workload that is about to be restarted."""
    return f"{_text(_revision(kind, workload))}@{_template_digest(workload)}"


def _template_digest(workload: Json) -> str:
    """Identify a pod template, apart from the annotation that restarts it."""
    annotations = at(workload, "spec.template.metadata.annotations") or {}
    others = {key: value for key, value in annotations.items() if key != RESTARTED}
    template = others, at(workload, "spec.template.metadata.labels"), at(workload, "spec.template.spec")
    return hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:16]


def _revision(kind: str, obj: Json) -> object:
    if kind == "pod":
        labels = at(obj, "metadata.labels")
        return next((labels[name] for name in POD_REVISIONS if name in labels), None) if labels else None
    annotations = at(obj, "metadata.annotations") or {}
    before_restart, _, digest = str(annotations.get(RESTARTED_REVISION, "")).rpartition("@")
    if before_restart and digest == _template_digest(obj):
        return before_restart
    number = next((annotations[name] for name in WORKLOAD_REVISIONS if name in annotations), None)
    return number or at(obj, "status.updateRevision")


def _text(value: object) -> str:
    return limited(str(value or ""), MOST)
