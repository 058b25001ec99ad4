"""Reject counter metrics that are used without ``rate()``.

A counter grows with uptime and resets to 0 on a restart, so a pod or instance that restarted would look healthier than
the rest.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise

from simian_army.core.util.errors import UsageError

_TOTAL = r"(?<![\w:])[a-zA-Z_:][\w:]*_total\b"
"""Matches a counter's name, which ends in ``_total`` by Prometheus convention."""

_SELECTED = r"(?<![\w:])([a-zA-Z_:][\w:]*)\s*\{"
"""Matches the name of a metric that is followed by a label selector in a PromQL query."""

_RATE = r"\b(rate|irate|increase|delta|idelta|deriv|changes|resets)\s*\("

ENOUGH = 10
"""A steadily rising series of integers is treated as a counter once it has increased this many times."""

FEWEST = 3
"""How many times a metric must change in both the affected and control groups before we suspect it is a counter."""


def raw_counter(query: str) -> str:
    """Return the name of a counter that a PromQL query uses without ``rate()``, or an empty string."""
    counter = re.search(_TOTAL, query)
    return counter[0] if counter and not re.search(_RATE, query) else ""


def raw_metrics(query: str) -> list[str]:
    """Return the metrics that a PromQL query uses without ``rate()`` or a similar function."""
    return [] if re.search(_RATE, query) else list(dict.fromkeys(re.findall(_SELECTED, query)))


def refuse_counter(
    name: str,
    affected: Sequence[float | None],
    unaffected: Sequence[float | None],
    find_counter: Callable[[], str] = lambda: "",
) -> None:
    """Raise an error if a metric is a counter that is used without ``rate()``.

    Counters are recognised by their steadily rising values, so a gauge such as memory use may be mistaken for one. If
    the values are ambiguous, ``find_counter`` is called to look up the metric's type on the server.

    Raises:
        UsageError: the metric looks like a counter in both the ``affected`` and ``unaffected`` series.
    """
    groups = (affected, unaffected)
    if not all(_rises(values) >= FEWEST for values in groups):
        return
    if all(_rises(values) >= ENOUGH and _is_whole(values) for values in groups):
        fix = (
            "compare its rate() instead. If the metric is actually a gauge, divide it by 1e6 so that its values are "
            "no longer whole numbers and it is not mistaken for a counter"
        )
        raise UsageError(f"{name} looks like a cumulative counter, so its raw values cannot be compared: {fix}")
    if counter := find_counter():
        fix = f"compare rate({counter}{{...}}[1m]) instead"
        raise UsageError(f"{name} reads the counter {counter}, which resets to 0 when a process restarts: {fix}")


def _rises(series: Iterable[float | None]) -> int:
    """Count how often a series changes value, or return 0 if the series does not look like a counter.

    A counter only rises, apart from an occasional reset.
    """
    values = [value for value in series if value is not None]
    steps = [(before, after) for before, after in pairwise(values) if before != after]
    rising = sum(after > before for before, after in steps)
    restarts = sum(after < before / 2 for before, after in steps)
    return len(steps) if rising + restarts == len(steps) and restarts <= len(steps) / 5 else 0


def _is_whole(series: Iterable[float | None]) -> bool:
    return all(value is None or (value >= 0 and value == int(value)) for value in series)
