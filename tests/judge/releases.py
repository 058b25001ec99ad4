"""Sample metrics for two releases, and a pipeline that judges a series of releases."""

from collections.abc import Mapping
from datetime import UTC, datetime
from random import Random

from simian_army.judge.losses.history import Entry, History
from simian_army.judge.losses.names import Naming
from simian_army.judge.metrics.allowance import Allowance
from simian_army.judge.metrics.releases import Measured
from simian_army.judge.metrics.series import Buckets
from simian_army.judge.two_releases import Compared, add_to_history, compare

TEN = datetime(2026, 5, 4, 10, tzinfo=UTC)


def measured(new: str, old: str, factors: Mapping[str, float | None], samples: int = 60, seed: int = 0) -> Measured:
    """Return metrics around 1 with 3 % of noise, of which the new release has so many times as much; None: no data."""
    chance = Random(f"{new!a} {old!a} {seed}")

    def series(factor: float | None) -> list[float | None]:
        return [factor and factor * chance.lognormvariate(0, 0.03) for _ in range(samples)]

    groups = {name: series(factor) for name, factor in factors.items()}, {name: series(1) for name in factors}
    return Measured(*groups, (new, old), buckets=Buckets(TEN.timestamp(), 60, samples))


class Pipeline:
    """Judges releases, with a history in memory."""

    def __init__(self, **allowed: str) -> None:
        self.history = History()
        self.runs = 0
        self.allowed = {name: Allowance.parse(text) for name, text in allowed.items()}

    def judge(self, new: str, old: str, naming: Naming | None = None, **factors: float | None) -> Compared:
        self.runs += 1
        compared = compare(measured(new, old, factors, seed=self.runs), self.allowed)
        return add_to_history(compared, self, naming or Naming(), TEN)

    def release(self, count: int, first: int = 1, **factors: float | None) -> list[Compared]:
        """Judge v1 against v0, v2 against v1, and so on."""
        return [self.judge(f"v{number}", f"v{number - 1}", None, **factors) for number in range(first, first + count)]

    def read(self) -> History:
        return self.history

    def add(self, entry: Entry) -> None:
        self.history = self.history.with_entry(entry)

    def name_good(self, release: str) -> None:
        self.history = self.history.with_good(release)
