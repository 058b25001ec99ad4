"""The limits of a configured probe. The ledger stores this with the probe's result, so rename nothing."""

from collections.abc import Callable, Iterable

from simian_army.core.util.values import Value, replace


class ProbeLimits(Value, omit_defaults=True):
    """A probe's settings that decide whether it passes. Durations are in seconds.

    - ``low``, ``high``: the bounds of a metric. ``ready``: how many of a workload's pods must be ready.
    - ``response_time``, ``statuses``: what an HTTP probe accepts.
    - ``grace``: how long after the fault it may still fail; None if it must never fail.
    - ``lag``, ``rate``: how long and how often it looks, which decides what it can notice.
    - ``checksum``: identifies what its name omits, such as a URL's path. It is too short to reveal a secret.
    """

    low: float | None = None
    high: float | None = None
    ready: str = ""
    response_time: float | None = None
    statuses: tuple[int, ...] = ()
    timeout: float | None = None
    grace: float | None = None
    lag: float = 0.0
    rate: int = 0
    checksum: str = ""

    def tightened(self, other: ProbeLimits) -> ProbeLimits:
        """Return these limits, made at least as strict as the ``other`` ones."""
        must_never_fail = self.grace is None or other.grace is None
        return replace(
            self,
            low=_strictest(max, self.low, other.low),
            high=_strictest(min, self.high, other.high),
            ready=self.ready if _needs_as_many(self.ready, other.ready) else other.ready,
            response_time=_strictest(min, self.response_time, other.response_time),
            statuses=tuple(status for status in self.statuses if status in other.statuses) or other.statuses,
            timeout=_strictest(min, self.timeout, other.timeout),
            grace=None if must_never_fail else _strictest(min, self.grace, other.grace),
            lag=max(self.lag, other.lag),
            rate=max(self.rate, other.rate),
        )

    def is_as_strict(self, other: ProbeLimits) -> bool:
        """Return True if a probe with these limits checks the same thing, and accepts nothing more."""
        return self.checksum == other.checksum and self.tightened(other) == self


class RequiredLimits(Value):
    """The ``limits`` that the ``probe`` of this name had when it failed."""

    probe: str
    limits: ProbeLimits


def _strictest(choose: Callable[[Iterable[float]], float], *limits: float | None) -> float | None:
    present = [limit for limit in limits if limit is not None]
    return choose(present) if present else None


def _needs_as_many(ready: str, other: str) -> bool:
    """Compare two amounts of pods. Without the workload's size, a count and a percentage cannot be compared."""
    if ready in (other, "100%") or not other:
        return True
    is_comparable = bool(ready) and ready.endswith("%") == other.endswith("%")
    return is_comparable and int(ready.rstrip("%")) >= int(other.rstrip("%"))
