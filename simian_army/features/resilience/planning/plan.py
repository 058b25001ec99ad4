"""The tests planned for one service, and how long they should take. Durations are in seconds."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

from simian_army.core.model.resilience.discovery import Need, RequestPath, Source
from simian_army.core.model.resilience.model import Detail, OpeningNote, ResilienceTest
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.model.resilience.nouns import POD, Nouns
from simian_army.core.model.resilience.routes import GET, HttpRequest
from simian_army.core.model.resilience.settings import OUTAGE, SHORTEST_TIME_LIMIT, ResilienceSettings
from simian_army.core.util.text import counted
from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.jobs import Jobs
from simian_army.features.resilience.planning.languages import Language
from simian_army.features.resilience.planning.libraries import Library
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.software import Software, identify

CLUSTER_ONLY = "this depends on the pod's manifest, so test the Deployment in a cluster"
NOT_RUN = "the test has not run"

MAX_DEPENDENCIES = 10
"""Each further dependency adds minutes to a run."""

UNKNOWN_PORT = -1
"""The port of a local process whose replicas get or choose theirs only when they start."""

_EXPECTED = {STARTUP: 15, SHUTDOWN: 15, DEPENDENCY: 215}
"""Without the outage, and with probes that have the default timing."""

_EXPECTED_PER_ROUTE = 85
"""For each route after the first, because some failures are tried once per route."""

_EXPECTED_DEMOTION = 20
"""Only a process or a Compose service that gets requests has this experiment."""

_EXPECTED_SEARCH = 15
"""To find a path that works, or the dependencies of a service that names none."""

_MAX_CANDIDATES = 4
"""Enough for ``/`` and the paths of a container's three probes."""

_LIFECYCLE_LIMIT = 600
"""The part of the time limit that does not grow with the dependencies, for the startup and shutdown tests."""

_LONGEST_LIMIT = 4 * 3600
"""A stuck run keeps its replica until the limit, and the worst cases of many dependencies add up to far longer."""

_HANGS_PER_ROUTE = 2
"""A route without timeouts hangs twice: when the dependency stops responding, and when it is unreachable."""

_FAILED_RECOVERIES = 4
"""The time limit allows for three failed recoveries of a running replica, and one of a newly started replica."""

_LIFECYCLE_WRITES = 3000
"""For the startup or the shutdown test: 150 s of their traffic, which allows for late readiness and a fix's trial."""

_WRITE_MARGIN = 4
"""A dependency test takes about this many times longer than usual if a weak service uses up every wait."""


class Endpoint(Value):
    """The port of a replica that gets the test traffic, and the URL paths that are requested there.

    - ``protocol``: what the manifest says about the port. If it is ``other``, the paths are used only if the port
      answers HTTP after all.
    - ``readiness_paths``: the paths that a readiness probe requests on this port.
    - ``source``: where the paths were given.
    - ``candidates``: if no path was given, those to try in turn. The tests request the first one that works.
    - ``requests``: the request behind each of the ``paths``, which are route names. GET routes do not need this.
    """

    port: int
    paths: tuple[str, ...] = ()
    protocol: Literal["http", "other", "unknown"] = "unknown"
    readiness_paths: tuple[str, ...] = ()
    source: Source = Source("option", "--request")
    candidates: tuple[RequestPath, ...] = ()
    requests: tuple[HttpRequest, ...] = ()

    @property
    def port_name(self) -> str:
        """The port, as messages name it."""
        return "the service's port" if self.port == UNKNOWN_PORT else f"port {self.port}"

    @property
    def given(self) -> tuple[RequestPath, ...]:
        """The paths that were given, with their source."""
        return tuple(RequestPath(path, self.source) for path in self.paths)

    @property
    def possible_paths(self) -> Sequence[str]:
        """The path of each route that the sidecar may request, by the route's index."""
        return self.paths or [candidate.path for candidate in self.candidates]

    @property
    def possible_requests(self) -> Sequence[HttpRequest]:
        """The request of each route, by the route's index."""
        return self.requests or [HttpRequest(GET, path) for path in self.possible_paths]

    @property
    def writes(self) -> list[str]:
        """The names of the routes that may change data."""
        return [request.name for request in self.requests if request.is_write]


def candidate_paths(probes: Iterable[RequestPath]) -> tuple[RequestPath, ...]:
    """Return the paths to try if none was given: ``/``, and then those of the probes, each only once."""
    by_path: dict[str, RequestPath] = {}
    for probe in probes:
        by_path.setdefault(probe.path, probe)
    root = by_path.pop("/", RequestPath("/", Source("default")))
    candidates = (root, *by_path.values())
    return candidates[:_MAX_CANDIDATES]


