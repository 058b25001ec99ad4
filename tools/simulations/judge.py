"""Simulate faults and releases, with and without harm, to measure how often the judge is wrong."""

import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from statistics import median
from typing import Any

from simian_army.judge.conclusions import MetricConclusion, conclude_metric, correct_for_chance
from simian_army.judge.judge import Judge, judge_series, judgement
from simian_army.judge.losses.history import History
from simian_army.judge.losses.totals import add_up
from simian_army.judge.model import Judgement, Metric, MetricResult, Rules

SAMPLES = 60
NOISE = 0.15  # standard deviation of the logarithm, for each group
LATENCY = (Metric("latency", role="guard"),)
ERROR_RATE = (Metric("errors", role="guard", absolute=0.005),)


@dataclass(frozen=True)
class Case:
    """A fault: how many times slower it makes affected members.

    - ``alike``: how much a sample resembles the one before, from 0 to 1.
    - ``anyway``: how many times slower affected members are already before.
    - ``swing``: how much the load of both groups varies.
    - ``error_rates``: of requests, usually and with the fault; then latencies do not count.
    - ``noise``: of latencies.
    """

    name: str
    harm: float = 1.0
    alike: float = 0.0
    anyway: float = 1.0
    swing: float = 0.0
    deciding: int = 1
    error_rates: tuple[float, float] | None = None
    noise: float = NOISE


CASES = (
    Case("no harm"),
    Case("no harm, 10 metrics", deciding=10),
    Case("no harm, the load swings", swing=0.4),
    Case("no harm, samples resemble each other (0.5)", alike=0.5),
    Case("no harm, samples resemble each other (0.8)", alike=0.8),
    Case("no harm, affected members are always 5 % slower", anyway=1.05),
    Case("no harm, affected members are always 15 % slower", anyway=1.15),
    Case("30 % slower", harm=1.3),
    Case("50 % slower", harm=1.5),
    Case("twice as slow", harm=2.0),
    Case("twice as slow, 10 metrics", harm=2.0, deciding=10),
    Case("twice as slow, the load swings", harm=2.0, swing=0.4),
    Case("twice as slow, samples resemble each other (0.5)", harm=2.0, alike=0.5),
    Case("no harm, 0.1 % errors", error_rates=(0.001, 0.001)),
    Case("errors rise from 0.1 % to 5 %", error_rates=(0.001, 0.05)),
)


AFTER = (
    Case("as before"),
    Case("as before, the load swings", swing=0.4),
    Case("still 30 % slower", harm=1.3),
    Case("still 50 % slower", harm=1.5),
    Case("still twice as slow", harm=2.0),
    Case("still 5 % errors in place of 0.1 %", error_rates=(0.001, 0.05)),
)
TIME = 20  # samples of 15 s in the usual 5 minutes that a group has to recover


@dataclass(frozen=True)
class CaseResults:
    """The results of many runs of a case. All shares except ``refused`` exclude the refused runs."""

    refused: float
    stopped: float
    typical_stop: float | None
    within_15: float
    verdicts: dict[str, float]


def simulate(case: Case, runs: int, seed: int) -> CaseResults:
    """Judge this case many times, each with a check beforehand and a look at every sample."""
    random = Random(f"{seed} {case.name}")
    stops: list[int] = []
    verdicts: Counter[str] = Counter()
    for _ in range(runs):
        judge = Judge((ERROR_RATE if case.error_rates else LATENCY) * case.deciding)
        before = _samples(case, random, harmed=False)
        during = _samples(case, random, harmed=True)
        affected, unaffected = zip(*(next(before) for _ in range(SAMPLES)), strict=True)
        if judge.check_before(list(zip(*affected, strict=True)), list(zip(*unaffected, strict=True))):
            continue
        for number in range(1, SAMPLES + 1):
            if judge.add_sample(*next(during)).stop:
                stops.append(number)
                break
        verdicts[judge.conclude().verdict] += 1
    done = max(verdicts.total(), 1)
    return CaseResults(
        refused=1 - verdicts.total() / runs,
        stopped=len(stops) / done,
        typical_stop=median(stops) if stops else None,
        within_15=sum(stop <= 15 for stop in stops) / done,
        verdicts={verdict: count / done for verdict, count in verdicts.items()},
    )


