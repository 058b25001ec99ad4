"""Find the changes that another user or controller made to a workload during a fault."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from datetime import datetime, timedelta

from simian_army.core.fault_evidence import Release
from simian_army.core.model import Health, Target
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadHistory

TEMPLATE_LABELS = ("pod-template-hash", "rollouts-pod-template-hash", "controller-revision-hash")
"""The labels in which Kubernetes and Argo Rollouts identify a pod's template."""

REPLACED_WITHIN = timedelta(seconds=10)
"""How soon a rollout creates a pod after the old ones are gone. A pod that ended earlier left for another reason."""

IN_FLIGHT = timedelta(seconds=3)
"""A pod's removal can fail requests that were sent this long before we saw it: they take up to 2 s, and watches lag."""


def find_release(
    history: WorkloadHistory,
    since: datetime,
    checked: Iterable[Target],
    removed_by_us: Container[str],
    *,
    is_changed_by_us: bool,
) -> Release | None:
    """Return the rollout of a pod template that no pod had before ``since``, if there was one.

    A release begins when it first starts a new pod or removes an old one. StatefulSets, DaemonSets and the ``Recreate``
    strategy remove pods first, and create the new ones only once those are gone.

    ``checked`` has the workload's pods that the guards saw, which may have gone before the watch began, and
    ``removed_by_us`` has pods' UIDs. If we restarted the workload, or changed its ConfigMap or Secret, new templates
    are expected, and only a new image is a release.
    """
    pods = history.pods.values()
    earlier = [pod for pod in pods if pod.created < since]
    templates = {_template(pod) for pod in (*checked, *(pod.first.target for pod in earlier))}
    if not any(templates):
        return None

    released = [pod for pod in pods if _template(pod.first.target) not in (*templates, "")]
    removed = [pod for uid, pod in history.pods.items() if uid not in removed_by_us and _was_deleted(pod, since)]
    if is_changed_by_us:
        images = {image for pod in earlier for image in pod.first.images}
        with_new_image = [pod for pod in released if images and not images.issuperset(pod.first.images)]
        if not released or len(with_new_image) < len(released):  # our own rollout may have removed them
            removed = []
        released = with_new_image

    first_created = min((pod.created for pod in released), default=history.clock.now())
    replaced = [pod for pod in removed if not pod.ended or first_created - pod.ended <= REPLACED_WITHIN]
    is_recreating = bool(replaced) and all(pod.leaving for pod in pods)  # no pod shows the new template yet
    if not (released or is_recreating):
        return None

    changes = [pod.leaving - IN_FLIGHT for pod in replaced if pod.leaving]
    changes += [at for pod in released for at in pod.starts]
    changes += [at for pod in released for at, is_ready in pod.readiness if is_ready]
    return Release(min(changes).timestamp() if changes else None)


def lacks_replacement(history: WorkloadHistory, removed: Sequence[PodHistory], since: datetime) -> bool:
    """Return True if fewer pods turned ready than a fault removed."""
    # If the cluster's clock is behind, a replacement in the first listing seems older than the fault.
    arrived = [
        pod for pod in history.pods.values() if pod.arrival(since) or (pod.is_serving and not pod.first.is_ready)
    ]
    return len(arrived) < len(removed)


def is_complete(history: WorkloadHistory, health: Health | None) -> bool:
    """Return True if the watched pods are all that the workload wants now, so the watch is not merely lagging."""
    serving = sum(pod.is_serving for pod in history.pods.values())
    return health is not None and health.whole is True and serving >= health.wanted


def _was_deleted(pod: PodHistory, since: datetime) -> bool:
    """Return True if a pod that had been serving was deleted since then. Rollouts do not evict."""
    has_left = pod.leaving is not None and pod.leaving >= since and not pod.first.is_leaving
    return has_left and not pod.latest.is_evicted and any(is_ready for _, is_ready in pod.readiness)


def _template(pod: Target) -> str:
    return next((pod.labels[label] for label in TEMPLATE_LABELS if label in pod.labels), "")
