"""Build the report for a period of time, such as the last month.

For each workload, the report shows its test results, what was done about each failure, and whether it was retested.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Container, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta
from functools import partial
from heapq import merge
from itertools import batched, islice
from operator import attrgetter

from msgspec import Struct, field

from simian_army.core.events.attempts import Pause
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.results import ResilienceData
from simian_army.core.events.payloads.runs import RunData, SummaryData
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.tested_workloads import Location, Subject, is_other_cluster, name_with_cluster
from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first
from simian_army.core.util.times import TimeForm, fleet_zone, format_time
from simian_army.core.util.values import Value, replace
from simian_army.ledger.latest_outcomes import find_latest_tests
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.coverage import STATUS_OF_STATE, untested_text
from simian_army.report.model import (
    STATUS_OF_KIND,
    Cause,
    LedgerRows,
    PeriodReport,
    Problem,
    Recurrence,
    Status,
    Week,
    Workload,
    distinct,
    worst,
)
from simian_army.report.period_activities import read_conformity, read_game_days
from simian_army.report.period_failures import Closure, read_fixed, read_open
from simian_army.report.remedies import causes_of, read_causes, same_causes, same_failures
from simian_army.report.runs import location_in, subjects_of
from simian_army.results.base.explanation import Advice
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import Result, ResultKind, sentence
from simian_army.results.base.result import result as result_of_kind
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.explain.outcome_explanations import explain_for_owner, kind_for_owner, qualifier_for_owner
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.fleet.coverage import Coverage, WorkloadCoverage, proves_resilience
from simian_army.results.resilience.closing import Unsettled, experiments_of, settle
from simian_army.results.resilience.history import summarize_tests
from simian_army.results.resilience.result import report_result
from simian_army.results.runs.closures import closed_by
from simian_army.results.runs.failures import WRITTEN_OFF, FailureLog, failures_in, read_analyses, retest_command
from simian_army.results.runs.view_reader import RunViews

NOT_YET = "not yet"
RETIRED = "written off"

RESILIENCE_TEST = "resilience test"
"""The name that replaces a fault kind for the tests of `simian test` and the resilience monkey."""

EMPTY = "This ledger is empty. If an in-cluster agent uses a different ledger, run this command with `kubectl simian`."

NAMED = 10
"""The maximum number of items, such as untested workloads, to list by name in the report's summary."""

AT_ONCE = 100
"""The number of faults whose events are loaded into memory at a time."""


class TestedFault(Value):
    """One injected fault, or one workload's resilience tests, and the result, for use in a report.

    ``name`` is the workload. ``tested`` describes its revision, and ``location`` is its cluster, account or server.
    ``report`` is set for resilience tests. ``limit`` says why a pass does not count for the workload, if it does not.
    For a fault, ``still_open`` has the runs in which the workload failed without a retest that closed the failure.
    ``closes`` has the runs whose failures of the workload it closed, which may be older than the period.
    """

    run: str
    at: datetime
    kind: str
    name: str
    cluster: str
    result: Result
    tested: Subject
    location: Location | None
    report: ResilienceReport | None = None
    still_open: frozenset[str] = frozenset()
    limit: str = ""
    closes: frozenset[str] = frozenset()


