"""The ``service-outage`` fault: leave one workload without pods, to learn whether a journey needs it."""

from datetime import timedelta

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Evidence, Fault, Json
from simian_army.core.model.journeys import OUTAGE_FAULT
from simian_army.core.model.kubernetes.data_loss import data_store_of, has_unclaimed_data
from simian_army.core.model.params import read_params
from simian_army.core.util.amounts import Amount
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.faults.kubernetes.common.objects import items_at, read_target, value_at
from simian_army.faults.kubernetes.common.pods import pods_of_workload
from simian_army.faults.kubernetes.scale_down import ScaleDown
from simian_army.faults.pass_criteria import POD_LOSS

DEFAULT_GRACE = 30
"""Kubernetes' default for ``terminationGracePeriodSeconds``."""


class ServiceOutage(ScaleDown):
    """Scale a Deployment or StatefulSet to zero, to learn whether a journey works without it.

    - The hold, 30 s by default, counts from when the last pod has gone. The first outage of a journey or a caller's
      route ends it, and is an expected result.
    - Needs a covering journey with `outages: true`, and `simian-army/chaos.service-outage=enabled` on the workload
      itself. These lift `keep`, `spare_lone`, `max_percent`, disruption budgets and autoscalers' minimums.
    - Denied if a journey requires the workload or is failing, if measuring is off, or if a caller at any depth has
      opted out. Also denied for a StatefulSet or a well-known data store without a volume claim.
    """

    name = OUTAGE_FAULT
    params = {}
    default_hold = timedelta(seconds=30)
    affects_callers = True
    needs_journey = True
    undo = {**ScaleDown.undo, "grace": "the pods' termination grace period in seconds"}

    @staticmethod
    def pass_criteria(fault: Fault) -> PassCriteria:
        """Return the criteria of a pod's loss, except that failed requests are an expected result."""
        del fault
        return replace(POD_LOSS, removes_service=True)

    def milder_params(self, fault: Fault) -> Json:
        """Return no parameters, because there are none."""
        del fault
        return {}

    def always_denied_because(self, fault: Fault) -> str:
        """Return why the workload would lose its data, or an empty string."""
        return _find_data_loss(fault, self.port.get(fault.target) or {})

    def prepare(self, fault: Fault) -> Json | None:
        workload = read_target(self.port, fault)
        if loss := _find_data_loss(fault, workload):
            raise Refused(loss)
        grace = value_at(workload, ("spec", "template", "spec", "terminationGracePeriodSeconds"))
        return {**(super().prepare(fault) or {}), "grace": DEFAULT_GRACE if grace is None else grace}

    def effect_delay(self, fault: Fault) -> float:
        """Return the seconds that the pods may take to terminate. A StatefulSet stops them one at a time."""
        undo = fault.undo or {}
        in_series = undo.get("replicas", 1) if fault.target.kind == "statefulset" else 1
        return float(undo.get("grace", DEFAULT_GRACE) * in_series)

    def observe(self, fault: Fault) -> Evidence:
        """Check the scale-down. It stays under way while a terminating pod may still serve its open connections."""
        scaled = super().observe(fault)
        if not scaled.holds:
            return scaled
        pods = self.port.list_namespace("pod", fault.target.scope, pods_of_workload(fault.target).labels)
        remaining = sum(_belongs_to(fault, pod) and not _has_exited(pod) for pod in pods)
        detail = f"{counted(remaining, 'pod')} still terminating" if remaining else "no pod is left"
        return replace(scaled, detail=detail, under_way=remaining > 0)

    @classmethod
    def _wanted(cls, fault: Fault) -> Amount:
        read_params(fault, cls.params)  # it refuses any parameter
        return Amount(0)

    check_params = _wanted


def _find_data_loss(fault: Fault, workload: Json) -> str:
    if not has_unclaimed_data(fault.target.kind, workload):
        return ""
    store = data_store_of(value_at(workload, ("spec", "template")) or {})
    what = f"runs {store}" if store else "is a StatefulSet"
    return f"{fault.target} {what} without a volume claim, so stopping all its pods could erase its data"


def _belongs_to(fault: Fault, pod: Json) -> bool:
    """Return True for the workload's own pods. Its selector may also match those of a canary or a Job."""
    workload = fault.target
    owners = items_at(pod, ("metadata", "ownerReferences"))
    if workload.kind == "statefulset":
        return any(owner.get("uid") == workload.id for owner in owners)
    replica_sets = [str(owner.get("name")) for owner in owners if owner.get("kind") == "ReplicaSet"]
    return any(name.rpartition("-")[0] == workload.name for name in replica_sets)


def _has_exited(pod: Json) -> bool:
    return value_at(pod, ("status", "phase")) in ("Succeeded", "Failed")
