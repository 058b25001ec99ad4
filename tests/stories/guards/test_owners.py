"""Owners are notified of faults on their own targets, only through the configured receivers."""

from collections.abc import Iterator

import pytest

from simian_army.app.queries.coverage import read_coverage
from simian_army.cli.check import check
from simian_army.cli.once import once
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.base import EventData
from simian_army.core.model.targets import OWNER
from tests.monitoring.notifications.receiver import Receiver, receiver
from tests.stories.shop import CORDON_NODES, EVICT_PODS, FAILED, Shop, disruption_budget, events, run_monkey

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")


@pytest.fixture
def web_hook() -> Iterator[Receiver]:
    with receiver() as web_hook:
        yield web_hook


def notices(web_hook: Receiver, on: str = "[judged]") -> str:
    """Return the configuration of a channel for all events, one for the teams of the shop, and one for another team."""
    owners = {"all": "", "shop": 'owners: [team-*, "!team-data"], ', "data": "owners: [team-data], "}
    entries = [
        f'  - {{use: apprise, on: {on}, {of}timeout: 1m, with: {{urls: ["{web_hook.url(name)}"]}}}}'
        for name, of in owners.items()
    ]
    return "\n".join(["notices:", *entries])


def told(web_hook: Receiver) -> list[str]:
    return sorted(path.strip("/") for path in web_hook.paths)


@pytest.mark.slow
def test_the_nearest_label_says_who_is_told_that_a_group_did_not_recover(shop: Shop, web_hook: Receiver) -> None:
    shop.configure(EVICT_PODS, safety="recovery_limit: 1s", more=notices(web_hook))
    shop.label("Namespace", "shop", OWNER, "team-data")
    shop.label("Deployment", "web", OWNER, "team-web")
    shop.change("Node", "node-a", {"spec": {"unschedulable": True}})  # the only node for new pods of web
    assert once("pods", config=shop.config, target="shop/web") == FAILED
    assert told(web_hook) == ["all", "shop"]
    assert "Owner: team-web" in web_hook.got[0]["message"]


@pytest.mark.parametrize(
    ("namespace", "deployment", "owner"),
    [
        ({}, {"team": "web"}, "web"),
        ({}, {"squad": "second", "team": "first"}, "first"),
        ({}, {"team": "theirs", OWNER: "ours"}, "ours"),
        ({OWNER: "far"}, {"team": "near"}, "near"),
        ({"team": "far"}, {"team": ""}, "far"),
    ],
)
def test_other_labels_can_name_the_owner(shop: Shop, namespace, deployment, owner) -> None:
    shop.configure(EVICT_PODS, more="owner_labels: [team, squad]")
    shop.change("Namespace", "shop", {"metadata": {"labels": namespace}})
    shop.change("Deployment", "web", {"metadata": {"labels": deployment}})
    with shop.app() as app:
        (web,) = (row for row in read_coverage(app).workloads if row.id == "shop/Deployment/web")
        run_monkey(app, "pods", only="shop/Deployment/web")
        (intent,) = events(app, Phase.INTENDED)

    assert web.owners == (owner,)
    assert list(EventData.of(intent).notified_owners) == [owner]


def test_after_a_crash_the_owners_of_all_affected_pods_are_told_of_the_revert(shop: Shop, web_hook: Receiver) -> None:
    shop.configure(CORDON_NODES, EVICT_PODS, more=notices(web_hook, "[reverted]"))
    shop.label("Deployment", "web", OWNER, "team-web")  # its pods run on the node
    with shop.app(watchdog=True) as app:
        run_monkey(app, "nodes")
    shop.start_watchdog()
    shop.clock.passed += 3700
    once("pods", config=shop.config, target="shop/web")
    assert shop.cordoned() == []
    assert told(web_hook) == ["all", "shop"]


@pytest.mark.slow
def test_why_names_the_owner_and_check_asks_about_owners_that_nobody_has(
    shop: Shop, web_hook: Receiver, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(EVICT_PODS, more=notices(web_hook))
    why(["shop/web"], verbose=True, config=shop.config)
    assert f"label deployment web --namespace shop {OWNER}=NAME" in " ".join(capsys.readouterr().out.split())
    shop.label("Namespace", "shop", OWNER, "team-web")
    why(["shop/web"], verbose=True, config=shop.config)
    assert "owner (team-web) is notified of faults through notices[1]." in capsys.readouterr().out
    check(config=shop.config)
    asked = " ".join(capsys.readouterr().out.split())
    assert "notices[2].owners: none of the selected targets is owned by team-data" in asked
    assert "notices[1].owners" not in asked


@pytest.mark.slow
def test_owners_are_told_once_a_run_which_findings_are_new_and_which_are_gone(shop: Shop, web_hook: Receiver) -> None:
    shop.configure(
        "{name: rules, use: conformity, on: kubernetes, schedule: {every: 2h}, with: {rules: [disruption-budget]}}",
        more=notices(web_hook, "[changed]"),
    )
    shop.label("Deployment", "web", OWNER, "team-web")
    shop.label("Deployment", "search", OWNER, "team-web")

    def tell() -> list[str]:
        """Let the monkey run, and return what the channel of the shop gets."""
        seen = len(web_hook.got)
        once("rules", config=shop.config)
        new = zip(web_hook.paths[seen:], web_hook.got[seen:], strict=True)
        return [notice["message"] for path, notice in new if path == "/shop"]

    (first,) = tell()
    assert "new: disruption-budget at deployment shop/search, disruption-budget at deployment shop/web" in first
    assert tell() == []
    shop.create(disruption_budget("web", 1))
    (second,) = tell()
    assert "What: gone: disruption-budget at deployment shop/web" in second
