"""Draw histories whose truth is known: a fault, the harm that it does, and whatever else happens to the service.

This module imports nothing from the product. Times are seconds since the fault took effect.
"""

import math
import random
from dataclasses import MISSING, dataclass, fields, replace
from typing import Literal, get_args

Fault = Literal["eviction", "crash", "delay"]
LossyFault = Literal["blackhole", "cut-off", "delay with restarts", "failover"]

Disturbance = Literal[
    "",
    "earlier outage",
    "ongoing outage",
    "earlier rollout",
    "broken release",
    "scale-in",
    "small bursts",
    "dropped sum",
    "missed scrape",
    "other cluster",
    "steady errors",
    "clumps",
    "broken dependency",
    "young Service",
    "failed queries",
    "Prometheus restart",
    "proxy restart",
    "halt",
]
DISTURBANCES: tuple[Disturbance, ...] = get_args(Disturbance)[1:]
ROUGH_DISTURBANCES = DISTURBANCES[DISTURBANCES.index("steady errors") :]

NOISE: tuple[Disturbance, ...] = ("steady errors", "clumps")
"""A Service with these errors is not healthy, so a denial or an inconclusive result is right."""

MISSING_EVIDENCE = DISTURBANCES[DISTURBANCES.index("young Service") :]
"""With these, serious harm may be inconclusive."""

OBSCURING = ("only redirects", "redirects", "rate limit", "stalls")
"""What hides a service from test requests. Only the driver ``obscured`` adds these disturbances."""

UNREADABLE: tuple[Disturbance, ...] = ("failed queries", "Prometheus restart")

PAST = 4500.0
"""The seconds before the fault that a history covers."""

RECOVERY_LIMIT = 300.0
CRASH_ALLOWANCE = 10.0
HANG = 60.0


@dataclass(frozen=True)
class Outage:
    """A ``share`` of the requests that are sent in this period fail, after hanging for ``hang`` seconds.

    Unless it ``is_counted``, the proxy counts them neither as requests nor as errors. If it ``is_ambiguous``, the proxy
    counts them under a status that successes can have too.
    """

    start: float
    end: float = math.inf
    share: float = 1.0
    hang: float = 0.0
    is_counted: bool = True
    is_ambiguous: bool = False


@dataclass(frozen=True)
class Burst:
    """Several requests fail at the same moment, for a reason that has nothing to do with the fault."""

    at: float
    errors: int


@dataclass(frozen=True)
class History:
    """What really happens around one fault, which lasts until the recovery or the revert at ``seconds``.

    - ``rate``: users' requests a second. ``variation``: how much the rate itself varies from minute to minute.
    - ``is_bursty``: the rate also jumps every few seconds. ``attempts``: how often a client sends a failing request.
    - ``steady_errors``: the share of requests that fail even in a sound service. ``more_errors`` is a disturbance.
    - ``tolerance``: the owner's annotation, which replaces the ``allowance``.
    - ``harm``: the outage that the fault causes. ``outages``, ``bursts``: the errors that have other causes.
    - ``expected``: the errors that even a sound service has. ``recovers_within``: a configured probe's setting.
    - ``disturbed_at``: when a release starts its first pod, the workload shrinks, a sum drops, a scrape is missed,
      the Service is created, a server stops or the fleet is halted. ``disturbed_for``: how long that server is away.
    - ``is_rough``: False if the history, and each of its retests, has only smooth traffic and complete evidence.
    - ``tries``: how often the proxy tries a request that hangs.
    - ``ambiguous_share``: the successes that the proxy counts under a status that errors can have too.
    - ``retested_after``: for a retest, the seconds since the failed run. That run's harm is among the ``outages``.
    """

    seed: int
    fault: Fault | LossyFault
    seconds: float
    rate: float
    variation: float = 0.0
    steady_errors: float = 0.0
    scrape_interval: int = 15
    scrape_targets: int = 1
    tolerance: float | None = None
    recovers_within: float | None = None
    expected: Outage | None = None
    harm: Outage | None = None
    disturbance: Disturbance = ""
    disturbed_at: float | None = None
    outages: tuple[Outage, ...] = ()
    bursts: tuple[Burst, ...] = ()
    retested_after: float | None = None
    is_rough: bool = False
    is_bursty: bool = False
    attempts: int = 1
    more_errors: float = 0.0
    disturbed_for: float = 0.0
    tries: int = 1
    ambiguous_share: float = 0.0

    @property
    def longest_hang(self) -> float:
        return HANG * self.tries

    @property
    def error_share(self) -> float:
        return self.more_errors or self.steady_errors

    @property
    def allowance(self) -> float | None:
        return CRASH_ALLOWANCE if self.fault in ("crash", "blackhole") else None

    @property
    def serious_seconds(self) -> float:
        """Visible harm is serious if it adds up to a total outage of this many seconds."""
        permitted = self.tolerance if self.tolerance is not None else self.allowance or 0.0
        return 2 * permitted + 5

    @property
    def all_outages(self) -> tuple[Outage, ...]:
        return tuple(filter(None, (*self.outages, self.harm, self.expected)))

    def is_unreadable(self, at: float) -> bool:
        """Return True if every query fails at this time."""
        return self.disturbance in UNREADABLE and 0 <= at - self.disturbed_at < self.disturbed_for

    def random(self, purpose: str) -> random.Random:
        """Return a driver's own source of noise. A retest gets other noise than the run that failed."""
        return random.Random(f"{self.seed} {self.retested_after} {purpose}")

    def __repr__(self) -> str:
        shown = [
            each.name for each in fields(self) if each.default is MISSING or getattr(self, each.name) != each.default
        ]
        return f"History({', '.join(f'{name}={getattr(self, name)!r}' for name in shown)})"


