"""Estimate how long resilience tests take. Their time limit allows for the worst case, so it is far too long."""

from collections import defaultdict
from collections.abc import Iterable
from datetime import timedelta

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import ResilienceData

SAMPLES = 5
"""The number of recent tests to take the median of, so that one or two interrupted tests do not skew the estimate."""


def usual_durations(ledger: Ledger, attempts: Iterable[Attempt]) -> dict[str, timedelta]:
    """Return the median duration of each workload's latest tests among ``attempts``, by target ID."""
    finished = (attempt for attempt in attempts if attempt.is_test and not attempt.open)
    began = {(test.run, test.target): test.at for test in finished}
    if not began:
        return {}
    durations = defaultdict[str, list[timedelta]](list)
    for event in ledger.query(phase=Phase.REVERTED, since=min(began.values())):
        if start := began.get((event.run, event.target)):
            durations[event.target].append(event.at - start)
    return {target: _median(samples[-SAMPLES:]) for target, samples in durations.items()}


def announced_duration(ledger: Ledger, test: Attempt) -> timedelta:
    """Return a running test's own estimate of its duration; zero if it has not reported yet."""
    events = [event for event in ledger.query(run=test.run, phase=Phase.OBSERVED) if event.target == test.target]
    report = ResilienceData.of(events[-1]).report if events else None
    return timedelta(seconds=report.expected if report else 0)


def _median(durations: list[timedelta]) -> timedelta:
    return sorted(durations)[len(durations) // 2]