class Dependency(Value):
    """A service that the workload depends on.

    - ``problem``: why it cannot be tested; empty if it can.
    - ``source``: where it was found. If there are several places, an option comes first, then an annotation.
    - ``addresses``: its known IP addresses. A connection to one of them bypasses the proxy.
    - ``backends``: the IP addresses of its Service's endpoints; empty if they are unknown.
    - ``server``: identifies the real server, and is the same for all workloads and namespaces that use it.
    - ``scheme``: the scheme of the URL in which it was found, if any.
    """

    name: str
    need: Need = ""
    ports: tuple[int, ...] = ()
    problem: str = ""
    source: Source = Source("option", "--dependency")
    addresses: tuple[str, ...] = ()
    backends: tuple[str, ...] = ()
    server: str = ""
    scheme: str = ""

    @property
    def software(self) -> Software | None:
        """The kind of server, if the scheme or the port shows it."""
        return identify(self.scheme, self.ports)

    @property
    def label(self) -> str:
        """Its name in messages, such as ``PostgreSQL at localhost:5432``. Options and stored results use ``name``."""
        if not self.software:
            return self.name
        lacks_port = len(self.ports) == 1 and ":" not in self.name
        address = f"{self.name}:{self.ports[0]}" if lacks_port else self.name
        return f"{self.software.name} at {address}"

    @property
    def test(self) -> ResilienceTest:
        """Its test, which has no result yet."""
        return ResilienceTest(
            DEPENDENCY,
            self.name,
            self.problem or NOT_RUN,
            source=self.source,
            is_service=bool(self.addresses),  # only a Service has known addresses
            label=self.label if self.software else "",
        )


class Remedies(Value):
    """The next steps to suggest if a replica cannot be tested. The defaults are for a test pod."""

    cannot_start: str = "check that the workload can start new pods"
    not_connected: str = "check that the pod connects by a host name without a trailing dot"
    unreachable: str = "check that the dependency is up and not blocked by a network policy"
    fails_when_proxied: str = ""


