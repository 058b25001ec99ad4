"""The ``rollout-restart`` fault: replace all pods of a workload, as ``kubectl rollout restart`` does."""

from typing import Any

from simian_army.core.fault_options import BLAST_RADIUS
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector, Target
from simian_army.core.model.params import read_params
from simian_army.core.util.errors import Conflict, PlatformError, Refused
from simian_army.faults.kubernetes.common.base import MomentaryFault, allow
from simian_army.faults.kubernetes.common.objects import read_target, set_value, value_at
from simian_army.faults.kubernetes.common.pods import pods_of_workload
from simian_army.faults.pass_criteria import pod_loss
from simian_army.platforms.kubernetes.objects.subjects import RESTARTED, RESTARTED_REVISION, restarted_revision
from simian_army.platforms.kubernetes.records.marks import same_version

_ANNOTATION = ("spec", "template", "metadata", "annotations", RESTARTED)
_REVISION = ("metadata", "annotations", RESTARTED_REVISION)


class RolloutRestart(MomentaryFault):
    """Restart a Deployment, StatefulSet or DaemonSet: all its pods are replaced, as its rollout strategy allows.

    - Denied if no pod would be replaced: the workload has no pods, is paused, uses `OnDelete`, or has a `partition`
      that excludes all pods.
    """

    name = "rollout-restart"
    target_kind = "deployment"
    other_target_kinds = ("statefulset", "daemonset")
    replaces = True
    replaces_pods = True
    target_replaces = True  # the target itself replaces its pods
    unavailable = BLAST_RADIUS
    only_removes_pods = True
    afterwards = "the controller replaces the pods"
    pass_criteria = staticmethod(pod_loss)
    permissions = (
        *allow("get,list,patch", "deployments.apps"),
        *allow("get,list,patch", "statefulsets.apps"),
        *allow("get,list,patch", "daemonsets.apps"),
        *allow("list", "pods"),
    )

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod in the workload."""
        return pods_of_workload(fault.target)

    def affects_daemonset_pod(self, fault: Fault, other: Target) -> bool:
        """Return True: DaemonSet pods are replaced like those of any other workload."""
        del fault, other
        return True

    def most_unavailable(self, fault: Fault) -> int:
        """Return the number of pods that a rollout replaces at a time: `maxUnavailable`, or all with `Recreate`."""
        at_once = fault.target.facts.get("at_once")
        if not isinstance(at_once, int):
            raise PlatformError(f"{fault.target}: cannot determine how many pods a rollout replaces at a time")
        return at_once

    def prepare(self, fault: Fault) -> Json | None:
        read_params(fault, self.params)
        self._read_restartable(fault)
        return None

    def removed_pods(self, fault: Fault) -> list[Target]:
        """Return the workload, which stands for its pods."""
        return [fault.target]

    def inject(self, fault: Fault, mark: Mark) -> None:
        workload = self._read_restartable(fault)
        annotation = f"{mark.run}{_checked_generation(fault)}"
        if value_at(workload, _ANNOTATION) == annotation:
            return  # this run has restarted it already
        checked = fault.target.facts.get("generation")
        generation = value_at(workload, ("metadata", "generation"))
        if checked != generation:
            raise Conflict(
                f"{fault.target} has changed since the safety checks ran (generation {checked} -> {generation})"
            )
        restart = set_value(workload, _ANNOTATION, annotation)
        revision = set_value(workload, _REVISION, restarted_revision(fault.target.kind, workload))
        self.port.patch(fault.target, [same_version(workload), *restart, *revision])

    def observe(self, fault: Fault) -> Evidence:
        """Check that the workload's controller has observed the new pod template."""
        workload = self.port.get(fault.target)
        if workload is None:
            return Evidence(holds=False, detail=f"the {fault.target.kind} is gone")
        if not str(value_at(workload, _ANNOTATION) or "").endswith(_checked_generation(fault)):
            return Evidence(holds=False, detail="the pod template has not changed")
        generation = value_at(workload, ("metadata", "generation"))
        observed = value_at(workload, ("status", "observedGeneration"))
        started = isinstance(generation, int) and isinstance(observed, int) and observed >= generation
        detail = "the rollout has started" if started else "the controller has not observed the new pod template yet"
        return Evidence(started, detail, under_way=not started)

    def _read_restartable(self, fault: Fault) -> dict[str, Any]:
        workload = read_target(self.port, fault)
        if reason := _no_restart_reason(workload):
            raise Refused(f"{fault.target}: {reason}")
        return workload


def _checked_generation(fault: Fault) -> str:
    return f"@{fault.target.facts.get('generation')}"


def _no_restart_reason(workload: Json) -> str:
    """Return why changing the pod template would not replace any pod; empty if pods would be replaced."""
    if value_at(workload, ("spec", "paused")) is True:
        return "the workload is paused, so no rollout would start"
    strategy = value_at(workload, ("spec", "updateStrategy")) or {}
    if strategy.get("type") == "OnDelete":
        return "the update strategy is OnDelete, so a restart would not replace any pods"
    replicas = value_at(workload, ("spec", "replicas"))
    partition = value_at(strategy, ("rollingUpdate", "partition"))
    if 0 in (replicas, value_at(workload, ("status", "desiredNumberScheduled"))):
        return "the workload has no pods"
    if isinstance(replicas, int) and isinstance(partition, int) and partition >= replicas:
        return f"a rollout would not replace any pods, because partition ({partition}) >= replicas ({replicas})"
    return ""
