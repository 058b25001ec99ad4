"""Send a command (pause, continue, skip, repeat, stop) to a game day from any process that shares its ledger."""

from collections.abc import Iterator

from simian_army.actions.open_days import how_to_resume
from simian_army.app.day_locks import DayLocks
from simian_army.core.events.payloads.game_days import OrderData
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value
from simian_army.features.gameday.log import GameDayLog
from simian_army.results.runs.game_day_progress import (
    FOR_RESUME,
    FOR_TIME,
    GO_ON,
    ORDERED,
    PAUSE,
    REPEAT,
    SKIP,
    STOP,
    GameDayProgress,
    Order,
    Waiting,
)
from simian_army.results.runs.game_days import DONE, HALTED, SKIPPED, STOPPED

LONGEST_REASON = 500  # characters


class Offer(Value):
    """A command that a game day currently accepts, with the step it applies to and its button label."""

    order: str
    number: int
    label: str


class OrderRequest(Value):
    """A command for a game day, before it is validated against the game day's state.

    Two fields protect against stale commands: ``seen`` is the version of the game day's state (its ``turn`` counter)
    that the sender last saw, and ``number`` is the step that the command is meant for. Set either to 0 to skip that
    check.
    """

    order: str
    seen: int = 0
    number: int = 0
    reason: str = ""
    code: Code = Code.REQUESTED


def offers(day: GameDayProgress) -> list[Offer]:
    """Return the commands that a game day currently accepts, such as pause or stop.

    This does not check whether the process that runs the game day is still alive.
    """
    if day.result or day.stopped:
        return []
    found = (
        ()
        if day.dry_run or ending_step(day)
        else _while_waiting(day, day.wait)
        if day.wait and day.next_step
        else _while_running(day)
    )
    return [*found, Offer(STOP, 0, "Stop and revert everything")]


def give_order(log: GameDayLog, locks: DayLocks, day_id: str, request: OrderRequest) -> Order:
    """Validate a command and record it in the ledger. The process running the game day acts on it within a second.

    Any command other than ``pause`` or ``stop`` is refused if the game day's state has changed since the sender last
    saw it.

    Raises:
        Refused: the game day cannot accept the command, so it was not recorded. The message gives the reason.
        LedgerError: the ledger is unavailable.
    """
    day = log.read(day_id)
    order = request.order
    if not day.result and locks.is_kept(day) is False:
        raise Refused(f"{day.id} was interrupted and is no longer running{how_to_resume(day)}")

    def event_for(day: GameDayProgress) -> OrderData:
        offer = next((offer for offer in offers(day) if offer.order == order), None)
        if request.seen not in (0, day.turn) and order not in (PAUSE, STOP):
            raise Refused(f"{day.id} has changed state, so the command was not applied: {state_text(day)}")
        if offer is None:
            raise Refused(f"{day.id} cannot {'continue' if order == GO_ON else order} now: {state_text(day)}")
        if offer.number and request.number not in (0, offer.number):
            raise Refused(
                f"the `{order}` command was not applied, because it was meant for step {request.number} and would now "
                f"affect step {offer.number}: {state_text(day)}"
            )
        why = Reason(request.code, one_line(request.reason, LONGEST_REASON))
        data = OrderData(what=ORDERED, order=order, number=offer.number, coded_why=why)
        return data | OrderData(cancels_pause=True) if order == GO_ON and not day.wait else data

    return GameDayLog(log.ledger, log.event_factory, day.dry_run).decide(day_id, event_for).orders[-1]


def state_text(day: GameDayProgress) -> str:
    """Describe a game day's state, such as ``the game day is waiting before step 2 (paused by ann)``."""
    if day.result:
        return "the game day has ended"
    if day.stopped or ending_step(day):
        cause = day.stopped.by if day.stopped else f"the result of step {ending_step(day)}"
        return f"{cause} has stopped the game day"
    if day.dry_run:
        return "this is a dry run, so there are no pauses between steps"
    if day.wait and day.next_step:
        return f"the game day is waiting before step {day.next_step} ({day.wait.why})"
    if day.current and day.step(day.current).is_running:
        then = f", after which the game day will wait ({day.held_because})" if day.held_because else ""
        return f"step {day.current} is running{then if day.next_step else ', and is the last step'}"
    return f"step {day.next_step} is next" if day.next_step else "the last step has ended"


def ending_step(day: GameDayProgress) -> int:
    """Return the step whose result is ending the game day, or 0. Reverts and measurements may take a while longer."""
    harmless = ("", DONE, SKIPPED, HALTED, STOPPED)
    numbers = (number for number, step in day.steps.items() if step.state not in harmless and not step.is_due)
    return 0 if day.dry_run or day.wait else next(numbers, 0)


def _while_waiting(day: GameDayProgress, wait: Waiting) -> Iterator[Offer]:
    coming = day.next_step
    is_halted = wait.what == FOR_RESUME
    if not is_halted:
        label = f"Retry step {coming}" if day.step(coming).is_due else f"Continue with step {coming}"
        yield Offer(GO_ON, coming, label)
    if wait.what == FOR_TIME and not day.held_because:
        yield Offer(PAUSE, coming, f"Pause before step {coming}")
    yield Offer(SKIP, coming, f"Skip step {coming}")
    if not is_halted and day.current and day.step(day.current).state == DONE:
        yield Offer(REPEAT, day.current, f"Repeat step {day.current}")


def _while_running(day: GameDayProgress) -> Iterator[Offer]:
    coming = day.next_step
    if coming and not day.held_because:
        yield Offer(PAUSE, coming, f"Pause before step {coming}")
    elif coming and day.orders and day.orders[-1].order == PAUSE:
        yield Offer(GO_ON, coming, f"Do not pause before step {coming}")
    if day.current and day.step(day.current).is_running and not day.skipped_by(day.current):
        yield Offer(SKIP, day.current, f"Skip the rest of step {day.current}")
