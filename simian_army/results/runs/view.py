"""Turn a run's events into the ``RunView`` that every output renders, so that no two outputs can disagree.

A failure shows as soon as it is certain. Every other result waits until the run has finished.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from functools import cached_property

from msgspec import structs

from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.fields import NO_TIME
from simian_army.core.events.payloads.fleet import HaltData, RequestData
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData
from simian_army.core.model.reasons import Code
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value, replace
from simian_army.results.base.advice import to_check_faults
from simian_army.results.base.authors import author_of
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.phrases import name_list
from simian_army.results.base.result import REFUSED, Result, as_untested, result, sentence
from simian_army.results.base.run_record import FaultRecord, RunRecord, read_record
from simian_army.results.base.workload_rows import WorkloadRow
from simian_army.results.explain.fault_results import fault_result
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.runs.current_waits import GameDayStep, Wait, is_incomplete, next_wait
from simian_army.results.runs.failures import closing_runs
from simian_army.results.runs.game_days import BROKEN, DONE, ended_step_result
from simian_army.results.runs.pending_runs import how_to_reject
from simian_army.results.runs.run_results import run_result

NAMED = 3
"""How many faults or retests a sentence names."""


FRESH_DENIAL = timedelta(minutes=5)
"""How long a denial's stored remedy is offered. After that, someone may have applied it, so `simian why` is."""


class RunStage(StrEnum):
    """How far a run, or one of its faults, has come. JSON has the value under ``stage``."""

    AWAITING_APPROVAL = "awaiting approval"
    RUNNING = "running"
    FINISHED = "finished"


class RelatedEvents(Value):
    """The events about a run that are not stored under its ID.

    ``retests`` are the later outcomes that refer to the run, and ``halts`` the HALTED events since its start.
    """

    request: AuditEvent | None = None
    step: GameDayStep | None = None
    retests: Sequence[AuditEvent] = ()
    halts: Sequence[AuditEvent] = ()


class FaultView(Value):
    """One fault of a run. ``result`` is None until the fault has failed or finished."""

    record: FaultRecord
    stage: RunStage
    result: Result | None


