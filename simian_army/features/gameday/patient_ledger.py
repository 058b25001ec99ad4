"""Let a game day continue through a short outage of the ledger, whichever call meets it."""

from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec import Struct

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.ledger_outage import LedgerOutage
from simian_army.core.util.errors import LedgerError


class PatientLedger(Struct):
    """A ``Ledger`` that retries its reads until the outage has lasted too long.

    ``wait`` is called before each retry, and returns False to give up sooner.
    """

    ledger: Ledger
    outage: LedgerOutage
    wait: Callable[[], bool] = lambda: False

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return partial(self._retry, getattr(self.ledger, name))

    def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
        """Wait until the ledger responds, and write once. A write that failed may still have been stored."""
        self._retry(self.ledger.last_seq)
        return self.ledger.append(*events)

    def _retry[T](self, read: Callable[..., T], *arguments: object, **filters: object) -> T:
        while True:
            with self.outage.tolerated():
                return read(*arguments, **filters)
            if not self.wait():
                raise LedgerError(self.outage.last_error)
