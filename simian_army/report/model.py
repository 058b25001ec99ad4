"""The format-independent content of a report, read entirely from the ledger.

``runs.py`` and ``game_days.py`` build a ``Report`` for a run or a game day, and ``periods.py`` builds one for a period.
``markdown.py``, ``web_page.py`` and ``junit.py`` render them.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime
from typing import Literal

from msgspec import field

from simian_army.core.model.entities import Json
from simian_army.core.model.kubernetes.pods import PodEvent
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.tested_workloads import Location, Subject
from simian_army.core.util.values import Value
from simian_army.judge.model import Judgement, MetricStatus, Verdict
from simian_army.report.findings.recorded import TargetProblems
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.measurements import Measurement, SteadyStateResult
from simian_army.results.base.result import Result, ResultKind
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.base.workload_rows import WorkloadRow
from simian_army.results.fleet.coverage import Coverage
from simian_army.results.fleet.journey_table import JourneyTable
from simian_army.results.runs.view import RunStage

type Status = Literal["failed", "inconclusive", "passed", "skipped"]

WHOLE_DAY = "Steady state throughout the game day"
"""The title of the report section that covers a whole game day. Every other section covers one step."""

WORST_FIRST: Sequence[Status] = ("failed", "inconclusive", "passed", "skipped")


STATUS_OF_KIND: Mapping[ResultKind, Status] = {
    "failed": "failed",
    "inconclusive": "inconclusive",
    "not tested": "skipped",
    "passed": "passed",
}
"""The report status for each run result. JSON and JUnit reports use ``skipped`` for "not tested"."""

STATUS_OF_RESULT: Mapping[SteadyStateResult, Status] = {
    "held": "passed",
    "broken": "failed",
    "inconclusive": "inconclusive",
}
"""The report status for each steady-state result."""

STATUS_OF_VERDICT: Mapping[Verdict, Status] = {"pass": "passed", "fail": "failed", "inconclusive": "inconclusive"}
"""Maps the overall verdict of a metric comparison to a report status."""

STATUS_OF_METRIC: Mapping[MetricStatus, Status] = {
    "ok": "passed",
    "harmed": "failed",
    "inconclusive": "inconclusive",
    "missing": "inconclusive",
}
"""Maps the result of a metric comparison to a report status."""


def distinct[T](values: Iterable[T]) -> list[T]:
    """Return the values in order, without duplicates. Unlike a set, this works for unhashable values."""
    found: list[T] = []
    found.extend(value for value in values if value not in found)
    return found


def worst(statuses: Iterable[Status]) -> Status:
    """Return the worst of the statuses, or ``skipped`` if there are none."""
    return min(statuses, key=WORST_FIRST.index, default="skipped")


class CheckResult(Value):
    """One entry in a report's list of checks, which corresponds to a test case in JUnit.

    It holds the result of a fault or a steady-state probe, or the reason why a target was skipped. ``seconds`` is how
    long the check took.
    """

    name: str
    status: Status
    reason: str = ""
    seconds: float = 0.0


class InjectedFault(Value):
    """An injected fault, as shown in a report.

    - ``effect``: the effect observed on the target. ``end``: how the fault ended, such as ``reverted``; empty while it
      is active.
    - ``proof``: the target's verified state after the fault ended.
    - ``stopped_early``: why the fault was reverted before its deadline, if it was.
    - ``judged``: when the fault's result became known. ``was_late``: a workload had missed the recovery limit by then.
    - ``planned_end``: the fault's deadline; None for a momentary fault such as an eviction.
    - ``recovery_seconds``: how long the workload took to recover; None if it did not recover, or if that is unknown.
    - ``seconds``: how long the fault was active before its revert began.
    - ``steps``: what the platform, such as AWS FIS, did during the fault, and when. ``ran_its_course``: true if the
      platform ran the fault to completion.
    - ``pods``: the pod events during the fault. ``workload``: the target's workload, if it has one.
    - ``has_restarts``: true if callers were restarted before and after a delay. ``delayed`` and ``restored`` are when
      the delay began and ended, if that was not at the fault's injection and end.
    """

    target: str
    kind: str
    injected: datetime
    ended: datetime | None
    hold_seconds: float
    effect: str
    end: str
    proof: str
    outcome: str
    recovery_seconds: float | None
    stopped_early: str = ""
    judged: datetime | None = None
    seconds: float = 0.0
    planned_end: datetime | None = None
    steps: tuple[tuple[datetime, str], ...] = ()
    ran_its_course: bool = False
    pods: tuple[PodEvent, ...] = ()
    was_late: bool = False
    has_restarts: bool = False
    delayed: datetime | None = None
    restored: datetime | None = None
    workload: str = ""

    @property
    def is_held(self) -> bool:
        """True if the fault has a duration. Momentary faults, such as evictions, leave nothing to undo."""
        return self.hold_seconds > 0

    @property
    def is_cut_short(self) -> bool:
        """True if the fault has a planned end time, and either was stopped early or has not ended yet."""
        return self.planned_end is not None and bool(self.stopped_early or not self.ended)


class MeasuredProbe(Value):
    """A steady-state probe's result in one run, with all of its measurements in order.

    While it ``is_measuring``, the result is not known yet.
    """

    name: str
    result: SteadyStateResult
    reason: str
    measured: tuple[Measurement, ...]
    totals: RequestTotals | None = None
    is_measuring: bool = False

    @property
    def is_tolerated(self) -> bool:
        """True if the probe is configured with ``tolerated: true``, so it cannot fail the run."""
        return self.measured[-1].tolerated

    @property
    def status(self) -> Status:
        """The probe's status in the report.

        A probe that is allowed to fail (``tolerated: true``) is reported as ``skipped`` if it did not pass.
        """
        status = STATUS_OF_RESULT[self.result]
        return "skipped" if self.is_tolerated and status != "passed" else status


class Denied(Value):
    """A report entry that explains why a safety guard denied a fault.

    ``target`` is normally the target's name. Targets that were not eligible for selection share one entry per reason,
    in which ``target`` is a count such as ``3 not eligible``. ``change`` describes how to allow the fault, if known.
    """

    target: str
    guard: str
    reason: str
    change: str = ""


class Cause(Value):
    """One cause of a run's failure and its planned fix (``remedy``), as recorded by a user with ``simian analyse``.

    - ``number``: the cause's position among those recorded for the run, starting at 1.
    - ``at``: when the cause was recorded.
    - ``workloads``: the workloads that were blocked from further faults until this failure was analysed.
    - ``remedy``, ``owner``: empty if the user recorded only the cause.
    - ``done``: when the remedy was marked as done; None while it is open.
    - ``workload``: the only workload whose failure it explains; empty if it was recorded for the whole run.
    """

    why: str
    remedy: str
    owner: str
    run: str
    number: int
    at: datetime
    workloads: tuple[str, ...] = ()
    done: datetime | None = None
    workload: str = ""

    def explains(self, workload: str) -> bool:
        """Return True if the cause was recorded for this workload, or for its whole run."""
        return self.workload in ("", workload)

    @property
    def is_open(self) -> bool:
        """True if the cause has a remedy that is not done yet."""
        return bool(self.remedy) and not self.done


class Section(Value):
    """One section of a report. It covers a run, a game day step, or the probes that ran throughout a game day.

    - ``planned``, ``summary``: descriptions of the plan and of the result.
    - ``tested``: the workloads as they were during the run. ``location``: their cluster, account or server.
    - ``ended``: the end time; None while a fault is active or awaits approval.
    - ``judgement``: the metric comparison between affected and unaffected pods or instances, if one was made.
    - ``rollout``: the workload that was rolled out, if the run monitored a rollout instead of injecting a fault.
    - ``problems``: the findings of a read-only monkey, such as conformity.
    - ``verdict``: the result as it appears in ``--json`` output. Pages show its ``label`` and ``explanation``.
    - ``table``: see ``Result``.
    - ``stage`` and the fields after it: see ``RunView``. A step that has not started has no stage.
    """

    name: str
    status: Status
    summary: str
    planned: str
    run: str = ""
    started: datetime | None = None
    ended: datetime | None = None
    checks: tuple[CheckResult, ...] = ()
    faults: tuple[InjectedFault, ...] = ()
    probes: tuple[MeasuredProbe, ...] = ()
    denied: tuple[Denied, ...] = ()
    causes: tuple[Cause, ...] = ()
    advice: tuple[Advice, ...] = ()
    judgement: Judgement | None = None
    rollout: str = ""
    verdict: Json = field(default_factory=dict)
    tested: tuple[Subject, ...] = ()
    location: Location | None = None
    problems: tuple[TargetProblems, ...] = ()
    label: str = "not tested"
    explanation: Explanation = Explanation("")
    stage: RunStage | None = RunStage.FINISHED
    approved_by: tuple[str, ...] = ()
    halted_by: str = ""
    analysed_by: tuple[str, ...] = ()
    closed_by: tuple[str, ...] = ()
    table: tuple[WorkloadRow, ...] = ()

    @property
    def is_whole_day(self) -> bool:
        """True if this section holds the measurements that span a whole game day."""
        return self.name == WHOLE_DAY

    @property
    def planned_end(self) -> datetime | None:
        """The latest scheduled end time among the incomplete faults, or None if there are none.

        A fault is incomplete if it is still active or was ended early.
        """
        ends = (fault.planned_end for fault in self.faults if fault.is_cut_short)
        return max(filter(None, ends), default=None)


class LedgerRows(Value):
    """The range of ledger rows that a report is based on, so that the report can be audited.

    ``hash`` is the hash of the last row. The ledger is a hash chain, so this hash also depends on all earlier rows.
    ``verified`` describes the result of verifying the chain, and is empty if the chain was not verified.
    """

    first: int
    last: int
    hash: str
    verified: str = ""


class TestedWorkload(Value):
    """One workload's resilience tests, and their result."""

    report: ResilienceReport
    result: Result


