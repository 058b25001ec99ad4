"""Record game day progress in the ledger, so that other processes can see it and a game day can resume after a crash.

Each event's key is its position in the game day's sequence of events, and the ledger accepts a key only once. A write
therefore succeeds only if the writer has read all earlier events: when two leaders or two commands race, the second
write is rejected.
"""

from base64 import b32encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from hashlib import sha256

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.core.events.approvals import deny_pending
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import (
    AuditEvent,
    EventFactory,
    Phase,
    Run,
)
from simian_army.core.events.payloads.game_days import (
    DayEndData,
    DayStartData,
    GameDayData,
    NoteData,
    PlannedStep,
    StepEndData,
    StepStartData,
    WaitData,
)
from simian_army.core.evidence.alerts import AlertResult
from simian_army.core.evidence.fault_evidence import Release
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import AlreadyThere, SimianError
from simian_army.core.util.values import Value
from simian_army.results.explain.outcomes import later_harm_event
from simian_army.results.runs.game_day_progress import (
    ALL_INJECTED,
    DAY_ENDED,
    DAY_STARTED,
    NOTED,
    STEP_ENDED,
    STEP_STARTED,
    WAITS,
    GameDayProgress,
    read_progress,
    replay_day,
)


class AlreadyLed(SimianError):
    """Raised if another process started this game day first, or has taken it over. ``day`` is the game day's ID."""

    exit_code = 2

    def __init__(self, day: GameDayProgress) -> None:
        super().__init__(f"{day.leader} is running {day.id}")
        self.day = day.id


class NewOrder(Exception):
    """Raised when a step is about to start, but a new command, such as pause or skip, must be handled first."""


