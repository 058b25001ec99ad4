"""Read a ledger as if it already held the ends that a health check found, without saving them."""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from typing import Self

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger


class CheckedLedger(SqlLedger):
    """A ledger whose open faults and runs reflect the ``unsaved_ends``, which have neither a row number nor a hash."""

    unsaved_ends: Sequence[AuditEvent] = ()

    @classmethod
    def of(cls, ledger: SqlLedger, unsaved_ends: Sequence[AuditEvent] = ()) -> Self:
        """Return a view that shares the ledger's connections."""
        return cls(ledger.database, ledger.head_file, ledger.listeners, ledger.history, unsaved_ends)

    def open_faults(self) -> Sequence[tuple[AuditEvent, Phase]]:
        """Return the active faults, without those that were found to be over."""
        ended = {(end.run, end.target) for end in self.unsaved_ends}
        return [(intent, phase) for intent, phase in super().open_faults() if (intent.run, intent.target) not in ended]

    def attempts(self, since: datetime, *, with_tests: bool = False) -> Sequence[Attempt]:
        """Return the faults as they would be if their ends had been saved."""
        ended = {(end.run, end.target) for end in self.unsaved_ends}
        attempts = []
        for attempt in super().attempts(since, with_tests=with_tests):
            if (attempt.run, attempt.target) not in ended:
                attempts.append(attempt)
            elif attempt.at >= since or attempt.stopped:
                attempts.append(replace(attempt, phase=Phase.CLOSED, open=False, is_unrecovered=False))
        return attempts

    def query(
        self, *, run: str = "", entry: str = "", phase: str = "", since: datetime | None = None, after: int = 0
    ) -> Iterable[AuditEvent]:
        """Return the matching events. Only a whole run includes its unsaved ends."""
        events = super().query(run=run, entry=entry, phase=phase, since=since, after=after)
        return events if phase or after else [*events, *self._ends_of([run])]

    def read_runs(self, runs: Collection[str], phase: str = "") -> Sequence[AuditEvent]:
        """Return the events of these runs, including their unsaved ends."""
        ends = [end for end in self._ends_of(runs) if phase in ("", end.phase)]
        return [*super().read_runs(runs, phase), *ends]

    def _ends_of(self, runs: Collection[str]) -> list[AuditEvent]:
        ends = [end for end in self.unsaved_ends if end.run in runs]
        # A leader or `simian analyse` may have saved an end since the check.
        still_open = {(intent.run, intent.target) for intent, _ in super().open_faults()} if ends else set()
        return [end for end in ends if (end.run, end.target) in still_open]
