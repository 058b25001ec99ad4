"""Determine what a run is still waiting for. ``view.py`` derives the run's stage from that."""

from collections.abc import Sequence
from datetime import datetime, timedelta, tzinfo

from simian_army.core.events.payloads.older_keys import STATES
from simian_army.core.util.times import TimeForm, format_time
from simian_army.core.util.values import Value
from simian_army.results.base.phrases import name_list
from simian_army.results.base.result import INJECTED
from simian_army.results.base.run_record import FaultRecord, RunRecord, detail_of
from simian_army.results.runs.game_day_progress import GameDayProgress, StepProgress
from simian_army.results.runs.game_days import DONE

BEGINNING = timedelta(minutes=5)
"""If a new run has injected no fault and been silent for this long, it is no longer shown as running.

Until then, it may still be checking its targets and measuring the steady state.
"""

STILL_MEASURING = timedelta(minutes=1)
"""How long a run counts as measuring after it last stored samples, which it does every ten seconds."""

NEXT_FAULT = timedelta(minutes=1)
"""How long a run that has fewer faults than it wanted may take to start the next one.

A scheduled run records no summary unless a fault was denied, so nothing else shows that it has selected its last one.
"""

HELD = "held"
"""The label shown while a run waits for an active fault to reach its deadline."""

TESTING = "running resilience tests"
"""The status text shown while resilience tests run."""


class Wait(Value):
    """Something that a command or run is waiting for.

    ``until`` is set only if something is decided then: a fault ends, an approval expires, or, with ``at_most``, a
    recovery becomes late. ``obstacle`` says what prolongs the wait, in full sentences.
    """

    what: str
    until: datetime | None = None
    at_most: bool = False
    obstacle: str = ""

    def text(self, zone: tzinfo | None = None) -> str:
        """Describe what the command or run is waiting for, and until when, for example ``held until 14:00:00 CET``."""
        if self.until is None:
            return self.what
        time = format_time(self.until, TimeForm.SECOND, zone=zone)
        return f"{self.what}, due by {time}" if self.at_most else f"{self.what} until {time}"


class GameDayStep(Value):
    """The attempt at a game day's step that started a run. The other fields are set until the game day has ended.

    - ``last_heard``: the time of the game day's last event.
    - ``has_probes``: True if probes run throughout the game day.
    - ``last_fault``: when the game day injected its latest fault.
    """

    day: GameDayProgress
    progress: StepProgress
    last_heard: datetime | None = None
    has_probes: bool = False
    last_fault: datetime | None = None

    @property
    def expect(self) -> str:
        """The outcome that the step expects."""
        expected = self.day.expectation(self.progress.number) or INJECTED
        return STATES.get(expected, expected)


def next_wait(run: RunRecord, step: GameDayStep | None, now: datetime) -> Wait | None:
    """Return what a run is waiting for, apart from approvals; None if it has finished, or should have by now."""
    if run.rollout:
        is_watched = not run.conclusions and _is_recent(run.last_event, now, STILL_MEASURING)
        return Wait(detail_of(run.rollout)) if is_watched else None
    is_judged_by_day = step is not None and step.day.result and all(fault.over for fault in run.injected)
    if is_judged_by_day:
        return None
    if wait := current_wait(run, now):
        return wait
    if _is_preparing(run):
        return Wait("no fault has been injected yet") if _is_recent(run.last_event, now, BEGINNING) else None
    if _may_inject_more(run, now):
        return Wait("selecting the next target")
    return _wait_for_game_day(run, step, now) if step and not run.pending else None


def is_incomplete(run: RunRecord, step: GameDayStep | None) -> bool:
    """Return True if a run stopped before its first fault, or before its game day had measured the last one."""
    if step and step.has_probes:
        return _awaits_game_day(run, step)
    if step and step.progress.state:
        return False
    return _is_preparing(run) or any(fault.judgement.awaits_probes for fault in run.injected)


def current_wait(run: RunRecord, now: datetime) -> Wait | None:
    """Return what a run is waiting for after injecting its faults; None if the run has finished or is overdue."""
    open_faults = [fault for fault in run.injected if not fault.over]
    if open_faults and (wait := _wait_for_end(open_faults, now)):
        return wait
    recovering = [fault for fault in open_faults if _recovers_until(fault) > now]
    if any(fault.is_held and not fault.end for fault in recovering):
        return Wait("reverting")
    if recovering:
        limits = [_recovery_deadline(fault) for fault in recovering if _is_unconfirmed(fault)]
        until = min((limit for limit in limits if limit > now), default=None)
        obstacle = next(
            (fault.obstacle for fault in recovering if fault.obstacle and fault.ending.recovered is None), ""
        )
        note = next((fault.counters_note for fault in recovering if fault.counters_note), "")
        return Wait(_describe_aftermath(run, recovering), until, at_most=True, obstacle=obstacle or note)
    return Wait("measuring the steady state after the fault") if _is_measuring(run, now) else None


