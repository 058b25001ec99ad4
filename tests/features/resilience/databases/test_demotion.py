"""The demotion's verdicts, on a scripted application that writes to an imitation of Redis, in virtual time."""

from dataclasses import replace
from datetime import timedelta

import pytest

from simian_army.core.model.resilience.nouns import PROCESS
from simian_army.core.util import values
from simian_army.features.resilience.estimates import expected_events
from simian_army.features.resilience.registry import all_failures
from simian_army.results.resilience import dependency_table
from simian_army.results.resilience.closing import apply_report
from simian_army.results.resilience.result import report_result
from tests.features.resilience.databases.messages import TLS_HELLO, redis
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import Pod, World

pytestmark = pytest.mark.slow

STAYS = "stays-on-old-primary"
WRITE = redis(b"INCR", b"views")
READ = redis(b"GET", b"views")
WRITER = App(commands=lambda _path: WRITE)
STUCK = replace(WRITER, on_read_only="keeps")
QUICK = {"reconnect": timedelta(seconds=20), "outage": timedelta(seconds=5), "hang": timedelta(seconds=10)}


class Laptop(World):
    """A local process, whose store answers like Redis."""

    def __init__(self, app, pod=None, **options):
        super().__init__(app, pod or Pod(readiness=""), **(QUICK | options))
        self.plan = values.replace(self.plan, has_manifest=False, nouns=PROCESS)

    def store_reply(self, data):
        return b"-ERR unknown command 'simian-write'\r\n" if b"simian-write" in data else b"+OK\r\n"

    @property
    def outcome(self):
        return report_result(self.reports[-1])


def check(test):
    return next(check for check in test.checks if check.id == STAYS)


def cells(test):
    return {route.path: route.cells["demotion"] and route.cells["demotion"].outcome for route in test.facts.routes}


def test_pool_that_keeps_its_connections_stays_on_the_old_primary():
    world = Laptop(STUCK)
    test = world.fail("demotion")
    assert [weakness.id for weakness in test.weaknesses] == [STAYS]
    assert cells(test) == {"/products": "fails"}
    assert len(world.replicas) == 1  # the finding needs no control


def test_service_that_leaves_at_its_first_error_passes_within_30_seconds():
    test = Laptop(WRITER, Pod(liveness="http"), reconnect=timedelta(seconds=150)).fail("demotion")
    assert (test.result, check(test).result, cells(test)) == ("passed", "passed", {"/products": "recovers"})
    assert test.seconds < 30


@pytest.mark.parametrize(("lifetime", "result"), [(15, "passed"), (60, "failed")])
def test_lifetime_of_connections_must_end_within_reconnect(lifetime, result):
    assert check(Laptop(replace(STUCK, lifetime=lifetime)).fail("demotion")).result == result


def test_partly_stuck_pool_is_found_although_steady_traffic_works():
    world = Laptop(replace(WRITER, on_read_only="buries"))
    assert check(world.fail("demotion")).result == "failed"
    steady = world.replicas[-1].requests()[-80:-30]
    assert not any(request.has_failed for request in steady)


def test_one_slow_response_does_not_let_a_stuck_pool_pass():
    """Like node-postgres, this pool prefers its newest connection, and closes those that are idle."""
    app = replace(STUCK, idle_timeout=10, slow_rejection=35)
    assert check(Laptop(app).fail("demotion")).result == "failed"


def test_second_writing_route_does_not_let_a_stuck_pool_pass():
    paths = ("/products", "/cart")
    app = replace(STUCK, idle_timeout=10, slow_rejection=35, uses_store=paths)
    assert check(Laptop(app, paths=paths).fail("demotion")).result == "failed"


def test_pool_that_fills_slowly_does_not_hide_the_routes_writes():
    assert check(Laptop(replace(STUCK, fills_pool_for=6.5)).fail("demotion")).result == "failed"


def test_swallowed_errors_still_lose_writes():
    assert check(Laptop(replace(WRITER, on_read_only="ignores")).fail("demotion")).result == "failed"


def test_stuck_service_that_returns_a_conflict_does_not_end_the_run():
    world = Laptop(replace(STUCK, failure_status=409), paths=("POST /products",))
    assert check(world.fail("demotion")).result == "failed"
    assert not world.reports[-1].writes.problem


