"""The map on the console's home page, the coverage matrix, and the workload page."""

import re

import pytest

from simian_army.console import coverage
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.results import AnalysisData
from tests.console.visitor import Reply, Visitor, visiting
from tests.stories.failures import DELETE_WEB, run_that_fails
from tests.stories.resilience_results import DROPS_REQUESTS, record_test
from tests.stories.shop import Shop, events, finish, run_monkey
from tools.cluster.waiting import until

WEB = "shop/Deployment/web"
MAY_START = "console: {start: true}"
TEST = "Run simian test"
CAUSE = {"why1": "no free node", "remedy1": "add a node", "owner1": "platform"}


def listed(page: Reply) -> list[str]:
    return re.findall(r'<th scope="row"><a [^>]*>([^<]*)', page.html)


def squares(page: Reply) -> list[str]:
    return re.findall(r'<a href="/workload[^"]*" aria-label="([^"]*)"', page.html)


@pytest.mark.slow
def test_map_marks_a_workload_while_its_fault_is_active(shop: Shop, visitor: Visitor) -> None:
    assert {"shop/web: never run", "shop/cart: opted out", "shop/search: not opted in"} <= set(squares(visitor.get()))
    with shop.app() as app:
        run_monkey(app, "pods", only=WEB)
        assert [label for label in squares(visitor.get()) if "active" in label] == ["shop/web: fault active, never run"]
        finish(app)
    assert [label for label in squares(visitor.get()) if "active" in label] == []


