"""A deleted workload's failure is written off by an operator, or by the leader after a week."""

from collections.abc import Iterator

import pytest

from simian_army.core.util.values import replace
from simian_army.embedded.kube.request import Request
from simian_army.results.fleet.failure_updates import read_updates
from simian_army.results.runs.failures import WRITTEN_OFF
from tests.stories.failures import DELETE_WEB, simian
from tests.stories.operators.fleet import as_operator, restrict
from tests.stories.owners import Leader, leading
from tests.stories.shop import Shop, skip_time, workload
from tools.cluster.waiting import BUSY

DAY = 86400
PREVIEW = "shop/Deployment/preview"

pytestmark = pytest.mark.slow


@pytest.fixture
def leader(shop: Shop) -> Iterator[Leader]:
    shop.configure(DELETE_WEB)
    create(shop)
    with leading(shop) as leader:
        leader.record_failure("first", "preview")
        leader.record_failure("failed", "preview")
        yield leader


def create(shop: Shop) -> None:
    shop.create(workload("Deployment", "preview", {}, replicas=1))


def delete(shop: Shop) -> None:
    shop.server.answer(Request("DELETE", "/apis/apps/v1/namespaces/shop/deployments/preview"))
    assert shop.server.settle(BUSY)


def after(leader: Leader, days: float) -> list[str]:
    """Return the runs whose failures are open when the leader has looked again."""
    skip_time(leader.shop, leader.app, days * DAY)
    leader.agent.failures.run_once()
    return leader.open_runs()


def test_operator_closes_all_of_its_failures_and_blocks(leader: Leader) -> None:
    delete(leader.shop)
    assert f"analyse failed --write-off {PREVIEW}" in simian(leader.shop, "status", "--verbose").stdout
    assert f"--write-off {PREVIEW}" in simian(leader.shop, "analyse", "failed", "--cause", "no room").stdout

    assert simian(leader.shop, "analyse", "failed", "--write-off", "shop/preview").returncode == 0
    assert leader.open_runs() == []
    assert leader.blocked() == set()
    ledger = leader.app.context.ledger
    updates = [update for event in ledger.with_key(f"{WRITTEN_OFF}/") for update in read_updates(ledger, event)]
    assert [(each.failed.run, each.result) for each in updates] == [("first", "written off"), ("failed", "written off")]
    assert simian(leader.shop, "analyse", "failed", "--write-off", "shop/preview").returncode == 2


def test_operator_cannot_write_off_an_existing_or_unreadable_workload(leader: Leader) -> None:
    assert simian(leader.shop, "analyse", "failed", "--write-off", PREVIEW).returncode == 2
    delete(leader.shop)
    with leader.shop.refusing("GET", "/deployments"):
        assert simian(leader.shop, "analyse", "failed", "--write-off", PREVIEW).returncode != 0
    assert leader.open_runs() == ["first", "failed"]


def test_restricted_operator_can_write_off_only_a_deleted_workload(leader: Leader) -> None:
    leader.record_failure("route", "web", route="GET /old")
    restrict(leader.shop, DELETE_WEB)
    delete(leader.shop)
    assert as_operator(leader.shop, "ada", "analyse", "route", "--write-off", "GET /old").returncode != 0
    assert as_operator(leader.shop, "ada", "analyse", "failed", "--write-off", PREVIEW).returncode == 0
    assert leader.open_runs() == ["route"]


def test_leader_writes_it_off_after_seven_days_even_across_a_restart(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    create(shop)
    with leading(shop) as first:
        first.record_failure("failed", "preview")
        delete(shop)
        assert after(first, 30) == ["failed"]
    with leading(shop) as second:
        assert after(second, 6.9) == ["failed"]
        assert after(second, 0.2) == []
        assert second.blocked() == set()


def test_week_begins_again_if_the_workload_comes_back(leader: Leader) -> None:
    delete(leader.shop)
    after(leader, 0)
    create(leader.shop)
    after(leader, 3)
    delete(leader.shop)
    after(leader, 3)
    assert after(leader, 3) == ["first", "failed"]
    assert after(leader, 5) == []


def test_unreadable_workload_is_not_gone(leader: Leader) -> None:
    delete(leader.shop)
    with leader.shop.refusing("GET", "/deployments"):
        after(leader, 0)
    assert after(leader, 8) == ["first", "failed"]
    with leader.shop.refusing("GET", "/deployments"):
        assert after(leader, 8) == ["first", "failed"]


def test_absence_from_another_cluster_does_not_count(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = leader.app.platforms["kubernetes"]
    (identity,) = cluster.identities()
    monkeypatch.setattr(type(cluster), "identities", lambda _: (replace(identity, id="another"),))
    delete(leader.shop)
    after(leader, 0)
    assert after(leader, 8) == ["first", "failed"]
