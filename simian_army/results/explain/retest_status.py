"""Describe where a workload's failure stands on its way to being closed, and what its owner can do next."""

from collections.abc import Iterator, Mapping
from datetime import datetime
from enum import StrEnum
from typing import Literal

from simian_army.core.evidence.retests import RetestState
from simian_army.core.model.owner_retests import ANALYSED, PLACEHOLDER, RETEST
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.results.base.explanation import Advice
from simian_army.results.explain.owner_annotations import annotate_command

type ValueProblem = Literal["no cause", "placeholder", "no failure", "other run", "closed"]


class RetestStage(StrEnum):
    """The stage of a failure's retest. If a workload has several failures, the first of these stages describes it."""

    RECEIVED = "received"  # the leader has not recorded the annotation yet
    RUNNING = "running"
    WITHDRAWN = "withdrawn"  # the annotation was removed before its retest
    SCHEDULED = "scheduled"
    QUEUED = "queued"  # it is ready, but too far back for a prediction
    WAITS_FOR_ROLLOUT = "waits-for-rollout"
    WAITS_FOR_OTHERS = "waits-for-others"
    DENIED = "denied"
    DRY_RUN = "dry-run"
    AFTER_ROLLOUT = "after-rollout"
    NOT_REQUESTED = "not-requested"
    LEFT_OPEN = "left-open"
    NEEDS_GAME_DAY = "needs-game-day"
    NEEDS_OPERATOR = "needs-operator"
    AWAITS_ANALYSIS = "awaits-analysis"  # it blocks the workload, but has nothing to retest, like a failed rollout
    NO_FAILURE = "no-failure"


SPARED_STAGES = (RetestStage.WITHDRAWN, RetestStage.WAITS_FOR_ROLLOUT)
"""The stages in which scheduled faults spare the workload."""


class RetestStatus(Value, omit_defaults=True):
    """The state of a workload's retest. It has no free text, so a namespace's summary can include it.

    - ``run``: the latest failed run, which an annotation must name. ``failed_run``: the one that ``stage`` is about.
    - ``monkey``: the monkey that retests it. ``earliest``: when it may do so, if the stage is ``SCHEDULED``.
    - ``guard``: the guard that denies the retest or, if it is ``SCHEDULED``, that denied its last attempt.
    - ``retest_run``: the run of that attempt, or the one that is running or left the failure open.
    - ``left_open``: why that run did not close the failure.
    - ``ignored``: the annotations whose values do nothing, with the reasons.
    """

    stage: RetestStage
    run: str = ""
    failed_run: str = ""
    monkey: str = ""
    earliest: datetime | None = None
    guard: str = ""
    retest_run: str = ""
    left_open: RetestState | None = None
    ignored: Mapping[str, ValueProblem] = {}


_TEXTS: Mapping[RetestStage, str] = {
    RetestStage.RECEIVED: "The annotation is set, and the agent will record it within a minute",
    RetestStage.RUNNING: "Run {retest_run} is retesting the failure, or is waiting for approval to do so",
    RetestStage.WITHDRAWN: (
        "The request for a retest was removed before it was used, so scheduled faults spare the workload. Restore the "
        "annotation with the fix, or record a new cause"
    ),
    RetestStage.QUEUED: "The retest is requested, and {monkey} will run it after the earlier requests",
    RetestStage.SCHEDULED: "The retest is requested, and {monkey} will run it on {earliest} at the earliest",
    RetestStage.WAITS_FOR_ROLLOUT: "The retest waits until the workload has rolled out and all its pods are ready",
    RetestStage.WAITS_FOR_OTHERS: "The retest waits until another workload that failed with this one is analysed",
    RetestStage.DENIED: "The retest is requested, and waits until the {guard} check allows it",
    RetestStage.DRY_RUN: "The retest is requested, but closes nothing while {monkey} is in dry-run mode",
    RetestStage.AFTER_ROLLOUT: "The retest is requested, and {monkey} will run it after the workload's rollout",
    RetestStage.NOT_REQUESTED: "Once you have fixed the failure, record its cause and request the retest",
    RetestStage.LEFT_OPEN: (
        "The retest in run {retest_run} left the failure open, because {left_open}. To request another, change the text"
    ),
    RetestStage.NEEDS_GAME_DAY: (
        "No scheduled run can close the failure in run {failed_run}. Delete its GameDay object, and apply it again"
    ),
    RetestStage.NEEDS_OPERATOR: (
        "No scheduled run can close the failure in run {failed_run}, so an operator has to retest that run"
    ),
    RetestStage.AWAITS_ANALYSIS: "To unblock the workload, record the cause of its failure",
}

_WAS_DENIED = ". Its last attempt, in run {retest_run}, was denied by the {guard} check"
_UNMEASURED = (
    ". Its last attempt, in run {retest_run}, could not measure a route or probe that had failed. Restore it, or ask "
    "an operator to write it off"
)

_LEFT_OPEN: Mapping[RetestState | None, str] = {
    "other experiment": "its fault or its limits were milder than those that failed",
    "not reached": "the fault did not reach the workload",
    "not measured": "it could not measure something that had failed",
    "not passed": "the workload did not pass",
    "other pod": "the loss of another of its pods must be tested too",
}

_PROBLEMS: Mapping[ValueProblem, str] = {
    "no cause": "it does not have the form 'RUN: CAUSE'",
    "placeholder": f"{PLACEHOLDER} is only a placeholder; replace it with the cause of the failure",
    "no failure": "the workload has no failure that is open or blocks it",
    "other run": "it does not name the workload's latest failed run, {run}",
    "closed": "the failure that it names has been closed",
}


def retest_advice(workload: str, status: RetestStatus, cause: str = PLACEHOLDER) -> Advice | None:
    """Return the owner's next step, or what the retest is waiting for. Its command needs only the ``edit`` role."""
    if status.stage is RetestStage.NO_FAILURE:
        return None
    template = _TEXTS[status.stage]
    if status.stage is RetestStage.SCHEDULED and status.guard:
        template += _UNMEASURED if status.guard == "retest" else _WAS_DENIED
    text = template.format(
        failed_run=status.failed_run,
        monkey=f"monkey {status.monkey}" if status.monkey else "its monkey",
        earliest=status.earliest and format_time(status.earliest, TimeForm.WEEKDAY_MINUTE),
        guard=status.guard,
        retest_run=status.retest_run,
        left_open=_LEFT_OPEN.get(status.left_open),
    )
    if status.stage in (RetestStage.NOT_REQUESTED, RetestStage.LEFT_OPEN, RetestStage.WITHDRAWN):
        return Advice(text, annotate_command(workload, status.run, cause))
    if status.stage is RetestStage.AWAITS_ANALYSIS:
        return Advice(text, annotate_command(workload, status.run, cause, ANALYSED))
    return Advice(text)


def ignored_notes(status: RetestStatus) -> Iterator[str]:
    """Yield a sentence for each annotation whose value does nothing."""
    for key in (RETEST, ANALYSED):
        if problem := status.ignored.get(key):
            yield f"The value of {key} does nothing, because {_PROBLEMS[problem].format(run=status.run)}."
