"""Build the report for a period of time, such as the last month.

For each workload, the report shows its test results, what was done about each failure, and whether it was retested.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from datetime import datetime

from msgspec import Struct, field

from simian_army.core.events import Attempt, AuditEvent, Phase
from simian_army.core.payloads import SummaryData
from simian_army.core.printed_commands import simian
from simian_army.core.subjects import Location, Subject, name_with_cluster
from simian_army.core.text import join_first
from simian_army.core.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.coverage import untested_text
from simian_army.report.model import (
    STATUS_OF_WORD,
    Advice,
    Cause,
    LedgerRows,
    PeriodReport,
    Problem,
    Recurrence,
    Status,
    Workload,
    distinct,
    worst,
)
from simian_army.report.remedies import read_causes, same_causes, same_failures
from simian_army.report.runs import location_in, subjects_of
from simian_army.results.coverage import Coverage
from simian_army.results.faults import fault_result
from simian_army.results.model import Result, Word, sentence
from simian_army.results.record import RunRecord, read_record

NOT_YET = "not yet"

EMPTY = "This ledger is empty. If an in-cluster agent uses a different ledger, run this command in that agent's pod."

NAMED = 10
"""The maximum number of items, such as untested workloads, to list by name in the report's summary."""

AT_ONCE = 100
"""The number of faults whose events are loaded into memory at a time."""


class TestedFault(Value):
    """One injected fault and its result, for use in a report.

    ``tested`` describes the targeted workload and its revision, and ``location`` is its cluster, account or server.
    """

    attempt: Attempt
    result: Result
    tested: Subject
    location: Location | None


class WorkloadTests(Struct):
    """Accumulates one workload's fault results for a report.

    All results are counted, but only the failures and the latest result are stored in full.
    """

    latest: TestedFault
    words: Counter[Word] = field(default_factory=Counter)
    kinds: dict[str, None] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)

    def add(self, found: TestedFault, causes: tuple[Cause, ...]) -> None:
        """Add a fault's result. Results must be added in chronological order.

        If the workload failed under the same kind of fault earlier and has not been retested since, this result is
        recorded as the retest of that failure.
        """
        attempt, result = found.attempt, found.result
        retest = f"{attempt.at:%Y-%m-%d}: {_told(result)}"
        self.problems = [
            replace(problem, retest=retest) if (problem.fault, problem.retest) == (attempt.kind, NOT_YET) else problem
            for problem in self.problems
        ]
        if result.word == "failed":
            self.problems.append(Problem(attempt.run, attempt.at, attempt.kind, str(result), causes, NOT_YET))
        self.words[result.word] += 1
        self.kinds[attempt.kind] = None
        self.latest = found


