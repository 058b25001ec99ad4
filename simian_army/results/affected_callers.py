"""Determine from the ledger which callers a fault affected."""

from __future__ import annotations

from collections.abc import Iterable

from simian_army.core.events import AuditEvent, Phase
from simian_army.core.payloads import IntentData, OutcomeData


def affected_callers(events: Iterable[AuditEvent]) -> frozenset[str]:
    """Return the callers that one fault affected, such as ``shop/Deployment/cart``, given that fault's events.

    The INTENDED event has the callers of a latency, route or partition fault. The JUDGED event has those of any
    Kubernetes fault. Other events are ignored. The result includes callers in every namespace, so filter it before
    showing it to a tenant.
    """
    callers = set[str]()
    for event in events:
        if event.phase is Phase.INTENDED:
            callers.update(caller.group for caller in IntentData.of(event).callers)
        elif event.phase is Phase.JUDGED and (pods := OutcomeData.of(event).pods):
            callers.update(pods.callers, pods.unlisted_callers)
    return frozenset(callers)
