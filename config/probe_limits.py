"""Convert between a steady-state probe's settings and its limits, which a failure stores for its retest."""

import hashlib
from datetime import timedelta
from urllib.parse import urlsplit

from simian_army.config.steady_state import SteadyStateSection
from simian_army.core.evidence.probe_limits import ProbeLimits
from simian_army.core.util.amounts import Amount

CHECKSUM_DIGITS = 4
"""The length of a checksum. It reveals a change, but too many texts share it for any to be recovered."""


def limits_of(section: SteadyStateSection) -> ProbeLimits:
    """Return a probe's limits."""
    grace = section.recovers_within or (section.within if section.workload else None)
    is_http = bool(section.http)
    return ProbeLimits(
        low=section.min,
        high=section.max,
        ready=str(section.ready) if section.workload else "",
        response_time=section.within.total_seconds() if section.within and is_http else None,
        statuses=section.status if is_http else (),
        timeout=section.seconds if is_http else None,  # other probes are inconclusive at their timeout
        grace=grace.total_seconds() if grace else None,
        lag=section.lag_seconds,
        rate=section.rate if is_http else 0,
        checksum=_checksum(section),
    )


def with_limits(section: SteadyStateSection, limits: ProbeLimits) -> SteadyStateSection:
    """Return the settings of a probe that has these limits, and whose failure counts."""
    changes: dict[str, object] = {
        "min": limits.low,
        "max": limits.high,
        "within": _duration(limits.response_time),
        "recovers_within": _duration(limits.grace),
        "lag": timedelta(seconds=limits.lag),
        "tolerated": False,
    }
    if section.http:
        changes |= {"status": limits.statuses, "timeout": _duration(limits.timeout), "rate": limits.rate}
    if section.workload:
        changes["ready"] = Amount.parse(limits.ready)
    return section.model_copy(changes)


def _checksum(section: SteadyStateSection) -> str:
    """Summarise the settings that choose what is checked, and that the probe's name omits."""
    page = urlsplit(section.http or "").path or "/", section.contains
    alerts = section.silenced, section.inhibited, section.insufficient_data
    metric = sorted(section.dimensions.items()), section.statistic, section.missing
    return hashlib.sha256(repr((page, alerts, metric)).encode()).hexdigest()[:CHECKSUM_DIGITS]


def _duration(seconds: float | None) -> timedelta | None:
    return None if seconds is None else timedelta(seconds=seconds)
