"""Experiments are as harsh as production, can run alone, and report a weakness only after a control."""

import dataclasses
from datetime import timedelta

import pytest

from simian_army.core.model.resilience.dependency_facts import Pool
from simian_army.core.model.resilience.experiments import Conditions, Experiment
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.util.values import replace
from simian_army.features.resilience.registry import all_failures
from simian_army.results.resilience.untested import not_covered
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import Pod, World

QUICK = {"hang": timedelta(seconds=15), "reconnect": timedelta(seconds=15), "outage": timedelta(seconds=20)}
IN_FLIGHT = "cuts-requests-in-flight"
LEAKS = App(pool_size=15, leaks_timed_out=True)
BROKEN = App(status=lambda _: 500)


def found(test):
    return {weakness.id for weakness in test.weaknesses}


def check(test, name):
    return next(each for each in test.checks if each.id == name)


def most_concurrent(world):
    requests = [each for each in world.replicas[-1].requests() if not each.has_failed]
    return max(sum(other.start <= each.start < other.end for other in requests) for each in requests)


# Experiments and timelines


@pytest.mark.slow
@pytest.mark.parametrize("failure", [name for name, failure in all_failures().items() if failure.runs_in_cluster])
def test_any_experiment_runs_alone(failure):
    test = World(App(store_speaks_http=True), **QUICK).fail(failure)
    (result,) = test.experiments
    assert (test.result, result.experiment.event, bool(result.ruled_out)) == ("passed", failure, True)


@pytest.mark.parametrize("retries", [(), (5, 5)])
def test_cold_start_alone_finds_out_that_the_dependency_is_dispensable(retries):
    test = World(App(has_fallback=True, connects_at_start="exits", retries=retries)).fail("cold_start")
    assert found(test) == {"needs-dependency-to-start"}


@pytest.mark.slow
def test_crash_in_the_preparatory_refusal_is_reported():
    test = World(App(exits_after_failures=1), **QUICK).fail("cold_start")
    assert found(test) == {"crashes-without-dependency"}


@pytest.mark.slow
def test_weakness_remembers_its_route_and_conditions():
    test = World(App(timeout=NEVER), paths=("/", "/products"), need="required", **QUICK).fail("hang")
    conditions = Conditions("required", hang=15, reconnect=15)
    assert test.weaknesses[0].experiments == (Experiment("hang", ("/products",), "cache", conditions),)


@pytest.mark.slow
def test_finished_experiment_survives_an_interruption():
    world = World(App(), **QUICK)
    world.stops_at = lambda report, _activity: bool(report.tests[0].experiments)
    (test,) = world.run(DEPENDENCY)
    (refusal,) = test.experiments
    assert (test.result, test.ruled_out, "no-reconnect" in refusal.ruled_out) == ("not tested", (), True)


@pytest.mark.parametrize("seconds", [5, 18, 22, 30])
@pytest.mark.slow
def test_late_crash_is_blamed_on_its_cause(seconds):
    world = World(App(exits_after_timeout=seconds), **QUICK)
    world.apps = dict.fromkeys((1, 2), App())  # only the first replica crashes
    (weakness,) = world.fail("refusal", "hang", "unreachable").weaknesses
    assert weakness.id == "crashes-without-dependency"
    assert "hang" in [each.event for each in weakness.experiments]


@pytest.mark.slow
def test_crash_of_a_shared_replica_is_reported_although_no_other_starts():
    world = World(App(listens_after=NEVER), **QUICK)
    world.apps = {0: App(exits_after_timeout=1)}
    assert found(world.fail("refusal", "hang")) == {"crashes-without-dependency"}


@pytest.mark.slow
def test_missing_timeout_is_stored_before_the_recovery():
    world = World(App(timeout=NEVER), **QUICK)
    world.stops_at = lambda report, _activity: bool(report.tests[0].weaknesses)
    test = world.fail("hang")
    assert (found(test), [mark.kind for mark in world.reports[-1].plots[0].marks]) == ({"no-timeout"}, ["outage"])


