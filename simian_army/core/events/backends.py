"""Protocols for the engine's backends: the ledger, lease, watchdog, halt switch and event spool."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, Protocol

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, HeldFault, Phase
from simian_army.core.model.entities import Decision, Halt
from simian_army.core.model.reasons import Reason
from simian_army.core.util.values import Value

type Recheck = Callable[[Sequence[Attempt], Halt | None], Sequence[Decision]]
"""A callback that rechecks limits, such as the budget, inside the transaction that records a new fault.

It receives the ledger's recent faults and its current halt, if any, and returns the guards' decisions.
"""


class Ledger(Protocol):
    """The append-only audit log, which records every run, fault, denial and halt."""

    def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
        """Write the events in one transaction, and return them with their sequence numbers and hashes.

        Raises:
            AlreadyThere: the ledger has an event with the same key.
            LedgerError: the write failed, and none of the events were stored.
        """
        ...

    def append_findings(self, findings: Sequence[AuditEvent]) -> None:
        """Record all of a run's findings in one transaction. Those that the ledger already has are only referenced.

        Raises:
            LedgerError: the write failed, and none of the findings were recorded.
        """
        ...

    def with_all_findings(self, events: Iterable[AuditEvent]) -> Iterator[AuditEvent]:
        """Yield the events, replacing each reference with its findings. A query for one run does this automatically."""
        ...

    def reserve(
        self, intended: AuditEvent, recheck: Recheck, since: datetime | None = None
    ) -> tuple[AuditEvent | None, Sequence[Decision]]:
        """Record that a fault is about to be injected, after a final check in the same transaction.

        The fault is denied if its target already has an active fault, if the request for its run was withdrawn, or if
        ``recheck`` denies it. ``recheck`` receives the faults that started at or after ``since`` (default: 8 days ago).

        Return ``(event, ())`` if the fault was recorded, or ``(None, decisions)`` if it was denied.
        """
        ...

    def is_withdrawn(self, run: str) -> bool:
        """Return whether the run's request was withdrawn before its first fault."""
        ...

    def attempts(self, since: datetime, *, with_tests: bool = False) -> Sequence[Attempt]:
        """Return the faults that started at or after ``since``, oldest first, excluding dry runs.

        Older faults are included too if they are still active, or if their run failed and has not been analysed.
        Without ``with_tests``, resilience tests are left out, except those whose test pod could not be deleted.
        """
        ...

    def open_faults(self) -> Sequence[tuple[AuditEvent, Phase]]:
        """Return the INTENDED event and the latest phase of every active fault, oldest first."""
        ...

    def without_outcome(self) -> Sequence[tuple[AuditEvent, AuditEvent | None]]:
        """Return the faults that have no outcome yet, that is, no record of whether their workloads recovered.

        Each fault is returned as a pair: its initial (``INTENDED``) event, and the event that ended it or reported it
        as stuck (None if there is no such event).
        """
        ...

    def halted(self) -> Halt | None:
        """Return the halt that was set in the ledger, if any."""
        ...

    def query(
        self, *, run: str = "", entry: str = "", phase: str = "", since: datetime | None = None, after: int = 0
    ) -> Iterable[AuditEvent]:
        """Return the events that match all given filters, oldest first.

        Only events with a sequence number greater than ``after`` are returned.
        """
        ...

    def read(
        self,
        filters: Mapping[str, str],
        *,
        since: datetime | None = None,
        after: int = 0,
        json: str = "",
        newest_first: bool = False,
    ) -> Iterator[AuditEvent]:
        """Yield the events whose columns match ``filters``, and whose data may contain the text ``json``, oldest first.

        Unlike ``query``, this reads a page at a time, so a long history needs no more memory than a short one.
        """
        ...

    def read_runs(self, runs: Collection[str], phase: str = "") -> Sequence[AuditEvent]:
        """Return the events of these runs in order, optionally limited to one phase."""
        ...

    def outcomes(self, entry: str, *, after: int, to: int | None = None) -> Sequence[AuditEvent]:
        """Return the fault outcomes (JUDGED events) of the monkey named ``entry``, oldest first.

        ``after`` (exclusive) and ``to`` (inclusive) are ledger row numbers. If any of a run's outcomes is in that
        range, all of the run's outcomes are returned.
        """
        ...

    def last_bad_outcome(self, entry: str) -> int:
        """Return the ledger row number of a monkey's latest failure, or 0 if it has none.

        ``entry`` is the monkey's name.

        If an analysis (`simian analyse`) was recorded for the monkey after that failure, return the row number of the
        latest analysis instead.
        """
        ...

    def with_key(self, beginning: str, *, after: int = 0) -> Sequence[AuditEvent]:
        """Return the events whose key has this prefix, oldest first. The cost does not grow with the ledger's size."""
        ...

    def last_seq(self) -> int:
        """Return the newest event's sequence number, or 0 if there is none.

        This is cheap enough to call four times a second.
        """
        ...

    def first_seq(self, since: datetime) -> int:
        """Return the sequence number of the first event at or after this time, or 0 if there is none."""
        ...

    def verify(self, after: int = 0) -> Sequence[str]:
        """Check the ledger for tampering by verifying its hash chain, starting after row number ``after``.

        Return one line per problem, with its row number. The result is empty if the chain is intact.
        """
        ...


