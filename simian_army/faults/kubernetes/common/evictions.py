"""Evict pods from a node, and track the progress of the evictions."""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from simian_army.core.model.entities import Evidence, Fault, Json, Target
from simian_army.core.model.params import Param, read_params
from simian_army.core.model.targets import FINISHED, is_daemon
from simian_army.core.plugins.ports.kubernetes import KubernetesEvictPort
from simian_army.core.util.errors import EvictionRefused, Refused
from simian_army.core.util.text import counted, join_first
from simian_army.faults.kubernetes.common.base import MomentaryFault
from simian_army.faults.kubernetes.common.pods import pods_on_nodes
from simian_army.faults.pass_criteria import pod_loss

GRACE = Param(
    int,
    "grace period; defaults to the pod's `terminationGracePeriodSeconds`. As in kubectl, 0 is treated as 1",
    least=0,
    unit="seconds",
    harsher="lower",
)

MAX_NAMED = 10
"""The most refused pods that a drain names, because the ledger stores the message."""

_OUR_LABEL = ("app.kubernetes.io/name", "simian-army")


class PodRemoval(MomentaryFault):
    """Base class for faults that delete or evict one pod.

    Subclasses implement ``inject``.
    """

    target_kind = "pod"
    replaces = True
    replaces_pods = True
    afterwards = "the pod's controller creates a replacement"
    pass_criteria = staticmethod(pod_loss)
    params = {"grace": GRACE}

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        if fault.target.facts.get("terminating") is True:
            raise Refused(f"{fault.target}: the pod is already being deleted")
        return None

    def removed_pods(self, fault: Fault) -> list[Target]:
        """Return the target pod."""
        return [fault.target]

    def observe(self, fault: Fault) -> Evidence:
        pod = self.port.get(fault.target)
        if pod is None:
            return Evidence(holds=True, detail="gone")
        since = pod["metadata"].get("deletionTimestamp")
        if since:
            return Evidence(holds=True, detail="being deleted", facts={"deletionTimestamp": since})
        return Evidence(holds=False, detail="the pod still exists and is not being deleted")


def evictable_pods(targets: Sequence[Target]) -> list[Target]:
    """Return the pods that ``kubectl drain`` would evict, except Simian Army's own pods.

    DaemonSet, static, finished, terminating and unowned pods are skipped.
    """
    label, value = _OUR_LABEL
    return [
        pod
        for pod in targets
        if pod.kind == "pod"
        and not is_inactive(pod)
        and not is_daemon(pod)
        and pod.replaced
        and pod.labels.get(label) != value
    ]


def evict_pods(port: KubernetesEvictPort, pods: Sequence[Target], grace: int | None, deadline: datetime) -> None:
    """Try once to evict each pod, stopping at ``deadline``.

    A pod is skipped if it has changed since it was read, or if a PodDisruptionBudget blocks its eviction.

    Raises:
        EvictionRefused: a webhook refused some of the evictions. The others were sent all the same.
    """
    results = port.evict_all(pods, grace, deadline) if pods else ()
    refused = [str(pod) for pod, error in zip(pods, results, strict=True) if isinstance(error, EvictionRefused)]
    if refused:
        raise EvictionRefused.of(join_first(refused, MAX_NAMED))


def observe_evictions(port: KubernetesEvictPort, pods: Sequence[Target]) -> Evidence:
    """Check whether the evictions have taken effect: at least one of ``pods`` is terminating or gone.

    The check also passes if ``pods`` is empty.
    """
    if not pods:
        return Evidence(holds=True, detail="no pods to evict")
    staying = remaining_pods(port, pods)
    evicted = len(pods) - len(staying)
    detail = f"{evicted} of {len(pods)} pods evicted"
    return Evidence(evicted > 0, f"{detail}, {len(staying)} remaining: {count_groups(staying)}" if staying else detail)


def remaining_pods(port: KubernetesEvictPort, pods: Sequence[Target]) -> list[Target]:
    """Return those of ``pods`` that still exist and are not terminating."""
    if not pods:
        return []
    nodes = sorted({str(pod.facts.get("node", "")) for pod in pods} - {""})
    present = {pod.id for pod in port.find(pods_on_nodes(nodes)) if pod.facts.get("terminating") is not True}
    return [pod for pod in pods if pod.id in present]


def is_inactive(pod: Target) -> bool:
    """Return whether a pod has finished, is terminating, or is the mirror of a static pod."""
    facts = pod.facts
    return facts.get("phase") in FINISHED or facts.get("terminating") is True or facts.get("mirror") is True


def count_groups(pods: Sequence[Target]) -> str:
    """Count these pods by workload, as text such as ``2 of shop/Deployment/web, 1 of shop/Deployment/cart``."""
    groups = sorted(Counter(pod.group for pod in pods).items())
    shown = ", ".join(f"{count} of {group}" for group, count in groups[:5])
    return f"{shown} and {counted(len(groups) - 5, 'more group')}" if len(groups) > 5 else shown


def grace_param(fault: Fault) -> int | None:
    """Return the ``grace`` parameter in seconds, or None to use the pod's own grace period."""
    grace = GRACE.as_number(fault.params.get("grace"))
    return None if grace is None else max(int(grace), 1)