class WorkloadTests(Struct):
    """Accumulates one workload's results for a report.

    All results are counted, but only the failures and the latest result are stored in full. ``unresolved`` has, for
    each run, the weaknesses that it found and that no later test has closed or found again. ``open_runs`` are those in
    which the workload failed a fault, until a retest closes that failure. ``inherited`` has the open weaknesses from
    before the period. ``closures`` has an entry for each failure and weakness that a retest has closed.
    """

    latest: TestedFault
    inherited: Unsettled
    result_kinds: Counter[ResultKind] = field(default_factory=Counter)
    kinds: dict[str, None] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    unresolved: dict[str, Unsettled] = field(default_factory=dict)
    open_runs: set[str] = field(default_factory=set)
    closures: list[Closure] = field(default_factory=list)

    def add(self, found: TestedFault, causes: tuple[Cause, ...]) -> None:
        """Add a result. Results must be added in chronological order.

        A fault that closes a failure is recorded as its retest. Until then, the latest one that failed again is.
        """
        result = found.result
        retest = f"{format_time(found.at, TimeForm.DATE)}: {_told(found.result)}"
        retested = self._update_weaknesses(found, found.report) if found.report else self._update_failures(found)
        self.problems = [
            replace(problem, retest=retest) if problem.fault == found.kind and problem.run in retested else problem
            for problem in self.problems
        ]
        if result.kind == "failed":
            problem = Problem(found.run, found.at, found.kind, str(result), causes, NOT_YET)
            self.problems.append(replace(problem, is_weakness=found.report is not None))
        self.result_kinds[result.kind] += 1
        self.kinds[found.kind] = None
        self.closures += [Closure(found.name, run, found.run, found.at) for run in sorted(found.closes)]
        self.latest = found

    def _update_failures(self, found: TestedFault) -> set[str]:
        """Apply a fault's result, and return the earlier runs whose failures it has repeated or closed."""
        earlier = self.open_runs.intersection(each.run for each in self.problems if each.fault == found.kind)
        earlier.discard(found.run)
        if found.result.kind == "failed":
            self.open_runs.add(found.run)
            return earlier
        closed = earlier - found.still_open if found.result.kind == "passed" else set()
        self.open_runs -= closed
        return closed

    def _update_weaknesses(self, tested: TestedFault, report: ResilienceReport) -> set[str]:
        """Apply a report, and return the earlier runs all of whose weaknesses it has found again or ruled out."""
        found = {(test.title, each.id): each for test in report.tests for each in test.weaknesses}
        closed = {
            key: earlier
            for earlier, unsettled in {"": self.inherited, **self.unresolved}.items()
            for key in unsettled.keys() - settle(unsettled, report).keys() - found.keys()
        }
        for (_, weakness), earlier in sorted(closed.items()):
            self.closures.append(Closure(tested.name, earlier, tested.run, tested.at, weakness))

        self.inherited = settle(self.inherited, report)
        remaining = {
            earlier: {key: left for key, left in settle(unsettled, report).items() if key not in found}
            for earlier, unsettled in self.unresolved.items()
        }
        remaining[tested.run] = {key: experiments_of(each) for key, each in found.items() if not each.exempt}
        self.unresolved = {each: weaknesses for each, weaknesses in remaining.items() if weaknesses}
        return remaining.keys() - self.unresolved.keys()


