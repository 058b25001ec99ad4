"""Query the ledger for the data in the coverage table: each workload's latest test results and denied faults."""

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from datetime import datetime
from functools import cache
from itertools import islice
from operator import attrgetter

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.results import OutcomeData, SteadyStateData
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.evidence.fault_evidence import FaultEvidence, WorkloadResult
from simian_army.core.evidence.restart_problems import RESTART_ADVICE
from simian_army.core.model.reasons import Code
from simian_army.core.model.tested_workloads import Subject, is_other_cluster
from simian_army.core.util.values import Value, replace
from simian_army.ledger.latest_outcomes import find_latest_outcomes, find_latest_tests
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.measurements import conclusion_of
from simian_army.results.base.result import ResultKind
from simian_army.results.base.sent_requests import NO_REQUESTS
from simian_army.results.explain.caller_notes import traffic_caveat, uses_proxy
from simian_army.results.explain.outcome_explanations import explain_for_owner
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.user_impact import (
    describe_counter_gaps,
    describe_deflections,
    describe_losses,
    describe_unmeasured_callers,
    describe_unproven_routes,
)
from simian_army.results.fleet.measured import is_measured
from simian_army.results.resilience.history import WorkloadTests, summarize_tests
from simian_army.results.runs.failures import FailureLog, OpenFailure, dependency_of, explain_failure
from simian_army.results.verdict.known_use import unmeasured_callers, unproven_routes
from simian_army.results.verdict.rules import counter_gaps, lacks_witness

_BRIEF = (Code.UNSETTLED, Code.FAULT_BEGINNING)
"""The quorum denials that waiting lifts."""

SEARCHED_DENIALS = 500
"""How many of the most recent DENIED events, and partial drains, are searched for why a workload's faults were denied.

The search is limited because a single event can list a hundred denied faults.
"""

TESTS_CALLERS = frozenset({"service-latency", "dependency-latency", "route-fault"})
"""The faults that exist to test callers. For the others, merely being measured is not listed as a caller's pass."""

CALLER_ADVICE = "review its timeouts and fallbacks for this dependency"
WORKER_ADVICE = "check that it reconnects to this dependency"

NOT_FELT = "the workload was not seen to feel the fault"
BOUND = "a volume or a required spread over zones binds its pod to the nodes that the fault removed"


class PastResult(Value):
    """The result of one test or fault on a workload. ``subject`` holds the tested revision and images, if known.

    - ``qualifier``: what a pass leaves unproven.
    - ``dependency``: the fault's target, if the workload was its caller.
    - ``members``: the StatefulSet pods whose loss must still pass to close a failure.
    - ``last_retest``: why the latest retest did not close a failure.
    - ``explanation``: why a fault failed.
    - ``is_measured``: see ``measured.py``.
    """

    kind: ResultKind
    run: str
    at: datetime
    detail: str
    subject: Subject | None = None
    qualifier: str = ""
    dependency: str = ""
    members: frozenset[str] = frozenset()
    last_retest: str = ""
    explanation: Explanation | None = None
    is_measured: bool = False


class Denial(Value):
    """A guard's denial of a fault that a monkey had selected. ``is_temporary`` is True if it may have expired."""

    at: datetime
    reason: str
    is_temporary: bool = False
    guard: str = ""


