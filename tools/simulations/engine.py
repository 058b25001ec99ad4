"""A fake fault kind and a minimal context, to run the engine without a platform."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, ClassVar

from simian_army.core.events.backends import HaltSwitch, Ledger
from simian_army.core.events.event import EventFactory
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Evidence, Fault, Json, Mark, Selector
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import Clock
from simian_army.engine.context import EngineContext
from simian_army.engine.due_after import DueAfter, OptInHistory
from simian_army.results.fleet.ramp_up import StageTracker


@dataclass
class Lever:
    """A fault kind that pulls levers: ``pulled`` has the ids of those that are affected.

    The first ``broken`` reverts fail, and the next ``slow`` ones are still under way. Unless it is ``held``, it cannot
    be reverted. While it is ``leaving``, the platform has not finished what the fault asked for.
    """

    held: bool = True
    broken: int = 0
    slow: int = 0
    leaving: bool = False
    pulled: set[str] = field(default_factory=set)
    reverts: list[str] = field(default_factory=list)
    name: str = "lever"
    platform: ClassVar[str] = "fake"
    target_kind: ClassVar[str] = "lever"
    replaces: ClassVar[bool] = False
    restores: ClassVar[tuple[str, ...]] = ("pulled",)
    params: ClassVar[Mapping[str, str]] = {}
    undo: ClassVar[Mapping[str, str]] = {}
    permissions: ClassVar[tuple[tuple[str, ...], ...]] = ()

    @property
    def reversible(self) -> bool:
        return self.held

    def blast_radius(self, fault: Fault) -> Selector | None:
        return None

    def prepare(self, fault: Fault) -> Json | None:
        return {"pulled": False}

    def inject(self, fault: Fault, mark: Mark) -> None:
        self.pulled.add(fault.target.id)

    def observe(self, fault: Fault) -> Evidence:
        return Evidence(fault.target.id in self.pulled, "looked at", under_way=self.leaving)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        self.reverts.append(fault.target.id)
        if self.broken:
            self.broken -= 1
            raise ConnectionError("the platform is away")
        if self.slow:
            self.slow -= 1
            return Evidence(holds=False, detail="the platform is at it", under_way=True)
        self.pulled.discard(fault.target.id)
        return Evidence(holds=True, detail="back")


class Leads:
    """The lease of an agent that leads for ever."""

    error: ClassVar[str] = ""

    def seconds_left(self) -> float:
        return 1e9


def context_of(
    kinds: Mapping[str, FaultKind], ledger: Ledger, clock: Clock, halts: HaltSwitch, **settings: Any
) -> EngineContext:
    """Return a context without guards, in which faults are really injected; ``settings`` replace any of its fields."""
    fields: dict[str, Any] = {
        "fleet": "f",
        "seed": "s",
        "event_factory": EventFactory(clock, "test"),
        "lease": Leads(),
        "sign": lambda mark, _target: mark,
        "guards": (),
        "due_after": DueAfter(ledger, OptInHistory(ledger)),
        "stages": StageTracker(ledger),
        "dry_run": False,
    }
    return EngineContext(kinds=FaultKinds(kinds), ledger=ledger, clock=clock, halts=halts, **(fields | settings))


def here(work: Callable[[], None]) -> None:
    """Run the work synchronously instead of in its own thread."""
    work()
