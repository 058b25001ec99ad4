"""Simulate what Prometheus scrapes from a history's proxies, and work out what any judge could see in it."""

import math
import random
from dataclasses import dataclass
from itertools import accumulate
from statistics import fmean, pvariance

from scipy.special import pdtrc

from tests.histories.criteria import ABOUT_HARM, FALSE_FAILURE, SERIOUS_NOT_FAILED, SERIOUS_PASS, WEAK_PASS
from tests.histories.trials import LONGEST_RUN, Truth
from tests.histories.truth import PAST, RECOVERY_LIMIT, UNREADABLE, Burst, History, Outage, draw_poisson

MINUTE = 60
HOUR = 3600

SCATTERED = 10
"""This many errors in the last hour could be steady errors, whatever really caused them."""

ORDINARY = 0.0001
"""Healthy runs also show a count that is more likely than this, so waiting longer for it would break their limit."""

AMBIGUOUS = 0.2
"""This share of ambiguous statuses is clearly more than the tenth that rules out a plain pass."""

BURST_SECONDS = 10
"""Bursty traffic changes its rate this often. One period in ten is a burst, which has six times the usual rate."""

BURST_FACTORS = (2 / 3,) * 9 + (4,)


@dataclass(frozen=True)
class Scrape:
    """What one proxy counted from its previous scrape until ``at``.

    ``harm`` has the requests that the fault failed, each counted once, and ``uncounted`` those that the proxy missed.
    ``sent`` is the mean number of requests that users sent in that time. ``ambiguous`` requests have a status that
    shows neither a success nor an error.
    """

    at: float
    successes: int
    errors: int
    harm: int
    uncounted: float
    sent: float
    ambiguous: int = 0


class Traffic:
    """The mean number of requests that users send to one proxy."""

    def __init__(self, history: History, draw: random.Random) -> None:
        self.origin = -PAST - 2 * MINUTE - draw.uniform(0, MINUTE)
        minutes = int(history.seconds + LONGEST_RUN - self.origin) // MINUTE + 3
        rate = history.rate / history.scrape_targets
        self.rates = [rate * draw.gauss(1, history.variation) for _ in range(minutes)]
        self.step = BURST_SECONDS if history.is_bursty else MINUTE
        if history.is_bursty:
            parts = MINUTE // BURST_SECONDS
            self.rates = [each * factor for each in self.rates for factor in draw.choices(BURST_FACTORS, k=parts)]
        self.totals = [0.0, *accumulate(self.step * each for each in self.rates)]

    def sent(self, start: float, end: float) -> float:
        if end <= start:
            return 0.0
        first, into_first = divmod(start - self.origin, self.step)
        final, into_final = divmod(end - self.origin, self.step)
        until_end = self.totals[int(final)] + into_final * self.rates[int(final)]
        return until_end - self.totals[int(first)] - into_first * self.rates[int(first)]


def draw_scrapes(history: History, purpose: str = "counters") -> list[list[Scrape]]:
    """Return each proxy's scrapes."""
    draw = history.random(purpose)
    traffic = Traffic(history, draw)
    outages = history.all_outages
    error_share = history.error_share

    def scrape(start: float, end: float, bursts: tuple[Burst, ...]) -> Scrape:
        sent = served = traffic.sent(start, end)
        errors = harm = uncounted = ambiguous = 0
        for outage in outages:
            if end < outage.start or start > outage.end + outage.hang:
                continue
            lost = outage.share * traffic.sent(max(start, outage.start), min(end, outage.end))
            served -= lost
            if not outage.is_counted:
                uncounted += lost if outage is history.harm else 0
                continue
            counted = traffic.sent(max(start - outage.hang, outage.start), min(end - outage.hang, outage.end))
            failed = draw_poisson(draw, outage.share * counted)
            ambiguous += failed * history.attempts if outage.is_ambiguous else 0
            errors += 0 if outage.is_ambiguous else failed * history.attempts
            harm += failed if outage is history.harm else 0
        errors += draw_poisson(draw, served * error_share)
        if bursts:
            errors += sum(burst.errors for burst in bursts if start < burst.at <= end)
        succeeded = served * (1 - error_share)
        ambiguous += draw_poisson(draw, succeeded * history.ambiguous_share)
        successes = draw_poisson(draw, succeeded * (1 - history.ambiguous_share))
        return Scrape(end, successes, errors, harm, uncounted, sent, ambiguous)

    created = history.disturbed_at if history.disturbance == "young Service" else -math.inf
    proxies = []
    for proxy in range(history.scrape_targets):
        scrapes = []
        start = -PAST + draw.uniform(0, history.scrape_interval)
        while start < history.seconds + LONGEST_RUN:
            end = start + history.scrape_interval
            is_restarted = history.disturbance == "proxy restart" and not proxy and start < history.disturbed_at <= end
            scrapes.append(
                scrape(history.disturbed_at if is_restarted else start, end, () if proxy else history.bursts)
            )
            start = end
        proxies.append([each for each in scrapes if each.at > created])
    return proxies