class Project(Value):
    """The source code that a test outside a cluster ran. ``is_modified`` is True if it differs from the ``commit``."""

    name: str
    commit: str = ""
    is_modified: bool = False

    @property
    def version(self) -> str:
        """The commit in words; empty if it is unknown."""
        changes = " with uncommitted changes" if self.is_modified else ""
        return f"commit {self.commit}{changes}" if self.commit else ""


class Report(Value):
    """The report for a run or a game day.

    ``about`` identifies the report's subject, such as ``run ab12 of monkey pods``. ``resilience`` is None unless the
    run was one of resilience tests, which the package ``resilience`` renders. It is empty if they were denied.
    ``journeys`` has the current table of each journey that a game day ran.
    """

    id: str
    about: str
    title: str
    fleet: str
    by: str
    status: Status
    summary: str
    started: datetime | None
    ended: datetime | None
    dry_run: bool
    runs: tuple[Section, ...]
    evidence: LedgerRows
    verdict: Json = field(default_factory=dict)
    resilience: tuple[TestedWorkload, ...] | None = None
    project: Project | None = None
    label: str = "not tested"
    explanation: Explanation = Explanation("")
    stage: RunStage = RunStage.FINISHED
    journeys: Sequence[JourneyTable] = ()

    @property
    def table(self) -> tuple[WorkloadRow, ...]:
        """The rows of a run that reached several workloads. A game day has them in its steps."""
        return self.runs[0].table if len(self.runs) == 1 else ()

    @property
    def advice(self) -> tuple[Advice, ...]:
        """The suggested next steps from all runs, without duplicates."""
        return tuple(dict.fromkeys(step for run in self.runs for step in run.advice))

    @property
    def tested(self) -> list[Subject]:
        """The workloads that were tested. A workload that was tested at several revisions appears once for each."""
        return distinct(tested for run in self.runs for tested in run.tested)

    @property
    def locations(self) -> list[Location]:
        """The clusters, accounts and servers in which the runs took place."""
        return distinct(run.location for run in self.runs if run.location)


