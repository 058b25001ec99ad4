"""What the tests conclude about a scripted application. Ambiguous evidence must never become a weakness."""

from datetime import timedelta

import pytest

from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.util.values import replace
from simian_army.features.resilience import fixes
from simian_army.features.resilience.planning.plan import Dependency
from simian_army.features.resilience.registry import all_checks
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import Pod, World

LIVE = Pod(liveness="http")
SLEEPS = Pod(sleep=5, grace=35)
SLOW = ("/slow",)
BOTH = ("/products", "/slow")
STOPS = App(listens_after_sigterm=0)
DROPS = "drops-requests-on-shutdown"
IN_FLIGHT = "cuts-requests-in-flight"


def found(tests):
    """Return whether each weakness has a patch."""
    return {weakness.id: bool(weakness.patch) for test in tests for weakness in test.weaknesses}


def results(test):
    return {check.id: check.result for check in test.checks}


def cells(test):
    return {
        route.path: [cell and cell.outcome for cell in (route.refused, route.hang, route.failover)]
        for route in test.facts.routes
    }


WEAK = {
    "ready-too-early": (World(App(warm_after=6)), False),
    "killed-while-starting": (World(App(listens_after=20), LIVE), True),
    DROPS: (World(STOPS), True),
    "prestop-hook-fails": (World(STOPS, Pod(sleep=5, hook_fails=True)), True),
    IN_FLIGHT: (World(App(listens_after_sigterm=0, finishes_requests=False, slow=7), SLEEPS, paths=SLOW), False),
    "cuts-keep-alive-connections": (
        World(App(announces_close=False, finishes_requests=False, exits_after=2, slow=0.3), paths=SLOW),
        False,
    ),
    "ignores-sigterm": (World(App(listens_after_sigterm=NEVER), Pod(grace=10)), False),
    "grace-period-too-short": (World(App(listens_after_sigterm=0, exits_after=5), Pod(sleep=28)), True),
    "crashes-without-dependency": (World(App(exits_after_failures=150)), False),
    "liveness-follows-dependency": (World(App(liveness_uses_store=True), LIVE), True),
    "optional-dependency-is-required": (World(App(), need="optional"), False),
    "no-timeout": (World(App(timeout=NEVER, validates_after=0.5)), False),
    "liveness-starved": (World(App(workers=3, timeout=5), LIVE), True),
    "keeps-dead-connections": (World(App(drops_timed_out=False, pool_size=1)), False),
    "needs-dependency-to-start": (World(App(has_fallback=True, connects_at_start="exits")), False),
}


@pytest.mark.parametrize(
    "weakness", [name if name == DROPS else pytest.param(name, marks=pytest.mark.slow) for name in WEAK]
)
def test_weakness_is_named_and_no_other(weakness):
    world, is_patched = WEAK[weakness]
    assert found(world.run(all_checks()[weakness].test)) == {weakness: is_patched}


@pytest.mark.slow
def test_client_that_never_reconnects_survives_no_outage_of_any_kind():
    assert found(World(App(reconnects=False)).run(DEPENDENCY)).keys() == {
        "no-reconnect",
        "keeps-dead-connections",
        "needs-dependency-to-start",
    }


@pytest.mark.slow
def test_one_patch_can_fix_readiness_and_startup():
    (test,) = World(App(has_fallback=True, readiness_uses_store=True)).run(DEPENDENCY)
    assert found([test]) == {"readiness-follows-dependency": True, "needs-dependency-to-start": True}
    assert test.weaknesses[0].patch.fixed == ("readiness-follows-dependency", "needs-dependency-to-start")


@pytest.mark.slow
def test_pod_that_never_catches_up_after_starting_alone_is_weak():
    (test,) = World(App(connects_at_start="gives up"), reconnect=timedelta(seconds=20)).run(DEPENDENCY)
    assert (found([test]), test.facts.at_start) == ({"needs-dependency-to-start": False}, "serves")


@pytest.mark.slow
def test_sound_service_rules_out_every_weakness():
    tests = World(App(), LIVE, paths=BOTH).run()
    assert [test.result for test in tests] == ["passed"] * 3
    assert {weakness for test in tests for weakness in test.ruled_out} == {
        check.id for check in all_checks().values() if not check.is_for_workers
    } - {"stays-on-old-primary"}  # a test pod gets no demotion


SOUND = {
    "slow start": (STARTUP, World(App(listens_after=7), LIVE)),
    "one early error": (STARTUP, World(App(status=lambda number: 503 if number == 25 else 200))),
    "short drain": (SHUTDOWN, World(App(listens_after_sigterm=2.5))),
    "slow exit": (SHUTDOWN, World(App(exits_after=20))),
    "slow request": (SHUTDOWN, World(App(listens_after_sigterm=0, slow=7), SLEEPS, paths=SLOW)),
    "legal close": (SHUTDOWN, World(App(announces_close=False, finishes_requests=False, slow=0.3), paths=SLOW)),
    "failing hook without losses": (SHUTDOWN, World(App(), Pod(sleep=5, hook_fails=True))),
    "another protocol": (SHUTDOWN, World(App(speaks_http=False), paths=(), protocol="unknown")),
    "timeout of 60 s": (DEPENDENCY, World(App(timeout=60))),
    "queue behind a timeout of 40 s": (DEPENDENCY, World(App(timeout=40, workers=1, slow=0.5), paths=BOTH)),
    "optional with a fallback": (DEPENDENCY, World(App(has_fallback=True), need="optional")),
    "unready without a required one": (DEPENDENCY, World(App(readiness_uses_store=True))),
    "declared required": (DEPENDENCY, World(App(has_fallback=True, readiness_uses_store=True), need="required")),
}