class GameDayLog(Value):
    """Reads and writes the progress of game days in the ledger.

    Dry runs and real runs are tracked separately, so one never resumes the other. ``led_since`` is the ledger row at
    which this process began running the game day. If ``led_since`` is set and another process later takes over, writes
    raise `AlreadyLed`.
    """

    ledger: Ledger
    event_factory: EventFactory
    dry_run: bool = False
    led_since: int = 0

    def days_of(self, plan: GameDayPlan) -> list[GameDayProgress]:
        """Return the game days that were started from this plan's file, oldest first.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        days = read_progress(self.ledger.query(phase=Phase.GAMEDAY))
        return [day for day in days if (day.digest, day.dry_run) == (plan.digest, self.dry_run)]

    def unfinished(self, plan: GameDayPlan) -> GameDayProgress | None:
        """Return the latest unfinished game day that was started from the same file as ``plan``, or None.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        found = [day for day in self.days_of(plan) if not day.result]
        return self.read(found[-1].id) if found else None

    def read(self, day_id: str) -> GameDayProgress:
        """Return the progress of one game day, including the runs that an agent started for its steps.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        return self.replay(list(self.ledger.query(run=day_id, phase=Phase.GAMEDAY)))

    def replay(self, events: Sequence[AuditEvent]) -> GameDayProgress:
        """Rebuild a game day's progress from its events, including the runs that an agent started for its steps.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        return replay_day(self.ledger, events)

    def start(self, plan: GameDayPlan, first: int = 1, lock: DayStartData | None = None) -> GameDayProgress:
        """Record that a game day is starting at step ``first``.

        ``lock`` identifies the lock that this process holds, so that others can check whether the process is still
        alive. It also carries the user's waiver, if any.

        Raises:
            AlreadyLed: another process has just started the game day.
            AlreadyThere: this plan was already started (its idempotency key, ``plan.key``, is in the ledger).
        """
        now = self.event_factory.clock.now()
        earlier = [] if self.dry_run or plan.key else self.days_of(plan)
        if lock and earlier and not earlier[-1].result:
            raise AlreadyLed(earlier[-1])
        name = f"{plan.digest}/{self.event_factory.actor}/{now.isoformat()}"
        day_id = "day-" + b32encode(sha256(name.encode()).digest()).decode().lower()[:10]
        started = DayStartData(
            what=DAY_STARTED,
            planned=list(map(_planned, plan.steps)),
            name=plan.name,
            file=plan.file,
            digest=plan.digest,
            step_count=len(plan.steps),
            first=first if first > 1 else 0,
            key=plan.key,
        )
        key = plan.key or ("" if self.dry_run else f"gameday/{plan.digest}/{len(earlier)}")
        try:
            self._append(day_id, key, started | (lock or DayStartData()))
        except AlreadyThere:
            if plan.key:
                raise
            raise AlreadyLed(self.days_of(plan)[-1]) from None
        return self.read(day_id)

    def resume(self, day: GameDayProgress, plan: GameDayPlan, lock: DayStartData | None = None) -> GameDayProgress:
        """Record that this process is resuming an interrupted game day.

        Raises:
            AlreadyLed: another process resumed it first.
        """

        def take_over(now: GameDayProgress) -> GameDayData:
            _check_leader(now, day.led_since)
            planned = list(map(_planned, plan.steps))  # an earlier version may have recorded fewer details
            resumed = DayStartData(what=DAY_STARTED, digest=day.digest, is_resumed=True, planned=planned)
            return resumed | (lock or DayStartData())

        return self.decide(day.id, take_over)

    def start_step(self, day: GameDayProgress, number: int, run: str = "") -> None:
        """Record that a step is about to start. ``run`` is its run ID, if known.

        Raises:
            NewOrder: a new command for the game day has arrived since ``day`` was read from the ledger.
        """
        self._write(day, StepStartData(what=STEP_STARTED, number=number, run=run), unless_new_order=True)

    def record_all_injected(self, day: GameDayProgress, number: int) -> None:
        """Record that all of a step's faults have been injected."""
        self._write(day, GameDayData(what=ALL_INJECTED, number=number))

    def end_step(  # noqa: PLR0913 - the fields of one event
        self,
        day: GameDayProgress,
        number: int,
        state: str,
        why: str,
        *,
        is_due: bool = False,
        halts: Sequence[str] = (),
        alerts: Sequence[AlertResult] = (),
    ) -> None:
        """Record a step's result.

        Set ``is_due`` if the step has to run again. If a halt (emergency stop) affected the step, ``halts`` lists the
        halted namespaces, with an empty string for the whole fleet.
        """
        reason = Reason(Code.HALTED if halts else Code.OTHER, why)
        ended = StepEndData(what=STEP_ENDED, number=number, state=state, coded_why=reason, halts=halts, is_due=is_due)
        self._write(day, ended | StepEndData(alerts=tuple(alerts)))

    def record_wait(self, day: GameDayProgress, what: str, why: str, until: datetime, code: Code = Code.OTHER) -> None:
        """Record that the game day is waiting to start its next step, and why.

        Do nothing if a user has sent a command since ``day`` was read.
        """
        wait = WaitData(what=WAITS, number=day.next_step, waits_for=what, coded_why=Reason(code, why), until=until)
        with suppress(NewOrder):
            self._write(day, wait, unless_new_order=True)

    def note(self, day: GameDayProgress, text: str) -> None:
        """Record a progress message, such as "reverting ...", for users who are watching the game day.

        Errors are ignored, so that a failure to record the message cannot prevent a revert.
        """
        with suppress(SimianError):
            self._write(day, NoteData(what=NOTED, note=text))

    def end(self, day: GameDayProgress, result: str, why: str, details: DayEndData | None = None) -> None:
        """Record the end of the game day, with its result, the reason, and any further ``details``."""
        self._write(day, DayEndData(what=DAY_ENDED, result=result, why=why) | (details or DayEndData()))

    def decide(self, day_id: str, event_for: Callable[[GameDayProgress], GameDayData]) -> GameDayProgress:
        """Write the event that ``event_for`` builds from a game day's current state, and return the updated state.

        If another event is written first, ``event_for`` is called again. If ``event_for`` raises, nothing is written.
        """
        while True:
            events = list(self.ledger.query(run=day_id, phase=Phase.GAMEDAY))
            data = event_for(read_progress(events)[0])
            try:
                written = self._append(day_id, f"{day_id}/{len(events)}", data)
            except AlreadyThere:
                if len(list(self.ledger.query(run=day_id, phase=Phase.GAMEDAY))) == len(events):
                    raise  # a row has been deleted
            else:
                return self.replay([*events, written])

    def check_leader(self, day: GameDayProgress) -> None:
        """Verify that this process is still the game day's leader.

        Raises:
            AlreadyLed: another process has taken over or ended the game day.
        """
        if self.led_since:
            _check_leader(day, self.led_since)

    def cancel_pending(self, runs: Sequence[str], why: str) -> None:
        """Deny any faults in these runs that are still awaiting approval."""
        for run in runs:
            deny_pending(self.ledger, self.event_factory, run, f"the game day: {why}")

    def record_bad_outcome(
        self, run: str, target: str, why: str, began: float | None = None, releases: Mapping[str, Release] | None = None
    ) -> None:
        """Record a failed outcome for a fault, which is identified by its run ID and target ID.

        This blocks further faults on the target's group, such as its Deployment, until the run has been analysed with
        `simian analyse`. If one of the ``releases`` preceded the harm, the outcome is inconclusive instead.
        """
        for _ in range(2):  # the engine may record its outcome between our read and our write
            with suppress(AlreadyThere):
                harm = later_harm_event(
                    self.ledger, self.event_factory, run, target, why, began=began, releases=releases
                )
                self.ledger.append(harm)
                return

    def _write(self, day: GameDayProgress, data: GameDayData, *, unless_new_order: bool = False) -> None:
        def event_for(now: GameDayProgress) -> GameDayData:
            self.check_leader(now)
            if unless_new_order and len(now.orders) > len(day.orders):
                raise NewOrder
            return data

        self.decide(day.id, event_for)

    def _append(self, day_id: str, key: str, data: GameDayData) -> AuditEvent:
        run = Run(day_id, "", self.event_factory.clock.now(), "", dry_run=self.dry_run)
        return self.ledger.append(self.event_factory.create(Phase.GAMEDAY, run, payload=data, key=key))[0]


def _check_leader(day: GameDayProgress, led_since: int) -> None:
    if day.result or day.led_since != led_since:
        raise AlreadyLed(day)


def _planned(step: Step) -> PlannedStep:
    hold = (step.hold or timedelta(0)) if step.lasts is None else step.lasts
    return PlannedStep(
        name=step.name,
        what=step.what,
        expect=step.expect,
        hold=hold.total_seconds(),
        pause=step.pause.total_seconds(),
        ask=step.ask,
        overlap=step.overlap,
    )