class RunView(Value, dict=True):
    """A run at the time ``now``. Build it with ``view_run``. ``wait`` is what it is doing while it is running."""

    events: Sequence[AuditEvent]
    related: RelatedEvents
    now: datetime
    is_led: bool | None
    record: RunRecord
    stage: RunStage
    wait: Wait | None

    @property
    def result(self) -> Result | None:
        """The result, or None if the run has neither failed nor finished."""
        is_known = self.stage is RunStage.FINISHED or self.verdict.kind == "failed"
        return self.verdict if is_known else None

    @property
    def shown(self) -> Result:
        """The text for people: the result, or else the stage and what the run is waiting for."""
        if self.result:
            return self.result
        approvals = tuple(Advice(f"Approve the fault on {name}", how) for name, how in self.record.pending.values())
        rejection = (how_to_reject(self.record.run),) if approvals else ()
        explanation = Explanation(f"There is no result yet ({self.activity}).", next=(*approvals, *rejection))
        if self.wait and self.wait.obstacle:
            explanation = explanation.with_notes(self.wait.obstacle)
        return Result(self.verdict.kind, explanation, self.verdict.exit_code, stage=self.stage.value)

    @property
    def label(self) -> str:
        """The result's label, such as ``passed (unmeasured)``, or else the stage."""
        return self.shown.label

    @property
    def is_abandoned(self) -> bool:
        """True if no process can finish the run, although none of its faults lacks an outcome."""
        return self.stage is RunStage.FINISHED and is_incomplete(self.record, self.related.step)

    @property
    def activity(self) -> str:
        """The run's current activity, such as ``held until 14:00:00 CET``; empty once it has finished."""
        if self.wait:
            return self.wait.text()
        names = join_first([name for name, _ in self.record.pending.values()], NAMED)
        return f"the fault on {names} needs approval" if self.stage is RunStage.AWAITING_APPROVAL else ""

    @cached_property
    def verdict(self) -> Result:
        """The result so far, for exit codes and for the released ``verdict`` in JSON. People get ``shown`` instead.

        A game day's step is judged against what it expected.
        """
        step = self.related.step
        if not (step and step.progress.state):
            return self.own_verdict
        record = structs.replace(self.record, alerts=step.progress.alerts)
        found = ended_step_result(step.progress.state, step.progress.why, record, step.expect)
        return self._amend(found) if step.progress.state == DONE or found.kind == "failed" else found

    @cached_property
    def own_verdict(self) -> Result:
        """The same as ``verdict``, but regardless of what a game day expected."""
        return self._amend(run_result(self.record))

    @cached_property
    def faults(self) -> Sequence[FaultView]:
        """The injected faults, each with its own stage, because one workload's fault may end long before another's."""
        return [self._view_fault(fault) for fault in self.record.injected]

    @property
    def started_by(self) -> str:
        """The person who started the run, or the schedule."""
        if step := self.related.step:
            return step.day.by
        if self.record.fired.is_scheduled:
            return f"the schedule (agent {self.events[0].actor})"
        return (self.related.request or self.events[0]).actor

    @property
    def reason(self) -> str:
        """Why the run was started; empty if no reason was given."""
        if step := self.related.step:
            return f"step {step.progress.number} of {step.day.id}"
        request = self.related.request
        return RequestData.of(request).reason if request else self.record.fired.reason

    @property
    def approved_by(self) -> Sequence[str]:
        """The operators who approved the run, or else the writers of its approval annotations."""
        if operators := [event.actor for event in self.events if event.phase is Phase.APPROVED]:
            return list(dict.fromkeys(operators))
        intents = (IntentData.of(event) for event in self.events if event.phase is Phase.INTENDED)
        return list(dict.fromkeys(intent.approved for intent in intents if intent.approved))

    @property
    def halted_by(self) -> str:
        """The author and reason of the halt that ended one of the run's faults; empty if there was none."""
        scopes = {fault.why.scope for fault in self.record.injected if fault.why.code is Code.HALTED}
        for event in self.related.halts:
            halt = HaltData.of(event)
            if halt.scope in scopes:
                return ": ".join(filter(None, (author_of(event), halt.reason)))
        return ""

    @property
    def analysed_by(self) -> Sequence[str]:
        """The people who recorded why the run failed."""
        analyses = filter(is_analysis, self.events)
        return list(dict.fromkeys(AnalysisData.of(event).author or event.actor for event in analyses))

    @property
    def closed_by(self) -> Sequence[str]:
        """The runs whose retests closed this run's failures; empty while one of them is open."""
        return self._retests_of(self._closing_runs) if all(self._closing_runs.values()) else ()

    @cached_property
    def _closing_runs(self) -> Mapping[str, Sequence[str]]:
        return closing_runs(self.events, self.related.retests) if self.related.retests else {}

    def _retests_of(self, workloads: Iterable[str]) -> list[str]:
        return list(dict.fromkeys(run for workload in workloads for run in self._closing_runs[workload]))

    def only(self, fault: FaultRecord) -> RunView:
        """Return the view that the run would have if this were its only fault."""
        record = replace(self.record, faults={fault.target: fault}, pending={}, all_injected=True)
        return _view(self.events, self.related, self.now, record, is_led=self.is_led)

    def _view_fault(self, fault: FaultRecord) -> FaultView:
        alone = self.only(fault)
        found = alone._amend(fault_result(fault))  # noqa: SLF001 - the same class
        step = self.related.step
        shares_verdict = fault.judgement.awaits_probes or len(self.record.injected) == 1
        if found.kind == "passed" and shares_verdict and step and step.progress.state == BROKEN:
            found = alone.verdict  # the game day has seen an outage, but has not yet added it to the outcome
        is_known = alone.stage is RunStage.FINISHED or found.kind == "failed"
        return FaultView(fault, alone.stage, found if is_known else None)

    def _without_old_remedies(self, found: Result) -> Result:
        denied = self.record.summary.denied
        if found.state != REFUSED or not denied or self.now - self.events[-1].at < FRESH_DENIAL:
            return found
        step = Advice("To see what the guards decide now, run", simian("why {}", denied[0].group or denied[0].name))
        return replace(found, explanation=replace(found.explanation, next=(step,)))

    def _with_fixed_rows(self, found: Result) -> Result:
        """Mark the rows whose failures have been closed, and remove the next steps that only they needed."""
        fixed = [row for row in found.table if self._closing_runs.get(row.workload)]
        table = tuple(_as_fixed(row, self._closing_runs[row.workload]) if row in fixed else row for row in found.table)
        done = {step for row in fixed for step in row.explanation.next}
        done.difference_update(step for row in table for step in row.explanation.next)
        steps = tuple(step for step in found.explanation.next if step not in done)
        return replace(found, table=table, explanation=replace(found.explanation, next=steps))

    def _amend(self, found: Result) -> Result:
        """Add what no outcome stores: that failures have been closed, or that the run was never completed."""
        found = self._with_fixed_rows(self._without_old_remedies(found))
        if found.kind == "failed" and self.closed_by:
            closed = _closed_note(self.closed_by)
            return replace(found, explanation=replace(found.explanation, next=())).with_later(closed)
        judged = (workload for fault in self.record.injected for workload in fault.judgement.results)
        if found.kind == "failed" and (fixed := [workload for workload in judged if self._closing_runs.get(workload)]):
            retests = join_first(self._retests_of(fixed), NAMED)
            return found.with_later(f"The failure of {name_list(fixed)} is closed, by the retest in run {retests}.")
        if not self.is_abandoned or found.kind in ("failed", "inconclusive"):
            return found
        cause = "the process that ran it stopped before it had recorded a result"
        explanation = Explanation("The run was interrupted.", sentence(cause), next=(to_check_faults(),))
        return result("inconclusive", explanation, "unknown")


