"""Read from the ledger which failures their owners want retested, and what became of those requests.

A request is an analysis that came from the annotation ``RETEST``. It covers all of its workload's earlier failures.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime

from simian_army.core.events.approvals import pending_approvals
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import NO_RUN, AuditEvent, Phase, Run
from simian_army.core.events.payloads.faults import CheckedData, EndData
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData
from simian_army.core.events.payloads.runs import RunData, SummaryData
from simian_army.core.model.owner_retests import PLACEHOLDER, RETEST
from simian_army.core.model.reasons import Code
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import Value, replace
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.explain.owner_annotations import OwnerAnnotation, can_be_annotated
from simian_army.results.explain.retest_status import RetestStage, RetestStatus, ValueProblem
from simian_army.results.fleet.analyses import NO_AUTHOR
from simian_army.results.runs.closures import why_left_open
from simian_army.results.runs.failures import OpenFailure, dependency_of, without_revised

INTERRUPTIONS = (Code.HALTED, Code.HALT_UNKNOWN, Code.SHUTDOWN, Code.LEASE_LOST, Code.BY_WATCHDOG, Code.WATCHDOG_LOST)
"""The reasons for a fault's early end that are ours, rather than the workload's."""


class RetestRequest(Value):
    """The request to retest a workload's ``failures`` in one run.

    - ``queued``: the row of the request, or of its last attempt.
    - ``status``: ``SCHEDULED``, unless the ledger alone shows that the retest cannot start.
    - ``digest``: identifies the annotation's value. ``has_later_cause``: another analysis has followed it.
    - ``tried``: the time of its last attempt, which may have been a dry run.
    """

    failures: Sequence[OpenFailure]
    queued: int
    status: RetestStatus
    digest: str
    has_later_cause: bool
    tried: datetime

    @property
    def failure(self) -> OpenFailure:
        """The latest of the ``failures``."""
        return self.failures[-1]

    @property
    def key(self) -> tuple[str, str]:
        """The failed run and the workload."""
        return self.failure.judged.run, self.failure.workload


class OwnersFailures(Value):
    """The failures on which owners can act: those that are ``still_open``, and the ``blocks`` that await analyses."""

    still_open: Sequence[OpenFailure]
    blocks: Sequence[Attempt]

    def failed_runs(self) -> Mapping[str, Sequence[Run]]:
        """Return the failed runs of each workload that can be annotated. The latest failure comes last."""
        failed = [(each.judged.at, each.judged.run, each.judged.entry, each.workload) for each in self.still_open]
        for block in self.blocks:
            since = block.stopped.since if block.stopped else block.at
            failed += [(since, block.run, block.entry, workload) for workload in block.to_analyse]

        runs = dict[str, dict[str, Run]]()
        for at, run, monkey, workload in sorted(failed):
            runs.setdefault(workload, {}).setdefault(run, Run(run, monkey, at, ""))
        return {workload: list(found.values()) for workload, found in runs.items() if can_be_annotated(workload)}

    def is_blocking(self, workload: str, run: str = "") -> bool:
        """Return True if the workload awaits an analysis, of one run or of any."""
        return any(workload in block.to_analyse and run in ("", block.run) for block in self.blocks)


def read_requests(
    ledger: Ledger, failures: OwnersFailures, analyses: Sequence[AuditEvent], now: datetime
) -> list[RetestRequest]:
    """Return a request for each failed run and workload that one covers, the oldest first.

    A request whose attempt was denied goes to the back, so that it cannot keep the others waiting.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    asked = {AnalysisData.of(event).workload: event for event in analyses if is_request(event)}
    by_run = group_by(failures.still_open, lambda each: (each.judged.run, each.workload))
    covered = [each for (_, name), each in by_run.items() if name in asked and asked[name].seq > each[-1].judged.seq]
    if not covered:
        return []
    unfinished = {intent.run for intent, _ in ledger.without_outcome()}
    unfinished.update(pending.run.id for pending in pending_approvals(ledger, now))
    blocked = {(block.run, block.target) for block in failures.blocks}
    all_attempts = _read_attempts(ledger, min(asked[in_run[-1].workload].seq for in_run in covered))
    causes = _latest_causes(analyses, failures)

    requests = list[RetestRequest]()
    for in_run in covered:
        failure = in_run[-1]
        analysis = asked[failure.workload]
        attempts = [each for each in all_attempts.get(failure.workload, ()) if each.seq > analysis.seq]
        status = _read_status(ledger, failure, [each for each in attempts if not each.dry_run], unfinished)
        is_blocked = any((each.judged.run, each.judged.target) in blocked for each in in_run)
        if is_blocked and status.stage is RetestStage.SCHEDULED:
            status = replace(status, stage=RetestStage.WAITS_FOR_OTHERS)
        request = RetestRequest(
            in_run,
            queued=(analysis, *attempts)[-1].seq,
            status=status,
            digest=AnalysisData.of(analysis).digest,
            has_later_cause=causes[failure.workload] > analysis.seq,
            tried=RunData.of(attempts[-1]).at if attempts else NO_RUN.at,
        )
        requests.append(request)
    # A workload's latest failure comes first, because its retest often closes the earlier ones too.
    return sorted(requests, key=lambda request: (request.queued, -request.failure.judged.seq))


