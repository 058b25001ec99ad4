"""Select the pods that a fault affects, and read a pod's state."""

import re
from collections.abc import Sequence
from contextlib import suppress

from simian_army.core.model.entities import Json, Selector, Target
from simian_army.core.model.kubernetes.capacity import PREEMPTS
from simian_army.core.model.kubernetes.label_selectors import Labels, compile_selector
from simian_army.core.model.kubernetes.pods import OWNED_BY
from simian_army.core.plugins.ports.kubernetes import KubernetesCreatePort
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.faults.kubernetes.common.objects import items_at, value_at


def pods_on_nodes(nodes: Sequence[str]) -> Selector:
    """Select every pod on the nodes with these names."""
    return Selector(kind="pod", fields=tuple(("spec.nodeName", node) for node in nodes))


def pods_of_workload(workload: Target) -> Selector:
    """Select the pods that a workload owns. Its selector may match other workloads' pods too.

    Raises:
        PlatformError: the selector cannot be read.
    """
    query = workload.facts.get("selects")
    if not isinstance(query, str) or not query:
        raise PlatformError(f"{workload}: cannot find the workload's pods, because spec.selector cannot be read")
    owned = ((OWNED_BY, workload.group),)
    return Selector(kind="pod", scopes=(workload.scope,), labels=query, fields=owned, facts=(PREEMPTS, "node"))


def pods_using(setting: Target) -> Selector:
    """Return a selector for the pods that use the given ConfigMap or Secret.

    A pod matches if it uses the object in a volume, for environment variables, or as an image pull secret.

    Pods that read it through the API cannot be detected.
    """
    return Selector(kind="pod", scopes=(setting.scope,), fields=(("uses", f"{setting.kind}/{setting.name}"),))


def policy_selects(policy: Json, labels: Labels) -> bool:
    """Return whether a NetworkPolicy applies to pods with these labels. An invalid selector is assumed to match."""
    try:
        return compile_selector(value_at(policy, ("spec", "podSelector")) or {})(labels)
    except ValueError:
        return True


def policy_types(policy: Json) -> Sequence[str]:
    """Return the directions that a NetworkPolicy limits: ``Ingress``, ``Egress`` or both."""
    return value_at(policy, ("spec", "policyTypes")) or ["Ingress"]


def is_ready(pod: Json) -> bool:
    """Return whether a pod is running and ready."""
    conditions = items_at(pod, ("status", "conditions"))
    ready = [condition.get("status") for condition in conditions if condition.get("type") == "Ready"]
    return value_at(pod, ("status", "phase")) == "Running" and ready == ["True"]


def is_in_ambient_mesh(pod: Json) -> bool:
    """Return whether Istio's ambient mode captures a pod's traffic."""
    redirection = value_at(pod, ("metadata", "annotations", "ambient.istio.io/redirection"))
    return redirection == "enabled" or bool(
        value_at(pod, ("metadata", "labels", "istio.io/dataplane-mode")) == "ambient"
    )


USER = 65532
"""The non-root UID used by the Simian Army image and by the containers that faults create."""

_RANGE = "openshift.io/sa.scc.uid-range"
"""The annotation in which OpenShift stores the range of UIDs that a namespace's pods may run as.

Its value is either a start and size (``1000650000/10000``) or a start and end (``1000650000-1000659999``).
"""


def pod_user(port: KubernetesCreatePort, namespace: str) -> int:
    """Return ``runAsUser`` for a fault's pods: the first ID in the namespace's range, or else ``USER``.

    OpenShift assigns each namespace a UID range and rejects pods whose UID is outside that range.

    Raises:
        PlatformError: the namespace cannot be read. OpenShift would reject a guessed UID with a misleading error.
    """
    found = None
    with suppress(Forbidden):  # without the permission, the cluster is most likely not OpenShift
        found = port.find_by_name("namespace", "", namespace)
    first = re.match(r"[0-9]{1,10}(?=[/-])", str(value_at(found or {}, ("metadata", "annotations", _RANGE))))
    return int(first[0]) if first else USER
