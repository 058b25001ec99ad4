"""Decide whose requests and progress Prometheus is queried for, after a fault and in ``simian check``."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import timedelta
from functools import partial
from typing import cast

from simian_army.agent.temporary_monkeys import monkey_of_held_fault
from simian_army.app.cluster import kubernetes_of
from simian_army.app.fleet import Fleet
from simian_army.app.probes import ProbeFactory
from simian_army.config.changes import SecretReader
from simian_army.core.events.event import Run
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.model.callers import callers_of, may_name
from simian_army.core.model.entities import Fault, Target
from simian_army.core.model.kubernetes.pods import PodSource
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value, replace
from simian_army.counters.discovery import Discovery, RecentTraffic
from simian_army.counters.presets import PRESETS
from simian_army.counters.progress import LOOKBACK, Worker, measure_progress
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService, RequestSource
from simian_army.counters.samples import Period, find_clusters, read_samples
from simian_army.counters.waiting import PROXY_TIMEOUT, RETRY_AFTER, ScrapePending, WaitLimits
from simian_army.engine.check import allows_fault
from simian_army.engine.evidence.pod_watch import affected_groups, find_callers
from simian_army.engine.evidence.real_work import Plan, Reading
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.platforms.kubernetes.counted_workloads import CountedWorkload, read_counted_workloads, with_entrances
from simian_army.platforms.kubernetes.listing import run_in_parallel
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.probe_server import ProbeServer
from simian_army.safety.protected import protection


class KnownSeries(Value):
    """The sources of each of a workload's Services that has any, and whether its progress metric has series.

    ``clusters`` has a matcher for each cluster, if the series come from several. ``unlisted`` names the placeholders
    whose objects could not be listed.
    """

    services: Mapping[str, Sequence[RequestSource]]
    has_progress: bool
    clusters: tuple[str, ...] = ()
    unlisted: tuple[str, ...] = ()


class Counters(Value):
    """The Prometheus server in the ``counters`` section.

    ``discovery`` is None if the section has its own selectors, or counts no requests. The ``named`` sources are those
    selectors, or the ones in ``preset``. They are read for a Service in which discovery found nothing, or failed.
    """

    server: ProbeServer
    cluster: Kubernetes
    discovery: Discovery | None
    named: Sequence[RequestSource]
    max_tolerance: timedelta | None
    matchers: Sequence[str]
    sample_delay: float
    proxy_timeout: float | None

    @classmethod
    def of(cls, fleet: Fleet) -> Counters:
        """Return the server of a fleet that has the section."""
        loaded = fleet.context.loaded
        server = ProbeFactory(SecretReader(loaded), fleet.context.clock, fleet.connected).server("counters")
        section = loaded.settings.counters
        cluster = kubernetes_of(fleet.platforms)
        assert section is not None and cluster is not None  # noqa: S101, PT018 - narrows the types
        matchers = [matcher.text for matcher in section.matchers]
        return cls(
            server,
            cluster,
            Discovery(server, section.presets, matchers) if section.presets else None,
            section.named_sources,
            loaded.settings.safety.max_tolerance,
            matchers,
            section.sample_delay.total_seconds(),
            None if section.proxy_timeout is None else section.proxy_timeout.total_seconds(),
        )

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
        traffic, workloads = self.discover(workloads, self.server.clock.now().timestamp())
        if self.discovery and not (traffic or self.named):
            raise PlatformError(self.discovery.error)
        found = run_in_parallel(partial(self._find_series, traffic), workloads)
        return {workload.name: series for workload, series in zip(workloads, found, strict=True)}

    def discover(
        self, workloads: Sequence[CountedWorkload], at: float
    ) -> tuple[RecentTraffic | None, list[CountedWorkload]]:
        """Return the traffic before a Unix time if it is known, and the workloads with all that its selectors need."""
        traffic = self.discovery.find(at) if self.discovery else None
        discovered = [PRESETS[name].source() for name in traffic.series] if traffic else []
        placeholders = {name for source in (*discovered, *self.named) for name in source.placeholders}
        return traffic, with_entrances(self.cluster, workloads, placeholders)

    def request_readings(
        self, traffic: RecentTraffic | None, workload: CountedWorkload, name: str, *, is_taken_down: bool
    ) -> list[Reading]:
        """Return a reading for each source of one of a workload's Services, or one that has only the gap."""
        if not (self.discovery or self.named):
            return []
        unread = UserRequests(workload.name, name, "proxy", lacks_ingresses=workload.ingresses is None)
        if is_taken_down:
            return [_unread(replace(unread, gap="taken down"))]
        if traffic and traffic.clusters:
            return [_unread(replace(unread, gap="no series", spans_clusters=True))]
        service = _service(workload, name)
        discovered = traffic.sources_of(service) if traffic else []
        if sources := discovered or self.named:
            return [self._request_reading(source, workload, service) for source in sources]
        return [_unread(replace(unread, gap="no series" if traffic else "prometheus down"))]

    def progress_reading(self, workload: CountedWorkload) -> Reading:
        """Return the reading of a worker's counter, which must rise again within the recovery limit."""
        worker = _worker(workload)

        def read(fault: Period, _other_faults: Sequence[Period], limit: float) -> WorkerProgress | ScrapePending:
            return measure_progress(self.server, self.matchers, worker, fault, WaitLimits(limit, self.sample_delay))

        retry_for = max(self._longest_hang(PROXY_TIMEOUT), RETRY_AFTER)
        return Reading(WorkerProgress(workload.name, workload.progress), read, retry_for=retry_for)

    def _request_reading(self, source: RequestSource, workload: CountedWorkload, service: CountedService) -> Reading:
        reader = RequestReader(self.server, source, self.matchers)
        limits = limits_of_workload(workload.manifest, self.max_tolerance)
        hang = self._longest_hang(source.proxy_timeout)
        subject = UserRequests(
            workload.name,
            service.name,
            source.counted_by,
            source=source.name,
            misses_outages=source.misses_outages,
            lacks_ingresses=workload.ingresses is None,
        )
        tolerant = replace(subject, tolerance=limits.tolerance, keeps_allowance=not limits.replaces_outage_rules)

        def read(fault: Period, other_faults: Sequence[Period], limit: float) -> UserRequests | ScrapePending:
            return reader.measure(tolerant, service, fault, other_faults, WaitLimits(limit, self.sample_delay, hang))

        find_outage = partial(reader.find_outage, tolerant, service, sample_delay=self.sample_delay)
        # A failed read is repeated for as long as the run would have waited anyway.
        return Reading(subject, read, find_outage, retry_for=max(hang, RETRY_AFTER))

    def _longest_hang(self, default: float) -> float:
        return default if self.proxy_timeout is None else self.proxy_timeout

    def _find_series(self, traffic: RecentTraffic | None, workload: CountedWorkload) -> KnownSeries:
        now = self.server.clock.now().timestamp()
        period = Period(now - LOOKBACK, now)
        worker = _worker(workload)
        is_worker = worker.metric and worker.pods
        progress = read_samples(self.server, worker.selector, period, self.matchers) if is_worker else []
        clusters = find_clusters(progress)

        services = dict[str, Sequence[RequestSource]]()
        for name in workload.services:
            service = _service(workload, name)
            sources = traffic.sources_of(service) if traffic else []
            for source in () if traffic else self.named:
                found = RequestReader(self.server, source, self.matchers).read(service, period).requests
                sources += [source] if found else []
                clusters += find_clusters(found)
            clusters += traffic.clusters if traffic else ()
            services |= {name: sources} if sources else {}

        if clusters:
            return KnownSeries({}, has_progress=False, clusters=tuple(sorted(set(clusters))))
        entrances = {"ingress": workload.ingresses, "route": workload.routes}
        return KnownSeries(services, bool(progress), unlisted=tuple(key for key in entrances if entrances[key] is None))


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


def _unread(subject: UserRequests) -> Reading:
    return Reading(subject, lambda *_: subject, retry_for=0.0)


def _service(workload: CountedWorkload, name: str) -> CountedService:
    ingresses = tuple((workload.ingresses or {}).get(name, ()))
    routes = tuple((workload.routes or {}).get(name, ()))
    return CountedService(workload.namespace, name, workload.services[name], workload.name, ingresses, routes)


def _worker(workload: CountedWorkload) -> Worker:
    staying = [pod for pod in workload.pods if not pod.facts.get("terminating")]
    return Worker(
        workload.name, workload.progress, {pod.name: pod.created.timestamp() for pod in staying if pod.created}
    )
