"""Record a ledger event whenever a halt (emergency stop) is set or lifted through the halt file or an annotation."""

from collections.abc import Iterable, Sequence
from datetime import UTC

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.model.entities import Halt
from simian_army.safety.halts.state import SourceState

LONGEST_KEY = 400  # characters; the ledger indexes event keys, and a halt's reason can be long

type Key = tuple[str, str]
"""Identifies a halt as (source name, namespace). The namespace is empty for a fleet-wide halt."""
type Details = tuple[str, str, str]
"""A halt's author, reason and start time."""


class HaltRecorder(Struct):
    """Creates HALTED and RESUMED ledger events for halts that are set with a file or an annotation.

    The events record the halt's source, author and reason, but not who lifted it. They are only an audit trail:
    unlike the HALTED event that `simian halt` writes, they do not halt the fleet. They can be recognised by the
    ``name`` field in their data.

    Each event's key includes the source and the time, so a halt is recorded once even if several processes see it.
    """

    ledger: Ledger
    event_factory: EventFactory
    _recorded: dict[Key, Details] = field(default_factory=dict)
    _loaded: bool = False

    def remember(self) -> None:
        """Load the halts that are already recorded in the ledger, so that they are not recorded again.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        if self._loaded:
            return
        events = [*self.ledger.query(phase=Phase.HALTED), *self.ledger.query(phase=Phase.RESUMED)]
        for event in sorted(events, key=lambda event: event.seq):
            data = HaltData.of(event)
            key = (data.source, data.scope)
            if not data.place:
                continue
            if event.phase is Phase.HALTED:
                self._recorded[key] = (data.author, data.reason, data.since)
            else:
                self._recorded.pop(key, None)
        self._loaded = True

    def scopes(self, source: str) -> list[str]:
        """Return the scopes (such as namespaces) in which ``source`` has an active halt, according to the ledger."""
        return [scope for name, scope in self._recorded if name == source]

    def of(self, states: Iterable[SourceState]) -> Sequence[AuditEvent]:
        """Return an event for each halt that was set or lifted since the last call."""
        events: list[AuditEvent] = []
        for state in states:
            if state.source.name == "ledger" or state.error:
                continue  # the ledger records its own halts, and an unreadable source's state is unknown
            events += [self._halted_event(state, halt) for halt in state.found.values() if self._is_new(halt)]

            # A recorded halt has been lifted if its scope has been read, and no halt was found there.
            scopes_without_halt = state.read.keys() - state.found.keys()
            lifted = [scope for scope in self.scopes(state.source.name) if scope in scopes_without_halt]
            events += [self._resumed_event(state, scope) for scope in lifted]
        return events

    def _is_new(self, halt: Halt) -> bool:
        recorded = self._recorded.get((halt.source, halt.scope))
        # The start time is not compared, because some sources do not store one.
        return recorded is None or recorded[:2] != (halt.author, halt.reason)

    def _halted_event(self, state: SourceState, halt: Halt) -> AuditEvent:
        since = halt.at.astimezone(UTC).isoformat()
        self._recorded[halt.source, halt.scope] = (halt.author, halt.reason, since)
        data = HaltData(
            reason=halt.reason,
            author=halt.author,
            source=halt.source,
            scope=halt.scope,
            place=state.source.where,
            since=since,
        )
        key = f"halted {halt.source} {halt.scope} {since} {halt.reason}"[:LONGEST_KEY]
        return self.event_factory.create(Phase.HALTED, payload=data, key=key)

    def _resumed_event(self, state: SourceState, scope: str) -> AuditEvent:
        _, halt_reason, since = self._recorded.pop((state.source.name, scope))
        place = f" for {scope}" if scope else ""
        data = HaltData(
            reason=f"the halt was lifted{place} (source: {state.source.where}); original reason for halting: "
            f"{halt_reason}",
            source=state.source.name,
            scope=scope,
            place=state.source.where,
        )
        key = f"resumed {state.source.name} {scope} {since} {halt_reason}"[:LONGEST_KEY]
        return self.event_factory.create(Phase.RESUMED, payload=data, key=key)
