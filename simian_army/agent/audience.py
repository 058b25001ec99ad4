"""The recipients of the agent's announcements."""

from __future__ import annotations

from collections.abc import Collection
from typing import Protocol

from simian_army.core.events import AuditEvent, Phase


class Audience(Protocol):
    """The recipients of notifications."""

    def hears(self, phase: Phase, owners: Collection[str]) -> bool:
        """Return True if anyone would be notified of an event with this ``phase`` on a target with these owners."""
        ...

    def tell(self, event: AuditEvent) -> str:
        """Send an event's notifications and wait for them. Return the error, or an empty string on success."""
        ...


class NullAudience:
    """A no-op ``Audience``, for processes that do not send notifications."""

    def hears(self, phase: Phase, owners: Collection[str]) -> bool:
        """Return False, because there are no recipients."""
        del phase, owners
        return False

    def tell(self, event: AuditEvent) -> str:
        """Return an error message instead of sending the notification."""
        del event
        return "this process does not send notifications"
