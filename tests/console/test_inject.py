"""An operator injects one fault from a workload's page, and retests a failure there."""

import html
import re
from dataclasses import replace
from http import HTTPStatus

import pytest

from simian_army.app.context import read_config
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.util.errors import ConfigError
from tests.console.runs import events, with_and_without_agent
from tests.console.visitor import Reply, Visitor, visiting
from tests.stories.failures import DELETE_WEB, run_that_fails, simian
from tests.stories.shop import Shop, agent_if, finish, monkey, run_monkey
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow
WEB = "shop/Deployment/web"
MAY_INJECT = "console: {start: true, faults: [pod-delete, scale-down]}"


@pytest.fixture(autouse=True)
def may_inject(shop: Shop) -> None:
    shop.change("Service", "web", {"spec": {"clusterIP": "None"}})  # its invented address must get no requests
    shop.server.writes.clear()
    shop.configure(more=MAY_INJECT)


def preview(visitor: Visitor, target: str = WEB, **fields: str) -> Reply:
    return visitor.post("/inject/preview", target=target, **fields)


def confirm(visitor: Visitor, previewed: Reply) -> Reply:
    (address,) = re.findall(r'action="(/inject\?[^"]*)"', previewed.html)
    return visitor.post(html.unescape(address))


def page_with(visitor: Visitor, text: str) -> Reply:
    return until(text, lambda: text in (page := visitor.get("/workload", id=WEB)).text and page, 60)


def replicas(shop: Shop) -> int:
    return int(shop.get("Deployment", "web")["spec"]["replicas"])


@with_and_without_agent
def test_preview_confirm_and_revert(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), visiting(shop) as visitor:
        assert 'name="set-to"' in visitor.get("/workload", id=WEB).html
        previewed = preview(visitor, fault="scale-down", hold="20m", reason="a drill", **{"set-to": "3"})
        assert "Allowed" in previewed.text
        assert "Parameters: to=3" in previewed.text
        assert "Hold: 20 min" in previewed.text
        assert (replicas(shop), events(shop, Phase.FIRED)) == (4, [])

        assert "Started" in confirm(visitor, previewed).text
        assert replicas(shop) == 3
        assert "Already running" in confirm(visitor, previewed).text

        active = page_with(visitor, "Fault active")
        assert "Parameters: to=3" in active.text
        assert "Parameters: to=3" in visitor.get().text
        visitor.post(active.buttons["Stop this"])
        assert replicas(shop) == 4
        assert "Stop this" not in page_with(visitor, "cut short").buttons
    (intent,) = events(shop, Phase.INTENDED)
    assert IntentData.of(intent).hold == 20 * 60
    started = events(shop, Phase.REQUESTED if agent else Phase.FIRED)[0]
    assert (started.actor, started.data["reason"]) == ("Ada (console)", "a drill")


def test_exit_reverts_the_agents_fault(shop: Shop) -> None:
    with agent_if(shop, runs=True):
        with visiting(shop) as visitor:
            visitor.post("/inject", target=WEB, fault="scale-down", **{"set-to": "3"})
            assert replicas(shop) == 3
        until("the revert", lambda: replicas(shop) == 4)


@pytest.mark.parametrize("console", ["{start: true}", "{start: true, faults: [scale-down]}", "{faults: [pod-delete]}"])
def test_fault_must_be_listed_and_starting_allowed(shop: Shop, console: str) -> None:
    shop.configure(more=f"console: {console}")
    with visiting(shop) as visitor:
        assert "fault=pod-delete" not in visitor.get("/workload", id=WEB).html
        for path in ("/inject/preview", "/inject"):
            assert visitor.post(path, target=WEB, fault="pod-delete").status == HTTPStatus.FORBIDDEN
    assert shop.writes() == []


def test_unavailable_buttons_give_the_reason_and_the_command(shop: Shop) -> None:
    shop.configure(DELETE_WEB, more="console: {faults: [pod-delete]}")
    with shop.app() as app, visiting(shop) as visitor:
        run = run_that_fails(shop, app)
        page = visitor.get("/workload", id=WEB).text
        assert "“Record the analysis” is unavailable" in page
        assert f"simian inject pod-delete {WEB}" in page
        assert "simian once pods" in visitor.get("/monkeys").text
    simian(shop, "analyse", run, "--cause", "no room")
    shop.configure(DELETE_WEB, more="console: {start: true}")
    with visiting(shop) as visitor:
        page = visitor.get("/workload", id=WEB).text
    assert "console.faults does not offer pod-delete" in page
    assert f"simian inject --retest {run}" in page


def test_misspelt_fault_is_a_configuration_error(shop: Shop) -> None:
    with pytest.raises(ConfigError, match="pod-delete"):
        read_config(shop.configure(more="console: {faults: [pod-delte]}"))


def test_preview_says_what_it_cannot_measure(visitor: Visitor) -> None:
    assert "Not measured" in preview(visitor, fault="pod-delete").text


