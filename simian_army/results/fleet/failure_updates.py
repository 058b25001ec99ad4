"""Find the failures that an event has closed, or that a retest has left open, so that their owners can be notified."""

from collections.abc import Iterator, Sequence

from simian_army.core.events.event import AuditEvent, Phase, owners_by_workload
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.evidence.retests import Retest
from simian_army.core.plugins.protocols import FIXED
from simian_army.core.util.values import Value
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import qualified, sentence
from simian_army.results.explain.outcome_explanations import kind_for_owner, qualifier_for_owner
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.explain.retest_status import RetestStage, RetestStatus, retest_advice
from simian_army.results.fleet.retest_requests import OwnersFailures, was_interrupted
from simian_army.results.runs.closures import closed_by, closed_workloads, why_left_open
from simian_army.results.runs.failures import WRITTEN_OFF, read_open_failures

_STILL_OPEN = "still open"


class FailureUpdate(Value):
    """The effect of an ``event`` on a workload's failure in the outcome ``failed``. It names no other workload.

    ``result`` is ``passed`` or ``written off`` if the event closed the failure, and otherwise ``still open``.
    ``qualifier`` is what a pass leaves unproven.
    """

    workload: str
    failed: AuditEvent
    event: AuditEvent
    result: str
    explanation: Explanation
    qualifier: str = ""

    @property
    def is_closed(self) -> bool:
        """True unless a retest left the failure open."""
        return self.result != _STILL_OPEN

    @property
    def name(self) -> str:
        """The event under which notifiers get the update."""
        return FIXED if self.is_closed else Phase.JUDGED

    @property
    def owners(self) -> Sequence[str]:
        """The workload's owners when it failed, and its present ones."""
        both = (owners_by_workload(event).get(self.workload, ()) for event in (self.failed, self.event))
        return sorted(set[str]().union(*both))


def may_close_failures(event: AuditEvent) -> bool:
    """Return True for an outcome or a write-off."""
    return event.phase is Phase.JUDGED or event.key.startswith(f"{WRITTEN_OFF}/")


def read_updates(ledger: SqlLedger, event: AuditEvent) -> Iterator[FailureUpdate]:
    """Yield the updates that follow from a stored event. There are none unless it ``may_close_failures``.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    if event.dry_run or not event.seq:
        return
    for run, workload in closed_by(ledger, event):
        yield _closure(_read_failure(ledger, run, workload), workload, event)
    if event.phase is Phase.JUDGED:
        yield from _read_left_open(ledger, event)


def _closure(failed: AuditEvent, workload: str, event: AuditEvent) -> FailureUpdate:
    headline = f"The failure of {short_names(workload)} in run {failed.run} is closed."
    if event.phase is not Phase.JUDGED:
        is_deleted = WriteOffData.of(event).route == workload
        subject = "The workload was deleted and" if is_deleted else "The route or probe that had failed was"
        note = f"{subject} written off, so this is not a pass."
        return FailureUpdate(workload, failed, event, "written off", Explanation(headline, notes=(note,)))

    retests = workload_results(event)[workload].retests or ()
    raised_limits = next((f", but {each.reason}" for each in retests if _has_caveat(each, failed.run)), "")
    # Pods that survive can close their failure, even if the run tested no client.
    is_tested = kind_for_owner(event, [workload]) == "passed"
    qualifier = qualifier_for_owner(event, [workload]) if is_tested else "unmeasured"
    label = qualified("passed", qualifier)
    note = sentence(f"its {OutcomeData.of(event).fault} test in run {event.run} {label}{raised_limits}")
    return FailureUpdate(workload, failed, event, "passed", Explanation(headline, notes=(note,)), qualifier)


def _has_caveat(retest: Retest, run: str) -> bool:
    return retest.run == run and retest.state == "closed" and bool(retest.reason)


def _read_left_open(ledger: SqlLedger, judged: AuditEvent) -> Iterator[FailureUpdate]:
    """Yield the failures that a run was asked to retest and did not close, if this is its last outcome."""
    starts = map(RunData.of, ledger.query(run=judged.run, phase=Phase.FIRED))
    asked = {(fault.partition("/")[0], workload) for start in starts for workload, fault in start.must_close}
    still_open = [(run, workload) for run, workload in sorted(asked) if workload not in closed_workloads(ledger, run)]
    if not still_open:
        return
    outcomes = list(ledger.query(run=judged.run, phase=Phase.JUDGED))
    if outcomes[-1].seq != judged.seq or any(intent.run == judged.run for intent, _ in ledger.without_outcome()):
        return
    if was_interrupted(ledger, outcomes):  # a request still stands, so its owner has nothing to do
        return

    open_failures = read_open_failures(ledger, OutcomeData.of(judged).cluster, embedded=judged.embedded)
    blocks = [attempt for attempt in ledger.attempts(judged.at) if attempt.stopped]
    failed_runs = OwnersFailures(open_failures, blocks).failed_runs()
    for run, workload in still_open:
        if workload not in failed_runs:  # only an operator can retest it, and has seen the reason
            continue
        latest = failed_runs[workload][-1].id
        if latest == judged.run:  # it failed again, which has its own message
            continue
        why = why_left_open(run, workload, outcomes).state
        status = RetestStatus(RetestStage.LEFT_OPEN, latest, failed_run=run, retest_run=judged.run, left_open=why)
        advice = retest_advice(workload, status)
        headline = f"The failure of {short_names(workload)} in run {run} is still open."
        explanation = Explanation(headline, next=(advice,) if advice else ())
        yield FailureUpdate(workload, _read_failure(ledger, run, workload), judged, _STILL_OPEN, explanation)


def _read_failure(ledger: SqlLedger, run: str, workload: str) -> AuditEvent:
    """Return a run's last outcome that failed a workload."""
    outcomes = ledger.query(run=run, phase=Phase.JUDGED)
    results = ((judged, workload_results(judged).get(workload)) for judged in outcomes)
    return [judged for judged, own in results if own and own.result == "failed"][-1]
