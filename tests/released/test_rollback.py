"""After a rollback, the last release still verifies the ledger, and unblocks no workload that awaits its analysis."""

import subprocess
import sys
from pathlib import Path

import pytest

from simian_army.core.model.owner_retests import ANALYSED
from simian_army.monitoring.notifications.positions import Positions
from tests.released.snapshot import released_source
from tests.stories.failures import DELETE_WEB, repair, run_that_fails_two, simian
from tests.stories.owners import leading
from tests.stories.shop import Shop, finish, open_shop
from tools.cluster.waiting import PATIENT


def released(source: Path, shop: Shop, *words: str) -> int:
    """Run a command of the last release, and return its exit code."""
    command = [sys.executable, "-m", "simian_army", *words, "-c", str(shop.config)]
    return subprocess.run(command, cwd=source, check=False, timeout=PATIENT).returncode


@pytest.mark.slow
def test_last_release_reads_failures_and_analyses(tmp_path: Path) -> None:
    release = released_source(tmp_path)
    with open_shop(tmp_path) as shop:
        run = run_that_fails_two(shop)
        repair(shop)

        simian(shop, "analyse", run, "--target", "shop/one", "--cause", "quota")
        assert released(release, shop, "audit", "verify") == 0
        assert released(release, shop, "report", run) == 0
        assert released(release, shop, "ready", "shop/one") == 0
        assert released(release, shop, "ready", "shop/two") == 3

        simian(shop, "analyse", run, "--target", "shop/two", "--cause", "no room")
        assert released(release, shop, "audit", "verify") == 0
        assert released(release, shop, "ready", "shop/one", "shop/two") == 0


@pytest.mark.slow
def test_last_release_agrees_with_an_owners_annotations(tmp_path: Path) -> None:
    release = released_source(tmp_path)
    with open_shop(tmp_path) as shop:
        shop.configure(DELETE_WEB)
        with leading(shop) as leader:
            leader.record_failure("own")
            leader.record_failure("shared", "checkout", callers=("cart", "search", "front"))
            leader.annotate("own: no room")
            leader.annotate("shared: no timeout", "cart", ANALYSED)
            leader.record_closure("shared", "front")
            retest = leader.start_retest()
            finish(leader.app)
            assert leader.retested_by(retest) == "own"
            assert leader.blocked() == {"shop/Deployment/search"}
            Positions(leader.app.context.ledger, leader.app.context.event_factory).advance({"webhook()/1.1": 1})

        assert released(release, shop, "ready", "shop/web", "shop/cart", "shop/front", "--allow-new") == 0
        assert released(release, shop, "ready", "shop/search", "--allow-new") == 3
        assert released(release, shop, "report", retest) == 0
        assert released(release, shop, "audit", "verify") == 0
