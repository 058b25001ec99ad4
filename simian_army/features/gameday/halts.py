"""Find the halts (emergency stops) that affect a game day.

Reading the ledger is enough, because the leader agent records every halt there, even one that was set elsewhere, such
as in a ConfigMap.
"""

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.model.entities import Halt
from simian_army.results.base.authors import author_of
from simian_army.results.runs.game_day_progress import GameDayProgress
from simian_army.results.runs.game_days import HALTED


class HaltHistory(Struct):
    """Tracks the halts (emergency stops) recorded in the ledger. Call ``update`` to read new ones.

    - ``_in_force``: the active halts, keyed by ``(source, scope)``.
    - ``_latest``: the most recent halt of the whole fleet, as ``(ledger row, halt)``.
    - ``_read``: the last ledger row that was read.
    """

    ledger: Ledger
    _in_force: dict[tuple[str, str], Halt] = field(default_factory=dict)
    _latest: tuple[int, Halt] | None = None
    _read: int = 0

    def update(self, last_row: int) -> None:
        """Read new halt and resume events, up to ledger row ``last_row``.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        phases = (Phase.HALTED, Phase.RESUMED)
        events = [event for phase in phases for event in self.ledger.query(phase=phase, after=self._read)]
        for event in sorted((event for event in events if event.seq <= last_row), key=lambda event: event.seq):
            data = HaltData.of(event)
            source = data.source if data.place else "ledger"
            scope = data.scope
            if event.phase is Phase.RESUMED:
                self._in_force.pop((source, scope), None)
                continue
            halt = self._in_force[source, scope] = Halt(author_of(event), data.reason, event.at, source, scope)
            self._latest = self._latest if scope else (event.seq, halt)
        self._read = last_row

    def in_force(self, day: GameDayProgress) -> Halt | None:
        """Return the active halt that blocks this game day, if any.

        A fleet-wide halt always blocks it. A namespace halt blocks it only if the halt interrupted a step that still
        has to be rerun.
        """
        met = {scope for step in day.steps.values() if step.is_due and step.state == HALTED for scope in step.halts}
        halts = self._in_force.values()
        return next((halt for halt in halts if not halt.scope or halt.scope in met), None)

    def since(self, row: int) -> Halt | None:
        """Return the last fleet-wide halt if it was set after ledger row ``row``, even if it has since been lifted."""
        return self._latest[1] if self._latest and self._latest[0] > row else None
