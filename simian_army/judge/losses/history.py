"""Stored comparisons between releases, used to work out how much a metric has changed since the baseline release.

``Entry`` and ``Change`` are persisted in files and in the ledger, so their fields must stay compatible.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Literal, Protocol

from simian_army.core.util.values import Value, replace
from simian_army.judge.differences import FURTHEST
from simian_army.judge.model import Verdict

MOST_ENTRIES = 100
"""The maximum number of stored comparisons.

Each comparison adds uncertainty to the combined result, so a longer history would not be useful. With 100 comparisons,
the confidence interval is already 10 times as wide as with one.
"""

MOST_CHANGES = 100_000
"""The maximum number of per-metric results in a release history, across all its comparisons.

This is enough for 50 comparisons of 2,000 metrics each, which take about 10 MB.
"""

FEWEST_ENTRIES = 10
"""The minimum number of comparisons to keep, even if the history then exceeds its size limit, ``MOST_CHANGES``."""


class Change(Value, array_like=True):
    """A metric's change from the previous release, with its 98 % confidence interval.

    ``kind`` is either ``ratio`` (the new value divided by the old one) or ``amount`` (the new value minus the old one).
    """

    kind: Literal["ratio", "amount"]
    typical: float
    low: float
    high: float

    def __post_init__(self) -> None:
        is_ordered = -FURTHEST <= self.low <= self.typical <= self.high <= FURTHEST
        if not is_ordered or (self.kind == "ratio" and self.low <= 0):
            raise ValueError(
                f"invalid metric change ({self.kind}): estimate {self.typical}, confidence interval {self.low} to "
                f"{self.high}"
            )


class Entry(Value):
    """One stored comparison of two releases. ``changes`` holds the change in each metric that could be compared.

    ``at`` is the time of the comparison. ``digest`` is a hash of its samples, used to detect a repeated comparison.
    """

    new: str
    old: str
    verdict: Verdict
    changes: dict[str, Change]
    at: datetime | None = None
    digest: str = ""


class History(Value):
    """A release history: the stored comparisons and the releases marked as good, both oldest first."""

    entries: tuple[Entry, ...] = ()
    good: tuple[str, ...] = ()

    def with_entry(self, entry: Entry) -> History:
        """Return a copy with this comparison added, replacing any earlier comparison of the same two releases."""
        return replace(self, entries=kept_entries([entry, *reversed(self.entries)]))

    def with_good(self, release: str) -> History:
        """Return a copy in which this release is the latest one marked as good."""
        return replace(self, good=(*(name for name in self.good if name != release), release)[-MOST_ENTRIES:])

    def releases(self) -> list[str]:
        """Return the names of all known releases, oldest first."""
        return [*dict.fromkeys([*self.good, *(name for entry in self.entries for name in (entry.old, entry.new))])]


class HistoryStore(Protocol):
    """Stores the history of release comparisons for one service.

    Each method raises a ``SimianError`` if the store is unavailable.
    """

    def read(self) -> History:
        """Return the stored history, which is empty if nothing has been stored yet."""
        ...

    def add(self, entry: Entry) -> None:
        """Store a comparison, replacing any earlier comparison of the same two releases."""
        ...

    def name_good(self, release: str) -> None:
        """Mark a release as good, which makes it the baseline for later releases."""
        ...


class Chain(Value):
    """A series of comparisons between consecutive releases, starting from the ``baseline`` release.

    ``is_good`` is True if the baseline was marked as good. ``gap`` explains why the chain is incomplete, if it is.
    """

    baseline: str
    entries: Sequence[Entry]
    is_good: bool = False
    gap: str = ""


def kept_entries(newest_first: Iterable[Entry]) -> tuple[Entry, ...]:
    """Return the comparisons to keep in the history, oldest first.

    Only the newest comparison of each pair of releases is kept. If the history is too large, the oldest are dropped.
    """
    kept: dict[tuple[str, str], Entry] = {}
    changes = 0
    for entry in newest_first:
        if (entry.new, entry.old) in kept:
            continue
        changes += len(entry.changes)
        if len(kept) == MOST_ENTRIES or (changes > MOST_CHANGES and len(kept) >= FEWEST_ENTRIES):
            break
        kept[entry.new, entry.old] = entry
    return tuple(reversed(kept.values()))


def chain_to(release: str, history: History) -> Chain:
    """Return the comparisons that lead from the baseline to ``release``, such as v1 to v2 and then v2 to v3.

    The baseline is the release in that sequence that was most recently marked as good, or else the oldest one. A
    release that was rolled back is left out, because no later release was compared against it.
    """
    entries = _entries_to(release, history.entries)
    names = [*(entry.old for entry in entries), release]
    if good := next((name for name in reversed(history.good) if name in names), None):
        return Chain(good, entries[names.index(good) :], is_good=True)
    unknown = f"no recorded comparisons link that release to {names[0]}"
    if history.good:
        return Chain(names[0], entries, gap=f"{history.good[-1]} was marked as a known-good release, but {unknown}")
    if history.entries and history.entries[0].old not in names:
        return Chain(names[0], entries, gap=f"{history.entries[0].old} is the oldest known release, but {unknown}")
    return Chain(names[0], entries)


def _entries_to(release: str, entries: Sequence[Entry]) -> list[Entry]:
    """Trace a release back through its predecessors, and return the comparisons along the way, oldest first.

    If a release was compared more than once, its newest comparison is used.
    """
    unused = list(entries)
    names = [release]
    path = list[Entry]()
    while entry := next((each for each in reversed(unused) if each.new == names[-1]), None):
        unused = [each for each in unused if each is not entry]
        if entry.old in names:  # a rollback led here, which undid the releases in between
            place = names.index(entry.old)
            del names[place + 1 :], path[place:]
        else:
            names.append(entry.old)
            path.append(entry)
    return path[::-1]