def _is_measuring(run: RunRecord, now: datetime) -> bool:
    """Return True if a run's probes, or its game day's, have yet to finish. They can outlast the recovery limit."""
    recent = [fault for fault in run.injected if _recovers_until(fault) > now]
    if any(fault.judgement.awaits_probes and not fault.harm for fault in recent):
        return True
    if run.conclusions or not (run.measured and run.injected):
        return False
    return bool(recent) or (run.last_measured is not None and now - run.last_measured < STILL_MEASURING)


def _wait_for_end(open_faults: Sequence[FaultRecord], now: datetime) -> Wait | None:
    """Return what the faults that are still active are waiting for; None if there are none, or they are overdue."""
    restarting = [fault for fault in open_faults if _is_restarting(fault) and fault.deadline > now]
    if restarting:
        return Wait("moving any restarted callers back" if restarting[0].restored else "restarting the callers")
    held = [fault.delay_until or fault.deadline for fault in open_faults if fault.is_held and not fault.end]
    if not held or max(held) <= now:
        return None
    if all(fault.is_test for fault in open_faults):
        return Wait(TESTING)
    return Wait(HELD, max(held))


def _describe_aftermath(run: RunRecord, faults: Sequence[FaultRecord]) -> str:
    """Describe the wait for the results of faults that are momentary or have been reverted."""
    unconfirmed = list(filter(_is_unconfirmed, faults))
    if unhealthy := [fault for fault in unconfirmed if fault.obstacle or not fault.end]:
        return f"waiting for {_name_groups(unhealthy)} to recover"

    activities = ["watching the pods"] if any(fault.platform == "kubernetes" for fault in faults) else []
    if run.measured:
        activities.append("measuring the steady state")
    counted = {fault.platform for fault in faults if fault.reads_counters}
    if counted - {"aws"}:
        activities.append("waiting for Prometheus")
    if "aws" in counted:
        activities.append("waiting about 6 minutes for CloudWatch to publish the load balancer's metrics")

    if unconfirmed:
        return ", ".join([*activities, f"checking the recovery of {_name_groups(unconfirmed)}"])
    return f"{_name_groups(faults)} recovered; {', '.join(activities) or 'collecting the evidence'}"


def _name_groups(faults: Sequence[FaultRecord]) -> str:
    return name_list(fault.group or fault.name for fault in faults)


def _is_unconfirmed(fault: FaultRecord) -> bool:
    # Only a momentary fault records its recovery. After a revert, the result is the next event.
    return fault.ending.recovered is None and not fault.counters_note


def _recovery_deadline(fault: FaultRecord) -> datetime:
    return (fault.ended or fault.deadline) + fault.recovery_limit


def _is_restarting(fault: FaultRecord) -> bool:
    return fault.has_restarts and not fault.end and (fault.delayed is None or fault.restored is not None)


def _recovers_until(fault: FaultRecord) -> datetime:
    return (fault.ended or fault.deadline) + fault.outcome_limit


def _wait_for_game_day(run: RunRecord, step: GameDayStep, now: datetime) -> Wait | None:
    last_sign = step.last_heard if step.has_probes else run.last_event
    if not (_awaits_game_day(run, step) and _is_recent(last_sign, now, STILL_MEASURING)):
        return None
    if step.progress.state == DONE:
        return Wait("the step has gone as expected so far, and the game day's probes are still running")
    return Wait("measuring the steady state after the fault" if step.has_probes else "ending the step")


def _awaits_game_day(run: RunRecord, step: GameDayStep) -> bool:
    """Return True if the game day may still change a step's result.

    Its probes keep running after the step, and blame an outage on the latest fault until there is a newer one.
    """
    if step.day.result or not step.progress.state:
        return not step.day.result
    is_latest = any(step.last_fault and step.last_fault <= (fault.ended or step.last_fault) for fault in run.injected)
    return step.has_probes and step.progress.state == DONE and is_latest


def _is_preparing(run: RunRecord) -> bool:
    """Return True if the run has started with eligible targets, and has yet to decide on its first fault."""
    return not _count_decided(run) and _faults_to_come(run) > 0


def _may_inject_more(run: RunRecord, now: datetime) -> bool:
    return _faults_to_come(run) > 0 and any(_is_recent(fault.injected, now, NEXT_FAULT) for fault in run.injected)


def _faults_to_come(run: RunRecord) -> int:
    """Return how many more faults the run may inject."""
    if run.all_injected or run.reports:
        return 0
    return min(run.fired.wanted, run.fired.eligible) - _count_decided(run)


def _count_decided(run: RunRecord) -> int:
    recorded = sum(not fault.is_restart for fault in run.faults.values())
    return recorded + len(run.would_be_injected) + len(run.pending) + len(run.withdrawn)


def _is_recent(moment: datetime | None, now: datetime, limit: timedelta) -> bool:
    return moment is not None and now - moment < limit
