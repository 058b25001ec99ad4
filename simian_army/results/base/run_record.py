"""Reconstruct the history of a run and each of its faults from the run's events."""

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.event import ENDS, AuditEvent, Phase, target_name
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.events.payloads.faults import (
    CheckedData,
    DelayData,
    EffectData,
    EndData,
    IntentData,
    PendingData,
    RestartData,
)
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import OutcomeData, ResilienceData, SteadyStateData
from simian_army.core.events.payloads.runs import DecisionRow, FailureData, RunData, SkipData, SummaryData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.evidence.alerts import AlertResult
from simian_army.core.evidence.fault_evidence import FaultEvidence
from simian_army.core.model.entities import Json
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.request_plots import merge_plots
from simian_army.core.util.text import span
from simian_army.core.util.values import replace
from simian_army.results.base.authors import author_of
from simian_army.results.base.measurements import WORST, Conclusion, conclusion_of
from simian_army.results.base.sent_requests import RequestTotals

ROLLOUT = "rollout"
"""The ``rule`` name of the ledger event that marks the start of a workload's post-rollout monitoring.

The event is stored as a finding, under the key ``rollout/<run id>``.
"""

ROLLBACK_CHECK = "rollback-check"
"""The ``rule`` name used in the ledger to record that the steady state recovered after a rollback."""

FAULT_PHASES = frozenset({Phase.INTENDED, *ENDS}) - {Phase.DENIED}
"""The types of ledger event (phases) that record the start or end of a fault."""

TOLERANCE = 1.0
"""A fault that ends within this many seconds of its deadline counts as having lasted its full duration."""

SCRAPE_WAIT = timedelta(seconds=850)
"""How long a run waits for the longest ``proxy_timeout``, and for two scrapes at an interval of two minutes."""

CLOUDWATCH_WAIT = timedelta(minutes=10)
"""How long a run waits for three minutes of a load balancer's metrics that are late, and keep changing."""

TIME_IS_OVER = Reason(Code.TIME_OVER, "its duration elapsed")
RAN_ITS_COURSE = Reason(Code.COMPLETED, "it completed")
AS_PLANNED = (Code.TIME_OVER, Code.COMPLETED)
HARM = (Code.STEADY_STATE_BROKEN, Code.POD_CRASHED)
"""The reason codes that indicate harm. If a fault is reverted for one of these reasons, its run fails."""

MAY_NAME_BYSTANDERS = (*HARM, Code.PREEMPTED, Code.STEADY_STATE_UNKNOWN)
"""The reason codes whose text may name a workload that was not known to be involved, and may be another tenant's."""

UNDONE = "another user or controller undid the fault"
"""The message to report if a fault's effect disappears before Simian Army has reverted the fault."""