@pytest.mark.slow
def test_pass_counts_only_for_the_routes_and_the_burst_that_it_had():
    (result,) = World(App(), paths=("/slow", "/products"), burst_rate=5, **QUICK).fail("pile_up").experiments
    assert (result.experiment.routes, result.experiment.conditions.burst) == (("/products",), 1)


@pytest.mark.slow
def test_requests_in_flight_pass_only_for_the_route_that_had_any():
    (test,) = World(App(), paths=("/slow", "/products")).run(SHUTDOWN)
    assert [each.experiment.routes for each in test.experiments if IN_FLIGHT in each.ruled_out] == [("/slow",)]


# Busy pools


@pytest.mark.parametrize(("burst", "expected"), [(20, {"keeps-dead-connections"}), (0, set())])
@pytest.mark.slow
def test_only_a_full_pool_shows_a_deadline_that_frees_no_connection(burst, expected):
    assert found(World(LEAKS, burst=burst, **QUICK).fail("failover")) == expected


@pytest.mark.slow
def test_full_pool_without_a_timeout_answers_nothing_after_a_failover():
    test = World(App(pool_size=5, timeout=NEVER), **QUICK).fail("failover")
    assert found(test) == {"no-timeout", "keeps-dead-connections"}


@pytest.mark.slow
@pytest.mark.parametrize(("reconnects", "expected"), [(True, ("passed", "recovers")), (False, ("not tested", "works"))])
def test_fallback_alone_is_not_a_recovery_from_a_failover(reconnects, expected):
    app = App(has_fallback=True, pool_size=1, timeout=0.5, drops_timed_out=reconnects)
    test = World(app, **QUICK).fail("failover")
    assert (check(test, "keeps-dead-connections").result, test.facts.routes[0].cells["failover"].outcome) == expected


@pytest.mark.slow
def test_burst_that_ends_early_counts_only_what_it_sent():
    test = World(App(sheds_load_above=3), **QUICK).fail("failover")
    assert 3 < test.experiments[0].experiment.conditions.burst < 20


def test_burst_is_announced_before_any_dependency_is_known():
    plan = replace(World(App(), burst=17).plan, dependencies=(), watches_connections=True)
    assert any("17" in note for note in plan.notes())


@pytest.mark.slow
def test_timeouts_that_drain_the_pool_prevent_the_recovery():
    assert found(World(LEAKS, **QUICK).fail("pile_up")) == {"no-reconnect"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("size", "pool"), [(5, Pool(5, 20, may_be_larger=False)), (99, Pool(20, 20, may_be_larger=True))]
)
def test_burst_reports_the_pool(size, pool):
    world = World(App(pool_size=size), **QUICK)
    test = world.fail("failover")
    assert (test.result, test.facts.pool, most_concurrent(world)) == ("passed", pool, 20)


@pytest.mark.slow
def test_bursts_continue_until_the_pool_stops_growing():
    world = World(App(pool_size=5, workers=3, late_workers=2), **QUICK)
    test = world.fail("failover")
    assert test.facts.pool == Pool(5, 20, may_be_larger=False)
    assert most_concurrent(world) == 20


@pytest.mark.slow
def test_slow_request_keeps_no_worker_from_the_burst():
    app = App(pool_size=5, workers=5, slow=7, uses_store=("/products",))
    test = World(app, paths=("/products", "/slow"), **QUICK).fail("failover")
    assert test.facts.pool.connections == 5


@pytest.mark.slow
def test_pile_up_with_a_slow_route_keeps_to_the_outstanding_limit():
    world = World(App(timeout=60, slow=7), paths=("/products", "/slow"), outstanding=10, burst=5)
    world.fail("pile_up")
    assert world.replicas[-1].timeline.since(0).most_waiting <= 10