def is_request(analysis: AuditEvent) -> bool:
    """Return True if an analysis also requests a retest."""
    return AnalysisData.of(analysis).annotation == RETEST


def recorded_digests(analyses: Sequence[AuditEvent]) -> set[str]:
    """Return the digests of the annotations from which these analyses came."""
    return {AnalysisData.of(analysis).digest for analysis in analyses}


def find_problem(annotation: OwnerAnnotation, runs: Sequence[Run]) -> ValueProblem | None:
    """Return why an annotation's value does nothing, given its workload's ``failed_runs``."""
    if not runs:
        return "no failure"
    if not annotation.cause:
        return "no cause"
    if annotation.cause == PLACEHOLDER:
        return "placeholder"
    return None if annotation.run == runs[-1].id else "other run"


def find_statuses(
    failures: OwnersFailures,
    requests: Mapping[tuple[str, str], RetestStatus],
    annotations: Sequence[OwnerAnnotation],
    analyses: Sequence[AuditEvent],
) -> dict[str, RetestStatus]:
    """Return the status of each workload that has a failure or an annotation. ``requests`` is by run and workload."""
    failed_runs = failures.failed_runs()
    annotated = group_by(annotations, lambda annotation: annotation.workload)
    recorded = recorded_digests(analyses)
    statuses = {}
    for workload in (*failed_runs, *annotated):
        runs = failed_runs.get(workload, ())
        status = _most_urgent(workload, runs, failures, requests)
        is_idle = status.stage in (RetestStage.NOT_REQUESTED, RetestStage.AWAITS_ANALYSIS, RetestStage.NO_FAILURE)
        ignored = dict[str, ValueProblem]()
        working = {each.key for each in annotated.get(workload, ()) if not find_problem(each, runs)}
        for annotation in annotated.get(workload, ()):
            problem = find_problem(annotation, runs)
            is_new = annotation.digest not in recorded
            if problem and annotation.key in working:  # as when the pod template still has an earlier value
                continue
            if not (runs or is_new):
                ignored[annotation.key] = "closed"
            elif problem and (is_new or is_idle):
                ignored[annotation.key] = problem
            elif is_new:
                status = RetestStatus(RetestStage.RECEIVED)
        statuses[workload] = replace(status, run=runs[-1].id if runs else "", ignored=ignored)
    return statuses


def _most_urgent(
    workload: str, runs: Sequence[Run], failures: OwnersFailures, requests: Mapping[tuple[str, str], RetestStatus]
) -> RetestStatus:
    open_runs = [failure.judged.run for failure in failures.still_open if failure.workload == workload]
    if not open_runs:
        return RetestStatus(RetestStage.AWAITS_ANALYSIS if runs else RetestStage.NO_FAILURE)
    unrequested = RetestStatus(RetestStage.NOT_REQUESTED)
    if failures.is_blocking(workload):  # an earlier request has to wait for this analysis
        return unrequested
    statuses = (requests.get((run, workload), unrequested) for run in reversed(open_runs))
    return min(statuses, key=lambda status: list(RetestStage).index(status.stage))


