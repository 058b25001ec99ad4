"""Determine the progress of a rollout from its workload's status."""

from simian_army.core.model.entities import Json
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.objects.facts import WANTED, at, has_unknown_strategy
from simian_army.platforms.kubernetes.workloads.health import motion

_COUNTS = ("replicas", "updatedReplicas", "readyReplicas")
_DAEMONSET_COUNTS = ("currentNumberScheduled", "updatedNumberScheduled", "numberReady")


class Progress(Value):
    """The state of a workload's latest rollout.

    - ``serving``: the number of new pods that are known to be ready.
    - ``unfinished``: the reason why the rollout is incomplete, or an empty string once it has completed.
    - ``is_untouched``: True if the old pods still serve all traffic.
    - ``plans_gap``: True if downtime is expected, because the strategy stops all old pods before it starts a new one.
    - ``is_draining``: True if a ``Recreate`` Deployment is still stopping its old pods, and so has no new revision
      number yet.
    """

    serving: int = 0
    unfinished: str = ""
    is_untouched: bool = False
    plans_gap: bool = False
    is_draining: bool = False


def progress_of(kind: str, workload: Json) -> Progress:
    """Return the rollout progress of a Deployment, StatefulSet or DaemonSet."""
    counts = _DAEMONSET_COUNTS if kind == "DaemonSet" else _COUNTS
    total, updated, ready = (at(workload, f"status.{field}") or 0 for field in counts)
    wanted = at(workload, WANTED[kind]) or 0
    is_current = at(workload, "status.observedGeneration") == at(workload, "metadata.generation")
    # The status does not split ready pods by revision, so assume that all old pods are among them.
    serving = max(0, ready - (total - updated)) if is_current else 0
    recreates = wanted > 0 and at(workload, "spec.strategy.type") == "Recreate"
    is_alone = kind == "StatefulSet" and wanted == 1 and at(workload, "spec.updateStrategy.type") != "OnDelete"
    may_stop_all = kind == "StatefulSet" and wanted > 0 and has_unknown_strategy(workload)
    return Progress(
        serving,
        motion(kind, workload),
        is_untouched=is_current and not serving and ready >= wanted,
        plans_gap=recreates or is_alone or may_stop_all,
        is_draining=recreates and not updated and not at(workload, "spec.paused"),
    )


def argo_progress(status: Json) -> Progress:
    """Return the progress of an Argo Rollout.

    The result never reports the rollout as incomplete (its ``unfinished`` field is empty), so that a deliberate pause
    between steps is not mistaken for a stalled rollout.
    """
    total, updated, ready = (status.get(field) or 0 for field in _COUNTS)
    # A blue-green Rollout counts only the ready pods behind its active Service.
    is_active = status.get("currentPodHash") in (status.get("stableRS"), at(status, "blueGreen.activeSelector"))
    return Progress(max(int(is_active), ready - (total - updated)))