def draw_history(seed: int) -> History:
    """Return the history of a seed. Half of the faults do harm, and 60 % of the histories are disturbed."""
    draw = random.Random(f"{seed} rough")
    history = replace(
        _draw_undisturbed(random.Random(seed), seed),
        is_rough=True,
        is_bursty=draw.random() < 0.2,
        attempts=draw.randint(2, 4) if draw.random() < 0.15 else 1,
    )
    harm = history.harm
    if harm and harm.hang and draw.random() < 0.5:
        harm = replace(harm, share=_log_uniform(draw, 5, 50) / 100)
    elif harm and harm.share == 1 and not harm.hang and draw.random() < 0.15:
        harm = replace(harm, is_counted=False)
    return _disturb(draw, replace(history, harm=harm))


def draw_smooth_history(seed: int) -> History:
    """Return a seed's history without rough traffic. These never change, so a test can name one by its seed."""
    draw = random.Random(seed)
    return _disturb(draw, _draw_undisturbed(draw, seed))


def draw_monitoring(history: History) -> History:
    """Add what only Prometheus's counters meet: the quirks of a proxy, and a restart that began before the fault."""
    if not history.is_rough:
        return history
    draw = random.Random(f"{history.seed} proxy")
    harm = history.harm
    proxy = draw.random()
    if proxy < 0.1:  # ingress-nginx
        history = replace(history, tries=3, harm=harm and replace(harm, hang=3 * harm.hang))
    elif proxy < 0.2:  # gRPC behind Traefik
        history = replace(history, ambiguous_share=draw.choice((0.0, 0.02, 0.3, 1.0)))
        if harm and harm.is_counted and draw.random() < 0.5:
            history = replace(history, harm=replace(harm, is_ambiguous=True))

    if history.disturbance == "Prometheus restart" and draw.random() < 0.5:
        stopped = -draw.randint(3, 5) * history.scrape_interval
        returned = round(history.seconds - draw.uniform(0, 2), 1)
        history = replace(history, disturbed_at=stopped, disturbed_for=returned - stopped)
    return history


def _draw_undisturbed(draw: random.Random, seed: int) -> History:
    fault = draw.choice(get_args(Fault))
    history = History(
        seed,
        fault,
        seconds=_log_uniform(draw, 20, 300) if fault == "delay" else _log_uniform(draw, 2, 60),
        rate=_log_uniform(draw, 0.5, 500),
        variation=draw.choice((0.0, 0.1)),
        steady_errors=draw.choice((0.0, 0.0, 0.0, 0.0001, 0.001, 0.01)),
        scrape_interval=draw.choice((15, 30, 60)),
        scrape_targets=draw.randint(1, 3),
        tolerance=draw.choice((None, None, None, 5.0, 20.0, 60.0)),
    )
    if draw.random() < 0.5:
        onset = draw.choice((0.0, round(draw.uniform(0, history.seconds), 1), history.seconds))
        history = replace(history, harm=_draw_outage(draw, onset))
    return history


def draw_retest(failed: History, *, is_fixed: bool) -> History:
    """Return a later run of the same fault, with a disturbance of its own. An endless outage has been ended by hand."""
    assert failed.harm is not None
    draw = failed.random("retest")
    after = _log_uniform(draw, 17 * 60, 100 * 60)
    repaired = round(draw.uniform(failed.seconds + RECOVERY_LIMIT, after - 300), 1)
    start = round(failed.harm.start - after, 1)
    end = round(min(failed.harm.end, repaired) - after, 1)
    retest = replace(
        _undisturbed(failed),
        harm=None if is_fixed else failed.harm,
        outages=(replace(failed.harm, start=start, end=end),),
        retested_after=after,
    )
    return _disturb(draw, retest)


