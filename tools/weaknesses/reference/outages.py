"""Observe a real replica while one of its dependencies really fails. Requests go to the pod, ready or not."""

from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from itertools import pairwise, takewhile
from statistics import median

from msgspec.structs import replace

from tools.cluster.waiting import CLOCK, pause
from tools.weaknesses.balancer import Balancer
from tools.weaknesses.reference.client import MAX_OUTSTANDING, Connection, Load, Request
from tools.weaknesses.reference.criteria import HANG_LIMIT, RECONNECT_LIMIT, by_probe, is_dispensable, uses_dependency
from tools.weaknesses.reference.facts import (
    OK,
    DependencyFacts,
    Failover,
    Outage,
    PileUp,
    Recovery,
    Route,
    StartInOutage,
    WithoutBackend,
)
from tools.weaknesses.reference.replica import SLOW, START_LIMIT, Replica
from tools.weaknesses.reference.server import PAUSE, FailingServer

Failure = Callable[[], AbstractContextManager[None]]

STOPPED = 45
"""Connections are refused for as long as in a test with default settings, or longer if a probe needs that."""
STOPPED_AT_START = 60
"""A new pod gets this many seconds more than usual to start without its dependency."""
FROZEN = 75
"""Long enough for lone requests to use up a pool, and then to need a new connection."""
BURST = 20
"""The concurrent requests that fill a pool, as in a test with default settings."""
RATE = 5
"""Requests a second, for all routes together."""
LEAD = 3
"""Seconds of requests before a failure, so that it meets connections that are in use."""
STEADY = 10
"""A route has recovered, or a new pod serves, once that has lasted for this many seconds."""
SAMPLE = 10
"""The requests over which a route's calls are averaged."""
GIVE_UP = HANG_LIMIT + 5
"""Clients disconnect after this many seconds, which frees the connection in some drivers."""


