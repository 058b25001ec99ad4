"""Read the state shown in the console: the leader, game days in progress, active halts and watchdog records.

These reads can be slow, so they run in the background and all open pages share the results. If a read hangs, a page
stops waiting for it after a few seconds. Nothing is read unless a page is open.
"""

import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future, wait
from contextlib import ExitStack
from functools import cache, partial

from msgspec import Struct, field

from simian_army.actions.check.earlier_ledgers import ForgottenLedger, find_forgotten
from simian_army.actions.fleet_state import FleetState
from simian_army.actions.open_days import OpenDay, open_days
from simian_army.actions.recovered_faults import check_recoveries
from simian_army.agent.config_in_force import Leader, find_leader
from simian_army.app.context import Context
from simian_army.app.halt_sources import open_halts
from simian_army.app.platforms import connect
from simian_army.app.watchdog import read_records, uses_secrets
from simian_army.core.plugins.protocols import Platform
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import Value, replace
from simian_army.ledger.checked_ledger import CheckedLedger
from simian_army.recovery.watchdog.state import WatchdogState, has_ended
from simian_army.safety.halts.reader import SourceAnswer, with_earlier_halts

FRESH = 2.0
"""How long to cache the fleet's state, in seconds."""

PATIENCE = 4.0
"""How long a page waits for a data source, in seconds, before showing its value as unknown.

This must be shorter than ``SILENCE`` in console.js, after which the browser assumes that the connection is lost.
"""


class SharedReading[T](Struct):
    """Runs ``read`` in a background thread and shares its result among all callers. Only one read runs at a time."""

    clock: Clock
    read: Callable[[], T]
    _latest: Future[T] | None = None
    _begun: float = 0.0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def begin(self) -> Callable[[], tuple[T | None, str]]:
        """Start a background read, unless one is in progress or the cached result is still fresh.

        Return a function that waits for the read and returns ``(result, error message)``.
        """
        with self._lock:
            if self._latest is None or (self._latest.done() and self.clock.monotonic() - self._begun >= FRESH):
                self._latest = in_background(self.read)
                self._begun = self.clock.monotonic()
            return partial(self._wait, self._latest, self._begun + PATIENCE)

    def _wait(self, answer: Future[T], deadline: float) -> tuple[T | None, str]:
        if not wait([answer], max(0.0, deadline - self.clock.monotonic())).done:
            return None, "no response yet"
        try:
            return answer.result(), ""
        except SimianError as error:
            return None, str(error)

    def forget(self) -> None:
        """Discard the cached result, so that the next caller starts a new read."""
        with self._lock:
            self._latest = None


class Readings(Value):
    """The console's cached data sources. Each is read in the background and supplies part of the ``FleetState``.

    The ledger of ``context`` reflects the latest health check of the ``recoveries``.
    """

    context: Context
    leader: SharedReading[Leader | None]
    halts: SharedReading[list[SourceAnswer]]
    watchdog: SharedReading[WatchdogState]
    forgotten: SharedReading[list[ForgottenLedger]]
    days: SharedReading[list[OpenDay]]
    recoveries: SharedReading[None]

    @classmethod
    def of(cls, context: Context, platforms: Mapping[str, Platform] | None, closing: ExitStack) -> Readings:
        """Create the console's data sources. Each connects on first use, and registers its cleanup with ``closing``.

        ``platforms`` are the agent's existing connections, if the console runs in an agent.
        """
        loaded = context.loaded
        clock = context.clock
        halts = cache(lambda: closing.enter_context(open_halts(loaded, context)))
        connected = cache(lambda: connect(loaded, clock, closing).platforms if uses_secrets(loaded) else {})
        ledger = CheckedLedger.of(context.ledger)

        def check_health() -> None:
            ledger.unsaved_ends = check_recoveries(context)

        return cls(
            replace(context, ledger=ledger),
            SharedReading(clock, lambda: find_leader(context.fleet_access)),
            SharedReading(clock, lambda: with_earlier_halts(halts().survey())),
            SharedReading(clock, lambda: read_records(loaded, context.ledger, clock, platforms or connected())),
            SharedReading(clock, lambda: list(find_forgotten(context))),
            SharedReading(clock, lambda: list(open_days(context.ledger, context.clock.now(), context.day_locks))),
            SharedReading(clock, check_health),
        )

    def is_led(self) -> bool | None:
        """Return whether the fleet has a leader, or None if that cannot be determined."""
        leader, error = self.leader.begin()()
        if not (leader or error):  # a command may have taken the lease since that was cached
            self.leader.forget()
            leader, error = self.leader.begin()()
        return None if error else leader is not None

    def get(self) -> FleetState:
        """Read each part of the fleet's state concurrently, and combine the results."""
        leader = self.leader.begin()
        halts = self.halts.begin()
        records = self.watchdog.begin()
        forgotten = self.forgotten.begin()
        days = self.days.begin()
        self.recoveries.begin()()
        watchdog, error = records()
        answers, halts_error = halts()
        watchdog = watchdog or WatchdogState({}, error=error)
        still_open = {key: each for key, each in watchdog.records.items() if not has_ended(self.context.ledger, *key)}
        watchdog = replace(watchdog, records=still_open)
        earlier, error = forgotten()
        return FleetState(*leader(), answers or (), halts_error, watchdog, earlier or (), error, days()[0] or ())
