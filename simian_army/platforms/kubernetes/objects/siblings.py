"""Find the other running pods of a pod's controller."""

from simian_army.core.model.entities import Json
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort
from simian_army.platforms.kubernetes.objects.facts import at, items_at


def find_siblings(cluster: KubernetesNearPort, pod: Json) -> list[Json]:
    """Return the pod's siblings that are running and not being deleted, sorted by name.

    Raises:
        PlatformError: the pods cannot be listed.
    """
    controller = _controller_of(pod)
    if not controller:
        return []

    siblings = list[Json]()
    for other in cluster.list_namespace("pod", at(pod, "metadata.namespace")):
        is_sibling = _controller_of(other) == controller and at(other, "metadata.uid") != at(pod, "metadata.uid")
        is_running = at(other, "status.phase") == "Running" and not at(other, "metadata.deletionTimestamp")
        if is_sibling and is_running:
            siblings.append(other)
    return sorted(siblings, key=lambda sibling: at(sibling, "metadata.name"))


def _controller_of(pod: Json) -> str:
    owners = items_at(pod, "metadata.ownerReferences")
    return next((str(owner["uid"]) for owner in owners if owner.get("controller")), "")
