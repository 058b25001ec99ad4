"""The payloads of requests to the agent, halts, configurations, deliveries and comparisons."""

from collections.abc import Mapping, Sequence

from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.fields import (
    NO_KEYS,
    Payload,
    coded,
    flag,
    integer,
    json_object,
    json_or_none,
    rows,
    seconds,
    seconds_or_none,
    text,
    typed_name,
    values,
)
from simian_army.core.model.entities import Json
from simian_army.core.model.reasons import Reason


class RequestData(EventData):
    """A request from the CLI to the agent, stored as the payload of a REQUESTED event.

    - ``verb``: ``once``, ``inject``, ``test``, ``revert`` or ``force``. ``force`` records a fault as ended without
      reverting it. For ``acknowledge`` and ``withdraw``, ``about`` is the ledger row of an earlier request (see
      ``core/events/request_notes.py``). Earlier releases also stored ``once --hold`` and ``once --waive``.
    - ``protocol``: the sender's protocol number (see ``core/model/protocol_version.py``).
    - ``run``: the run that ``revert`` or ``force`` applies to; empty for all runs. For ``inject``, the run to retest.
    - ``only``, ``fault``: which target to select and which fault to inject when starting a run.
    - ``hold``: how many seconds the faults last, if the request shortens the monkey's hold.
    - ``by_game_day``: True if a game day requested the revert. ``reason`` then explains why.
    - ``step``, ``number``, ``day``: the game day step to run, its number, and the game day's ID.
    - ``params``, ``seconds``: the parameters of the fault or of resilience tests, and the tests' time limit.
    - ``is_measured``, ``restart_callers``: see ``ManualFault``.
    - ``lock``, ``is_lock_shared``: the lock that the sender holds for as long as it wants the fault (see
      ``DayLocks``).
    - ``settings``: hashes of the CLI's configuration.
    """

    verb: str = text("verb")
    protocol: int = integer("protocol")
    about: int = integer("about")
    reason: str = text("reason")
    coded_reason: Reason = coded("reason")
    by_game_day: bool = flag("by_game_day")
    run: str = text("which")
    only: str = typed_name("only", "only_in")
    fault: str = text("fault")
    hold: float | None = seconds_or_none("hold")
    step: Json | None = json_or_none("step")
    day: str = text("day")
    number: int = integer("number")
    settings: Json | None = json_or_none("settings")
    params: Json = json_object("params")
    seconds: float = seconds("seconds")
    is_measured: bool = flag("measure")
    restart_callers: bool = flag("restart_callers")
    lock: str = text("lock")
    is_lock_shared: bool = flag("shared")

    @property
    def has_step(self) -> bool:
        """True if the request is for a game day step, even if the step's data is malformed."""
        return self.data.get("step") is not None


class HeldRow(Payload):
    """An active fault, identified by its run ID and target ID."""

    run: str = text("run")
    target: str = text("target")


class RevertResponseData(EventData):
    """The payload of the CLOSED event that acknowledges a revert request. It lists the active faults to be reverted."""

    held: Sequence[HeldRow] = rows("held", HeldRow)


class HaltData(EventData):
    """The payload of HALTED and RESUMED events; see ``Halt``.

    ``place`` and ``since`` say where and when the halt was set. They are present only if the halt was set outside the
    ledger, for example in a ConfigMap. ``loss`` describes the loss of ledger rows that a resume records.
    """

    reason: str = text("reason")
    author: str = text("author")
    source: str = text("source")
    scope: str = text("scope")
    place: str = text("name")
    since: str = text("halted")
    loss: str = text("loss")


class ConfigData(EventData):
    """The payload of a CONFIGURED event, which records that a configuration was loaded or rejected.

    ``settings`` holds the digests of the settings in use. If a new file was rejected, ``refused`` is the reason.

    ``by_command`` is true if the event was written by a CLI command that injects faults itself, not by an agent.
    """

    file: str = text("file")
    pid: int = integer("pid")
    protocol: int = integer("protocol")
    settings: Json = json_object("settings")
    by_command: bool = flag("by_command")
    refused: str = text("refused")


class RotationData(EventData):
    """The payload of a ROTATED event. The keys are given by their IDs."""

    detail: str = text("detail")
    old_key: str = text("old_key_id")
    new_key: str = text("new_key_id")


class DeliveryData(EventData):
    """The payload of a NOTIFIED event: for each recipient, the last ledger row that it no longer needs."""

    positions: Mapping[str, int] = values("positions", dict[str, int], NO_KEYS)


class ComparisonData(EventData):
    """The payload of a COMPARED event: one record in a canary comparison's history.

    ``name`` identifies the comparison. Either ``entry`` holds the result of comparing two releases, or ``good`` names a
    release that was marked as good.
    """

    name: str = text("comparison")
    detail: str = text("detail")
    entry: Json | None = json_or_none("entry")
    good: str = text("good")

    @staticmethod
    def pattern(quoted_name: str, *, is_good: bool) -> str:
        """Return a SQL LIKE pattern that finds the ledger rows for the named canary comparison.

        If ``is_good`` is True, it matches the rows that mark a release as good. Otherwise, it matches the rows that
        hold comparison results. The pattern assumes that the keys of the stored JSON are sorted.
        """
        return f'"comparison":{quoted_name},%"{"good" if is_good else "entry"}":'
