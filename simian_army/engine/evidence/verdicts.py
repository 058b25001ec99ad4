"""Combine the sources' findings about an ended fault, and turn them into its outcome, a JUDGED event."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from simian_army.core.events.event import AuditEvent, Phase, Run, with_caller_owners
from simian_army.core.events.origin import cluster_of
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.severity import BAD
from simian_army.core.evidence.fault_evidence import FaultEvidence, Role, WorkloadEvidence
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.fault_options import NOBODY
from simian_army.core.model.callers import EvidenceKind, callers_of, may_name
from simian_army.core.model.entities import Fault
from simian_army.core.model.kubernetes.pods import members_of
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.core.util.values import Value, replace
from simian_army.engine.callers import read_owners
from simian_army.engine.evidence.earlier_failures import with_earlier_failures
from simian_army.engine.evidence.findings import CloudEvidence, EndedFault, Findings, Key, PodEvidence, RealWork
from simian_army.engine.evidence.nearby_releases import ReleaseSearch
from simian_army.engine.evidence.pod_rules import with_recovery
from simian_army.engine.evidence.pod_watch import PodWatch
from simian_army.engine.evidence.shared_failures import SharedFailures
from simian_army.engine.evidence.tracked_fault import TrackedFault
from simian_army.engine.extension import Collected
from simian_army.engine.witnesses import needs_witness
from simian_army.measuring.run_measurements import MeasureContext, Measured
from simian_army.results.explain.outcomes import fault_id, outcome_data, outcome_key
from simian_army.results.runs.affected_callers import tested_callers
from simian_army.results.verdict.known_use import shows_use
from simian_army.results.verdict.real_work import with_readiness
from simian_army.results.verdict.rules import decide, unexcused_harm, waited_too_long


class Verdicts(Value):
    """Decides outcomes. ``pods`` names the other faults that may have harmed a workload."""

    context: MeasureContext
    pods: PodWatch
    shared: SharedFailures
    is_ledger_away: Callable[[], bool]

    def judge(self, tracked: TrackedFault, findings: Findings) -> AuditEvent:
        """Return a fault's outcome, dated at the end of its recovery check."""
        ended = tracked.ended
        run = ended.run
        hooks = tracked.hooks
        pods = findings.pods
        collected = self._collect(ended, pods, findings.measured, findings.work)
        if hooks:
            collected = hooks.add_evidence(collected)
        workloads = _workloads(ended, collected, pods, findings.work)
        evidence = replace(
            collected.evidence,
            workloads=self._with_member(ended.fault, workloads),
            has_hidden_callers=_has_hidden_callers(run, collected),
            measurement_gap=collected.evidence.measurement_gap or tracked.gap or findings.work.doubt,
        )
        evidence = _with_cloud(evidence, findings.cloud)
        evidence = self._with_shared_failures(tracked, evidence, findings)
        evidence = self._with_other_suspects(tracked.key, evidence)
        evidence = self._with_releases(ended, evidence, findings)
        evidence = self._with_earlier_failures(ended, evidence, pods)
        if findings.unseen_effect:
            evidence = replace(evidence, ending="not as planned", ending_detail=findings.unseen_effect)

        data = _facts(ended) | OutcomeData(pods=collected.pods) | outcome_data(evidence)
        if evidence.retest.failures and (tracked.is_adopted or tracked.is_cut_short):
            data |= OutcomeData(was_interrupted=True)
        if hooks:
            data = hooks.add_details(data, findings.measured)
        return with_caller_owners(self._outcome(ended, data), self._caller_owners(data, pods))

    def judge_after_error(self, tracked: TrackedFault, error: Exception) -> AuditEvent:
        """Return the outcome of a fault whose last step keeps raising. This uses only the record, and no plug-in."""
        ended = tracked.ended
        # The error's text could name another tenant's objects, or quote what a workload wrote.
        gap = f"an error ({type(error).__name__}) prevented the evidence from being judged; the log has the details"
        evidence = replace(ended.evidence, id=fault_id(*ended.key), recovery_limit=ended.limit, measurement_gap=gap)
        measured = tracked.probes.evidence.get(ended.fault.target.id) if tracked.probes else None
        has_outage = measured is not None and any(probe.state == "broken" for probe in measured.probes)
        if (tracked.has_failed or has_outage) and decide(evidence).result != "failed":
            harm = Reason(Code.STEADY_STATE_BROKEN, f"harm was seen during the fault, but {gap}")
            evidence = replace(evidence, ending="for harm", ending_detail=harm)
        return self._outcome(ended, _facts(ended) | outcome_data(evidence))

    def _caller_owners(self, data: OutcomeData, pods: PodEvidence) -> Mapping[str, Sequence[str]]:
        """Return the owners of the watched callers, and of the indirect ones that have a result."""
        unwatched = [name for name in tested_callers(data) if name not in pods.workloads]
        cluster = self.context.kinds.platforms.get("kubernetes")
        if unwatched and cluster:
            with suppress(PlatformError):
                return {**read_owners(cluster, unwatched), **pods.caller_owners}
        return pods.caller_owners

    def _outcome(self, ended: EndedFault, data: OutcomeData) -> AuditEvent:
        data |= OutcomeData(awaits_probes=ended.run.measures.game_day_probe and data.outcome != BAD)
        event = self.context.event_factory.create(
            Phase.JUDGED, ended.run, ended.fault.target, data, key=outcome_key(*ended.key)
        )
        return replace(event, at=ended.at)

    def _collect(self, ended: EndedFault, pods: PodEvidence, measured: Measured, work: RealWork) -> Collected:
        requests = [counted for counted in work.requests if not _was_scaled_to_zero(counted, pods)]
        evidence = replace(
            ended.evidence,
            probes=measured.probes,
            measurement_gap=measured.gap,
            baseline_at=measured.since.timestamp() if measured.since else None,
            criteria=self.context.kinds.criteria(ended.fault),
            recovery_limit=ended.limit,
            hold=ended.fault.hold.total_seconds(),
            id=fault_id(*ended.key),
            crash_detail=pods.crash_detail,
            pods_unwatched=pods.is_interrupted,
            preemption=pods.preemption,
            # The harm began no later than this. A game day that knows better revises the outcome.
            later_harm_began=pods.reverted_at if ended.evidence.ending == "for harm" else None,
            refused_evictions=pods.refused_evictions,
            user_requests=tuple(with_readiness(counted, pods.without_ready_pod) for counted in requests),
            progress=tuple(worker for worker in work.progress if not _was_scaled_to_zero(worker, pods)),
            has_unread_counters=bool(work.gap),
            needs_witness=needs_witness(self.context.kinds, ended.fault) and not ended.run.measures.has_probe,
        )
        direct = [each for each in callers_of(ended.fault.target) if each.evidence.kind is not EvidenceKind.INDIRECT]
        checked_callers = {caller.group for caller in direct if not caller.is_hidden}
        report = replace(pods.report, gaps=(*pods.report.gaps, work.gap)) if pods.report and work.gap else pods.report
        on_paths = {name for probe in measured.probes if probe.path for name in (probe.recipient, probe.workload)}
        return Collected(evidence, report, pods.callers | measured.callers | work.callers | checked_callers | on_paths)

    def _with_shared_failures(
        self, tracked: TrackedFault, evidence: FaultEvidence, findings: Findings
    ) -> FaultEvidence:
        """Add the failures that another run may have caused, including those that only the last step has revealed."""
        for workload in findings.pods.workloads.values():
            if workload.crashed or waited_too_long(workload, tracked.ended.limit):
                self.shared.note(workload.name, self.pods.suspects(tracked.key, workload.name))
            elif workload.outage and workload.outage.service:
                self.shared.note(workload.name, self.pods.suspects(tracked.key, workload.name, at_any_time=True))
        if counted := findings.work.workloads:
            without_counters = replace(evidence, user_requests=(), progress=())
            for name in sorted(decide(evidence).blocked.intersection(counted) - decide(without_counters).blocked):
                self.shared.note(name, self.pods.suspects(tracked.key, name, at_any_time=True))
        return replace(evidence, shared_failures=self.shared.evidence(tracked.key))

    def _with_other_suspects(self, key: Key, evidence: FaultEvidence) -> FaultEvidence:
        """Mark each disturbed route that another fault may have reached, so that it is not taken to use the target."""
        probes = list(evidence.probes)
        for index, probe in enumerate(probes):
            if probe.workload and shows_use(evidence, probe) and self.pods.has_other_suspect(key, probe.recipient):
                probes[index] = replace(probe, has_other_suspect=True)
        return replace(evidence, probes=tuple(probes))

    def _with_releases(self, ended: EndedFault, evidence: FaultEvidence, findings: Findings) -> FaultEvidence:
        """If the fault is about to fail, add the releases that the watch of its pods could not see."""
        read_source = self.pods.sources.get(ended.fault.target.platform)
        pods = findings.pods
        if not (read_source and pods.since and unexcused_harm(evidence)) or ended.is_stuck:
            return evidence
        try:
            source = read_source()
        except PlatformError:
            return evidence
        search = ReleaseSearch(
            source=source,
            clock=self.context.clock,
            baseline=min(pods.since, findings.measured.since or pods.since),
            injected=pods.since,
            watched=pods.workloads,
            ours=pods.rolled_out,
            only_in=ended.run.only_in,
        )
        return search.add_to(evidence)

    def _with_member(self, fault: Fault, workloads: Sequence[WorkloadEvidence]) -> tuple[WorkloadEvidence, ...]:
        """Identify the target if it is a StatefulSet's pod that the fault took down, even if no pods could be read."""
        target, *others = workloads
        options = self.context.kinds.options.get(fault.kind)
        if options and fault.target.kind == "pod" and options.stopped_by(fault) != NOBODY:
            target = replace(target, members=members_of([fault.target]))
        return target, *others

    def _with_earlier_failures(self, ended: EndedFault, evidence: FaultEvidence, pods: PodEvidence) -> FaultEvidence:
        """Add the failures that the fault repeats. If the ledger is unavailable, the fault closes none."""
        if ended.is_stuck or self.is_ledger_away():
            return evidence
        stable = [
            each.name for each in evidence.workloads if each.cloud_problems and not each.cloud_problems.was_crashing
        ]
        try:
            return with_earlier_failures(self.context, ended.key, ended.fault, evidence, {*pods.workloads, *stable})
        except LedgerError:
            return evidence


