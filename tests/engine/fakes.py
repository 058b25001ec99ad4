"""Fakes for the engine's tests: a fault kind, a ledger, a watchdog, and a fault holder's dependencies."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import cast

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import HaltSwitch, Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, HeldFault, Phase, Run
from simian_army.core.model.entities import Fault, Halt, Health, Mark, Target
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.errors import LedgerError, Refused
from simian_army.engine.hold import FaultHolder
from simian_army.engine.tracker import EvidenceSources
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.sources import LedgerSource
from simian_army.testing.fakes import NOW, FakeClock
from tools.simulations.engine import Leads, Lever, context_of, here

__all__ = ["NOW", "FakeClock", "Leads", "Lever", "context_of", "here"]


@dataclass
class FakeLedger:
    """Remembers events, and apart from them the ``outcomes`` of faults. While it is ``away`` it takes none."""

    outcomes: list[AuditEvent] = field(default_factory=list)
    events: list[AuditEvent] = field(default_factory=list)
    away: bool = False
    halt: Halt | None = None

    def append(self, *events: AuditEvent) -> tuple[AuditEvent, ...]:
        if self.away:
            raise LedgerError("the disk is full")
        self.events += [event for event in events if event.phase is not Phase.JUDGED]
        self.outcomes += [event for event in events if event.phase is Phase.JUDGED]
        return events

    def query(self, phase: Phase, run: str = "", after: int = 0) -> list[AuditEvent]:
        later = [event for event in self.events if not after or event.seq > after]
        return [event for event in later if event.phase == phase and run in ("", event.run)]

    def with_key(self, beginning: str) -> list[AuditEvent]:
        return [event for event in self.events if event.key.startswith(beginning)]

    def attempts(self, _since: object) -> list[Attempt]:
        return []

    def read(self, filters: dict[str, str]) -> list[AuditEvent]:
        return [event for event in self.events if all(getattr(event, key) == value for key, value in filters.items())]

    def halted(self) -> Halt | None:
        if self.away:
            raise LedgerError("the disk is full")
        return self.halt

    def phases(self) -> list[str]:
        return [str(event.phase) for event in self.events]


@dataclass
class FakeWatchdog:
    """A watchdog that remembers which faults it watches, unless it is ``away``."""

    away: str = ""
    watched_records: set[tuple[str, str]] = field(default_factory=set)

    def ready(self) -> None:
        if self.away:
            raise Refused(self.away)

    def note_postponed(self, held: HeldFault, reason: object) -> None:
        """Nothing is stored."""

    def entrust(self, held: HeldFault) -> None:
        if self.away:
            raise Refused(self.away)
        self.watched_records.add(held.key)

    def take_over(self, held: HeldFault) -> None:
        self.watched_records.add(held.key)

    def release(self, held: HeldFault) -> None:
        self.watched_records.discard(held.key)

    def problem(self) -> str:
        return self.away


@dataclass
class HolderSetup:
    """What a fault holder needs.

    ``objection`` is why a held fault has lost its consent, ``healthy`` whether its group is.
    """

    clock: FakeClock = field(default_factory=FakeClock)
    kind: Lever = field(default_factory=Lever)
    ledger: FakeLedger = field(default_factory=FakeLedger)
    objection: Callable[[HeldFault], Reason] = lambda _: NO_REASON
    healthy: bool | None = True
    watchdog: FakeWatchdog = field(default_factory=FakeWatchdog)
    halts: HaltSwitch | None = None

    def fault_holder(self) -> FaultHolder:
        ledger = cast(Ledger, self.ledger)
        halts = self.halts or HaltReader(
            [LedgerSource(ledger, EventFactory(self.clock, "test"))], self.clock, None, here
        )
        context = context_of({self.kind.name: cast(FaultKind, self.kind)}, ledger, self.clock, halts)
        return FaultHolder(
            context, self.watchdog, self.objection, EvidenceSources(lambda _: Health(self.healthy, 1, 1, "counted"))
        )

    def inject(self, name: str = "a", hold: float = 60) -> HeldFault:
        """Pull a lever, to be held for so many seconds from now."""
        target = Target("fake", "lever", name, name, "", "", NOW, {})
        fault = Fault("lever", target, undo={"pulled": False}, hold=timedelta(seconds=hold))
        deadline = self.clock.wall + fault.hold
        mark = Mark("f", f"run-{name}", "lever", deadline, {}, "")
        self.kind.pulled.add(name)
        return HeldFault(Run(f"run-{name}", "e", NOW, ""), fault, mark, deadline, self.clock.ticks + hold)
