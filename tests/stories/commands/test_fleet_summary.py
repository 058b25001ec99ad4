"""``status``, ``check`` and the console agree on the failing workloads, and on a pause."""

import json
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from simian_army.app.queries import failing_workloads
from simian_army.cli.common import summary_output
from simian_army.embedded.kube.request import Request
from simian_army.embedded.kube.store import Key
from tests.stories.large_fleet import FAILING, LargeFleet, open_large_fleet
from tests.stories.shop import running_agent
from tools.cluster.waiting import BUSY

pytestmark = pytest.mark.slow


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[LargeFleet]:
    with open_large_fleet(tmp_path, 20) as fleet:
        yield fleet


def rows(screen: str) -> dict[str, list[str]]:
    """Return the words of each line by the first one."""
    return {words[0]: words[1:] for words in map(str.split, screen.splitlines()) if words}


def test_a_pause_is_named_and_no_run_is_promised(fleet: LargeFleet) -> None:
    fleet.configure(is_paused=True)
    with fleet.shop.app() as app, running_agent(app):
        screen = fleet.terminal("status").stdout
        checked = fleet.terminal("check").stdout
    assert screen.startswith("test: PAUSED. No active faults, 8 failing workloads.")
    assert "next run" not in screen
    assert "the fleet is paused" in checked


def test_revert_points_to_the_failures_that_it_cannot_undo(fleet: LargeFleet) -> None:
    done = fleet.terminal("revert", "--all")
    assert done.returncode == 0
    assert "cannot repair ads/api" in done.stderr


def test_failures_below_the_limit_leave_the_fleet_running(fleet: LargeFleet) -> None:
    with fleet.shop.app() as app, running_agent(app):
        screen = fleet.terminal("status").stdout
    assert screen.startswith("test: RUNNING.")
    assert "next run" in screen
    assert [name for name in FAILING if fleet.runs[name] not in rows(screen)[name]] == []


def test_rows_have_the_current_owner_and_mark_deleted_workloads(fleet: LargeFleet) -> None:
    relabel = json.dumps({"metadata": {"labels": {"simian-army/owner": "marketing"}}}).encode()
    headers = {"content-type": "application/merge-patch+json"}
    fleet.shop.server.answer(Request("PATCH", "/apis/apps/v1/namespaces/ads/deployments/api", relabel, headers))
    fleet.shop.server.answer(Request("DELETE", "/apis/apps/v1/namespaces/billing/deployments/api", b"", {}))
    screen = fleet.terminal("status").stdout
    assert "7 failing workloads" in screen
    assert rows(screen)["ads/api"][0] == "marketing"
    assert "deleted" in rows(screen)["billing/api"]


def test_failures_are_listed_although_the_cluster_refuses_to_be_read(fleet: LargeFleet) -> None:
    with fleet.shop.app() as app, running_agent(app), fleet.shop.refusing("GET", "/deployments"):
        done = fleet.terminal("status")
    assert done.returncode == 0
    assert done.stdout.startswith("test: UNKNOWN.")
    assert rows(done.stdout)["ads/api"][0] == "ads"
    assert "deleted" not in done.stdout


def test_failures_are_listed_although_the_cluster_hangs(fleet: LargeFleet, monkeypatch: pytest.MonkeyPatch) -> None:
    is_over = threading.Event()
    monkeypatch.setattr(failing_workloads, "PATIENCE", 0.01)
    monkeypatch.setattr(failing_workloads, "_read_current", lambda *_: is_over.wait(BUSY))
    screen = fleet.terminal("status").stdout
    is_over.set()
    assert "UNKNOWN" in screen
    assert rows(screen)["ads/api"][0] == "ads"


def test_in_another_cluster_no_workload_is_called_deleted(fleet: LargeFleet) -> None:
    store = fleet.shop.server.cluster.store
    store.remove(Key("deployments.apps", "ads", "api"))
    store.remove(Key("namespaces", "", "kube-system"))
    fleet.shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system"}})  # with a new UID
    screen = fleet.terminal("status").stdout
    assert "UNKNOWN" in screen
    assert "8 failing workloads" in screen


def test_many_failures_become_counts_that_verbose_expands(fleet: LargeFleet, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(summary_output, "MAX_ROWS", 3)
    screen = fleet.terminal("status").stdout
    assert rows(screen)["growth"][0] == "2"
    assert rows(screen)["4"][:3] == ["other", "owners", "4"]
    assert fleet.terminal("status", "--verbose").stdout.count("simian analyse") == len(FAILING)
