"""An easier test leaves a weakness open, and prints the command that closes it."""

import json
import shlex

import pytest

from simian_army.app.context import read_config
from simian_army.core.model.resilience.dependency_facts import DependencyFacts, RouteFacts
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceTest, Weakness
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.errors import ConfigError, UsageError
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.requests import parse_successors
from simian_army.features.resilience.runner import Runner
from simian_army.features.resilience.selection import omitted_failures
from simian_army.report.periods import NOT_YET
from tests.results.experiments import ID, fails, passes
from tests.stories.failures import simian
from tests.stories.published_summaries import publish
from tests.stories.resilience_results import record_test
from tools.command import run_simian

TEST = ("test", "shop/web", "--only", "dependency", "--dependency", "cart")


@pytest.fixture
def fixed(shop, monkeypatch):
    """Return a shop in which web passes whatever experiment is planned."""

    def run(runner):
        plan = runner.plan
        test = passes(
            *plan.endpoint.paths,
            declared=plan.dependencies[0].need,
            outage=plan.settings.outage.total_seconds() if plan.settings.outage else 45,
            hang=plan.settings.hang.total_seconds(),
        )
        runner.progress.update(replace(runner.report, tests=(test,), finished=1))

    monkeypatch.setattr(Runner, "run", run)
    metadata = {"name": "cart", "namespace": "shop"}
    shop.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 6379}]}})
    shop.opt_in_to_tests("web")
    shop.configure(more="resilience: {rate: 5}")
    return shop


def still_open(shop, *options):
    return json.loads(simian(shop, *TEST, *options, "--json").stdout)["still_open"]


def web(shop):
    rows = json.loads(simian(shop, "coverage", "--json").stdout)["workloads"]
    return next(row for row in rows if row["name"] == "shop/web")


@pytest.mark.slow
def test_printed_retest_closes_the_weakness(fixed):
    record_test(fixed, fails("/a?b={c}&d", declared="optional", outage=180, hang=10))
    [weakness] = still_open(fixed, "--request", "/b")
    [retest] = weakness["retests"]
    assert retest["settings"] == {"resilience.hang": "10s"}
    assert web(fixed)["state"] == "failed"
    assert json.loads(simian(fixed, "ready", "shop/web", "--json").stdout)["failed"]

    fixed.configure(more="resilience: {hang: 10s}")
    assert run_simian(*shlex.split(retest["command"])[1:], cwd=fixed.folder).returncode == 0
    assert web(fixed)["weaknesses"] == []


@pytest.mark.slow
def test_command_of_a_finding_closes_it_without_counting_as_coverage(fixed, monkeypatch):
    def run(runner):
        plan = runner.plan
        test = passes(*plan.endpoint.paths, event=plan.failures[0]) if plan.failures else fails("/a")
        test = replace(test, omitted=omitted_failures(plan, "", plan.failures))
        runner.progress.update(replace(runner.report, tests=(test,), finished=1))

    monkeypatch.setattr(Runner, "run", run)
    lines = simian(fixed, *TEST, "--request", "/a").stdout.replace("\\\n", "").splitlines()
    [command] = (line for line in lines if "--experiment hang" in line)
    assert run_simian(*shlex.split(command)[1:], cwd=fixed.folder).returncode == 0
    assert web(fixed)["weaknesses"] == []
    assert web(fixed)["state"] == "inconclusive"


@pytest.mark.slow
def test_retest_keeps_the_allowed_variables(fixed, monkeypatch):
    results = iter((fails("/a"), passes("/b")))

    def run(runner):
        runner.progress.update(replace(runner.report, tests=(next(results),), finished=1))

    monkeypatch.setattr(Runner, "run", run)
    monkeypatch.setenv("XDG_STATE_HOME", str(fixed.folder / "state"))
    fixed.config.unlink()
    words = (*TEST, "--context", "here", "--allow-env", "WORKERS", "--json")
    run_simian(*words, cwd=fixed.folder)
    [weakness] = json.loads(run_simian(*words, cwd=fixed.folder).stdout)["still_open"]
    assert "--allow-env WORKERS" in weakness["retests"][0]["command"]