def is_cluster_named(history: History) -> bool:
    """Return True if the configuration selects our cluster's series, which it does for every other seed."""
    return history.seed % 2 == 0


def find_truth(history: History, proxies: list[list[Scrape]], lag: float = 0.0) -> Truth:
    """Return whether the harm that was really counted is visible and serious, and which criteria nobody could meet.

    ``lag`` is the seconds from a scrape until it can be read.
    """
    interval = history.scrape_interval
    exemptions = _exempt_harmless(history)

    is_visible = is_serious = is_permitted = is_unfixed = False
    if harm := history.harm:
        end = max(history.seconds, min(harm.end + harm.hang, history.seconds + RECOVERY_LIMIT)) + interval
        end = min(end, _readable_until(history) - lag)
        seen = [scrape for scrapes in proxies for scrape in scrapes if 0 < scrape.at <= end]
        errors = sum(scrape.harm for scrape in seen)
        steady_errors = history.rate * history.error_share * max(0, end + 2 * interval)
        is_visible = errors >= 20 + 6 * math.sqrt(steady_errors)
        is_serious = is_visible and errors >= max(50, _busiest_rate(history, proxies) * history.serious_seconds)
        permitted = history.tolerance or history.allowance or 0.0
        is_permitted = (harm.end - harm.start) * harm.share <= permitted / 2
        is_unfixed = not permitted and errors >= 10 + 6 * math.sqrt(steady_errors)
        if not harm.is_counted:
            is_visible = _has_clearly_vanished(history, seen)
        if harm.is_ambiguous:
            is_visible = is_visible and _is_often_ambiguous(history, seen)
            is_serious = is_unfixed = False

        if history.disturbance == "dropped sum":
            exemptions |= dict.fromkeys((SERIOUS_PASS, SERIOUS_NOT_FAILED), "dropped sum")
        if history.disturbance == "other cluster" and not is_cluster_named(history):
            exemptions |= dict.fromkeys((SERIOUS_PASS, SERIOUS_NOT_FAILED), "unnamed cluster")
        if harm.is_counted and _starts_slowly(history, proxies):
            exemptions |= dict.fromkeys(ABOUT_HARM, "slow start")
    return Truth(is_visible, is_serious, history.rate >= 2, exemptions, was_down(history), is_permitted, is_unfixed)


def has_gap(history: History) -> bool:
    """Return True if a proxy lost its counts while the harm could be counted, or Prometheus never returned them."""
    end = history.seconds + history.longest_hang
    has_restarted = history.disturbance == "proxy restart" and 0 < history.disturbed_at <= end
    is_away = history.is_unreadable(history.seconds) and history.is_unreadable(history.seconds + healthy_wait(history))
    return has_restarted or is_away


def healthy_wait(history: History) -> float:
    """Return the seconds after the recovery in which a healthy run gets all of its scrapes."""
    return history.longest_hang + 2 * history.scrape_interval


def _exempt_harmless(history: History) -> dict[str, str]:
    """Return the criteria that nobody could meet if this history's fault is harmless, each with the reason."""
    exemptions = dict[str, str]()
    if any(_is_young(outage, history.scrape_interval) for outage in history.outages):
        exemptions[FALSE_FAILURE] = "young outage"
    if history.disturbance == "clumps" and not _have_clumps_recurred(history):
        exemptions[FALSE_FAILURE] = "new clump"
    if history.ambiguous_share >= AMBIGUOUS:
        exemptions[WEAK_PASS] = "ambiguous statuses"
    return exemptions


