"""Start, monitor and revert a game day's steps. `runner.py` decides which steps run, and when."""

import math
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import wait
from contextlib import suppress
from functools import partial
from typing import Protocol

from msgspec import Struct, field

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.core.events.event import Phase
from simian_army.core.events.severity import BAD
from simian_army.core.evidence.alerts import AlertResult
from simian_army.core.evidence.fault_evidence import Release
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.threads import in_background
from simian_army.features.gameday.alert_watch import AlertWatch
from simian_army.features.gameday.halts import HaltHistory
from simian_army.features.gameday.log import AlreadyLed, GameDayLog, NewOrder
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.features.gameday.probe_evidence import revise_outcomes, withdraw_passes
from simian_army.measuring import sampling
from simian_army.results.base.measurements import Conclusion
from simian_army.results.base.result import NOT_STARTED, REFUSED, Result, sentence
from simian_army.results.base.run_record import FaultRecord, RunRecord, broken_steady_state, read_record
from simian_army.results.base.sent_requests import RequestTotals
from simian_army.results.explain.caller_notes import traffic_caveats
from simian_army.results.explain.user_impact import describe_users
from simian_army.results.runs.alerts import judge_alert
from simian_army.results.runs.current_waits import current_wait
from simian_army.results.runs.game_day_progress import GameDayProgress, StepProgress
from simian_army.results.runs.game_days import (
    BROKEN,
    DONE,
    HALTED,
    RESULT_KINDS,
    SKIPPED,
    STOPPED,
    halted_scopes,
    step_ending,
    step_result,
    was_halted,
    was_stopped_on_purpose,
)
from simian_army.results.runs.run_results import steady_state_result, with_unsent_requests

POLL_INTERVAL = 0.2  # seconds
DAY = 0
"""A special step number that stands for the game day as a whole."""

INTERRUPTED = "The step was interrupted."

type Ending = tuple[str, str]
"""The final state of a step or game day, and the reason why it ended."""

type SteadyStates = Callable[[str, int], SteadyStateMonitor | None]
"""A function that creates the steady-state monitor for a step, or returns None if there is nothing to monitor.

The function takes the game day's ID and a step number. To monitor the whole game day, pass the constant ``DAY`` as the
step number.
"""

type AlertWatches = Callable[[int], Sequence[AlertWatch]]
"""A function that creates a watch for each alert that the step with this number expects."""

type FindReleases = Callable[[FaultRecord, Sequence[FaultRecord]], Mapping[str, Release]]
"""A function that returns the releases near a fault that the engine has not seen, given all suspected faults."""


class StepExecutor(Protocol):
    """Injects and reverts a step's faults, either in this process or through the running agent."""

    def run_step(self, step: Step, day: GameDayProgress, number: int) -> None:
        """Record the start of a step, run the step, and wait up to a minute for all its faults to be injected.

        Raises:
            SimianError: the step cannot start; nothing was injected.
        """
        ...

    def withdraw(self) -> None:
        """Make ``run_step``, which is running in another thread, give up unless the step's first fault has begun."""
        ...

    def inject_approved(self) -> None:
        """Inject the faults that were approved since the last call. Called repeatedly.

        Raises:
            AgentGone: the agent that handles approvals has stopped.
        """
        ...

    def revert(self, runs: list[str], why: Reason) -> list[str]:
        """Revert the faults in ``runs``, and wait for the reverts to finish.

        Return the runs that still have active faults.
        """
        ...

    def abandon(self, why: Reason, /) -> bool:
        """End the faults of all steps without using the ledger. Return True if one may still be active."""
        ...


