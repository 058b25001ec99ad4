"""How long the readers wait for scrapes. All times are Unix times."""

from __future__ import annotations

from simian_army.core.real_work import UserRequests, WorkerProgress
from simian_army.core.values import Value

SAMPLE_DELAY = 4.0
"""The seconds that a local Prometheus may take to store a scrape."""

AFTER_FAILURE = 30.0
"""The seconds for which a run that has already failed still measures, to learn whether the outage continues."""


class WaitLimits(Value):
    """The seconds in which a workload must recover, and those for which a scrape may be late."""

    recovery_limit: float = 300.0
    sample_delay: float = SAMPLE_DELAY


DEFAULT_LIMITS = WaitLimits()


class ScrapePending(Value):
    """A scrape has not arrived. It is due at ``expected``, and worth waiting for ``until``.

    ``interim`` is the evidence to report if the wait ends before then.
    """

    expected: float
    until: float
    interim: UserRequests | WorkerProgress | None = None