@pytest.mark.slow
def test_burst_waits_for_its_turn():
    world = World(App(), **QUICK)
    world.lock.acquire()
    world.wait = lambda seconds: world.loop.sleep(seconds) or world.loop.time() > 60
    assert (world.fail("failover").result, most_concurrent(world)) == ("not tested", 1)


# Failures and recovery


@pytest.mark.parametrize("pooled", [0, 40])
@pytest.mark.slow
def test_only_an_unreachable_host_shows_a_missing_connect_timeout(pooled):
    test = World(App(limits_connecting=False, opens_at_start=pooled), **QUICK).fail("unreachable")
    assert (found(test), test.facts.routes[0].cells["unreachable"].outcome) == ({"no-timeout"}, "hangs")
    assert World(App(limits_connecting=False), **QUICK).fail("hang").result == "passed"


@pytest.mark.parametrize("failure", ["refusal", "hang", "unreachable"])
@pytest.mark.slow
def test_recovery_includes_readiness(failure):
    assert found(World(App(readiness_reconnects=False), **QUICK).fail(failure)) == {"no-reconnect"}


@pytest.mark.slow
def test_readiness_that_waits_for_an_optional_cache_is_weak():
    app = App(has_fallback=True, readiness_uses_store=True, readiness_ignores_errors=True)
    assert found(World(app, **QUICK).fail("hang")) == {"readiness-follows-dependency"}


@pytest.mark.parametrize(("seconds", "expected"), [(10, "not tested"), (20, "passed")])
def test_fallback_passes_only_if_the_outage_outlasts_the_readiness_probe(seconds, expected):
    assert World(App(has_fallback=True), outage=timedelta(seconds=seconds)).fail("refusal").result == expected


@pytest.mark.slow
def test_readiness_that_only_queues_behind_our_requests_is_not_accused():
    assert found(World(App(has_fallback=True, workers=2), **QUICK).fail("pile_up")) == set()


@pytest.mark.parametrize(("seconds", "expected"), [(20, set()), (70, {"crashes-without-dependency"})])
@pytest.mark.slow
def test_longer_outage_outlasts_a_clients_retries(seconds, expected):
    test = World(App(exits_after_failures=300), outage=timedelta(seconds=seconds)).fail("refusal")
    assert (found(test), test.facts.outage_seconds) == (expected, None if expected else seconds)


@pytest.mark.slow
def test_outage_that_is_too_short_for_the_readiness_probe_is_not_a_pass():
    app = App(has_fallback=True, readiness_uses_store=True)
    assert World(app, outage=timedelta(seconds=1)).fail("refusal").result == "not tested"


def test_time_limit_grows_with_the_outage():
    assert World(App(), outage=timedelta(minutes=30)).plan.time_limit > World(App()).plan.time_limit + 3600


@pytest.mark.slow
def test_throttled_route_fails_in_the_table_but_is_not_accused():
    test = World(App(failure_status=429), need="optional", **QUICK).fail("refusal")
    assert (test.facts.routes[0].refused.outcome, found(test)) == ("fails", set())


@pytest.mark.parametrize(("busy_until", "waits"), [(0, False), (400, True)])
@pytest.mark.slow
def test_only_a_busy_connection_counts_as_a_migration(busy_until, waits):
    world = World(App(connects_at_start="gives up", readiness_uses_store=True), **QUICK)
    world.peers = [("10.0.0.5", 5432)]
    world.busy_until = busy_until
    test = world.fail("cold_start")
    assert (found(test), test.seconds > 400) == ({"needs-dependency-to-start"}, waits)


# Requests in flight


@pytest.mark.parametrize(
    ("flaw", "result"),
    [
        ({}, "passed"),
        ({"workers": 1}, "passed"),
        ({"finishes_requests": False}, "failed"),
        ({"closes_pool_first": True}, "failed"),
        ({"finishes_requests": False, "body_has_length": False}, "failed"),
        ({"timeout": 0.1}, "not tested"),
    ],
)
@pytest.mark.slow
def test_delayed_replies_put_a_quick_route_in_flight(flaw, result):
    (test,) = World(App(listens_after_sigterm=0, **flaw)).run(SHUTDOWN)
    assert check(test, IN_FLIGHT).result == result


