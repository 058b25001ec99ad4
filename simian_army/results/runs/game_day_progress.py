"""Derive a game day's progress by replaying its ledger events, which include the commands that users sent.

Commands take effect as the events are replayed, so every process sees the same state, and a crash loses no command.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from itertools import takewhile

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.game_days import (
    DayEndData,
    DayStartData,
    GameDayData,
    NoteData,
    OrderData,
    PlannedStep,
    StepEndData,
    StepStartData,
    WaitData,
)
from simian_army.core.events.payloads.older_keys import STATES
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.evidence.alerts import AlertResult
from simian_army.core.model.reasons import Code
from simian_army.core.model.waivers import Waiver
from simian_army.core.util.values import Value, replace
from simian_army.results.base.result import Result, as_untested
from simian_army.results.runs.game_days import DONE, SKIPPED, stored_result

DAY_STARTED = "begun"
STEP_STARTED = "step"
ALL_INJECTED = "fired"
STEP_ENDED = "ended"
DAY_ENDED = "over"

# The types of ledger event that a game day records.
#
# There is no separate type for resuming an interrupted game day: ``DAY_STARTED`` is recorded a second time instead.
WAITS = "waits"
ORDERED = "order"
NOTED = "note"

PAUSE = "pause"
GO_ON = "go-on"
SKIP = "skip"
REPEAT = "repeat"
STOP = "stop"
ORDERS = (PAUSE, GO_ON, SKIP, REPEAT, STOP)
"""The commands that a game day accepts."""

# The reasons why a game day waits between steps: a timed pause, a prompt for confirmation, or a halt.
FOR_TIME = "pause"
FOR_PERSON = "person"
FOR_RESUME = "halt"

LATEST_RUN = timedelta(hours=6)
"""No step's run starts this long after its game day's last event, so reading an old game day can stop there."""


class Waiting(Value):
    """Why a game day is waiting before its next step. ``why`` is a message, such as ``halted by ann: incident 7``.

    For a timed pause, ``until`` is when the pause ends. For any other wait, ``until`` is a deadline: if the game day is
    still waiting then, it ends.
    """

    what: str
    why: str
    since: datetime
    until: datetime


class Order(Value):
    """A recorded game day command, such as pause or skip.

    ``number`` is the step that the command applies to, and ``row`` is the command's row number in the ledger.
    """

    order: str
    number: int
    by: str
    at: datetime
    row: int
    reason: str = ""
    code: Code = Code.OTHER
    cancels_pause: bool = False


class StepProgress(Struct):
    """The progress of one game day step. ``state`` is empty until the step ends.

    - ``runs``: the step's run IDs. A step that restarted after a crash has several runs, and the last one decides the
      result.
    - ``is_due``: True if the step ended without a result, for example after a halt, and will run again if a user
      continues the game day.
    - ``other_tries``: finished attempts that no longer count, because a user asked to repeat the step.
    - ``row``: the ledger row of the command that started this attempt, or 0 for the first attempt.
    - ``halts``: the namespaces in which a halt ended or blocked the step's faults. An empty name means the whole fleet.
    - ``alerts``: the result of each probe with ``fires_within``.
    """

    number: int
    started: datetime | None = None
    ended: datetime | None = None
    runs: list[str] = field(default_factory=list)
    state: str = ""
    why: str = ""
    all_injected: bool = False
    is_due: bool = False
    other_tries: list[StepProgress] = field(default_factory=list)
    row: int = 0
    halts: tuple[str, ...] = ()
    alerts: Sequence[AlertResult] = ()

    @property
    def run(self) -> str:
        """The ID of the step's latest run; empty if it has not started one."""
        return self.runs[-1] if self.runs else ""

    @property
    def is_running(self) -> bool:
        """True if the step has started and not yet ended."""
        return self.started is not None and not self.state

    @property
    def tries(self) -> list[StepProgress]:
        """All attempts to run this step, in order."""
        return sorted([*self.other_tries, self], key=lambda each: each.row)


