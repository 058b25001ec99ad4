"""Find the ledger events for ``simian audit --target``: a workload's own, and those of the faults that reached it."""

import json
import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from operator import attrgetter

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import fault_of
from simian_army.core.events.payloads.base import EventData
from simian_army.core.events.payloads.faults import RestartData
from simian_army.core.model.targets import group_as_target, is_called
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.runs.affected_callers import affected_callers, call_path, indirect_callers


class TargetHistory(Struct):
    """The parts of the ledger that concern one name.

    - ``targets``: the IDs of the direct matches, such as the pods of the named workload. All their events count.
    - ``faults``: the target ID and run ID of each fault that affected the workload, such as a drain of its node.
    - ``paths``: the same for each fault on an indirect dependency, with the workloads through which it is called.
    - ``restarts``: the row numbers of the workload's RESTARTED events, which have no target.
    """

    targets: set[str] = field(default_factory=set)
    faults: set[tuple[str, str]] = field(default_factory=set)
    paths: dict[tuple[str, str], Sequence[str]] = field(default_factory=dict)
    restarts: set[int] = field(default_factory=set)

    def read(self, ledger: SqlLedger, filters: Mapping[str, str], since: datetime | None) -> list[AuditEvent]:
        """Return the events that also match the filters, oldest first."""
        targets = self.targets | {target for target, _ in (*self.faults, *self.paths)}
        # Only a query by run includes the findings that an earlier run reported first.
        about = ledger.read(filters, since=since) if filters["run"] else ledger.read_about(targets, filters, since)
        events = [event for event in about if self._has_affected(event) or self.path_of(event)]
        if self.restarts and filters["phase"] in ("", Phase.RESTARTED):
            restarts = ledger.read({**filters, "phase": Phase.RESTARTED}, since=since)
            events += [event for event in restarts if event.seq in self.restarts]
        return sorted(events, key=attrgetter("seq"))

    def path_of(self, event: AuditEvent) -> Sequence[str]:
        """Return the path to an event's fault if that is only a possible cause; otherwise empty."""
        return () if self._has_affected(event) else self.paths.get((event.target, event.run), ())

    def _has_affected(self, event: AuditEvent) -> bool:
        return event.target in self.targets or (event.target, event.run) in self.faults


def find_history(ledger: SqlLedger, name: str, run: str, since: datetime | None) -> TargetHistory:
    """Look up a name in the ledger, which also finds deleted targets. ``run`` and ``since`` narrow the search."""
    if any(ledger.read({"target": name})):
        return TargetHistory({name})
    end_of_name = json.dumps(re.split("[ /]", name)[-1])[1:]
    history = TargetHistory()
    for event in ledger.read({"run": run}, after=ledger.start_of_runs(since) if since else 0, json=end_of_name):
        if event.phase is Phase.RESTARTED and is_called(name, group_as_target(RestartData.of(event).group)):
            history.restarts.add(event.seq)
        elif event.target and _is_about(event, name):
            history.targets.add(event.target)
        elif _has_affected(event, name):
            history.faults.add((event.target, event.run))
        elif path := _path_from(event, name):
            history.paths[event.target, event.run] = path
    return history


def _is_about(event: AuditEvent, name: str) -> bool:
    full_name = EventData.of(event).target.name
    if name in (full_name, full_name.partition(" ")[2], full_name.rpartition("/")[2]):
        return True
    return event.phase is Phase.INTENDED and is_called(name, fault_of(event)[0].target)


def _has_affected(event: AuditEvent, name: str) -> bool:
    """Return whether a fault affected the named workload indirectly: through a node, for example, or as a caller."""
    if any(is_called(name, group_as_target(caller)) for caller in affected_callers([event])):
        return True
    if event.phase is not Phase.INTENDED:
        return False
    fault, _ = fault_of(event)
    members = (replace(fault.target, scope=group.rsplit("/", 2)[0], group=group) for group in fault.groups)
    return any(is_called(name, member) for member in members)


def _path_from(event: AuditEvent, name: str) -> Sequence[str]:
    next_hops = indirect_callers([event])
    caller = next((caller for caller in next_hops if is_called(name, group_as_target(caller))), None)
    return call_path(caller, next_hops) if caller else ()
