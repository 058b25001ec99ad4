"""Store past results of the release comparisons defined in simian.yaml, as COMPARED events in the ledger."""

import json
from collections.abc import Iterator
from itertools import islice
from typing import TYPE_CHECKING

import msgspec

from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.fleet import ComparisonData
from simian_army.core.util.conversion import convert
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.values import Value
from simian_army.judge.losses.history import MOST_ENTRIES, Entry, History, kept_entries

if TYPE_CHECKING:
    from simian_army.ledger.ledger import SqlLedger

MOST_EVENTS = 5000
"""The maximum number of recent comparisons to read.

A limit is needed because every comparison adds a ledger event, even if the same releases were compared before.
"""


class LedgerHistory(Value):
    """A ``HistoryStore`` that stores the results of the comparison called ``name`` as ledger events.

    If the same two releases were compared more than once, the newest result is used. All methods raise ``LedgerError``
    if the ledger is unavailable.
    """

    ledger: SqlLedger
    event_factory: EventFactory
    name: str

    def read(self) -> History:
        """Return the release history. If it exceeds the size limit for history files, omit the oldest comparisons."""
        entries = kept_entries(map(_entry_of, islice(self._events(is_good=False), MOST_EVENTS)))
        good = dict.fromkeys(
            ComparisonData.of(event).good for event in islice(self._events(is_good=True), MOST_ENTRIES)
        )
        return History(entries, tuple(reversed(good)))

    def add(self, entry: Entry) -> None:
        """Store a comparison, replacing any earlier comparison of the same two releases."""
        self._append(
            f"{entry.new} against {entry.old}: {entry.verdict}", ComparisonData(entry=msgspec.to_builtins(entry))
        )

    def name_good(self, release: str) -> None:
        """Mark a release as good, which makes it the baseline for later releases."""
        self._append(f"{release} was marked as good", ComparisonData(good=release))

    def _append(self, detail: str, kept: ComparisonData) -> None:
        data = ComparisonData(name=self.name, detail=f"{self.name}: {detail}") | kept
        self.ledger.append(self.event_factory.create(Phase.COMPARED, payload=data))

    def _events(self, *, is_good: bool) -> Iterator[AuditEvent]:
        """Yield the ledger's COMPARED events that were recorded under ``self.name``, newest first.

        If ``is_good`` is True, yield the events that mark a release as good. Otherwise, yield the events that record
        comparison results.
        """
        pattern = ComparisonData.pattern(json.dumps(self.name), is_good=is_good)
        for event in self.ledger.read({"phase": Phase.COMPARED}, json=pattern, newest_first=True):
            data = ComparisonData.of(event)
            if data.name == self.name and bool(data.good) == is_good:
                yield event


def _entry_of(event: AuditEvent) -> Entry:
    try:
        return convert(ComparisonData.of(event).entry, Entry)
    except msgspec.ValidationError as error:
        raise LedgerError(f"ledger row {event.seq} is not a valid release comparison: {error}") from error