class FaultRecord(Struct):
    """A single fault in a run, together with the events that determine its result.

    - ``group``: the target's workload, if any. ``effect``: the latest observation of the fault's effect.
    - ``end``: the event that ended the fault. ``stuck``: the first event that reports the fault as stuck.
    - ``judged``: the event that records the fault's outcome. ``harm``: a later event that changed the outcome to
      a failure.
    - ``later``: the same as ``end``, but set only if the result was already known when the fault ended.
    - ``recovery_limit``: the time limit for the affected workloads to recover.
    - ``reads_counters``: True if the outcome also waits for Prometheus, or for a load balancer's metrics.
    - ``is_test``: True for a resilience test. ``report`` and ``activity`` then hold the results so far and the current
      activity.
    - ``obstacle``: what blocks the recovery, if that is known.
    - ``counters_note``: why the counters are still read after the recovery, and what they have shown.
    - ``params``: the fault's parameters.
    - ``is_restart``: True for an eviction that restarts a caller of a latency fault. It has no result of its own.

    For a fault with proxy pods:

    - ``delayed``: when its delay began; None until then.
    - ``has_restarts``: True if its callers are restarted. ``hold`` is then the duration of the delay alone,
      ``delay_until`` its planned end, and ``restored`` the event that removed it.
    """

    target: str
    name: str
    kind: str
    injected: datetime
    deadline: datetime
    hold: float
    group: str = ""
    effect: AuditEvent | None = None
    end: AuditEvent | None = None
    stuck: AuditEvent | None = None
    judged: AuditEvent | None = None
    harm: AuditEvent | None = None
    later: AuditEvent | None = None
    recovery_limit: timedelta = timedelta(0)
    platform: str = ""
    report: ResilienceReport | None = None
    activity: str = ""
    is_test: bool = False
    params: Json = field(default_factory=dict)
    is_restart: bool = False
    delayed: datetime | None = None
    has_restarts: bool = False
    delay_until: datetime | None = None
    restored: AuditEvent | None = None
    reads_counters: bool = False
    obstacle: str = ""
    counters_note: str = ""

    @property
    def outcome_limit(self) -> timedelta:
        """How long the outcome may take after the fault's end. After the recovery, counters have the limit again."""
        delay = CLOUDWATCH_WAIT if self.platform == "aws" else SCRAPE_WAIT
        counters = self.recovery_limit + delay if self.reads_counters else timedelta(0)
        return self.recovery_limit + counters

    @property
    def is_held(self) -> bool:
        """True if the fault has a duration and must be reverted.

        Momentary faults, such as an eviction, leave nothing to undo.
        """
        return self.hold > 0

    @property
    def over(self) -> bool:
        """True if the fault's result is known."""
        return bool(self.judged or self.stuck or (self.is_test and self.end))

    @property
    def ending(self) -> EndData:
        """The data of the event that ended the fault; empty while the fault is active."""
        return EndData.of(self.end) if self.end else EndData()

    @property
    def judgement(self) -> OutcomeData:
        """The fault's stored outcome. The fields are empty if there is no outcome yet."""
        return OutcomeData.of(self.judged) if self.judged else OutcomeData()

    @property
    def end_phase(self) -> str:
        """How the fault ended, such as ``reverted``. This is the phase of the ledger event that ended it.

        For a fault that has not ended, the value is ``stuck`` if it could not be reverted, and empty otherwise.
        """
        last = self.end or self.stuck
        return str(last.phase) if last else ""

    @property
    def ended(self) -> datetime | None:
        """The time at which the fault ended, or None if it is still active.

        A fault that cannot be reverted is treated as having ended when it was first reported as stuck.
        """
        last = self.end or self.stuck
        return last.at if last else None

    @property
    def began(self) -> datetime:
        """When the fault's delay began or its first injector became active, if known; otherwise, its injection."""
        evidence = self.judgement.evidence
        if evidence and evidence.packets and evidence.packets.since:
            return max(self.injected, datetime.fromtimestamp(evidence.packets.since, UTC))
        return self.delayed or self.injected

    @property
    def seconds(self) -> float:
        """The seconds from when the fault ``began`` to the start of its revert; 0 if that is not known."""
        if self.revert_began is None or self.ending.is_unwatched or (self.has_restarts and self.delayed is None):
            return 0.0
        return max(0.0, (self.revert_began - self.began).total_seconds())

    @property
    def revert_began(self) -> datetime | None:
        """When the fault's revert began; None if it is still active."""
        event = self.restored or self.end
        return event.at - timedelta(seconds=EndData.of(event).took or 0.0) if event else None

    @property
    def why(self) -> Reason:
        """The reason why the fault was reverted."""
        ending = self.ending
        return ending.why or Reason(Code.OTHER, ending.reason)

    @property
    def ran_its_course(self) -> bool:
        """True if the fault ended because the platform completed it, as with a finished FIS experiment."""
        return self.why.code is Code.COMPLETED

    @property
    def early(self) -> bool:
        """True if the fault was reverted before its deadline."""
        if not self.is_held or self.end is None or self.end.phase is not Phase.REVERTED:
            return False
        revert_began = max(self.revert_began or self.injected, self.injected)
        return is_early(self.why, (self.deadline - revert_began).total_seconds())

    @property
    def outcome(self) -> str:
        """The fault's stored outcome, such as ``clean`` or ``bad``; empty if there is none yet."""
        return self.judgement.outcome

    @property
    def recovery_seconds(self) -> float | None:
        """How many seconds the target's workload took to recover; None if it did not recover or the time is unknown."""
        return self.judgement.recovered

    @property
    def proof(self) -> str:
        """The verified state of the target when the fault ended."""
        return detail_of(self.end or self.stuck)


