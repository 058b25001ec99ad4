"""A conformity monkey checks, and exempts, only the workloads that match its whole ``select`` section."""

import json

import pytest

from simian_army.core.events.event import Phase
from simian_army.results.runs.run_results import result_of
from tests.stories.shop import EVICT_PODS, Shop, denials, events, run_monkey
from tools.command import run_simian

pytestmark = pytest.mark.slow

EXEMPTION = "exemptions: [{rule: readiness-probe, reason: it is being replaced, until: 2099-12-31}]"


def rules(select: str, settings: str = "") -> str:
    return f"{{name: rules, use: conformity, on: kubernetes, schedule: {{every: 2h}}, select: {select}, with: {{{settings}}}}}"


@pytest.mark.parametrize(
    ("select", "name"),
    [
        ("{namespaces: [shop], owners: [DaemonSet]}", "daemonset shop/log-agent"),
        ("{annotations: tier=gold}", "deployment shop/search"),
    ],
)
def test_only_selected_workloads_are_checked(shop: Shop, select: str, name: str) -> None:
    shop.annotate("Deployment", "search", "tier", "gold")
    shop.configure(rules(select))

    printed = json.loads(run_simian("conform", "--json", cwd=shop.folder).stdout)
    with shop.app() as app:
        run_monkey(app, "rules")
        recorded = {event.data["target"]["name"] for event in events(app, Phase.FOUND)}

    assert printed["checked"] == 1
    assert recorded == {name}


def test_monkey_reports_an_opted_out_workload_as_not_checked(shop: Shop) -> None:
    shop.label("Deployment", "search", "simian-army/opt-out", "true")
    shop.configure(rules("{namespaces: [shop]}"))
    with shop.app() as app:
        run = run_monkey(app, "rules", only="shop/Deployment/search").run.id
        assert str(result_of(events(app, run=run))).startswith("1 target not checked")


@pytest.mark.parametrize(("owner", "denied"), [("Deployment", []), ("StatefulSet", ["conformity"])])
def test_exemption_covers_only_selected_owners(shop: Shop, owner: str, denied: list[str]) -> None:
    shop.configure(EVICT_PODS, rules(f"{{owners: [{owner}]}}", EXEMPTION), safety="conformity: [readiness-probe]")
    with shop.app() as app:
        assert list(denials(run_monkey(app, "pods", only="shop/Deployment/web"))) == denied