class Plan(Value):
    """The tests of one service.

    - ``exempt``: describes the exemptions that apply to the service, keyed by weakness ID.
    - ``unobservable``: why this kind of replica cannot show a weakness, keyed by its ID. Tests can pass without these.
    - ``has_manifest``: False if there is no manifest that a fix could change.
    - ``watches_connections``: True if the servers to which a replica connects are added to the dependencies.
    - ``delayable``: if the shutdown test runs without dependency tests, the dependencies whose replies it may delay.
    - ``failures``: the names of the only failures to try; empty for all. ``fills_pool``: one of them sends a burst.
    - ``nouns``: the terms that messages use for a replica. ``language``: the service's programming language.
    - ``libraries``: those that the project's package manifests list.
    - ``jobs``: submits the jobs with which a queue worker is tested; None for a service that gets requests.
    - ``options``: the user's or the monkey's options, which may contain credentials.
    """

    endpoint: Endpoint
    names: Sequence[str] = (STARTUP, SHUTDOWN, DEPENDENCY)
    dependencies: Sequence[Dependency] = ()
    settings: ResilienceSettings = ResilienceSettings()
    exempt: Mapping[str, str] = {}
    unobservable: Mapping[str, str] = {}
    has_manifest: bool = True
    remedies: Remedies = Remedies()
    watches_connections: bool = False
    delayable: Sequence[Dependency] = ()
    failures: Sequence[str] = ()
    fills_pool: bool = True
    nouns: Nouns = POD
    language: Language = ""
    libraries: frozenset[Library] = frozenset()
    jobs: Jobs | None = None
    options: TestOptions = TestOptions()

    @property
    def tests(self) -> tuple[ResilienceTest, ...]:
        """The planned tests, none of which has a result yet."""
        lifecycle_tests = [ResilienceTest(name, evidence=NOT_RUN) for name in (STARTUP, SHUTDOWN) if name in self.names]
        dependency_tests = [dependency.test for dependency in self.dependencies]
        return (*lifecycle_tests, *dependency_tests)

    @property
    def testable(self) -> list[Dependency]:
        """The dependencies that can be tested."""
        return [dependency for dependency in self.dependencies if not dependency.problem]

    @property
    def is_empty(self) -> bool:
        """True if no test can run, unless a dependency is found."""
        return not (self._expected_for_lifecycle or self.testable)

    @property
    def has_writes(self) -> bool:
        """True if any route may change data."""
        return bool(self.endpoint.writes)

    @property
    def max_writes(self) -> int:
        """The most writes that the run may send: the user's limit, or enough for a weak service. 0 without writes."""
        if not self.has_writes:
            return 0
        if self.options.max_writes:
            return self.options.max_writes

        # Count at least one: even without a startup or shutdown test, a replica may start to look for dependencies.
        lifecycle_tests = max(1, len({STARTUP, SHUTDOWN}.intersection(self.names)))
        dependency_tests = len(self.testable)
        if self.watches_connections:  # the replica's connections may reveal a dependency to test
            dependency_tests = max(1, dependency_tests)

        usual_writes = self.settings.rate * self.expected_for(DEPENDENCY) + self.settings.burst
        dependency_writes = dependency_tests * _WRITE_MARGIN * usual_writes
        rounded_to_hundreds = int(round(dependency_writes, -2))
        return lifecycle_tests * _LIFECYCLE_WRITES + rounded_to_hundreds

    def expected_for(self, name: str) -> int:
        """Return how long one test usually takes on a sound service that starts quickly."""
        if name != DEPENDENCY:
            return _EXPECTED[name]
        demotion = _EXPECTED_DEMOTION if self._may_demote else 0
        further_routes = len(self.endpoint.paths[1:])
        return _EXPECTED[name] + demotion + self._outage + further_routes * _EXPECTED_PER_ROUTE

    @property
    def expected(self) -> int:
        """How long all tests usually take on a sound service that starts quickly."""
        search = _EXPECTED_SEARCH if self.endpoint.candidates or self.is_empty else 0
        return search + self._expected_for_lifecycle + len(self.testable) * self.expected_for(DEPENDENCY)

    @property
    def time_limit(self) -> float:
        """The configured limit, or one that also lets a weak service use up every wait, and have a fix tried."""
        return self._limit_for(len(self.testable))

    @property
    def longest_time_limit(self) -> float:
        """The limit if as many further dependencies are found as a run can test."""
        room = max(0, MAX_DEPENDENCIES - len(self.dependencies)) if self.watches_connections else 0
        return self._limit_for(len(self.testable) + room)

    def notes(self) -> Iterator[str]:
        """Yield what a user should know about the plan before it runs."""
        if not self.jobs:
            yield from self._notes_on_requests()

    def _notes_on_requests(self) -> Iterator[str]:
        if self.has_writes:
            yield OpeningNote(
                f"Writes are real, and are not undone: the tests send at most {self.max_writes:,} (--max-writes), "
                f"to {', '.join(self.endpoint.writes)}."
            )
        if self.endpoint.candidates:
            paths = ", then ".join(self.endpoint.possible_paths)
            yield Detail(f"No URL path was given, so the tests try {paths}, if {self.endpoint.port_name} serves HTTP.")
        elif not self.endpoint.paths or self.endpoint.protocol == "other":
            yield f"The tests request no URL path; they only open connections to {self.endpoint.port_name}."
        if self.watches_connections:
            yield Detail(
                f"More dependencies may be found in the {self.nouns.test_replica}'s connections, and are then tested "
                "too."
            )
        if self.testable or self.watches_connections:
            yield from self._notes_on_dependencies()

    def _notes_on_dependencies(self) -> Iterator[str]:
        """Yield notes on what the dependency tests do, and a warning if the time limit cannot cover them all."""
        scope = f"try only {', '.join(self.failures)}" if self.failures else f"refuse connections for {self._outage} s"
        yield Detail(
            f"Dependency tests send at most {self.settings.rate:g} requests a second, "
            f"with at most {self.settings.outstanding} outstanding, and {scope}."
        )
        if self.fills_pool and (burst := self.settings.burst):
            pace = "at that rate" if self.settings.burst_rate else "all together"
            yield Detail(
                "To fill the connection pool before a failover and before requests pile up, they also send bursts of "
                f"up to {counted(burst, 'request')}, {pace} (resilience.burst)."
            )
        if self._may_demote and (not self.failures or "demotion" in self.failures):
            yield Detail(
                f"If a route writes to a database, a demotion makes only the {self.nouns.replica}'s own connections "
                "read-only."
            )
        time_for_dependencies = int(self.time_limit - self._expected_for_lifecycle)
        covered = max(0, time_for_dependencies // self.expected_for(DEPENDENCY))
        if covered < len(self.testable):
            yield (
                f"The time limit of {counted(round(self.time_limit / 60), 'minute')} covers at most {covered} of "
                f"{len(self.testable)} dependencies; raise resilience.timeout, or remove it."
            )

    def _limit_for(self, dependencies: int) -> float:
        """Return the time limit, in seconds, for a run that tests this many dependencies."""
        if self.settings.timeout:
            return self.settings.timeout.total_seconds()

        # Any experiment may be repeated on a fresh replica, to confirm a finding.
        per_dependency = 2 * self._slowest_dependency_test
        needed = _LIFECYCLE_LIMIT + per_dependency * dependencies
        shortest_limit = SHORTEST_TIME_LIMIT.total_seconds()
        return min(max(shortest_limit, needed), _LONGEST_LIMIT)

    @property
    def _slowest_dependency_test(self) -> float:
        """The seconds to allow for one dependency's test, if the service is so weak that the test's waits time out."""
        route_count = len(self.endpoint.paths or self.endpoint.candidates[:1])
        waiting_for_responses = _HANGS_PER_ROUTE * route_count * self.settings.hang.total_seconds()

        recovery_count = _FAILED_RECOVERIES
        if self._may_demote:  # the experiment that makes a database read-only also waits for a recovery
            recovery_count += 1
        waiting_for_recoveries = recovery_count * self.settings.reconnect.total_seconds()

        waiting_for_start = self._outage  # a replica that starts during an outage may wait until it is over
        return self.expected_for(DEPENDENCY) + waiting_for_responses + waiting_for_recoveries + waiting_for_start

    @property
    def _may_demote(self) -> bool:
        return not (self.has_manifest or self.jobs)

    @property
    def _outage(self) -> int:
        return round((self.settings.outage or OUTAGE).total_seconds())

    @property
    def _expected_for_lifecycle(self) -> int:
        return sum(self.expected_for(name) for name in (STARTUP, SHUTDOWN) if name in self.names)