def test_denied_fault_cannot_be_confirmed(shop: Shop, visitor: Visitor) -> None:
    denied = preview(visitor, "shop/Deployment/search", fault="pod-delete")
    assert "opt-in" in denied.text
    assert 'action="/inject' not in denied.html

    allowed = preview(visitor, fault="pod-delete")
    visitor.post("/halt")
    assert "halt" in confirm(visitor, allowed).text
    assert events(shop, Phase.INTENDED) == []


def test_bad_input_starts_nothing(shop: Shop, visitor: Visitor) -> None:
    wrong = [{"hold": "soon"}, {"set-to": "<b>"}, {"target": ""}, {"target": "shop/<b>"}, {"waive-hours": "on"}]
    for fields in wrong:
        for path in ("/inject/preview", "/inject"):
            reply = visitor.post(path, **{"target": WEB, "fault": "scale-down", "reason": "a drill", **fields})
            assert (fields, reply.status, "<b>" in reply.html) == (fields, HTTPStatus.BAD_REQUEST, False)
    assert shop.writes() == []


def test_blank_field_does_not_widen_the_fault(shop: Shop) -> None:
    shop.configure(more="console: {start: true, faults: [pod-failure]}")
    with visiting(shop) as visitor:
        reply = visitor.post("/inject/preview", target=WEB, fault="pod-failure", **{"set-container": " "})
    assert (reply.status, "container is empty" in reply.text) == (HTTPStatus.BAD_REQUEST, True)


def test_waiver_lifts_the_cooldown(shop: Shop) -> None:
    shop.configure(DELETE_WEB, budget="max_percent: 100", safety="waivable: [cooldown]", more=MAY_INJECT)
    with shop.app() as app:
        run_monkey(app, "pods")
        finish(app)
    with visiting(shop) as visitor:
        assert "waive cooldown" in preview(visitor, fault="pod-delete").text
        confirm(visitor, preview(visitor, fault="pod-delete", **{"waive-cooldown": "on", "waiver-reason": "a drill"}))
        until("the result", lambda: len(events(shop, Phase.JUDGED)) == 2, 60)
        assert "waived cooldown: a drill" in visitor.get("/report", run=events(shop, Phase.INTENDED)[-1].run).text


@with_and_without_agent
def test_retest_closes_a_failure(shop: Shop, agent: bool) -> None:
    shop.configure(DELETE_WEB, more=MAY_INJECT)
    with shop.app() as app:
        run = run_that_fails(shop, app)
    with agent_if(shop, agent), visiting(shop) as visitor:
        assert f"&amp;retest={run}" in visitor.get("/workload", id=WEB).html
        assert "Denied" in preview(visitor, retest=run).text
        visitor.post(f"/analyse?run={run}", why1="no free node")

        previewed = preview(visitor, retest=run)
        assert "Not measured" in previewed.text  # like the original monkey
        confirm(visitor, previewed)

        until("the failure to close", lambda: "&amp;retest=" not in visitor.get("/workload", id=WEB).html, 60)
    assert [event.entry for event in events(shop, Phase.INTENDED)] == ["pods", "pods"]


@with_and_without_agent
def test_every_page_says_who_started_a_run_and_why(shop: Shop, agent: bool) -> None:
    with agent_if(shop, agent), visiting(shop) as visitor:
        confirm(visitor, preview(visitor, fault="scale-down", hold="20m", reason="OPS-43", **{"set-to": "3"}))
        pages = [visitor.get(), visitor.get("/history"), visitor.get("/was-it-us", workload="shop/web")]
        visitor.post("/halt")
    for page in pages:
        assert "Started by Ada (console) with simian inject (OPS-43)" in page.text


def test_retest_settles_the_finding_about_its_failure(shop: Shop) -> None:
    def period_report() -> str:
        return simian(shop, "report", "--since", "1d").stdout

    shop.configure(
        DELETE_WEB, "{name: rules, use: conformity, on: kubernetes, schedule: {manual: true}}", more=MAY_INJECT
    )
    with shop.app() as app:
        run = run_that_fails(shop, app)
        run_monkey(app, "rules")
    with visiting(shop) as visitor:
        before = visitor.get("/workload", id=WEB).text
        assert "last-fault" in before
        assert "CONFIG" not in before
        assert "last-fault" in period_report()

        visitor.post(f"/analyse?run={run}", why1="no free node")
        confirm(visitor, preview(visitor, retest=run))
        until("the failure to close", lambda: "&amp;retest=" not in visitor.get("/workload", id=WEB).html, 60)

        assert "last-fault" not in visitor.get("/workload", id=WEB).text
        assert "last-fault" not in period_report()


def test_late_recovery_without_an_agent_does_not_deny_the_preview(shop: Shop) -> None:
    shop.configure(DELETE_WEB, more=MAY_INJECT)
    with shop.app() as app:
        run_monkey(app, "pods")  # this process exits before it has seen the recovery
    assert shop.server.settle(60)
    assert events(shop, Phase.JUDGED) == []
    with visiting(shop) as visitor:
        assert "Allowed" in preview(visitor, fault="pod-delete").text


