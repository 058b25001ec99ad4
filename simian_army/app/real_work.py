"""Query Prometheus for workloads' requests and progress, after a fault and in ``simian check``."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import partial

from simian_army.app.cluster import kubernetes_of
from simian_army.app.context import Context
from simian_army.app.platforms import ConnectedPlatforms
from simian_army.app.probes import ProbeFactory
from simian_army.config.changes import SecretReader
from simian_army.core.evidence.real_work import UserRequests, WorkerProgress
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value, replace
from simian_army.counters.discovery import Discovery, RecentTraffic
from simian_army.counters.presets import PRESETS
from simian_army.counters.progress import LOOKBACK, Worker, measure_progress
from simian_army.counters.request_reader import RequestReader
from simian_army.counters.request_sources import CountedService, RequestSource
from simian_army.counters.samples import Period, find_clusters, read_samples
from simian_army.counters.waiting import PROXY_TIMEOUT, RETRY_AFTER, ScrapePending, WaitLimits
from simian_army.engine.evidence.real_work import Reading
from simian_army.measuring.owner_limits import limits_of_workload
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.counted_workloads import CountedWorkload, with_entrances
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.platforms.probe_server import ProbeServer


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
    def of(cls, context: Context, connected: ConnectedPlatforms) -> Counters:
        """Return the server of a fleet that has the section."""
        loaded = context.loaded
        server = ProbeFactory(SecretReader(loaded), context.clock, connected).server("counters")
        section = loaded.settings.counters
        cluster = kubernetes_of(connected.platforms)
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
