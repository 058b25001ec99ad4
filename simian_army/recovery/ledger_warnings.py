"""Write recovery warnings to the ledger. Each is written only once, even if every scan finds the same problem."""

import hashlib
from contextlib import suppress
from datetime import timedelta

from msgspec import Struct, field

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import NO_RUN, EventFactory, Phase, Run
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.model.entities import Target
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import AlreadyThere, LedgerError
from simian_army.core.util.values import Value

SETTLE = timedelta(seconds=30)
"""How long a change to a fault's tags or annotations may take to appear. AWS tag listings are eventually consistent."""

UNREADABLE = "unread"
"""The ``LedgerWarning.rule`` for a failure to read fault annotations, fault tags or watchdog records."""


class LedgerWarning(Value):
    """A problem that an operator must check. Warnings with the same ``text`` and target are duplicates."""

    rule: str
    text: str
    detail: str
    target: Target | None = None
    run: Run = NO_RUN
    problem: str = ""  # what cannot be read, and why

    @property
    def key(self) -> str:
        """The event key, which the ledger uses to reject duplicates."""
        content = f"{self.target.id if self.target else ''}\0{self.text}"
        return f"alarm/{hashlib.sha256(content.encode(errors='surrogatepass')).hexdigest()[:32]}"


class WarningWriter(Struct):
    """Writes recovery warnings to the ledger, without duplicates.

    Just after a target changes, the platform may still report its old state. To avoid false alarms, a warning is
    skipped if the target has a recent ledger event (newer than ``settle``). Warnings and other findings do not count as
    recent events.
    """

    ledger: Ledger
    event_factory: EventFactory
    clock: Clock
    settle: timedelta = SETTLE
    _written: set[str] = field(default_factory=set)
    _unreadable: dict[str, LedgerWarning] = field(default_factory=dict)
    _recently_changed: frozenset[str] | None = None

    def write(self, warning: LedgerWarning) -> None:
        """Write the warning to the ledger with severity ``error``. If that fails, the next recovery scan retries."""
        with suppress(LedgerError):
            if warning.key in self._written or (warning.target and self._changed_recently(warning.target)):
                return
            self._write_once(warning, "error")

    def unreadable(self, subject: str, reason: str) -> None:
        """Warn that ``subject`` cannot be read or deleted. The warning is not repeated until ``readable`` is called."""
        with suppress(LedgerError):
            if subject not in self._unreadable:
                # The last row number makes the key unique for each outage. The warning is cached, so that a retry after
                # a lost response writes the same event.
                text = f"{subject}\0{self.ledger.last_seq()}"
                problem = f"{subject}: {reason}"
                detail = f"{problem}; retrying within a minute"
                self._unreadable[subject] = LedgerWarning(UNREADABLE, text, detail, problem=problem)
            self._write_once(self._unreadable[subject], "warning")

    def readable(self, subject: str) -> None:
        """Record that ``subject`` was read successfully, so that the next failure to read it produces a new warning."""
        self._unreadable.pop(subject, None)

    def targets_listed(self) -> None:
        """Clear the cache of recently changed targets. Call this after a recovery scan has listed the targets.

        We do not warn about a target that has just changed, because the scan may have seen its old state. The cache is
        rebuilt from the ledger on its next use, so it will include any targets that changed during the listing.
        """
        self._recently_changed = None

    def _changed_recently(self, target: Target) -> bool:
        if self._recently_changed is None:
            since = self.clock.now() - self.settle
            events = (event for event in self.ledger.query(since=since) if event.at > since)
            self._recently_changed = frozenset(event.target for event in events if event.phase is not Phase.FOUND)
        return target.id in self._recently_changed

    def _write_once(self, warning: LedgerWarning, severity: str) -> None:
        if warning.key in self._written:
            return
        detail = Reason(Code.UNREADABLE if warning.problem else Code.OTHER, warning.detail, warning.problem)
        found = self.event_factory.create(
            Phase.FOUND,
            warning.run,
            warning.target,
            FindingData(rule=warning.rule, severity=severity, coded_detail=detail),
            key=warning.key,
        )
        with suppress(AlreadyThere):
            self.ledger.append(found)
        self._written.add(warning.key)
