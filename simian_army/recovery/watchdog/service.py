"""The watchdog process, which reverts each recorded fault at its deadline, or earlier if no agent is alive."""

import json
import logging
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

from simian_army.core.events.event import HeldFault
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Evidence
from simian_army.core.model.reasons import Code
from simian_army.core.util.clock import Clock
from simian_army.core.util.key_ids import key_id
from simian_army.engine.revert import HEAD_START, STUCK_AFTER, batches, revert_batch
from simian_army.recovery.watchdog.heartbeat import (
    CLOCK_TOLERANCE,
    HeartbeatReader,
    HeartbeatWriter,
    latest_heartbeat,
)
from simian_army.recovery.watchdog.record import Record, from_text, record_name
from simian_army.recovery.watchdog.store import RecordsError, RecordStore, StoredRecord
from simian_army.results.explain.revert_failures import RevertFailure

AGENT_TIMEOUT = 60.0
"""If no agent sends a heartbeat for this many seconds, the watchdog reverts every fault.

This leaves time for an agent to restart, or for another one to take over the leader lease, which usually lasts 15 s. It
should not be much longer, because no agent checks the faults' probes in the meantime.
"""

# The initial and the maximum delay between revert attempts, in seconds.
FIRST_RETRY = 0.5
LAST_RETRY = 30.0

WORKERS = 8

type Submit = Callable[[Callable[[], None]], object]
"""A callable that runs a function in another thread."""

log = logging.getLogger(__name__)


@dataclass(slots=True)
class WatchedFault:
    """A fault that this watchdog will revert, with its retry state. All times are monotonic seconds.

    - ``tries``: the number of revert attempts that failed or found the revert still in progress.
    - ``failures``: the number of attempts that failed.
    - ``alone``: true if a batch revert failed, so this fault must be reverted individually.
    - ``stored_failure``: the failure that was last saved to the fault's record.
    """

    held: HeldFault
    watched_since: float
    tries: int = 0
    next_try: float = 0.0
    reverting: bool = False
    alone: bool = False
    failures: int = 0
    stored_failure: RevertFailure | None = None


