"""`once` and `inject` fit on one screen, however many workloads a run hits, skips or fails."""

from collections.abc import Iterator

import pytest

from simian_army.core.events.event import Phase
from simian_army.embedded.kube.request import Request
from simian_army.terminal.runs import print_run
from tests.stories.large_fleet import RULES, LargeFleet, open_large_fleet
from tests.stories.resilience_results import DROPS, DROPS_REQUESTS, replace_measurement
from tests.stories.shop import agent_if, events, meanwhile, monkey, revert_all, run_monkey, running_agent
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow
both_ways = pytest.mark.parametrize("has_agent", [False, True], ids=["alone", "by the agent"])


@pytest.fixture
def fleet(request, tmp_path) -> Iterator[LargeFleet]:
    with open_large_fleet(tmp_path, getattr(request, "param", 40)) as fleet:
        yield fleet


def configure(fleet, fault, *, slots=100, limit="5m", **settings):
    budget = f"cooldown: 2h, max_percent: 50, concurrent: {slots}, per_hour: 1000, per_day: 1000"
    safety = f"min_age: 0s\nrecovery_limit: {limit}"
    fleet.shop.configure(monkey("pods", fault, **settings), RULES, safety=safety, budget=budget)


def configure_tests(fleet, names):
    """Give every workload a Service, and opt it in to resilience tests."""
    opt_in = b"""{"metadata": {
        "labels": {"simian-army/resilience": "enabled"},
        "annotations": {"simian-army/test-env": "{}"}
    }}"""
    server = fleet.shop.server
    for deployment in server.objects("Deployment"):
        metadata = {key: deployment["metadata"][key] for key in ("namespace", "name")}
        path = "/apis/apps/v1/namespaces/{namespace}/deployments/{name}".format(**metadata)
        server.answer(Request("PATCH", path, opt_in, {"content-type": "application/merge-patch+json"}))
        spec = {"selector": {"app": metadata["name"]}, "ports": [{"port": 80}]}
        server.apply({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
    assert server.settle(60)
    tests = monkey("tests", "", use="resilience", select=f"{{names: {names}}}")
    tests = tests.replace("{fault: }", "{only: [shutdown]}")
    fleet.shop.configure(tests, safety="min_age: 0s", more="resilience: {concurrent: 100}")


def screen_of(fleet, *words, has_agent=False):
    with agent_if(fleet.shop, has_agent):
        done = fleet.terminal(*words)
    print(done.stdout + done.stderr)
    return done.stdout


def assert_fits(screen):
    assert len(screen.splitlines()) <= 30
    assert max(map(len, screen.splitlines())) <= 100


def test_many_evictions_by_the_agent_are_counted(fleet):
    configure(fleet, "pod-evict, mode: {fixed: 11}")
    screen = screen_of(fleet, "once", "pods", has_agent=True)
    assert_fits(screen)
    assert "injected  11 targets" in screen
    assert "simian report" in screen


def test_active_faults_are_never_folded(fleet, capsys):
    configure(fleet, "scale-down, mode: {fixed: 11}, params: {to: 1}", hold="1h")
    with fleet.shop.app() as app:
        print_run(run_monkey(app, "pods", 24), app.kinds, verbose=False)
        revert_all(app)
    assert capsys.readouterr().out.count("injected  deployment") == 11


def test_agents_active_faults_are_listed_and_their_reverts_are_counted(fleet):
    configure(fleet, "scale-down, mode: {fixed: 11}, params: {to: 1}", hold="1h")
    with fleet.shop.app() as app, running_agent(app):

        def revert_when_injected():
            until("the agent's response", lambda: [end for end in events(app, Phase.CLOSED) if not end.target], BUSY)
            app.fault_holder.end("", "the test is over")

        with meanwhile(revert_when_injected):
            screen = screen_of(fleet, "once", "pods")
    assert_fits(screen)
    assert screen.count("injected  deployment") == 11
    assert "reverted  11 targets" in screen


@pytest.mark.parametrize(("count", "expected"), [(10, "WORKLOAD"), (11, "injected  11 targets")])
def test_many_failures_fit(fleet, count, expected):
    fleet.shop.change("Node", "roomy", {"spec": {"unschedulable": True}})
    configure(fleet, f"pod-evict, mode: {{fixed: {count}}}", limit="1s")
    screen = screen_of(fleet, "once", "pods")
    assert_fits(screen)
    assert f"{count} workloads failed" in screen
    assert expected in screen


@pytest.mark.parametrize("fleet", [90], indirect=True)
def test_denials_are_counted_and_verbose_lists_them(fleet):
    configure(fleet, "pod-evict", select="{names: [service-8-*, service-7-*]}")
    screen = screen_of(fleet, "once", "pods")
    assert_fits(screen)
    assert "To allow it" in screen
    assert screen_of(fleet, "once", "pods", "--verbose").count("denied") >= 20


@both_ways
def test_conformity_run_prints_the_summary_of_conform(fleet, has_agent):
    configure(fleet, "pod-evict")
    screen = screen_of(fleet, "once", "rules", has_agent=has_agent)
    assert_fits(screen)
    assert screen.splitlines()[1:4] == screen_of(fleet, "conform").splitlines()[:3]


@both_ways
def test_first_fault_says_once_that_it_was_not_measured(fleet, has_agent):
    screen = screen_of(fleet, "inject", "pod-delete", "media/api", has_agent=has_agent)
    assert screen.lower().count("not measured") == 1
    assert "Deployment/" not in screen
    assert len(screen.splitlines()) <= 5


@both_ways
@pytest.mark.parametrize(("names", "expected"), [("[service-2]", "WORKLOAD"), ("[service-*]", f"20 with {DROPS}")])
def test_resilience_tests_of_many_workloads_fit(fleet, monkeypatch, has_agent, names, expected):
    configure_tests(fleet, names)
    replace_measurement(monkeypatch, lambda _progress: DROPS_REQUESTS)
    screen = screen_of(fleet, "once", "tests", has_agent=has_agent)
    assert_fits(screen)
    assert expected in screen
    assert "patch deployment" in screen_of(fleet, "report", screen.split()[1])


def test_planned_resilience_tests_are_counted_and_verbose_lists_them(fleet):
    configure_tests(fleet, "[service-*]")
    assert_fits(screen_of(fleet, "once", "tests", "--dry-run"))
    assert screen_of(fleet, "once", "tests", "--dry-run", "--verbose").count("Would test") > 10
