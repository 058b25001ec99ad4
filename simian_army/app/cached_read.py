"""Cache the result of a slow read and refresh it in the background, so that callers need not wait for it."""

import math
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait

from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.threads import LEAVE, in_background

RETRY = 5.0
"""Seconds between a failed or partial read and the next. Without a pause, an open page would read continuously."""


class CachedRead[T](Struct):
    """Caches the result of ``read``, which is called on demand in a background thread, one call at a time.

    An error, or a result that ``is_partial``, is shown only until the read has been retried.
    """

    read: Callable[[], T]
    clock: Clock
    is_partial: Callable[[T], bool] = lambda _result: False
    _latest: tuple[T | None, str] = (None, "")
    _reading: Future[None] | None = None
    _started: float = 0.0
    _version: object = None
    _retry_at: float = math.inf
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def refresh(self, max_age: float, version: object = None) -> None:
        """Start a new read in the background if the cached result is stale.

        The result is stale if the last read started at least ``max_age`` seconds ago, or if ``version`` has changed
        since then.
        """
        with self._lock:
            now = self.clock.monotonic()
            is_stale = now - self._started >= max_age or version != self._version or now >= self._retry_at
            if self._reading is None or (self._reading.done() and is_stale):
                self._reading = in_background(self._read)
                self._started = now
                self._version = version

    def get(self, patience: float = 0.0) -> tuple[T | None, str]:
        """Return ``(result, "")`` from the latest read, or ``(None, error)`` if it failed.

        The return value is ``(None, "")`` until the first read has finished. If a read is in progress, wait until it
        finishes or has been running for ``patience`` seconds.
        """
        if self._reading and patience:
            wait([self._reading], max(0.0, self._started + patience - self.clock.monotonic()))
        return self._latest

    def close(self) -> None:
        """Wait briefly for a read in progress, so that the caller can then close the underlying connection."""
        if self._reading:
            wait([self._reading], LEAVE)

    def _read(self) -> None:
        try:
            self._latest = self.read(), ""
        except Exception as error:  # noqa: BLE001 - a plug-in may raise anything, and the old result must not stay
            self._latest = None, str(error) or type(error).__name__
        result, _ = self._latest
        self._retry_at = self.clock.monotonic() + RETRY if result is None or self.is_partial(result) else math.inf
