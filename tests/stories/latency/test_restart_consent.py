"""A caller is restarted only if the run can watch it, and if its namespace has given any required approval."""

import json

import pytest

from simian_army.cli.why import why
from simian_army.core.events.approvals import APPROVE
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import RestartData
from simian_army.monitoring.notifications.message import notice_of
from tests.stories.game_days import GameDays
from tests.stories.pooled_caller import (
    FRONT,
    LATENCY,
    add_caller,
    caller_objects,
    configure,
    inject,
    pooled_caller,
    wait_for,
)
from tests.stories.shop import denials, events, run_monkey

ROUTE = "simian-army/request"
BILLING = "bank/Deployment/billing"


@pytest.fixture(autouse=True)
def front(shop, monkeypatch):
    with pooled_caller(shop, monkeypatch) as caller:
        yield caller


def remove_label(shop):
    shop.label("Deployment", "front", LATENCY, None)


def remove_route(shop):
    shop.annotate("Deployment", "front", ROUTE, None)


def remove_pods(shop):
    shop.change("Deployment", "front", {"spec": {"replicas": 0}})
    assert shop.server.settle(60)


def restarted_before_the_delay(app):
    wait_for(app, "the delay", lambda: events(app, Phase.DELAYED))
    app.fault_holder.close()
    return {restart.group for restart in map(RestartData.of, events(app, Phase.RESTARTED)) if restart.evicted}


@pytest.mark.parametrize(
    ("change", "remedy"),
    [
        (remove_label, f"label deployment front --namespace shop {LATENCY}=enabled"),
        pytest.param(remove_route, f"annotate deployment front --namespace shop {ROUTE}=", marks=pytest.mark.slow),
        pytest.param(remove_pods, "simian-army/dependencies=web", marks=pytest.mark.slow),
    ],
)
def test_run_that_can_measure_nothing_is_denied_with_the_remedy(shop, capsys, change, remedy):
    change(shop)
    why(["service", "shop/web"], config=shop.config, as_json=True)
    assert remedy in capsys.readouterr().out
    with shop.app() as app:
        fired = run_monkey(app, "slow")
        assert (list(denials(fired)), events(app, Phase.INTENDED)) == (["measurement"], [])
    assert remedy in fired.denied[0].decisions[-1].fix.value


@pytest.mark.slow
@pytest.mark.parametrize(("status", "guard"), [(403, "measurement"), (503, "probes")])
def test_run_whose_only_route_fails_is_denied(shop, front, status, guard):
    front.is_broken = lambda: True
    front.broken_status = status
    with shop.app() as app:
        assert (list(denials(run_monkey(app, "slow"))), events(app, Phase.INTENDED)) == ([guard], [])


@pytest.mark.slow
def test_caller_whose_route_is_closed_is_left_alone(shop, front):
    healthy = add_caller(shop, "healthy")
    front.is_broken = lambda: True
    front.broken_status = 403
    with shop.app() as app:
        inject(app)
        assert restarted_before_the_delay(app) == {healthy}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "tolerated", "plans"),
    [(remove_route, False, [{FRONT: 3}]), (remove_label, False, [{}]), (remove_route, True, [])],
)
def test_http_probe_replaces_the_route_but_not_the_label(shop, page, change, tolerated, plans):
    configure(shop, restart_callers="true", steady_state=json.dumps([{"http": page.url, "tolerated": tolerated}]))
    change(shop)
    with shop.app(dry_run=True) as app:
        assert [checked.plan.pod_counts for checked in run_monkey(app, "slow").taken] == plans


@pytest.mark.slow
def test_game_days_probe_watches_an_unmeasured_caller(shop, page):
    remove_route(shop)
    GameDays(shop).run("{monkey: slow, hold: 10s}", steady_state=f"[{{http: '{page.url}'}}]")
    with shop.app() as app:
        (caller,) = events(app, Phase.JUDGED)[0].data["exposures"]
    assert (shop.evictions(), caller["name"], caller["measured"]) == (6, FRONT, False)


@pytest.mark.slow
@pytest.mark.parametrize(("approving", "restarted"), [(["shop"], {FRONT}), (["bank", "shop"], {FRONT, BILLING})])
def test_approval_covers_the_named_callers_in_approving_namespaces(shop, approving, restarted):
    shop.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank"}})
    add_caller(shop, "billing", "bank")
    configure(shop, restart_callers="true", approval="{}")
    with shop.app() as app:
        (pending,) = run_monkey(app, "slow").waiting
        assert "namespace bank shop" in pending.command
        assert BILLING in notice_of(*events(app, Phase.PENDING), "fleet").body
    add_caller(shop, "newcomer")
    for namespace in approving:
        shop.annotate("Namespace", namespace, APPROVE, pending.run.id)
    with shop.app() as app:
        app.approval_watcher().run_once()
        assert restarted_before_the_delay(app) == restarted


@pytest.mark.slow
def test_caller_that_would_lose_data_is_not_restarted(shop):
    cache, service = caller_objects(
        "cache", "shop", "/healthy", shop.get("Service", "front")["spec"]["ports"][0]["port"]
    )
    cache["spec"]["template"]["spec"]["volumes"] = [{"name": "snapshots", "emptyDir": {}}]
    shop.create(cache | {"kind": "StatefulSet"}, service)
    with shop.app(dry_run=True) as app:
        (checked,) = run_monkey(app, "slow").taken
    assert "snapshots" in checked.plan.left_alone["shop/StatefulSet/cache"]
