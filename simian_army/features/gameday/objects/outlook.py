"""Decide the next action for a GameDay object that is not running: do nothing, wait for its schedule, or start."""

from collections.abc import Callable
from datetime import datetime, timedelta

from msgspec import Struct
from msgspec.structs import replace

from simian_army.config.gameday_status import OrderStatus, Status
from simian_army.core.util.values import Value
from simian_army.features.gameday.objects.days import DueDay
from simian_army.features.gameday.objects.model import Spec
from simian_army.features.gameday.objects.orders import StartOrder, is_held_back, release_command
from simian_army.features.gameday.objects.starts import Start
from simian_army.features.gameday.objects.status import NOT_TESTED, status_in, timestamp, unfinished_step
from simian_army.platforms.kubernetes.records.game_days import GameDayObject
from simian_army.scheduler.fire_times import Schedule

APPLIED = "applied"
"""The trigger that is recorded when a game day starts because its GameDay resource was created or updated.

This happens at most once for each generation of the object.
"""

LATE = timedelta(minutes=2)
"""A scheduled run is skipped if it cannot start within this time.

This covers the longest interval between two lists of GameDay resources, which is one minute. A much later start would
inject faults when their owners no longer expect them.
"""

BY_ORDER = "Use the `start` command shown in `status.commands` to run the game day"


class Known(Struct):
    """The controller's cached state for one generation of a GameDay resource.

    - ``spec``: the parsed spec. ``problem``: the reason that the object is invalid, if any.
    - ``next_time``: the next scheduled time.
    - ``missed``: the most recent scheduled time that was skipped since the game day last started.
    - ``settled``: the inputs last used to compute the resource's status. If they are unchanged, we skip the
      computation.
    """

    generation: int
    spec: Spec | None
    problem: str = ""
    next_time: datetime | None = None
    missed: datetime | None = None
    settled: tuple[object, ...] = ()

    def advance(self, now: datetime, following: Callable[[Schedule], datetime | None]) -> None:
        """Update ``next_time``, the time at which the game day is next scheduled to start.

        If the scheduled run is overdue by more than ``LATE`` (two minutes), skip it and record its time in ``missed``.
        """
        if self.next_time and now - self.next_time > LATE:
            self.missed = self.next_time
            self.next_time = None
        if self.next_time is None and self.spec and self.spec.schedule:
            self.next_time = following(self.spec.schedule)


class Outlook(Value):
    """The controller's decision for a GameDay resource that is not running.

    ``status`` is the status to write. ``due`` is the game day to start now, or None.
    """

    status: Status
    due: DueDay | None = None


def outlook_of(obj: GameDayObject, known: Known, last: Start | None, past: Status, now: datetime) -> Outlook:
    """Work out a GameDay resource's new status, and whether its game day should start now.

    ``last`` comes from the ledger. It is the latest attempt to start this generation of the resource, and ``past`` is
    the resulting status.

    The resource's own ``status`` field never triggers a start. However, if that field shows that the game day has
    already run, the game day is not repeated, even if the ledger has been lost.
    """
    spec = known.spec
    before = status_in(obj)
    if last is None and before.day:
        lost = f"The game day is not in this fleet's ledger, so its result is unknown. {BY_ORDER} again."
        past = Status(phase="Finished", message=lost, result="inconclusive", day=before.day[:20])
    if spec is None or known.problem:
        is_over = past.result and "schedule" not in obj.spec
        return Outlook(past if is_over else Status(phase="Invalid", message=known.problem, result=NOT_TESTED))
    if is_held_back(obj):
        how = (
            "This GameDay is suspended by the annotation simian-army/order=stop. To remove the annotation, run "
            f"`{release_command(obj)}`."
        )
        return Outlook(replace(past, phase="Suspended", message=f"{past.message} {how}".strip()))
    order = StartOrder.after(obj, last.occasion if last else before.day)
    if first := order.first_step(obj, spec.first, len(spec.steps)):
        answer = OrderStatus(obj.order, f"Accepted: the game day will start at step {first}.")
        return Outlook(Status(day=past.day, order=answer), DueDay(order.token, first))
    status, due = _by_itself(spec, known, past, before, now)
    return Outlook(status if due else replace(status, commands=order.commands(obj, unfinished_step(past))), due)


def _by_itself(spec: Spec, known: Known, past: Status, before: Status, now: datetime) -> tuple[Status, DueDay | None]:
    """Decide whether a game day should start automatically.

    A game day starts at its scheduled time or, if it has no schedule, when its GameDay object is applied.

    Return the object's new status, and the game day to start or None.
    """
    at = known.next_time
    if spec.suspend:
        return past if past.result else Status(phase="Suspended", message=f"{BY_ORDER}."), None
    if spec.schedule and at and at <= now:
        # A step with `pause: ask` implies that a person attends, and can continue the game day after a halt.
        return Status(day=past.day), DueDay(timestamp(at), spec.first, is_attended=any(step.ask for step in spec.steps))
    if spec.schedule:
        missed = f"The run scheduled for {timestamp(known.missed)} could not start in time." if known.missed else ""
        message = " ".join(filter(None, (past.message, missed))) or "Waiting for the next scheduled run."
        return replace(past, phase="Scheduled", message=message, next_time=timestamp(at)), None
    if past.result:  # a dry run counts too, so turning off dry-run mode does not start old objects
        return past, None
    # A rejected object can become valid without an edit, for example once an administrator allows its monkey. It must
    # not start then, because anyone waiting for the result has seen the rejection and stopped watching.
    if before.result:
        message = f"This GameDay will not start automatically because it was rejected earlier. {BY_ORDER}."
        return Status(phase="Finished", message=message, result=NOT_TESTED), None
    return Status(), DueDay(APPLIED, spec.first)