class RunRecord(Struct):
    """The state of one run, built from its events.

    - ``began``: the run's start time. ``all_injected``: true if the run will inject no more faults.
    - ``error``: why the run could not be carried out.
    - ``would_be_injected``: the names of the targets that would be affected if this were not a dry run.
    - ``pending``: the name and approval command of each target whose fault awaits approval, by target ID.
      ``approval_ends`` has the time at which each of those requests expires.
    - ``fired``: the data of the run's first event. ``summary``: the data of its last event, including the denials.
    - ``withdrawn``: ``(target name, reason)`` for each fault that was denied just before its injection.
    - ``late_decisions``: the guards' decisions on those faults.
    - ``measured``: the raw data of the steady-state measurements. Parse it with ``measurements_in``.
    - ``last_measured``: when the latest of those was stored. ``last_event``: when any event last was.
    - ``unmeasured``: why no test requests were sent to some workloads, even though the ``traffic`` setting is on.
    - ``is_part``: true if the run is a step of a game day that counts test requests across all of its steps.
    - ``alerts``: the checks of the alerts that its step expected. The game day stores them, and not the run.
    - ``reports``: true if the monkey is read-only. ``findings``: the findings reported by the monkey or by rollout
      monitoring.
    - ``restarts``: each completed round of evictions from a caller of a latency fault.
    - ``notes``: the ignored annotations of its faults' workloads, and the parameters of a dry run.
    - ``analyses``: the events in which users recorded why the run, or one of its workloads, failed.
    """

    run: str = ""
    entry: str = ""
    began: datetime | None = None
    all_injected: bool = False
    dry_run: bool = False
    faults: dict[str, FaultRecord] = field(default_factory=dict)
    would_be_injected: list[str] = field(default_factory=list)
    summary: SummaryData = field(default_factory=SummaryData)
    fired: RunData = field(default_factory=RunData)
    withdrawn: list[tuple[str, str]] = field(default_factory=list)
    late_decisions: list[DecisionRow] = field(default_factory=list)
    pending: dict[str, tuple[str, str]] = field(default_factory=dict)
    error: str = ""
    reports: bool = False
    findings: list[AuditEvent] = field(default_factory=list)
    harm: AuditEvent | None = None
    measured: list[Json] = field(default_factory=list)
    unmeasured: list[Reason] = field(default_factory=list)
    is_part: bool = False
    alerts: Sequence[AlertResult] = ()
    planned_tests: list[ResilienceReport] = field(default_factory=list)
    conclusions: list[Conclusion] = field(default_factory=list)
    restarts: list[RestartData] = field(default_factory=list)
    analyses: list[AuditEvent] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    last_measured: datetime | None = None
    last_event: datetime | None = None
    approval_ends: dict[str, datetime] = field(default_factory=dict)

    @property
    def injected(self) -> list[FaultRecord]:
        """The faults that were injected, without the evictions that only restarted callers."""
        return [fault for fault in self.faults.values() if fault.end_phase != Phase.DENIED and not fault.is_restart]

    @property
    def evidence(self) -> list[FaultEvidence]:
        """The evidence of each injected fault that has an outcome. Earlier releases stored none."""
        return [evidence for fault in self.injected if (evidence := fault.judgement.evidence)]

    @property
    def is_measured_by_game_day(self) -> bool:
        """True if a game day sent requests during the run, which the run's own events do not count."""
        if self.is_part or self.requests:
            return self.is_part
        return any(fault.judgement.has_requests for fault in self.injected)

    @property
    def restarted_pods(self) -> Counter[str]:
        """The number of pods that each caller lost to the restarts of both rounds."""
        evictions = (fault for fault in self.faults.values() if fault.is_restart and fault.end_phase != Phase.DENIED)
        return Counter(eviction.group for eviction in evictions)

    @property
    def over(self) -> bool:
        """True if the run and all of its faults have ended."""
        return self.all_injected and not self.pending and all(fault.over for fault in self.injected)

    @property
    def test_reports(self) -> list[ResilienceReport]:
        """The run's resilience test reports.

        In a dry run, the reports describe the tests that would have run.
        """
        return [*self.planned_tests, *(fault.report for fault in self.injected if fault.report)]

    @property
    def cut_short(self) -> bool:
        """True if a fault ended early, or if the run may not have injected all of its faults."""
        return not self.all_injected or any(fault.early for fault in self.injected)

    @property
    def gaps(self) -> list[str]:
        """The namespaces, regions or servers that could not be searched for targets, each with the reason."""
        return list(self.fired.gaps)

    @property
    def rollout(self) -> AuditEvent | None:
        """If this run monitored a rollout, the ledger event that identifies the rollout; otherwise None."""
        return next((event for event in self.findings if FindingData.of(event).rule == ROLLOUT), None)

    @property
    def steady_state(self) -> Conclusion | None:
        """The worst result of the run's steady-state checks; None if nothing was measured or there was no fault."""
        if self.conclusions:
            return min(reversed(self.conclusions), key=lambda conclusion: WORST.index(conclusion.result))
        if self.measured and self.injected:
            return Conclusion("inconclusive", "the steady-state measurement was not completed")
        return None

    @property
    def requests(self) -> list[RequestTotals]:
        """Request statistics, such as the numbers sent and failed, for each probe that sent traffic."""
        return [totals for conclusion in self.conclusions for totals in conclusion.requests]

    def add(self, event: AuditEvent) -> None:
        """Apply one of the run's events. Events must be added in order."""
        self.run = event.run or self.run
        self.entry = event.entry or self.entry
        self.dry_run = event.dry_run
        self.last_event = event.at
        if is_analysis(event):
            self.analyses.append(event)
        elif event.phase is Phase.FOUND:
            self.findings.append(event)
        elif event.phase is Phase.RESTARTED:
            self.restarts.append(RestartData.of(event))
        elif event.target:
            self._add_to_fault(event)
        else:
            self._add_to_run(event)

    def expire_approvals(self, now: datetime) -> None:
        """Count each fault whose approval is overdue as denied, even if no agent has recorded that."""
        for target in [target for target in self.pending if self.approval_ends[target] <= now]:
            name, _ = self.pending.pop(target)
            self.withdrawn.append((name, "the fault was not approved in time"))

    def _add_to_run(self, event: AuditEvent) -> None:
        if event.phase is Phase.FIRED:
            self.began = event.at
            self.fired = RunData.of(event)
            self.reports = self.fired.reports_only
        elif event.phase in (Phase.DENIED, Phase.CLOSED):
            self.all_injected = True
            self.summary = self.summary or SummaryData.of(event)
            self.reports = self.reports or SummaryData.of(event).reports_only
        elif event.phase is Phase.MEASURED:
            self._add_measured(event)
        elif event.phase is Phase.CONCLUDED:
            self.conclusions.append(conclusion_of(event.data))
        elif event.phase in (Phase.SKIPPED, Phase.FAILED):
            self.all_injected = True
            self.error = SkipData.of(event).reason or FailureData.of(event).error

    def _add_measured(self, event: AuditEvent) -> None:
        if why := SteadyStateData.of(event).unmeasured:
            self.unmeasured.append(why)
        else:
            self.measured.append(event.data)
            self.last_measured = event.at

    def _add_to_fault(self, event: AuditEvent) -> None:
        self.pending.pop(event.target, None)
        if event.phase in (Phase.SKIPPED, Phase.INTENDED):
            self.notes += CheckedData.of(event).notes
        if event.phase is Phase.PENDING:
            self.pending[event.target] = target_name(event), PendingData.of(event).approve
            self.approval_ends[event.target] = PendingData.of(event).until
        elif event.phase is Phase.SKIPPED:
            self.would_be_injected.append(target_name(event))
            self.planned_tests += filter(None, [ResilienceData.of(event).report])
        elif event.phase is Phase.DENIED and event.target not in self.faults:
            denied = CheckedData.of(event)
            self.withdrawn.append((target_name(event), denied.reason))
            self.late_decisions += denied.decisions
        elif event.phase is Phase.INTENDED:
            self.faults[event.target] = _fault(event)
        elif fault := self.faults.get(event.target):
            _add(fault, event)
            _add_delay(fault, event)
        elif is_bad_outcome(event):  # after a rollout
            self.harm = event