def recover(case: Case, runs: int, seed: int) -> tuple[float, float, float]:
    """Return how often members count as recovered after the fault, as still worse, and as neither."""
    random = Random(f"{seed} {case.name}")
    recovered = worse = judged = 0
    for _ in range(runs):
        judge = Judge(ERROR_RATE if case.error_rates else LATENCY)
        before = _samples(case, random, harmed=False)
        after = _samples(case, random, harmed=True)
        affected, unaffected = zip(*(next(before) for _ in range(SAMPLES)), strict=True)
        if judge.check_before(list(zip(*affected, strict=True)), list(zip(*unaffected, strict=True))):
            continue
        judged += 1
        for _ in range(TIME):
            answer = judge.add_sample_after(*next(after))
            if answer.samples is not None:
                recovered += 1
                break
        else:
            worse += answer.is_harmed
    return recovered / judged, worse / judged, 1 - (recovered + worse) / judged


def _samples(case: Case, random: Random, *, harmed: bool) -> Iterator[tuple[list[float], list[float]]]:
    """Yield the values of affected and of unaffected members, one a deciding metric."""
    if case.error_rates:
        usual, rate = case.error_rates
        while True:
            yield [_errors(random, rate if harmed else usual)], [_errors(random, usual)]
    factor = case.anyway * (case.harm if harmed else 1)
    noise = [[random.gauss(0, case.noise) for _ in range(case.deciding)] for _ in range(2)]
    while True:
        load = math.exp(random.gauss(0, case.swing))
        yield [100 * factor * load * math.exp(n) for n in noise[0]], [100 * load * math.exp(n) for n in noise[1]]
        fresh = case.noise * math.sqrt(1 - case.alike**2)
        noise = [[case.alike * n + random.gauss(0, fresh) for n in group] for group in noise]


def _errors(random: Random, rate: float, requests: int = 200) -> float:
    """Return the share of failed requests in a sample."""
    failed = 0
    seen = 0.0
    while (seen := seen + random.expovariate(rate)) < requests:
        failed += 1
    return failed / requests


LATENCIES = 600
RATES = 200
QUEUES = 200
MANY = (
    *(Metric(f"latency {number}", fails_if_certain=True) for number in range(LATENCIES)),
    *(Metric(f"errors {number}", absolute=0.005, fails_if_certain=True) for number in range(RATES)),
    *(Metric(f"queue {number}", fails_if_certain=True) for number in range(QUEUES)),
)
HARMS: dict[str, tuple[int, float]] = {
    "no harm": (-1, 1),
    "one is twice as slow": (0, 2),
    "one is five times as slow": (0, 5),
    "one has 5 % errors in place of 0.05 %": (LATENCIES, 100),
}
"""Which of the metrics is how many times worse."""

RULES = Rules(planned=SAMPLES)