def read_period(  # noqa: PLR0913 - the last three are optional
    ledger: SqlLedger,
    since: datetime,
    until: datetime,
    fleet: str,
    cluster: str = "",
    *,
    coverage: Coverage | None = None,
    find_leader: Callable[[], bool | None] = lambda: None,
) -> PeriodReport:
    """Build a report of the faults and resilience tests from ``since`` onwards, excluding dry runs.

    The ledger rows for this period are also checked for tampering.

    ``cluster`` is the UID of the report's main cluster; by default, the one where the latest fault ran. A workload in
    any other cluster gets a separate entry, with the cluster added to its name. With ``coverage``, the report fails
    if any workload has an open weakness today, and cannot pass if any opted-in workload is untested.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    causes = read_causes(ledger)
    open_remedies = tuple(cause for found in causes.values() for cause in found if cause.is_open)
    cluster = cluster or next((each.cluster for each in reversed(ledger.attempts(since)) if each.cluster), "")
    cluster = cluster or _cluster_of_last_test(ledger, since)
    came_back = (*same_causes(causes, since), *same_failures(ledger, causes, since, until, cluster))
    tested: dict[str, WorkloadTests] = {}
    by_week = Counter[tuple[date, str]]()
    faults = _fault_results(ledger, RunViews(ledger, until, find_leader), since)
    inherited = _read_earlier_weaknesses(ledger, since, cluster)
    for found in merge(faults, _test_results(ledger, since), key=attrgetter("at")):
        name = name_with_cluster(found.name, found.cluster, cluster)
        workload = tested.setdefault(name, WorkloadTests(found, inherited.get(name, {})))
        workload.add(found, causes_of(causes, found.run, found.name))
        by_week[_monday(found.at), found.result.kind] += 1
        by_week[_monday(found.at), "qualified"] += bool(found.result.qualifier)
    is_same_cluster = coverage and not is_other_cluster(coverage.cluster, cluster)
    rows = {row.id: row for row in coverage.workloads} if coverage and is_same_cluster else {}
    is_listed_in_full = coverage and is_same_cluster and not coverage.gaps
    deleted = {name for name, each in tested.items() if is_listed_in_full and _is_deleted(name, each.latest, rows)}
    existing = {name: each for name, each in tested.items() if name not in deleted}
    written_off = _read_written_off(ledger)
    workloads = tuple(_workload(name, found, rows.get(name), written_off) for name, found in sorted(tested.items()))
    still_open = {(run, each.latest.name) for each in existing.values() for run in each.open_runs} - written_off
    unlisted = {(run, workload) for run, workload in still_open if workload not in rows}
    open_failures = tuple(read_open(ledger, rows, unlisted))
    closures = [closure for each in tested.values() for closure in each.closures]
    summary = _summary(workloads) if ledger.last_seq() else EMPTY
    denied = _always_denied(ledger, since, tested)
    unreadable = _unreadable(ledger, since)
    report = PeriodReport(
        title=f"What was tested from {format_time(since, TimeForm.DATE)} to {format_time(until, TimeForm.DATE)}",
        fleet=fleet,
        since=since,
        until=until,
        status=worst(workload.status for workload in workloads),
        summary=" ".join(filter(None, (summary, denied, unreadable, _follow_ups(open_remedies, came_back)))),
        workloads=workloads,
        advice=(*_advice_for_failures(ledger, still_open), *_advice(open_remedies, coverage)),
        evidence=_evidence(ledger, since),
        locations=tuple(distinct(each.latest.location for each in tested.values() if each.latest.location)),
        open_remedies=open_remedies,
        came_back=came_back,
        failing=tuple(each.name for each in workloads if each.status == "failed" and each.name in existing),
        fixed=tuple(each.name for each in workloads if each.status != "failed" and tested[each.name].closures),
        weeks=tuple(_weeks(by_week, since, until)),
        gaps=tuple(filter(None, ("" if workloads else summary, unreadable))),
        conformity=read_conformity(ledger, since, rows),
        game_days=tuple(read_game_days(ledger, since)),
        open_failures=open_failures,
        fixed_failures=tuple(read_fixed(ledger, rows, closures)),
    )
    return _with_coverage(report, coverage) if coverage else report


def without_coverage(report: PeriodReport, error: str) -> PeriodReport:
    """Return the report with a note that test coverage is unknown because of ``error``.

    Use this if the workloads could not be listed. Without that list, the report cannot show which ones are untested.
    """
    gap = sentence(f"coverage is unknown: {error}")
    status = _status(report, is_complete=False)
    return replace(report, status=status, summary=f"{report.summary} {gap}", gaps=(*report.gaps, gap))


def with_pauses(report: PeriodReport, pauses: Sequence[Pause]) -> PeriodReport:
    """Return the report with a sentence about each current pause. Use this only for a period that ends now."""
    sentences = []
    for pause in pauses:
        subject = f"Monkey {pause.monkey}" if pause.monkey else "The fleet"
        sentences.append(f"{subject} is paused: {pause}.")
    return replace(report, summary=" ".join((report.summary, *sentences)), gaps=(*sentences, *report.gaps))


def _with_coverage(report: PeriodReport, coverage: Coverage) -> PeriodReport:
    failed = [workload.name for workload in coverage.failed]
    first = f"Open weaknesses in {join_first(failed, NAMED)}." if failed else ""
    summary = " ".join(filter(None, (first, report.summary, f"{coverage.summary}.", untested_text(coverage))))
    status = "failed" if failed else _status(report, is_complete=not (coverage.untested or coverage.gaps))
    failing = tuple(dict.fromkeys((*report.failing, *(workload.id for workload in coverage.failed))))
    return replace(report, status=status, summary=summary, coverage=coverage, failing=failing)


def _is_deleted(name: str, latest: TestedFault, listed: Container[str]) -> bool:
    """Return True if coverage lacks a workload. It never lists other clusters, or lone targets such as nodes."""
    return name == latest.name and short_names(name) != name and name not in listed


def _read_written_off(ledger: SqlLedger) -> set[tuple[str, str]]:
    """Return the run and the workload of each failure that a write-off closed."""
    events = ledger.with_key(f"{WRITTEN_OFF}/")
    return {(event.run, workload) for event in events for workload in WriteOffData.of(event).closed}


def _monday(moment: datetime) -> date:
    day = moment.astimezone(fleet_zone()).date()
    return day - timedelta(days=day.weekday())


def _weeks(counts: Mapping[tuple[date, str], int], since: datetime, until: datetime) -> Iterator[Week]:
    """Yield each week of the period, including those without tests."""
    for days in range(0, (_monday(until) - _monday(since)).days + 1, 7):
        start = _monday(since) + timedelta(days=days)
        yield Week(start, *(counts.get((start, kind), 0) for kind in ("passed", "failed", "inconclusive", "qualified")))


def _status(report: PeriodReport, *, is_complete: bool) -> Status:
    return "inconclusive" if report.status == "passed" and not is_complete else report.status


def _fault_results(ledger: SqlLedger, views: RunViews, since: datetime) -> Iterator[TestedFault]:
    """Yield the workloads' results in the faults that began at or after ``since`` and have a result, oldest first."""
    attempts = [attempt for attempt in ledger.attempts(since) if attempt.at >= since and not attempt.is_restart]
    failures = defaultdict[str, FailureLog](partial(FailureLog, ()))  # by cluster; only retests close these
    for some in batched(attempts, AT_ONCE, strict=False):
        events = ledger.read_runs({attempt.run for attempt in some})
        runs = views.of_several(list(group_by(events, attrgetter("run")).values()), is_brief=True)
        faults = {(run.record.run, fault.record.target): fault for run in runs for fault in run.faults}
        intents = {(event.run, event.target): event for event in events if event.phase is Phase.INTENDED}
        for attempt in some:
            view = faults.get((attempt.run, attempt.target))  # a harmful rollout has no fault
            if view and view.result:
                fault = view.record
                intent = intents[attempt.run, attempt.target]
                name = attempt.group or attempt.name or attempt.target
                about = attempt.run, attempt.at, attempt.kind, name, attempt.cluster
                subjects = subjects_of(intent)
                tested = TestedFault(*about, view.result, subjects[0], location_in([intent]))
                yield from _by_workload(ledger, tested, fault.judged, subjects, failures[attempt.cluster])


