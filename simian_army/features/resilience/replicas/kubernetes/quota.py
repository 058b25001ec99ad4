"""Check that a namespace's ResourceQuotas have room for the test pod and for the workload's next rollout."""

from collections.abc import Sequence
from decimal import Decimal

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.capacity import pod_total
from simian_army.core.model.kubernetes.label_selectors import compile_selector
from simian_army.core.model.kubernetes.rules import parse_quantity
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import setting
from simian_army.core.util.text import counted
from simian_army.features.resilience.replicas.kubernetes.resources import budget_with_sidecar, format_quantity
from simian_army.platforms.kubernetes.objects.facts import at, items_at


def expect_headroom(quotas: Sequence[Json], replica: Json, surge: int, sidecar: Json, priority_class: str) -> None:
    """Check that ``surge`` more pods like ``replica`` could still be created while the test pod exists.

    ``sidecar`` holds the sidecar's resources, and ``priority_class`` is the test pod's, or empty for the default.

    Raises:
        Refused: a quota that applies to both kinds of pod has too little room.
    """
    containers = [{"restartPolicy": "Always", "resources": sidecar}, *items_at(replica, "spec.initContainers")]
    test_pod = {
        "spec": {**replica["spec"], **budget_with_sidecar(replica["spec"], sidecar), "initContainers": containers}
    }
    for quota in (each for each in quotas if _is_shared(each, replica, priority_class)):
        used = at(quota, "status.used") or {}
        for name, hard in (at(quota, "spec.hard") or {}).items():
            own = _usage(test_pod, name)
            free = parse_quantity(hard) - parse_quantity(used.get(name, 0))
            if own and (needed := own + surge * _usage(replica, name)) > free:
                alternative = f", or lower {setting('resilience.sidecar_limits')}" if name.startswith("limits.") else ""
                raise Refused(
                    f"ResourceQuota {at(quota, 'metadata.name')} has {format_quantity(max(free, Decimal(0)))} of "
                    f"{name} left, but the test pod and the {counted(surge, 'extra replica')} of the next rollout "
                    f"need {format_quantity(needed)}; raise the quota{alternative}"
                )


def _usage(pod: Json, name: str) -> Decimal:
    """Return how much a pod counts towards an entry of a quota, such as ``pods`` or ``limits.cpu``."""
    if name in ("pods", "count/pods"):
        return Decimal(1)
    resource = name.removeprefix("limits.").removeprefix("requests.")
    overhead = parse_quantity((at(pod, "spec.overhead") or {}).get(resource, 0))
    return pod_total(pod, "limits" if name.startswith("limits.") else "requests", resource) + overhead


def _is_shared(quota: Json, replica: Json, priority_class: str) -> bool:
    """Return whether a quota's scopes may match both a real replica and the test pod."""
    scopes = [{"scopeName": name, "operator": "Exists"} for name in at(quota, "spec.scopes") or ()]
    for scope in (*scopes, *items_at(quota, "spec.scopeSelector.matchExpressions")):
        # Only the test pod has a deadline, and its sidecar always requests resources.
        if scope["scopeName"] in ("Terminating", "NotTerminating", "BestEffort", "VolumeAttributesClass"):
            return False
        if scope["scopeName"] == "PriorityClass":
            matches = compile_selector({"matchExpressions": [{**scope, "key": "class"}]})
            # A pod without a class gets the default one, which may match.
            if any(
                name and not matches({"class": name})
                for name in (priority_class, at(replica, "spec.priorityClassName"))
            ):
                return False
    return True
