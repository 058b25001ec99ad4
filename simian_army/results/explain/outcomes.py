"""Store a fault's verdict as its outcome (a JUDGED event), revise it if more evidence arrives, and read it back."""

from collections.abc import Callable, Iterable, Mapping

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.fault_events import fault_of, run_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import REVISED, OutcomeData
from simian_army.core.events.severity import BAD, CLEAN, INCONCLUSIVE, is_bad_outcome
from simian_army.core.evidence.fault_evidence import (
    DependencyRelease,
    FaultEvidence,
    Release,
    ResultKind,
    WorkloadEvidence,
    WorkloadResult,
)
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import members_of
from simian_army.core.model.reasons import Code
from simian_army.core.util.values import replace
from simian_army.results.base.result import EXIT_CODES
from simian_army.results.explain.causes import find_causes
from simian_army.results.verdict.known_use import revealed_uses
from simian_army.results.verdict.rules import decide, fails_for_harm

OUTCOMES: Mapping[ResultKind, str] = {"passed": CLEAN, "failed": BAD, "inconclusive": INCONCLUSIVE}
"""The name under which events and metrics store each result."""

_RESULT_KINDS = {outcome: word for word, outcome in OUTCOMES.items()}


def outcome_data(evidence: FaultEvidence) -> OutcomeData:
    """Return the verdict on this evidence, and the evidence itself, in the ledger's format."""
    verdict = decide(evidence)
    callers = [workload.name for workload in evidence.workloads if workload.role == "caller"]
    failed_callers = sorted(verdict.blocked.intersection(callers))
    others = [workload for workload in evidence.workloads[1:] if workload.name in verdict.blocked]
    data = OutcomeData(
        # The ledger blocks workloads after any bad outcome, so `result` marks the ones that are not failures.
        outcome=BAD if verdict.blocked else OUTCOMES[verdict.result],
        result="inconclusive" if verdict.blocked and verdict.result == "inconclusive" else "",
        coded_detail=verdict.reason,
        results=verdict.workloads,
        causes=find_causes(evidence, verdict),
        qualifier=verdict.qualifier,
        lost_at_shutdown=verdict.lost_at_shutdown,
        unmeasured_callers=verdict.unmeasured_callers,
        counter_gaps=verdict.counter_gaps,
        unproven_routes=verdict.unproven_routes,
        route_uses={} if verdict.result == "inconclusive" else revealed_uses(evidence),
        evidence=evidence,
        unrecovered=sorted(other.name for other in others if other.role == "affected" or other.recovery == "late"),
        failed_callers=failed_callers,
        passed_callers=sorted(caller for caller in callers if verdict.workloads[caller].result == "passed"),
    )
    if failed_callers:
        data |= OutcomeData(only_callers_failed=verdict.blocked.issubset(callers))
    return data


def revise(
    factory: EventFactory, judged: AuditEvent, source: str, add: Callable[[FaultEvidence], FaultEvidence]
) -> AuditEvent:
    """Return the event that replaces a stored outcome, after ``add`` has added to its evidence.

    The ledger accepts one revision of a fault from each ``source``.
    """
    data = OutcomeData.of(judged)
    evidence = data.evidence or _without_observations(data.group or data.target.name, data.group_seconds)
    revised = data.without_verdict() | outcome_data(add(evidence))
    if not data.awaits_probes:
        revised |= OutcomeData(previous=OUTCOMES[outcome_kind(judged)])
    key = f"{REVISED}{source}/{judged.run}/{judged.target}"
    return replace(factory.create(Phase.JUDGED, run_of(judged), payload=revised, key=key), target=judged.target)