def test_retest_needs_its_fault_to_be_listed(shop: Shop) -> None:
    shop.configure(DELETE_WEB, more="console: {start: true, faults: [scale-down]}")
    with shop.app() as app:
        run = run_that_fails(shop, app)
    with visiting(shop) as visitor:
        visitor.post(f"/analyse?run={run}", why1="no free node")
        assert "&amp;retest=" not in visitor.get("/workload", id=WEB).html
        assert visitor.post("/inject", target=WEB, fault="scale-down", retest=run).status == HTTPStatus.FORBIDDEN
    assert len(events(shop, Phase.INTENDED)) == 1


def test_parameters_that_run_code_need_the_command(shop: Shop) -> None:
    shop.configure(more="console: {start: true, faults: [pod-failure, exec]}")
    with visiting(shop) as visitor:
        page = visitor.get("/workload", id=WEB)
        assert "set-image" not in page.html
        assert "set-argv" not in page.html
        assert f"inject exec {WEB} --set argv=VALUE" in page.text
        for path in ("/inject/preview", "/inject"):
            assert "runs code" in visitor.post(path, target=WEB, fault="pod-failure", **{"set-image": "mine"}).text
            assert "runs code" in visitor.post(path, target=WEB, fault="exec", **{"set-argv": "sync"}).text
    assert events(shop, Phase.FIRED) == []


@with_and_without_agent
def test_pending_fault_can_be_rejected(shop, agent):
    shop.configure(safety="by_hand: {approval: {}}", more=MAY_INJECT)
    with agent_if(shop, agent), visiting(shop) as visitor:
        assert "Awaiting approval" in confirm(visitor, preview(visitor, fault="pod-delete")).text
        reject = page_with(visitor, "Awaiting approval until").buttons["Reject"]
        assert "rejected before its injection" in visitor.post(reject).text
        assert "Already done" in visitor.post(reject).text
    (denied,) = events(shop, Phase.DENIED)
    assert denied.data["reason"] == "rejected by Ada (console)"
    assert events(shop, Phase.INTENDED) == []


def test_confirmation_is_for_the_previewed_pod(shop, visitor):
    previewed = preview(visitor, fault="pod-delete")
    (chosen,) = (pod for pod in shop.pods("web") if pod in previewed.text)
    other = next(pod for pod in shop.pods("web") if pod != chosen)  # the fixed seed would make the same choice again
    assert "Started" in confirm(visitor, replace(previewed, html=previewed.html.replace(chosen, other))).text
    (intent,) = events(shop, Phase.INTENDED)
    assert IntentData.of(intent).name == other


def test_errors_name_the_field_and_not_an_option(visitor):
    refusal = preview(visitor, fault="scale-down", hold="0s", **{"set-to": "3"})
    assert "the hold is invalid: must be longer" in refusal.text


def test_fault_for_another_kind_has_no_form(shop):
    shop.configure(more="console: {start: true, faults: [node-cordon]}")
    with visiting(shop) as visitor:
        page = page_with(visitor, "needs a node")
    assert "fault=node-cordon" not in page.html


def test_rejection_says_what_happened(shop):
    shop.configure(safety="by_hand: {approval: {}}", more=MAY_INJECT)
    with visiting(shop) as visitor:
        confirm(visitor, preview(visitor, fault="scale-down", **{"set-to": "3"}))
        page = page_with(visitor, "Awaiting approval until")
        assert "Parameters: to=3" in page.text
        assert "Requester: Ada (console)" in page.text
        assert "still awaiting approval" in visitor.post("/inject", target=WEB, fault="pod-delete").text

        assert "No fault was injected" in visitor.post(page.buttons["Reject"], reason="not today").text
        assert "injected nothing: rejected by Ada (console): not today." in visitor.get("/workload", id=WEB).text


@with_and_without_agent
def test_console_that_stops_cancels_its_pending_run(shop, agent):
    shop.configure(safety="by_hand: {approval: {}}", more=MAY_INJECT)
    with agent_if(shop, agent), visiting(shop) as visitor:
        confirm(visitor, preview(visitor, fault="pod-delete"))
    (denied,) = events(shop, Phase.DENIED)
    assert "the console was stopped" in denied.data["reason"]


def test_pending_node_fault_names_its_workloads(shop, visitor):
    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1h", approval="{}"))
    with shop.app() as app:
        run_monkey(app, "nodes")

    assert "Affects: shop/web" in visitor.get().text
    assert "node-cordon on node node-a, which affects it" in page_with(visitor, "Awaiting approval").text


def test_reason_in_the_header_is_added_to_the_forms(shop, visitor):
    previewed = preview(visitor, fault="pod-delete", **{"waiver-reason": "a drill"})
    (address,) = re.findall(r'action="(/inject\?[^"]*)"', previewed.html)
    visitor.post(html.unescape(address), reason="OPS-7")
    assert "a drill; OPS-7" in visitor.get("/history").text


def test_denial_of_an_empty_field_blames_the_default(visitor):
    denial = preview(visitor, fault="scale-down", **{"set-to": ""})
    assert "with its default. To allow it, set to to 3" in denial.text
