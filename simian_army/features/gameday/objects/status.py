"""Build a GameDay resource's status from the ledger."""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from typing import Literal

import msgspec
from msgspec.structs import replace

from simian_army.config.gameday_status import Condition, Phase, Status, StepStatus
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import Phase as EventPhase
from simian_army.core.model.entities import Json
from simian_army.core.model.reasons import Code
from simian_army.core.util.conversion import convert, decode
from simian_army.core.util.printed_commands import with_plugin, without_context
from simian_army.core.util.text import one_line
from simian_army.features.gameday.objects.messages import (
    LONGEST,
    SEE_WHO,
    is_dry_step,
    probes_message,
    state_message,
    step_message,
)
from simian_army.platforms.kubernetes.records.game_days import GameDayObject
from simian_army.results.base.measurements import conclusion_of
from simian_army.results.base.result import REFUSED, sentence
from simian_army.results.base.run_record import RunRecord
from simian_army.results.base.sent_requests import evidence_text
from simian_army.results.runs.game_day_progress import FOR_PERSON, FOR_TIME, GameDayProgress, StepProgress
from simian_army.results.runs.game_days import DONE, ONLY_DRY, PARTLY_DONE, SKIPPED, STOPPED, is_untested, step_ending
from simian_army.results.runs.view import view_ended_run
from simian_army.results.verdict.real_work import has_counters

NOT_TESTED = "not tested"

# The reasons why the agent may stop a game day automatically.
#
# These may appear in the object's status, which tenants can read. A reason that a user typed is never shown there.
DELETED = "the GameDay object was deleted"
CHANGED = "the GameDay spec was changed"
HELD_BACK = "a stop was requested through an annotation on the GameDay object"
TOO_LONG = "the time limit (game_day_objects.longest) was exceeded"
UNREADABLE = "the GameDay object cannot be read"
NOT_OURS = "another Simian Army installation is handling the GameDay object"


def status_in(obj: GameDayObject) -> Status:
    """Parse a GameDay resource's status, discarding any results that belong to an earlier generation.

    The status is untrusted input: callers may use it to prevent a game day from starting, but never to start one.
    """
    try:
        status = convert(obj.status, Status)
    except msgspec.ValidationError:
        return Status()
    # a command applies only once, across generations
    return status if status.observed_generation == obj.generation else Status(fleet=status.fleet, order=status.order)


def day_status(day: GameDayProgress, ledger: Ledger, probes: Collection[str]) -> Status:
    """Return a game day's status. ``probes`` are the probe names in its spec.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    runs = {number: _run_of(day.step(number), ledger) for number in range(1, len(day.planned) + 1)}
    steps = tuple(_step_status(day, number, run) for number, run in runs.items())
    dry = 0 if day.dry_run else sum(is_dry_step(day.step(number).state, run) for number, run in runs.items())
    phase, message = _ending(day, steps, runs, dry) if day.result else _progress(day, steps)
    if day.result:
        conclusions = [conclusion_of(event.data) for event in ledger.query(run=day.id, phase=EventPhase.CONCLUDED)]
        message = f"{message} {probes_message(conclusions, probes)}".rstrip()
        if day.verdict.kind == "passed":
            conclusions += [conclusion for run in runs.values() for conclusion in run.conclusions]
            requests = [totals for conclusion in conclusions for totals in conclusion.requests]
            # Real requests may be those of another namespace, so only the qualifier says what they showed.
            if requests or not any(has_counters(each) for run in runs.values() for each in run.evidence):
                message = f"{message} {sentence(evidence_text(requests))}"
            if day.qualifier:
                message = f"Passed ({day.qualifier}). {message}"
    # `expect: any` accepts a denial, so one must not stall the pipeline that waits for the conditions.
    result = replace(day, tested_nothing=False).verdict.kind
    return Status(
        phase=phase,
        message=one_line(f"Dry run: no changes are made. {message}" if day.dry_run else message, LONGEST),
        dry_run=day.dry_run or day.result == ONLY_DRY,
        result=result if day.result else "",
        qualifier=day.qualifier if day.result and result == "passed" else "",
        day=day.id,
        step=f"{day.current or day.first}/{len(steps)}",
        steps=steps,
        start_time=timestamp(day.started),
        completion_time=timestamp(day.ended),
        # without --config: the agent's path means nothing to tenants
        report=without_context(with_plugin(f"simian report {day.id}")),
    )


def unfinished_step(status: Status) -> int:
    """Return the number of the step at which a game day could resume: the first that is neither done nor skipped.

    Return 0 if there is no such step. Also return 0 for step 1, because that is the same as starting over.
    """
    number = next((step.number for step in status.steps if step.state not in (DONE, SKIPPED)), 0)
    return number if number > 1 else 0


def with_conditions(status: Status, before: Status, spec: Json, now: datetime) -> Status:
    """Return the status with its conditions set. A condition unchanged since ``before`` keeps its transition time.

    ``Reconciling`` and ``Stalled`` follow the kstatus convention, which Flux uses, and are present only while true.
    A valid GameDay that is scheduled or suspended gets neither condition, so, like a CronJob, it never blocks a GitOps
    sync.
    """
    phase = str(status.phase)
    is_invalid = status.phase == "Invalid"
    runs_once = not (spec.get("schedule") or spec.get("suspend"))
    is_stalled = is_invalid or (runs_once and status.result not in ("", "passed"))
    outcome = phase if is_invalid or not status.result else status.result.title().replace(" ", "")
    since = {(each.type, each.status): each.last_transition_time for each in before.conditions}

    def condition(name: str, holds: bool | None, reason: str) -> Condition:  # noqa: FBT001 - True, False or unknown
        value: Literal["True", "False", "Unknown"] = "Unknown" if holds is None else "True" if holds else "False"
        is_explained = is_invalid or name == "Reconciling" or (status.result and reason == outcome)
        message = status.message if is_explained else ""
        at = since.get((name, value), timestamp(now))
        return Condition(name, value, reason, message, status.observed_generation, at)

    conditions = (
        condition("Ready", not is_invalid, phase if is_invalid else "Valid"),
        condition("Running", phase in ("Running", "Waiting"), phase),
        condition("Finished", bool(status.result), outcome),
        condition("Passed", status.result == "passed" if status.result else None, outcome),
        *([condition("Reconciling", holds=True, reason=phase)] if runs_once and not status.result else []),
        *([condition("Stalled", holds=True, reason=outcome)] if is_stalled else []),
    )
    return replace(status, conditions=conditions)


def as_json(status: Status) -> Json:
    """Convert a GameDay's status to the JSON form that the API server stores."""
    return decode(msgspec.json.encode(status), dict)


