"""Run probe checks in a small thread pool. Requests with the same key share one check and its cached result."""

import threading
from collections import deque
from collections.abc import Callable, Sequence

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import SimianError
from simian_army.core.util.threads import start_thread
from simian_army.core.util.values import Value
from simian_army.safety.probes.probe import ProbeRequest, ProbeResult

FRESH = 3.0
"""The maximum age, in seconds, of a cached probe result that is used before a fault is injected.

This lets the candidates of one run share a check. If the result is older, the probe runs again.
"""

RENEW = 1.0
"""The seconds between checks while a fault is active, and so about how long a failure can go unnoticed."""

KEPT = 10.0
"""How many seconds a cached result may be used while it is being refreshed, so that one slow check ends no fault."""

FORGET = 60.0
"""Seconds after which a result is removed from the cache, so that results for former targets do not accumulate."""

THREADS = 8
"""The most checks that run at the same time. Further checks are queued, so that hung probes cannot pile up threads."""

type Key = tuple[str, ...]


class CachedResult(Value):
    """A cached probe result. ``at`` is the monotonic time at which its check started."""

    result: ProbeResult
    at: float


class PendingProbe(Struct):
    """A probe check that is queued or running.

    ``begun`` is when the check was submitted, in seconds on the monotonic clock.
    """

    request: ProbeRequest
    begun: float
    done: threading.Event = field(default_factory=threading.Event)

    def carry_out(self) -> ProbeResult:
        """Run the check, turning any error into an inconclusive result."""
        try:
            return self.request.ask()
        except SimianError as error:
            words = str(error)
        except Exception as error:  # noqa: BLE001 - any failure makes the state unknown
            words = f"{type(error).__name__}: {error}"
        return ProbeResult(fine=False, words=f"{self.request.where}: {words}", doubt=True)


class ProbeRunner(Struct):
    """Runs probe checks in up to ``THREADS`` worker threads, and caches the results. Thread-safe.

    ``spawn`` starts a worker thread. If a check is still running after its timeout, later callers immediately get an
    inconclusive result instead of waiting for it.
    """

    clock: Clock
    spawn: Callable[[Callable[[], None]], None] = start_thread
    _results: dict[Key, CachedResult] = field(default_factory=dict)
    _pending_probes: dict[Key, PendingProbe] = field(default_factory=dict)
    _waiting: deque[PendingProbe] = field(default_factory=deque)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _threads: int = 0
    _next_sweep: float = 0.0
    _closed: bool = False

    def now(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
        return self._await_all([self._fresh(request) for request in requests], requests)

    def latest(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
        return self._await_all([self._kept(request) for request in requests], requests)

    def run_again(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
        """Run each check again and return the results in order.

        This blocks for at most the longest of the checks' timeouts.
        """
        now = self.clock.monotonic()
        return self._await_all([self._begin(request, now) for request in requests], requests)

    def close(self) -> None:
        """Prevent new checks from starting, and discard any queued checks."""
        with self._lock:
            self._closed = True
            self._waiting.clear()

    def _fresh(self, request: ProbeRequest) -> ProbeResult | PendingProbe:
        """Return the cached result if it is at most ``FRESH`` seconds old. Otherwise, return a pending probe."""
        now = self.clock.monotonic()
        with self._lock:
            cached = self._results.get(request.key)
            if cached and now - cached.at <= FRESH:
                return cached.result
        return self._begin(request, now)

    def _kept(self, request: ProbeRequest) -> ProbeResult | PendingProbe:
        """Return the probe's cached result, refreshing it in the background when necessary.

        Return the ``PendingProbe`` instead if the refresh has timed out, or if the cached result is missing or more
        than ``KEPT`` seconds old.
        """
        now = self.clock.monotonic()
        with self._lock:
            cached = self._results.get(request.key)
        if cached and now - cached.at <= RENEW:
            return cached.result

        pending_probe = self._begin(request, now)
        has_timed_out = now - pending_probe.begun >= request.timeout
        if has_timed_out or cached is None or now - cached.at > KEPT:
            return pending_probe
        return cached.result

    def _await_all(
        self, results: Sequence[ProbeResult | PendingProbe], requests: Sequence[ProbeRequest]
    ) -> list[ProbeResult]:
        return [
            self._await(result, request) if isinstance(result, PendingProbe) else result
            for result, request in zip(results, requests, strict=True)
        ]

    def _await(self, pending_probe: PendingProbe, request: ProbeRequest) -> ProbeResult:
        ends = pending_probe.begun + request.timeout
        if not pending_probe.done.is_set() and not self._closed:
            self.clock.wait(pending_probe.done, max(0.0, ends - self.clock.monotonic()))
        with self._lock:
            cached = self._results.get(request.key)
        # Ignore a cached result that came from an earlier check.
        if pending_probe.done.is_set() and cached and cached.at >= pending_probe.begun:
            return cached.result
        why = "the probe runner is shutting down" if self._closed else f"no response within {request.timeout:g} s"
        return ProbeResult(fine=False, words=f"{request.where}: {why}", doubt=True)

    def _begin(self, request: ProbeRequest, now: float) -> PendingProbe:
        """Start the probe request and return its ``PendingProbe``. Requests with the same key share a pending probe."""
        with self._lock:
            pending_probe = self._pending_probes.get(request.key)
            if pending_probe is not None:
                return pending_probe
            pending_probe = self._pending_probes[request.key] = PendingProbe(request, now)
            if self._closed:
                return pending_probe
            self._forget(now)
            self._waiting.append(pending_probe)
            needs_thread = self._threads < THREADS
            if needs_thread:
                self._threads += 1
        if needs_thread:
            self._start_thread(pending_probe)
        return pending_probe

    def _start_thread(self, pending_probe: PendingProbe) -> None:
        try:
            self.spawn(self._work)
        except RuntimeError:
            # No thread can be started. Drop the check, so that the next request tries again.
            with self._lock:
                self._threads -= 1
                if pending_probe not in self._waiting:
                    return
                self._waiting.remove(pending_probe)
                del self._pending_probes[pending_probe.request.key]
            raise

    def _work(self) -> None:
        while (pending_probe := self._next()) is not None:
            result = pending_probe.carry_out()
            with self._lock:
                self._results[pending_probe.request.key] = CachedResult(result, pending_probe.begun)
                self._pending_probes.pop(pending_probe.request.key, None)
            pending_probe.done.set()

    def _next(self) -> PendingProbe | None:
        with self._lock:
            if self._waiting:
                return self._waiting.popleft()
            self._threads -= 1
            return None

    def _forget(self, now: float) -> None:
        """Drop the results that are older than ``FORGET`` seconds."""
        if now < self._next_sweep:
            return
        self._next_sweep = now + KEPT
        old = [key for key, cached in self._results.items() if now - cached.at > FORGET]
        for key in old:
            del self._results[key]
