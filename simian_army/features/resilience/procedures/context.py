"""Start replicas for the procedures, and wait until they serve requests. Durations are in seconds."""

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from statistics import median

from msgspec import Struct, field

from simian_army.core.model.resilience.names import DEPENDENCY
from simian_army.core.model.resilience.nouns import Nouns
from simian_army.core.util.values import replace
from simian_army.features.resilience.fixes import Fix
from simian_army.features.resilience.harness.messages import CONNECT, FORWARD, UNFINISHED, Request, Step
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import ENOUGH, Route, finished, usual_error
from simian_army.features.resilience.planning.discovery import Peer
from simian_army.features.resilience.planning.jobs import Job, JobTiming
from simian_army.features.resilience.planning.languages import infer_language
from simian_army.features.resilience.planning.plan import Dependency, Plan
from simian_army.features.resilience.procedures.rejections import rejection_remedy
from simian_army.features.resilience.procedures.session import LoginSession, is_rejection
from simian_army.features.resilience.procedures.writes import WriteBudget
from simian_army.features.resilience.replica import NotTested, Replica, Replicas, Setup

RATE = 20
"""Requests per second in the startup and shutdown procedures. Each route has only one in flight."""

PENDING_LIMIT = 120.0
"""How long a replica may wait for a node and its images. A longer wait says nothing about the service itself."""

START_LIMIT = 300.0
"""How long a replica may take to become ready. It is generous, so that a slow start is not taken for a failed one."""

CLIENT_ERROR_LIMIT = 12.0
"""A server may return 404 while it deploys its routes. With the next poll, a mistake is still named within 15 s."""

CANDIDATE_LIMIT = 30.0
"""How long a path that no user has chosen may take to work. A pod that is ready too early fails it at first."""

_UNTIL_TIME_LIMIT = math.inf
"""Only the run's time limit ends such a wait, and the progress line shows what is left of that."""

_CLIENT_ERRORS = frozenset({400, 401, 403, 404, 405})


class KilledWhileStarting(NotTested):
    """Raised if ``container`` failed a probe and was restarted before the replica could serve requests.

    The container may just be slow to start. To find out, the caller can retry with a startup probe that allows more
    time. ``attempt`` lasts from the start until the restart.
    """

    def __init__(self, container: str, attempt: Period, nouns: Nouns) -> None:
        super().__init__(f"a failing probe causes {nouns.container(container)} to restart before it is ready")
        self.container = container
        self.attempt = attempt


class NotServing(NotTested):
    """Raised if a running replica does not become ready or serve its routes, although no dependency is failing."""


class CredentialsRejected(NotServing):
    """Raised if a route that has worked before only returns 401, 403 or a new redirect."""


def first_setup(plan: Plan) -> Setup:
    """Return the setup of the first replica that a plan needs."""
    if plan.testable and all(test.name == DEPENDENCY for test in plan.tests):
        return Setup(Step(max_writes=plan.max_writes), plan.testable[0].name, is_disposable=True)
    return Setup(traffic(first_routes(plan), RATE)._replace(max_writes=plan.max_writes))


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


