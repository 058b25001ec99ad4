"""Poll the ledger every two seconds in the background, so that metrics and health checks never block on it."""

import math
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import timedelta

from msgspec import Struct, field

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.log import info

INTERVAL = 2.0  # seconds between two reads
MAX_ANSWER_AGE = 15.0  # seconds that a result stays valid: a read may take 5 s, and the next may be late too
SPACE_INTERVAL = 20.0  # seconds between two checks for a full disk, which make PostgreSQL write a temporary table


class LedgerReader(Struct):
    """Polls the ledger and passes the results to callbacks.

    Args:
        on_attempts: called after each poll with all unresolved faults. A fault is unresolved if it is still active, or
            if it caused a failure that no user has explained with `simian analyse` yet.
        on_event: called with each new event, even if this process wrote it. Only called while this agent is the leader.
        is_leader: returns whether this agent is the leader.
        head_log: logs the ledger's newest row; None if this process is not an agent.
        check_if_full: returns whether the ledger's disk is full. Reads still succeed then.
    """

    ledger: Ledger
    clock: Clock
    on_attempts: Callable[[Sequence[Attempt]], None]
    on_event: Callable[[AuditEvent], None]
    is_leader: Callable[[], bool]
    head_log: HeadLog | None = None
    check_if_full: Callable[[], bool] = lambda: False
    error: str = "not read yet"
    is_full: bool = False
    _next_space_check: float = -math.inf
    _last_answer: float = 0.0
    _last_seq: int | None = None
    _stop: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def start(self) -> None:
        """Start the reader thread."""
        self._thread = threading.Thread(target=self._run, name="ledger reader", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop the reader thread, wait for any read in progress, and log the ledger's newest row."""
        self._stop.set()
        if self._thread:
            self._thread.join()
        if self.head_log and not self.error:
            with suppress(LedgerError):
                self.head_log.update(now=True)

    def trouble(self) -> str:
        """Return why the ledger is unreachable; empty if it is reachable."""
        if self.error:
            return self.error
        age = self.clock.monotonic() - self._last_answer
        return "" if age <= MAX_ANSWER_AGE else f"no response for {age:.0f} s"

    def read(self) -> None:
        """Read the ledger once and run the callbacks. A failure is stored in ``error``."""
        try:
            self.on_attempts(self.ledger.attempts(self.clock.now()))
            self._last_answer = self.clock.monotonic()
            self.error = ""
            self._pass_on_new_events()
            if self.head_log:
                self.head_log.update()
            if self._last_answer >= self._next_space_check:
                self._next_space_check = self._last_answer + SPACE_INTERVAL
                self.is_full = self.check_if_full()
        except LedgerError as error:
            self.error = str(error)

    def _run(self) -> None:
        while True:
            self.read()
            if self.clock.wait(self._stop, INTERVAL):
                return

    def _pass_on_new_events(self) -> None:
        newest = self.ledger.last_seq()
        previous = self._last_seq
        self._last_seq = newest
        if previous is None or newest <= previous or not self.is_leader():
            return
        for event in self.ledger.with_all_findings(self.ledger.query(after=previous)):
            self.on_event(event)


class HeadLog(Struct):
    """Logs the number and hash of the ledger's last row, at most once per ``interval`` (0 disables logging).

    With these logs, `simian audit verify --hash` can later detect that the ledger was replaced by an older copy.
    """

    ledger: Ledger
    clock: Clock
    interval: timedelta
    _last_seq: int = 0
    _last_time: float = -math.inf

    def update(self, *, now: bool = False) -> None:
        """Log the number and hash of the newest ledger row, at most once per ``interval`` unless ``now`` is set.

        A row is logged only once, and nothing is logged if the interval is 0.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        time = self.clock.monotonic()
        is_time = now or time - self._last_time >= self.interval.total_seconds()
        if not self.interval or not is_time:
            return
        newest = self.ledger.last_seq()
        for event in self.ledger.query(after=newest - 1) if newest > self._last_seq else ():
            info("ledger", row=str(event.seq), hash=event.hash)
            self._last_seq = event.seq
            self._last_time = time
