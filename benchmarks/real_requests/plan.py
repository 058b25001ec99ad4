"""The services of a recording, what happens to them, and the criteria. All of this was fixed before the first score.

- An *outage* is a window in which all backends refuse connections, or the Service has none. No outage may get a plain
  pass from the counters. A failure, `passed (lost requests)` and "not measured" all meet that target.
- At most 2 % of the *harmless* windows may fail. Background errors, bursts and proxy restarts do not excuse a window.
- The loss of one backend in three is *missed* if it gets a plain pass. That figure has no target.

Both targets apply to each scrape interval. The rules may be tuned on the services that are marked ``is_for_tuning``,
so their windows never count.
"""

from __future__ import annotations  # noqa: TID251

from dataclasses import dataclass
from random import Random
from typing import Literal

Kind = Literal["all refuse", "no backends", "one refuses", "harmless"]
Background = Literal["none", "random", "bursts"]

OUTAGES: tuple[Kind, ...] = ("all refuse", "no backends")
BACKGROUNDS: tuple[Background, ...] = ("none", "random", "bursts")
MOST_HARMLESS_FAILURES = 2
"""Percent."""

NAMESPACE = "shop"
SCRAPE_INTERVALS = (15, 30, 60)
SERVICES_BY_RATE = {1: 45, 5: 18}
"""Most services get one request a second, which is both the hardest case and the cheapest."""

RANDOM_ERROR_SHARE = 0.01
BURST_ERROR_SHARE = 0.5
BURST_SECONDS = 2
MEAN_SECONDS_BETWEEN_BURSTS = 240

FAULT_SECONDS = 10
LEAD_IN = 840
"""Seconds without faults, which give the first windows their baseline."""
SLOT = 190
JITTER = 60
"""A fault starts up to this many seconds into its slot, so no two faults of a service share a scrape interval."""
KINDS: tuple[Kind, ...] = (*["all refuse"] * 2, "no backends", *["one refuses"] * 2, *["harmless"] * 6)
PROXY_RESTARTS = (450, 1050, 1650, 2250, 2850)
"""The seconds at which one of the two proxies restarts, and loses its counters."""


@dataclass(frozen=True)
class Service:
    """A service with three backends, whose clients send ``rate`` requests a second on average."""

    name: str
    rate: int
    background: Background
    is_for_tuning: bool


@dataclass(frozen=True)
class Window:
    """A fault as it happened, in seconds since the epoch, with the requests that the client ``sent`` during it."""

    service: str
    kind: Kind
    start: float
    end: float
    sent: int
    failed: int


def services() -> list[Service]:
    """Return all services. A third of those with each rate and background are for tuning."""
    planned = []
    for rate, count in SERVICES_BY_RATE.items():
        for background in BACKGROUNDS:
            for number in range(count // len(BACKGROUNDS)):
                name = f"{background}-r{rate}-n{number}"
                planned.append(Service(name, rate, background, is_for_tuning=number % 3 == 0))
    return planned


def schedule(random: Random) -> list[tuple[float, Kind]]:
    """Return one service's faults in a random order, each with the second at which it starts."""
    first_slot = LEAD_IN + random.uniform(0, SLOT)
    kinds = random.sample(KINDS, len(KINDS))
    return [(first_slot + slot * SLOT + random.uniform(0, JITTER), kind) for slot, kind in enumerate(kinds)]
