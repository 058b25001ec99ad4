"""A short control confirms a failure to recover, and `--fail-fast` ends a run at its first weakness."""

from datetime import timedelta

import pytest

from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.results.resilience.closing import apply_report
from simian_army.results.resilience.result import report_result
from tests.features.resilience.scripted_app import NEVER, App
from tests.features.resilience.simulation import Pod, World

pytestmark = pytest.mark.slow
QUICK = {"hang": timedelta(seconds=15), "reconnect": timedelta(seconds=15), "outage": timedelta(seconds=5)}
STUCK = {
    "failover": (App(drops_timed_out=False, pool_size=1), "keeps-dead-connections"),
    "refusal": (App(reconnects=False), "no-reconnect"),
    "cold_start": (App(connects_at_start="gives up"), "needs-dependency-to-start"),
}


def found(test):
    return [weakness.id for weakness in test.weaknesses]


def failing_fast(world):
    world.plan = replace(world.plan, options=TestOptions(fail_fast=True))
    return world


@pytest.mark.parametrize("failure", STUCK)
def test_failure_to_recover_is_waited_for_only_once(failure):
    app, weakness = STUCK[failure]
    test = World(app, Pod(readiness=""), outage=timedelta(seconds=5), rate=1).fail(failure)
    assert found(test) == [weakness]
    assert test.weaknesses[0].experiments[0].conditions.reconnect == 150
    assert 150 + 30 < test.seconds < 2 * 150


def test_control_that_recovers_prevents_the_finding():
    world = World(App(), Pod(readiness=""), outage=timedelta(seconds=5), reconnect=timedelta(seconds=40))
    world.apps = {0: App(reconnects=False)}
    test = world.fail("refusal")
    assert (test.result, found(test)) == ("not tested", [])


def test_fail_fast_closes_only_what_it_has_tested():
    earlier = World(App(timeout=NEVER, pool_size=5), **QUICK)
    earlier.fail("hang", "failover")
    unsettled = apply_report({}, earlier.reports[-1])
    world = failing_fast(World(App(timeout=NEVER), **QUICK))
    (test,) = world.run(DEPENDENCY)
    assert (found(test), test.is_cut_short, test.is_complete) == (["no-timeout"], True, False)
    assert [result.experiment.event for result in test.experiments if not result.problem] == ["refusal"]
    assert ("dependency cache", "keeps-dead-connections") in apply_report(unsettled, world.reports[-1])
    assert report_result(world.reports[-1]).exit_code == 1


def test_fail_fast_starts_no_further_test_and_tries_no_fix():
    world = failing_fast(World(App(listens_after_sigterm=0), **QUICK))
    _, shutdown, dependency = world.run()
    assert (shutdown.result, shutdown.is_cut_short, shutdown.weaknesses[0].patch) == ("failed", False, None)
    assert (dependency.result, dependency.is_cut_short, dependency.experiments) == ("not tested", True, ())


def test_fail_fast_waits_until_the_cause_of_a_kill_is_known():
    (test,) = failing_fast(World(App(exits_after=40))).run(SHUTDOWN)
    assert found(test) == ["grace-period-too-short"]


def test_fail_fast_continues_after_an_exempt_weakness():
    test = failing_fast(World(App(timeout=NEVER), exempt=["no-timeout"], **QUICK)).fail("hang", "cold_start")
    assert (test.result, len(test.experiments)) == ("passed", 2)
