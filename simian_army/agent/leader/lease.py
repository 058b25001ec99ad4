"""The leader lease ensures that a fleet has only one leader. A background thread renews the lease before it expires.

The lease can be backed by a Kubernetes Lease, a PostgreSQL lock or a file lock (see the other modules in this package).
``RenewedLease`` handles renewal and expiry for all three.

The Kubernetes client library also implements leader election, but it lets a leader that has lost its Lease keep
working.
"""

import threading
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Protocol

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import NotLeader, SimianError

RETRY_AFTER = 0.25
"""Seconds between attempts to acquire a lease whose holder may have died."""


class LeaseStore(Protocol):
    """The storage behind a lease. Each call makes one attempt, and returns within the request timeout.

    Every method except ``is_valid`` raises ``SimianError`` if the store's state is unknown.
    """

    @property
    def place(self) -> str:
        """The store's display name."""
        ...

    def acquire(self) -> bool:
        """Acquire the lease. Return False if another process holds it, or may still believe that it does."""
        ...

    def renew(self) -> bool:
        """Extend the lease for its full duration. Return False if we no longer hold it."""
        ...

    def is_valid(self) -> bool:
        """Return False if the lease is known to be lost. This is a local check that sends no request."""
        ...

    def release(self) -> None:
        """Release the lease, so that another process can acquire it immediately."""
        ...

    def holder(self) -> dict[str, Any]:
        """Return the latest lease holder's ``actor``, ``pid`` and ``beat`` (renewal time); empty if unknown."""
        ...

    def is_taken(self) -> bool | None:
        """Return whether another process holds the lease. None means that this is not known yet, so call again."""
        ...


class Term(Struct):
    """One term as leader: the period from acquiring the lease to losing it.

    ``end`` is when the term expires unless it is renewed, in monotonic seconds. ``utc_end`` is the same deadline on the
    wall clock.
    """

    end: float
    utc_end: datetime
    over: threading.Event = field(default_factory=threading.Event)
    thread: threading.Thread | None = None


class RenewedLease(Struct):
    """A leader lease that is kept in a ``LeaseStore``, and renewed every ``interval`` seconds by a background thread.

    To avoid having two leaders, this process must consider the lease expired before any other process does. This
    process therefore starts timing ``duration`` just before it sends a request to acquire or renew the lease, and never
    renews a lease that has expired.

    The lease expires as soon as either the monotonic clock or the wall clock reaches the deadline. Both are needed,
    because the monotonic clock stops while a machine sleeps, and the wall clock can be reset.
    """

    store: LeaseStore
    clock: Clock
    duration: float = 15.0
    interval: float = 2.0
    error: str = ""
    _term: Term | None = None
    _injections_stopped: bool = False
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def try_acquire(self) -> bool:
        """Try once to acquire the lease. Return True if we now hold it, even if we held it already."""
        if self.seconds_left() > 0:
            return True
        with self._lock:
            self._end_term()
            end, utc_end = self._end_if_sent_now()
            try:
                acquired = self.store.acquire()
            except SimianError as error:
                self.error = str(error)
                return False
            self.error = ""
            if acquired:
                self._begin_term(Term(end, utc_end))
        return acquired

    def acquire(self) -> None:
        """Acquire the lease. If its holder seems to have died, wait for the lease to expire.

        Raises:
            NotLeader: another process holds the lease, or a request to the lease store failed.
        """
        deadline = self._longest_wait()
        while not self.try_acquire():
            if self.error:
                raise NotLeader(f"this process cannot become the leader: {self.error}")
            if self._is_taken() is True or self.clock.monotonic() > deadline:
                raise NotLeader(f"{self._holder_name()} holds {self.store.place}")
            self.clock.wait(threading.Event(), RETRY_AFTER)

    def seconds_left(self) -> float:
        """Return the number of seconds for which the lease is still guaranteed to be valid.

        Faults may be injected only during this time.
        """
        term = self._term
        if term is None or self._injections_stopped:
            return 0.0
        left = self._left_of(term)
        return left if left > 0 and self.store.is_valid() else 0.0

    def stop_injections(self) -> None:
        """Stop this process from injecting more faults, without releasing the lease.

        From now on, ``seconds_left`` returns 0.
        """
        self._injections_stopped = True

    def renew(self) -> None:
        """Renew the lease immediately, if we hold it."""
        term = self._term
        if term:
            self._renew(term)

    def release(self) -> None:
        """Release the lease. Do nothing if we do not hold it."""
        term = self._term
        with self._lock:
            self._end_term()
            with suppress(SimianError):
                self.store.release()  # a process that only stood by may have a connection to close
        if term and term.thread:
            term.thread.join()

    def holder(self) -> dict[str, Any]:
        """Return the details of the process that holds the lease, or that held it last."""
        return self.store.holder()

    def is_held(self) -> bool:
        """Return True if any process holds the lease, including this one."""
        if self._term:
            return True
        deadline = self._longest_wait()
        while (taken := self.store.is_taken()) is None and self.clock.monotonic() < deadline:
            self.clock.wait(threading.Event(), RETRY_AFTER)
        return taken is not False

    def _longest_wait(self) -> float:
        """Return the deadline for acquiring the lease, in monotonic time.

        If the process that holds the lease has died, the lease will expire before this deadline.
        """
        return self.clock.monotonic() + self.duration + 2 * self.interval

    def _end_if_sent_now(self) -> tuple[float, datetime]:
        """Return the expiry time of a lease that is acquired or renewed now, as (monotonic seconds, UTC datetime)."""
        return self.clock.monotonic() + self.duration, self.clock.now() + timedelta(seconds=self.duration)

    def _left_of(self, term: Term) -> float:
        return min(term.end - self.clock.monotonic(), (term.utc_end - self.clock.now()).total_seconds())

    def _begin_term(self, term: Term) -> None:
        self._injections_stopped = False
        self._term = term
        term.thread = threading.Thread(target=self._renew_until_over, args=(term,), name="lease", daemon=True)
        term.thread.start()

    def _renew_until_over(self, term: Term) -> None:
        while not self.clock.wait(term.over, self.interval) and self._renew(term):
            pass

    def _renew(self, term: Term) -> bool:
        """Try once to renew the lease, and return False if leadership has been lost or released."""
        with self._lock:
            if term.over.is_set():
                return False
            end, utc_end = self._end_if_sent_now()
            try:
                ours = self.store.renew()
                self.error = ""
            except SimianError as error:  # a failed request neither loses the lease nor extends it
                self.error = str(error)
                end = term.end
                utc_end = term.utc_end
                ours = True
            if ours and self._left_of(term) > 0:
                # ``seconds_left`` may run between the two assignments; it then uses the earlier deadline
                term.end = end
                term.utc_end = utc_end
                return True
            self._end_term()  # an expired lease must be acquired again
            return False

    def _end_term(self) -> None:
        """Step down as leader, and then release the lease so that another process can acquire it."""
        term = self._term
        self._term = None
        if term is None:
            return
        term.over.set()
        with suppress(SimianError):
            self.store.release()

    def _is_taken(self) -> bool | None:
        try:
            return self.store.is_taken()
        except SimianError as error:
            raise NotLeader(f"this process cannot become the leader: {error}") from error

    def _holder_name(self) -> str:
        try:
            return str(self.store.holder().get("actor") or "another process")
        except SimianError:
            return "another process"