class RunningSteps(Struct):
    """Starts, tracks and reverts a game day's steps. Methods return an `Ending` if the game day cannot continue.

    - ``day``, ``halts``: the game day's progress and the fleet's halts, as loaded by the last ``refresh``.
    - ``_read``: the last ledger row that ``refresh`` has read.
    - ``is_attended``: True if a user can decide what to do after a halt. If False, a halt ends the game day.
    - ``stopped_by``: the user to name in the result if the game day is interrupted, for example by Ctrl-C. If empty,
      the result reports a shutdown instead. If a stop command ends the game day, the result names the user who sent
      that command.
    - ``running``: the steps that have started and not ended. There are several if steps overlap.
    - ``monitors``: the active steady-state monitors. ``broken``: why a steady state was violated.
    - ``alerts``: the watches of each running step that expects alerts.
    - ``is_still_failing``: True if a probe was failing when its measurement ended.
    - ``_deadline``: once the game day has failed, the monotonic time at which all measuring ends.
    - ``_is_reverting``, ``_is_sampling``: True during work that must not wait for the ledger.
    - ``_is_abandoned``: True once the steps' faults were ended during an outage of the ledger.
    """

    plan: GameDayPlan
    log: GameDayLog
    executor: StepExecutor
    steady_states: SteadyStates
    clock: Clock
    stop: threading.Event
    day: GameDayProgress
    halts: HaltHistory
    alert_watches: AlertWatches = lambda _number: ()
    find_releases: FindReleases = lambda _fault, _suspects: {}
    is_attended: bool = False
    stopped_by: str = ""
    running: list[int] = field(default_factory=list)
    monitors: dict[int, SteadyStateMonitor] = field(default_factory=dict)
    alerts: dict[int, Sequence[AlertWatch]] = field(default_factory=dict)
    broken: str = ""
    is_still_failing: bool = False
    _broken_at: float | None = None
    _deadline: float = math.inf
    _read: int = 0
    _is_reverting: bool = False
    _is_sampling: bool = False
    _is_abandoned: bool = False

    def refresh(self) -> GameDayProgress:
        """Reload the game day's progress from the ledger, and return it.

        This picks up new user commands, halts, and any runs that an agent has started for the steps.

        Raises:
            AlreadyLed: another process has taken over the game day.
            LedgerError: the ledger cannot be read.
        """
        last_row = self.log.ledger.last_seq()
        if last_row != self._read:
            self.day = self.log.read(self.day.id)
            self.halts.update(last_row)
            if self.monitors:
                self._follow_faults(last_row)
            self._read = last_row
        self.log.check_leader(self.day)
        if self.day.stopped:
            self.stop.set()
        return self.day

    def wait_for_ledger(self) -> bool:
        """Pause before a ledger call is retried, or return False to give up. A revert that is due happens first."""
        if self._is_reverting or self.broken or self.steady_state_problem():
            self.abandon()
        return not (self._is_sampling or self.clock.wait(self.stop, POLL_INTERVAL))

    def abandon(self) -> bool:
        """End the faults of all steps while the ledger is unavailable. Return True if one may still be active."""
        self._is_abandoned = True
        return self.executor.abandon(self._revert_reason("", "its ledger is unavailable"))

    def stopped(self, when: str) -> Ending:
        """Return ``STOPPED`` and the reason the game day stopped. ``when`` is a phrase such as ``before step 2``."""
        with suppress(LedgerError):  # another thread may have seen the command first
            self.refresh()
        if order := self.day.stopped:
            return STOPPED, f"{order.by} stopped the game day {when}{f': {order.reason}' if order.reason else ''}"
        if self.stopped_by:
            return STOPPED, f"{self.stopped_by} stopped the game day {when}"
        return STOPPED, f"the game day was stopped {when}, because the process running it is shutting down"

    def stopped_before(self, number: int) -> Ending:
        """Return ``stopped`` for a step that was about to start, perhaps not for the first time."""
        has_run = any(attempt.started for attempt in self.day.step(number).tries)
        return self.stopped(f"without running step {number} again" if has_run else f"before step {number}")

    def start(self, number: int) -> Ending | None:
        """Start a step, unless a user's command, such as pause or skip, has to be handled first.

        If the game day cannot continue, return its final state and the reason. Otherwise, return None.
        """
        try:
            if problem := self.begin_steady_state(number) or self._check_health() or self._begin_alerts(number):
                return self._end(number, *problem)
            self.is_still_failing = False
            if self.stop.is_set():  # measuring takes seconds, and an eviction cannot be reverted
                return self._drop_steady_state(number) or self.stopped_before(number)
            self._inject(number)
        except NewOrder:
            return self._drop_steady_state(number)
        except LedgerError, AlreadyLed:
            raise
        except SimianError as error:
            if problem := self._interruption(number):
                self.log.note(self.day, str(error))  # whether the step's request may still run
            return self._end(number, *(problem or (NOT_STARTED, str(error))))
        self.running.append(number)
        self.refresh()
        problem = self._interruption(number)
        return self._end(number, *problem) if problem else None

    def resume(self, number: int) -> Ending | None:
        """Resume a step that was in progress when the game day was interrupted.

        The step starts over if its faults ended early or were not all injected. It also starts over if it has
        steady-state probes, because they did not run during the interruption.
        """
        progress = self.day.step(number)
        has_steady_state = DAY in self.monitors or self.steady_states(self.day.id, number) is not None
        has_probes = has_steady_state or self.alert_watches(number)
        if progress.started is None:
            return self.start(number)
        if self.day.skipped_by(number) or not (self.record(progress).cut_short or has_probes):
            self.log.note(
                self.day,
                f"step {number} was still in progress when the game day resumed; waiting for the step to finish",
            )
            self.running.append(number)
            return None
        if left := self.revert("the step is restarting", progress):
            why = f"The step's faults could not be reverted (runs: {', '.join(left)}); see `{simian('status')}`."
            self.log.end_step(self.day, number, NOT_STARTED, why)
            return NOT_STARTED, f"step {number} did not go as expected. {why}"
        if self.is_attended and (self.day.held_because or self.halts.since(self.day.released_at)):
            self.log.end_step(self.day, number, STOPPED, INTERRUPTED, is_due=True)
            return None
        self.log.note(self.day, f"step {number} was interrupted: restarting it")
        return self.start(number)

    def wait_for_end(self, number: int, halt: str = "") -> Ending | None:
        """Wait for all of a step's faults to end, then check whether the step had the expected outcome.

        Pass ``halt`` if the faults were reverted because of a halt (emergency stop).
        """
        skipped_by = ""
        while not (record := self.record(self.refresh().step(number))).over:
            if not skipped_by and (skipped_by := self.day.skipped_by(number)):
                self.revert(f"skipped by {skipped_by}", self.day.step(number))
            self.clock.wait(self.stop, POLL_INTERVAL)
            if problem := self._interruption(number):
                return self._end(number, *problem)
            self.executor.inject_approved()
        if self._is_abandoned and (problem := self._interruption(number)):  # the step's record does not show the harm
            return self._end(number, *problem)
        record = self._with_probes(number, record, halt)
        if problem := self._await_alerts(number, record):
            return self._end(number, *problem)
        record.alerts = self._judge_alerts(number, record)
        found = step_result(record, self.plan.steps[number - 1].expect)
        skipped_by = self.day.skipped_by(number)
        state = self._excuse(found, record, skipped_by, halt)
        why = f"Skipped by {skipped_by}. {found.reason}" if state == SKIPPED else found.reason
        return self._end(number, state or found.state, why, halted_scopes(record), record.alerts)

    def end_those_over(self) -> Ending | None:
        """End every running step that a user has skipped, or whose faults have ended."""
        for number in list(self.running):
            is_over = self.record(self.day.step(number)).over or self.day.skipped_by(number)
            if is_over and (problem := self.wait_for_end(number)):
                return problem
        return None

    def revert(self, why: str, only: StepProgress | None = None, state: str = "") -> list[str]:
        """Revert the faults of one step, or of all steps. Return the runs whose faults are still active.

        ``state`` is the game day's final state, if the game day is ending.
        """
        self._is_reverting = True
        try:
            steps = [only] if only else self.log.read(self.day.id).steps.values()
            runs = [run for step in steps for run in step.runs]
            self.log.cancel_pending(runs, why)
            held = {event.run for event, _ in self.log.ledger.open_faults()} & set(runs)
            if not held:
                return []
            self.log.note(self.day, "reverting ...")
            return self.executor.revert(sorted(held), self._revert_reason(state, why))
        finally:
            self._is_reverting = False

    def record(self, progress: StepProgress) -> RunRecord:
        """Return the ledger's record of a step's run."""
        events = self.log.ledger.query(run=progress.run) if progress.run else ()
        record = read_record(events, all_injected=progress.all_injected)
        record.is_part = DAY in self.monitors and bool(self.monitors[DAY].record.streams)
        record.alerts = progress.alerts
        return record

    def day_requests(self) -> list[RequestTotals]:
        """Return request statistics for the steady-state probes defined in the game day file."""
        return read_record(self.log.ledger.query(run=self.day.id, phase=Phase.CONCLUDED)).requests

    def describe_users(self) -> str:
        """Describe what the requests showed during the game day.

        This covers the requests from the game day's own probes, and those from the monkeys that ran its steps.
        """
        runs = [self.record(step) for step in self.day.steps.values()]
        requests = [*self.day_requests(), *(totals for run in runs for totals in run.requests)]
        caveats = traffic_caveats(fault for run in runs for fault in run.injected)
        evidence = [each for run in runs for each in run.evidence]
        journeys = [probe for fault in evidence for probe in fault.probes if probe.visits]
        measured = describe_users(requests, journeys, (), evidence)
        return " ".join((with_unsent_requests(measured, runs), *map(sentence, caveats)))

    def begin_steady_state(self, number: int) -> Ending | None:
        """Start monitoring the steady state of step ``number``, or of the whole game day if ``number`` is ``DAY``.

        If the initial check does not pass, return ``REFUSED`` and the reason. The caller must then inject no faults.
        """
        monitor = None if self.day.dry_run else self.steady_states(self.day.id, number)
        if monitor is None:
            return None
        if problem := monitor.begin():
            return REFUSED, problem
        self.monitors[number] = monitor
        monitor.earlier_runs = self._runs_of(number)
        return None

    def steady_state_problem(self) -> Ending | None:
        """Return the current steady-state violation, if any."""
        return next(filter(None, (monitor.state() for monitor in self.monitors.values())), None)

    def end_steady_state(self, number: int) -> Ending | None:
        """Finish measuring the steady state of step ``number``, if it is being monitored.

        If the steady state was violated or could not be verified, return the step's resulting state and the reason.
        """
        results = steady_state_result(self.conclude(number)) if number in self.monitors else []
        return next(((found.state, found.reason) for found in results), None)

    def conclude(self, number: int) -> Conclusion:
        """Finish measuring the steady state for step ``number``, and return the result.

        Pass ``DAY`` as ``number`` to finish the measurement that covers the whole game day.
        """
        with suppress(SimianError):  # the last revert may not have been read yet
            self.refresh()
        monitor = self.monitors.pop(number)
        if any(RESULT_KINDS.get(step.state) == "failed" for step in self.day.steps.values()):
            self._deadline = min(self._deadline, self.clock.monotonic() + sampling.AFTER)
        if not self.stop.is_set() and self.clock.monotonic() < self._deadline:
            seconds = max(sampling.AFTER, monitor.record.lag())
            self.log.note(self.day, f"continuing to measure the steady state for at least {seconds:g} s")
        runs = sorted(self._runs_of(number) - monitor.earlier_runs)
        self._is_sampling = True
        conclusion = monitor.finish(self.stop, runs, self._is_halted, self._deadline)
        self._is_sampling = False
        if conclusion.result != "held" and monitor.still_failing():
            self.is_still_failing = True
        if conclusion.result == "broken":
            self._deadline = self.clock.monotonic()  # the other monitors have kept measuring meanwhile
            self.broken = self.broken or conclusion.reason
            self._broken_at = self._broken_at or monitor.record.broken_at()
        return conclusion

    def conclude_all(self) -> None:
        """Finish every measurement of a game day that ends early, and add it to the unfinished steps' outcomes."""
        monitors = dict(self.monitors)
        for number in monitors:
            self.conclude(number)
        if self.broken:
            self._record_harm()
        for number, step in self.day.steps.items():
            own = [monitors[scope] for scope in (DAY, number) if scope in monitors]
            if own and step.state not in (DONE, SKIPPED, HALTED):
                revise_outcomes(self.log, self.record(step).injected, own)
        if self.is_still_failing:
            withdraw_passes(self.log, [fault for _, fault in self._suspects()])

    def blame_release(self) -> str:
        """If a release may have violated the steady state, make the steps inconclusive, and return the reason."""
        reasons = [fault.judgement.coded_detail for _, fault in self._suspects()]
        if {reason.code for reason in reasons} != {Code.RELEASED}:
            return ""
        for number, step in self.day.steps.items():
            if step.state == BROKEN:
                self.log.end_step(self.day, number, "inconclusive", sentence(reasons[0].text))
        return reasons[0].text

    def close_alerts(self, number: int) -> None:
        """Stop reading the alerts that a step expects, if any."""
        for watch in self.alerts.pop(number, ()):
            watch.close()

    def _begin_alerts(self, number: int) -> Ending | None:
        """Start reading the alerts that a step expects. Refuse the step if one is unreadable, or already firing."""
        self.alerts[number] = () if self.day.dry_run else self.alert_watches(number)
        return next(((REFUSED, problem) for watch in self.alerts[number] if (problem := watch.begin())), None)

    def _judge_alerts(self, number: int, record: RunRecord) -> list[AlertResult]:
        watches = self.alerts.get(number, ()) if record.injected else ()
        return [judge_alert(watch.expected, list(watch.reads), record.injected) for watch in watches]

    def _await_alerts(self, number: int, record: RunRecord) -> Ending | None:
        """Wait until an ended step's alerts have cleared, or their time is up. Return any interruption."""

        def is_pending() -> bool:
            states = [alert.last_change.state for alert in self._judge_alerts(number, record)]
            return "pending" in states and all(watch.is_polling for watch in self.alerts[number])

        # A step that ends the game day must first revert the other steps.
        if not is_pending() or step_result(record, self.plan.steps[number - 1].expect).state != DONE:
            return None
        self.log.note(self.day, "waiting for the alert to clear")
        while is_pending() and not (self._is_halted() or self.day.skipped_by(number)):
            self.clock.wait(self.stop, POLL_INTERVAL)
            if problem := self._interruption(number):
                return problem
        return None

    def _suspects(self) -> list[tuple[str, FaultRecord]]:
        """Return the most recent fault and any earlier faults that overlapped with it, each with its run."""
        tries = [each for step in self.refresh().steps.values() for each in step.tries]
        faults = [(each.run, fault) for each in tries for fault in self.record(each).injected]
        last = max((fault.injected for _, fault in faults), default=None)
        return [(run, fault) for run, fault in faults if last and (fault.ended is None or fault.ended >= last)]

    def _record_harm(self) -> None:
        """After the steady state is violated, record a failure for each fault that could be responsible."""
        if self._is_recovering():
            self.log.note(self.day, "waiting for the workloads to recover")
        while self._is_recovering():  # only the engine's outcome shows whether a release interfered
            self.clock.wait(self.stop, POLL_INTERVAL)
        suspects = self._suspects()
        for run, fault in suspects:
            if fault.outcome != BAD:
                why = f"the steady state was violated: {self.broken}"
                releases = self.find_releases(fault, [other for _, other in suspects])
                self.log.record_bad_outcome(run, fault.target, why, self._broken_at, releases)

    def _is_recovering(self) -> bool:
        """Return True if a step's outcome is still due, and the game day has been neither stopped nor halted."""
        if self._is_halted() or self.stop.is_set():
            return False
        records = map(self.record, self.day.steps.values())
        unjudged = [record for record in records if not all(fault.over for fault in record.injected)]
        return any(current_wait(record, self.clock.now()) for record in unjudged)

    def _check_health(self) -> Ending | None:
        """Raise the request rate for the next step, and refuse that step if a probe already shows an outage."""
        if not self.running and (outage := self._await_recovery()):  # an active fault may still cause errors
            return REFUSED, outage
        for monitor in self.monitors.values():
            monitor.record.ramp_up()
        outages = [outage for monitor in self.monitors.values() if (outage := monitor.record.find_outage())]
        return (REFUSED, outages[0]) if outages else None

    def _await_recovery(self) -> str:
        """Wait for the probes that earlier steps made fail. Describe one that outlasts its ``recovers_within``."""
        monitor = self.monitors.get(DAY)
        started = self.clock.monotonic()
        while monitor and (failing := [answer for answer in monitor.still_failing() if answer.grace is not None]):
            waited = self.clock.monotonic() - started
            if overdue := [answer for answer in failing if waited >= (answer.grace or 0)]:
                return sampling.ALREADY_FAILING.format(f"{overdue[0].probe} has not recovered from an earlier step")
            if self._is_halted() or self.clock.wait(self.stop, POLL_INTERVAL):
                break
        return ""

    def _is_halted(self) -> bool:
        with suppress(SimianError):
            self.refresh()
        return bool(self.halts.since(self.day.released_at))

    def _runs_of(self, number: int) -> frozenset[str]:
        """Return the run IDs of step ``number``, or of all steps if ``number`` is ``DAY``."""
        return frozenset(run for each, step in self.day.steps.items() if number in (DAY, each) for run in step.runs)

    def _follow_faults(self, last_row: int) -> None:
        """Pass each monitor the new events of its own faults. A step's allowance must not excuse another step."""
        events = [event for event in self.log.ledger.query(after=self._read) if event.seq <= last_row]
        for number, monitor in self.monitors.items():
            runs = self._runs_of(number)
            for event in events:
                if event.run in runs:
                    monitor.follow(event)

    def _inject(self, number: int) -> None:
        """Inject a step's faults in a background thread, and wait for the injection to finish.

        This can take minutes. If the step is skipped or interrupted in the meantime, start reverting its faults
        immediately.
        """
        injecting = in_background(partial(self.executor.run_step, self.plan.steps[number - 1], self.day, number))
        ended = set[str]()
        while not wait([injecting], POLL_INTERVAL).done:
            with suppress(SimianError):  # `start` raises a persistent error later, once the injection is over
                self.refresh()
            with suppress(SimianError):
                if self._interruption(number):
                    self.executor.withdraw()
                runs, why = self._runs_to_end(number)
                if runs - ended:
                    self.executor.revert(sorted(runs - ended), why)
                    ended |= runs
        injecting.result()

    def _runs_to_end(self, number: int) -> tuple[set[str], Reason]:
        """Check whether a step that is still injecting faults has been skipped or interrupted.

        Return the IDs of the runs to revert, and the reason. The set is empty if nothing has to be reverted.
        """
        day = self.day
        if problem := self._interruption(number):
            return {run for each in (*self.running, number) for run in day.step(each).runs}, self._revert_reason(
                *problem
            )
        # Wait for the step's first fault. Ending it earlier would deny the run, and a step may expect a denial.
        if (skipped_by := day.skipped_by(number)) and self.record(day.step(number)).injected:
            return set(day.step(number).runs), _by_game_day(f"skipped by {skipped_by}")
        return set(), NO_REASON

    def _revert_reason(self, state: str, why: str) -> Reason:
        """Return the reason to record when faults are reverted early.

        The reason's code shows whether a stop was requested or the steady state was violated. In the second case, the
        faults count as failed.
        """
        if state == STOPPED:
            return Reason(Code.REQUESTED, why)
        if self.broken:
            return broken_steady_state(self.broken)
        # Check the monitors, not ``state``: one monkey's broken steady state must not fail the other steps.
        problem = self.steady_state_problem()
        return Reason(Code.STEADY_STATE_BROKEN, problem[1]) if problem and problem[0] == BROKEN else _by_game_day(why)

    def _interruption(self, number: int) -> Ending | None:
        """Check whether a step must end early because the game day was stopped or a steady state was violated.

        Return the resulting state and the reason, or None if the step can continue.
        """
        return self.stopped(f"during step {number}") if self.stop.is_set() else self.steady_state_problem()

    def _drop_steady_state(self, number: int) -> Ending | None:
        """Stop the steady-state probes for a step that ended without a result.

        If the steady state was violated, the game day must end, so return its final state and the reason. If the probes
        passed or were inconclusive, return None.
        """
        self.close_alerts(number)
        problem = self.end_steady_state(number)
        return problem if self.broken else None

    def _with_probes(self, number: int, record: RunRecord, halt: str) -> RunRecord:
        """Finish an ended step's measurement, and return its run with outcomes that include the game day's probes."""
        monitors = [self.monitors[scope] for scope in (DAY, number) if scope in self.monitors]
        so_far = step_result(record, self.plan.steps[number - 1].expect)
        # A step that ends the game day must first revert the other steps. Only probes can show that it was felt.
        may_be_felt = any(fault.judgement.coded_detail.code is Code.NOT_EXPOSED for fault in record.injected)
        may_continue = so_far.state == DONE or self._excuse(so_far, record, self.day.skipped_by(number), halt)
        if not (monitors and (may_continue or may_be_felt)):
            return record

        conclusion = self.conclude(number) if number in self.monitors else None
        revise_outcomes(self.log, record.injected, monitors)
        record = self.record(self.day.step(number))
        if conclusion and (so_far.state == DONE or conclusion.result != "inconclusive"):
            record.conclusions.append(conclusion)
        return record

    def _excuse(self, found: Result, record: RunRecord, skipped_by: str, halt: str) -> str:
        """Check whether a step's unexpected result is explained by a skip command or a halt.

        Return ``SKIPPED`` or ``HALTED`` if so, and an empty string otherwise. A step that actually failed keeps that
        result, even if it was also skipped or halted.
        """
        if found.state == DONE or found.kind == "failed":
            return ""
        if skipped_by:
            return SKIPPED
        # "Stop everything" halts and then reverts, and the revert may reach the fault first. A halt also ends the
        # measuring after a fault.
        is_cut_short = was_stopped_on_purpose(record) or found.kind == "inconclusive"
        is_overtaken = is_cut_short and self.halts.since(self.day.released_at)
        return HALTED if self.is_attended and (halt or was_halted(record) or is_overtaken) else ""

    def _end(
        self, number: int, state: str, why: str, halts: Sequence[str] = (), alerts: Sequence[AlertResult] = ()
    ) -> Ending | None:
        """Record a step's end, and return an `Ending` if the game day cannot continue.

        If a user asked to repeat the step and the rerun was denied, for example by the cooldown, the game day does not
        end, but waits for the user's next command.
        """
        step = self.day.step(number)
        is_due = state == HALTED or (state in (REFUSED, NOT_STARTED) and bool(step.other_tries))
        reason = INTERRUPTED if state == STOPPED else sentence(why)  # the game day's result says who stopped it
        self.log.end_step(self.day, number, state, reason, is_due=is_due, halts=halts, alerts=alerts)
        self.close_alerts(number)
        if number in self.running:
            self.running.remove(number)
        self.refresh()
        if is_due:
            return self._drop_steady_state(number)
        if state in (DONE, SKIPPED):
            return None
        if state == STOPPED:
            return state, why
        return state, f"{step_ending(number, state, self.record(self.day.step(number)))}. {sentence(why)}"


def _by_game_day(why: str) -> Reason:
    return Reason(Code.REQUESTED, f"the game day: {why}")


def not_reverted(runs: list[str]) -> str:
    """Return a message that stays true after these runs' faults have ended."""
    return f"faults were left active (runs: {', '.join(runs)})"