def _latest_causes(analyses: Sequence[AuditEvent], failures: OwnersFailures) -> dict[str, int]:
    """Return the row of the latest cause that a person recorded for each workload, or for one of its failed runs."""
    by_run = group_by(failures.still_open, lambda failure: failure.judged.run)
    latest = dict[str, int]()
    for event in analyses:
        data = AnalysisData.of(event)
        if data.author != NO_AUTHOR:
            workloads = [data.workload] if data.workload else [each.workload for each in by_run.get(event.run, ())]
            latest |= dict.fromkeys(workloads, event.seq)
    return latest


def _read_attempts(ledger: Ledger, after: int) -> Mapping[str, Sequence[AuditEvent]]:
    """Return the FIRED events of each workload's requested retests since the row ``after``."""
    attempts = dict[str, list[AuditEvent]]()
    for fired in ledger.read({"phase": Phase.FIRED}, after=after, json='"retest":'):
        if retest := RunData.of(fired).retest:
            attempts.setdefault(retest.workload, []).append(fired)
    return attempts


def _read_status(
    ledger: Ledger, failure: OpenFailure, attempts: Sequence[AuditEvent], unfinished: Collection[str]
) -> RetestStatus:
    """Return what the ``attempts`` have made of a request. If the last one was denied, the status names its guard."""
    run = failure.judged.run
    status = RetestStatus(RetestStage.SCHEDULED, failed_run=run, monkey=failure.judged.entry)
    judged = group_by(ledger.read_runs({attempt.run for attempt in attempts}, Phase.JUDGED), lambda each: each.run)
    for attempt in attempts:
        if attempt.run in unfinished:
            return replace(status, stage=RetestStage.RUNNING, retest_run=attempt.run)
        outcomes = judged.get(attempt.run)
        if outcomes and _has_retested(failure, attempt, outcomes) and not was_interrupted(ledger, outcomes):
            left_open = why_left_open(run, failure.workload, outcomes).state
            return replace(status, stage=RetestStage.LEFT_OPEN, retest_run=attempt.run, left_open=left_open)

    for denied in ledger.query(run=attempts[-1].run, phase=Phase.DENIED) if attempts else ():
        after_approval = [row.guard for row in CheckedData.of(denied).decisions if not row.allowed]
        if guards := [*SummaryData.of(denied).denied_by, *after_approval]:
            return replace(status, retest_run=denied.run, guard=guards[0])
    return status


def was_interrupted(ledger: Ledger, outcomes: Sequence[AuditEvent]) -> bool:
    """Return True if a halt or our own restart disturbed a run that did not fail. Such a retest uses no request up.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    final = without_revised(outcomes)
    if "failed" in map(outcome_kind, final):
        return False
    if any(OutcomeData.of(judged).was_interrupted for judged in final):
        return True
    reverts = ledger.query(run=final[0].run, phase=Phase.REVERTED)
    return any(EndData.of(revert).why.code in INTERRUPTIONS for revert in reverts)


def _has_retested(failure: OpenFailure, attempt: AuditEvent, outcomes: Sequence[AuditEvent]) -> bool:
    """Return True if a judged attempt was for this failure, or for another one whose fault was just as good a test."""
    retest = RunData.of(attempt).retest
    if retest and retest.run == failure.judged.run:
        return True
    failed = OutcomeData.of(failure.judged)
    repeated = OutcomeData.of(outcomes[-1])
    is_same_fault = (repeated.fault, dependency_of(repeated)) == (failed.fault, dependency_of(failed))
    state = why_left_open(failure.judged.run, failure.workload, outcomes).state
    return is_same_fault and state not in ("other experiment", "other pod")
