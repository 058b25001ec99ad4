"""Simulate what Prometheus scrapes from a history's proxies, and work out what any judge could see in it."""

from __future__ import annotations

import math
from dataclasses import dataclass
from itertools import accumulate

from scipy.special import pdtrc

from tests.histories.criteria import ABOUT_HARM, FALSE_FAILURE, SERIOUS_NOT_FAILED, SERIOUS_PASS
from tests.histories.trials import LONGEST_RUN, Truth
from tests.histories.truth import PAST, RECOVERY_LIMIT, History, Outage, draw_poisson

MINUTE = 60
HOUR = 3600

SCATTERED = 10
"""This many errors in the last hour could be steady errors, whatever really caused them."""

ORDINARY = 0.0001
"""Healthy runs also show a count that is more likely than this, so waiting longer for it would break their limit."""


@dataclass(frozen=True)
class Scrape:
    """What one proxy counted from its previous scrape until ``at``. ``harm`` has the errors that the fault caused."""

    at: float
    successes: int
    errors: int
    harm: int


def draw_scrapes(history: History, purpose: str = "counters") -> list[list[Scrape]]:
    """Return each proxy's scrapes."""
    draw = history.random(purpose)
    last = history.seconds + LONGEST_RUN
    origin = -PAST - 2 * MINUTE - draw.uniform(0, MINUTE)
    rate = history.rate / history.scrape_targets
    rates = [rate * draw.gauss(1, history.variation) for _ in range(int(last - origin) // MINUTE + 3)]
    totals = [0.0, *accumulate(MINUTE * each for each in rates)]

    def sent(start: float, end: float) -> float:
        """Return the mean number of requests that one proxy gets in this period."""
        if end <= start:
            return 0.0
        first, into_first = divmod(start - origin, MINUTE)
        final, into_final = divmod(end - origin, MINUTE)
        until_end = totals[int(final)] + into_final * rates[int(final)]
        return until_end - totals[int(first)] - into_first * rates[int(first)]

    proxies = []
    outages = history.all_outages
    for proxy in range(history.scrape_targets):
        scrapes = []
        start = -PAST + draw.uniform(0, history.scrape_interval)
        while start < last:
            end = start + history.scrape_interval
            served = sent(start, end)
            errors = harm = 0
            for outage in outages:
                if end < outage.start or start > outage.end + outage.hang:
                    continue
                served -= outage.share * sent(max(start, outage.start), min(end, outage.end))
                counted = sent(max(start - outage.hang, outage.start), min(end - outage.hang, outage.end))
                failed = draw_poisson(draw, outage.share * counted)
                errors += failed
                harm += failed if outage is history.harm else 0
            errors += draw_poisson(draw, served * history.steady_errors)
            if proxy == 0 and history.bursts:
                errors += sum(burst.errors for burst in history.bursts if start < burst.at <= end)
            scrapes.append(Scrape(end, draw_poisson(draw, served * (1 - history.steady_errors)), errors, harm))
            start = end
        proxies.append(scrapes)
    return proxies


def is_cluster_named(history: History) -> bool:
    """Return True if the configuration selects our cluster's series, which it does for every other seed."""
    return history.seed % 2 == 0


def find_truth(history: History, proxies: list[list[Scrape]]) -> Truth:
    """Return whether the harm that was really counted is visible and serious, and which criteria nobody could meet."""
    interval = history.scrape_interval
    exemptions = dict[str, str]()
    if any(_is_young(outage, interval) for outage in history.outages):
        exemptions[FALSE_FAILURE] = "young outage"

    is_visible = is_serious = is_permitted = is_unfixed = False
    if harm := history.harm:
        end = max(history.seconds, min(harm.end + harm.hang, history.seconds + RECOVERY_LIMIT)) + interval
        errors = sum(scrape.harm for scrapes in proxies for scrape in scrapes if scrape.at <= end)
        steady_errors = history.rate * history.steady_errors * (end + 2 * interval)
        is_visible = errors >= 20 + 6 * math.sqrt(steady_errors)
        is_serious = is_visible and errors >= max(50, history.rate * history.serious_seconds)
        permitted = history.tolerance or history.allowance or 0.0
        is_permitted = (harm.end - harm.start) * harm.share <= permitted / 2
        is_unfixed = not permitted and errors >= 10 + 6 * math.sqrt(steady_errors)

        if history.disturbance == "dropped sum":
            exemptions |= dict.fromkeys((SERIOUS_PASS, SERIOUS_NOT_FAILED), "dropped sum")
        if history.disturbance == "other cluster" and not is_cluster_named(history):
            exemptions |= dict.fromkeys((SERIOUS_PASS, SERIOUS_NOT_FAILED), "unnamed cluster")
        if _looks_healthy(history, proxies):
            exemptions |= dict.fromkeys(ABOUT_HARM, "late errors" if harm.hang else "slow start")
    return Truth(is_visible, is_serious, history.rate >= 2, exemptions, was_down(history), is_permitted, is_unfixed)


def was_down(history: History, lag: float = 0.0) -> bool:
    """Return True if another outage had done serious harm in the last two minutes of scrapes, which ``lag`` delays."""
    if history.disturbance != "ongoing outage":
        return False
    outage = history.outages[-1]
    age = -outage.start - lag
    lost_seconds = outage.share * min(age - history.scrape_interval, 2 * MINUTE)
    is_old = age >= 2 * history.scrape_interval
    return is_old and lost_seconds >= max(history.serious_seconds, 50 / history.rate)


def _is_young(outage: Outage, interval: int) -> bool:
    """Return True if no scrape before the fault need have shown an earlier outage, or two an ongoing one."""
    scrapes = 2 if outage.end > 0 else 1
    return -scrapes * interval < outage.start < 0


def _looks_healthy(history: History, proxies: list[list[Scrape]]) -> bool:
    """Return True if the harm left no trace by the second scrape after the fault, at which a healthy run must end."""
    harm = history.harm
    deadline = history.seconds + 2 * history.scrape_interval
    seen = [scrape for scrapes in proxies for scrape in scrapes if harm.start < scrape.at <= deadline]
    seconds = len(seen) * history.scrape_interval / history.scrape_targets
    usual = history.rate * seconds

    earlier_errors = sum(scrape.errors for scrapes in proxies for scrape in scrapes if -HOUR < scrape.at <= 0)
    steady_errors = max(usual * history.steady_errors, min(earlier_errors, SCATTERED) * seconds / HOUR)
    errors = sum(scrape.errors for scrape in seen)
    if any(scrape.harm for scrape in seen) and pdtrc(errors - 1, steady_errors) < ORDINARY:
        return False
    missing = usual - sum(scrape.successes + scrape.errors for scrape in seen)
    variance = usual + (history.variation * history.rate) ** 2 * seconds * min(seconds, MINUTE)
    return not harm.hang or missing < 4 * math.sqrt(variance)