def test_unchanged_map_is_rendered_once(visitor: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    first = until("the map", lambda: squares(visitor.get()), 60)
    monkeypatch.delattr(coverage, "map_of")
    assert squares(visitor.get()) == first


def test_matrix_lists_workloads_with_a_filter(shop: Shop, visitor: Visitor) -> None:
    shop.label("Deployment", "cart", "simian-army/owner", "basket")
    assert {"shop/web", "shop/cart", "kube-system/dns"} <= set(listed(visitor.get("/coverage")))
    assert listed(visitor.get("/coverage", q="BASKET")) == ["shop/cart"]
    assert listed(visitor.get("/coverage", q=WEB)) == ["shop/web"]
    assert listed(visitor.get("/coverage", q="shop/", state="never run")) == ["shop/checkout", "shop/web"]


@pytest.mark.slow
def test_long_table_is_cut_off(visitor: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coverage, "MAX_ROWS", 2)
    page = visitor.get("/coverage", q="shop/")
    assert (len(listed(page)), "2 of 5" in page.text) == (2, True)


@pytest.mark.slow
def test_new_result_appears_with_its_plot_and_report(shop: Shop, visitor: Visitor) -> None:
    assert listed(visitor.get("/coverage", state="passed")) == []
    with shop.app() as app:
        run = run_monkey(app, "pods", only=WEB).run.id
        finish(app)

    page = visitor.get("/workload", id=WEB)

    matrix = visitor.get("/coverage", state="passed")
    assert listed(matrix) == ["shop/web"]
    assert f"/report?run={run}" in matrix.html.partition('class="matrix')[2]
    assert 'aria-label="Timeline of pod-evict"' in page.html
    assert f"/report?run={run}" in page.html
    assert re.search(r'id="next-run".*<time.*Monkey pods', page.html, re.DOTALL)
    links = re.findall(r'<a href="([^"]*)"', visitor.get("/report", run=run).html)
    assert {"/history", "/workload?id=shop%2FDeployment%2Fweb"} <= set(links)


@pytest.mark.slow
def test_verified_patch(shop: Shop, visitor: Visitor) -> None:
    record_test(shop, DROPS_REQUESTS)
    text = visitor.get("/workload", id=WEB).text
    assert "preStop: sleep: seconds: 5" in text
    assert "kubectl --context here -n shop patch deployment web --type=json" in text


@pytest.mark.slow
def test_unreadable_cluster_leaves_the_rest_of_the_page(shop: Shop, visitor: Visitor) -> None:
    with shop.refusing("GET", "/apis/apps/"):
        page = visitor.get()
    assert (squares(page), "Coverage is unknown" in page.text, 'id="line"' in page.html) == ([], True, True)


@pytest.mark.slow
def test_unknown_workload(visitor: Visitor) -> None:
    assert "'<b>shop/none' not found" in visitor.get("/workload", id="<b>shop/none").text


@pytest.mark.slow
def test_analysis_unblocks_the_workload(shop: Shop) -> None:
    shop.configure(DELETE_WEB, more=MAY_START)
    with shop.app() as app, visiting(shop) as visitor:
        run = run_that_fails(shop, app)
        address = f"/analyse?run={run}"
        assert "Analyse shop/web" in visitor.get().text
        assert address in visitor.get("/workload", id=WEB).html
        assert "cause 2 lacks a remedy" in visitor.post(address, **CAUSE, why2="a cause", owner2="ann").text

        assert "Recorded" in visitor.post(address, **CAUSE).text
        assert "Already done" in visitor.post(address, **CAUSE).text

        (analysis,) = map(AnalysisData.of, events(app, Phase.ANALYSED))
        assert (analysis.author, analysis.groups, analysis.causes[0].owner) == ("Ada (console)", (WEB,), "platform")
        assert not app.context.ledger.stopped_groups()
        page = visitor.get("/workload", id=WEB)
        assert address not in page.html
        assert f"inject --retest {run}" in page.text
        for text in (page.text, visitor.get().text):
            assert "Ada (console): no free node (remedy: add a node; owner: platform)" in text


@pytest.mark.slow
def test_outdated_result_is_not_shown_as_a_pass(shop: Shop, visitor: Visitor) -> None:
    with shop.app() as app:
        run_monkey(app, "pods", only=WEB)
        finish(app)
    shop.change("Deployment", "web", {"spec": {"template": {"metadata": {"annotations": {"release": "2"}}}}})
    assert shop.server.settle(60)

    text = visitor.get("/workload", id=WEB).text

    assert "pod-evict outdated" in text
    assert "on revision 1; the current revision is 2" in text
    assert "Passed" not in text


@pytest.mark.slow
def test_label_of_a_fault_that_no_monkey_uses_is_an_opt_in(shop: Shop, visitor: Visitor) -> None:
    shop.label("Deployment", "search", "simian-army/chaos.scale-down", "enabled")

    assert "shop/search" not in listed(visitor.get("/coverage", state="not opted in"))
    assert "Not opted in" not in visitor.get("/workload", id="shop/search").text


@pytest.mark.slow
def test_analysis_needs_console_start(shop: Shop) -> None:
    shop.configure(DELETE_WEB)
    with shop.app() as app, visiting(shop) as visitor:
        run = run_that_fails(shop, app)
        assert f"simian analyse {run}" in visitor.get("/workload", id=WEB).text
        assert visitor.post(f"/analyse?run={run}", **CAUSE).status == 403
        assert app.context.ledger.stopped_groups() == {WEB}


@pytest.mark.slow
def test_button_needs_console_start(visitor: Visitor) -> None:
    assert TEST not in visitor.get("/workload", id=WEB).buttons
    assert visitor.post(f"/test?id={WEB}").status == 403


@pytest.mark.slow
def test_button_shows_why_a_test_was_denied(shop: Shop) -> None:
    shop.configure(more=MAY_START)
    with visiting(shop) as visitor:
        assert visitor.post(visitor.get("/workload", id=WEB).buttons[TEST]).status == 200
        page = until(
            "the result", lambda: "Not tested at" in (text := visitor.get("/workload", id=WEB).text) and text, 60
        )
    assert "opt-in" in page
    assert not any("/pods" in write for write in shop.writes())


@pytest.mark.slow
def test_button_starts_a_test_pod_that_ends_with_the_console(shop: Shop) -> None:
    def test_pods() -> list[str]:
        return [
            name for pod in shop.server.objects("Pod") if (name := pod["metadata"]["name"]).startswith("simian-test")
        ]

    shop.configure(more=MAY_START)
    shop.opt_in_to_tests("web")
    with visiting(shop) as visitor:
        address = visitor.get("/workload", id=WEB).buttons[TEST]
        visitor.post(address)
        until("the test pod", test_pods, 60)
    until("the test pod to be deleted", lambda: not test_pods(), 60)
    with shop.app() as app:
        assert [event.actor for event in events(app, Phase.INTENDED)] == ["Ada (console)"]
