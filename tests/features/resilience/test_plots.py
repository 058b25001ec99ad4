"""The summaries of requests that the procedures store for the report's plots."""

import pytest
from msgspec.json import encode

from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.model.resilience.request_plots import MAX_BUCKETS, MAX_PLOTS, MAX_ROUTES, Plot, merge_plots
from simian_army.features.resilience.harness.messages import WAITING, Request
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.running.plots import plots_of
from tests.features.resilience.outages import outage
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import Pod, World


def plots_from(world, test):
    world.run(test)
    return world.reports[-1].plots


def kinds(plot):
    return [mark.kind for mark in plot.marks if mark.kind != "unready"]


@pytest.mark.slow
def test_shutdown_is_plotted_before_and_after_the_fix():
    before, after = plots_from(World(App(listens_after_sigterm=0, uses_store=())), SHUTDOWN)
    deletion = round(-before.begin / before.step)
    products = before.lanes[0]
    assert (products.path, products.error) == ("/products", "connection refused")
    assert any(products.ok[:deletion])
    assert not any(products.failed[:deletion])
    assert any(products.failed[deletion:])
    assert (before.fixed, after.fixed) == ((), ("drops-requests-on-shutdown",))
    assert not any(count for lane in after.lanes for count in lane.failed)
    assert before.time_of("exit") < before.time_of("drained") < after.time_of("exit")


@pytest.mark.slow
def test_start_that_a_probe_interrupts_is_plotted():
    first, _, retest = plots_from(World(App(listens_after=20), Pod(liveness="http")), STARTUP)
    assert (kinds(first), kinds(retest)) == (["start", "probe"], ["start", "ready"])


@pytest.mark.slow
def test_every_failure_of_a_dependency_is_plotted_with_its_restarts():
    plots = plots_from(World(App(liveness_uses_store=True), Pod(liveness="http")), DEPENDENCY)
    restarted, repeated, *others = (plot for plot in plots if not plot.fixed)
    assert (restarted.stage, kinds(restarted)) == ("refusal", ["outage", "probe"])
    assert (repeated.stage, kinds(repeated)) == ("refusal", ["outage", "return"])
    assert [plot.stage for plot in others] == ["hangs", "unreachable", "failover", "pile_up", "cold_start"]
    assert repeated.lanes[0].ok[0]
    assert [kinds(plot) for plot in plots if plot.fixed and plot.stage == "refusal"] == [["outage", "return"]]


def test_unanswered_request_is_waiting_and_has_not_failed():
    hang = Period(100, 160, [Request(100, 160, error=WAITING)], before=[Request(99, 99.1, status=200)])
    (plot,) = plots_of(outage("hang", hang))
    (lane,) = plot.lanes
    assert (sum(lane.ok), sum(lane.failed), lane.waiting[0], lane.waiting[-1], lane.longest) == (1, 0, 0, 1, 60)


@pytest.mark.slow
def test_plot_is_bounded_and_keeps_the_routes_that_fail():
    routes = [Route(index, f"/{index}") for index in range(20)]
    requests = [Request(100 + n / 10, 100.1 + n / 10, n % 20, 500 if n % 20 == 19 else 200) for n in range(20_000)]
    (plot,) = plots_of(outage("refusal", Period(100, 2100, requests), routes=routes))
    assert len(plot.lanes) == MAX_ROUTES
    assert len(plot.lanes[0].ok) <= MAX_BUCKETS
    assert (plot.lanes[-1].path, sum(plot.lanes[-1].failed)) == ("/19", 1000)
    assert len(encode(plot)) < 4000


def test_number_of_plots_is_bounded():
    plots = [Plot("refusal", 0, 1, (), (), f"dependency {number}") for number in range(2 * MAX_PLOTS)]
    assert merge_plots((), plots) == tuple(plots[:MAX_PLOTS])
