"""Decide whose requests and progress Prometheus is queried for, after a fault."""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import cast

from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.app.components import Fleet
from simian_army.app.real_work import Counters
from simian_army.core.events.event import Run
from simian_army.core.evidence.real_work import UserRequests
from simian_army.core.model.callers import callers_of, may_name
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import PodSource
from simian_army.core.util.values import Value
from simian_army.counters.presets import PRESETS
from simian_army.engine.check import allows_fault
from simian_army.engine.evidence.pod_watch import affected_groups, find_callers
from simian_army.engine.evidence.real_work import Plan, Reading
from simian_army.platforms.kubernetes.counted_workloads import CountedWorkload, read_counted_workloads
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.safety.protected import protection


class ReadingPlanner(Value):
    """Plans the readings for a fault's affected workloads, and for those of its callers that have opted in."""

    fleet: Fleet
    cluster: Kubernetes
    pod_source: Callable[[], PodSource]
    counters: Counters

    def plan(
        self, run: Run, fault: Fault, bystanders: Collection[str], callers: Collection[str] | None, start: float
    ) -> Plan:
        """Return the readings for a fault at the Unix time ``start``. ``callers`` is None if they are still unknown.

        Raises:
            PlatformError: the workloads could not be read.
        """
        affected = self._read_affected(run, fault, bystanders)
        consenting = self._read_callers(run, fault, affected, callers)

        criteria = self.fleet.kinds.criteria(fault)
        takes_down = self.fleet.kinds.options[fault.kind].takes_service_down
        is_meant_to_fail = criteria.stays_in_service or bool(takes_down and takes_down(fault))
        taken_down = set[tuple[str, str]]()
        if criteria.is_external:  # the affected workloads are the external host's callers
            taken_down.add((fault.target.scope, fault.target.name))
        elif is_meant_to_fail:
            taken_down.update((workload.namespace, name) for workload in affected for name in workload.services)

        traffic, workloads = self.counters.discover([*affected, *consenting], start)
        readings = dict[tuple[str, ...], Reading]()
        for workload in workloads:
            for name in workload.services:
                is_taken_down = (workload.namespace, name) in taken_down
                for reading in self.counters.request_readings(traffic, workload, name, is_taken_down=is_taken_down):
                    readings.setdefault(_counted_requests(workload, cast(UserRequests, reading.subject)), reading)
            if workload.progress:
                readings[workload.name,] = self.counters.progress_reading(workload)
        return Plan(list(readings.values()), frozenset(workload.name for workload in consenting))

    def _read_affected(self, run: Run, fault: Fault, bystanders: Collection[str]) -> list[CountedWorkload]:
        """Return the target's workload, followed by the others in the blast radius."""
        names = sorted(affected_groups(fault).union(bystanders))
        names.sort(key=lambda name: name != fault.target.group)
        return self._read(run, names)

    def _read_callers(
        self, run: Run, fault: Fault, affected: Sequence[CountedWorkload], callers: Collection[str] | None
    ) -> list[CountedWorkload]:
        """Return the callers that have opted in to the fault. As with crashes, no other caller can fail a run."""
        if callers is None:
            pods = [pod for workload in affected for pod in workload.pods]
            callers = find_callers(self.pod_source(), run, fault, self.fleet.kinds.criteria(fault), pods).groups
        checked = {caller.group for caller in callers_of(fault.target) if not caller.is_hidden}
        names = checked.union(callers).difference(workload.name for workload in affected)

        entry = run.entry
        monkey = self.fleet.monkeys_by_name.get(entry) or monkey_of_held_fault(self.fleet.monkeys, entry, fault.kind)
        protected = tuple(self.fleet.context.loaded.settings.safety.protected)
        if monkey is None:
            return []
        has_opted_in: Callable[[Target], bool] = partial(allows_fault, self.fleet.engine_context, monkey, fault)
        return [
            caller
            for caller in self._read(run, sorted(names))
            if protection(protected, caller.namespace).allowed and caller.pods and all(map(has_opted_in, caller.pods))
        ]

    def _read(self, run: Run, names: Sequence[str]) -> list[CountedWorkload]:
        # Tenants can read a GameDay object's result, so it must cover nothing outside their namespace.
        visible = [name for name in names if may_name(name, run.only_in)]
        workloads = read_counted_workloads(self.cluster, visible)
        return [workloads[name] for name in visible]


def _counted_requests(workload: CountedWorkload, subject: UserRequests) -> tuple[str, ...]:
    """Return what a reading counts, so that it is read once.

    A Service is read for the first workload behind it. A known server counts a workload, however many Services it has.
    """
    if subject.counted_by == "server" and subject.source in PRESETS:
        return workload.name, subject.source
    return workload.namespace, subject.service, subject.source