class Problem(Value):
    """A failed test of a workload, with its recorded causes.

    ``retest`` describes the result of the next test with the same fault kind. ``is_weakness`` is True if a resilience
    test failed: that names the cause, so it needs no analysis.
    """

    run: str
    at: datetime
    fault: str
    reason: str
    causes: tuple[Cause, ...]
    retest: str
    is_weakness: bool = False


class Workload(Value):
    """A summary of one workload's tests during the reporting period.

    - ``tests``: the total number of tests. A fault whose result is ``not tested`` does not count as one.
    - ``clean``, ``bad``, ``inconclusive``: how many tests passed, failed and were inconclusive.
    - ``faults``: the kinds of fault that were injected.
    - ``tested``: the workload's revision and images at the time of its last test.
    - ``latest_run``: the ID of that test's run. ``qualifier``: what that test leaves unproven, if it passed.
    """

    name: str
    status: Status
    tests: int
    clean: int
    bad: int
    inconclusive: int
    faults: tuple[str, ...]
    latest: datetime
    result: str
    problems: tuple[Problem, ...]
    tested: Subject
    latest_run: str = ""
    qualifier: str = ""


class Occurrence(Value):
    """One run in which a recurring problem appeared. ``causes`` is empty until a user analyses the run.

    If the problem is a cause shared by several runs, ``at`` is when that cause was recorded. If the problem is a
    workload that fails repeatedly, ``at`` is when the workload failed.
    """

    run: str
    at: datetime
    causes: tuple[Cause, ...]


