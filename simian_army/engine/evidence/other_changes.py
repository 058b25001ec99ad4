"""Find the changes that another user or controller made to a workload during a fault."""

from collections.abc import Container, Iterable, Sequence
from datetime import timedelta

from simian_army.core.evidence.fault_evidence import Release
from simian_army.core.model.entities import Health, Target
from simian_army.core.model.kubernetes.pods import template_of
from simian_army.engine.evidence.pod_exits import Injection
from simian_army.engine.evidence.pod_history import PodHistory, WorkloadPods

REPLACED_WITHIN = timedelta(seconds=10)
"""How soon a rollout creates a pod after the old ones are gone. A pod that ended earlier left for another reason."""

IN_FLIGHT = timedelta(seconds=3)
"""How long before we see a pod start or leave it can fail a request: requests take up to 2 s, and watches lag."""

STATUS_LAG = timedelta(seconds=60)
"""How long after a revert a DaemonSet's status may still leave out the node that has come back.

Neither the DaemonSet's generation nor any timestamp shows whether its controller has seen the node since.
"""


def find_release(
    history: WorkloadPods,
    injection: Injection,
    checked: Iterable[Target],
    removed_by_us: Container[str],
    *,
    is_changed_by_us: bool,
) -> Release | None:
    """Return the rollout of a pod template that no pod had before the injection, if there was one.

    A release begins when it first starts a new pod or removes an old one. StatefulSets, DaemonSets and the ``Recreate``
    strategy remove pods first, and create the new ones only once those are gone.

    ``checked`` has the workload's pods that the guards saw, which may have gone before the watch began, and
    ``removed_by_us`` has pods' UIDs. If we restarted the workload, or changed its ConfigMap or Secret, new templates
    are expected, and only a new image is a release.
    """
    by_uid = injection.pods_of(history)
    pods = by_uid.values()
    earlier = [pod for pod in pods if not injection.precedes(pod)]
    templates = {_template(pod) for pod in (*checked, *(pod.first.target for pod in earlier))}
    if not any(templates):
        return None

    released = [pod for pod in pods if _template(pod.first.target) not in (*templates, "")]
    removed = [pod for uid, pod in by_uid.items() if uid not in removed_by_us and _was_deleted(pod)]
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

    changes = [pod.leaving for pod in replaced if pod.leaving]
    changes += [at for pod in released for at in pod.starts]
    changes += [at for pod in released for at, is_ready in pod.readiness if is_ready]
    return Release((min(changes) - IN_FLIGHT).timestamp() if changes else None)


def find_scale_to_zero(history: WorkloadPods, health: Health | None) -> float | None:
    """Return the Unix time from which a workload may have lost requests because it was scaled to zero, if it was."""
    left = [pod.leaving for pod in history.pods.values() if pod.leaving]
    if health is None or health.whole is None or health.wanted or not left:
        return None
    return (max(left) - IN_FLIGHT).timestamp()


def lacks_replacement(history: WorkloadPods, removed: Sequence[PodHistory], injection: Injection) -> bool:
    """Return True if fewer new pods have served than a fault removed."""
    arrived = 0
    for uid, pod in history.pods.items():
        # Without the guards' list, a replacement seems older than the fault if the cluster's clock is behind.
        has_just_started = pod.is_serving and not pod.first.is_ready and uid not in injection.checked
        is_restarted_survivor = bool(pod.restarts) and injection.is_clearly_after(pod.created)
        arrived += (has_just_started and not is_restarted_survivor) or (injection.precedes(pod) and pod.has_served)
    return arrived < len(removed)


def is_complete(history: WorkloadPods, health: Health | None) -> bool:
    """Return True if the watched pods include all that are ready now, so the watch is not merely lagging."""
    serving = sum(pod.is_serving for pod in history.pods.values())
    return health is not None and health.whole is not None and serving >= health.ready


def _was_deleted(pod: PodHistory) -> bool:
    """Return True if a pod that had been serving was seen to be deleted. Rollouts do not evict."""
    has_left = pod.leaving is not None and not pod.first.is_leaving
    return has_left and not pod.latest.is_evicted and any(is_ready for _, is_ready in pod.readiness)


def _template(pod: Target) -> str:
    return template_of(pod.labels)
