"""Find what runs outside Deployments, StatefulSets, DaemonSets and Argo Rollouts: bare pods and operators' pods."""

from collections import Counter
from collections.abc import Sequence

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.workload_facts import REVISION_LABELS
from simian_army.core.model.marks import LABEL
from simian_army.core.model.resilience.names import POD_PREFIX
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kinds import ARGO_ROLLOUT, POD, group_of
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry, Meta
from simian_army.platforms.kubernetes.api.request import Call

_CHECKED = {
    ("", "Pod"),
    ("", "Node"),  # the owner of static pods
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    (ARGO_ROLLOUT.group, ARGO_ROLLOUT.name),
}
_QUERY = (
    # Most pods belong to Deployments, so let the server drop those.
    ("labelSelector", ",".join(f"!{label}" for label in REVISION_LABELS.values())),
    ("fieldSelector", "status.phase=Running"),
)
_POD_FIELDS = ("containers", "replicas", "instances")
"""The fields in a manifest's spec that suggest that a custom resource owns pods."""

_DEEPEST = 5  # a CronJob's containers are this far below its spec


class OtherPod(Value):
    """A pod outside the checked workloads. ``owner_pods`` counts its controller's pods, and is 0 for a bare pod."""

    metadata: Meta
    owner_pods: int


def list_other_pods(lists: ObjectLists, namespaces: Sequence[str]) -> list[OtherPod]:
    """Return the running pods that have no controller, or one that the conformity rules do not cover.

    Raises:
        PlatformError: the pods cannot be listed.
    """
    calls = [Call("list", POD, namespace, query=_QUERY, partial=True) for namespace in namespaces]
    pods = [pod for listed in lists.collect_each(calls, _other_pod) for pod in listed]
    counts = Counter(pod.controller() for pod in pods if pod.controller())
    return [OtherPod(pod, counts[pod.controller()]) for pod in pods]


def is_unchecked_owner(manifest: Json) -> bool:
    """Return True if a manifest appears to create pods, but the conformity rules do not cover its kind.

    Only its operator knows what a custom resource creates, so this looks for the usual field names.
    """
    kind = manifest.get("kind")
    if kind == "ScaledObject" or (group_of(manifest), kind) in _CHECKED:  # KEDA has fallback.replicas
        return False
    return _describes_pods(manifest.get("spec"), _DEEPEST)


def _describes_pods(section: object, depth: int) -> bool:
    if not isinstance(section, dict) or not depth:
        return False
    return any(map(section.get, _POD_FIELDS)) or any(_describes_pods(part, depth - 1) for part in section.values())


def _other_pod(entry: Entry) -> Meta | None:
    pod = entry.metadata
    labels = pod.labels or {}
    is_test_pod = pod.name.startswith(POD_PREFIX) and LABEL in labels
    has_revision = any(label in labels for label in REVISION_LABELS.values())  # manifests ignore the query
    if pod.deletion_timestamp or is_test_pod or has_revision:
        return None
    owner = pod.controller()
    is_checked = owner and (owner.api_version.rpartition("/")[0], owner.kind) in _CHECKED
    return None if is_checked else pod
