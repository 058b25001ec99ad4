"""The leader's duties towards the ledger: halt the fleet if rows were lost, and record a rotation of the fleet key."""

import threading
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct, field

from simian_army.core.events.backends import HaltSwitch
from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.payloads.fleet import HaltData, RotationData
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.key_ids import key_id
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.text import counted
from simian_army.ledger.head import Head
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.lost_rows import HALT_KEY

INTERVAL = 1.0
"""Seconds between updates of the head file. A loss goes unnoticed if only other machines have seen the lost rows."""


class LedgerKeeper(Struct):
    """Looks after the ledger while this process is the leader.

    ``has_new_loss`` is set once a row that the keeper has read is gone, even if a resume has already recorded that.
    Row numbers that were read before then are meaningless.
    ``republish`` writes again what commands need to know about this leader, if the ledger has lost it.
    """

    ledger: SqlLedger
    event_factory: EventFactory
    halts: HaltSwitch
    republish: Callable[[], None] = lambda: None
    has_new_loss: threading.Event = field(default_factory=threading.Event)
    _last_read: Head = Head(0, "")

    def take_over(self) -> None:
        """Halt the fleet if rows were lost, and record a rotation if the key is new. Call this before recovery.

        Raises:
            UsageError: this process must not lead with its key.
            LedgerError: the ledger is unavailable.
        """
        key = self.ledger.key_in_force()
        if key is None:
            raise UsageError(self.ledger.describe_obsolete_key())
        self._last_read = self.ledger.head()
        self.has_new_loss.clear()
        self._halt_if_rows_were_lost()
        if key != self.ledger.keys.current:
            self._record_rotation(key)
        self.republish()

    def run_once(self) -> None:
        """Update the head file, and halt the fleet if it shows that rows were lost."""
        with suppress(LedgerError):
            newest = self.ledger.head()
            is_intact = newest == self._last_read or self.ledger.has_row(self._last_read)
            self._halt_if_rows_were_lost()
            if not is_intact:
                self.has_new_loss.set()
            self._last_read = newest

    def _halt_if_rows_were_lost(self) -> None:
        loss = self.ledger.update_head_file()
        if loss and not self.ledger.with_key(HALT_KEY + loss.id):
            halt = HaltData(reason=loss.reason, source="ledger")
            self.ledger.append(self.event_factory.create(Phase.HALTED, payload=halt, key=HALT_KEY + loss.id))

    def _record_rotation(self, old_key: bytes) -> None:
        """Record the rotation. The new key could not verify the marks and watchdog records of an active fault."""
        halt = self.halts.read_now().halt
        obstacles = [] if halt and not halt.doubt else ["is not halted"]
        if faults := self.ledger.open_faults():
            obstacles.append(f"has {counted(len(faults), 'active fault')}")
        if obstacles:
            raise UsageError(
                f"the fleet key cannot be rotated, because the fleet {' and '.join(obstacles)}: set `key` to the "
                f"previous key again, and follow {manual_page('guides/ledger.md#rotate-the-fleet-key')}"
            )
        rotation = RotationData(
            detail="the fleet key was rotated", old_key=key_id(old_key), new_key=key_id(self.ledger.keys.current)
        )
        self.ledger.append(self.event_factory.create(Phase.ROTATED, payload=rotation))
