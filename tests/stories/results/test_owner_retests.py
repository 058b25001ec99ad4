"""An owner annotates a failed workload, and a scheduled run retests it. No operator takes part."""

from __future__ import annotations

import pytest

from simian_army.agent import agent
from simian_army.core.retest_requests import RETEST
from tests.stories.failures import DELETE_WEB, run_that_fails
from tests.stories.owners import Leader
from tests.stories.shop import Shop, running_agent
from tools.cluster.waiting import BUSY, until


@pytest.mark.slow
def test_annotation_leads_to_a_closed_failure(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FAILURES_INTERVAL", 0.05)
    shop.configure(DELETE_WEB)
    with shop.app() as app:
        run = run_that_fails(shop, app)
    with shop.app() as app, running_agent(app) as running:
        leader = Leader(shop, app, running)
        shop.annotate("Deployment", "web", RETEST, f"{run}: the node was full")
        (analysis,) = until("the analysis", leader.analyses, BUSY)
        assert analysis.author == "an unnamed editor"
        assert analysis.causes[0].why == "the node was full"
        assert leader.blocked() == set()
        assert leader.open_runs() == [run]

        assert shop.server.settle(BUSY)
        assert leader.status().earliest == leader.next_run()
        running.fire("pods", leader.next_run())
        until("the failure to close", lambda: not leader.open_runs(), BUSY)
    assert shop.get("Deployment", "web")["metadata"]["annotations"][RETEST] == f"{run}: the node was full"
