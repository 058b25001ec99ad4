"""Revert a requested fault when the command that waits for it is gone.

The command holds a lock, which the kernel or the database releases however the command ends. Its request names the
lock, so a new leader continues to watch it.
"""

import math
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct, field

from simian_army.agent.client import INJECT
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.ledger_outage import MAX_OUTAGE
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.payloads.game_days import StepStartData
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import LedgerError
from simian_army.engine.engine import Engine
from simian_army.engine.select import run_id

ABANDONED = Reason(Code.REQUESTED, "the command was interrupted, or lost its connection")


class AttendedRuns(Struct):
    """Stops each run whose sender no longer holds its lock. ``is_attended`` returns None if that is unknown.

    ``_unknown_since`` has the monotonic time at which each request's lock could first not be checked, by its row.
    """

    engine: Engine
    is_attended: Callable[[RequestData], bool | None]
    _requests: list[AuditEvent] = field(default_factory=list)
    _unknown_since: dict[int, float] = field(default_factory=dict)
    _last_seq: int = 0

    def run_once(self) -> None:
        """Check the locks. If the ledger is down, the requests that are already known are still checked."""
        with suppress(LedgerError):
            self._read_requests()
        for request in list(self._requests):
            if self._is_abandoned(request):
                self.engine.fault_holder.end(run_id(self.engine.context, request.entry, request.at), ABANDONED)
                self._requests.remove(request)
                self._unknown_since.pop(request.seq, None)

    def _is_abandoned(self, request: AuditEvent) -> bool:
        """Return whether the sender is gone. After a database restart, `simian inject` has time to regain its lock.

        A game day does not, because releasing its lock is how it stops a harmful step while the ledger is down.
        """
        data = RequestData.of(request)
        is_attended = self.is_attended(data)
        if is_attended:
            self._unknown_since.pop(request.seq, None)
            return False
        now = self.engine.context.clock.monotonic()
        if is_attended is None and data.verb == INJECT:
            self._unknown_since.setdefault(request.seq, now)
        return now - self._unknown_since.get(request.seq, -math.inf) >= MAX_OUTAGE

    def _read_requests(self) -> None:
        context = self.engine.context
        last_seq = context.ledger.last_seq()
        if last_seq <= self._last_seq:
            return
        since = context.clock.now() - LONGEST_HOLD
        for request in context.ledger.query(phase=Phase.REQUESTED, since=since, after=self._last_seq):
            if RequestData.of(request).lock and request.seq <= last_seq:  # the next call reads any later one
                self._requests.append(request)
        self._last_seq = last_seq


def end_abandoned_steps(engine: Engine) -> None:
    """Revert the steps that an earlier leader ran for its own game day. They have no request, and so no lock to watch.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    adopted = {held.run.id for held in engine.fault_holder.active.open()}
    since = engine.context.clock.now() - LONGEST_HOLD
    for event in engine.context.ledger.query(phase=Phase.GAMEDAY, since=since):
        run = StepStartData.of(event).run
        if run in adopted:
            engine.fault_holder.end(run, ABANDONED)
