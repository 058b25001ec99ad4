"""The ``HaltSource`` protocol for reading halts (emergency stops), and two of its implementations.

``LedgerSource`` reads halts from the ledger. ``BrokenSource`` is a placeholder for a source that cannot be used.
"""

from collections.abc import Collection, Mapping
from typing import ClassVar, Protocol

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import EventFactory, Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.model.entities import Halt
from simian_army.core.util.errors import Refused, SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value


class LedgerSource(Value):
    """A halt source backed by the ledger. A HALTED event stops all faults until a RESUMED event follows."""

    ledger: Ledger
    event_factory: EventFactory
    name: ClassVar[str] = "ledger"
    where: ClassVar[str] = "the ledger"
    platform: ClassVar[str] = ""
    every: ClassVar[float] = 0.1

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        del scopes
        halt = self.ledger.halted()
        return {"": halt} if halt else {}

    def earlier_halts(self) -> list[Halt]:
        """Return the halts since the last resume, newest first, except the latest. Empty if the read fails."""
        try:
            resumed = [event.seq for event in self.ledger.query(phase=Phase.RESUMED) if not HaltData.of(event).place]
            halted = self.ledger.query(phase=Phase.HALTED, after=max(resumed, default=0))
        except SimianError:
            return []
        halts = [Halt(event.actor, data.reason, event.at) for event in halted if not (data := HaltData.of(event)).place]
        return list(reversed(halts[:-1]))

    def clear(self, halt: Halt, reason: str) -> None:
        del halt
        self.ledger.append(self.event_factory.create(Phase.RESUMED, payload=HaltData(reason=reason, source="cli")))

    def command(self, scope: str) -> str:
        del scope
        return simian("resume --reason TEXT")


NO_REASON = "no reason given"
"""The reason shown for a halt that was set without one."""


class Unreadable(SimianError):
    """Raised when a halt source cannot be read, so its state is unknown."""


class HaltSource(Protocol):
    """A place where a halt can be set, such as a file or a ConfigMap.

    - ``where``: a human-readable name for the source.
    - ``platform``: empty if the source halts the whole fleet; if it halts individual scopes (namespaces), this is the
      platform that they belong to.
    - ``every``: the poll interval in seconds.
    """

    @property
    def name(self) -> str: ...

    @property
    def where(self) -> str: ...

    @property
    def platform(self) -> str: ...

    @property
    def every(self) -> float: ...

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        """Return the halts that are set on the given scopes (namespaces), or on any scope if ``scopes`` is None.

        The result is keyed by scope. A fleet-wide halt has the key ``""``.

        Raises:
            SimianError: the source cannot be read. Callers treat any other exception the same way.
        """
        ...

    def clear(self, halt: Halt, reason: str) -> None:
        """Lift the halt.

        Raises:
            SimianError: the attempt failed, or the halt is on a namespace and only its owners may lift it.
        """
        ...

    def command(self, scope: str) -> str:
        """Return the command that lifts the halt on ``scope``."""
        ...


class BrokenSource(Value):
    """A placeholder for an unusable halt source. The fleet is treated as halted until ``error`` is fixed."""

    name: str
    where: str
    error: str
    platform: str = ""
    every: ClassVar[float] = 2.0

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        """Raise ``Unreadable`` with the error that made this source unusable."""
        del scopes
        raise Unreadable(self.error)

    def clear(self, halt: Halt, reason: str) -> None:
        del halt, reason
        raise Refused(self.error)

    def command(self, scope: str) -> str:
        del scope
        return f"fix this first: {self.error}"
