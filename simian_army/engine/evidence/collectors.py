"""Connect the collectors of evidence to each other and to the active faults."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from simian_army.core.events import HeldFault, Run
from simian_army.core.kubernetes.pods import PodSource, PodState
from simian_army.core.model import Health, Target
from simian_army.core.values import Value
from simian_army.engine.active_faults import ActiveFaults
from simian_army.engine.evidence.cloud_workloads import CloudWorkloads
from simian_army.engine.evidence.group_recovery import GroupRecoveryCheck
from simian_army.engine.evidence.pod_watch import GroupsHealth, PodWatch
from simian_army.engine.evidence.shared_failures import SharedFailures
from simian_army.engine.evidence.verdicts import PendingVerdicts, RealWorkSource
from simian_army.engine.outbox import Outbox
from simian_army.measuring.run_measurements import FindCallerTraffic, RunMeasurements


class EvidenceSources(Value):
    """Where the evidence comes from.

    - ``health`` returns the health of a target's group.
    - ``groups_health`` returns the health of several groups, given their platform and names.
    - ``pods`` maps each platform to the object that reads its pods.
    - ``checked_pods`` returns the pods that the guards have just read, by UID.
    - ``has_opted_in`` returns whether one of the target's client pods has opted in to the fault.
    - ``caller_traffic`` finds the routes on which to measure a fault's callers.
    - ``real_work`` reads real requests and workers' progress, if the configuration names a Prometheus server.
    """

    health: Callable[[Target], Health]
    groups_health: GroupsHealth = lambda _platform, _groups: {}
    pods: Mapping[str, Callable[[], PodSource]] = {}
    has_opted_in: Callable[[HeldFault, Target], bool] = lambda _held, _pod: False
    caller_traffic: FindCallerTraffic = lambda _run, _fault: ()
    real_work: RealWorkSource | None = None
    checked_pods: Callable[[], Mapping[str, PodState]] = dict


class Collectors:
    """Everything that watches a fault's effects: its pods, its probes and requests, and its workloads' recovery.

    ``end`` is ``FaultHolder.end``, with which a collector ends a fault that does harm.
    """

    def __init__(self, active: ActiveFaults, sources: EvidenceSources, outbox: Outbox, end: Callable[..., int]) -> None:
        context = active.context
        write = outbox.write
        self.pods = PodWatch(
            context,
            sources.pods,
            sources.has_opted_in,
            end,
            self._note_failure,
            self._note_obstacle,
            sources.checked_pods,
        )
        self.measurements = RunMeasurements(
            context, write, end, active.is_unjudged, self._are_groups_judged, sources.caller_traffic, self._note_outage
        )
        shared = SharedFailures(context, write, end)
        self.verdicts = PendingVerdicts(
            context,
            write,
            self.pods,
            self.measurements,
            shared,
            outbox.is_away,
            CloudWorkloads(context),
            sources.real_work,
            sources.groups_health,
        )
        self.group_recovery = GroupRecoveryCheck(
            context, sources.health, sources.groups_health, write, active.is_reverting, self.measurements, self.verdicts
        )

    def _are_groups_judged(self, run: str) -> bool:
        # A replacement may also crash while only the measurements are awaited.
        is_settling = any(self.pods.is_settling(key) for key in self.measurements.kept() if key[0] == run)
        return not (is_settling or self.group_recovery.unjudged(run))

    def _note_failure(self, key: tuple[str, str], workload: str) -> None:
        run_id, _ = key
        self.measurements.note_failure(run_id)
        self.verdicts.note_failure(key, workload)

    def _note_obstacle(self, held: HeldFault, obstacle: str) -> None:
        self.verdicts.note_obstacle(held, obstacle)

    def _note_outage(self, run: Run, target: Target, probe: str, workload: str) -> None:
        self.verdicts.note_outage(run, target, probe, workload)
