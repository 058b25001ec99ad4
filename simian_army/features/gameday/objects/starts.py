"""Track the attempts to start a game day from a GameDay resource.

Each attempt has a unique key in the ledger, so it cannot be recorded twice.
"""

from contextlib import suppress
from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.payloads.runs import SkipData
from simian_army.core.util.errors import AlreadyThere
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.records.game_days import GameDayObject

PREFIX = "gameday-object/"
"""The key prefix of the ledger events that are written when a GameDay resource starts a game day.

Existing ledgers contain these keys, so their format must not change.
"""

HOUR = timedelta(hours=1)


class Start(Value):
    """One attempt to start a game day for a GameDay resource, recorded in ledger row ``seq``.

    ``day`` is the ID of the game day that started. If none started, ``refusal`` is the reason shown in the object's
    status.
    """

    seq: int
    at: datetime
    namespace: str
    generation: int
    occasion: str
    day: str = ""
    refusal: str = ""


def key_of(obj: GameDayObject, occasion: str) -> str:
    """Return a unique ledger key for the event that starts a game day.

    ``occasion`` identifies the trigger: a scheduled time or a command. The key includes the GameDay resource's
    ``metadata.generation``, so the same trigger gets a new key after the spec is edited.
    """
    return f"{PREFIX}{obj.namespace}/{obj.uid}/{obj.generation}/{occasion}"


class Starts(Struct):
    """An in-memory index of the attempts to start a game day. Call ``read`` to update it from the ledger.

    It holds the latest attempt for each GameDay resource, and the recent attempts in each namespace.
    """

    ledger: Ledger
    event_factory: EventFactory
    _by_object: dict[str, Start] = field(default_factory=dict)
    _by_namespace: dict[str, list[Start]] = field(default_factory=dict)
    _read_to: int = 0

    def read(self) -> list[Start]:
        """Read new ledger rows, and return any new attempts to start a game day.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        last_seq = self.ledger.last_seq()
        new = []
        for event in self.ledger.with_key(PREFIX, after=self._read_to) if last_seq > self._read_to else ():
            namespace, uid, generation, occasion = event.key.removeprefix(PREFIX).split("/", 3)
            refusal = SkipData.of(event).refusal
            start = Start(event.seq, event.at, namespace, int(generation), occasion, event.run, refusal)
            recent = [each for each in self._by_namespace.get(namespace, ()) if start.at - each.at < HOUR]
            self._by_object[uid] = start
            self._by_namespace[namespace] = [*recent, start]
            last_seq = max(last_seq, event.seq)
            new.append(start)
        self._read_to = last_seq
        return new

    def latest(self, obj: GameDayObject) -> Start | None:
        """Return the latest attempt to start the current generation of this GameDay, or None if there was none."""
        start = self._by_object.get(obj.uid)
        return start if start and start.generation == obj.generation else None

    def in_last_hour(self, namespace: str, now: datetime) -> int:
        """Return how many game days were started or refused in a namespace during the last hour."""
        return sum(now - start.at < HOUR for start in self._by_namespace.get(namespace, ()))

    def last_row(self, namespace: str) -> int:
        """Return the ledger row number of the latest attempt to start a game day in this namespace, or 0."""
        return max((start.seq for start in self._by_namespace.get(namespace, ())), default=0)

    def refuse(self, obj: GameDayObject, key: str, refusal: str, details: str = "") -> None:
        """Record that a game day was not allowed to start, unless an event with this ``key`` already exists.

        ``refusal`` is shown in the GameDay resource's status. ``details`` appears only in the ledger, so the
        namespace's users cannot read it.

        Raises:
            LedgerError: the ledger cannot be written.
        """
        reason = " ".join(filter(None, (f"{obj} did not start: {refusal}", details)))
        data = SkipData(reason=reason, refusal=refusal)
        with suppress(AlreadyThere):
            self.ledger.append(self.event_factory.create(Phase.SKIPPED, payload=data, key=key))
