"""Store in the ledger how far each recipient's notifications have been delivered."""

import threading
from collections.abc import Iterable, Mapping

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.fleet import DeliveryData
from simian_army.ledger.ledger import SqlLedger


class Positions(Struct):
    """The number of the last ledger row that each recipient no longer needs.

    The newest NOTIFIED event has every recipient's position. It names neither a run nor a target, because an earlier
    release would block the target of an event that it does not know. All methods may raise ``LedgerError``.
    """

    ledger: SqlLedger
    event_factory: EventFactory
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def read(self) -> Mapping[str, int]:
        """Return the positions by recipient."""
        newest = self._newest()
        return DeliveryData.of(newest).positions if newest else {}

    def are_for_this_config(self) -> bool:
        """Return True if the positions were last stored with this process's configuration."""
        newest = self._newest()
        return newest is not None and newest.config == self.event_factory.config

    def advance(self, positions: Mapping[str, int]) -> None:
        """Move these recipients forward, and add those that are new. No position ever moves back."""
        with self._lock:
            stored = self.read()
            later = {recipient: row for recipient, row in positions.items() if row > stored.get(recipient, -1)}
            if later:
                self._write({**stored, **later})

    def keep_only(self, recipients: Iterable[str]) -> None:
        """Forget all other recipients, so that one that is configured again gets no history."""
        with self._lock:
            stored = self.read()
            kept = {recipient: stored[recipient] for recipient in recipients if recipient in stored}
            if kept != stored:
                self._write(kept)

    def _newest(self) -> AuditEvent | None:
        row = self.ledger.last_seq(Phase.NOTIFIED)
        return next(self.ledger.read({"phase": Phase.NOTIFIED}, after=row - 1)) if row else None

    def _write(self, positions: Mapping[str, int]) -> None:
        self.ledger.append(self.event_factory.create(Phase.NOTIFIED, payload=DeliveryData(positions=positions)))
