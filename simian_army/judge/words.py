"""Format metric results, so that they read the same in terminal tables and in reports."""

import math
import re
from collections.abc import Mapping, Sequence

from simian_army.core.util.text import decimal_text, signed_text
from simian_army.judge.differences import in_units, margin
from simian_army.judge.model import Metric, MetricStatus

RESULTS: Mapping[MetricStatus, str] = {
    "ok": "passed",
    "harmed": "failed",
    "inconclusive": "inconclusive",
    "missing": "no data",
}
"""The display text for each metric result."""

WORST_FIRST: Sequence[MetricStatus] = ("harmed", "missing", "inconclusive", "ok")

_COMMIT = re.compile(r"\b([0-9a-f]{8})[0-9a-f]{32}\b")


def release_text(name: str) -> str:
    """Return a release's name, with any commit hash shortened to 8 characters."""
    return _COMMIT.sub(r"\1", name)


def difference_text(metric: Metric, difference: float | None) -> str:
    """Format a difference: as ``+53.7 %`` for a ratio, ``+0.00101`` for an absolute amount, or ``-`` for None."""
    if difference is None:
        return "-"
    return f"{(difference - 1) * 100:+.1f} %" if metric.absolute is None else signed_text(difference, 3)


def allowed_text(metric: Metric) -> str:
    """Format a metric's threshold as users write it: ``+10 %``, ``-10 %`` or ``+0.005``."""
    allowed = in_units(metric, margin(metric))
    return f"{signed_text((allowed - 1) * 100)} %" if metric.absolute is None else signed_text(allowed)


def value_text(value: float | None) -> str:
    """Format a measured value with 4 significant digits, or as ``-`` if it is None."""
    return "-" if value is None else decimal_text(value, 4)


def rounded(value: float, digits: int) -> float:
    """Round a number to this many significant digits."""
    short = float(f"{value:.{digits}g}")
    return short if math.isfinite(short) else value


def times_allowed(metric: Metric, difference: float | None) -> float:
    """Return a difference as a multiple of the threshold: negative for an improvement, and 0 if it is unknown."""
    if difference is None or (metric.absolute is None and difference <= 0):
        return 0.0
    worse = math.log(difference) if metric.absolute is None else difference
    return (worse if metric.worse == "higher" else -worse) / margin(metric)
