"""A fleet with in-memory targets, real guards and a real ledger, for measuring how long planning takes."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import cast
from zoneinfo import ZoneInfo

from simian_army.core.events.event import EventFactory
from simian_army.core.model.entities import Evidence, Health, Identity, Mark, Selector, Target
from simian_army.core.plugins.protocols import ConfiguredMonkey, FaultKind, Guard, Platform
from simian_army.engine.context import EngineContext
from simian_army.ledger.ledger import SqlLedger
from simian_army.monkeys.chaos import ChaosMonkey
from simian_army.safety.blackout import BlackoutGuard
from simian_army.safety.budget import BudgetGuard, Limits
from simian_army.safety.halt import HaltGuard
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.sources import LedgerSource
from simian_army.safety.min_age import MinAgeGuard
from simian_army.safety.opt_in import OptInGuard
from simian_army.safety.quorum import QuorumGuard
from simian_army.safety.recovery import RecoveryGuard
from simian_army.safety.stuck import StuckGuard
from simian_army.scheduler.working_days import WorkingWeek
from simian_army.testing.fakes import NOW, FakeClock
from tools.simulations.engine import Lever, context_of, here

BERLIN = ZoneInfo("Europe/Berlin")
FAULT = "poke"
OPTED_IN = {"simian-army/chaos": "enabled"}


def member(group: int, number: int) -> Target:
    """Return one target of a group. IDs are in random order."""
    uid = sha256(f"{group}/{number}".encode()).hexdigest()[:16]
    born = NOW - timedelta(days=400)
    return Target("fake", "lever", uid, f"g{group}-{number}", "shop", f"shop/Set/g{group}", born, OPTED_IN)


class MemoryPlatform:
    """A platform with a fixed set of targets, all healthy."""

    name = "fake"

    def __init__(self, targets: Sequence[Target]) -> None:
        self.targets = targets
        self._by_id = {target.id: target for target in targets}
        self._members: dict[str, set[str]] = {}
        for target in targets:
            self._members.setdefault(target.group, set()).add(target.id)

    def find(self, selector: Selector) -> Sequence[Target]:
        del selector
        return self.targets

    def read(self, target: Target) -> Target | None:
        return self._by_id.get(target.id)

    def health(self, target: Target, *, floors: bool = False) -> Health:
        del floors
        members = self._members[target.group]
        return Health(
            whole=True, ready=len(members), wanted=len(members), detail="all are ready", up=frozenset(members)
        )

    def identity(self, target: Target) -> Identity:
        del target
        return Identity("fake", "here", "memory", embedded=True)

    def identities(self) -> Sequence[Identity]:
        return [Identity("fake", "here", "memory", embedded=True)]

    def marked(self, scopes: Collection[str] = ()) -> Iterable[tuple[Target, Mark | None]]:
        del scopes
        return ()

    def check(self, kinds: Sequence[FaultKind], selectors: Sequence[Selector] = ()) -> Iterable[Evidence]:
        del kinds, selectors
        return ()


class TickingClock(FakeClock):
    """A clock that advances by a millisecond on each read, as on a real machine."""

    def now(self) -> datetime:
        self.advance(0.001)
        return self.wall


@dataclass(frozen=True)
class MemoryFleet:
    """The dependencies needed to compute a plan."""

    context: EngineContext
    monkey: ConfiguredMonkey


@contextmanager
def open_fleet(folder: Path, targets: Sequence[Target], limits: Limits) -> Iterator[MemoryFleet]:
    """Open a fleet with one monkey, which injects a momentary fault into one target at a time."""
    clock = TickingClock()
    fault = cast(FaultKind, Lever(held=False, name=FAULT))
    with SqlLedger.open(f"sqlite:///{folder / 'fleet.db'}", b"k" * 32) as ledger:
        event_factory = EventFactory(clock, "benchmark")
        counting: list[Guard] = [
            BudgetGuard(limits, WorkingWeek(BERLIN)),
            StuckGuard(3),
            RecoveryGuard(),
            HaltGuard(),
            QuorumGuard({FAULT: "target"}),
        ]
        context = context_of(
            {FAULT: fault},
            ledger,
            clock,
            HaltReader([LedgerSource(ledger, event_factory)], clock, None, here),
            event_factory=event_factory,
            guards=[OptInGuard(), MinAgeGuard(timedelta(0)), BlackoutGuard((), BERLIN), *counting],
        )
        platform = cast(Platform, MemoryPlatform(targets))
        plugin = ChaosMonkey(FAULT, {"fixed": 1})
        hold = timedelta(minutes=30)
        monkey = ConfiguredMonkey("pods", "chaos", plugin, platform, (Selector("lever"),), hold, dry_run=False)
        yield MemoryFleet(context, monkey)
