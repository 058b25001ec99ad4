"""Handle the buttons on the game day page.

Users can start a game day from one of the console's configured files. They can also send commands, such as pause or
stop, to any running game day, even one that was started elsewhere.
"""

import threading
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from pathlib import Path

from msgspec import Struct, field

from simian_army.agent.game_day_steps import GameDayPlan
from simian_army.config.gameday import load_gameday
from simian_army.console.model import Answer, Console, Visit
from simian_army.console.stopping import stop_without_ledger
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import LedgerError, Refused, SimianError, UsageError
from simian_army.core.util.text import quoted, whole_number
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.control import OrderRequest, give_order
from simian_army.features.gameday.leader import DayOptions
from simian_army.features.gameday.log import AlreadyLed, GameDayLog
from simian_army.features.gameday.start import lead_day
from simian_army.results.base.result import Result
from simian_army.results.runs.game_day_progress import (
    ORDERS,
    PAUSE,
    STOP,
    GameDayProgress,
    order_text,
    read_progress,
    replay_day,
)

ALWAYS_ALLOWED = (PAUSE, STOP)
"""The game day commands that users may send even if the `console.start` setting forbids starting faults."""


class DayFile(Value):
    """A game day file that the page lists, with either its parsed plan or the error from reading it."""

    path: Path
    plan: GameDayPlan | None
    error: str = ""