def _workloads(
    ended: EndedFault, collected: Collected, pods: PodEvidence, work: RealWork
) -> tuple[WorkloadEvidence, ...]:
    """Combine what the recovery check, the pods and the connections showed about each workload."""
    recoveries = {workload.name: workload.recovery for workload in ended.evidence.workloads}
    shrunk = {workload.name for workload in ended.evidence.workloads if workload.has_shrunk}
    requested = [probe.workload for probe in collected.evidence.probes if probe.workload]
    roles: dict[str, Role] = dict.fromkeys((*recoveries, *pods.workloads, *requested, *work.workloads), "affected")
    roles.update(dict.fromkeys(sorted(collected.callers), "caller"))
    roles[ended.evidence.workloads[0].name] = "target"

    workloads = list[WorkloadEvidence]()
    for name, role in roles.items():
        workload = pods.workloads.get(name) or WorkloadEvidence(name, role, has_shrunk=name in shrunk)
        workload = with_recovery(workload, recoveries.get(name, "not checked"))
        workloads.append(replace(workload, role=role, connections_delayed=collected.is_delayed.get(name, False)))
    return tuple(workloads)


def _was_scaled_to_zero(counter: UserRequests | WorkerProgress, pods: PodEvidence) -> bool:
    """Return True if a caller's counter says nothing about the fault, because it was stopped before any harm."""
    stopped_at = pods.scaled_to_zero.get(counter.workload)
    return stopped_at is not None and (counter.harm_began is None or stopped_at <= counter.harm_began)


