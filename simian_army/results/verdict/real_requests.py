"""Judge the real requests to one Service during a fault, compared with earlier windows."""

import math
from typing import Literal

from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.util.values import replace

type RequestJudgement = Literal["failed", "inconclusive", "lost requests", "unchanged", "unproven"]
"""The judgement of a Service's counters.

- ``failed``: clearly more errors than usual, and more than an allowance or a tolerance could cover.
- ``inconclusive``: unusually many errors, which had begun before the fault, or were not seen to end. Also an
  outage that has no baseline, resembles earlier clumps of errors, or may belong to a later fault.
- ``lost requests``: unusually many errors, which do not fail the run.
- ``unchanged``: no unusual errors, in counters that can earn a plain pass.
- ``unproven``: no unusual errors, but the counters could have missed an outage.
"""

CHANCE = 0.001
"""A count is not put down to chance if it is less likely than this. One fault is judged at several Services."""

UNUSUAL = 0.01
"""The probability below which errors weaken a pass, if they also exceed those of every earlier window."""

FEWEST_ERRORS = 20
"""The extra errors that fail a run. At low traffic, a small unrelated burst looks exactly like a brief outage."""

NEVER_USUAL = 3.0
"""Clumps with this many seconds' worth of requests withhold a pass, even if the Service often has such errors."""

MOST_ATTEMPTS = 10
"""Clients and proxies send a failing request at most this often."""

TRAFFIC_DEVIATIONS = 4.0
"""The traffic in a window may differ from the usual by this many standard deviations, which hides missing successes."""

LONGEST_OVERRUN = 1.75
"""Retries excuse an outage only if the traffic's variation cannot hide one of this multiple of the permitted time."""

RARE_ERRORS = 0.2
"""The errors to expect even after a baseline without any, which may have been too short."""


def judge_requests(counted: UserRequests, allowance: float = 0.0) -> RequestJudgement:
    """Judge a Service's requests. ``allowance`` is the seconds for which the fault lets a sound service fail.

    A gap only withholds a pass: errors that were counted and compared with a baseline can still fail the run.
    """
    if not counted.seconds or not _is_unusual(counted):
        return "unchanged" if counted.is_conclusive else "unproven"
    if counted.was_failing:
        return "inconclusive"
    if _is_harm(counted, allowance):
        may_be_usual = counted.gap == "no baseline" or counted.is_recurring
        is_own = _is_harm(_before_later_fault(counted), allowance)
        return "failed" if is_own and not may_be_usual else "inconclusive"
    is_outage = counted.clumped_errors >= max(FEWEST_ERRORS, NEVER_USUAL * _rate(counted))
    is_unsettled = counted.outage in ("not seen to end", "continuing")
    # A proxy's restart can hide most of an outage's errors, so incomplete counts never show that it was brief enough.
    is_incomplete = counted.gap == "missing scrape" and not counted.can_only_fail
    is_permitted = not is_incomplete and is_covered(counted, allowance)
    return "inconclusive" if is_unsettled or (is_outage and not is_permitted) else "lost requests"


def is_covered(counted: UserRequests, allowance: float) -> bool:
    """Return True if all extra errors fit into the permitted seconds. Counters do not show when they happened."""
    seconds = max(allowance, counted.allowance)
    if counted.tolerance is not None:
        seconds = min(allowance, counted.tolerance) if counted.keeps_allowance else counted.tolerance
    if seconds <= 0:
        return False
    fits = not _is_unlikely(counted.errors, counted.expected_errors + _rate(counted) * seconds)
    return fits or _fits_without_retries(counted, seconds)


def chance_of_at_least(count: int, mean: float) -> float:
    """Return the probability that a Poisson variable with this mean reaches ``count``."""
    if mean <= 0:
        return float(count <= 0)
    reach = 10 * math.sqrt(mean) + 10  # values further from the mean add nothing, and counts can be in the millions
    if count >= mean + reach:
        return 0.0
    log_mean = math.log(mean)
    values = range(max(0, int(mean - reach)), count)
    return 1 - sum(math.exp(value * log_mean - mean - math.lgamma(value + 1)) for value in values)


def _rate(counted: UserRequests) -> float:
    return max(counted.requests, counted.usual_requests) / counted.seconds


def _fits_without_retries(counted: UserRequests, seconds: float) -> bool:
    """Return True if the missing successes fit into these seconds. Each retry adds an error, but costs no success."""
    if counted.traffic_deviation is None:
        return False
    permitted = seconds * counted.usual_requests / counted.seconds
    extra_errors = counted.errors - counted.expected_errors
    missing = extra_errors - (counted.requests - counted.usual_requests)
    at_most = missing + TRAFFIC_DEVIATIONS * counted.traffic_deviation
    # If more requests succeeded than retries can explain, the traffic has grown, and only the errors show the loss.
    at_most = min(at_most, extra_errors) if at_most >= extra_errors / MOST_ATTEMPTS else extra_errors
    return missing <= permitted and at_most <= LONGEST_OVERRUN * permitted


def _is_harm(counted: UserRequests, allowance: float) -> bool:
    return _is_clear_excess(counted) and (counted.outage == "outlasted limit" or not is_covered(counted, allowance))


def _before_later_fault(counted: UserRequests) -> UserRequests:
    return (
        replace(counted, errors=counted.errors - counted.later_errors, outage="") if counted.later_errors else counted
    )


def _is_clear_excess(counted: UserRequests) -> bool:
    # Errors come in bursts, which a Poisson test mistakes for an effect. So they must also exceed the usual range by
    # more than its width.
    fewest, most = _usual_range(counted)
    is_enough = counted.errors - counted.expected_errors >= counted.fewest_to_fail
    is_beyond_range = counted.errors > most + (most - fewest)
    return is_enough and is_beyond_range and _is_unlikely(counted.errors, counted.expected_errors)


def _is_unusual(counted: UserRequests) -> bool:
    _, most = _usual_range(counted)
    is_burst = counted.errors > 2 * counted.expected_errors and _is_unlikely(counted.errors, counted.expected_errors)
    is_record = counted.errors > most and chance_of_at_least(counted.errors, counted.expected_errors) < UNUSUAL
    return is_record or is_burst or counted.clumped_errors >= FEWEST_ERRORS


def _usual_range(counted: UserRequests) -> tuple[float, float]:
    """Return the earlier windows' fewest and most errors, scaled up if this window had more requests."""
    growth = max(1.0, counted.requests / counted.usual_requests) if counted.usual_requests else 1.0
    fewest, most = counted.usual_errors
    return fewest * growth, most * growth


def _is_unlikely(errors: int, expected: float) -> bool:
    return chance_of_at_least(errors, max(expected, RARE_ERRORS)) < CHANCE
