"""Run `simian test` on shop/web with a stand-in for the measurement, which finds a weakness and plots it."""

import pytest

from simian_army.core.model.resilience.request_plots import Plot, PlotMark, RouteCounts
from simian_army.core.util.values import replace
from simian_army.features.resilience.runner import Runner
from tests.stories.resilience_results import DROPS_REQUESTS
from tests.stories.shop import Shop
from tools.command import run_simian

PLOT = Plot("shutdown", -1, 1, (RouteCounts("/", (9, 0), (0, 7), (0, 0)),), (PlotMark("deletion", 0),), "shutdown")
PLOTTED = "9 succeeded, 7 failed"
TEST = ("test", "shop/web", "--only", "shutdown", "--report", "r.html", "--report", "r.xml")


@pytest.fixture(autouse=True)
def interruptions(shop: Shop, monkeypatch):
    """Opt shop/web in. Its test finds a weakness, and then raises whatever is in the returned list."""
    interruptions = []

    def run_test(runner, _planned):
        runner.report = replace(runner.report, plots=(PLOT,))
        runner._publish(DROPS_REQUESTS)
        for error in interruptions:
            raise error

    monkeypatch.setattr(Runner, "run_test", run_test)
    shop.opt_in_to_tests("web")
    shop.configure()
    return interruptions


def simian(shop, *words):
    return run_simian(*words, "-c", str(shop.config), cwd=shop.folder)
