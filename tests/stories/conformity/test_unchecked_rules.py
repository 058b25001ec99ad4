"""Conformity rules that lack read permissions are skipped, and ``simian check`` lists them."""

import pytest

from simian_army.cli.check import check
from tests.stories.shop import Shop
from tools.command import run_simian

RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {every: 1d}}"


def test_check_names_the_rules_that_a_missing_permission_turns_off(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(RULES)
    assert "blocked-drain: PodDisruptionBudget" in run_simian("conform", "shop/checkout", cwd=shop.folder).stdout
    with shop.refusing("GET", "/poddisruptionbudgets"):
        assert "blocked-drain" not in run_simian("conform", "shop/checkout", cwd=shop.folder).stdout
        assert check(config=shop.config) == 1
    problem = "cannot check disruption-budget, blocked-drain, no-other-node: PodDisruptionBudgets cannot be read"
    assert problem in " ".join(capsys.readouterr().out.split())


@pytest.mark.slow
def test_rules_do_without_what_only_makes_their_advice_better(shop: Shop) -> None:
    shop.configure(RULES)
    with shop.refusing("GET", "/services"), shop.refusing("GET", "/horizontalpodautoscalers"):
        found = run_simian("conform", "shop/web", cwd=shop.folder).stdout
        denied = run_simian("check", cwd=shop.folder).stdout
    assert "error  readiness-probe: no readiness probe on container web" in found
    assert "unproven  replicas: the workload has not been tested" in found
    assert "cannot check node-loss, zone-loss:" in " ".join(denied.split()), "but these need autoscalers"