@pytest.mark.slow
@pytest.mark.parametrize(("name", "world"), SOUND.values(), ids=SOUND)
def test_sound_behaviour_passes(name, world):
    (test,) = world.run(name)
    assert test.result == "passed", test.evidence


AMBIGUOUS = {
    "baseline fails": (STARTUP, World(App(status=lambda _: 500))),
    "wrong path": (SHUTDOWN, World(App(listens_after_sigterm=0, status=lambda _: 404))),
    "irregular errors": (STARTUP, World(App(status=lambda number: 503 if number in (25, 35, 45) else 200))),
    "never starts": (STARTUP, World(App(listens_after=NEVER), LIVE)),
    "HTTP without a path": (SHUTDOWN, World(App(), paths=())),
    "HTTP on an unnamed port": (STARTUP, World(App(), paths=(), protocol="unknown")),
    "HTTP on a port named grpc": (STARTUP, World(App(status=lambda _: 503), protocol="other")),
    "long grace period": (SHUTDOWN, World(App(listens_after_sigterm=NEVER), Pod(grace=3600))),
    "never connects": (DEPENDENCY, World(App(), paths=("/",))),
    "load alone fails the probe": (DEPENDENCY, World(App(workers=3, timeout=5), LIVE, paths=SLOW)),
}


@pytest.mark.slow
@pytest.mark.parametrize(("name", "world"), AMBIGUOUS.values(), ids=AMBIGUOUS)
def test_ambiguous_evidence_is_not_tested(name, world):
    (test,) = world.run(name)
    assert (test.result, test.weaknesses) == ("not tested", ()), test.evidence


@pytest.mark.slow
def test_idle_pool_rules_out_nothing_about_requests():
    (test,) = World(App(connects_at_start="waits", timeout=NEVER), LIVE, paths=("/",)).run(DEPENDENCY)
    assert (test.result, test.facts.routes[0].uses) == ("not tested", False)
    assert not {"no-timeout", "no-reconnect", "crashes-without-dependency", "liveness-starved"} & {*test.ruled_out}


@pytest.mark.slow
def test_client_that_bypasses_the_proxy_rules_out_no_crash():
    world = World(App(readiness_uses_store=True), paths=("/",))
    world.peers = [("10.0.0.9", 6379)]
    (test,) = world.run(DEPENDENCY)
    assert results(test)["crashes-without-dependency"] == "not tested"


@pytest.mark.slow
def test_http_port_without_a_path_can_still_fail():
    assert found(World(STOPS, paths=()).run(SHUTDOWN)).keys() == {DROPS}


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [1, 2, 2.5, 7])
def test_slow_responses_do_not_hide_a_closed_listener(seconds):
    assert found(World(App(listens_after_sigterm=0, slow=seconds), paths=SLOW).run(SHUTDOWN)) == {DROPS: True}


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [0.8, 1.2, 2, 4])
def test_request_of_any_length_is_in_flight_at_the_deletion(seconds):
    app = App(listens_after_sigterm=0, finishes_requests=False, slow=seconds)
    assert IN_FLIGHT in found(World(app, Pod(sleep=5, hook_fails=True), paths=SLOW).run(SHUTDOWN))


@pytest.mark.slow
def test_exempt_weakness_hides_no_other():
    app = App(liveness_uses_store=True, timeout=NEVER)
    (test,) = World(app, LIVE, exempt=["liveness-follows-dependency"]).run(DEPENDENCY)
    assert (test.result, found([test]).keys()) == ("failed", {"liveness-follows-dependency", "no-timeout"})


@pytest.mark.slow
def test_patch_says_what_remains():
    app = App(listens_after_sigterm=0, finishes_requests=False, slow=7)
    (test,) = World(app, paths=SLOW).run(SHUTDOWN)
    patch = test.weaknesses[0].patch
    assert (patch.fixed, patch.remaining, found([test])) == ((DROPS,), (IN_FLIGHT,), {DROPS: True, IN_FLIGHT: False})


@pytest.mark.slow
def test_later_patch_contains_the_earlier_one():
    (test,) = World(App(listens_after_sigterm=0, exits_after=15), Pod(grace=5)).run(SHUTDOWN)
    tried = [[type(fix) for fix in each.patch.manifest["fixes"]] for each in test.weaknesses]
    assert tried == [[fixes.PreStopSleep, fixes.LongerGracePeriod]] * 2


@pytest.mark.slow
def test_patch_that_causes_another_weakness_is_not_printed():
    app = App(has_fallback=True, readiness_uses_store=True, warm_after=6)
    assert not any(found(World(app).run(DEPENDENCY)).values())


