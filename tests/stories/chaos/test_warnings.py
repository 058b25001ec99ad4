"""A fault's warnings are shown in advance by every relevant command, and recorded in the ledger."""

import json
import re

import pytest

from simian_army.cli.once import once
from simian_army.cli.plan import plan
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from tests.stories.holds import end_holds
from tests.stories.shop import DONE, Shop, agent_if, events, monkey

HOG = monkey("hogs", "memory-hog", select="{labels: app=web}", hold="1h")
WARNING = "pods on the target's node may be evicted if they use more memory than they requested"


@pytest.fixture(autouse=True)
def short_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    end_holds(monkeypatch)


def printed(capsys: pytest.CaptureFixture[str]) -> str:
    return re.sub(r"\s+", " ", capsys.readouterr().out)


def test_why_and_plan_show_the_warnings_of_a_fault(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    shop.configure(HOG)
    why(["shop/web"], config=shop.config)
    assert f"warning {WARNING}" in printed(capsys)
    why(["shop/web"], config=shop.config, as_json=True)
    assert json.loads(capsys.readouterr().out)["warnings"] == [WARNING]
    plan(config=shop.config, days=1)
    assert printed(capsys).count(WARNING) == 1, "once for all runs"
    plan(config=shop.config, days=1, as_json=True)
    fires = json.loads(capsys.readouterr().out)["fires"]
    assert all(hit["warnings"] == [WARNING] for run in fires for hit in run["faults"])


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_once_prints_the_warnings_before_the_fault_and_the_ledger_has_them(
    shop: Shop, capsys: pytest.CaptureFixture[str], agent: bool
) -> None:
    shop.configure(HOG)
    with agent_if(shop, agent):
        assert once("hogs", config=shop.config) == DONE
    words = re.findall(r"^ +(\w+) +pod shop/web", capsys.readouterr().out, re.MULTILINE)
    assert words == ["warning", "injected", "observed", "reverted"]
    with shop.app() as app:
        assert [event.data["warnings"] for event in events(app, Phase.INTENDED)] == [[WARNING]]