def read_fault_results(
    ledger: SqlLedger, cluster: str, *, embedded: bool
) -> Mapping[str, Mapping[str, Sequence[PastResult]]]:
    """Return the latest fault results as ``{workload: {fault kind: results}}``.

    Each list holds the latest result of every kind, oldest first, and then the open failures. Results as a caller are
    listed for each dependency.

    ``cluster`` is a cluster UID, and results from other clusters are ignored. If ``embedded`` is true, only results
    from the built-in simulated platforms are read; otherwise, only results from real ones.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    latest = find_latest_outcomes(ledger.database, embedded=embedded)
    outcomes = [(judged, intent) for judged, intent in latest if not is_other_cluster(intent.cluster, cluster)]
    caveat_of = _caveat_reader(ledger, {judged.run for judged, _ in outcomes})

    failures = FailureLog.of(ledger)
    tested = dict[int, Mapping[str, Subject]]()
    by_workload = defaultdict[str, dict[str, list[PastResult]]](dict)
    for judged, intent in outcomes:
        data = OutcomeData.of(judged)
        is_released = not data.results
        subjects = {subject.name: subject for subject in intent.tested}
        workloads = workload_results(judged)
        failures.add(judged, workloads)
        for name, workload in workloads.items():
            results = by_workload[name].pop(data.fault, [])
            if workload.result == "failed":
                tested[judged.seq] = subjects
                disproved = "passed", dependency_of(data) if workload.role == "caller" else ""
                results = [past for past in results if (past.kind, past.dependency) != disproved]
            elif workload.role == "caller":
                results = _with_caller_result(results, judged, name, workload)
            else:
                result = replace(_own_result(judged, name, workload), subject=subjects.get(name))
                if is_released and result.kind == "passed" and (caveat := caveat_of(judged)):
                    result = replace(result, qualifier="unmeasured", detail=caveat, is_measured=False)
                results = _with_result(results, result)
            if results:
                by_workload[name][data.fault] = results

    for failure in failures:
        kinds = by_workload[failure.workload]
        kind = OutcomeData.of(failure.judged).fault
        kinds[kind] = _with_result(kinds.get(kind, ()), _failed_result(failure, tested[failure.judged.seq]))
    return by_workload


def read_test_results(ledger: SqlLedger, cluster: str, *, embedded: bool) -> Mapping[str, WorkloadTests]:
    """Return each workload's latest resilience test results and unresolved weaknesses.

    ``cluster`` is a cluster UID, and results from other clusters are ignored. ``embedded`` selects results from the
    built-in simulated platforms instead of real ones.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    tested = dict(summarize_tests(find_latest_tests(ledger.database, embedded=embedded), cluster))
    # A successor inherits what was open at that moment, which the latest events alone do not show.
    for workload in [workload for workload, tests in tested.items() if tests.has_successors]:
        events = ledger.read({"phase": Phase.TESTED}, json=f'"{workload}"')
        relevant = (event for event in events if event.embedded == embedded and not event.dry_run)
        tested[workload] = summarize_tests(relevant, cluster)[workload]
    return tested


def read_denials(
    ledger: SqlLedger, since: datetime, cluster: str, temporary: Container[str], *, embedded: bool
) -> Mapping[tuple[str, str, str], Denial]:
    """Return the time and reason of the most recent denial for each ``(workload, monkey, fault kind)``.

    The denial of a fault on a Service or a node counts for its workloads. Earlier releases stored no fault kind.
    A partial drain counts as denied for the workloads that it left running.

    If several guards denied the same fault, only one reason is returned. Persistent reasons take precedence over
    transient ones, so the guards listed in ``temporary`` have the lowest priority.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    found: dict[tuple[str, str, str], Denial] = {}
    for event in islice(ledger.read({"phase": Phase.DENIED}, newest_first=True), SEARCHED_DENIALS):
        summary = SummaryData.of(event)
        if event.at < since:
            break
        if event.dry_run or event.embedded != embedded or is_other_cluster(summary.cluster, cluster):
            continue
        for fault in summary.denied:
            keys = {(name, event.entry, fault.fault) for name in (fault.group or fault.name, *fault.reached)}
            new_keys = [key for key in keys if key not in found]
            if new_keys and (denials := [decision for decision in fault.decisions if not decision.allowed]):
                lasting = [each for each in denials if each.guard not in temporary]
                lasting = [each for each in lasting if each.coded_reason.code not in _BRIEF]
                decision = (lasting or denials)[0]
                reason = f"{decision.guard}: {decision.reason}"
                found |= dict.fromkeys(new_keys, Denial(event.at, reason, not lasting, decision.guard))

    for key, refusal in _read_left_running(ledger, since, cluster, embedded=embedded):
        if key not in found or found[key].at < refusal.at:
            found[key] = refusal
    return found


def _read_left_running(
    ledger: SqlLedger, since: datetime, cluster: str, *, embedded: bool
) -> Iterator[tuple[tuple[str, str, str], Denial]]:
    """Yield why partial drains left pods running, by ``(workload, monkey, fault kind)``, newest first."""
    drains = ledger.read({"phase": Phase.INTENDED}, since=since, json='"left_running"', newest_first=True)
    for event in islice(drains, SEARCHED_DENIALS):
        intent = IntentData.of(event)
        if event.dry_run or event.embedded != embedded or is_other_cluster(intent.cluster, cluster):
            continue
        for workload, reason in intent.left_running.items():
            yield (workload, event.entry, intent.fault), Denial(event.at, f"left running: {reason}")


def _caveat_reader(ledger: SqlLedger, runs: set[str]) -> Callable[[AuditEvent], str]:
    """Return a function that gives the caveats of a pass that an earlier release stored without a qualifier."""

    def has_requests(concluded: AuditEvent) -> bool:
        return any(each.is_evidence for each in conclusion_of(concluded.data).requests)

    @cache
    def measured_runs() -> set[str]:
        measured = {event.run for event in ledger.read_runs(runs, Phase.CONCLUDED) if has_requests(event)}
        for event in filter(has_requests, ledger.read({"phase": Phase.CONCLUDED}, json='"runs"')):
            measured.update(SteadyStateData.of(event).runs)
        return measured

    @cache
    def endings(run: str) -> dict[str, EndData]:
        return {event.target: EndData.of(event) for event in ledger.query(run=run, phase=Phase.REVERTED)}

    def caveat_of(judged: AuditEvent) -> str:
        requests = "" if judged.run in measured_runs() else NO_REQUESTS
        data = OutcomeData.of(judged)
        if not uses_proxy(data.target.platform, data.fault):
            return requests
        ending = endings(judged.run).get(judged.target, EndData())
        return ", and ".join(filter(None, (requests, traffic_caveat(data.target.platform, ending))))

    return caveat_of


def _with_result(results: Sequence[PastResult], new: PastResult) -> list[PastResult]:
    """Add a result, in place of the previous one of its kind."""
    key = attrgetter("kind", "dependency", "members")
    return [*(past for past in results if key(past) != key(new)), new]


def _own_result(judged: AuditEvent, name: str, workload: WorkloadResult) -> PastResult:
    data = OutcomeData.of(judged)
    result = PastResult(workload.result, judged.run, judged.at, data.detail, qualifier=workload.shown_qualifier)
    if workload.result == "not tested" and data.evidence and lacks_witness(data.evidence):
        return replace(result, detail="nothing measured its clients")
    if workload.result == "not tested":
        return replace(result, detail=BOUND if workload.felt else NOT_FELT)
    if workload.result == "passed":
        recovered = data.detail if workload.role == "target" else "recovered"
        detail = _describe_qualifier(data, name, workload) or recovered
        return replace(result, detail=detail, is_measured=is_measured(data, name, workload))
    return result


def _describe_qualifier(data: OutcomeData, name: str, workload: WorkloadResult) -> str:
    """Return what a workload's pass leaves unproven; empty for a plain pass."""
    probes = data.evidence.probes if data.evidence else ()
    deflections = describe_deflections(probe for probe in probes if probe.workload == name)
    if workload.qualifier == "unmeasured":
        return " ".join(deflections) or NO_REQUESTS
    if data.evidence is None:
        return ""
    if workload.is_partly_measured:
        return ". ".join((_describe_partial_pass(data.evidence, name), *deflections))
    if workload.qualifier != "lost requests":
        return ""
    losses = describe_losses(data.evidence, name)
    return f"{losses} A pod was terminating at that time." if name in data.lost_at_shutdown else losses