@pytest.mark.slow
def test_weakness_survives_an_interrupted_fix():
    world = World(STOPS)
    world.stops_at = lambda report, _activity: bool(report.tests[1].weaknesses)
    assert found(world.run(STARTUP, SHUTDOWN)) == {DROPS: False}
    assert len(world.replicas) <= 2


def test_interrupted_dependency_test_keeps_its_findings_and_rules_out_nothing():
    world = World(App(exits_after_failures=1))
    world.stops_at = lambda report, _activity: bool(report.tests[0].weaknesses)
    (test,) = world.run(DEPENDENCY)
    assert (found([test]).keys(), test.ruled_out) == ({"crashes-without-dependency"}, ())


@pytest.mark.slow
def test_pod_that_cannot_serve_is_started_once():
    world = World(App(status=lambda _: 500))
    assert [test.result for test in world.run()] == ["not tested"] * 3
    assert len(world.replicas) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("app", "row", "at_start"),
    [
        (App(connects_at_start="waits"), ["fails", "fails", "recovers"], "waits"),
        (App(connects_at_start="exits"), ["fails", "fails", "recovers"], "exits"),
        (App(has_fallback=True), ["works", "works", "recovers"], "serves"),
    ],
)
def test_table_has_facts_without_a_weakness(app, row, at_start):
    (test,) = World(app).run(DEPENDENCY)
    assert (test.result, cells(test), test.facts.at_start) == ("passed", {"/products": row}, at_start)
    assert test.facts.routes[0].hang.seconds == pytest.approx(app.timeout, abs=0.2)
    assert (test.facts.attempts_per_second, test.facts.backs_off) == (pytest.approx(5, abs=0.3), False)


@pytest.mark.slow
@pytest.mark.parametrize(("workers", "outcome"), [(1000, "works"), (4, "stalls")])
def test_route_without_the_dependency_is_watched(workers, outcome):
    (test,) = World(App(workers=workers, timeout=10), paths=("/products", "/")).run(DEPENDENCY)
    assert (test.facts.routes[1].uses, cells(test)["/"][1]) == (False, outcome)


@pytest.mark.slow
def test_request_stuck_on_a_dead_connection_does_not_hide_the_recovery():
    (test,) = World(App(timeout=NEVER), hang=timedelta(seconds=20)).run(DEPENDENCY)
    assert cells(test) == {"/products": ["fails", "hangs", "recovers"]}


@pytest.mark.slow
def test_queue_behind_a_dead_connection_is_no_missing_timeout():
    (test,) = World(App(drops_timed_out=False, workers=1), Pod(readiness=""), hang=timedelta(seconds=20)).run(
        DEPENDENCY
    )
    assert found([test]).keys() == {"keeps-dead-connections"}


@pytest.mark.slow
def test_new_pod_that_its_first_request_crashes_exits():
    (test,) = World(App(exits_after_failures=1)).run(DEPENDENCY)
    assert test.facts.at_start == "exits"


@pytest.mark.slow
def test_failover_is_not_tested_where_the_kernel_cannot_imitate_it():
    world = World(App(drops_timed_out=False, pool_size=1))
    world.can_fail_over = False
    (test,) = world.run(DEPENDENCY)
    assert (results(test)["keeps-dead-connections"], cells(test)["/products"][2]) == ("not tested", None)


@pytest.mark.slow
def test_dependency_test_keeps_to_its_limits():
    world = World(App(timeout=30), LIVE, paths=("/products", "/"), outstanding=20, burst_rate=5)
    world.run(DEPENDENCY)
    for requests in ([each for each in replica.requests() if each.route >= 0] for replica in world.replicas):
        assert max(sum(0 <= other.start - each.start < 0.99 for other in requests) for each in requests) <= 5
        assert max(sum(other.start <= each.start < other.end for other in requests) for each in requests) <= 20


@pytest.mark.slow
def test_sound_service_needs_four_pods_and_six_minutes():
    world = World(App(timeout=5), LIVE)
    (test,) = world.run(DEPENDENCY)
    assert (test.result, len(world.replicas)) == ("passed", 4)
    assert test.seconds < 360  # of virtual time


@pytest.mark.slow
def test_short_time_limit_starts_with_the_dependency_tested_longest_ago():
    world = World(App(), timeout=timedelta(seconds=200))
    world.plan = replace(world.plan, dependencies=[Dependency("cache"), Dependency("db")])
    world.history = {"dependency cache": 2, "dependency db": 1}
    tests = world.run(DEPENDENCY)
    assert [(test.dependency, test.result) for test in tests] == [("db", "passed"), ("cache", "not tested")]


@pytest.mark.slow
@pytest.mark.parametrize(("delays", "result"), [((4, 4), "failed"), ((4, 4, 4), "not tested")])
def test_shutdown_is_repeated_twice_if_the_kubelet_is_late(delays, result):
    world = World(STOPS)
    world.kubelet_delays = iter(delays)

    (test,) = world.run(SHUTDOWN)

    assert results(test)[DROPS] == result
