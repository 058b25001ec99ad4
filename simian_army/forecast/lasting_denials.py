"""Remember denials that cannot change for a while, so that a forecast does not repeat their checks in every run."""

from datetime import datetime, timedelta

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.model.entities import Fault
from simian_army.engine.decisions.guards import denials
from simian_army.engine.model import CheckedFault
from simian_army.safety.budget import LATE_START


class LastingDenials(Struct):
    """One monkey's denied faults, each with the time until which it stays denied.

    A frequent monkey spends most of its runs on targets that are in their cooldown, or too small to lose a replica.
    """

    ledger: Ledger
    _denied: dict[tuple[str, str], tuple[CheckedFault, datetime]] = field(default_factory=dict)

    def find(self, fault: Fault, now: datetime) -> CheckedFault | None:
        """Return the earlier denial of this fault, if it still applies."""
        checked, until = self._denied.get((fault.kind, fault.target.id), (None, now))
        return checked if now < until else None

    def remember(self, checked: CheckedFault, now: datetime) -> None:
        """Store a fault's denial, if it has a known end or needs a manual fix."""
        if checked.taken or checked.final:
            return
        fixes = [decision.fix for decision in denials(checked.decisions) if decision.fix]
        until = max((fix.until - LATE_START for fix in fixes if fix.until), default=now)
        needs_manual_fix = any(fix.change == "other" for fix in fixes)
        # While a fault is active, the denial may be its consequence.
        if needs_manual_fix and not any(attempt.open for attempt in self.ledger.attempts(now)):
            until = now + timedelta(days=366)  # longer than any forecast
        self._denied[checked.fault.kind, checked.fault.target.id] = checked, until
