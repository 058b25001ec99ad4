"""Start a game day, resume it after a crash, or abandon it.

Only one process at a time may run a game day. That process is called the game day's leader.
"""

import secrets
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from datetime import timedelta
from hashlib import sha256
from typing import cast

from simian_army.agent.game_day_steps import GameDayPlan
from simian_army.app.day_locks import DayLocks
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import Phase
from simian_army.core.events.ledger_outage import LedgerOutage
from simian_army.core.events.payloads.game_days import DayStartData
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import Value, replace
from simian_army.features.gameday.halts import HaltHistory
from simian_army.features.gameday.log import AlreadyLed, GameDayLog
from simian_army.features.gameday.patient_ledger import PatientLedger
from simian_army.features.gameday.runner import GameDayRunner
from simian_army.features.gameday.running_steps import (
    POLL_INTERVAL,
    AlertWatches,
    FindReleases,
    RunningSteps,
    SteadyStates,
    StepExecutor,
)
from simian_army.features.gameday.waits import DEFAULT_PATIENCE
from simian_army.results.base.result import Result, with_left
from simian_army.results.runs.game_day_progress import GameDayProgress, read_progress

STARTING = 120.0
"""Seconds to wait while another process is starting the same game day."""


class DayOptions(Value):
    """Options for running a game day.

    - ``from_step``: the first step to run. If None, resume an interrupted game day if there is one, or start at step 1.
    - ``restart``: whether to abandon an interrupted game day.
    - ``patience``: how long to wait for a user to confirm the next step. None means that the game day is unattended.
      In that case, halting fault injection ends the game day, because no user is there to resume it.
    - ``stopped_by``: the user name to log if the game day is interrupted locally, for example by Ctrl-C. If empty, the
      interruption is logged as a shutdown.
    - ``on_begin``: called with the game day's ID when it starts.
    - ``waiver``: the limits that the user has waived for all steps.
    """

    from_step: int | None = None
    restart: bool = False
    dry_run: bool = False
    patience: timedelta | None = DEFAULT_PATIENCE
    stopped_by: str = ""
    on_begin: Callable[[str], None] = lambda _day: None
    waiver: Waiver | None = None


class RunnerDependencies(Value):
    """The factories that create a game day's step executor, steady-state monitors and alert watches.

    ``not_reverted`` returns the number of faults that are still active when the game day ends. It must work even after
    these dependencies have been closed (see ``OpenDependencies``).
    """

    executor: Callable[[GameDayLog], StepExecutor]
    steady_states: SteadyStates = lambda _day, _number: None
    not_reverted: Callable[[], int] = lambda: 0
    alert_watches: AlertWatches = lambda _number: ()
    find_releases: FindReleases = lambda _fault, _suspects: {}


type OpenDependencies = Callable[[int | None], AbstractContextManager[RunnerDependencies]]
"""A function that returns a context manager for ``RunnerDependencies``.

Its argument is the number of the first step, or None when resuming a game day.
"""


class DayLeader(Value):
    """Runs a game day, and ensures that no other process runs it at the same time.

    The game day is a dry run if ``log.dry_run`` is set.
    """

    log: GameDayLog
    locks: DayLocks

    def lead(
        self, plan: GameDayPlan, options: DayOptions, stop: threading.Event, open_dependencies: OpenDependencies
    ) -> Result:
        """Run a game day to completion, or resume one that a crash interrupted. May be called from any thread.

        Set ``stop`` to end the game day, as Ctrl-C does. Give each game day its own ``stop`` event. Otherwise, a user
        who stops one game day would stop them all.

        Raises:
            AlreadyLed: another process is running the game day, or has taken it over.
            SimianError: the game day could not start or continue. If it had already started (``options.on_begin`` was
                called), it is left unfinished, as after a crash.
        """
        log = self.log
        if options.from_step is not None and not 1 <= options.from_step <= len(plan.steps):
            raise UsageError(
                f"{plan.file} has no step {options.from_step}: --from must be between 1 and {len(plan.steps)}"
            )
        with _only_leader(log, self.locks, plan, options, stop) as lock:
            unfinished = None if log.dry_run else log.unfinished(plan)
            goes_on = unfinished if unfinished and not _begins_anew(unfinished, options) else None
            first = None if goes_on else options.from_step or 1
            if options.patience is None and not log.dry_run:
                _refuse_to_ask_nobody(plan, (goes_on.current or goes_on.first) if goes_on else options.from_step or 1)
            with open_dependencies(first) as dependencies:
                if unfinished and not goes_on:
                    option = "--restart" if options.restart else f"--from {options.from_step}"
                    self.give_up(
                        unfinished.id,
                        dependencies.executor,
                        f"abandoned because the game day was restarted with {option}",
                    )
                start = lock | DayStartData(waiver=options.waiver)
                day = log.resume(goes_on, plan, start) if goes_on else log.start(plan, options.from_step or 1, start)
                options.on_begin(day.id)
                with _obeying_stop(log, day, stop):
                    steps = _patient_steps(plan, dependencies, stop, log, day)
                    steps.stopped_by = options.stopped_by
                    steps.is_attended = options.patience is not None and not log.dry_run
                    day = GameDayRunner(steps, options.patience or DEFAULT_PATIENCE).run()
        return with_left(day.verdict, dependencies.not_reverted())

    def give_up(self, day_id: str, executor: Callable[[GameDayLog], StepExecutor], why: str) -> None:
        """Abandon a game day whose process has died: revert all its faults, and record that the game day has ended.

        Raises:
            AlreadyLed: the game day has ended, or another process has just resumed it.
        """
        day = self.log.read(day_id)
        log = replace(self.log, dry_run=day.dry_run)
        plan = GameDayPlan(day.name, day.file, day.digest, ())
        GameDayRunner(_steps(plan, RunnerDependencies(executor), threading.Event(), log, day)).give_up(why)


