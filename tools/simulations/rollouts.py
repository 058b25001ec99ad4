"""Simulate releases that a rollout tool polls every 30 s, and count their verdicts.

Each has two latency metrics, which may rise by 10 %, and an error rate, which may rise by 0.5 percentage points. All
other settings are a comparison's defaults.
"""

import math
import statistics
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

from simian_army.judge.model import Metric, Rules
from simian_army.judge.repeated_looks import judge_so_far

METRICS = (Metric("median", "guard"), Metric("p90", "guard"), Metric("errors", "guard", absolute=0.005))
SECONDS = 900
WARM_UP = 60
AT_LEAST = 300
LAST = 3600
LOOK_EVERY = 30


@dataclass(frozen=True)
class Case:
    """A release: how many times slower it is, and its share of errors. That of the old one is 0.1 %.

    - ``noise``: the standard deviation of the logarithm of a latency, in each sample of each release.
    - ``every``: seconds between two samples.
    - ``overlap``: over how many samples each is a mean, as with ``rate(...[1m])`` every 15 s.
    - ``swing``: how much the load of both releases varies.
    - ``alike``: how much the noise of a sample resembles that of the one before, from 0 to 1.
    - ``requests``: per second, for each release.
    - ``starts``: the seconds until the regression starts. ``watched``: if set, the release is polled for this many
      seconds unless it fails, instead of until its first conclusive verdict.
    """

    name: str
    slower: float = 1.0
    errors: float = 0.001
    noise: float = 0.15
    every: int = 15
    overlap: int = 1
    swing: float = 0.0
    alike: float = 0.0
    requests: float = 30
    starts: int = 0
    watched: int = 0


CASES = (
    Case("no harm"),
    Case("no harm, the load swings", swing=0.4),
    Case("no harm, each sample overlaps three others", overlap=4),
    Case("no harm, a sample a minute, noise 5 %", every=60, noise=0.05),
    Case("no harm, a sample a minute", every=60),
    Case("no harm, a sample every 30 s", every=30),
    Case("no harm, samples resemble each other (0.5)", alike=0.5),
    Case("no harm, samples resemble each other (0.8)", alike=0.8),
    Case("no harm, a sample a minute, noise 7.5 %", every=60, noise=0.075),
    Case("no harm, 30 requests a minute", overlap=4, requests=0.5),
    Case("10 % slower, as allowed", slower=1.1),
    Case("21 % slower", slower=1.21),
    Case("50 % slower", slower=1.5),
    Case("twice as slow", slower=2),
    Case("twice as slow, each sample overlaps three others", slower=2, overlap=4),
    Case("twice as slow, a sample a minute, noise 5 %", slower=2, every=60, noise=0.05),
    Case("twice as slow, a sample a minute", slower=2, every=60),
    Case("twice as slow, samples resemble each other (0.5)", slower=2, alike=0.5),
    Case("5 % errors", errors=0.05),
    Case("5 % errors, each sample overlaps three others", errors=0.05, overlap=4),
    Case("5 % errors, a sample a minute", errors=0.05, every=60),
    Case("50 % errors after 6 minutes", errors=0.5, overlap=4, starts=360, watched=1260),
    Case("5 % errors after 6 minutes", errors=0.05, overlap=4, starts=360, watched=1260),
    Case("twice as slow after 6 minutes", slower=2, overlap=4, starts=360, watched=1260),
)

LONG_CASES = (Case("no harm, overlapping samples, polled for 2 hours", overlap=4, watched=7200),)


def release(case: Case, random: Random) -> tuple[str, int]:
    """Poll one release. Return the last verdict, and the seconds from ``case.starts`` until then."""
    seconds = case.watched or SECONDS
    load = [math.exp(random.gauss(0, case.swing)) for _ in range((seconds - WARM_UP) // case.every + case.overlap)]
    new = _series(case, random, load, case.slower, case.errors)
    old = _series(case, random, load, 1.0, 0.001)
    rules = Rules(planned=AT_LEAST // case.every)
    for passed in range(WARM_UP + LOOK_EVERY, seconds + 1, LOOK_EVERY):
        known = (passed - WARM_UP) // case.every
        part = slice(max(0, known - LAST // case.every), known)
        verdict = judge_so_far(METRICS, [each[part] for each in new], [each[part] for each in old], rules).verdict
        if verdict == "fail" or (verdict == "pass" and not case.watched):
            break
    return verdict, passed - case.starts


def _series(case: Case, random: Random, load: Sequence[float], slower: float, errors: float) -> list[list[float]]:
    requests = round(case.requests * case.every)
    healthy = (case.starts - WARM_UP) // case.every + case.overlap - 1
    latencies = [
        [
            (1 if number < healthy else slower) * each * math.exp(noise)
            for number, (each, noise) in enumerate(zip(load, _noise(case, random), strict=False))
        ]
        for _ in METRICS[:2]
    ]
    rates = [0.001 if number < healthy else errors for number in range(len(load))]
    failed = [sum(random.random() < rate for _ in range(requests)) / requests for rate in rates]
    return [
        [statistics.fmean(raw[start : start + case.overlap]) for start in range(len(raw) - case.overlap)]
        for raw in (*latencies, failed)
    ]


def _noise(case: Case, random: Random) -> Iterator[float]:
    noise = random.gauss(0, case.noise)
    while True:
        yield noise
        noise = case.alike * noise + math.sqrt(1 - case.alike**2) * random.gauss(0, case.noise)


def simulate(case: Case, releases: int, seed: int = 1) -> tuple[Counter[str], float]:
    """Return how many releases ended with each verdict, and after how many seconds they typically did."""
    random = Random(f"{seed} {case.name}")
    ends = [release(case, random) for _ in range(releases)]
    return Counter(verdict for verdict, _ in ends), statistics.median(seconds for _, seconds in ends)
