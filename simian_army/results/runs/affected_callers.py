"""Determine from the ledger which callers a fault affected, and which it may have affected through them."""

from collections.abc import Iterable, Mapping, Sequence

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData


def affected_callers(events: Iterable[AuditEvent]) -> frozenset[str]:
    """Return the callers that one fault affected, such as ``shop/Deployment/cart``, given that fault's events.

    The INTENDED event has the callers of a latency, route or partition fault. The JUDGED event has those of any
    Kubernetes fault, and the indirect ones that it tested. Other events are ignored. The result includes callers in
    every namespace, so filter it before showing it to a tenant.
    """
    callers = set[str]()
    for event in events:
        if event.phase is Phase.INTENDED:
            callers.update(caller.group for caller in IntentData.of(event).callers)
        elif event.phase is Phase.JUDGED and (pods := OutcomeData.of(event).pods):
            callers.update(pods.callers, pods.unlisted_callers, tested_callers(OutcomeData.of(event)))
    return frozenset(callers)


def tested_callers(outcome: OutcomeData) -> list[str]:
    """Return the callers about which an outcome has something to say, even if they call its target only indirectly."""
    callers = {name: result for name, result in outcome.results.items() if result.role == "caller"}
    return [name for name, result in callers.items() if result.result != "not tested" or result.retests]


def indirect_callers(events: Iterable[AuditEvent]) -> dict[str, str]:
    """Map each workload that calls a fault's target through others to the next workload on its path.

    The same events apply as for ``affected_callers``, and the result also covers every namespace.
    """
    next_hops: dict[str, str] = {}
    for event in events:
        if event.phase is Phase.INTENDED:
            next_hops.update(IntentData.of(event).indirect_callers)
        elif event.phase is Phase.JUDGED and (pods := OutcomeData.of(event).pods):
            next_hops.update(pods.indirect_callers)
    return next_hops


def call_path(caller: str, next_hops: Mapping[str, str]) -> list[str]:
    """Return the workloads from an indirect caller to the direct one, including both."""
    path = [caller]
    # Calls can change between two searches, so their combined result may have a cycle.
    while (hop := next_hops.get(path[-1])) and hop not in path:
        path.append(hop)
    return path


def describe_path(path: Sequence[str], target: str) -> str:
    """Return text such as ``shop/Deployment/front calls shop/Deployment/web, which depends on service shop/search``."""
    caller, *hops = path
    return f"{caller} calls {', which calls '.join(hops)}, which depends on {target}"