@dataclass(slots=True)
class WatchdogService:
    """Polls one fleet's watchdog records, and reverts the faults that the agent does not revert in time.

    It needs only platform access and the fleet key, and does not use the ledger, the lease or the guards.

    - ``keep_running``: if true, keep running even when no record is left and the agent has stopped.
    - ``agent_timeout``: every fault is reverted if no agent sends a heartbeat for this many seconds.
    - ``on_poll`` is called before each read of the records, ``on_reverted`` for each fault that is reverted,
      and ``on_stuck`` once for each fault whose revert keeps failing.
    """

    fleet: str
    key: bytes
    records: RecordStore
    kinds: FaultKinds
    clock: Clock
    keep_running: bool = False
    agent_timeout: float = AGENT_TIMEOUT
    on_poll: Callable[[], None] = lambda: None
    on_reverted: Callable[[HeldFault, str], None] = lambda _held, _detail: None
    on_stuck: Callable[[HeldFault, RevertFailure], None] = lambda _held, _failure: None
    stopping: threading.Event = field(default_factory=threading.Event)
    _watched: dict[str, WatchedFault] = field(default_factory=dict)
    _ignored: set[str] = field(default_factory=set)
    _agent: HeartbeatReader = field(init=False)
    _heartbeat: HeartbeatWriter = field(init=False)
    _started: bool = False
    _latest_before_start: datetime | None = None

    def __post_init__(self) -> None:
        self._agent = HeartbeatReader(self.clock)
        self._heartbeat = HeartbeatWriter("undertaker", self.records, self.clock, key_id(self.key))

    def run(self) -> None:
        """Poll until ``stopping`` is set, or until there are no faults left to watch and no agent is alive."""
        with ThreadPoolExecutor(WORKERS, "watchdog") as pool:
            while not (self.stopping.is_set() or self._poll_safely(pool.submit)):
                self.clock.wait(self.stopping, self.records.poll_interval)
        with suppress(RecordsError):
            self._heartbeat.write_stopped()

    def _poll_safely(self, submit: Submit) -> bool:
        try:
            self.on_poll()
            return self.poll(submit)
        except Exception:  # known faults must still be reverted after any error
            log.exception("the watchdog records could not be read; retrying shortly")
            return False

    def poll(self, submit: Submit) -> bool:
        """Read all records, and start the reverts that are due. Return True if this process is no longer needed.

        Raises:
            RecordsError: the records could not be read. Faults found by earlier polls are still reverted when they are
                due.
        """
        now = self.clock.monotonic()
        try:
            if not self._started:  # before our own first heartbeat
                self._latest_before_start = latest_heartbeat(self.records)
                self._started = True
            self._heartbeat.write_if_due()
            stored_records = self.records.all()
            self._agent.update(self.records.read_heartbeat("agent"))
            self._watch(stored_records, now)
            self._latest_before_start = None  # any later record is for a fault that began after our start
        finally:
            # This runs even if the records cannot be read: known faults must still be reverted on time.
            faults = list(self._watched.values())  # other threads remove those that they reverted
            idle = [watched for watched in faults if not watched.reverting and now >= watched.next_try]
            for batch in batches((watched for watched in idle if self._is_due(watched, now)), self.kinds):
                for watched in batch:
                    watched.reverting = True
                submit(partial(self._revert, batch))
        if self._agent.alive and self._agent.has_other_key(key_id(self.key)) and not self._watched:
            log.warning("the agent has a different fleet key, so the watchdog exits to restart with the current one")
            return True
        agent_gone = self._agent.stopped or self._agent.age() > self.agent_timeout
        return agent_gone and not (self._watched or self.keep_running)

    def _watch(self, stored_records: Sequence[StoredRecord], now: float) -> None:
        """Stop watching the faults whose records are gone, and start watching new ones."""
        open_records = {stored.name: stored for stored in stored_records if not stored.revert_proof}
        for name in set(self._watched) - set(open_records):
            if not self._watched[name].reverting:
                del self._watched[name]
        for name, stored in open_records.items():
            if name not in self._watched and name not in self._ignored:
                self._watch_new(stored, now)

    def _watch_new(self, stored: StoredRecord, now: float) -> None:
        record = from_text(self.key, self.fleet, stored.text)
        if record is None or record.name != stored.name or record.fault.kind not in self.kinds:
            reason = "either it was edited or renamed, or it was signed with a different key or fleet name"
            if record and record.name == stored.name:
                reason = f"the fault kind {record.fault.kind} is not installed"
            log.warning("ignoring watchdog record %s: %s", stored.name, reason)
            self._ignored.add(stored.name)
            return
        until = now + self._seconds_left(record, acknowledged=stored.acknowledged)
        held = HeldFault(record.run, record.fault, record.mark, record.deadline, until)
        self._watched[stored.name] = WatchedFault(held, now)
        if not stored.acknowledged:
            self.records.acknowledge(stored.name)

    def _seconds_left(self, record: Record, *, acknowledged: bool) -> float:
        """Return the number of seconds until a fault must be reverted.

        The system clock may be wrong, so the result is capped at the fault's duration.

        ``acknowledged`` means that the watchdog saw this record before restarting. The clock may have been set back
        since then, so the current time is taken to be no earlier than the last heartbeat before the restart.
        """
        hold = record.fault.hold
        now = self.clock.now()
        if acknowledged:
            now = max(now, self._latest_before_start or now)
        if acknowledged and now < record.deadline - hold - CLOCK_TOLERANCE:
            return 0.0  # the clock was set back, so it is unknown how long the fault has been held
        return min((record.deadline - now).total_seconds(), hold.total_seconds())

    def _is_due(self, watched: WatchedFault, now: float) -> bool:
        # Check both clocks: the wall clock can be set back, and the monotonic clock may stop during a suspend.
        seconds_late = (self.clock.now() - watched.held.end).total_seconds()
        # A new record shows that an agent was alive a moment ago, even if its heartbeat has not changed yet.
        agent_silent_for = min(self._agent.age(), now - watched.watched_since)
        head_start = self._head_start(watched.held)
        return (
            now >= watched.held.until + head_start
            or seconds_late >= head_start
            or agent_silent_for > self.agent_timeout
        )

    def _head_start(self, held: HeldFault) -> float:
        """Return the seconds after a fault's deadline for which the revert is left to the agent."""
        cleanup_takes = self.kinds.options[held.fault.kind].cleanup_takes
        is_agent_running = self._agent.alive and self._agent.age() < cleanup_takes
        return HEAD_START + cleanup_takes if is_agent_running else HEAD_START

    def _revert(self, batch: Sequence[WatchedFault]) -> None:
        proofs = list[Evidence]()
        try:
            proofs = revert_batch(self.kinds, batch, by_address=True)
            for watched, proof in zip(batch, proofs, strict=False):
                if not (proof.holds and self._record_revert(watched.held, proof)):
                    self._try_again(watched, proof)
        finally:
            for watched in batch:
                watched.alone = watched.alone or not proofs  # the batch failed: next time one by one
                watched.reverting = False

    def _record_revert(self, held: HeldFault, proof: Evidence) -> bool:
        """Mark a fault as reverted and stop watching it. Return False if its record cannot be updated."""
        name = record_name(*held.key)
        try:
            self.records.mark_reverted(name, proof.detail)
        except RecordsError:
            log.exception(
                "reverted the fault, but could not record the result; the watchdog will revert it again, which is "
                "harmless"
            )
            return False
        self._watched.pop(name, None)
        log.warning("reverted %s on %s: %s", held.fault.kind, held.fault.target, proof.detail)
        self.on_reverted(held, proof.detail)
        return True

    def _try_again(self, watched: WatchedFault, proof: Evidence) -> None:
        watched.tries += 1
        backoff = min(LAST_RETRY, FIRST_RETRY * 2 ** min(watched.tries - 1, 10))
        is_finishing = proof.under_way and proof.code is not Code.REVERT_POSTPONED
        watched.next_try = self.clock.monotonic() + (1.0 if is_finishing else backoff)
        fault = watched.held.fault
        log.warning("%s on %s has not been reverted yet: %s", fault.kind, fault.target, proof.detail)
        if not (proof.holds or is_finishing):
            self._report_failure(watched, RevertFailure.of(proof))

    def _report_failure(self, watched: WatchedFault, failure: RevertFailure) -> None:
        """Store a revert failure for `simian status` and the console, which cannot read the watchdog's log."""
        if failure.reason.code is not Code.REVERT_POSTPONED:
            watched.failures += 1
            if watched.failures == STUCK_AFTER:
                self.on_stuck(watched.held, failure)
        if failure != watched.stored_failure:
            with suppress(RecordsError):  # the next failure stores it
                self.records.mark_failed(record_name(*watched.held.key), json.dumps(failure.as_data().data))
                watched.stored_failure = failure
