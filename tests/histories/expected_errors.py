"""The driver for test requests during faults in which even a sound service loses some.

It turns each history's fault into such a fault, and its harm into errors beyond the expected ones.
"""

import random
from dataclasses import replace

from tests.histories import requests
from tests.histories.truth import HANG, History, Outage

DEFAULT_BLACKHOLE_HOLD = 45.0


def run(history, retested):
    """Measure a history with its expected errors, and return the verdict."""
    return requests.run(with_expected_errors(history), retested)


def with_expected_errors(history: History) -> History:
    """Return a history with the same disturbance. A retest gets the same fault as the run that failed."""
    draw = random.Random(f"{history.seed} expected errors")
    changes = (_blackhole, _blackhole, _cut_off, _restarts) if history.fault == "delay" else (_failover, _slow_probe)
    changed = draw.choice(changes)(draw, history)
    return replace(changed, tolerance=None, harm=changed.harm if history.harm else None)


def _blackhole(draw: random.Random, history: History) -> History:
    """A sound caller quickly fails the dead pod's share of its requests, until TCP's next retransmission."""
    seconds = max(history.seconds, DEFAULT_BLACKHOLE_HOLD)
    share = 1 / draw.randint(2, 5)
    backoff = draw.choice((0, round(draw.uniform(0, seconds), 1)))
    expected = Outage(0, seconds + backoff, share, hang=draw.choice((0, 1, 5)))
    has_no_timeout = Outage(0, seconds, share, hang=HANG)
    stays_on_dead_pod = Outage(0, seconds)
    never_recovers = Outage(seconds, share=share)
    harm = draw.choice((has_no_timeout, stays_on_dead_pod, never_recovers))
    return replace(history, fault="blackhole", seconds=seconds, expected=expected, harm=harm)


def _cut_off(draw: random.Random, history: History) -> History:
    """A sound pod fails quickly without its dependency, and reconnects within a minute."""
    expected = Outage(0, history.seconds + draw.randint(0, 60))
    has_no_timeout = Outage(0, history.seconds, hang=HANG)
    never_reconnects = Outage(history.seconds, share=draw.choice((0.25, 0.5, 1.0)))
    harm = draw.choice((has_no_timeout, never_reconnects))
    return replace(history, fault="cut-off", expected=expected, harm=harm)


def _restarts(draw: random.Random, history: History) -> History:
    """A sound caller may lose requests while it is restarted after the delay."""
    restart = history.seconds + draw.randint(1, 10)
    expected = Outage(restart, restart + draw.randint(1, 10), share=0.5)
    share = draw.choice((0.25, 0.5, 1.0))
    harm = draw.choice((Outage(0, history.seconds, share), Outage(history.seconds, share=share)))
    return replace(history, fault="delay with restarts", expected=expected, harm=harm)


def _failover(draw: random.Random, history: History) -> History:
    """A database's caller has no writer until the failover is complete."""
    expected = Outage(0, round(draw.uniform(0, history.seconds), 1))
    return replace(history, fault="failover", expected=expected, harm=_moved(history.harm, history.seconds))


def _slow_probe(draw: random.Random, history: History) -> History:
    """A configured probe may fail for ``recovers_within`` seconds after an eviction."""
    allowed = draw.choice((10.0, 60.0, 400.0))
    expected = Outage(0, round(draw.uniform(0, allowed - 1), 1))
    harm = _moved(history.harm, allowed)
    if harm:  # the probe does not recover in between
        expected = Outage(0, allowed)
    return replace(history, fault="eviction", recovers_within=allowed, expected=expected, harm=harm)


def _moved(harm: Outage | None, start: float) -> Outage | None:
    return harm and replace(harm, start=start, end=round(start + harm.end - harm.start, 1))