class Recurrence(Value):
    """A problem seen in several runs.

    The ``same`` field indicates what the runs have in common:

    - ``"cause"``: they failed for the same reason.
    - ``"failure"``: the same workload failed under the same kind of fault.
    """

    same: Literal["cause", "failure"]
    what: str
    runs: tuple[Occurrence, ...]


class Week(Value):
    """The number of tests with each result in the week that begins on the Monday ``start``, in the fleet's zone.

    ``qualified`` counts the passes that leave something unproven. They are among the ``passed``.
    """

    start: date
    passed: int
    failed: int
    inconclusive: int
    qualified: int = 0

    @property
    def tests(self) -> int:
        """The number of tests with any of these results."""
        return self.passed + self.failed + self.inconclusive


class BrokenRule(Value):
    """A conformity rule, and the targets that break it."""

    rule: str
    severity: str
    targets: tuple[str, ...]


class Conformity(Value):
    """The problems that the latest conformity ``runs`` found, with the most severe first."""

    runs: tuple[str, ...]
    rules: tuple[BrokenRule, ...]


class PastGameDay(Value):
    """A game day in a period's report. ``label`` and ``headline`` describe its result."""

    id: str
    name: str
    by: str
    started: datetime
    status: Status
    label: str
    headline: str


class PeriodFailure(Value):
    """A workload's failure or weakness, which is either open today or was closed in the period.

    - ``fault``: the kind of fault, or the title of the resilience test.
    - ``explanation``: its next steps are those that remain to be done.
    - ``recorded``: the causes that people have recorded. ``is_analysed`` is also True if it needs none.
    - ``fixed``, ``fixed_by``: when a retest closed it, and in which run.
    """

    workload: str
    name: str
    owners: tuple[str, ...]
    run: str
    at: datetime
    fault: str
    explanation: Explanation
    recorded: tuple[str, ...] = ()
    is_analysed: bool = False
    fixed: datetime | None = None
    fixed_by: str = ""

    @property
    def cause(self) -> str:
        """The causes that people recorded, or else the one that the run recognised."""
        return "; ".join(self.recorded) or self.explanation.short_cause or "unknown"


class PeriodReport(Value):
    """The report for a period of time, such as the last month.

    It lists the tested workloads, recurring problems and all planned fixes (remedies) that are still outstanding.

    ``coverage`` is the test coverage at the end of the period, or None if the workloads could not be listed.
    ``failing`` names the workloads that are failing today, and ``fixed`` those that no longer are, because a
    retest in the period closed a failure. ``gaps`` are the sentences of the ``summary`` that say what the report
    lacks, or that the fleet is paused. ``conformity`` is None if no conformity monkey ran in the period.
    """

    title: str
    fleet: str
    since: datetime
    until: datetime
    status: Status
    summary: str
    workloads: tuple[Workload, ...]
    evidence: LedgerRows
    advice: tuple[Advice, ...] = ()
    locations: tuple[Location, ...] = ()
    open_remedies: tuple[Cause, ...] = ()
    came_back: tuple[Recurrence, ...] = ()
    coverage: Coverage | None = None
    failing: tuple[str, ...] = ()
    fixed: tuple[str, ...] = ()
    weeks: tuple[Week, ...] = ()
    gaps: tuple[str, ...] = ()
    conformity: Conformity | None = None
    game_days: tuple[PastGameDay, ...] = ()
    open_failures: tuple[PeriodFailure, ...] = ()
    fixed_failures: tuple[PeriodFailure, ...] = ()
    journeys: Sequence[JourneyTable] = ()
