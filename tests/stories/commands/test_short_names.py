"""Details and advice say ``shop/web``, while JSON, commands and ambiguous names keep the kind."""

import pytest

from simian_army.cli.common.names import with_short_names
from tests.stories.shop import OPT_IN, Shop, monkey, workload
from tools.command import run_simian


@pytest.mark.slow
@pytest.mark.parametrize("command", ["why shop/admin", "why shop --verbose", "coverage", "check", "plan --verbose"])
def test_only_json_has_the_kind(shop: Shop, command: str) -> None:
    shop.create(workload("Deployment", "admin", {OPT_IN: "enabled"}, replicas=1))
    pods = monkey("pods", "pod-evict, mode: one-per-group", select="{labels: app=admin}")
    shop.configure(pods, budget="max_percent: 50")
    screen = run_simian(*command.split(), cwd=shop.folder).stdout
    assert "shop/admin" in screen
    assert "/Deployment/" not in screen
    assert "shop/Deployment/admin" in run_simian(*command.split(), "--json", cwd=shop.folder).stdout


@pytest.mark.parametrize(
    "text",
    [
        "shop/Deployment/web and shop/StatefulSet/web are too small",
        "record the cause: simian analyse abc --target shop/Deployment/web",
        "run `simian why shop/Deployment/web` first",
    ],
)
def test_kind_stays_where_it_may_be_needed(text: str) -> None:
    assert with_short_names(text) == text