def _readable_until(history: History) -> float:
    """Return the time of the last scrape that a run can be expected to read, although its evidence ends early."""
    if history.disturbance == "halt":
        return max(history.disturbed_at, history.seconds)
    if history.disturbance not in UNREADABLE:
        return math.inf
    is_back_in_time = history.disturbed_at + history.disturbed_for <= history.seconds + history.longest_hang
    if is_back_in_time:
        return math.inf
    last_read = history.disturbed_at - history.scrape_interval
    return last_read if history.disturbed_at > history.seconds else -math.inf


def _busiest_rate(history: History, proxies: list[list[Scrape]]) -> float:
    """Return the rate that turns errors into seconds. During bursts, a brief outage has the errors of a longer one."""
    if not history.is_bursty:
        return history.rate
    end = history.seconds + healthy_wait(history)
    rates = [scrape.sent for scrapes in proxies for scrape in scrapes if 0 < scrape.at <= end]
    return max(history.rate, fmean(rates) * history.scrape_targets / history.scrape_interval)


def _is_often_ambiguous(history: History, seen: list[Scrape]) -> bool:
    """Return True if many statuses are always ambiguous, or if most were in a scrape that a healthy run reads."""
    read = [scrape for scrape in seen if scrape.at <= history.seconds + history.longest_hang]
    has_spike = any(scrape.ambiguous >= max(20, 2 * (scrape.successes + scrape.errors)) for scrape in read)
    return history.ambiguous_share >= AMBIGUOUS or has_spike


def _has_clearly_vanished(history: History, seen: list[Scrape]) -> bool:
    """Return True if the uncounted requests add up to 10 s, and to seven standard deviations of their scrapes."""
    lacking = [scrape for scrape in seen if scrape.uncounted and scrape.at <= history.seconds + history.longest_hang]
    seconds = len(lacking) * history.scrape_interval / history.scrape_targets
    variance = history.rate * seconds + (history.variation * history.rate) ** 2 * seconds * min(seconds, MINUTE)
    if history.is_bursty:
        variance += pvariance(BURST_FACTORS) * history.rate**2 * seconds * BURST_SECONDS
    return sum(scrape.uncounted for scrape in lacking) >= max(20, 10 * history.rate, 7 * math.sqrt(variance))


def _have_clumps_recurred(history: History) -> bool:
    """Return True if no clump during the run is larger than three in the hour before. Close ones count as one."""
    reach = 2 * history.scrape_interval
    clumps = list[tuple[float, float, int]]()
    for burst in history.bursts:
        first = burst.at
        errors = burst.errors
        if clumps and burst.at - clumps[-1][1] <= reach:
            first, _, earlier_errors = clumps.pop()
            errors += earlier_errors
        clumps.append((first, burst.at, errors))

    earlier = [errors for first, last, errors in clumps if first > -HOUR + reach and last < -history.scrape_interval]
    end = history.seconds + healthy_wait(history) + reach
    during = [errors for first, last, errors in clumps if last >= -history.scrape_interval and first <= end]
    return all(sum(size >= errors for size in earlier) >= 3 for errors in during)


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


def _starts_slowly(history: History, proxies: list[list[Scrape]]) -> bool:
    """Return True if an outage that outlasts a healthy run had caused no unusual errors when that run must end."""
    harm = history.harm
    deadline = history.seconds + healthy_wait(history)
    if harm.end + harm.hang + history.scrape_interval <= deadline:
        return False
    seen = [scrape for scrapes in proxies for scrape in scrapes if harm.start + harm.hang < scrape.at <= deadline]
    seconds = len(seen) * history.scrape_interval / history.scrape_targets

    earlier_errors = sum(scrape.errors for scrapes in proxies for scrape in scrapes if -HOUR < scrape.at <= 0)
    requests = sum(scrape.successes + scrape.errors + scrape.ambiguous for scrape in seen)
    steady_errors = max(requests * history.error_share, min(earlier_errors, SCATTERED) * seconds / HOUR)
    errors = sum(scrape.errors for scrape in seen)
    return not any(scrape.harm for scrape in seen) or pdtrc(errors - 1, steady_errors) >= ORDINARY
