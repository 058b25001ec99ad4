"""The console's *Was it us?* page."""

import re
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from simian_army.console.was_it_us import parse_time
from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Target
from simian_army.core.model.kubernetes.pods import PodChange, PodEvent, PodReport, Preemption
from simian_army.core.util.errors import UsageError
from tests.console.faults import INJECTED, REVERTED, WEB, record
from tests.console.visitor import Visitor, visiting
from tests.console.was_it_us import ask
from tests.stories.shop import (
    CORDON_NODES,
    Shop,
    monkey,
    result,
    revert_all,
    run_monkey,
    running_agent,
    skip_time,
    workload,
)
from tools.cluster.waiting import BUSY, until


@pytest.mark.slow
def test_an_eviction_is_a_yes_with_its_report_and_an_hour_later_a_no(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app, running_agent(app):
        outcome = run_monkey(app, "pods")
        result(app, outcome.run.id)
    gone = outcome.taken[0].fault.target
    for name in ("shop/web", "web", "deploy/web", "Shop/WE", gone.name):
        assert ask(visitor, name).startswith(f"✗ Yes. pod-evict on {gone} affected shop/Deployment/web, ")
    assert ask(visitor, "shop").startswith(f"✗ Yes. pod-evict on {gone} affected namespace shop, ")
    assert ask(visitor, gone.facts["places"]["node"][0]).startswith("✗ Yes.")
    link = f"/report?run={outcome.run.id}"
    assert f'href="{link}"' in visitor.get("/was-it-us", workload="shop/web").html
    assert "Passed" in visitor.get(link).html
    assert "did you mean" in visitor.get(f"{link}x").text

    other = ask(visitor, "shop/cart")
    assert other.startswith("✓ No. According to the ledger, no fault affected shop/Deployment/cart within 5 min of")
    assert f"Faults on other targets at that time pod-evict on {gone}" in other

    shop.clock.passed += 3600
    assert ask(visitor, "shop/web").startswith("✓ No.")
    assert "Faults that affected it within a day of that time pod-evict" in ask(visitor, "shop/web")
    assert ask(visitor, "shop/web", "57m").startswith("✗ Yes.")
    assert "this ledger has no events before" in ask(visitor, "shop/web", "2h")


@pytest.mark.slow
def test_deleted_pod_that_only_the_outcome_names_is_found(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        pods = PodReport((PodEvent(app.context.clock.now(), PodChange.TERMINATED, "shop/web-gone", WEB.group),))
        record(app, WEB, INJECTED, REVERTED, (Phase.JUDGED, dict(OutcomeData(pods=pods).data)))
    assert ask(visitor, "web-gone").startswith("✗ Yes.")


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "params"), [("scale-down", "{to: 3}"), ("rollout-restart", "{}")])
def test_every_pod_in_a_report_is_known_with_its_node(shop: Shop, visitor: Visitor, fault: str, params: str) -> None:
    shop.configure(monkey("web", f"{fault}, params: {params}", select="{names: [web]}"), budget="max_percent: 100")
    before = shop.pods("web")
    with shop.app() as app:
        run = run_monkey(app, "web").run.id
        assert shop.server.settle(BUSY)
        app.fault_holder.tick()
        skip_time(shop, app, 600)
        result(app, run)
    report = visitor.get("/report", run=run).text
    named = [pod for pod in {*before, *shop.pods("web")} if pod in report]
    assert set(named) - set(shop.pods("web"))

    for name in (*named, "node node-a"):
        assert ask(visitor, name, "9m").startswith(f"✗ Yes. {fault} on "), name
        assert run in visitor.get("/history", workload=name).text, name
    assert not ask(visitor, "node node-b", "9m").startswith("✗ Yes.")