def _by_workload(
    ledger: SqlLedger, tested: TestedFault, judged: AuditEvent | None, subjects: Sequence[Subject], failures: FailureLog
) -> Iterator[TestedFault]:
    """Add an outcome to ``failures``, and yield a result for each workload that failed it or had a failure closed.

    The target's workload gets the fault's result, unless only others failed.
    """
    results = workload_results(judged) if judged else {}
    open_before = {(failure.workload, failure.judged.run) for failure in failures}
    if judged:
        failures.add(judged, results)
    closed = open_before - {(failure.workload, failure.judged.run) for failure in failures}
    for name, own_result in results.items():  # `failures` lacks those from before the period
        retested = (retest.run for retest in own_result.retests or () if retest.state == "closed")
        closed |= {(name, run) for run in retested if judged and (run, name) in closed_by(ledger, judged)}
    failed = [name for name, result in results.items() if result.result == "failed"]
    closed = {(name, run) for name, run in closed if name not in failed}  # in old ledgers, a failure replaces another
    names = dict.fromkeys((*(failed or [tested.name]), *sorted(name for name, _ in closed)))

    for name in names:
        still_open = frozenset(failure.judged.run for failure in failures if failure.workload == name)
        closes = frozenset(run for workload, run in closed if workload == name)
        own = replace(tested, name=name, still_open=still_open, closes=closes)
        if name != tested.name:
            own = replace(own, tested=next((each for each in subjects if each.name == name), Subject(name)))
        has_own_result = len(failed) > 1 or name != (failed or [tested.name])[0]
        if judged and has_own_result:
            result = result_of_kind(kind_for_owner(judged, [name]), explain_for_owner(judged, [name]))
            own = replace(own, result=replace(result, qualifier=qualifier_for_owner(judged, [name])))
        yield own