def overrule(ledger: Ledger, factory: EventFactory, outcome: AuditEvent) -> list[AuditEvent]:
    """Return a revision with this failure if another process, which missed the harm, has stored its outcome first.

    A missed deadline alone overrules nothing, because a process that has lost the lead may have been paused or cut off.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    data = OutcomeData.of(outcome)
    if outcome_kind(outcome) != "failed" or not (data.evidence and fails_for_harm(data.evidence)):
        return []
    stored = read_outcome(ledger, outcome.run, outcome.target)
    if stored is None or is_bad_outcome(stored):
        return []
    data |= OutcomeData(previous=OUTCOMES[outcome_kind(stored)])
    key = f"{REVISED}takeover/{outcome.run}/{outcome.target}"
    return [replace(outcome, at=factory.clock.now(), data=data.data, key=key)]


def later_harm_event(  # noqa: PLR0913 - the fault, and the harm
    ledger: Ledger,
    factory: EventFactory,
    run: str,
    target: str,
    harm: str,
    *,
    began: float | None = None,
    releases: Mapping[str, Release] | None = None,
) -> AuditEvent:
    """Return a fault's outcome after a game day found harm, whether or not the engine has recorded one.

    ``began`` is the Unix time at which the harm did. ``releases`` has those that the engine has not seen, by workload.

    Raises:
        LedgerError: the ledger cannot be read.
    """

    def add_harm(evidence: FaultEvidence) -> FaultEvidence:
        later = releases or {}
        workloads = tuple(replace(each, release=each.release or later.get(each.name)) for each in evidence.workloads)
        unseen = [DependencyRelease(name, each.started_at) for name, each in later.items() if each.started_at]
        nearby = (*evidence.nearby_releases, *unseen)
        return replace(evidence, workloads=workloads, nearby_releases=nearby, later_harm=harm, later_harm_began=began)

    if judged := read_outcome(ledger, run, target):
        return revise(factory, judged, "later", add_harm)

    intent = next(event for event in ledger.query(run=run, phase=Phase.INTENDED) if event.target == target)
    fault, _ = fault_of(intent)
    data = harm_data(fault.kind, fault.target, harm, fault.groups)
    data |= OutcomeData(limit=IntentData.of(intent).recovery_limit)
    return factory.create(Phase.JUDGED, run_of(intent), fault.target, data, key=outcome_key(run, target))


def harm_data(kind: str, target: Target, harm: str, groups: Iterable[str] = ()) -> OutcomeData:
    """Return the outcome of a fault or rollout whose only evidence is a violated steady state."""
    workload = WorkloadEvidence(target.group or str(target), "target", members=members_of([target]))
    others = (WorkloadEvidence(name, "affected") for name in groups)
    criteria = PassCriteria(fails_together=target.platform != "kubernetes")  # no pods were seen to feel the fault
    evidence = FaultEvidence((workload, *others), criteria=criteria, later_harm=harm)
    data = OutcomeData(recovered=None, fault=kind, group=target.group, scope=target.scope) | outcome_data(evidence)
    return data | OutcomeData(group_seconds=dict.fromkeys(groups)) if groups else data


def fault_id(run: str, target: str) -> str:
    """Return the ID by which retests and write-offs refer to a fault."""
    return f"{run}/{target}"


def outcome_key(run: str, target: str) -> str:
    """Return the key of a fault's first outcome. If two processes judge the fault, the ledger accepts only one."""
    return f"judged/{run}/{target}"


def read_outcome(ledger: Ledger, run: str, target: str) -> AuditEvent | None:
    """Return a fault's latest outcome, if it has one."""
    return {event.target: event for event in ledger.query(run=run, phase=Phase.JUDGED)}.get(target)


def outcome_kind(judged: AuditEvent) -> ResultKind:
    """Return the result, such as ``passed``, that a JUDGED event stores."""
    data = OutcomeData.of(judged)
    stored = data.result or _RESULT_KINDS.get(data.outcome, "failed")
    return next((kind for kind in EXIT_CODES if kind == stored), "failed")


def workload_results(judged: AuditEvent) -> Mapping[str, WorkloadResult]:
    """Return each workload's result from a JUDGED event."""
    return OutcomeData.of(judged).results or _released_results(judged)


def _without_observations(target: str, affected: Iterable[str]) -> FaultEvidence:
    others = (WorkloadEvidence(name, "affected") for name in affected)
    return FaultEvidence((WorkloadEvidence(target, "target"), *others))


def _released_results(judged: AuditEvent) -> dict[str, WorkloadResult]:
    """Read an outcome as the earlier release that wrote it did, which gave its result to the whole blast radius."""
    data = OutcomeData.of(judged)
    kind = "inconclusive" if data.only_callers_failed else outcome_kind(judged)
    only_others_failed = data.unrecovered and data.coded_detail.code is not Code.STEADY_STATE_BROKEN

    results = dict.fromkeys(data.pods.callers if data.pods else (), WorkloadResult("not tested", "caller"))
    results |= dict.fromkeys(data.group_seconds, WorkloadResult("passed" if only_others_failed else kind, "affected"))
    results |= dict.fromkeys(data.unrecovered, WorkloadResult("failed", "affected"))
    if kind == "passed":
        results |= dict.fromkeys(data.passed_callers, WorkloadResult("passed", "caller"))
    results |= dict.fromkeys(data.failed_callers, WorkloadResult("failed", "caller"))
    results[data.group or data.target.name] = WorkloadResult(kind, "target")
    return results