def read_record(events: Iterable[AuditEvent], *, all_injected: bool = False) -> RunRecord:
    """Build a ``RunRecord`` from a run's events.

    Pass ``all_injected=True`` if you know that the run will inject no more faults, even if the events do not show that.
    """
    record = RunRecord()
    for event in events:
        record.add(event)
    record.all_injected = record.all_injected or all_injected
    return record


def detail_of(event: AuditEvent | None) -> str:
    """Return an event's ``detail`` text, falling back to its reason.

    Return an empty string if ``event`` is None.
    """
    data = AnyData.of(event) if event else AnyData()
    return data.detail or data.why or data.reason


def describe_author(event: AuditEvent) -> str:
    """Say who set or lifted a halt, or approved a run, and why."""
    author = author_of(event)
    return ": ".join(filter(None, (author and f"by {author}", detail_of(event)))) or "the halt was lifted"


def _fault(intent: AuditEvent) -> FaultRecord:
    """Build a fault's record from its INTENDED event, even if the ledger row is malformed."""
    data = IntentData.of(intent)
    deadline = intent.at
    hold = 0.0
    with suppress(KeyError, TypeError, ValueError):
        intact = IntentData.from_json(intent.data, strict=True)
        requested_hold = float(intact.hold) - 2 * data.restart_limit - data.shutdown_limit
        deadline = intact.deadline
        hold = requested_hold
    about = target_name(intent), data.fault, intent.at, deadline, hold, data.group
    limit = timedelta(seconds=data.recovery_limit or 0)
    return FaultRecord(
        intent.target,
        *about,
        recovery_limit=limit,
        reads_counters=data.reads_counters,
        platform=data.target.platform,
        report=ResilienceData.of(intent).report,
        is_test=data.is_test,
        params=data.params,
        is_restart=data.is_restart,
        has_restarts=bool(data.restart_limit),
    )