@pytest.mark.slow
def test_retest_asks_for_the_burst_that_a_configured_rate_prevents(fixed):
    record_test(fixed, fails("/a", event="failover", burst=20))
    [weakness] = still_open(fixed, "--request", "/a")
    assert weakness["retests"][0]["settings"] == {"resilience.burst": "20"}


@pytest.mark.slow
def test_retest_of_a_shutdown_can_delay_a_dependency_that_was_discovered(fixed, monkeypatch):
    delayable = []

    def run(runner):
        delayable.append([each.name for each in runner.plan.delayable])
        test = ResilienceTest("shutdown", is_complete=True)
        runner.progress.update(replace(runner.report, tests=(test,), finished=1))

    monkeypatch.setattr(Runner, "run", run)
    cuts = Weakness("cuts-requests-in-flight", "it exited", "Wait.", experiments=(Experiment("stop", ("/a",)),))
    facts = DependencyFacts("cart", (RouteFacts.of("/a", {}, uses=True),))
    record_test(fixed, ResilienceTest("shutdown", weaknesses=(cuts,)), replace(passes("/a"), facts=facts))
    [weakness] = json.loads(simian(fixed, "test", "shop/web", "--only", "shutdown", "--json").stdout)["still_open"]
    run_simian(*shlex.split(weakness["retests"][0]["command"])[1:], cwd=fixed.folder)
    assert delayable == [[], ["cart"]]


@pytest.mark.slow
def test_exempt_weakness_needs_no_retest(fixed):
    record_test(fixed, fails("/a"))
    assert "--request /a" in simian(fixed, *TEST, "--request", "/b").stdout
    fixed.annotate("Deployment", "web", f"simian-army/exempt.{ID}", f"intended, until {fixed.clock.now().date()}")
    assert still_open(fixed, "--request", "/b") == []


@pytest.mark.slow
def test_successor_closes_the_weakness_and_is_audited(fixed):
    record_test(fixed, fails("/old?page=1"))
    assert still_open(fixed, "--successor", "/old?page=1=/new") == []
    assert web(fixed)["weaknesses"] == []
    assert "/old?page=1" in simian(fixed, "audit").stdout


@pytest.mark.slow
def test_easier_pass_does_not_hide_a_published_weakness(fixed):
    publish(fixed, fails("/a"))
    record_test(fixed, passes("/b"))
    assert not web(fixed)["self_reported"]["is_in_ledger"]
    record_test(fixed, passes("/a"))
    assert web(fixed)["self_reported"]["is_in_ledger"]


def test_request_resolves_an_ambiguous_successor():
    assert parse_successors(["/in?to=/a=/login?to=/a"], ["/login?to=/a"]) == {"/in?to=/a": "/login?to=/a"}


@pytest.mark.parametrize("values", [["/a"], ["/a=b"], ["/a=/b=/c"], ["/a=/b", "/a=/c"]])
def test_unclear_successor_is_a_usage_error(values):
    with pytest.raises(UsageError):
        parse_successors(values, [])


@pytest.mark.parametrize("change", [{"attended": False}, {"requests": ["/a"]}, {"successors": {"a": "/b"}}])
def test_successor_needs_an_attended_test_and_a_removed_path(change):
    params = {"attended": True, "request": "/b", "successors": {"/a": "/b"}}
    find_problems = pick("fault", "test-pod").options.find_param_problems
    assert not list(find_problems("test-pod", params))
    assert list(find_problems("test-pod", params | change))


def test_monkey_cannot_name_a_successor(shop):
    fault = "{fault: test-pod, params: {attended: true, request: /b, successors: {/a: /b}}}"
    shop.configure(f"{{name: tests, use: chaos, on: kubernetes, schedule: {{every: 1h}}, with: {fault}}}")
    with pytest.raises(ConfigError, match="--successor"):
        read_config(shop.config)


@pytest.mark.slow
def test_easier_pass_is_not_a_retest_in_a_period_report(fixed):
    def is_retested():
        return NOT_YET not in simian(fixed, "report", "--since", "1d", "--format", "json").stdout

    record_test(fixed, fails("/a"))
    record_test(fixed, passes("/b"))
    assert not is_retested()
    record_test(fixed, passes("/a"))
    assert is_retested()
