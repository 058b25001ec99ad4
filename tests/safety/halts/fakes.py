"""A fake halt source, which can fail or hang."""

import threading
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from simian_army.core.model.entities import Halt
from simian_army.core.util.clock import Clock
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.sources import Unreadable
from tests.engine.fakes import NOW, FakeClock, here

AWAY = Unreadable("the disk is gone")


@dataclass
class FakeSource:
    """Has ``halts`` by scope. Reading it raises ``error``, and does not return while ``hangs`` is not set.

    ``every`` is how often it is read, in seconds; ``reads`` are the scopes of each read.
    """

    name: str = "file"
    platform: str = ""
    halts: dict[str, Halt] = field(default_factory=dict)
    error: Exception | None = None
    hangs: threading.Event | None = None
    every: float = 2.0
    reads: list[frozenset[str] | None] = field(default_factory=list)

    @property
    def where(self) -> str:
        return f"the {self.name}"

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        self.reads.append(None if scopes is None else frozenset(scopes))
        if self.hangs:
            self.hangs.wait(60)
        if self.error:
            raise self.error
        return {scope: halt for scope, halt in self.halts.items() if scopes is None or scope in scopes or not scope}

    def clear(self, halt: Halt, reason: str) -> None:
        self.halts.pop(halt.scope)

    def command(self, scope: str) -> str:
        return f"end {self.name} {scope}".rstrip()

    def halt(self, reason: str = "incident 7", scope: str = "") -> None:
        self.halts[scope] = Halt("ann", reason, NOW, self.name, scope, f"`end {self.name}` ends it")


def halt_reader(*sources: Any, clock: Clock | None = None, spawn: Any = here) -> HaltReader:
    return HaltReader(sources, clock or FakeClock(), None, spawn)