def _test_results(ledger: SqlLedger, since: datetime) -> Iterator[TestedFault]:
    """Yield the result of each workload's resilience tests that ended at or after ``since``, oldest first."""
    events = ledger.read({"phase": Phase.TESTED}, since=since)
    while some := list(islice(events, AT_ONCE)):
        runs, intents = _read_runs(ledger, {event.run for event in some})
        for event in some:
            data = ResilienceData.of(event)
            fault = runs.get(event.run, RunRecord()).faults.get(event.target)
            if (report := data.report) is None or (fault and fault.stuck and fault.end is None):
                continue  # a test pod that cannot be removed counts as a failed fault
            found = fault_result(fault) if fault else report_result(report)
            passed = (test.name for test in report.tests if test.result == "passed" and not test.omitted)
            limit = ""
            if found.kind == "passed" and not any(map(proves_resilience, passed)):
                scope = "selected experiments" if any(test.omitted for test in report.tests) else "startup test"
                limit = f" Only the {scope} passed, which does not show that the workload is resilient."
            intent = intents.get((event.run, event.target))
            subject = subjects_of(intent)[0] if intent else Subject(report.workload, None, report.revision or None)
            about = event.run, event.at, RESILIENCE_TEST, report.workload, data.cluster
            yield TestedFault(*about, found, subject, location_in([event]), report, limit=limit)


def _read_earlier_weaknesses(ledger: SqlLedger, since: datetime, cluster: str) -> dict[str, Unsettled]:
    """Return each workload's weaknesses that were open at ``since``; none if no later test could have closed them."""
    first = next(ledger.read({"phase": Phase.TESTED}, since=since), None)
    earlier = find_latest_tests(ledger.database, embedded=first.embedded, before=first.seq) if first else ()
    return {
        workload: {key: each.unsettled for key, each in tests.weaknesses.items() if not each.weakness.exempt}
        for workload, tests in summarize_tests(earlier, cluster).items()
    }


def _read_runs(ledger: SqlLedger, ids: set[str]) -> tuple[dict[str, RunRecord], dict[tuple[str, str], AuditEvent]]:
    """Return the record of each of these runs, and their INTENDED events by run and target."""
    runs: dict[str, RunRecord] = {}
    intents: dict[tuple[str, str], AuditEvent] = {}
    for event in ledger.read_runs(ids):
        if event.target:
            runs.setdefault(event.run, RunRecord()).add(event)
        if event.phase is Phase.INTENDED:
            intents[event.run, event.target] = event
    return runs, intents


def _cluster_of_last_test(ledger: SqlLedger, since: datetime) -> str:
    last = next(ledger.read({"phase": Phase.TESTED}, since=since, newest_first=True), None)
    return ResilienceData.of(last).cluster if last else ""


def _told(result: Result) -> str:
    return f"{result.label}. {result}"


def _workload(
    name: str, tested: WorkloadTests, today: WorkloadCoverage | None, written_off: Container[tuple[str, str]]
) -> Workload:
    """Summarise a workload. Its row in the coverage table, if it has one, decides which weaknesses are open."""
    latest = tested.latest
    result = tested.latest.result
    retired = {run for run in tested.open_runs if (run, latest.name) in written_off}
    in_period = sorted(weakness for found in tested.unresolved.values() for _, weakness in found)
    in_period += [problem.fault for problem in tested.problems if problem.run in tested.open_runs - retired]
    weaknesses = dict.fromkeys([each.name for each in today.weaknesses] if today else in_period)
    status: Status = "inconclusive" if latest.limit else STATUS_OF_KIND[result.kind]
    remark = latest.limit
    if weaknesses:
        remark = "" if status == "failed" else f" Still open: {', '.join(weaknesses)}."
        status = "failed"
    elif today and latest.report and status == "failed":
        status = STATUS_OF_STATE[today.state]
        remark = " Since then, each weakness has been exempted or closed."
    elif latest.run in retired:
        status = "inconclusive"
        remark = " Since then, the failure has been written off."
    return Workload(
        name=name,
        status=status,
        tests=tested.result_kinds.total() - tested.result_kinds["not tested"],
        clean=tested.result_kinds["passed"],
        bad=tested.result_kinds["failed"],
        inconclusive=tested.result_kinds["inconclusive"],
        faults=tuple(tested.kinds),
        latest=latest.at,
        result=f"{latest.kind}: {_told(result)}{remark}",
        problems=tuple(replace(each, retest=RETIRED) if each.run in retired else each for each in tested.problems),
        tested=tested.latest.tested,
        latest_run=latest.run,
        qualifier=result.qualifier,
    )