def view_run(
    events: Sequence[AuditEvent], now: datetime, *, is_led: bool | None, related: RelatedEvents | None = None
) -> RunView:
    """Return the view of a run at the time ``now``.

    ``is_led`` is whether the fleet has a leader. Without one, no process can finish the run. If it is None because
    that is unknown, the run's deadlines decide.
    """
    record = read_record(events)
    record.expire_approvals(now)
    return _view(events, related or RelatedEvents(), now, record, is_led=is_led)


def view_ended_run(events: Sequence[AuditEvent]) -> RunView:
    """Return the view of a run that nothing is working on any more, such as one that this process has run."""
    return view_run(events, events[-1].at if events else NO_TIME, is_led=False)


def label_of_outcome(judged: AuditEvent) -> str:
    """Return the label for an output that shows a single JUDGED event, such as ``passed (unmeasured)``."""
    outcome = OutcomeData.of(judged)
    if outcome.awaits_probes:
        return RunStage.RUNNING.value
    found = result(outcome_kind(judged), "")
    if found.kind != "passed":
        return found.label
    return (as_untested(found) if outcome.tested_nothing else replace(found, qualifier=outcome.shown_qualifier)).label


def _as_fixed(row: WorkloadRow, runs: Sequence[str]) -> WorkloadRow:
    explanation = replace(row.explanation, next=()).with_notes(_closed_note(runs))
    return replace(row, explanation=explanation, fixed_by=tuple(runs))


def _closed_note(runs: Sequence[str]) -> str:
    return f"This failure is closed, by the retest in run {join_first(runs, NAMED)}."


def _view(
    events: Sequence[AuditEvent], related: RelatedEvents, now: datetime, record: RunRecord, *, is_led: bool | None
) -> RunView:
    has_no_process = is_led is False and not record.dry_run  # a dry run needs no lease
    wait = None if has_no_process else next_wait(record, related.step, now)
    if wait:
        stage = RunStage.RUNNING
    elif record.pending:  # any later leader can inject the fault
        stage = RunStage.AWAITING_APPROVAL
    else:
        stage = RunStage.FINISHED
    return RunView(events, related, now, is_led, record, stage, wait)