class GameDayProgress(Struct):
    """The progress of one game day. ``steps`` are keyed by number, from 1. ``result`` is empty until the game day ends.

    - ``planned``: the steps as they were defined when the game day started or was last resumed.
    - ``by``: who started the game day. The creator of a GameDay object is unknown, so the object itself is named.
    - ``first``: the step at which it started.
    - ``leader``: the process that is running the game day, or that ran it last.
    - ``key``: for a GameDay resource, a unique key in the ledger that prevents the same plan from starting twice.
    - ``lock``: the name of the leader's lock. ``is_lock_shared``: True if the lock is visible to other machines.
    - ``current``: the step that started last. ``wait``: why the next one has not started.
    - ``held_because``: why the next step is on hold until a user confirms it, such as "paused by ann". Planned pauses
      do not set this field.
    - ``is_released``: True once a user has allowed the waiting step to start.
    - ``turn``: the ledger row of the last relevant state change. Like a ``resourceVersion``, it is used to reject
      commands that are based on an outdated state.
    - ``led_since``: the ledger row at which the leader took over.
    - ``users``: what the requests of a finished game day showed, if nothing failed.
    - ``tested_nothing``: True if the game day went as expected, but no step tested a workload or a guard.
    - ``released_at``: the ledger row at which a person last allowed the game day to proceed.
    - ``waiver``: the limits that are waived for all steps. A resumed game day keeps it, unless it gets a new one.
    """

    id: str
    digest: str
    file: str = ""
    by: str = ""
    started: datetime | None = None
    ended: datetime | None = None
    steps: dict[int, StepProgress] = field(default_factory=dict)
    result: str = ""
    why: str = ""
    qualifier: str = ""
    users: str = ""
    tested_nothing: bool = False
    resumed: int = 0
    dry_run: bool = False
    name: str = ""
    planned: Sequence[PlannedStep] = ()
    first: int = 1
    key: str = ""
    leader: str = ""
    lock: str = ""
    is_lock_shared: bool = False
    current: int = 0
    wait: Waiting | None = None
    orders: list[Order] = field(default_factory=list)
    held_because: str = ""
    is_released: bool = False
    turn: int = 0
    led_since: int = 0
    released_at: int = 0
    waiver: Waiver | None = None

    def step(self, number: int) -> StepProgress:
        """Return the progress of one step, creating an empty entry if there is none."""
        return self.steps.setdefault(number, StepProgress(number))

    def is_coming(self, number: int) -> bool:
        """Return True if a step has yet to start, or will run again."""
        step = self.steps.get(number)
        return step is None or step.is_due or not (step.started or step.state)

    @property
    def verdict(self) -> Result:
        """The game day's result, as every output shows it."""
        why = self.why or "the game day has not finished"
        found = stored_result(self.result, why, dry_run=self.dry_run, qualifier=self.qualifier)
        if self.tested_nothing:
            found = as_untested(found)
        return replace(found, explanation=replace(found.explanation, users=self.users))

    @property
    def next_step(self) -> int:
        """The number of the step that starts next; 0 if none is left."""
        return next(filter(self.is_coming, range(1, len(self.planned) + 1)), 0)

    @property
    def stopped(self) -> Order | None:
        """The stop command, if one was given."""
        return next((order for order in self.orders if order.order == STOP), None)

    def skipped_by(self, number: int) -> str:
        """Return the user who skipped this step while it was running, or an empty string if no one did."""
        orders = (order for order in self.orders if (order.order, order.number) == (SKIP, number))
        return next((order.by for order in orders if order.row > self.step(number).row), "")

    def who_ordered(self, order: str, number: int) -> list[str]:
        """Return the users who sent the command ``order`` for step ``number``, without duplicates."""
        return list(dict.fromkeys(each.by for each in self.orders if (each.order, each.number) == (order, number)))

    def expectation(self, number: int) -> str:
        """Return a step's ``expect``; empty if an early release did not record it."""
        return self.planned[number - 1].expect if number <= len(self.planned) else ""

    def title(self, number: int) -> str:
        """Return a step's title, such as ``step 2: Drain a node``."""
        planned = self.planned[number - 1]
        name = planned.name or planned.what
        return f"step {number}: {name}" if name else f"step {number}"


def read_progress(events: Iterable[AuditEvent]) -> list[GameDayProgress]:
    """Return the game days that these ledger events belong to, in the order in which they started."""
    days: dict[str, GameDayProgress] = {}
    for event in events:
        apply(days.setdefault(event.run, GameDayProgress(event.run, "")), event)
    return list(days.values())


