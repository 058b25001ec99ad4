"""An in-memory platform and fault, and a no-op watchdog, for measuring the engine on its own."""

import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import ClassVar

from simian_army.core.events.event import HeldFault
from simian_army.core.model.entities import Evidence, Fault, Health, Json, Mark, Selector, Target
from simian_army.core.util.clock import SystemClock

CLOCK = SystemClock()


@dataclass(slots=True)
class FakeFault:
    """A fault kind that only records its targets. Each revert takes ``seconds``, as a request would."""

    seconds: float = 0.0
    affected: dict[str, Target] = field(default_factory=dict)
    name: ClassVar[str] = "fake"
    platform: ClassVar[str] = "bench"
    target_kind: ClassVar[str] = "thing"
    reversible: ClassVar[bool] = True
    replaces: ClassVar[bool] = False
    restores: ClassVar[tuple[str, ...]] = ("affected",)
    params: ClassVar[Mapping[str, str]] = {}
    undo: ClassVar[Mapping[str, str]] = {"affected": "whether it was affected before"}
    permissions: ClassVar[tuple[tuple[str, ...], ...]] = ()

    def blast_radius(self, fault: Fault) -> Selector | None:
        del fault
        return None

    def prepare(self, fault: Fault) -> Json | None:
        return {"affected": fault.target.id in self.affected}

    def inject(self, fault: Fault, mark: Mark) -> None:
        del mark
        self.affected[fault.target.id] = fault.target

    def observe(self, fault: Fault) -> Evidence:
        return Evidence(fault.target.id in self.affected, "read from memory")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        del mark
        CLOCK.wait(threading.Event(), self.seconds)
        self.affected.pop(fault.target.id, None)
        return Evidence(holds=True, detail="reverted")

    def read(self, target: Target) -> Target | None:
        """Return the target, as ``Platform.read`` does."""
        return target

    def marked(self, scopes: Collection[str] = ()) -> Iterator[tuple[Target, Mark | None]]:
        """Yield the affected targets, as ``Platform.marked`` does."""
        del scopes
        yield from ((target, None) for target in self.affected.values())


class FakeWatchdog:
    """Accepts every fault, and calls ``on_release`` when one ends."""

    def __init__(self, on_release: Callable[[HeldFault], object] = lambda _: None) -> None:
        self._on_release = on_release

    def ready(self) -> None:
        return

    def note_postponed(self, held: HeldFault, reason: object) -> None:
        """Nothing is stored."""

    def entrust(self, held: HeldFault) -> None:
        del held

    def take_over(self, held: HeldFault) -> None:
        del held

    def release(self, held: HeldFault) -> None:
        self._on_release(held)

    def problem(self) -> str:
        return ""


def fake_targets(count: int, scope: str = "here") -> list[Target]:
    names = [f"thing-{number}" for number in range(count)]
    return [Target("bench", "thing", name, name, scope, name, CLOCK.now(), {}) for name in names]


def always_healthy(target: Target) -> Health:
    return Health(whole=True, ready=1, wanted=1, detail=f"{target} is ready")
