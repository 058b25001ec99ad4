"""Name the author of a halt, a resume or an approval."""

from __future__ import annotations

from simian_army.core.events import AuditEvent, Phase
from simian_army.core.payloads.fleet import HaltData
from simian_army.core.remote_user import unknown_user


def author_of(event: AuditEvent) -> str:
    """Return who set or lifted a halt, or approved a run; empty if a halt was lifted outside the ledger.

    For those, earlier releases stored the author of the halt, and for an annotation the bare field manager.
    """
    data = HaltData.of(event)
    if not data.place:
        return data.author or event.actor
    if event.phase is Phase.RESUMED:
        return ""
    return data.author if data.source == "file" else unknown_user(data.author)