def _describe_partial_pass(evidence: FaultEvidence, name: str) -> str:
    if gaps := counter_gaps(evidence, [name]):
        return describe_counter_gaps(gaps)
    reasons = list[str]()
    if callers := unproven_routes(evidence, [name]):
        reasons.append(describe_unproven_routes(callers, [name]))
    if callers := unmeasured_callers(evidence):
        reasons.append(describe_unmeasured_callers(callers))
    return "; ".join(reasons)


def _with_caller_result(
    results: list[PastResult], judged: AuditEvent, name: str, workload: WorkloadResult
) -> list[PastResult]:
    data = OutcomeData.of(judged)
    is_test_of_caller = data.fault in TESTS_CALLERS or workload.felt not in (None, "measured")
    if workload.result != "passed" or not is_test_of_caller:
        return results
    dependency = dependency_of(data)
    detail = _describe_qualifier(data, name, workload) or f"its requests passed during a fault on {dependency}"
    result = PastResult("passed", judged.run, judged.at, detail, None, workload.shown_qualifier, dependency)
    return _with_result(results, replace(result, is_measured=is_measured(data, name, workload)))


def _failed_result(failure: OpenFailure, tested: Mapping[str, Subject]) -> PastResult:
    judged = failure.judged
    data = OutcomeData.of(judged)
    result = PastResult(
        "failed", judged.run, judged.at, data.detail, members=failure.members, last_retest=failure.last_retest
    )
    result = replace(result, explanation=explain_failure(failure.workload, judged))
    result = replace(result, is_measured=is_measured(data, failure.workload, failure.result))
    if not failure.dependency:
        if len(data.to_analyse) > 1 and data.evidence:  # the outcome's text mixes their causes
            own = explain_for_owner(judged, [failure.workload])
            result = replace(result, detail=f"{own.headline} {own.cause}".rstrip(". "))
        return replace(result, subject=tested.get(failure.workload))

    special_advice = {Code.RESTART_HARM: RESTART_ADVICE, Code.WORKER_STALLED: WORKER_ADVICE}
    advice = special_advice.get(data.coded_detail.code, CALLER_ADVICE)
    # If others failed too, the outcome's text names them, and it does not belong in this workload's row.
    is_alone = data.only_callers_failed and len(data.failed_callers) == 1
    detail = f"{data.detail if is_alone else 'it failed as a caller'}; {advice}"
    return replace(result, detail=detail, dependency=failure.dependency)