def timestamp(at: datetime | None) -> str:
    """Format a time as a Kubernetes (RFC 3339) timestamp; empty for None."""
    return f"{at.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}" if at else ""


def _run_of(step: StepProgress, ledger: Ledger) -> RunRecord:
    return view_ended_run(list(ledger.query(run=step.run)) if step.run else ()).record


def _step_status(day: GameDayProgress, number: int, run: RunRecord) -> StepStatus:
    step = day.step(number)
    planned = day.planned[number - 1]
    state = step.state or (STOPPED if day.result else "running") if step.state or step.started else "not started"
    message = step_message(step.state, run, planned.expect)
    return StepStatus(number, one_line(planned.name or planned.what, LONGEST), state, message, _cause_codes(run))


def _cause_codes(run: RunRecord) -> tuple[str, ...]:
    """Return the codes of the causes in the object's namespace. A caller that failed may be in another one."""
    codes = set[str]()
    for fault in run.injected:
        outcome = fault.judgement
        codes.update(cause.code for cause in outcome.causes if cause.workload.startswith(f"{outcome.scope}/"))
    return tuple(sorted(codes))


def _progress(day: GameDayProgress, steps: tuple[StepStatus, ...]) -> tuple[Phase, str]:
    wait = day.wait
    coming = day.next_step
    if day.stopped:
        return "Running", "The game day was stopped, and its faults are being reverted."
    if wait and wait.what == FOR_TIME:
        return "Running", f"Step {coming} starts at {timestamp(wait.until)}, after a pause."
    if wait and wait.what == FOR_PERSON:
        return (
            "Waiting",
            f"To start step {coming}, send the `go-on` command (see `status.commands`) by {timestamp(wait.until)}.",
        )
    if wait:
        return (
            "Waiting",
            f"Fault injection is halted. After the halt is lifted, send the `go-on` command to start step {coming}.",
        )
    if day.current and day.step(day.current).is_running:
        return "Running", f"Step {day.current} is running. {steps[day.current - 1].message}"
    return "Running", f"Step {coming} is next." if coming else "The last step has finished."


def _ending(
    day: GameDayProgress, steps: tuple[StepStatus, ...], runs: Mapping[int, RunRecord], dry: int
) -> tuple[Phase, str]:
    """Describe how a game day ended. ``dry`` is the number of steps whose monkey is in dry-run mode."""
    untested = sum(is_untested(day.step(number).state, run, day.expectation(number)) for number, run in runs.items())
    passed = sum(step.state == DONE for step in steps) - dry - untested
    failed = next((step for step in steps if step.state == day.result), None)
    if day.result in (DONE, PARTLY_DONE):
        others = "not tested" if untested else "skipped or run in dry-run mode" if dry else "skipped"
        skipped = f"; the others were {others}" if passed < len(steps) else ""
        text = f"{passed} of {len(steps)} steps {'would go' if day.dry_run else 'went'} as expected{skipped}"
        text = steps[0].message if len(steps) == 1 else text
    elif day.result == STOPPED:
        order = day.stopped
        why = "the agent shut down" if order is None else order.reason if order.code is Code.BY_OBJECT else ""
        text = f"the game day was stopped: {why}" if why else f"the game day was stopped manually; {SEE_WHO}"
    elif failed:
        text = f"{step_ending(failed.number, failed.state, runs[failed.number])}. {failed.message}"
    elif day.result == REFUSED and any(step.started or step.ended for step in day.steps.values()):
        text = "all steps were skipped"
    else:
        text = state_message(day.result)
    return "Finished", sentence(text)