def stop_directly(app, *, signal_takes=0, **options):
    """Return the check for requests in flight, on replicas that are signalled like a local process or a container."""
    world = World(app, **options)
    world.signal_takes = signal_takes
    return check(world.run(SHUTDOWN)[0], IN_FLIGHT)


@pytest.mark.slow
@pytest.mark.parametrize(("timeout", "seconds"), [(NEVER, "2.0 s"), (2, "1.5 s"), (0.8, "0.6 s")])
def test_request_takes_two_seconds_or_three_quarters_of_the_timeout(timeout, seconds):
    result = stop_directly(App(listens_after_sigterm=0, timeout=timeout))
    assert (result.result, seconds in result.evidence) == ("passed", True), result.evidence


@pytest.mark.parametrize("signal_takes", [0, 1.1, 7.3])
@pytest.mark.parametrize("path", ["/products", "/slow"])
@pytest.mark.slow
def test_exit_on_a_timer_is_found_however_late_the_signal_is(path, signal_takes):
    app = App(listens_after_sigterm=1, finishes_requests=False)
    assert stop_directly(app, signal_takes=signal_takes, paths=[path]).result == "failed"


@pytest.mark.parametrize("signal_takes", [0, 7.3])
@pytest.mark.parametrize("path", ["/products", "/slow"])
@pytest.mark.slow
def test_server_with_one_worker_can_finish_its_queue_within_the_grace_period(path, signal_takes):
    app = App(listens_after_sigterm=0, workers=1, timeout=NEVER)
    assert stop_directly(app, signal_takes=signal_takes, pod=Pod(grace=10), paths=[path]).result == "passed"


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/products", "/slow"])
def test_exit_before_docker_has_recorded_the_signal_is_found(path):
    app = App(listens_after_sigterm=0, finishes_requests=False)
    assert stop_directly(app, paths=[path]).result == "failed"


@pytest.mark.slow
def test_cut_must_repeat_on_a_second_replica():
    world = World(App(), paths=["/slow"])
    world.apps = {0: App(listens_after_sigterm=0, finishes_requests=False)}
    (test,) = world.run(SHUTDOWN)
    assert check(test, IN_FLIGHT).result == "not tested"


@pytest.mark.slow
@pytest.mark.parametrize(("stalling_replicas", "result"), [(3, "passed"), (20, "failed")])
def test_timeouts_during_the_shutdown_count_only_if_they_always_happen(stalling_replicas, result):
    sound = App(listens_after_sigterm=0, timeout=2)
    world = World(sound)
    world.signal_takes = 0
    world.apps = dict.fromkeys(range(stalling_replicas), dataclasses.replace(sound, stalls_after_sigterm=1))
    assert check(world.run(SHUTDOWN)[0], IN_FLIGHT).result == result


@pytest.mark.slow
def test_service_that_exits_after_a_timeout_is_tested_on_a_fresh_replica():
    assert stop_directly(App(listens_after_sigterm=0, exits_after_timeout=0)).result == "passed"


@pytest.mark.slow
def test_route_that_cannot_be_slowed_down_keeps_the_test_from_passing():
    (test,) = World(App(timeout=0.1)).run(SHUTDOWN)
    assert test.result == "not tested"


@pytest.mark.slow
def test_quick_route_without_a_dependency_passes_and_suggests_one():
    world = World(App(), paths=["/"])
    (test,) = world.run(SHUTDOWN)
    assert (test.result, check(test, IN_FLIGHT).applies) == ("passed", False)
    assert any("--dependency" in limit for limit in not_covered(world.reports[-1]))


@pytest.mark.slow
def test_route_that_breaks_while_replies_are_delayed_is_inconclusive():
    world = World(BROKEN)
    world.apps = dict.fromkeys((0, 1), App(timeout=0.1))
    world.run(SHUTDOWN)
    assert world.reports[-1].inconclusive


