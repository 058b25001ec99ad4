"""The command printed with a finding repeats only its experiment, and such a run never counts as a full pass."""

from datetime import UTC, datetime, timedelta

import pytest

from simian_army.core.model.resilience.discovery import Source
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.repeats import local_repeater
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.plan import Dependency, Endpoint, Plan
from simian_army.features.resilience.selection import select_experiments
from simian_army.results.resilience.history import WorkloadTests
from simian_army.results.resilience.published import parse_summary, write_summary
from simian_army.results.resilience.result import report_result
from tests.features.resilience.scripted_app import App
from tests.features.resilience.simulation import World
from tests.results.experiments import fails, passes
from tools.command import run_simian

NOW = datetime(2027, 1, 4, tzinfo=UTC)
TYPED = TestOptions(command=["npm", "start"], request=["/a", "/b"], dependency=["cart:80", "db:5432"], parallel=4)
PARTIAL = replace(passes("/a"), ruled_out=(), omitted=("refusal",), seconds=30)


def report_of(test):
    return ResilienceReport("shop/Deployment/web", tests=(test,), finished=1)


def command_for(test, options=TYPED, **environment):
    [repeat] = local_repeater(options, environment)(report_of(test), test, test.weaknesses[0])
    return repeat.command


def test_command_keeps_one_experiment_route_and_dependency():
    command = command_for(fails("/b", declared="optional"))
    assert command.endswith(" test --request /b --optional cart:80 --experiment hang -- npm start")


def test_only_the_port_variable_is_repeated():
    assert command_for(fails("/a"), TOKEN="hunter2", PORT="{port}").startswith("PORT='{port}' ")


def test_routes_that_ran_together_stay_together():
    assert "--request /a --request /b" in command_for(fails("/b", event="pile_up"))


def test_stop_keeps_the_dependencies_that_slow_requests_down():
    weakness = Weakness("cuts-requests-in-flight", "", "", experiments=(Experiment("stop"),))
    assert "db:5432 --experiment stop" in command_for(ResilienceTest("shutdown", weaknesses=(weakness,)))


def test_compose_rebuilds_the_same_project():
    command = command_for(fails("/a"), TestOptions(compose="web"), COMPOSE_PROJECT_NAME="shop")
    assert command.startswith("COMPOSE_PROJECT_NAME=shop ")
    assert "--build" in command


def test_command_has_no_credentials_or_bodies():
    options = replace(
        TYPED, header={"X-Key": "hunter2"}, request=["POST /a hunter2"], command=["app", "--token=hunter2"]
    )
    assert "hunter2" not in command_for(fails("POST /a"), options)


def test_only_named_dependencies_fail():
    plan = Plan(Endpoint(80), ["dependency"], [Dependency("cart"), Dependency("db", source=Source("environment"))])
    _, report = select_experiments(plan, ResilienceReport(""), ["hang"])
    assert [test.dependency for test in report.tests] == ["cart"]


@pytest.mark.slow
def test_hang_needs_one_replica_and_says_what_it_omitted():
    world = World(App(), need="required")
    result = report_result(report_of(world.fail("hang")))
    assert len(world.replicas) == 1
    assert result.exit_code == 0
    assert "refusal, unreachable, failover, pile_up, cold_start" in result.reason


def test_single_experiment_is_not_coverage_and_postpones_nothing():
    history = WorkloadTests()
    history.add(report_of(PARTIAL), "run", NOW)
    assert history.latest[PARTIAL.title].test.result == "not tested"
    assert (history.last_run, history.attempted) == (None, {})


def test_single_experiment_closes_a_published_weakness_without_a_pass():
    text = ""
    for test in (fails("/a"), PARTIAL):
        text = write_summary(report_of(test), "uid", NOW, text, timedelta(days=1))
    [published] = parse_summary(text, NOW).tests
    assert (published.result, published.weaknesses) == ("not tested", ())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "hint"),
    [
        (["--experiment", "hng", "--", "true"], "hang"),
        (["--experiment", "hng", "shop/web"], "hang"),
        (["--parallel", "0", "--", "true", "{port}"], "1 to 16"),
        (["--parallel", "2", "--", "true"], "its own port"),
        (["--parallel", "2", "--request", "POST /orders", "--", "true", "{port}"], "writes"),
        (["--parallel", "2", "--job", "true", "--", "true"], "jobs"),
        (["--parallel", "2", "shop/web"], "not to a workload"),
    ],
)
def test_refusal_names_its_cause(tmp_path, words, hint):
    done = run_simian("test", "--dry-run", *words, cwd=tmp_path)
    assert done.returncode == 2
    assert hint in " ".join(done.stderr.split())
