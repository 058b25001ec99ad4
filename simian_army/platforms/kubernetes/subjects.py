"""Extract an object's container images and revision, to record which version was tested (see ``core/subjects.py``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypedDict

from simian_army.core.model import Json
from simian_army.core.text import limited
from simian_army.platforms.kubernetes.facts import at, images_of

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


def _revision(kind: str, obj: Json) -> object:
    if kind == "pod":
        labels = at(obj, "metadata.labels")
        return next((labels[name] for name in POD_REVISIONS if name in labels), None) if labels else None
    annotations = at(obj, "metadata.annotations") or {}
    number = next((annotations[name] for name in WORKLOAD_REVISIONS if name in annotations), None)
    return number or at(obj, "status.updateRevision")


def _text(value: object) -> str:
    return limited(str(value or ""), MOST)
