"""Helpers for parity tests, which run the same probe against an embedded server and a real one."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

Json = Any
Act = Callable[[Any], Json]
"""Does something with a server and returns what it answered."""


@dataclass(frozen=True)
class Probe:
    """``expected`` is the answer of both servers. Where they differ, ``why`` has the reason and ``real`` the answer of the
    real one."""

    act: Act
    expected: Json
    real: Json = None
    why: str = ""

    def check_embedded(self, server: Any) -> None:
        assert self.act(server) == self.expected

    def check_real(self, server: Any) -> None:
        assert self.act(server) == (self.real if self.why else self.expected)


class Probes(dict[str, Probe]):
    """Probes by name. Use it as a decorator: ``@probe("the expected answer")``; the function's name says what it is."""

    def __call__(self, expected: Json, *, real: Json = None, why: str = "") -> Callable[[Act], Act]:
        def register(act: Act) -> Act:
            assert act.__name__ not in self, f"two probes are named {act.__name__}"
            self[act.__name__] = Probe(act, expected, real, why)
            return act

        return register
