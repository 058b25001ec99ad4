"""Runs that have to find their own path and dependencies, against the scripted application."""

import pytest

from simian_army.core.model.resilience.discovery import RequestPath, Source
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.discovery import Findings
from simian_army.features.resilience.planning.plan import Dependency, candidate_paths
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import Pod, World

pytestmark = pytest.mark.slow

READY = RequestPath("/ready", Source("probe", "readiness probe"))
ALIVE = RequestPath("/alive", Source("probe", "liveness probe"))
CACHE = ("10.96.0.7", 6379)
OUTSIDE = ("203.0.113.5", 443)
NO_ROOT = {"missing": ("/",)}


def without_path(app, pod=None, protocol="http"):
    world = World(app, pod, paths=(), protocol=protocol)
    world.plan = replace(world.plan, endpoint=replace(world.plan.endpoint, candidates=candidate_paths([READY, ALIVE])))
    return world


class Directory:
    """Knows the address of the cache."""

    def identify(self, peers):
        cache = Dependency("cache", ports=(6379,), source=Source("connection", "10.96.0.7:6379"), addresses=CACHE[:1])
        return Findings([cache for each in peers if each == CACHE], [each for each in peers if each != CACHE])

    def annotations(self, _report):
        return {}


def without_dependencies(app, *peers, **options):
    world = World(app, **options)
    world.plan = replace(world.plan, dependencies=[], watches_connections=True)
    world.peers = peers
    world.discovery = Directory()
    return world


def weaknesses(tests):
    return {weakness.id for test in tests for weakness in test.weaknesses}


def requested(world):
    paths = world.plan.endpoint.possible_paths
    return {paths[each.route] for replica in world.replicas for each in replica.requests() if each.route >= 0}


# Paths


@pytest.mark.parametrize("protocol", ["http", "unknown"])
def test_root_path_is_enough_for_a_pass(protocol):
    world = without_path(App(), protocol=protocol)
    assert [test.result for test in world.run(STARTUP, SHUTDOWN)] == ["passed", "passed"]
    assert (world.reports[-1].paths, requested(world)) == ((RequestPath("/", Source("default")),), {"/"})


def test_root_path_shows_a_pod_that_is_ready_too_early():
    assert weaknesses(without_path(App(warm_after=15)).run(STARTUP)) == {"ready-too-early"}


def test_probe_path_cannot_pass_the_startup():
    world = without_path(App(**NO_ROOT))
    startup, shutdown = world.run(STARTUP, SHUTDOWN)
    assert (startup.result, "ready-too-early" in startup.ruled_out, shutdown.result) == ("not tested", False, "passed")
    assert world.reports[-1].paths == (READY,)
    assert any("/ready" in note for note in world.reports[-1].notes)


@pytest.mark.parametrize("missing", [("/",), ("/", "/ready")])
def test_error_status_of_a_probe_path_at_shutdown_is_no_weakness(missing):
    (test,) = without_path(App(missing=missing, draining_status=503), Pod(readiness="")).run(SHUTDOWN)
    assert (test.result, test.weaknesses) == ("not tested", ())


def test_probe_path_shows_a_closed_listener():
    tests = without_path(App(listens_after_sigterm=0, **NO_ROOT)).run(SHUTDOWN)
    assert weaknesses(tests) == {"drops-requests-on-shutdown"}


@pytest.mark.parametrize("timeout", [2, NEVER])
def test_probe_path_passes_no_timeout_or_recovery_check(timeout):
    (test,) = without_path(App(readiness_uses_store=True, timeout=timeout, **NO_ROOT)).run(DEPENDENCY)
    assert (test.result, test.weaknesses, test.facts.routes[0].uses) == ("not tested", (), True)
    assert not {"no-timeout", "no-reconnect", "keeps-dead-connections", "readiness-follows-dependency"} & {
        *test.ruled_out
    }


def test_probe_path_shows_a_pod_that_never_reconnects():
    tests = without_path(App(readiness_uses_store=True, reconnects=False, **NO_ROOT)).run(DEPENDENCY)
    assert "no-reconnect" in weaknesses(tests)


def test_root_path_with_a_fallback_does_not_make_a_dependency_optional():
    app = App(uses_store=("/",), has_fallback=True, readiness_uses_store=True, connects_at_start="exits")
    assert weaknesses(without_path(app).run(DEPENDENCY)) == set()


def test_root_path_shows_a_missing_timeout():
    assert weaknesses(without_path(App(uses_store=("/",), timeout=NEVER)).run(DEPENDENCY)) == {"no-timeout"}


def test_without_a_working_path_nothing_passes_or_fails():
    world = without_path(App(missing=("/", "/ready", "/alive")), Pod(readiness="tcp"))
    assert [test.result for test in world.run(STARTUP, SHUTDOWN)] == ["not tested"] * 2
    assert (world.reports[-1].paths, len(world.replicas)) == ((), 1)
    assert world.reports[-1].no_request_succeeded


def test_other_protocol_gets_no_request():
    world = without_path(App(speaks_http=False), protocol="unknown")
    assert ([test.result for test in world.run(STARTUP)], requested(world)) == (["passed"], set())


# Dependencies


def test_connection_adds_a_test_on_a_new_pod_and_extends_the_time_limit():
    world = without_dependencies(App(timeout=NEVER), CACHE, OUTSIDE, paths=("/products", "/"))
    *_, test = world.run()
    assert (test.title, test.source.kind, weaknesses([test])) == ("dependency cache", "connection", {"no-timeout"})
    assert [replica.setup.dependency for replica in world.replicas][:2] == ["", "cache"]
    assert world.reports[-1].outside_addresses == ("203.0.113.5:443",)
    assert world.plan.time_limit < world.reports[-1].time_limit <= world.plan.longest_time_limit


@pytest.mark.parametrize(("peers", "expected"), [((), True), ((OUTSIDE,), False), ((CACHE,), False)])
def test_report_records_that_there_is_no_dependency(peers, expected):
    world = without_dependencies(App(), *peers)
    world.run(STARTUP, DEPENDENCY)
    assert world.reports[-1].has_no_dependencies is expected


@pytest.mark.parametrize(("app", "sees_closed"), [(App(**NO_ROOT), True), (App(), False)])
def test_probe_path_or_blind_kernel_cannot_show_that_there_is_no_dependency(app, sees_closed):
    world = without_dependencies(app)
    world.plan = replace(world.plan, endpoint=without_path(app).plan.endpoint)
    world.sees_closed = sees_closed
    world.run(STARTUP, DEPENDENCY)
    assert not world.reports[-1].has_no_dependencies


def test_run_is_never_reported_as_finished_before_its_last_dependency():
    world = without_dependencies(App(), CACHE)
    world.run(STARTUP, DEPENDENCY)
    assert [each.finished for each in world.reports if each.finished == len(each.tests)] == [2]


@pytest.mark.parametrize(("peers", "titles"), [((CACHE,), ["dependency cache"]), ((OUTSIDE,), [])])
def test_dependency_tests_alone_start_a_pod_to_find_some(peers, titles):
    assert [test.title for test in without_dependencies(App(), *peers).run(DEPENDENCY)] == titles


def test_connection_by_ip_address_is_not_tested():
    (test,) = without_dependencies(App(uses_store=()), CACHE).run(DEPENDENCY)
    assert (test.result, test.ruled_out, CACHE[0] in test.evidence) == ("not tested", (), True)