class Lease(Protocol):
    """The leader lease. Only the process that holds it may inject faults; reverts never need it."""

    @property
    def error(self) -> str:
        """The error from the last attempt to acquire or renew the lease; empty if the lease store responded."""
        ...

    def try_acquire(self) -> bool:
        """Try once to acquire the lease, within one request's timeout. Return True if we now hold it."""
        ...

    def acquire(self) -> None:
        """Acquire the lease. If its holder appears to be gone, wait for the lease to expire.

        Raises:
            NotLeader: another process holds the lease, or its state is unknown; the message says which.
        """
        ...

    def seconds_left(self) -> float:
        """Return how many more seconds we are guaranteed to hold the lease.

        The result is 0 if we do not hold the lease, or if ``stop_injections`` has been called.
        """
        ...

    def stop_injections(self) -> None:
        """Stop this process from injecting more faults, without releasing the lease.

        From now on, ``seconds_left`` returns 0.
        """
        ...

    def renew(self) -> None:
        """Renew the lease now. While this process holds the lease, a thread calls this method every few seconds."""
        ...

    def release(self) -> None:
        """Release the lease so that another process can take it immediately. Does nothing if we do not hold it."""
        ...

    def holder(self) -> dict[str, Any]:
        """Return the lease's current or most recent holder, or ``{}`` if there is none.

        The keys are ``actor`` (``user@host``), ``pid`` and ``beat`` (the time of the last renewal, in ISO 8601 format).

        Raises:
            SimianError: the holder cannot be determined.
        """
        ...

    def is_held(self) -> bool:
        """Return True if any process holds the lease.

        In a cluster, this may wait for up to one lease duration to see whether the lease is renewed.

        Raises:
            SimianError: the lease's state cannot be determined.
        """
        ...


class Watchdog(Protocol):
    """A second process, run by ``simian watchdog``, that reverts active faults if this process dies."""

    def ready(self) -> None:
        """Ensure that the watchdog is running. This may take seconds, so call it before the fault's timer starts.

        Raises:
            Refused: the watchdog is not running, so no fault that needs a revert may be injected.
        """
        ...

    def entrust(self, held: HeldFault) -> None:
        """Register a fault with the watchdog before injecting it.

        Raises:
            Refused: the watchdog did not acknowledge the registration, so the fault must not be injected.
        """
        ...

    def note_postponed(self, held: HeldFault, reason: Reason) -> None:
        """Store why a fault's revert has to wait, for `simian status` and the console."""
        ...

    def release(self, held: HeldFault) -> None:
        """Notify the watchdog that the fault is over."""
        ...

    def take_over(self, held: HeldFault) -> None:
        """Register a fault injected by an earlier process, without waiting for the watchdog to acknowledge it."""
        ...

    def problem(self) -> str:
        """Return why the watchdog is currently unable to revert faults, or an empty string if it is healthy."""
        ...


class HaltState(Value):
    """The halts (emergency stops) that are currently in effect.

    ``halt`` is the fleet-wide halt, if any. Each halt in ``scope_halts`` applies to one scope, such as a namespace.
    """

    halt: Halt | None = None
    scope_halts: tuple[Halt, ...] = ()

    def halt_for(self, scope: str) -> Halt | None:
        """Return the halt that applies to a scope, such as a namespace, or None. A fleet-wide halt takes priority."""
        return self.halt or next((halt for halt in self.scope_halts if halt.scope == scope), None)


class HaltSwitch(Protocol):
    """Reports whether the fleet has been halted through any source, such as the ledger, a file or a ConfigMap."""

    def read_now(self, platform: str = "", scopes: Collection[str] = ()) -> HaltState:
        """Read the current halts directly from their sources, bypassing the cache.

        The result covers fleet-wide halts, and halts that apply to ``scopes`` (such as namespaces) on ``platform``. The
        call takes a few seconds at most. An unreadable source counts as a halt, with no grace period.
        """
        ...

    def last_read(self, platform: str = "", scopes: Collection[str] = (), max_wait: float = 0.0) -> HaltState:
        """Return the most recently read halt state, without blocking.

        If a source of halts, such as a ConfigMap, has been unreadable for more than ``max_wait`` seconds, assume that a
        halt is in effect.
        """
        ...

    def refresh(self) -> None:
        """Start updating the cached halts in the background.

        Only the sources that are due for a refresh are read again. A namespace or other scope is checked for halts only
        if a caller has queried it recently.
        """
        ...

    def new_events(self) -> Sequence[AuditEvent]:
        """Return an event for each external halt, such as a halt file, that was set or lifted since the last call.

        Raises:
            LedgerError: the ledger cannot be read; call again later.
        """
        ...


class Spool(Protocol):
    """Buffers events on disk while the ledger is unavailable. Every method may raise LedgerError."""

    def waiting(self) -> bool:
        """Return True if any events are spooled."""
        ...

    def add(self, *events: AuditEvent) -> None:
        """Append the events to the spool, in order, and flush them to disk."""
        ...

    def read(self) -> tuple[Sequence[AuditEvent], int]:
        """Return the spooled events in order, and their total size. Pass the size to ``drop`` to delete them."""
        ...

    def drop(self, size: int) -> None:
        """Delete the events that ``read`` returned, keeping any that were added later.

        ``size`` is the total size of the events to delete, as reported by ``read``.
        """
        ...
