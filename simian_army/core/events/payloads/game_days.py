"""The payloads of a game day's events."""

from collections.abc import Sequence
from datetime import datetime

from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fields import (
    Payload,
    coded,
    flag,
    integer,
    rows,
    seconds,
    text,
    texts,
    time,
    values,
)
from simian_army.core.evidence.alerts import AlertResult
from simian_army.core.model.reasons import Reason


class GameDayData(EventData):
    """The base payload of GAMEDAY events. ``what`` identifies the subclass, and ``number`` is the step's number."""

    what: str = text("what")
    number: int = integer("number")
    why: str = text("why")


class PlannedStep(Payload):
    """A game day step as it was planned; see ``Step``. Early releases stored only some of these fields."""

    name: str = text("name")
    what: str = text("what")
    expect: str = text("expect")
    hold: float = seconds("hold")
    pause: float = seconds("pause")
    ask: bool = flag("ask")
    overlap: bool = flag("overlap")


class DayStartData(GameDayData):
    """The payload of the event that is recorded when a game day starts or resumes.

    ``is_resumed`` is True if the game day is resuming. See ``GameDayProgress``.
    """

    name: str = text("name")
    file: str = text("file")
    digest: str = text("digest")
    step_count: int = integer("steps")
    planned: Sequence[PlannedStep] = rows("planned", PlannedStep)
    first: int = integer("first", optional=True)
    key: str = text("named", optional=True)
    is_resumed: bool = flag("again")
    lock: str = text("lock")
    is_lock_shared: bool = flag("shared")


class StepStartData(GameDayData):
    """The payload for the start of a game day step.

    ``run`` is the ID of the step's run. It is empty if the step is sent to an agent to execute.
    """

    run: str = text("firing")


class StepEndData(GameDayData):
    """The payload for the end of a game day step. See ``StepProgress``."""

    state: str = text("state")
    coded_why: Reason = coded("why", "step")
    halts: Sequence[str] = texts("halts", optional=True)
    is_due: bool = flag("due", optional=True)
    alerts: Sequence[AlertResult] = values("alerts", tuple[AlertResult, ...], ())


class WaitData(GameDayData):
    """The event payload that records why a game day is waiting to start a step. See ``Waiting``."""

    waits_for: str = text("for")
    coded_why: Reason = coded("why", "wait")
    until: datetime = time("until")


class OrderData(GameDayData):
    """The payload for a command that a running game day received, such as pause or stop."""

    order: str = text("order")
    cancels_pause: bool = flag("cancels_pause", optional=True)
    coded_why: Reason = coded("why", "order", optional=True)


class NoteData(GameDayData):
    """The payload for a progress message from the process that runs a game day."""

    note: str = text("text")


class DayEndData(GameDayData):
    """The payload for the end of a game day."""

    result: str = text("result")
    qualifier: str = text("qualifier", optional=True)
    users: str = text("users", optional=True)
    tested_nothing: bool = flag("tested_nothing", optional=True)
