"""Start replicas for the scenarios, and wait until they serve requests. Durations are in seconds."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct, field

from simian_army.core.resilience import DEPENDENCY
from simian_army.core.values import replace
from simian_army.resilience.discovery import Peer
from simian_army.resilience.fixes import Fix
from simian_army.resilience.harness.messages import CONNECT, FORWARD, UNFINISHED, Request, Step
from simian_army.resilience.outage import Period
from simian_army.resilience.plan import Plan
from simian_army.resilience.replica import NotTested, Replica, Replicas, Setup
from simian_army.resilience.traffic import ENOUGH, Route, failed_share, finished, usual_error

RATE = 20
"""Requests per second in the startup and shutdown scenarios. Each route has only one in flight."""

PENDING_LIMIT, START_LIMIT = 120.0, 300.0
CLIENT_ERROR_LIMIT = 15.0
CANDIDATE_LIMIT = 30.0
"""How long a path that no user has chosen may take to work. A pod that is ready too early fails it at first."""

_CLIENT_ERRORS = frozenset({400, 401, 403, 404, 405})


class KilledWhileStarting(NotTested):
    """Raised if ``container`` failed a probe and was restarted before the replica could serve requests.

    The container may just be slow to start. To find out, the caller can retry with a startup probe that allows more
    time. ``attempt`` lasts from the start until the restart.
    """

    def __init__(self, container: str, attempt: Period) -> None:
        super().__init__(f"a failing probe causes container {container} to restart before it is ready")
        self.container, self.attempt = container, attempt


def first_setup(plan: Plan) -> Setup:
    """Return the setup of the first replica that a plan needs."""
    if plan.testable and all(test.name == DEPENDENCY for test in plan.tests):
        return Setup(Step(), plan.testable[0].name)
    return Setup(traffic(first_routes(plan), RATE))


def first_routes(plan: Plan) -> list[Route]:
    """Return the routes to request before anything is known about the service."""
    endpoint = plan.endpoint
    return _routes(() if endpoint.protocol == "other" else endpoint.paths)


def traffic(routes: Sequence[Route], rate: float, mode: str = FORWARD) -> Step:
    """Return a step that requests these routes, each one request at a time."""
    indexes = {route.index for route in routes}
    limits = tuple(int(index in indexes) for index in range(max(indexes, default=CONNECT) + 1))
    endless = tuple(route.index for route in routes if route.is_endless)
    return Step(mode=mode, rate=rate, limits=limits, connects=CONNECT in indexes, endless=endless)


class Bench(Struct):
    """Gives the scenarios one replica at a time, and remembers what they have learned about the service.

    - ``routes``: the routes, as the latest healthy replica served them.
    - ``announce``: a callback that tells the user what is being done.
    - ``needed``: the changes without which the service does not start. ``trial``: the fixes that are being tried.
    - ``speaks_http``: whether the port answers HTTP, once that is known.
    - ``has_served``: True once any replica has served requests.
    - ``idle``: the current replica, if it is healthy, has no proxy, and may be used by the next scenario.
    - ``has_searched``: True once a replica without a path has been examined for one.
    """

    plan: Plan
    replicas: Replicas
    routes: Sequence[Route]
    announce: Callable[[str], None]
    needed: tuple[Fix, ...] = ()
    trial: tuple[Fix, ...] = ()
    speaks_http: bool | None = None
    has_served: bool = False
    idle: Replica | None = None
    has_searched: bool = False
    _latest: Replica | None = None
    _peers: set[Peer] = field(default_factory=set)

    @property
    def lacks_path(self) -> bool:
        """True if the port serves HTTP, but there is no path to request, so connections alone prove little."""
        return not self.routes[0].path and bool(self.speaks_http or self.plan.endpoint.protocol == "http")

    @property
    def peers(self) -> set[Peer]:
        """The servers to which any replica has connected without the proxy."""
        return self._peers | {Peer(*each) for each in (self._latest.tick.network.contacted if self._latest else ())}

    def start(self, step: Step, dependency: str = "", *changes: Fix) -> Replica:
        """Return a new replica once its sidecar is running."""
        self.idle, self._peers = None, self.peers
        replica = self._latest = self.replicas.start(Setup(step, dependency, (*self.needed, *self.trial, *changes)))
        if not replica.wait_until(lambda: replica.tick.number, PENDING_LIMIT):
            raise NotTested(f"the test pod did not start within {PENDING_LIMIT:g} s: {replica.waiting_reason()}")
        if missing := replica.tick.missing_headers:
            raise NotTested(
                f"the header {missing[0]} has no value; check that its Secret and key exist in the workload's "
                "namespace, and that the value is one line of printable ASCII"
            )
        return replica

    def serve(self, dependency: str = "", *changes: Fix) -> Replica:
        """Return a new replica once it is ready and serves every route without errors.

        Raises:
            NotTested: the replica does not start, become ready or serve requests in time.
            KilledWhileStarting: a probe restarted a container during startup.
        """
        rate = self.plan.settings.rate if dependency else RATE
        replica = self.start(Step() if dependency else traffic(self.routes, rate), dependency, *changes)
        if not self.wait_for_start(replica, lambda: self._expect_running(replica) and replica.ready, START_LIMIT):
            reason, remedy = replica.waiting_reason(), self.plan.remedies.cannot_start
            raise NotTested(f"the test pod did not become ready within {START_LIMIT:g} s: {reason}; {remedy}")
        since = replica.begin(traffic(self.routes, rate)) if dependency else replica.ready
        self._wait_for_baseline(replica, since, self.plan.remedies.fails_when_proxied if dependency else "")
        self.has_served = True
        if self._finds_paths(replica):
            return self.serve(dependency, *changes)
        return replica

    def wait_for_start(self, replica: Replica, condition: Callable[[], object], seconds: float) -> bool:
        """Wait like ``Replica.wait_until``, and beyond the limit while the starting replica has an open connection.

        It may be migrating a database, which must not be interrupted.
        """

        def is_migrating() -> bool:
            return not replica.ready and bool(replica.tick.open or replica.tick.network.peers)

        while not replica.wait_until(condition, seconds):
            if not is_migrating():
                return False
            self.announce("waiting for the test pod to finish starting, because it is connected to a dependency")
        return True

    def _wait_for_baseline(self, replica: Replica, since: float, remedy: str = "") -> None:
        """Wait until every route is served, and record how. A stream that outlasts the timeout is endless."""
        routes = [replace(route, statuses=frozenset()) for route in self.routes]

        def unserved() -> list[Route]:
            requests = replica.requests(since)
            return [route for route in routes if not route.is_served(requests)]

        def endless() -> set[int]:
            return {each.route for each in replica.requests(since) if each.error == UNFINISHED and each.status < 400}

        def is_rejected(route: Route) -> bool:
            statuses = {each.status for each in finished(route.own(replica.requests(since)))}
            return bool(statuses) and statuses <= _CLIENT_ERRORS and replica.tick.time - since > CLIENT_ERROR_LIMIT

        def is_known() -> bool:
            return self._expect_running(replica) and (all(map(is_rejected, unserved())) or bool(endless()))

        replica.wait_until(is_known, self.plan.settings.request_timeout + 10)
        if streams := endless():
            self.routes = [replace(route, is_endless=route.is_endless or route.index in streams) for route in routes]
            step = traffic(self.routes, self.plan.settings.rate)._replace(abandons=True)
            self._wait_for_baseline(replica, replica.begin(step), remedy)
            return
        for route in unserved():
            requests = finished(route.own(replica.requests(since)))
            failed = f"{failed_share(requests, route.noun)} ({usual_error([r for r in requests if r.has_failed])})"
            place = f"{route.path} on port" if route.path else "port"
            raise NotTested(
                f"the baseline check failed for {place} {self.plan.endpoint.port}: {failed}; "
                f"{remedy or 'check --request, --port and --header'}"
            )
        self.routes = [_measured(route, route.streak(replica.requests(since))) for route in routes]

    def _finds_paths(self, replica: Replica) -> bool:
        """Examine a replica to which only connections are opened. Return True if it has paths to request after all."""
        endpoint = self.plan.endpoint
        if self.routes[0].path or self.has_searched:
            return False
        if endpoint.protocol == "unknown" or endpoint.paths:
            replica.begin(traffic(self.routes, self.plan.settings.rate)._replace(detects_http=True))
            if not replica.wait_until(lambda: replica.tick.speaks_http >= 0, 30):
                raise NotTested("the sidecar could not find out whether the port serves HTTP")
            self.speaks_http = bool(replica.tick.speaks_http)
        if self.lacks_path:
            candidates = (
                Route(index, each.path, found_in=each.source) for index, each in enumerate(endpoint.candidates)
            )
            working = next((route for route in candidates if self._works(replica, route)), None)
            self.routes = [working] if working else _routes(endpoint.paths)
            if endpoint.candidates and not working:
                replica.begin(traffic(self.routes, self.plan.settings.rate)._replace(abandons=True))
        self.has_searched = True
        return bool(self.routes[0].path)

    def _works(self, replica: Replica, route: Route) -> bool:
        self.announce(f"trying the path {route.path}")
        since = replica.begin(traffic([route], self.plan.settings.rate)._replace(abandons=True))

        def is_known() -> bool:
            statuses = [each.status for each in finished(route.own(replica.requests(since)))]
            is_rejected = len(statuses) >= ENOUGH and {*statuses} <= _CLIENT_ERRORS
            return self._expect_running(replica) and (is_rejected or route.is_served(replica.requests(since)))

        replica.wait_until(is_known, CANDIDATE_LIMIT)
        return route.is_served(replica.requests(since))

    def _expect_running(self, replica: Replica) -> bool:
        """Raise ``NotTested`` if a container keeps exiting, or was restarted after failing a probe.

        Otherwise, return True so that the call can be part of a condition.
        """
        if container := replica.killed_by_probe():
            answered = (each for each in replica.requests(replica.ready) if not each.has_failed)
            if replica.ready and any(answered) and not self.lacks_path:
                raise NotTested(
                    f"the baseline check failed: container {container} failed a probe and was restarted before the "
                    "test began"
                )
            raise KilledWhileStarting(container, Period(replica.started, replica.tick.time, replica.requests()))
        if replica.restarts() >= ENOUGH:
            last = replica.last_restart()
            raise NotTested(
                f"container {last.container} keeps exiting with code {last.exit_code} in the test pod; "
                f"{self.plan.remedies.cannot_start}"
            )
        return True


def _routes(paths: Sequence[str]) -> list[Route]:
    return [Route(index, path) for index, path in enumerate(paths)] or [Route()]


def _measured(route: Route, requests: Sequence[Request]) -> Route:
    # The first requests to a new replica are often much slower than the rest.
    latency = max(each.seconds for each in requests[len(requests) // 2 :])
    keeps_alive = bool(route.path) and not (route.is_endless or any(each.closes for each in requests))
    statuses = frozenset(each.status for each in requests)
    return replace(route, statuses=statuses, latency=latency, keeps_alive=keeps_alive)