def _refuse_to_ask_nobody(plan: GameDayPlan, first: int) -> None:
    asking = [number for number in range(first, len(plan.steps)) if plan.steps[number - 1].ask]
    if asking:
        raise UsageError(
            f"step {asking[0]} of {plan.file} has `pause: ask`, which requires a terminal or a non-zero --wait. "
            f"Nothing was started. Add --wait 10m, and when the game day pauses, run `{simian('day continue')}` from "
            "another terminal"
        )


def _begins_anew(unfinished: GameDayProgress, options: DayOptions) -> bool:
    """Return False for the original ``--from``, so that rerunning the same command resumes the game day."""
    return options.restart or options.from_step not in (None, unfinished.first)


@contextmanager
def _only_leader(
    log: GameDayLog, locks: DayLocks, plan: GameDayPlan, options: DayOptions, stop: threading.Event
) -> Iterator[DayStartData]:
    """Hold a lock that prevents other processes from running the same game day file.

    Yield the lock's details, for the caller to record in the ledger. A dry run gets a lock of its own, so it never
    blocks another run.

    Raises:
        AlreadyLed: another process is running the game day.
        UsageError: another process may be starting or running the game day, or --restart or --from was given while the
            game day is still running.
    """
    clock = log.event_factory.clock
    name = f"day-{sha256(plan.digest.encode()).hexdigest()[:16]}" + (f"-{secrets.token_hex(4)}" if log.dry_run else "")
    known = {day.id for day in log.days_of(plan) if day.result}
    deadline = clock.monotonic() + STARTING
    while True:
        days = [] if log.dry_run else log.days_of(plan)
        if days and days[-1].id not in known:
            _refuse_if_led(days[-1], locks, options)
        with locks.keep(name) as lock:
            # Read again under the lock: another process may have advanced a game day since the check above.
            if lock and (log.dry_run or [day.turn for day in log.days_of(plan)] == [day.turn for day in days]):
                try:
                    yield lock
                finally:
                    with suppress(LedgerError):
                        if not any(day.lock == name and not day.result for day in log.days_of(plan)):
                            locks.remove(name)
                return
        if clock.wait(stop, POLL_INTERVAL) or clock.monotonic() > deadline:
            raise UsageError(
                f"cannot start the game day defined in {plan.file}: another process is already starting it"
            )


def _refuse_if_led(day: GameDayProgress, locks: DayLocks, options: DayOptions) -> None:
    """Raise an error if another process is running this game day, or finished it while this process was starting."""
    is_led = bool(day.result) or locks.is_kept(day)
    if is_led and not day.result and _begins_anew(day, options):
        there = f"{day.leader} is still running game day {day.id}, which was started from the same file"
        raise UsageError(
            f"{there}: stop the game day with `{simian('day stop {}', day.id)}`, or watch it by rerunning this "
            "command without --restart or --from"
        )
    if is_led:
        raise AlreadyLed(day)
    if is_led is None and day.lock and locks.on_server and not _begins_anew(day, options):
        raise UsageError(
            f"game day {day.id}, which {day.leader} started from the same file, may still be running. "
            f"Watch it with `{simian('day watch {}', day.id)}`, or use --restart to abandon it"
        )


def _steps(
    plan: GameDayPlan, dependencies: RunnerDependencies, stop: threading.Event, log: GameDayLog, day: GameDayProgress
) -> RunningSteps:
    clock = log.event_factory.clock
    log = replace(log, led_since=day.led_since)
    executor = dependencies.executor(log)
    halts = HaltHistory(log.ledger)
    return RunningSteps(
        plan,
        log,
        executor,
        dependencies.steady_states,
        clock,
        stop,
        day,
        halts,
        dependencies.alert_watches,
        dependencies.find_releases,
    )


def _patient_steps(
    plan: GameDayPlan, dependencies: RunnerDependencies, stop: threading.Event, log: GameDayLog, day: GameDayProgress
) -> RunningSteps:
    """Return steps that wait for the ledger during an outage."""
    ledger = PatientLedger(log.ledger, LedgerOutage(log.event_factory.clock))
    steps = _steps(plan, dependencies, stop, replace(log, ledger=cast("Ledger", ledger)), day)
    ledger.wait = steps.wait_for_ledger
    return steps


class _StopOrder(Value):
    """Polls the ledger for a stop command, and sets the ``stop`` event when one arrives.

    This lets the command interrupt a slow operation, such as a node drain.
    """

    log: GameDayLog
    day: str
    stop: threading.Event

    def run_once(self) -> None:
        with suppress(LedgerError):
            if read_progress(self.log.ledger.query(run=self.day, phase=Phase.GAMEDAY))[0].stopped:
                self.stop.set()


@contextmanager
def _obeying_stop(log: GameDayLog, day: GameDayProgress, stop: threading.Event) -> Iterator[None]:
    task = PeriodicTask(_StopOrder(log, day.id, stop), log.event_factory.clock, every=1.0)
    task.start()
    try:
        yield
    finally:
        task.stop()
