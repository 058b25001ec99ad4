"""Decide whose requests and progress Prometheus is queried for, after a fault and in ``simian check``."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from datetime import timedelta
from functools import partial

from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.app.fleet import Fleet
from simian_army.app.probes import ProbeFactory
from simian_army.config.changes import SecretReader
from simian_army.core.events.event import Run
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.model.callers import callers_of, may_name
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import PodSource
from simian_army.core.util.values import Value, replace
from simian_army.counters.progress import LOOKBACK, Worker, measure_progress
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService
from simian_army.counters.samples import Period, find_clusters, read_samples
from simian_army.counters.waiting import RETRY_AFTER, ScrapePending, WaitLimits
from simian_army.engine.check import allows_fault
from simian_army.engine.evidence.pod_watch import affected_groups, find_callers
from simian_army.engine.evidence.real_work import Plan, Reading
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.platforms.kubernetes.counted_workloads import CountedWorkload, read_counted_workloads
from simian_army.platforms.kubernetes.listing import run_in_parallel
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.probe_server import ProbeServer
from simian_army.safety.protected import protection


class KnownSeries(Value):
    """The names of a workload's Services that have request series, and whether its progress metric has any.

    ``clusters`` has the values of the label ``cluster``, if one Service or the worker has several.
    """

    services: tuple[str, ...]
    has_progress: bool
    clusters: tuple[str, ...] = ()


class Counters(Value):
    """The Prometheus server in the ``counters`` section. ``requests`` is None if the section names no counter."""

    server: ProbeServer
    requests: RequestReader | None
    max_tolerance: timedelta | None
    matchers: Sequence[str]
    sample_delay: float
    proxy_timeout: float

    @classmethod
    def of(cls, fleet: Fleet) -> Counters:
        """Return the server of a fleet that has the section."""
        loaded = fleet.context.loaded
        server = ProbeFactory(SecretReader(loaded), fleet.context.clock, fleet.connected).server("counters")
        section = loaded.settings.counters
        assert section is not None  # noqa: S101 - narrows the type
        matchers = [matcher.text for matcher in section.matchers]
        reader = RequestReader(server, source, matchers) if (source := section.source) else None
        return cls(
            server,
            reader,
            loaded.settings.safety.max_tolerance,
            matchers,
            section.sample_delay.total_seconds(),
            section.longest_hang,
        )

    @property
    def retry_for(self) -> float:
        """The seconds for which a failed read is repeated, which a run would have waited anyway."""
        return max(self.proxy_timeout, RETRY_AFTER)

    def check_server(self) -> None:
        """Send one cheap query, so that a server that is down costs a single timeout.

        Raises:
            UsageError, PlatformError: the query failed.
        """
        now = self.server.clock.now().timestamp()
        read_samples(self.server, 'up{job="simian-army"}', Period(now, now), self.matchers)

    def find_series(self, workloads: Sequence[CountedWorkload]) -> dict[str, KnownSeries]:
        """Return the series that each workload has had in the last few minutes.

        Raises:
            UsageError, PlatformError: a query is invalid or failed.
        """
        found = run_in_parallel(self._find_series, workloads)
        return {workload.name: series for workload, series in zip(workloads, found, strict=True)}

    def request_reading(self, workload: CountedWorkload, name: str, *, is_taken_down: bool) -> Reading | None:
        """Return the reading of the requests to one of a workload's Services, with its owner's tolerance."""
        if (reader := self.requests) is None:
            return None
        service = _service(workload, name)
        limits = limits_of_workload(workload.manifest, self.max_tolerance)
        subject = UserRequests(
            workload.name, name, reader.source.counted_by, lacks_ingresses=workload.ingresses is None
        )
        tolerant = replace(subject, tolerance=limits.tolerance, keeps_allowance=not limits.replaces_outage_rules)

        def read(fault: Period, other_faults: Sequence[Period], limit: float) -> UserRequests | ScrapePending:
            if is_taken_down:
                return replace(subject, gap="taken down")
            waits = WaitLimits(limit, self.sample_delay, self.proxy_timeout)
            return reader.measure(tolerant, service, fault, other_faults, waits)

        find_outage = partial(reader.find_outage, tolerant, service, sample_delay=self.sample_delay)
        return Reading(subject, read, find_outage, self.retry_for)

    def progress_reading(self, workload: CountedWorkload) -> Reading:
        """Return the reading of a worker's counter, which must rise again within the recovery limit."""
        worker = _worker(workload)

        def read(fault: Period, _other_faults: Sequence[Period], limit: float) -> WorkerProgress | ScrapePending:
            return measure_progress(self.server, self.matchers, worker, fault, WaitLimits(limit, self.sample_delay))

        return Reading(WorkerProgress(workload.name, workload.progress), read, retry_for=self.retry_for)

    def _find_series(self, workload: CountedWorkload) -> KnownSeries:
        now = self.server.clock.now().timestamp()
        period = Period(now - LOOKBACK, now)
        reader = self.requests
        found = {name: reader.read(_service(workload, name), period).requests for name in workload.services if reader}
        worker = _worker(workload)
        is_worker = worker.metric and worker.pods
        progress = read_samples(self.server, worker.selector, period, self.matchers) if is_worker else []

        clusters = max(map(find_clusters, [*found.values(), progress]), key=len)
        if len(clusters) > 1:
            return KnownSeries((), has_progress=False, clusters=tuple(clusters))
        return KnownSeries(tuple(name for name, series in found.items() if series), bool(progress))


class ReadingPlanner(Value):
    """Plans the readings for a fault's affected workloads, and for those of its callers that have opted in."""

    fleet: Fleet
    cluster: Kubernetes
    pod_source: Callable[[], PodSource]
    counters: Counters

    def plan(self, run: Run, fault: Fault, bystanders: Collection[str], callers: Collection[str] | None) -> Plan:
        """Return the readings for a fault. ``callers`` is None if they have not been looked up.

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

        planned = set[tuple[str, str]]()
        readings = list[Reading | None]()
        for workload in (*affected, *consenting):
            for name in workload.services:
                service = workload.namespace, name
                if service not in planned:  # it is read for the first workload behind it
                    planned.add(service)
                    readings.append(self.counters.request_reading(workload, name, is_taken_down=service in taken_down))
            if workload.progress:
                readings.append(self.counters.progress_reading(workload))
        return Plan(list(filter(None, readings)), frozenset(workload.name for workload in consenting))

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
        workloads = read_counted_workloads(self.cluster, visible, with_ingresses=needs_ingresses(self.fleet))
        return [workloads[name] for name in visible]


def needs_ingresses(fleet: Fleet) -> bool:
    """Return True if the fleet's selectors for requests name the Ingresses in front of a Service."""
    section = fleet.context.loaded.settings.counters
    source = section.source if section else None
    return source is not None and source.needs_ingresses


def _service(workload: CountedWorkload, name: str) -> CountedService:
    ingresses = tuple((workload.ingresses or {}).get(name, ()))
    return CountedService(workload.namespace, name, workload.services[name], workload.name, ingresses)


def _worker(workload: CountedWorkload) -> Worker:
    staying = [pod for pod in workload.pods if not pod.facts.get("terminating")]
    return Worker(
        workload.name, workload.progress, {pod.name: pod.created.timestamp() for pod in staying if pod.created}
    )
