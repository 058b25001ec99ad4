"""Following the advice of `simian why` allows the fault, without relaxing any of the fleet's limits."""

import json
import re
import shlex

import pytest

from simian_army.cli.once import once
from simian_army.cli.why import why
from simian_army.results.base.phrases import short_names
from tests.stories.shop import EVICT_PODS, OPT_IN, Json, Shop, disruption_budget, workload

pytestmark = pytest.mark.slow


def ask(shop: Shop, capsys: pytest.CaptureFixture[str], target: str = "shop/api") -> Json:
    why([target], config=shop.config, as_json=True)
    answer: Json = json.loads(capsys.readouterr().out)
    return answer


def create_api(shop: Shop, replicas: int, *budgets: Json) -> None:
    shop.create(workload("Deployment", "api", {OPT_IN: "enabled"}, replicas=replicas), *budgets)
    shop.server.settle(20)


def follow(shop: Shop, advice: str) -> None:
    """Do what the text says."""
    assert not re.search("max_percent|quorum", advice), "this would weaken the protection of all"
    if count := re.search(r"scale .*?to at least (\d+)", advice):
        shop.change("Deployment", "api", {"spec": {"replicas": int(count[1])}})
    if "kubectl" in advice:
        words = shlex.split(advice[advice.index("kubectl") :])
        assert words[1:3] == ["--context", "here"]
        assert words[3:7] == ["patch", "poddisruptionbudget", "api", "--namespace"]
        shop.change("PodDisruptionBudget", "api", json.loads(words[-1]))
    shop.server.settle(20)


@pytest.mark.parametrize("replicas", [1, 2])
@pytest.mark.parametrize("has_budget", [False, True])
def test_a_group_that_is_too_small_gets_more_pods(
    shop: Shop, capsys: pytest.CaptureFixture[str], replicas: int, has_budget: bool
) -> None:
    shop.configure(EVICT_PODS, budget="max_percent: 34")
    create_api(shop, replicas, *([disruption_budget("api", 1)] if has_budget else []))

    denied = ask(shop, capsys)
    (advice,) = {change["change"] for change in denied["to_allow"]["changes"]}
    follow(shop, advice)

    assert (denied["allowed"], ask(shop, capsys)["allowed"]) == (False, True)


@pytest.mark.parametrize("limit", [{"maxUnavailable": 0}, {"minAvailable": 3}, {"minAvailable": "100%"}])
def test_a_disruption_budget_that_never_lets_a_pod_go_is_changed(
    shop: Shop, capsys: pytest.CaptureFixture[str], limit: Json
) -> None:
    shop.configure(EVICT_PODS)
    budget = disruption_budget("api", 0)
    create_api(shop, 3, {**budget, "spec": {"selector": budget["spec"]["selector"], **limit}})

    denied = ask(shop, capsys)
    (change,) = denied["to_allow"]["changes"]
    follow(shop, change["change"])

    assert (denied["allowed"], ask(shop, capsys)["allowed"]) == (False, True)


def test_all_denials_are_listed_and_advice_that_they_share_is_printed_once(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(EVICT_PODS, budget="max_percent: 34")
    create_api(shop, 1)
    for act, lead in (
        (
            lambda: why(["shop"], config=shop.config, verbose=True),
            "To allow it (budget, quorum): shop/api has only one pod",
        ),
        (
            lambda: once("pods", target="shop/api", config=shop.config),
            "To allow it: shop/api has only one pod",
        ),
    ):
        act()
        printed = " ".join(capsys.readouterr().out.split())
        printed = short_names(printed)
        assert "by budget: the limit is 0 faults at a time (34% of 1 pod in shop/api)" in printed
        assert "by quorum: 1 of 1 pods of shop/api are ready" in printed
        assert printed.count("shop/api has only one pod") == printed.count(lead) == 1


def test_a_dry_run_names_everything_that_real_faults_need(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    text = shop.configure(EVICT_PODS, dry_run=True).read_text()
    uid = shop.get("Namespace", "kube-system")["metadata"]["uid"]
    without_uid = text.replace(f", cluster_uid: {uid}", "")
    shop.config.write_text(without_uid)

    denied = ask(shop, capsys, "shop/web")
    (change,) = denied["to_allow"]["changes"]
    assert f"add cluster_uid: {uid} to platforms.kubernetes" in change["change"]
    assert "then set `dry_run: false`" in change["change"]
    shop.config.write_text(text.replace("dry_run: true", "dry_run: false"))

    assert (denied["allowed"], ask(shop, capsys, "shop/web")["allowed"]) == (False, True)
    assert once("pods", config=shop.config) == 0