def _with_cloud(evidence: FaultEvidence, cloud: CloudEvidence) -> FaultEvidence:
    def add_problems(workload: WorkloadEvidence) -> WorkloadEvidence:
        seen = cloud.workloads.get(workload.name)
        if seen is None:
            return workload
        return replace(
            workload,
            crashed=seen.crashed,
            crashed_at=seen.crashed_at,
            unexplained_restart=seen.unexplained_restart,
            cloud_problems=seen.cloud_problems,
            release=seen.release,
        )

    return replace(
        evidence,
        workloads=tuple(map(add_problems, evidence.workloads)),
        crash_detail=cloud.crash_detail or evidence.crash_detail,
        measurement_gap=evidence.measurement_gap or cloud.gap,
    )


def _has_hidden_callers(run: Run, collected: Collected) -> bool:
    unlisted = collected.pods.unlisted_callers if collected.pods else ()
    return not all(may_name(caller, run.only_in) for caller in unlisted)


def _facts(ended: EndedFault) -> OutcomeData:
    """Return the fields of an outcome that identify the fault and give its recovery times."""
    fault = ended.fault
    data = OutcomeData(
        recovered=None if ended.seconds is None else round(max(0.0, ended.seconds), 1),
        limit=ended.limit,
        fault=fault.kind,
        group=fault.target.group,
        scope=fault.target.scope,
        left_running=fault.left_running,
        cluster_uid=cluster_of(fault.origin),
    )
    if fault.groups:
        data |= OutcomeData(group_seconds={name: round(seconds, 1) for name, seconds in ended.group_seconds.items()})
    return data