@pytest.mark.slow
def test_preempted_pod_is_known(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        pods = PodReport(preemptions=(Preemption("shop/web-new", "batch/report-1"),))
        record(app, WEB, INJECTED, REVERTED, (Phase.JUDGED, dict(OutcomeData(pods=pods).data)))
    assert ask(visitor, "pod batch/report-1").startswith("✗ Yes.")


@pytest.mark.slow
def test_fault_is_not_called_active_after_its_end(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        record(app, WEB, INJECTED, REVERTED)
    shop.clock.passed += 150
    assert re.search(r"affected shop/Deployment/web, 2 min \d+ s before", ask(visitor, "shop/web"))
    assert re.search(r"affected shop/Deployment/web, [^,]* after", ask(visitor, "shop/web", "6m"))


@pytest.mark.slow
def test_part_of_several_names_lists_them(shop: Shop, visitor: Visitor) -> None:
    assert "shop/Deployment/cart, shop/Deployment/checkout" in ask(visitor, "Shop/C")


@pytest.mark.slow
def test_a_fault_on_a_node_counts_for_its_workloads_although_no_monkey_selects_them(shop: Shop) -> None:
    shop.configure(CORDON_NODES)
    with shop.app() as app, running_agent(app), visiting(shop) as visitor:
        run_monkey(app, "nodes")
        assert ask(visitor, "shop/web").startswith("✗ Yes. node-cordon on node node-a affected shop/Deployment/web, at")
        assert "Not selected by monkey nodes" in ask(visitor, "shop/web")
        assert ask(visitor, "shop/cart").startswith("✓ No.")
        assert ask(visitor, "node-b").startswith("✓ No.")


@pytest.mark.slow
@pytest.mark.parametrize(
    "target",
    [
        Target("kubernetes", "service", "2", "front", "shop", "", None, {}),
        Target("kubernetes", "zone", "3", "zone-a", "", "", None, {}),
    ],
    ids=["service", "zone"],
)
def test_so_does_one_on_a_service_or_a_zone(shop: Shop, visitor: Visitor, target: Target) -> None:
    with shop.app() as app:
        record(app, target, INJECTED, REVERTED, reached=["shop/Deployment/web", "shop/Deployment/deleted"])
    for name in ("web", "deleted"):
        assert ask(visitor, f"shop/{name}").startswith(f"✗ Yes. a-fault on {target} affected shop/Deployment/{name}")


@pytest.mark.slow
def test_a_service_does_not_hide_the_deployment_of_the_same_name(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        record(app, Target("kubernetes", "service", "2", "web", "shop", "", None, {}), (Phase.DENIED, {}))
        record(app, WEB, INJECTED, REVERTED)
    assert ask(visitor, "shop/web").startswith("✗ Yes. a-fault on pod shop/web-1 affected")


@pytest.mark.slow
def test_a_pod_in_its_namespace_may_be_behind_a_service(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        for scope, name in (("shop", "front"), ("other", "far")):
            record(app, Target("kubernetes", "service", name, name, scope, "", None, {}), (Phase.DENIED, {}))
        record(app, WEB, INJECTED, REVERTED)
    assert ask(visitor, "shop/front").startswith("? Unknown. A fault may have affected service shop/front")
    assert ask(visitor, "other/far").startswith("✓ No.")


@pytest.mark.slow
def test_a_fault_that_was_withdrawn_is_a_no(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        record(app, WEB, (Phase.DENIED, {}))
    assert ask(visitor, "shop/web").startswith("✓ No.")


@pytest.mark.slow
def test_the_watchdog_may_have_reverted_a_fault_at_any_time_until_the_ledger_heard_of_it(
    shop: Shop, visitor: Visitor
) -> None:
    with shop.app() as app:
        record(app, WEB, INJECTED)
        shop.clock.passed += 5 * 86400
        assert ask(visitor, "shop/web").startswith("✗ Yes.")
        run = Run("run-web-1", "monkey", shop.clock.now(), "")
        factory = app.context.event_factory
        app.context.ledger.append(factory.create(Phase.ADOPTED, run, WEB))
        app.context.ledger.append(factory.create(Phase.REVERTED, run, WEB, why="late", why_code="by-watchdog"))
    assert "was reverted by the watchdog at an unknown time" in ask(visitor, "shop/web", "4d")
    shop.clock.passed += 600
    assert ask(visitor, "shop/web").startswith("✓ No.")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "later", "time", "doubt"),
    [
        (WEB, [(Phase.UNKNOWN, {})], "1h", "the ledger records the attempt but not its outcome"),
        (WEB, [INJECTED, REVERTED, (Phase.JUDGED, {"outcome": "bad"})], "", "no recovery has been recorded since"),
        (
            Target("aws", "instance", "i-1", "i-1", "1/eu", "", None, {}),
            [INJECTED, REVERTED],
            "1h",
            "may have affected this target",
        ),
    ],
    ids=["no answer to the injection", "no recovery", "an instance that may be its node"],
)
def test_doubt_is_not_a_no(
    shop: Shop, target: Target, later: list[tuple[Phase, dict[str, object]]], time: str, doubt: str
) -> None:
    with shop.app() as app:
        record(app, target, *later)
    shop.clock.passed += 3600
    with visiting(shop) as visitor:
        answer = ask(visitor, "shop/web", time)
    assert answer.startswith("? Unknown. A fault may have affected shop/Deployment/web")
    assert doubt in answer


@pytest.mark.slow
def test_a_proxy_may_be_in_front_of_a_namespace_too(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        record(app, Target("toxiproxy", "proxy", "p", "shop-web", "127.0.0.1:8474", "", None, {}), INJECTED, REVERTED)
    assert ask(visitor, "shop").startswith("? Unknown. A fault may have affected namespace shop")


@pytest.mark.slow
def test_a_rollback_was_us_too(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        about = {"rule": "rollback", "group": WEB.group, "detail": "about to go back to revision 1"}
        app.context.ledger.append(app.context.event_factory.create(Phase.FOUND, key="rollback/1/2", **about))
    assert "but the agent started a rollback of that workload" in ask(visitor, "shop/web")


@pytest.mark.slow
def test_a_typo_a_name_with_two_meanings_and_an_empty_ledger_are_unknown(shop: Shop, visitor: Visitor) -> None:
    assert ask(visitor, "shop/wep").startswith("? Unknown. Target shop/wep was not found; did you mean shop/web")
    assert "this ledger is empty" in ask(visitor, "shop/web")
    other = workload("Deployment", "web", {}, replicas=1)
    other["metadata"]["namespace"] = "default"
    shop.create(other)
    assert "ambiguous; use one of: default/Deployment/web, shop/Deployment/web" in ask(visitor, "web")
    assert "<script>" not in visitor.get("/was-it-us", workload='"><script>', time='"><script>').html
    assert "<script>" not in visitor.get("/was-it-us", workload='"><script>').html


@pytest.mark.slow
def test_it_says_why_a_workload_can_or_cannot_get_a_fault_now(shop: Shop) -> None:
    shop.configure(monkey("pods", "pod-evict"))
    with visiting(shop) as visitor:
        assert "Can it be targeted now? Yes, from monkey pods: pod-evict on pod shop/web-" in ask(visitor, "shop/web")
        search = ask(visitor, "shop/search")
    assert "Denied by opt-in: no simian-army/chaos label" in search
    assert "kubectl --context here label deployment search --namespace shop simian-army/chaos=enabled" in search


@pytest.mark.slow
def test_the_ledger_answers_while_the_cluster_does_not(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        run_monkey(app, "nodes")
        revert_all(app)
    with shop.refusing("GET"):
        answer = ask(visitor, "shop/web")
        assert ask(visitor, "shop/cart").startswith("? Unknown. No fault was found on shop/cart")
    assert answer.startswith("✗ Yes.")
    assert "Can it be targeted now? Unknown:" in answer


NOW = datetime(2026, 11, 23, 12, tzinfo=UTC)
BERLIN = ZoneInfo("Europe/Berlin")


@pytest.mark.parametrize(
    ("text", "utc"),
    [
        ("", "23 12:00"),
        ("20m", "23 11:40"),
        ("2h ago", "23 10:00"),
        ("9:05", "23 08:05"),
        ("23:30:10", "22 22:30"),
        ("2026-11-20 14:05", "20 13:05"),
        ("2026-11-20 14:05 UTC", "20 14:05"),
        ("9:05:30 UTC", "23 09:05"),
        ("9:05 CET", "23 08:05"),
        ("Fri 2026-11-20 14:05:30 CET", "20 13:05"),
        ("2026-10-25 02:30 CEST", "25 00:30"),
        ("2026-10-25 02:30 CET", "25 01:30"),
        ("2026-11-20 9:05", "20 08:05"),
        ("2026-11-20 14:05:00 +0200", "20 12:05"),
        ("2026-11-20T14:05:00-02:00", "20 16:05"),
    ],
)
def test_a_time_is_in_the_zone_of_the_fleet_unless_it_names_another(text: str, utc: str) -> None:
    assert f"{parse_time(text, NOW, BERLIN):%d %H:%M}" == utc


@pytest.mark.parametrize(
    "text", ["noon", "9:05 PST", "25:00", "2026-11-20", "2027-01-01 00:00", "0001-01-01 00:00", "9999999d"]
)
def test_other_text_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match=r"is not a valid time|is in the future|is before"):
        parse_time(text, NOW, BERLIN)


@pytest.mark.slow
def test_active_scale_down_knows_its_pods_and_nodes(shop, visitor):
    shop.configure(monkey("scale", "scale-down, params: {to: 3}", select="{names: [web]}", hold="1h"))
    pods = set(shop.pods("web"))
    with shop.app() as app:
        run_monkey(app, "scale")
        (removed,) = until("a pod to go", lambda: pods - set(shop.pods("web")), BUSY)
        app.context.lease.release()
        assert ask(visitor, removed).startswith("✗ Yes.")
        assert ask(visitor, "node-a").startswith("✗ Yes.")
        assert ask(visitor, "node-b").startswith("✓ No.")
        assert "not found" not in ask(visitor, "service shop/web")


@pytest.mark.slow
def test_fault_ends_at_its_revert_and_not_at_its_result(shop, visitor):
    with shop.app() as app:
        shop.clock.off = -timedelta(minutes=3)
        record(app, WEB, INJECTED, REVERTED)
        shop.clock.off = timedelta(0)
        run = Run("run-web-1", "monkey", shop.clock.now(), "")
        app.context.ledger.append(app.context.event_factory.create(Phase.JUDGED, run, WEB, outcome="clean"))

    assert re.match(r"✗ Yes\. .*, [23] min.* before ", ask(visitor, "shop/web", "1s"))