def test_connection_that_is_neither_closed_nor_used_earns_no_pass():
    test = Laptop(replace(WRITER, on_read_only="abandons")).fail("demotion")
    assert (check(test).result, cells(test)) == ("not tested", {"/products": None})


def test_service_that_never_reconnects_earns_no_pass():
    test = Laptop(replace(WRITER, reconnects=False)).fail("demotion")
    assert (check(test).result, cells(test)) == ("not tested", {"/products": None})


def test_exit_is_a_crash():
    test = Laptop(replace(WRITER, on_read_only="exits")).fail("demotion")
    assert [weakness.id for weakness in test.weaknesses] == ["crashes-without-dependency"]
    assert not check(test).applies


def test_only_the_route_that_writes_is_judged():
    app = replace(STUCK, commands=lambda path: WRITE if path == "/cart" else READ, uses_store=("/products", "/cart"))
    test = Laptop(app, paths=("/products", "/cart")).fail("demotion")
    assert cells(test) == {"/products": "n/a", "/cart": "fails"}
    assert [experiment.routes for experiment in test.weaknesses[0].experiments] == [("/cart",)]


def test_retest_closes_the_weakness():
    stuck = Laptop(STUCK)
    stuck.fail("demotion")
    fixed = Laptop(WRITER)
    fixed.fail("demotion")
    unsettled = apply_report({}, stuck.reports[-1])
    assert list(unsettled) == [("dependency cache", STAYS)]
    assert not apply_report(unsettled, fixed.reports[-1])


def writes_at_first(times):
    commands = iter([WRITE] * times)
    return replace(STUCK, commands=lambda _path: next(commands, READ))


INAPPLICABLE = {
    "only reads": (lambda: replace(STUCK, commands=lambda _path: READ), "--request"),
    "has stopped writing": (lambda: writes_at_first(3), "--request"),
    "uses TLS": (lambda: replace(STUCK, commands=lambda _path: TLS_HELLO[:50]), "TLS"),
    "asks for the role": (lambda: replace(STUCK, commands=lambda _path: redis(b"ROLE") + WRITE), "real failover"),
}


@pytest.mark.parametrize("name", INAPPLICABLE)
def test_inapplicable_demotion_is_not_covered_and_leaves_the_run_complete(name):
    make_app, remedy = INAPPLICABLE[name]
    world = Laptop(make_app())
    test = world.fail("failover", "demotion")
    assert (world.outcome.kind, world.outcome.is_complete, check(test).applies) == ("passed", True, False)
    (gap,) = test.uncovered
    assert "demotion" in gap and remedy in gap and gap in world.outcome.reason.partition("Not covered")[2]
    (row,) = dependency_table.rows([test.facts])
    assert row[dependency_table.heads([test.facts]).index("AFTER A DEMOTION")] == "n/a"


def test_route_that_only_fills_a_cache_once_spends_no_time_on_it():
    def seconds(*failures):
        return Laptop(writes_at_first(1)).fail(*failures).seconds

    assert seconds("failover", "demotion") == pytest.approx(seconds("failover"), abs=1)


def test_cluster_names_it_as_not_covered_and_gets_no_experiment():
    world = World(STUCK, **QUICK)
    test = world.fail("failover", "demotion")
    assert (test.result, check(test).applies) == ("passed", False)
    assert [result.experiment.event for result in test.experiments] == ["failover"]
    assert "--compose" in test.uncovered[0]
    assert "demotion" not in [column.key for column in test.facts.columns]
    assert "demotion" not in test.omitted  # so the other experiments still make a whole test, which closes old results


def test_http_dependency_gets_no_demotion():
    test = Laptop(App(store_speaks_http=True)).fail("failover", "demotion")
    assert (test.result, test.uncovered) == ("passed", ())
    assert STAYS not in [check.id for check in test.checks]


@pytest.mark.parametrize(
    ("kind", "path", "is_expected"),
    [(Laptop, "POST /cart", True), (Laptop, "/cart", False), (World, "POST /cart", False)],
)
def test_estimate_includes_it_for_writes_outside_a_cluster(kind, path, is_expected):
    plan = kind(WRITER, paths=(path,)).plan
    events = expected_events(plan, plan.tests[-1])
    assert set(events) <= all_failures().keys()
    assert ("demotion" in events) == is_expected