def replay_day(ledger: Ledger, events: Sequence[AuditEvent]) -> GameDayProgress:
    """Rebuild a game day's progress from its events, including the runs that an agent started for its steps.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    day = GameDayProgress(events[0].run, "")
    end = events[-1].at + LATEST_RUN

    def read(phase: Phase) -> Iterable[AuditEvent]:
        return takewhile(lambda event: event.at < end, ledger.read({"phase": phase}, after=events[0].seq))

    requests = {
        event.seq: request.number for event in read(Phase.REQUESTED) if (request := RequestData.of(event)).day == day.id
    }
    runs = read(Phase.FIRED) if requests else ()
    for event in sorted([*events, *runs], key=lambda event: event.seq):
        if event.phase is Phase.GAMEDAY:
            apply(day, event)
        elif (number := requests.get(RunData.of(event).request or 0)) and event.run not in day.step(number).runs:
            day.step(number).runs.append(event.run)
    return day


def event_text(event: AuditEvent) -> str:
    """Describe a game day event on one line."""
    data = GameDayData.of(event)
    start = DayStartData.of(event)
    step = f"step {data.number}: " if data.number else ""
    first = f", from step {start.first}" if start.first else ""
    started = f"started: {start.name}, {start.step_count} steps{first}"
    texts = {
        DAY_STARTED: f"{'resumed' if start.is_resumed else started}, by {event.actor}",
        STEP_STARTED: "started",
        ALL_INJECTED: "all faults have been injected",
        STEP_ENDED: state_of(StepEndData.of(event).state),
        DAY_ENDED: f"ended: {state_of(DayEndData.of(event).result)}",
        WAITS: "waits",
        ORDERED: f"command {OrderData.of(event).order}, by {event.actor}",
        NOTED: NoteData.of(event).note,
    }
    why = f": {data.why}" if data.why else ""
    return f"{step}{texts.get(data.what, '')}{why}"


def order_of(event: AuditEvent) -> Order:
    """Return the command that an ``ORDERED`` event records."""
    data = OrderData.of(event)
    return Order(
        data.order, data.number, event.actor, event.at, event.seq, data.why, data.coded_why.code, data.cancels_pause
    )


def order_text(order: Order) -> str:
    """Describe a command and who sent it."""
    texts = {
        PAUSE: f"paused the game day before step {order.number}",
        GO_ON: f"continued the game day at step {order.number}",
        SKIP: f"skipped step {order.number}",
        REPEAT: f"repeated step {order.number}",
    }
    if order.cancels_pause:
        texts[GO_ON] = f"cancelled the pause before step {order.number}"
    return f"{order.by} {texts.get(order.order, 'stopped the game day')}{f': {order.reason}' if order.reason else ''}"


def state_of(stored: object) -> str:
    """Return the stored state of a step or game day, translating legacy state names to current ones."""
    return STATES.get(str(stored), str(stored))


def apply(day: GameDayProgress, event: AuditEvent) -> None:
    """Apply one event to a game day's progress."""
    if update := _UPDATES.get(GameDayData.of(event).what):
        update(day, event)


def _begin(day: GameDayProgress, event: AuditEvent) -> None:
    data = DayStartData.of(event)
    day.digest = data.digest
    day.started = day.started or event.at
    day.file = data.file or day.file
    day.by = day.by or (data.file if data.key else event.actor)
    day.leader = event.actor
    day.resumed = day.resumed + data.is_resumed
    day.dry_run = event.dry_run
    day.name = day.name or data.name
    day.key = day.key or data.key
    day.planned = data.planned or day.planned or [PlannedStep()] * data.step_count
    day.waiver = data.waiver or day.waiver
    day.lock = data.lock
    day.is_lock_shared = data.is_lock_shared
    day.turn = day.led_since = event.seq
    day.released_at = day.released_at or event.seq
    if data.first:
        day.first = data.first
        why = f"Not run: {event.actor} started the game day at step {day.first}."
        day.steps |= {n: StepProgress(n, state=SKIPPED, why=why) for n in range(1, day.first)}


def _start_step(day: GameDayProgress, event: AuditEvent) -> None:
    data = StepStartData.of(event)
    step = day.step(data.number)
    step.started = event.at
    step.ended = None
    step.state = ""
    step.why = ""
    step.all_injected = False
    step.halts = ()
    step.runs += [data.run] if data.run else []
    day.current = step.number
    day.wait = None
    day.is_released = False
    day.turn = event.seq


def _inject_all(day: GameDayProgress, event: AuditEvent) -> None:
    day.step(GameDayData.of(event).number).all_injected = True