class DependencyObserver:
    """Runs the failures of one dependency in turn. Once a probe has hidden a fact, it uses a copy without liveness."""

    def __init__(self, workload: Replica, server: FailingServer) -> None:
        self._workload = workload
        self._server = server
        self._template = workload.template
        self._used: list[str] = []

    def observe_probes(self) -> DependencyFacts:
        """Observe the failures that show how the probes react: a stopped server, and requests that pile up."""
        return self._explain_readiness(self._add_pile_up(self._observe_stopped()))

    def observe_all(self) -> DependencyFacts:
        """Observe every failure.

        Lone requests come before the pile-up and get no burst, because a full pool hides a missing connect timeout.
        """
        facts = self._observe_stopped()
        used = self._used
        frozen = {path: self._unhidden(partial(self._hang, self._server.frozen, path)) for path in used}
        cut_off = self._unhidden(partial(self._hang, self._server.cut_off, used[0])) if used else None
        facts = self._add_pile_up(facts)
        start = self._workload.observe(self._start_in_outage, self._template)
        failover = self._unhidden(self._fail_over) if used else None
        return self._explain_readiness(replace(facts, frozen=frozen, cut_off=cut_off, start=start, failover=failover))

    def observe_without_backend(self, balancer: Balancer) -> WithoutBackend:
        """Observe a load balancer whose backend is down. Call this after ``observe_all``."""
        workload = self._workload
        outage = workload.observe(partial(self._take_down, balancer.without_backend), self._template)
        if outage.restart:
            return WithoutBackend(outage)

        def count_calls() -> WithoutBackend:
            healthy = {path: self._calls_per_request(balancer, path) for path in self._used}
            with balancer.without_backend():
                pause(STEADY)  # until its health check has failed, the balancer retries instead of responding
                failing = {path: self._calls_per_request(balancer, path) for path in self._used}
            return WithoutBackend(outage, healthy, failing)

        return workload.observe(count_calls, self._template)

    def _calls_per_request(self, balancer: Balancer, path: str) -> float:
        pause(1)  # a call is logged only after its response
        before = balancer.count_calls()
        for _ in range(SAMPLE):
            Connection(self._workload.target()).get(path, GIVE_UP)
        pause(1)
        return (balancer.count_calls() - before) / SAMPLE

    def _observe_stopped(self) -> DependencyFacts:
        workload = self._workload
        routes = workload.observe(lambda: {path: self._measure_traffic(path) for path in workload.paths})
        self._used = [path for path, route in routes.items() if uses_dependency(route)]
        stopped = workload.observe(self._stop)
        if not by_probe(stopped.restart):
            return DependencyFacts(routes, stopped)
        self._drop_liveness()
        return DependencyFacts(routes, workload.observe(self._stop, self._template), stopped.restart)

    def _add_pile_up(self, facts: DependencyFacts) -> DependencyFacts:
        paths = self._workload.paths
        if not facts.liveness_restart:
            self._template = self._workload.template
        frozen = self._observe_load(self._server.frozen, paths)
        if not by_probe(frozen.restart):
            return replace(facts, pile_up=PileUp(frozen))
        healthy_dependency = self._observe_load(nullcontext, paths)
        no_requests = self._observe_load(self._server.frozen, ())
        self._drop_liveness()
        without_liveness = self._observe_load(self._server.frozen, paths)
        return replace(facts, pile_up=PileUp(frozen, healthy_dependency, no_requests, without_liveness))

    def _explain_readiness(self, facts: DependencyFacts) -> DependencyFacts:
        """Find out whether the readiness probe needs the dependency, or only found all workers occupied."""
        server = self._server
        was_unready = any(each.unready_after is not None for each in facts.failures)
        is_unexplained = was_unready and facts.stopped.unready_after is None
        if not (is_unexplained and is_dispensable(facts, is_optional=server.is_optional)):
            return facts
        controls = [self._observe_load(failure, ()) for failure in (server.frozen, server.cut_off)]
        return replace(facts, without_requests=controls)

    def _observe_load(self, failure: Failure, paths: Sequence[str]) -> Outage:
        return self._workload.observe(partial(self._under_load, failure, paths), self._template)

    def _drop_liveness(self) -> None:
        self._template = self._workload.variant(livenessProbe=None)

    def _unhidden[T: (Outage, Failover)](self, scenario: Callable[[], T]) -> T:
        """Observe a scenario, and again without the liveness probe if that cut it short."""
        found = self._workload.observe(scenario, self._template)
        if not by_probe(found.restart):
            return found
        self._drop_liveness()
        return self._workload.observe(scenario, self._template)

    def _measure_traffic(self, path: str) -> Route:
        received = self._server.received_segments
        seconds = self._workload.baselines[path].seconds
        busy = []
        idle = []
        for _ in range(3 if seconds > SLOW else 9):
            before = received()
            request = Connection(self._workload.target()).get(path, GIVE_UP)
            pause(0.1)
            between = received()
            pause(request.seconds + 0.1)
            busy.append(between - before)
            idle.append(received() - between)
        return Route(round(seconds, 2), median(busy), median(idle))

    def _fill_pool(self) -> int | None:
        """Send a burst while the server is paused, so that no two requests can share a pooled connection.

        Return the number of connections that are open afterwards, or None if no route uses the dependency.
        """
        if not self._used:
            return None
        workload = self._workload
        fastest = min(self._used, key=lambda path: workload.baselines[path].seconds)
        for _ in range(2):  # a server that still has to start its threads may not reach the pool in the first pause
            with Load() as load:
                with self._server.frozen():
                    load.burst(workload.target(), fastest, BURST, GIVE_UP)
                    pause(PAUSE)
                load.finish()
        return self._server.open_connections()

    def _probe_window(self) -> int:
        return max(map(self._workload.probe_window, ("livenessProbe", "readinessProbe")))

    def _stop(self) -> Outage:
        return self._take_down(self._server.stopped)

    def _take_down(self, failure: Failure) -> Outage:
        workload = self._workload
        seconds = max(STOPPED, self._probe_window())
        since = CLOCK.monotonic()
        with Load() as load:
            for path in workload.paths:
                load.one_at_a_time(workload.target(), path, 0.5, max(seconds + LEAD, GIVE_UP))
            pause(LEAD)
            connections = self._fill_pool()
            with failure():
                outage = self._hold(load, seconds, since)
            return self._add_recovery(replace(outage, connections=connections), since)

    def _under_load(self, failure: Failure, paths: Sequence[str]) -> Outage:
        workload = self._workload
        seconds = MAX_OUTSTANDING / RATE + max(self._probe_window(), 20) + 5
        unused = [path for path in paths if path not in self._used]
        since = CLOCK.monotonic()
        with Load() as load, Load() as bystanders:
            self._send_at_rate(load, [path for path in paths if path in self._used])
            pause(LEAD)
            connections = self._fill_pool() if paths else None
            for path in unused:
                bystanders.one_at_a_time(workload.target(), path, 1, GIVE_UP)
            with failure():
                outage = self._hold(load, seconds, since)
                watched = {path: workload.tally(bystanders.requests(path)) for path in unused}
            return self._add_recovery(replace(outage, routes=outage.routes | watched, connections=connections), since)

    def _hang(self, failure: Failure, path: str) -> Outage:
        """Send one request at a time. The failure lasts until one has no timeout, or its length is known."""

        def is_known() -> bool:
            *ended, last = (request.seconds for request in load.requests())
            longest = max(ended, default=0)
            is_over = CLOCK.monotonic() - began >= FROZEN and last <= longest + 1
            return is_over or max(longest, last) > HANG_LIMIT + 1

        since = CLOCK.monotonic()
        with Load() as load:
            load.one_at_a_time(self._workload.target(), path, 1 / RATE, GIVE_UP)
            pause(LEAD + self._workload.baselines[path].seconds)
            with failure():
                began = CLOCK.monotonic()
                outage = self._hold(load, FROZEN + GIVE_UP, since, is_known)
            return self._add_recovery(outage, since)

    def _start_in_outage(self) -> StartInOutage:
        workload = self._workload
        usual = workload.pod.readiness[0][0] - workload.pod.created
        with self._server.stopped():
            pod = workload.replace_pod()
            serving_since = None
            end = CLOCK.monotonic() + usual + STOPPED_AT_START
            while not (restart := pod.first_restart(pod.created)):
                now = CLOCK.monotonic()
                serving_since = (serving_since or now) if pod.is_ready and self._responds() else None
                if now > (serving_since + STEADY if serving_since else end):
                    break
                pause(1)
        returned = CLOCK.monotonic()
        served_after = round(serving_since - pod.created, 1) if serving_since and not restart else None
        # The limit also covers the kubelet's back-off after a crash, and the start itself.
        works = workload.works_within(RECONNECT_LIMIT + usual)
        return StartInOutage(served_after, restart, round(CLOCK.monotonic() - returned, 1) if works else None)

    def _responds(self) -> bool:
        """Return whether the pod accepts a request. Whether a route works without the dependency is another cell."""
        return Connection(self._workload.target()).get(self._workload.paths[0], 3).end in ("answered", "unanswered")

    def _fail_over(self) -> Failover:
        workload = self._workload
        pod = workload.pod
        since = CLOCK.monotonic()
        with self._server.with_standby(), Load() as load:
            self._send_at_rate(load, self._used)
            pause(LEAD)
            connections = self._fill_pool()
            with self._server.failed_over():
                began = CLOCK.monotonic()
                routes = self._wait_for_recovery(load, since)
                load.stop()
                failover = Failover(
                    routes,
                    pod.first_restart(since),
                    unready_after=pod.unready_after(since),
                    stays_unready=not pod.is_ready,
                    longest_silence=longest_silence(load.requests(), began, CLOCK.monotonic()),
                    connections=connections,
                )
                has_recovered = pod.is_ready and all(route.after is not None for route in routes.values())
                if has_recovered or by_probe(failover.restart):
                    return failover
                workload.replace_pod()
                return replace(failover, fresh_pod_works=workload.becomes_healthy(START_LIMIT))

    def _send_at_rate(self, load: Load, paths: Collection[str]) -> None:
        """Send ``RATE`` requests a second. To stay within the pod's capacity, a slow route gets one at a time."""
        seconds = {path: self._workload.baselines[path].seconds for path in paths}
        slow = {path: 1.25 * seconds[path] for path in paths if seconds[path] > SLOW}
        left = RATE - sum(1 / interval for interval in slow.values())
        for path in paths:
            interval = slow.get(path) or (len(paths) - len(slow)) / left
            load.at_a_fixed_rate(self._workload.target(), path, interval, GIVE_UP)

    def _hold(self, load: Load, seconds: float, since: float, is_known: Callable[[], bool] = bool) -> Outage:
        """Wait while a failure lasts, unless a probe has killed the container after ``since``. Then stop the load."""
        pod = self._workload.pod
        began = CLOCK.monotonic()
        while CLOCK.monotonic() < began + seconds and not by_probe(pod.first_restart(since)) and not is_known():
            pause(1)
        load.stop()
        during = [request for request in load.requests() if request.ended > began]
        paths = dict.fromkeys(request.path for request in during)
        routes = {path: self._workload.tally(each for each in during if each.path == path) for path in paths}
        return Outage(round(CLOCK.monotonic() - began, 1), routes)

    def _add_recovery(self, outage: Outage, since: float) -> Outage:
        """Watch the pod now that its dependency is back, and add its history from ``since``.

        If the pod does not recover, the next scenario is the control: it fails unless a new pod works.
        """
        pod = self._workload.pod
        if not pod.first_restart(since):
            with Load() as load:
                self._send_at_rate(load, self._used)
                recovery = self._wait_for_recovery(load, since)
            if not pod.first_restart(since):
                outage = replace(outage, recovery=recovery, stays_unready=not pod.is_ready)
        return replace(outage, restart=pod.first_restart(since), unready_after=pod.unready_after(since))

    def _wait_for_recovery(self, load: Load, since: float) -> dict[str, Recovery]:
        """Wait until the pod is ready and its routes work steadily, a probe kills it, or the time limit has passed."""
        workload = self._workload
        paths = self._used
        began = CLOCK.monotonic()
        recovered: dict[str, Recovery] = {}
        while CLOCK.monotonic() < began + RECONNECT_LIMIT:
            if len(recovered) == len(paths) and workload.pod.is_ready:
                break
            pause(1)
            if by_probe(workload.pod.first_restart(since)):
                break
            for path in set(paths) - set(recovered):
                if first := self._first_of_steady_successes([r for r in load.requests(path) if r.ended > began]):
                    recovered[path] = Recovery(round(first.ended - began, 1))
        half = began + RECONNECT_LIMIT / 2

        def last_half(path: str) -> Recovery:
            return Recovery(None, workload.tally(each for each in load.requests(path) if each.ended > half))

        return {path: recovered.get(path) or last_half(path) for path in paths}

    def _first_of_steady_successes(self, requests: list[Request]) -> Request | None:
        """Return the request since which all have succeeded, if that was ``STEADY`` seconds ago or more."""
        while requests and requests[-1].end == "unanswered":
            requests.pop()
        streak = list(takewhile(lambda request: self._workload.outcome(request) == OK, reversed(requests)))
        return streak[-1] if streak and streak[0].ended - streak[-1].ended >= STEADY else None


def longest_silence(requests: Sequence[Request], began: float, ended: float) -> float:
    """Return the longest part of a period in which the server ended no request, in seconds."""
    ends = sorted(each.ended for each in requests if each.end != "unanswered" and each.ended > began)
    return round(max(later - earlier for earlier, later in pairwise([began, *ends, ended])), 1)
