"""Track the faults that this process is injecting, for crash recovery."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from msgspec import Struct, field


class InFlight(Struct):
    """The faults that this process is currently injecting.

    They are tracked so that crash recovery does not mistake them for abandoned faults and revert them.
    """

    _keys: set[tuple[str, str]] = field(default_factory=set)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @contextmanager
    def under_way(self, run: str, target: str) -> Iterator[None]:
        """Track a fault as in flight for the duration of the ``with`` block. ``run`` and ``target`` are IDs.

        Enter the ``with`` block before writing the fault's INTENDED event to the ledger, and leave it only after
        handing the fault to the ``FaultHolder``.
        """
        key = (run, target)
        with self._lock:
            self._keys.add(key)
        try:
            yield
        finally:
            with self._lock:
                self._keys.discard(key)

    def now(self) -> frozenset[tuple[str, str]]:
        """Return the run ID and target ID of each fault that is being injected."""
        with self._lock:
            return frozenset(self._keys)
