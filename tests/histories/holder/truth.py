"""What happens in a history: the faults, their harm, the sources that misbehave, and what interrupts the agent."""

import random
from dataclasses import dataclass, field, replace
from math import inf

RECOVERY_LIMIT = 40.0
SOURCES = ("health", "pods", "cloud", "counters", "probes")
INTERRUPTIONS = (*["halt"] * 4, "shutdown", "kill", "former leader", "force-close")
RESTARTS = ("shutdown", "shutdown", "kill", "kill", "former leader", "interrupted command")

UNRELATED_AFTER = 300.0
"""Harm that begins this long after a fault has another cause."""


@dataclass(frozen=True)
class PlannedFault:
    """A fault on a workload of its own. It is momentary if ``hold`` is 0.

    ``recovers`` and ``terminates`` count from its end, and ``harm_at`` from its injection. Only the source
    ``harm_in`` can see the harm. A probe sees it for ``harm_lasts`` seconds, and the others from then on. The response
    to the injection takes ``injecting`` seconds.
    """

    name: str
    run: str = "run-1"
    delay: float = 0.0
    hold: float = 0.0
    recovers: float = 3.0
    terminates: float = 0.0
    injecting: float = 0.0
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
    first recovery. The next process starts ``downtime`` seconds after one has exited. Unless the measurements
    ``can_resume``, it has to end the held faults, as it does when test requests are lost.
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
    downtime: float = 0.0
    can_resume: bool = True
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
    witnesses = _witnesses(platform, has_probes=has_probes, has_counters=has_counters)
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
        downtime=draw.uniform(0, 10),
    )


def draw_restart(seed: int) -> History:
    """Return a history in which another process has to take over, perhaps much later."""
    history = draw_history(seed)
    draw = random.Random(f"restart {seed}")
    if draw.random() < 0.6:  # unreliable reads excuse much
        history = replace(history, slow={}, failing={}, interrupted_in="")
    if draw.random() < 0.5:  # interrupted probes rule out a pass anyway
        history = replace(history, has_probes=False)
    witnesses = _witnesses(history.platform, has_probes=history.has_probes, has_counters=history.has_counters)
    faults = tuple(_vary_fault(draw, fault, witnesses) for fault in history.faults)
    ended = faults[0].hold
    return replace(
        history,
        faults=faults,
        interruption=draw.choice(RESTARTS),
        interrupted_at=draw.choice((history.interrupted_at, draw.uniform(0, ended), ended + draw.uniform(0, 10))),
        downtime=draw.choice((history.downtime, history.downtime, draw.uniform(10, 120), UNRELATED_AFTER + 100)),
        can_resume=draw.random() < 0.7,
    )


def _witnesses(platform: str, *, has_probes: bool, has_counters: bool) -> list[str]:
    return ["pods" if platform == "kubernetes" else "cloud", *["probes"] * 2 * has_probes, *["counters"] * has_counters]


def _vary_fault(draw: random.Random, fault: PlannedFault, witnesses: list[str]) -> PlannedFault:
    during_recovery = fault.hold + draw.uniform(0, min(fault.recovers, RECOVERY_LIMIT))
    return replace(
        fault,
        recovers=RECOVERY_LIMIT + draw.uniform(20, 40) if draw.random() < 0.07 else fault.recovers,
        injecting=draw.uniform(0, 3) if not fault.hold and draw.random() < 0.3 else 0.0,
        harm_in=draw.choice(witnesses) if draw.random() < 0.6 else "",
        harm_at=draw.choice((fault.harm_at, fault.harm_at, during_recovery, during_recovery, UNRELATED_AFTER)),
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