def _wait(day: GameDayProgress, event: AuditEvent) -> None:
    data = WaitData.of(event)
    since = day.wait.since if day.wait else event.at
    # A wait caused by a command keeps the turn: a viewer who saw that command is already up to date.
    is_on_hold = data.coded_why.code is Code.ON_HOLD
    follows_order = is_on_hold and day.wait and day.orders and day.orders[-1].row == day.turn
    # A new leader records the current wait again with a new timeout. The user may already be responding to its prompt.
    is_renewed = day.turn == day.led_since and day.wait and (day.wait.what, day.wait.why) == (data.waits_for, data.why)
    day.wait = Waiting(data.waits_for, data.why, since, data.until)
    day.turn = day.turn if follows_order or is_renewed else event.seq
    if day.wait.what == FOR_RESUME:
        day.held_because = "the halt was lifted"
        day.is_released = False


def _end(day: GameDayProgress, event: AuditEvent) -> None:
    data = DayEndData.of(event)
    day.result = state_of(data.result)
    day.why = data.why
    day.qualifier = data.qualifier
    day.users = data.users
    day.tested_nothing = data.tested_nothing
    day.ended = event.at
    day.wait = None
    day.turn = event.seq
    for step in list(day.steps.values()):
        # The retry never started, so restore the previous attempt.
        if step.other_tries and not (step.started or step.state):
            *others, last = step.other_tries
            day.steps[step.number] = replace(last, other_tries=others)
            _keep_pass(day, step.number)


def _end_step(day: GameDayProgress, event: AuditEvent) -> None:
    data = StepEndData.of(event)
    step = day.step(data.number)
    why = data.coded_why
    step.ended = event.at
    step.state = state_of(data.state)
    step.why = data.why
    step.is_due = data.is_due
    step.alerts = data.alerts
    step.halts = tuple(data.halts or [why.scope]) if why.code is Code.HALTED else ()
    if step.is_due:
        day.held_because = f"step {step.number} has no result yet"
        day.is_released = False
    if step.is_due or step.number == day.current:
        day.turn = event.seq
    if (step.is_due or step.state == SKIPPED) and _keep_pass(day, step.number):
        day.held_because = f"the rerun of step {step.number} ended without a result"


def _keep_pass(day: GameDayProgress, number: int) -> bool:
    """Restore the result of a step's last successful attempt, and return whether anything changed.

    This is needed when a user repeats a step that has passed, and the new attempt ends without a result.
    """
    step = day.step(number)
    passed = next((each for each in reversed(step.other_tries) if each.state == DONE), None)
    if passed is None or step.state == DONE:
        return False
    others = [replace(each, other_tries=[]) for each in step.tries if each is not passed]
    day.steps[number] = replace(passed, other_tries=others)
    return True


def _obey(day: GameDayProgress, event: AuditEvent) -> None:
    """Update the game day's progress for a user's command, such as pause or skip.

    `control.py` validated the command before recording it.
    """
    order = order_of(event)
    day.orders.append(order)
    day.turn = row = order.row
    if order.order == PAUSE:
        day.held_because = f"paused by {order.by}"
        day.is_released = False
    elif order.order == SKIP:
        day.held_because = f"{order.by} skipped step {order.number}"
        if not day.step(order.number).is_running:  # a running step is ended by the leader, after it reverts the faults
            step = _new_try(day, order.number, row)
            step.ended = order.at
            step.state = SKIPPED
            step.why = f"Skipped by {order.by}."
    elif order.order == REPEAT:
        _new_try(day, order.number, row)
        day.held_because = f"{order.by} repeated step {order.number}"
        day.wait = None
        day.is_released = True
        day.released_at = row
    elif order.order == GO_ON:
        day.held_because = ""
        if day.wait:
            day.wait = None
            day.is_released = True
            day.released_at = row
            for step in [step for step in day.steps.values() if step.is_due]:
                _new_try(day, step.number, row)


def _new_try(day: GameDayProgress, number: int, row: int) -> StepProgress:
    step = day.step(number)
    ended = [replace(step, other_tries=[])] if step.state else []
    day.steps[number] = StepProgress(number, other_tries=[*step.other_tries, *ended], row=row)
    return day.steps[number]


_UPDATES = {
    DAY_STARTED: _begin,
    STEP_STARTED: _start_step,
    ALL_INJECTED: _inject_all,
    STEP_ENDED: _end_step,
    WAITS: _wait,
    ORDERED: _obey,
    DAY_ENDED: _end,
}