def simplifications(history: History) -> list[History]:
    """Return the histories that lack one of this history's complications."""
    simpler = [
        _undisturbed(history),
        replace(history, is_bursty=False),
        replace(history, attempts=1),
        replace(history, variation=0.0),
        replace(history, steady_errors=0.0),
        replace(history, scrape_targets=1),
        replace(history, tolerance=None),
        *(
            replace(history, bursts=tuple(other for other in history.bursts if other != each))
            for each in history.bursts
        ),
    ]
    return [each for each in simpler if each != history]


def draw_poisson(draw: random.Random, mean: float) -> int:
    """Return a random count with this mean."""
    if mean <= 0:
        return 0
    if mean > 30:
        return max(0, round(draw.gauss(mean, math.sqrt(mean))))
    count = 0
    waited = draw.expovariate(1)
    while waited < mean:
        count += 1
        waited += draw.expovariate(1)
    return count


def _draw_outage(draw: random.Random, start: float) -> Outage:
    end = round(start + _log_uniform(draw, 0.5, 200), 1)
    match draw.choice(("total", "endless", "partial", "late")):
        case "endless":
            return Outage(start, share=draw.choice((0.25, 0.5, 1.0)))
        case "partial":
            return Outage(start, end, share=_log_uniform(draw, 2, 50) / 100)
        case "late":
            return Outage(start, end, hang=HANG)
    return Outage(start, end)


def _undisturbed(history: History) -> History:
    return replace(history, disturbance="", disturbed_at=None, disturbed_for=0, more_errors=0, outages=(), bursts=())


def _disturb(draw: random.Random, history: History) -> History:
    if draw.random() < 0.4:
        return history

    possible = [each for each in DISTURBANCES if history.is_rough or each not in ROUGH_DISTURBANCES]
    history = replace(history, disturbance=draw.choice(possible))
    during = round(draw.uniform(0, history.seconds), 1)
    share = draw.choice((0.25, 0.5, 1.0))
    earlier = -_log_uniform(draw, 20, 3000)
    match history.disturbance:
        case "earlier outage":
            outages = [Outage(round(earlier - _log_uniform(draw, 0.5, 200), 1), earlier, share)]
        case "ongoing outage":
            end = draw.choice((math.inf, _log_uniform(draw, 0.5, 200)))
            outages = [Outage(-_log_uniform(draw, 1, 600), end, share)]
        case "earlier rollout":  # four pods stop, one after the other, and each loses its requests for 2 s
            outages = [Outage(round(earlier - 10 * pod - 2, 1), round(earlier - 10 * pod, 1), 0.25) for pod in range(4)]
        case "broken release" | "broken dependency":
            history = replace(history, disturbed_at=during)
            outages = [Outage(round(during + _log_uniform(draw, 0.5, 10), 1), share=share)]
        case "small bursts":
            return replace(history, bursts=_draw_bursts(draw, during, _log_uniform(draw, 10 * 60, 120 * 60), (1, 10)))
        case "clumps":  # they all have about the same size, as if a batch job caused them
            size = round(_log_uniform(draw, 10, 300))
            sizes = draw.choice(((size, size), (size // 2, size)))
            return replace(history, bursts=_draw_bursts(draw, during, _log_uniform(draw, 5 * 60, 30 * 60), sizes))
        case _:
            return _disturb_measuring(draw, history, during)
    return replace(history, outages=(*history.outages, *outages))


def _disturb_measuring(draw: random.Random, history: History, during: float) -> History:
    """Add a disturbance that causes no outage."""
    reach = 2 * history.scrape_interval
    match history.disturbance:
        case "steady errors":
            return replace(history, more_errors=_log_uniform(draw, 2, 30) / 100)
        case "young Service":
            return replace(history, disturbed_at=-_log_uniform(draw, history.scrape_interval + 1, 15 * 60))
        case "dropped sum" | "missed scrape" | "proxy restart":
            return replace(history, disturbed_at=round(draw.uniform(-reach, history.seconds + reach), 1))
        case "failed queries" | "Prometheus restart" | "halt":
            at = draw.choice((history.seconds, round(draw.uniform(0.1, history.seconds + reach + HANG), 1)))
            return replace(history, disturbed_at=at, disturbed_for=_log_uniform(draw, 1, 120))
    return replace(history, disturbed_at=during)


def _draw_bursts(draw: random.Random, during: float, every: float, sizes: tuple[int, int]) -> tuple[Burst, ...]:
    times = [during] if draw.random() < 0.5 else []
    at = -PAST + draw.expovariate(1 / every)
    while at < 1000:
        times.append(round(at, 1))
        at += draw.expovariate(1 / every)
    return tuple(Burst(at, draw.randint(*sizes)) for at in sorted(times))


def _log_uniform(draw: random.Random, low: float, high: float) -> float:
    return round(math.exp(draw.uniform(math.log(low), math.log(high))), 1)