def _add(fault: FaultRecord, event: AuditEvent) -> None:
    if fault.is_test and event.phase in (Phase.OBSERVED, Phase.TESTED):
        progress = ResilienceData.of(event)
        plots = merge_plots(fault.report.plots if fault.report else (), progress.plots)
        fault.report = replace(progress.report, plots=plots) if progress.report else fault.report
        fault.activity = progress.detail
    elif event.phase is Phase.OBSERVED and EffectData.of(event).is_obstacle:
        is_about_counters = EffectData.of(event).is_about_counters
        fault.counters_note = detail_of(event) if is_about_counters else ""
        fault.obstacle = "" if is_about_counters else detail_of(event)
    elif event.phase in (Phase.OBSERVED, Phase.NO_EFFECT):
        fault.effect = fault.effect if EffectData.of(event).since else event  # one injector is not the whole effect
    elif event.phase is Phase.STUCK:
        fault.stuck = fault.stuck or event
    elif event.phase is Phase.JUDGED:
        _add_outcome(fault, event)
    elif event.phase in ENDS:
        fault.later = event if fault.over else fault.later
        fault.end = event


def _add_outcome(fault: FaultRecord, event: AuditEvent) -> None:
    if fault.judged and is_bad_outcome(event) and not is_bad_outcome(fault.judged):
        fault.harm = event
    if fault.judged is None or OutcomeData.of(event).results:  # earlier releases stored only the harm in a revision
        fault.judged = event


def _add_delay(fault: FaultRecord, event: AuditEvent) -> None:
    if event.phase is Phase.INJECTED and fault.kind in PROXY_POD_FAULTS and not fault.has_restarts:
        fault.delayed = event.at  # later than the intent, because the proxy pods had to start
    elif event.phase is Phase.DELAYED:
        fault.delayed = event.at
        fault.delay_until = DelayData.of(event).until
    elif event.phase is Phase.RESTORED:
        fault.restored = event


def held_text(fault: FaultRecord) -> str:
    """Describe the duration of a fault that ended as planned."""
    length = span(timedelta(seconds=fault.seconds))
    return f"{RAN_ITS_COURSE} in {length}" if fault.ran_its_course else f"held for {length}, then reverted"


def reverted_by(person: str, reason: str) -> str:
    """Return the text to record when a user reverts a fault manually, such as ``reverted by ann: wrong target``."""
    return f"reverted by {person}: {reason}" if reason.strip() else f"reverted by {person}"


def reverted_by_watchdog(proof: str) -> Reason:
    """Build the ``Reason`` to record when a fault ends because the watchdog reverted it."""
    return Reason(Code.BY_WATCHDOG, f"the watchdog reverted the fault: {proof}")


def broken_steady_state(detail: str) -> Reason:
    """Build the ``Reason`` to record when a fault is ended because the steady state is violated."""
    return Reason(Code.STEADY_STATE_BROKEN, f"the steady state is violated: {detail}")


def is_early(why: Reason, seconds_left: float) -> bool:
    """Return True if a fault ended early, given its end reason and the time left when its revert began."""
    return why.code not in AS_PLANNED and seconds_left > TOLERANCE


def doubt(why: Reason, seconds_left: float) -> Reason:
    """Return the reason why a run cannot pass, given how its fault ended, or ``NO_REASON`` if it can.

    Even if its workloads recover, a run cannot pass if the fault caused harm, did not go as planned, was reverted by
    the watchdog or ended early. ``why`` is the reason that the fault ended, and ``seconds_left`` is the time that
    remained until its deadline.
    """
    if why.code in (*HARM, Code.NOT_AS_PLANNED, Code.BY_WATCHDOG):
        return why
    return Reason(Code.ENDED_EARLY, f"the fault ended early: {why}") if is_early(why, seconds_left) else NO_REASON
