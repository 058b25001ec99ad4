"""Name the author of a halt, a resume or an approval."""

from collections.abc import Iterable

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.util.remote_user import UNKNOWN_USER, unknown_user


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


def name_approver(approver: str, events: Iterable[AuditEvent]) -> str:
    """Return the name to show for an approver of the run with these events.

    An operator's approval is an APPROVED event. Any other is an annotation, for which earlier releases stored the
    bare field manager.
    """
    is_operator = any(event.phase is Phase.APPROVED for event in events)
    is_labelled = approver.startswith(UNKNOWN_USER)
    return approver if is_operator or is_labelled else unknown_user(approver)