def two_releases(harm: tuple[int, float], seed: int) -> tuple[Any, Any]:
    """Return 1,000 metrics of two releases, each with a noise of its own.

    It is 5 to 50 %, with outliers, and each sample resembles the one before by up to 0.8. There are 3 to 3,000 requests
    a sample, of which 0.01 to 3 % fail, and queues of 0 to 100. The harmed metric is like those of the other cases.
    """
    import numpy as np

    random = np.random.default_rng(seed)
    harmed, factor = harm

    def noise(count: int, least: float, most: float) -> Any:
        """Return factors around 1; Student's t with 3 degrees of freedom has some that are far off."""
        alike = random.uniform(0, 0.8, count)
        found = random.standard_t(3, (SAMPLES, count)) / math.sqrt(3)
        for i in range(1, SAMPLES):
            found[i] = alike * found[i - 1] + np.sqrt(1 - alike**2) * found[i]
        return np.exp(random.uniform(least, most, count) * found)

    load = noise(LATENCIES, 0.2, 0.4)
    usual = 10 ** random.uniform(-4, -1.5, RATES)
    requests = 10 ** random.uniform(0.5, 3.5, RATES)
    waiting = 10 ** random.uniform(-2, 2, QUEUES)
    groups = []
    for worse in (factor, 1):
        seen = np.maximum(1, random.poisson(requests, (SAMPLES, RATES)))
        failed = random.binomial(seen, np.minimum(1, usual * noise(RATES, 0.5, 1))) / seen
        queues = random.poisson(waiting * np.minimum(1000, noise(QUEUES, 0.3, 0.7)))
        group = np.hstack([load * noise(LATENCIES, 0.05, 0.5), failed, queues]).T
        if harmed == 0:
            group[harmed] = worse * np.exp(random.normal(0, NOISE, SAMPLES))
        elif harmed > 0:
            group[harmed] = random.binomial(200, 0.0005 * worse, SAMPLES) / 200
        groups.append(group)
    return groups[0], groups[1]


def judge_many(harm: tuple[int, float], seed: int) -> Judgement:
    """Judge two releases as ``judge_series`` does, but look closer only at metrics that could turn out to be worse.

    Of the others, more than half of the samples are within what is allowed. That takes a tenth of the time.
    """
    affected, unaffected = two_releases(harm, seed)
    conclusions = []
    for metric, a, u in zip(MANY, affected, unaffected, strict=True):
        is_worse = a > u * metric.ratio if metric.absolute is None else a > u + metric.absolute
        if is_worse.sum() * 2 >= ((a > 0) | (u > 0)).sum():
            conclusions.append(conclude_metric(metric, a.tolist(), u.tolist(), RULES, None))
        else:
            conclusions.append(MetricConclusion(MetricResult(metric.name, metric.role, "ok", "not judged")))
    return judgement(MANY, correct_for_chance(MANY, conclusions), RULES, SAMPLES, stop=None)


CHAINS = (
    (20, Case("no harm")),
    (20, Case("no harm, noise of 5 %", noise=0.05)),
    (20, Case("no harm, 4 metrics", deciding=4)),
    (20, Case("no harm, samples resemble each other (0.5)", alike=0.5)),
    (20, Case("no harm, samples resemble each other (0.8)", alike=0.8)),
    (20, Case("no harm, but the new release always seems 1 % slower; noise of 5 %", anyway=1.01, noise=0.05)),
    (6, Case("each 5 % slower, noise of 5 %", harm=1.05, noise=0.05)),
    (6, Case("each 5 % slower, noise of 10 %", harm=1.05, noise=0.1)),
    (6, Case("each 5 % slower", harm=1.05)),
)
"""How many releases follow each other, and how each differs from the one before."""


def first_failure(releases: int, case: Case, random: Random) -> tuple[int | None, bool]:
    """Return the number of the first release that fails with a history, and whether one fails without."""
    metrics = [Metric(f"latency {number}", role="guard") for number in range(case.deciding)]
    history = History()
    first = None
    fails_alone = False
    for number in range(1, releases + 1):
        samples = _samples(case, random, harmed=True)
        new, old = zip(*(next(samples) for _ in range(SAMPLES)), strict=True)
        alone = judge_series(metrics, list(zip(*new, strict=True)), list(zip(*old, strict=True)))
        totals = add_up(alone, metrics, (f"v{number}", f"v{number - 1}"), history)
        history = history.with_entry(totals.entry)
        fails_alone = fails_alone or alone.verdict == "fail"
        first = first or (number if totals.judgement.verdict == "fail" else None)
    return first, fails_alone