def _summary(workloads: Sequence[Workload]) -> str:
    if not workloads:
        return "No fault was injected."
    tests = sum(workload.tests for workload in workloads)
    bad = sum(workload.bad for workload in workloads)
    if not bad:
        unknown = sum(workload.inconclusive for workload in workloads)
        return f"0 of {tests} tests failed" + (f"; {unknown} inconclusive." if unknown else ".")
    problems = [problem for workload in workloads for problem in workload.problems]
    names = ", ".join(workload.name for workload in workloads if workload.bad)
    without_cause = sum(not (problem.causes or problem.is_weakness) for problem in problems)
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
    return f"Untested workloads (guards denied every fault): {join_first(denied, NAMED)}." if denied else ""


def _unreadable(ledger: SqlLedger, since: datetime) -> str:
    """Return a sentence that names the namespaces, regions or servers that a run could not read; empty if none."""
    fired = ledger.read({"phase": Phase.FIRED}, since=since, newest_first=True)
    gaps = dict.fromkeys(gap for event in fired if not event.dry_run for gap in RunData.of(event).gaps)
    return sentence(f"some runs could not read {join_first(list(gaps), NAMED, '; ')}") if gaps else ""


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
    return " ".join(f"{what}: {count}." for what, count in counts.items() if count)


def _advice_for_failures(ledger: SqlLedger, still_open: Collection[tuple[str, str]]) -> Iterator[Advice]:
    """Yield the next command for each open failure, newest first: its analysis, or else its retest."""
    of_runs = failures_in(ledger.read_runs({run for run, _ in still_open}, Phase.JUDGED), read_analyses(ledger))
    failures = [failure for key, failure in of_runs.items() if key in still_open]
    if len(failures) == 1:
        yield Advice("See what happened", simian("report {}", failures[0].run))
    for failure in sorted(failures, key=attrgetter("at"), reverse=True)[:NAMED]:
        if failure.is_analysed:
            yield Advice(f"Retest {failure.name} after the fix", retest_command(failure.run, failure.target))
        else:
            yield Advice(f"Fix {failure.name}, and record the cause", failure.analyse_command)
    if len(failures) > NAMED:
        yield Advice(f"See all {len(failures)} failures", simian("status"))


def _advice(open_remedies: Sequence[Cause], coverage: Coverage | None) -> Iterator[Advice]:
    """Yield the next steps for weaknesses, which need a fix but no analysis, and for open remedies."""
    weak = (row for row in (coverage.failed if coverage else ()) if any(each.advice for each in row.weaknesses))
    if row := next(weak, None):
        yield Advice(f"See how to fix the weaknesses of {row.name}", simian("why {}", row.name))
    if open_remedies:
        yield Advice("Once a remedy has been implemented, mark it as done", simian("analyse RUN --done NUMBER"))


def _evidence(ledger: SqlLedger, since: datetime) -> LedgerRows:
    """Check the ledger rows from ``since`` onwards for tampering. Return the range of rows checked and the result.

    Older rows are skipped, because they are outside the report and verification takes a minute per million rows.
    """
    first = ledger.first_seq(since)
    last_seq = ledger.last_seq()
    last = next(iter(ledger.query(after=last_seq - 1)), None)
    problems = ledger.verify(after=first - 1 if first else last_seq)
    verified = (
        f"Ledger verification failed: {join_first(problems, 3, '; ')}"
        if problems
        else "Ledger verification passed: these rows have not been altered"
    )
    return LedgerRows(first, last.seq if last else 0, last.hash if last else "", verified)