class ExperimentContext(Struct):
    """Gives the procedures one replica at a time, and remembers what they have learned about the service.

    - ``routes``: the routes, as the latest healthy replica served them.
    - ``announce``: a callback that tells the user what is being done.
    - ``needed``: the changes without which the service does not start.
    - ``fixes_under_test``: the fixes that are being verified.
    - ``speaks_http``: whether the port answers HTTP, once that is known.
    - ``breakdown``: how the service stopped working without a simulated failure, if it did.
    - ``has_searched``: True once a replica without a path has been examined for one.
    - ``has_tried_jobs``: True once a worker's job command has been tried. If it works, ``job_timing`` is set.
    - ``interrupted_job``: a job that was running when its worker was disrupted, until another job is completed.
    - ``writes``: counts the writes to all replicas. ``session``: the credentials that they get.
    - ``show_wait``: a callback that receives the arguments of ``waiting``, and an empty subject afterwards.
    """

    plan: Plan
    replicas: Replicas
    routes: Sequence[Route]
    announce: Callable[[str], None]
    needed: tuple[Fix, ...] = ()
    fixes_under_test: tuple[Fix, ...] = ()
    speaks_http: bool | None = None
    breakdown: str = ""
    has_searched: bool = False
    has_tried_jobs: bool = False
    job_timing: JobTiming | None = None
    interrupted_job: Job | None = None
    writes: WriteBudget = field(default_factory=WriteBudget)
    session: LoginSession = field(default_factory=LoginSession)
    show_wait: Callable[[str, float], None] = lambda _subject, _seconds: None
    _latest: Replica | None = None
    _setup: Setup = Setup(Step())
    _idle: Replica | None = None
    _served: set[str] = field(default_factory=set)
    _peers: set[Peer] = field(default_factory=set)
    _warnings: tuple[str, ...] = ()

    @property
    def nouns(self) -> Nouns:
        """The terms that messages use for a replica."""
        return self.plan.nouns

    @property
    def paths(self) -> tuple[str, ...]:
        """The routes' paths; empty if only connections are opened."""
        return tuple(route.path for route in self.routes if route.path)

    @property
    def has_served(self) -> bool:
        """True once any replica has served its routes, or a worker has been shown to complete jobs."""
        return bool(self._served or self.job_timing)

    @property
    def has_seen_all_peers(self) -> bool:
        """True if a route that does real work was served, on a kernel that would have shown its connections."""
        is_exercised = self.has_served and any(route.path and not route.is_probe for route in self.routes)
        return is_exercised and self._latest is not None and self._latest.tick.network.sees_closed

    @property
    def lacks_path(self) -> bool:
        """True if the port serves HTTP, but there is no path to request, so connections alone prove little."""
        return not self.routes[0].path and bool(self.speaks_http or self.plan.endpoint.protocol == "http")

    @property
    def peers(self) -> set[Peer]:
        """The servers to which any replica has connected without the proxy."""
        return self._peers | {Peer(*each) for each in (self._latest.tick.network.contacted if self._latest else ())}

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings of all replicas so far."""
        return (*self._warnings, *(self._latest.warnings if self._latest else ()))

    def warn(self, warning: str) -> None:
        """Add a warning to the report."""
        self._warnings += (warning,)

    def offer(self, replica: Replica) -> None:
        """Let the next experiment ``take`` the current replica, which is healthy."""
        self._idle = replica

    def take(self, dependency: str = "", *changes: Fix) -> Replica | None:
        """Return the offered replica, if it proxies this dependency and has these changes."""
        idle = self._idle
        self._idle = None
        wanted = (dependency, (*self.needed, *self.fixes_under_test, *changes))
        return idle if (self._setup.dependency, self._setup.fixes) == wanted else None

    def discard(self) -> None:
        """Make the next experiment start a fresh replica."""
        self._idle = None

    def snapshot(self) -> ExperimentContext:
        """Return a copy to ``restore``."""
        return replace(self, _served=set(self._served))

    def restore(self, snapshot: ExperimentContext) -> None:
        """Forget how the service has behaved since the snapshot, and discard the current replica."""
        self.routes = snapshot.routes
        self.needed = snapshot.needed
        self.speaks_http = snapshot.speaks_http
        self.breakdown = snapshot.breakdown
        self.has_searched = snapshot.has_searched
        self.session.headers = snapshot.session.headers
        self._served = snapshot._served
        self._peers = self._peers | snapshot.peers
        self.discard()

    @contextmanager
    def trying(self, fixes: tuple[Fix, ...]) -> Iterator[None]:
        """Start all replicas with these fixes meanwhile."""
        self.fixes_under_test = fixes
        self.announce("")
        try:
            yield
        finally:
            self.fixes_under_test = ()

    @contextmanager
    def waiting(self, subject: str, seconds: float) -> Iterator[None]:
        """Show that the block waits up to ``seconds`` for ``subject``, such as ``the process to recover``."""
        self.show_wait(subject, max(0.0, seconds))
        try:
            yield
        finally:
            self.show_wait("", 0.0)

    @contextmanager
    def turn_to_fill(self, replica: Replica, dependency: Dependency) -> Iterator[None]:
        """Wait until no other test is filling a pool to this dependency, and keep the others waiting meanwhile."""
        lock = replica.progress.pool_lock(dependency.server or dependency.name)
        if not lock.acquire(blocking=False):
            subject = f"another test to finish its burst to {dependency.label}"
            self.announce(f"waiting for {subject}")
            replica.wait_for(subject, lambda: lock.acquire(blocking=False), _UNTIL_TIME_LIMIT)
        try:
            yield
        finally:
            lock.release()

    def start(self, step: Step, dependency: str = "", *changes: Fix, will_stop: bool = False) -> Replica:
        """Return a new replica once its sidecar is running. Set ``will_stop`` to observe a proxied one's shutdown.

        Its requests get the headers of the last login.
        """
        self.discard()
        self._peers = self.peers
        self._warnings = self.warnings
        fixes = (*self.needed, *self.fixes_under_test, *changes)
        step = step._replace(max_writes=self.writes.allowance(), headers=self.session.headers)
        self._setup = Setup(step, dependency, fixes, is_disposable=bool(dependency) and not will_stop)
        replica = self._latest = self.replicas.start(self._setup, self.waiting)
        replica.mode = step.mode
        self.writes.track(replica)
        if step.mode != FORWARD:  # any other replica first has to pass its baseline
            self.session.watch(replica, self.routes)
        if not replica.wait_for(f"the {self.nouns.test_replica} to start", lambda: replica.tick.number, PENDING_LIMIT):
            raise NotTested(
                f"the {self.nouns.test_replica} did not start within {PENDING_LIMIT:g} s: {replica.waiting_reason()}"
            )
        if missing := replica.tick.missing_headers:
            raise NotTested(
                f"the header {missing[0]} has no value; check that its Secret and key exist in the workload's "
                "namespace, and that the value is one line of printable ASCII"
            )
        return replica

    def serve(self, dependency: str = "", *changes: Fix, will_stop: bool = False, logs_in: bool = True) -> Replica:
        """Return a new replica once it is ready and serves every route without errors.

        Any login command runs before the first request, unless ``logs_in`` is False.

        Raises:
            NotTested: the replica does not start, become ready or serve requests in time.
            KilledWhileStarting: a probe restarted a container during startup.
        """
        logs_in = logs_in and bool(self.plan.options.login)
        waits_until_ready = bool(dependency) or logs_in
        requests = traffic(self.routes, self.plan.settings.rate if dependency else RATE)
        step = Step() if waits_until_ready else requests
        replica = self.start(step, dependency, *changes, will_stop=will_stop)
        with self._noting_breakdown(replica):
            if not self.wait_for_start(replica, lambda: self._expect_running(replica) and replica.ready, START_LIMIT):
                raise NotServing(
                    f"the {self.nouns.test_replica} did not become ready within {START_LIMIT:g} s: "
                    f"{replica.waiting_reason()}; {self.plan.remedies.cannot_start}"
                )
            if logs_in:
                self.session.headers = replica.log_in()
            since = (
                replica.begin(requests._replace(headers=self.session.headers)) if waits_until_ready else replica.ready
            )
            self._wait_for_baseline(replica, since)
        if self._finds_paths(replica):
            return self.serve(dependency, *changes, will_stop=will_stop, logs_in=logs_in)
        self.session.watch(replica, self.routes)
        self._served.add(dependency)
        replica.note_healthy_start()
        if language := infer_language(replica.programs()):  # a command such as `make run` does not show it
            self.plan = replace(self.plan, language=language)
        return replica

    def expect_serving(self, replica: Replica) -> None:
        """Wait until the current replica serves every route again, after errors that no simulated failure explains.

        Raises:
            NotTested: the errors continue.
        """
        with self._noting_breakdown(replica):
            self._wait_for_baseline(replica, replica.begin(traffic(self.routes, self.plan.settings.rate)))

    def wait_for_start(self, replica: Replica, condition: Callable[[], object], seconds: float) -> bool:
        """Wait like ``Replica.wait_until``, and beyond the limit while the starting replica keeps a dependency busy.

        It may be migrating a database, which must not be interrupted.
        """

        def is_migrating() -> bool:
            return not replica.ready and replica.tick.is_busy

        subject = f"the {self.nouns.replica} to become ready"
        is_met = replica.wait_for(subject, condition, seconds)
        if not is_met and is_migrating():
            self.announce(
                f"waiting for the {self.nouns.test_replica} to finish starting, because it may be migrating a database"
            )
            replica.wait_for("a possible migration", lambda: condition() or not is_migrating(), _UNTIL_TIME_LIMIT)
            return replica.wait_for(subject, condition, CANDIDATE_LIMIT)
        return bool(condition())

    @contextmanager
    def _noting_breakdown(self, replica: Replica) -> Iterator[None]:
        """Set ``breakdown`` if the current replica fails to do what an equal one has done before."""
        dependency = self._setup.dependency
        try:
            yield
        except KilledWhileStarting:
            raise
        except NotTested as error:
            if isinstance(error, CredentialsRejected) and self.plan.options.login:  # another login may help
                raise
            is_broken = isinstance(error, NotServing) or bool(replica.restarts())
            if is_broken and self.has_served and not self.fixes_under_test:
                if not dependency or dependency in self._served:
                    self.breakdown = (
                        f"the service worked at first, and then stopped without a simulated failure: {error}"
                    )
                else:  # the proxy may be the cause, as it is if a certificate does not match
                    with suppress(NotTested):
                        self.serve()
            raise

    def _remedy(self) -> str:
        dependency = self._setup.dependency
        if dependency in self._served:
            return "check the service and its real dependencies, and run the test again"
        return (dependency and self.plan.remedies.fails_when_proxied) or "check --request, --port and --header"

    def _expiry_remedy(self) -> str:
        if self.plan.options.login:
            return "the service rejects the credentials from --login"
        remedy = "use ones that last longer" if self.plan.has_manifest else "renew them with --login COMMAND"
        return f"the credentials have probably expired, so {remedy}"

    def _wait_for_baseline(self, replica: Replica, since: float) -> None:
        """Wait until every route is served, and record how. A stream that outlasts the timeout is endless.

        The first baseline's statuses stay binding. Otherwise a control that only redirects to a login would pass.
        """
        routes = self.routes

        def unserved() -> list[Route]:
            requests = replica.requests(since)
            return [route for route in routes if not route.is_served(requests)]

        def endless() -> set[int]:
            return {each.route for each in replica.requests(since) if each.error == UNFINISHED and each.status < 400}

        def is_rejected(route: Route) -> bool:
            requests = finished(route.own(replica.requests(since)))
            is_constant = all(request.status in _CLIENT_ERRORS or is_rejection(route, request) for request in requests)
            return bool(requests) and is_constant and replica.tick.time - since > CLIENT_ERROR_LIMIT

        def is_known() -> bool:
            self.writes.expect_accepted(routes)
            return self._expect_running(replica) and (all(map(is_rejected, unserved())) or bool(endless()))

        replica.wait_for("successful responses", is_known, self.plan.settings.request_timeout + 10)
        if streams := endless():
            self.routes = [replace(route, is_endless=route.is_endless or route.index in streams) for route in routes]
            step = traffic(self.routes, self.plan.settings.rate)._replace(abandons=True)
            self._wait_for_baseline(replica, replica.begin(step))
            return
        for route in unserved():
            requests = finished(route.own(replica.requests(since)))
            failures = [request for request in requests if not route.works(request)]
            failed = f"{len(failures)} of {len(requests)} {route.noun} failed ({usual_error(failures)})"
            port = self.plan.endpoint.port_name
            place = f"{route.path} on {port}" if route.path else port
            if requests and is_rejection(route, requests[-1]):
                raise CredentialsRejected(f"the baseline check failed for {place}: {failed}; {self._expiry_remedy()}")
            may_be_proxy = self._setup.dependency and not {each.status for each in requests} <= _CLIENT_ERRORS
            remedy = "" if self.has_served or may_be_proxy else rejection_remedy(route, requests)
            raise NotServing(f"the baseline check failed for {place}: {failed}; {remedy or self._remedy()}")
        self.routes = [_measured(route, route.streak(replica.requests(since))) for route in routes]

    def _finds_paths(self, replica: Replica) -> bool:
        """Examine a replica to which only connections are opened. Return True if it has paths to request after all."""
        endpoint = self.plan.endpoint
        if self.routes[0].path or self.has_searched:
            return False
        if endpoint.protocol == "unknown" or endpoint.paths:
            replica.begin(traffic(self.routes, self.plan.settings.rate)._replace(detects_http=True))
            if not replica.wait_until(lambda: replica.tick.speaks_http >= 0, 30):
                raise NotTested(f"the {self.nouns.proxy} could not find out whether the port serves HTTP")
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

        replica.wait_for(f"{route.path} to work", is_known, CANDIDATE_LIMIT)
        return route.is_served(replica.requests(since))

    def _expect_running(self, replica: Replica) -> bool:
        """Raise ``NotTested`` if a container keeps exiting, or was restarted after failing a probe.

        Otherwise, return True so that the call can be part of a condition.
        """
        if container := replica.killed_by_probe():
            answered = (each for each in replica.requests(replica.ready) if not each.has_failed)
            if replica.ready and any(answered) and not self.lacks_path:
                raise NotTested(
                    f"the baseline check failed: {self.nouns.container(container)} failed a probe and was restarted "
                    "before the test began"
                )
            attempt = Period(replica.started, replica.tick.time, replica.requests())
            raise KilledWhileStarting(container, attempt, self.nouns)
        if replica.restarts() >= ENOUGH:
            last = replica.last_restart()
            raise NotTested(
                f"{self.nouns.container(last.container)} keeps exiting with code {last.exit_code}; "
                f"{self.plan.remedies.cannot_start}"
            )
        return True


def _routes(paths: Sequence[str]) -> list[Route]:
    return [Route(index, path) for index, path in enumerate(paths)] or [Route()]


def _measured(route: Route, requests: Sequence[Request]) -> Route:
    # The first requests to a new replica are often much slower than the rest.
    latency = max(each.seconds for each in requests[len(requests) // 2 :])
    keeps_alive = bool(route.path) and not (route.is_endless or any(each.closes for each in requests))
    return replace(
        route,
        statuses=route.statuses or frozenset(each.status for each in requests),
        latency=latency,
        usual_latency=median(request.seconds for request in requests),
        keeps_alive=keeps_alive,
        location=requests[-1].location,
        sizes=frozenset(each.unframed for each in requests if each.unframed >= 0),
    )