class Starter(Struct):
    """Runs the game days that users start from the console, each in its own thread, until the console exits.

    - ``_led``: the ``Future`` for each game day's result, by game day ID.
    - ``_stops``: for each ``Future``, the event to set in order to stop that game day.
    - ``_read``: a cache of parsed files. A file is parsed again if its inode, ctime or size changes.
    """

    console: Console
    _led: dict[str, Future[Result]] = field(default_factory=dict)
    _stops: dict[Future[Result], threading.Event] = field(default_factory=dict)
    _read: dict[Path, tuple[object, DayFile]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def files(self) -> Iterator[DayFile]:
        """Yield the configured game day files, parsing any that have changed since they were last read."""
        for path in self.console.game_days:
            version = _version(path)
            if path not in self._read or self._read[path][0] != version:
                try:
                    self._read[path] = version, DayFile(path, self._load(path))
                except SimianError as error:
                    self._read[path] = version, DayFile(path, None, str(error))
            yield self._read[path][1]

    def start(self, visit: Visit) -> Answer:
        """Start the game day in the requested file, or resume it if it was interrupted. Return once it is running.

        Raises:
            SimianError: the game day did not start.
        """
        values = visit.values
        path = next((path for path in self.console.game_days if str(path) == values.get("file")), None)
        if path is None:
            raise Refused(
                "the console can run only the game day files listed in `console.game_days` or on its command line"
            )
        plan = self._load(path)
        first = _number(visit, "from")
        if plan.digest != values.get("digest"):
            raise Refused(f"{path} has changed since it was displayed, so nothing was started; review it and try again")
        if first > len(plan.steps):
            raise UsageError(f"{path} has no step {first}")
        if "day" in values and _day(visit).result:
            raise Refused("that game day has already ended, so nothing was started")
        options = DayOptions(first or None, restart="restart" in values, waiver=visit.waiver())
        try:
            day = self._begin(visit, plan, options)
        except AlreadyLed as error:
            return Answer("Already running:", f"{error}.", "skipped")
        return Answer("Started:", day)

    def leads(self, day: str) -> bool:
        """Return whether this console is currently running the game day with the ID ``day``."""
        return day in self._led and not self._led[day].done()

    def error(self, day: str) -> str:
        """Return the error that crashed a game day started from this console, or an empty string if there is none."""
        thread = self._led.get(day)
        return str(thread.exception() or "") if thread and thread.done() else ""

    def stop(self, day: str) -> bool:
        """Stop a game day as Ctrl-C would, and return True, if this console is running it."""
        with self._lock:
            stop = self._stops.get(self._led[day]) if self.leads(day) else None
        if stop:
            stop.set()
        return stop is not None

    def stop_all(self) -> None:
        """Stop all game days started from this console, as Ctrl-C would, and wait for their faults to be reverted."""
        with self._lock:
            stops = dict(self._stops)
        for stop in stops.values():
            stop.set()
        wait(stops)

    def _load(self, path: Path) -> GameDayPlan:
        return load_gameday(path, known_names(self.console.context.loaded))

    def _begin(self, visit: Visit, plan: GameDayPlan, options: DayOptions) -> str:
        """Start running a game day in a new thread, and return its ID once it has begun."""
        stop = threading.Event()
        begun = Future[str]()

        def lead() -> Result:
            with visit.open_context() as context:
                return lead_day(context, plan, replace(options, on_begin=begun.set_result), stop)

        with self._lock:
            if self.console.stopping.is_set():
                raise Refused("the console is shutting down, so nothing was started")
            thread = in_background(lead)
            self._stops = {other: event for other, event in self._stops.items() if not other.done()} | {thread: stop}
        either: list[Future[str] | Future[Result]] = [begun, thread]
        wait(either, return_when=FIRST_COMPLETED)  # type: ignore[misc]
        if not begun.done():
            thread.result()  # raises the error that prevented the start
        self._led[begun.result()] = thread
        return begun.result()


def order(starter: Starter, visit: Visit) -> Answer:
    """Send a command, such as pause or stop, to a running game day by writing the command to the ledger.

    Raises:
        SimianError: the command was rejected or could not be recorded.
    """
    context = visit.context
    name = visit.values.get("order", "")
    if name not in ORDERS:
        raise UsageError(f"unknown command {quoted(name)}; use one of: {', '.join(ORDERS)}")
    if name not in ALWAYS_ALLOWED:
        visit.require_start()
    request = OrderRequest(name, seen=_number(visit, "seen"), reason=visit.values.get("reason", ""))
    log = GameDayLog(context.ledger, context.event_factory)
    try:
        given = give_order(log, context.day_locks, _day(visit).id, request)
    except LedgerError as error:
        if name != STOP:
            raise
        return _stop_unrecorded(starter, visit, error)
    except Refused:
        orders = _day(visit).orders
        if orders and orders[-1].order == name and orders[-1].row > request.seen:
            return Answer.already_done(f"{order_text(orders[-1])}.")
        raise
    return Answer("Recorded:", f"{order_text(given)}.")


def _stop_unrecorded(starter: Starter, visit: Visit, error: LedgerError) -> Answer:
    """Revert a game day's faults, because a revert never waits for the ledger that could not record the command."""
    day = visit.values.get("day", "")
    is_stopped = starter.stop(day)
    ledger = visit.context.ledger
    try:
        steps = replay_day(ledger, list(ledger.query(run=day, phase=Phase.GAMEDAY))).steps.values()
        runs = {run for step in steps for attempt in step.tries for run in attempt.runs}
        runs &= {intent.run for intent, _ in ledger.open_faults()}
    except LedgerError as unreadable:
        text = f"the ledger cannot be read ({unreadable}), so this game day's faults are unknown. Use Stop everything."
        return Answer("Unknown:", text, "inconclusive")

    answer = stop_without_ledger(visit, sorted(runs), f"game day {day}", error)
    if is_stopped:
        return answer
    warning = "The command was not recorded, so the game day may continue. Stop it again once the ledger is available."
    status = "inconclusive" if answer.status == "passed" else answer.status
    return replace(answer, status=status, lines=[warning, *answer.lines])


def _day(visit: Visit) -> GameDayProgress:
    """Return the progress of the game day that the request's ``day`` parameter names."""
    day = visit.values.get("day", "")
    found = read_progress(visit.context.ledger.query(run=day, phase=Phase.GAMEDAY) if day else ())
    if not found:
        raise UsageError(f"game day {quoted(day)} not found in the ledger")
    return found[0]


def _number(visit: Visit, name: str) -> int:
    """Return the request parameter ``name`` as a whole number, or 0 if it is missing."""
    text = visit.values.get(name, "0")
    number = whole_number(text)
    if number is None:
        raise UsageError(f"{name} must be a non-negative integer, not {quoted(text)}")
    return number


def _version(path: Path) -> object:
    try:
        found = path.stat()
    except OSError:
        return None
    return found.st_ino, found.st_ctime_ns, found.st_size
