"""Look up who calls the targets of recent faults now, because the ledger may not have all of their callers yet."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import cache

from simian_army.core.events.event import AuditEvent
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import Callers


def has_callers(intent: AuditEvent) -> bool:
    """Return True if a fault can affect callers. A test pod gets no traffic, and a cordon disturbs no workload."""
    data = IntentData.of(intent)
    if data.platform != "kubernetes" or data.is_test:
        return False
    return data.target_kind != "node" or bool(data.reached)


def find_current_callers(
    find_callers: Callable[[Sequence[Target]], Callers], intents: Iterable[AuditEvent], live: Iterable[Target]
) -> dict[int, Callers]:
    """Return the current callers of each fault, by its intent's row number. ``live`` includes the cluster's pods."""
    pods = defaultdict[str, list[Target]](list)
    for target in live:
        if target.kind == "pod":
            pods[target.group or target.id].append(target)

    @cache  # a run may evict hundreds of pods of one workload
    def callers_of_groups(groups: frozenset[str]) -> Callers:
        members = [pod for group in groups for pod in pods[group]]
        return find_callers(members) if members else Callers()

    callers = dict[int, Callers]()
    for intent in filter(has_callers, intents):
        fault, _ = fault_of(intent)
        target = fault.target
        if target.kind == "service":
            callers[intent.seq] = find_callers([target])
        else:
            callers[intent.seq] = callers_of_groups(frozenset({target.group or target.id, *fault.groups}))
    return callers
