"""Let a command that waits for a run continue through a short outage of the ledger, such as a database restart."""

from collections.abc import Iterator
from contextlib import contextmanager

from msgspec import Struct

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError, LedgerGone
from simian_army.core.util.printed_commands import simian

MAX_OUTAGE = 30.0
"""Seconds for which faults, and the commands that wait for them, continue without the ledger.

That covers a restart or failover of a managed database. No halt in the ledger can be seen meanwhile.
"""


class LedgerOutage(Struct):
    """Tracks the errors of a loop that polls the ledger. ``began`` is in monotonic seconds; None without an outage."""

    clock: Clock
    began: float | None = None
    last_error: str = ""

    @property
    def is_ongoing(self) -> bool:
        """True if the last attempt failed."""
        return self.began is not None

    @contextmanager
    def tolerated(self) -> Iterator[None]:
        """Suppress the block's ``LedgerError``, unless every attempt has failed for ``MAX_OUTAGE`` seconds."""
        tried_at = self.clock.monotonic()
        try:
            yield
        except LedgerError as error:
            self.last_error = str(error)
            self.began = tried_at if self.began is None else self.began
            if self.clock.monotonic() - self.began >= MAX_OUTAGE:
                raise
        else:
            self.began = None


def ledger_gone(error: LedgerError, subject: str, *, may_be_active: bool) -> LedgerGone:
    """Build the error for a command that gives up waiting for ``subject``, such as ``run ID``."""
    faults = "A fault may still be active" if may_be_active else "None of its faults is still active"
    return LedgerGone(
        f"the result of {subject} is unknown, because the ledger is unavailable. {faults}; "
        f"run `{simian('status')}` when the ledger is back. The last error was: {error}"
    )