def read_period(ledger: SqlLedger, since: datetime, until: datetime, fleet: str, cluster: str = "") -> PeriodReport:
    """Build a report of the faults from ``since`` onwards, excluding dry runs.

    The ledger rows for this period are also checked for tampering.

    ``cluster`` is the UID of the report's main cluster; by default, the one where the latest fault ran. A workload in
    any other cluster gets a separate entry, with the cluster added to its name.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    causes = read_causes(ledger)
    open_remedies = tuple(cause for found in causes.values() for cause in found if not cause.done)
    cluster = cluster or next((each.cluster for each in reversed(ledger.attempts(since)) if each.cluster), "")
    came_back = (*same_causes(causes, since), *same_failures(ledger, causes, since, until, cluster))
    tested: dict[str, WorkloadTests] = {}
    for found in _results(ledger, since):
        attempt = found.attempt
        name = name_with_cluster(attempt.group or attempt.name or attempt.target, attempt.cluster, cluster)
        workload = tested.setdefault(name, WorkloadTests(found))
        workload.add(found, tuple(causes.get(attempt.run, ())))
    workloads = tuple(_workload(name, found) for name, found in sorted(tested.items()))
    summary = _summary(workloads) if ledger.last_seq() else EMPTY
    return PeriodReport(
        title=f"What was tested from {since:%Y-%m-%d} to {until:%Y-%m-%d}",
        fleet=fleet,
        since=since,
        until=until,
        status=worst(workload.status for workload in workloads),
        summary=summary
        + _always_denied(ledger, since, tested)
        + _unreadable(ledger, since)
        + _follow_ups(open_remedies, came_back),
        workloads=workloads,
        advice=tuple(_advice(workloads, open_remedies)),
        evidence=_evidence(ledger, since),
        locations=tuple(distinct(each.latest.location for each in tested.values() if each.latest.location)),
        open_remedies=open_remedies,
        came_back=came_back,
    )


def with_coverage(report: PeriodReport, coverage: Coverage) -> PeriodReport:
    """Return the report with the test coverage table added.

    If any opted-in workload is untested, the new report's status cannot be ``passed``.
    """
    summary = " ".join(filter(None, (report.summary, f"{coverage.summary}.", untested_text(coverage))))
    is_complete = not (coverage.untested or coverage.gaps)
    return replace(report, status=_status(report, is_complete=is_complete), summary=summary, coverage=coverage)


def without_coverage(report: PeriodReport, error: str) -> PeriodReport:
    """Return the report with a note that test coverage is unknown because of ``error``.

    Use this if the workloads could not be listed. Without that list, the report cannot show which ones are untested.
    """
    summary = f"{report.summary} {sentence(f'coverage is unknown: {error}')}"
    return replace(report, status=_status(report, is_complete=False), summary=summary)


def _status(report: PeriodReport, *, is_complete: bool) -> Status:
    return "inconclusive" if report.status == "passed" and not is_complete else report.status


def _results(ledger: SqlLedger, since: datetime) -> Iterator[TestedFault]:
    """Yield each fault that began at or after ``since``, together with its result, oldest first."""
    attempts = [attempt for attempt in ledger.attempts(since) if attempt.at >= since]
    for first in range(0, len(attempts), AT_ONCE):
        some = attempts[first : first + AT_ONCE]
        runs: dict[str, RunRecord] = {}
        intents: dict[tuple[str, str], AuditEvent] = {}
        for event in ledger.read_runs({attempt.run for attempt in some}):
            if event.target:
                runs.setdefault(event.run, RunRecord()).add(event)
            if event.phase is Phase.INTENDED:
                intents[event.run, event.target] = event
        for attempt in some:
            fault = runs[attempt.run].faults.get(attempt.target)  # a harmful rollout has no fault
            if fault and fault.end_phase != Phase.DENIED:
                intent = intents[attempt.run, attempt.target]
                yield TestedFault(attempt, fault_result(fault), subjects_of(intent)[0], location_in([intent]))


def _told(result: Result) -> str:
    return f"{result.word}. {result}"


def _workload(name: str, tested: WorkloadTests) -> Workload:
    latest, result = tested.latest.attempt, tested.latest.result
    return Workload(
        name=name,
        status=STATUS_OF_WORD[result.word],
        tests=tested.words.total(),
        clean=tested.words["passed"],
        bad=tested.words["failed"],
        inconclusive=tested.words["inconclusive"],
        faults=tuple(tested.kinds),
        latest=latest.at,
        result=f"{latest.kind}: {_told(result)}",
        problems=tuple(tested.problems),
        tested=tested.latest.tested,
    )


def _summary(workloads: Sequence[Workload]) -> str:
    if not workloads:
        return "No fault was injected."
    tests, bad = sum(workload.tests for workload in workloads), sum(workload.bad for workload in workloads)
    if not bad:
        unknown = sum(workload.inconclusive for workload in workloads)
        return f"0 of {tests} tests failed" + (f"; {unknown} inconclusive." if unknown else ".")
    problems = [problem for workload in workloads for problem in workload.problems]
    names = ", ".join(workload.name for workload in workloads if workload.bad)
    without_cause = sum(not problem.causes for problem in problems)
    without_retest = sum(problem.retest == NOT_YET for problem in problems)
    missing = {"without a recorded cause": without_cause, "not retested yet": without_retest}
    open_ends = "".join(f"; {count} {what}" for what, count in missing.items() if count)
    is_over = all(workload.status != "failed" for workload in workloads)
    before = "No target failed its most recent test. Earlier, " if is_over else ""
    return f"{before}{bad} of {tests} tests failed: {names}{open_ends}."


def _always_denied(ledger: SqlLedger, since: datetime, tested: Container[str]) -> str:
    """Return a sentence that names the workloads for which guards denied every fault; empty if there are none.

    Denials recorded by older versions of Simian Army are ignored, because they do not name the workload.
    """
    names = dict.fromkeys(
        target.group or target.name
        for event in ledger.read({"phase": Phase.DENIED}, since=since)
        for target in SummaryData.of(event).denied
        if target.group is not None and not event.dry_run
    )
    denied = sorted(name for name in names if name not in tested)
    return f" Untested workloads (guards denied every fault): {join_first(denied, NAMED)}." if denied else ""


def _unreadable(ledger: SqlLedger, since: datetime) -> str:
    """Return a sentence that names the namespaces, regions or servers that a run could not read; empty if none."""
    fired = ledger.read({"phase": Phase.FIRED}, since=since, newest_first=True)
    gaps = dict.fromkeys(gap for event in fired if not event.dry_run for gap in read_record([event]).gaps)
    return f" {sentence('some runs could not read ' + join_first(list(gaps), NAMED, '; '))}" if gaps else ""


def _follow_ups(open_remedies: Sequence[Cause], came_back: Sequence[Recurrence]) -> str:
    """Return a summary of how many problems have recurred and how many fixes are outstanding.

    Return an empty string if there are none.
    """
    same = Counter(each.same for each in came_back)
    counts = {
        "Recurring causes": same["cause"],
        "Failures that recurred after being analysed": same["failure"],
        "Open remedies": len(open_remedies),
    }
    return "".join(f" {what}: {count}." for what, count in counts.items() if count)


def _advice(workloads: Sequence[Workload], open_remedies: Sequence[Cause]) -> Iterator[Advice]:
    """Yield the suggested next steps for the report.

    If any failures have no recorded cause, suggest inspecting and analysing the latest one. If any remedies (planned
    fixes) are open, show how to mark them as done.
    """
    waiting = [problem for workload in workloads for problem in workload.problems if not problem.causes]
    if waiting:
        run = max(waiting, key=lambda problem: problem.at).run
        yield Advice("See what happened", simian("report {}", run))
        yield Advice("Then record the cause", simian("analyse {}", run))
    if open_remedies:
        yield Advice("Once a remedy has been implemented, mark it as done", simian("analyse RUN --done NUMBER"))


def _evidence(ledger: SqlLedger, since: datetime) -> LedgerRows:
    """Check the ledger rows from ``since`` onwards for tampering. Return the range of rows checked and the result.

    Older rows are skipped, because they are outside the report and verification takes a minute per million rows.
    """
    first, last_seq = ledger.first_seq(since), ledger.last_seq()
    last = next(iter(ledger.query(after=last_seq - 1)), None)
    problems = ledger.verify(after=first - 1 if first else last_seq)
    verified = (
        f"Ledger verification failed: {join_first(problems, 3, '; ')}"
        if problems
        else "Ledger verification passed: these rows have not been altered"
    )
    return LedgerRows(first, last.seq if last else 0, last.hash if last else "", verified)
