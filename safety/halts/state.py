"""Track the state of one halt source, such as a file: its last known halts, any error, and any read in progress."""

import threading
from collections.abc import Mapping

from msgspec import Struct, field

from simian_army.core.model.entities import Halt
from simian_army.core.util.errors import SimianError
from simian_army.safety.halts.sources import HaltSource

TIMEOUT = 5.0
"""How many seconds to wait for a halt source to respond before treating it as unreadable.

Every injection waits for this read, so a hung source must turn into a denial soon.
"""

INTEREST = 10.0
"""How many seconds to keep polling a namespace for halts after the last query about it.

Active faults query far more often, so only namespaces without a fault stop being polled.
"""

FLEET = frozenset({""})
"""The ``scopes`` argument for reading a fleet-wide halt source.

A scope is normally a namespace, but the empty string stands for the whole fleet.
"""


class SourceReading(Struct):
    """A single attempt to read a halt source, and its result.

    ``scopes`` holds the namespaces to check, or None for all of them. ``begun`` is the start time, in seconds on the
    monotonic clock.
    """

    source: HaltSource
    scopes: frozenset[str] | None
    begun: float
    found: Mapping[str, Halt] = field(default_factory=dict)
    error: str = ""
    done: threading.Event = field(default_factory=threading.Event)

    def carry_out(self) -> None:
        """Check the source for halts. Store the result in ``found``, or the error message in ``error``."""
        try:
            self.found = self.source.read(self.scopes)
        except SimianError as error:
            self.error = str(error)
        except Exception as error:  # noqa: BLE001 - any failure makes the source unreadable
            self.error = f"{type(error).__name__}: {error}"

    @property
    def trouble(self) -> str:
        """The error or timeout message if the source could not be read, or else an empty string."""
        return self.error if self.done.is_set() else f"no response within {TIMEOUT:g} s"


class SourceState(Struct):
    """The cached halts and polling state of one halt source. Hold the ``HaltReader`` lock while modifying it.

    A scope is a namespace or the whole fleet. Times are in seconds on the monotonic clock.

    - ``read``: when the latest read of each scope started.
    - ``interest``: when each scope was last requested.
    - ``since``: when the source became unreadable.
    - ``under_way``: the periodic read in progress.
    - ``next_look``: when the next periodic read is due.
    """

    source: HaltSource
    found: dict[str, Halt] = field(default_factory=dict)
    read: dict[str, float] = field(default_factory=dict)
    interest: dict[str, float] = field(default_factory=dict)
    error: str = ""
    since: float = 0.0
    under_way: SourceReading | None = None
    next_look: float = 0.0

    def learn(self, reading: SourceReading, now: float) -> None:
        """Cache the result of polling the halt source: the halts found, or the error if the poll failed."""
        if self.under_way is reading:  # the periodic read has finished, so schedule the next one
            self.under_way = None
            self.next_look = now + self.source.every
        if reading.error:
            if not self.error:  # the source has just become unreadable
                self.since = reading.begun
            self.error = reading.error
            return

        self.error = ""
        covered_scopes = self._requested_scopes(reading) | set(reading.found)
        # A slow read can finish after a newer one, and must not overwrite its result.
        updated_scopes = {scope for scope in covered_scopes if self._is_newest(reading, scope)}

        # Remove the cached halts of these scopes, then add those that are set now.
        previous = {scope: self.found.pop(scope) for scope in updated_scopes if scope in self.found}
        for scope, halt in reading.found.items():
            if scope in updated_scopes:
                self.found[scope] = _keep_time(previous.get(scope), halt)
        self.read.update(dict.fromkeys(updated_scopes, reading.begun))

    def _is_newest(self, reading: SourceReading, scope: str) -> bool:
        return self.read.get(scope, reading.begun) <= reading.begun

    def _requested_scopes(self, reading: SourceReading) -> frozenset[str]:
        if not self.source.platform:
            return FLEET
        return frozenset({*self.read, *self.found}) if reading.scopes is None else reading.scopes

    def due(self, now: float) -> frozenset[str]:
        """Return the scopes (namespaces, or the whole fleet) that are due to be polled for halts.

        A namespace is polled only if a caller has asked about it recently.
        """
        if self.under_way or now < self.next_look:
            return frozenset()
        if not self.source.platform:
            return FLEET
        self.interest = {scope: at for scope, at in self.interest.items() if now - at <= INTEREST}
        if not self.interest:
            self.error = ""  # no scope is being polled, so an old error is irrelevant
        return frozenset(self.interest)

    def trouble(self, now: float) -> tuple[str, float]:
        """Return the source's read error and how many seconds it has lasted. The error is empty if reads succeed."""
        if self.error:
            return self.error, now - self.since
        if self.under_way is not None and now - self.under_way.begun > TIMEOUT:  # the periodic read hangs
            return self.under_way.trouble, now - self.under_way.begun
        return "", 0.0


def _keep_time(old: Halt | None, new: Halt) -> Halt:
    """Return ``old`` if it is the same halt as ``new``, and otherwise ``new``.

    This preserves the halt's start time, which some sources do not store.
    """
    return old if old and (old.author, old.reason) == (new.author, new.reason) else new
