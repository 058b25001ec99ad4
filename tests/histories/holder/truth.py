"""What happens in a history: the faults, their harm, the sources that misbehave, and what interrupts the agent."""

from __future__ import annotations

import random
from dataclasses import dataclass, field
from math import inf

RECOVERY_LIMIT = 40.0
SOURCES = ("health", "pods", "cloud", "counters", "probes")
INTERRUPTIONS = (*["halt"] * 4, "shutdown", "kill", "former leader", "force-close")


@dataclass(frozen=True)
class PlannedFault:
    """A fault on a workload of its own. It is momentary if ``hold`` is 0.

    ``recovers`` and ``terminates`` count from its end, and ``harm_at`` from its injection. Only the source
    ``harm_in`` can see the harm. A probe sees it for ``harm_lasts`` seconds, and the others from then on.
    """

    name: str
    run: str = "run-1"
    delay: float = 0.0
    hold: float = 0.0
    recovers: float = 3.0
    terminates: float = 0.0
    observing: float = 0.0
    harm_in: str = ""
    harm_at: float = inf
    harm_lasts: float = inf
    failed_reverts: int = 0
    is_refused: bool = False


@dataclass(frozen=True)
class History:
    """``slow`` and ``failing`` give each source's share of such reads. ``tick`` is the interval of the holder's loop.

    The interruption comes ``interrupted_at`` a time, or as the source ``interrupted_in`` begins a slow read after the
    first recovery.
    """

    faults: tuple[PlannedFault, ...]
    seed: int = 0
    platform: str = "kubernetes"
    has_probes: bool = False
    probe_lag: float = 0.0
    has_counters: bool = False
    scrapes_after: float = 0.0
    has_silent_watch: bool = False
    slow: dict[str, float] = field(default_factory=dict)
    failing: dict[str, float] = field(default_factory=dict)
    interruption: str = ""
    interrupted_at: float = inf
    interrupted_in: str = ""
    tick: float = 1.0
    lateness: float = 0.0

    @property
    def is_calm(self) -> bool:
        """True if nothing prevents a pass."""
        has_problems = any(each.harm_in or each.failed_reverts or each.recovers == inf for each in self.faults)
        return not (has_problems or self.slow or self.failing or self.interruption)


def draw_history(seed: int) -> History:
    draw = random.Random(seed)
    platform = draw.choice(("kubernetes", "aws"))
    has_probes = draw.random() < 0.7
    has_counters = draw.random() < 0.5
    witnesses = ["pods" if platform == "kubernetes" else "cloud", *["probes"] * 2 * has_probes]
    witnesses += ["counters"] * has_counters
    faults = tuple(_draw_fault(draw, name, witnesses) for name in "abc"[: draw.choice((1, 1, 2, 3))])

    first = faults[0]
    recovered = first.delay + first.hold + min(first.recovers, RECOVERY_LIMIT)
    interrupted_at = draw.choice(
        (recovered + draw.uniform(-1, 3), recovered + draw.uniform(0, 40), draw.uniform(0, 30))
    )
    is_rough = draw.random() < 0.7
    return History(
        faults,
        seed,
        platform,
        has_probes,
        probe_lag=draw.choice((0, 0, 30)),
        has_counters=has_counters,
        scrapes_after=draw.choice((0, 5, 20, 45)),
        has_silent_watch=draw.random() < 0.1,
        slow={source: draw.choice((0.3, 1)) for source in SOURCES if is_rough and draw.random() < 0.4},
        failing={source: draw.choice((0.1, 0.3, 1)) for source in SOURCES if is_rough and draw.random() < 0.1},
        interruption=draw.choice(INTERRUPTIONS) if draw.random() < 0.8 else "",
        interrupted_at=interrupted_at,
        interrupted_in=draw.choice((witnesses[0], draw.choice(("health", *witnesses)))) if draw.random() < 0.6 else "",
        tick=draw.choice((0.3, 1.0, 1.0, 1.0)),
        lateness=draw.choice((0.0, 0.05, 0.3)),
    )


def _draw_fault(draw: random.Random, name: str, witnesses: list[str]) -> PlannedFault:
    hold = draw.choice((0.0, draw.uniform(3, 15)))
    recovers = inf if draw.random() < 0.07 else draw.uniform(0, 8)
    return PlannedFault(
        name,
        run=draw.choice(("run-1", "run-1", "run-2")),
        delay=0.0 if name == "a" else draw.choice((0.0, draw.uniform(0, 10), draw.uniform(25, 45))),
        hold=hold,
        recovers=recovers,
        terminates=draw.choice((0.0, draw.uniform(0, 20))),
        observing=draw.choice((0.0, 0.0, draw.uniform(0, 10))),
        harm_in=draw.choice(witnesses) if draw.random() < 0.5 else "",
        harm_at=draw.choice((draw.uniform(0, 1), draw.uniform(0, hold + 8), draw.uniform(0, hold + 40))),
        harm_lasts=draw.choice((3.0, 10.0, inf)),
        failed_reverts=draw.choice((1, 7)) if hold and draw.random() < 0.1 else 0,
        is_refused=draw.random() < 0.04,
    )
