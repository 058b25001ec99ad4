"""Find the earlier failures that a fault repeats, and add them to its evidence."""

from collections.abc import Collection, Iterator, Sequence
from datetime import timedelta

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.origin import cluster_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import FaultEvidence, Role, WorkloadEvidence
from simian_army.core.evidence.retests import EarlierFailure, RetestEvidence
from simian_army.core.model.entities import Fault
from simian_army.core.model.tested_workloads import is_other_cluster
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.log import warn
from simian_army.core.util.values import replace
from simian_army.measuring.run_measurements import MeasureContext
from simian_army.results.explain.outcomes import outcome_kind, workload_results
from simian_army.results.runs.failures import (
    FailureLog,
    OpenFailure,
    dependency_of,
    read_analyses,
    read_broken_probes,
    without_revised,
)
from simian_army.results.verdict.retests import FaultExperiment, describe_shortfall


def with_earlier_failures(
    context: MeasureContext, key: tuple[str, str], fault: Fault, evidence: FaultEvidence, watched: Collection[str]
) -> FaultEvidence:
    """Return the evidence with the earlier failures of this kind of fault. ``key`` is its run ID and target ID.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    failed = _read_failed_outcomes(context, key[0], fault)
    if any(workload.connections_delayed for workload in evidence.workloads):
        evidence = replace(evidence, once_failed=_once_failed(context, fault, failed))

    options = context.kinds.options.get(fault.kind)
    ever_failed = set[str]()
    for judged in failed:
        ever_failed.update(name for name, result in workload_results(judged).items() if result.result == "failed")
    workloads = [workload for workload in evidence.workloads if workload.name in ever_failed]
    if options is None or not workloads:
        return evidence

    failures = list[EarlierFailure]()
    for workload in workloads:
        failures += _read_open_failures(context, key, fault, evidence, workload)
    watched_names = tuple(workload.name for workload in workloads if workload.name in watched)
    can_be_bypassed = options.uses_proxy_pods or options.read_counters is not None
    retest = RetestEvidence(tuple(failures), watched_names, can_be_bypassed)
    return replace(evidence, retest=retest) if failures else evidence


def read_fault(ledger: Ledger, run: str, target: str, workload: str, role: Role) -> tuple[Fault, int]:
    """Return a fault as its intent records it, and how many such faults its run aimed at a workload in this role.

    Raises:
        KeyError, TypeError, ValueError: the intent is missing or unreadable.
        LedgerError: the ledger cannot be read.
    """
    events = list(ledger.query(run=run, phase=Phase.INTENDED))
    event = {event.target: event for event in reversed(events)}[target]
    intent = IntentData.of(event)
    withdrawn = {denied.target for denied in ledger.query(run=run, phase=Phase.DENIED)}
    peers = [IntentData.of(other) for other in events if other.target not in withdrawn]
    peers = [peer for peer in peers if peer.fault == intent.fault and not peer.is_restart]
    if role == "caller":
        targets = sum(peer.group == intent.group for peer in peers) if intent.group else 1
    else:
        targets = sum(workload in (peer.group, *peer.reached) for peer in peers) or 1

    restart_limit = timedelta(seconds=intent.restart_limit)
    fault, _ = fault_of(event)
    hold = fault.hold - 2 * restart_limit - timedelta(seconds=intent.shutdown_limit)
    return replace(fault, hold=hold, restart_limit=restart_limit), targets


def _read_failed_outcomes(context: MeasureContext, run: str, fault: Fault) -> list[AuditEvent]:
    """Return the failed outcomes of other runs. Each run was analysed or still blocks, so this needs no full scan."""
    ledger = context.ledger
    runs = {event.run for event in read_analyses(ledger)}
    runs.update(attempt.run for attempt in ledger.attempts(context.clock.now()) if attempt.stopped)
    runs.discard(run)
    outcomes = without_revised(ledger.read_runs(runs, Phase.JUDGED)) if runs else ()
    return [judged for judged in outcomes if _is_same_kind(context, judged, fault) and outcome_kind(judged) == "failed"]


def _once_failed(context: MeasureContext, fault: Fault, failed: Sequence[AuditEvent]) -> tuple[str, ...]:
    """Return the routes and probes that ever failed on this target, which shows that they use it."""
    names = set[str]()
    for judged in failed:
        data = OutcomeData.of(judged)
        if data.target.name == str(fault.target):
            names.update(read_broken_probes(context.ledger, judged))
            probes = data.evidence.probes if data.evidence else ()
            names.update(probe.name for probe in probes if probe.state == "broken")
    return tuple(sorted(names))


def _read_open_failures(
    context: MeasureContext, key: tuple[str, str], fault: Fault, evidence: FaultEvidence, workload: WorkloadEvidence
) -> Iterator[EarlierFailure]:
    ledger = context.ledger
    outcomes = ledger.read({"phase": Phase.JUDGED}, json=f'"{workload.name}"')
    log = FailureLog.of(ledger, (judged for judged in outcomes if _is_same_kind(context, judged, fault)))
    for failure in log:
        if failure.judged.run == key[0] or failure.is_inherited or not _is_repeated(failure, fault, evidence, workload):
            continue
        failed = _read_experiment(context, failure.judged.run, failure.judged.target, workload)
        retest = _read_experiment(context, *key, workload)
        shortfall = describe_shortfall(retest, failed) if failed and retest else "the parameters could not be compared"
        yield replace(log.requirements(ledger, failure), shortfall=shortfall)


def _is_same_kind(context: MeasureContext, judged: AuditEvent, fault: Fault) -> bool:
    """Return True if an outcome is from this kind of fault, in the same cluster."""
    data = OutcomeData.of(judged)
    is_real = not judged.dry_run and judged.embedded == context.event_factory.embedded
    return is_real and data.fault == fault.kind and not is_other_cluster(data.cluster_uid, cluster_of(fault.origin))


def _is_repeated(failure: OpenFailure, fault: Fault, evidence: FaultEvidence, workload: WorkloadEvidence) -> bool:
    """Return True if a fault is aimed at the failed workload in the same role, and through the same dependency."""
    is_caller = workload.role == "caller"
    if failure.workload != workload.name or bool(failure.dependency) != is_caller:
        return False
    if dependency_of(OutcomeData.of(failure.judged)) == (fault.target.group or str(fault.target)):
        return True
    if is_caller:  # a StatefulSet's pod may have moved to another node
        return not failure.members.isdisjoint(evidence.lost_members(workload))
    # A fault on a node is the same wherever the workload runs, unlike a fault on a ConfigMap or a Service.
    return fault.target.kind == "node" or not {"pod removed", "pod evicted"}.isdisjoint(evidence.criteria.affected)


def _read_experiment(
    context: MeasureContext, run: str, target: str, workload: WorkloadEvidence
) -> FaultExperiment | None:
    """Return a fault's experiment as its intent records it; None if that is missing or unreadable."""
    try:
        fault, targets = read_fault(context.ledger, run, target, workload.name, workload.role)
        return FaultExperiment.of(fault, context.kinds.options[fault.kind], targets)
    except LedgerError:
        raise
    except Exception as error:  # noqa: BLE001 - a plug-in may raise anything, and its fault still needs an outcome
        warn("cannot compare a retest's parameters", run=run, target=target, why=f"{type(error).__name__}: {error}")
        return None