# Controls


@pytest.mark.slow
def test_failure_without_an_optional_dependency_must_repeat():
    world = World(App(has_fallback=True), need="optional", **QUICK)
    world.apps = {0: App()}
    assert check(world.fail("refusal"), "optional-dependency-is-required").result == "not tested"


@pytest.mark.slow
def test_exit_of_a_control_replica_does_not_clear_the_probe():
    flaws = {"has_fallback": True, "readiness_uses_store": True, "retries": (0.6,)}
    world = World(App(**flaws, exits_after_failures=1), need="optional", **QUICK)
    world.apps = {0: App(**flaws)}
    assert check(world.fail("refusal"), "readiness-follows-dependency").result == "not tested"


@pytest.mark.slow
def test_failed_recovery_must_repeat():
    world = World(App(), **QUICK)
    world.apps = {0: App(reconnects=False)}
    assert check(world.fail("refusal"), "no-reconnect").result == "not tested"


@pytest.mark.slow
def test_failed_recovery_is_inconclusive_if_a_fresh_replica_fails_too():
    world = World(BROKEN, **QUICK)
    world.apps = {0: App(reconnects=False)}
    assert (found(world.fail("refusal")), bool(world.reports[-1].inconclusive)) == (set(), True)


@pytest.mark.slow
def test_failed_start_is_not_blamed_on_the_dependency_without_a_healthy_start():
    world = World(App(listens_after=NEVER), need="optional", **QUICK)
    world.apps = {0: App(has_fallback=True)}
    assert check(world.fail("cold_start"), "needs-dependency-to-start").result == "not tested"


@pytest.mark.parametrize(("name", "app"), [(STARTUP, App(warm_after=6)), (SHUTDOWN, App(draining_status=503))])
@pytest.mark.slow
def test_error_statuses_must_repeat(name, app):
    world = World(App())
    world.apps = {0: app}
    assert [world.run(name)[0].result, World(app).run(name)[0].result] == ["not tested", "failed"]


@pytest.mark.parametrize(("broken", "is_inconclusive"), [((1,), False), ((1, 2), True)])
@pytest.mark.slow
def test_route_that_stops_working_is_inconclusive_unless_the_proxy_is_the_cause(broken, is_inconclusive):
    world = World(App(), **QUICK)
    world.apps = dict.fromkeys(broken, BROKEN)
    assert [test.result for test in world.run(STARTUP, DEPENDENCY)] == ["passed", "not tested"]
    assert bool(world.reports[-1].inconclusive) is is_inconclusive


@pytest.mark.slow
def test_check_that_does_not_apply_is_neither_passed_nor_missing():
    test = World(App(), Pod(readiness=""), **QUICK).fail("refusal")
    passed = {each.id for each in test.checks if each.result == "passed" or each.applies}
    assert (test.result, passed) == ("passed", {"crashes-without-dependency", "no-reconnect"})


def test_redirect_is_mentioned_without_its_query():
    world = World(App(status=lambda _: 302))
    world.run(STARTUP)
    (note,) = world.reports[-1].notes
    assert ("/login" in note, "secret" in note) == (True, False)


def test_redirect_after_a_write_is_mentioned_with_its_status():
    world = World(App(status=lambda _: 302), paths=("POST /orders",))
    world.run(STARTUP)
    (note,) = world.reports[-1].notes
    assert ("HTTP 302" in note, "/login" in note) == (True, False)


@pytest.mark.slow
def test_replica_that_only_redirects_is_no_control():
    world = World(App(status=lambda _: 302), **QUICK)
    world.apps = {0: App(reconnects=False)}
    test = world.fail("refusal")
    assert found(test) == set()
    assert "HTTP 302" in world.reports[-1].inconclusive


@pytest.mark.slow
def test_fallback_may_return_another_2xx():
    world = World(App(failure_status=202), need="optional", **QUICK)
    assert check(world.fail("refusal"), "optional-dependency-is-required").result == "passed"
