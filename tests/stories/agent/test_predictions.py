"""``plan``, ``why`` and ``status`` agree with what the agent then does, for every kind of monkey."""

import json
from datetime import timedelta

import pytest
from structlog.testing import capture_logs

from simian_army.app.agent import build_agent
from simian_army.app.monkeys import next_runs
from simian_army.cli.halt import halt
from simian_army.cli.plan import plan
from simian_army.cli.run import describe_agent
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.engine.decisions.guards import denials
from simian_army.features.resilience.replica import Stopped
from simian_army.forecast.simulation import FireList, Simulation
from simian_army.forecast.why import why_report
from simian_army.terminal.result import read_last_run
from tests.stories.resilience_results import DRAINS, replace_measurement
from tests.stories.shop import ALWAYS_BLACKOUT, EVICT_PODS, events, finish, monkey, run_monkey, skip_time
from tools.cluster.waiting import until

pytestmark = pytest.mark.slow

MINUTE = timedelta(minutes=1)
TESTS = "{name: tests, use: resilience, on: kubernetes, schedule: {every: 2m}, with: {only: [shutdown]}}"
RULES = "{name: rules, use: conformity, on: kubernetes, schedule: {every: 4m}}"
SLOW = "{name: slow, use: latency, on: kubernetes, select: {names: [web]}, schedule: {cron: '3 * * * *'}, hold: 90s}"
NODES = monkey("nodes", "node-cordon", select="{names: [node-a]}", schedule="{cron: '7 * * * *'}", hold="30s")
SEARCH_SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "search", "namespace": "shop"},
    "spec": {"selector": {"app": "search"}, "ports": [{"port": 80}]},
}


@pytest.fixture(autouse=True)
def results(shop, monkeypatch):
    """Opt shop/web in to every monkey. A test lasts until the returned list has a result."""
    results = []

    def measure(progress):
        while not results:
            if progress.wait(0.02):
                raise Stopped
        return results.pop()

    replace_measurement(monkeypatch, measure)
    shop.opt_in_to_tests("web")
    shop.label("Namespace", "shop", "simian-army/latency", "enabled")
    return results


def configure(shop, *monkeys, safety=""):
    cluster = "proxy_pods: {sidecar: 'simian-army:1'}"
    shop.configure(*monkeys, safety=safety, cluster=cluster, more="resilience: {concurrent: 1}")


def go_to_full_hour(shop):
    now = shop.clock.now()
    shop.clock.passed += 3600 - now.minute * 60 - now.second
    return shop.clock.now()


def finish_test(app, results):
    def is_testing():
        app.fault_holder.tick()
        return any(IntentData.of(intent).is_test for intent, _ in app.context.ledger.open_faults())

    if is_testing():
        results.append(DRAINS)
        until("the test to end", lambda: not is_testing(), 60, 0.02)


def forecast(app, minutes, simulation=None):
    """Return the IDs of the targets of each planned run, by monkey and time."""
    now = app.context.clock.now()
    simulation = simulation or Simulation.of(app.engine.context, app.monkeys_by_name, now)
    runs = simulation.fires(FireList(app.monkeys.upcoming, now, now + minutes * MINUTE))
    return {(run.entry, run.at): [each.fault.target.id for each in run.faults] for run in runs}


def follow_schedule(shop, app, results, runs):
    """Let an agent perform these runs, and return their targets in the same form as ``forecast``."""
    agent = build_agent(app)
    happened = {}
    for name, at in runs:
        skip_time(shop, app, max(0.0, (at - shop.clock.now()).total_seconds()))
        finish(app)
        agent.fire(name, at)
        finish_test(app, results)
        run = app.engine.new_run(app.monkeys_by_name[name], at).id
        assert events(app, Phase.FIRED, run=run)
        happened[name, at] = [event.target for event in events(app, Phase.INJECTED, run=run)]
    return happened


def answers(app, name):
    report = why_report(app.engine.context, app.monkeys, {})
    return {answer.entry: answer for answer in report.about(report.resolve(name), name)}


def test_four_monkeys_do_what_was_predicted(shop, results):
    configure(shop, TESTS, RULES, SLOW, NODES)
    go_to_full_hour(shop)
    with shop.app() as app:
        planned = forecast(app, 7.5)
        allowed = {(name, run.at): run.allowed for name, each in answers(app, "shop/web").items() for run in each.later}
        announced = next_runs(app.context)
        happened = follow_schedule(shop, app, results, planned)
    assert happened == planned
    assert announced == dict(reversed(happened.keys()))
    assert all(allowed[run] == bool(happened[run]) for run in happened if run[0] in ("tests", "slow"))
    injected = [(name, at.minute) for (name, at), targets in happened.items() if targets]
    assert injected == [("tests", 2), ("slow", 3), ("tests", 6), ("nodes", 7)], "the test at minute 4 waits"


def test_workloads_take_turns_after_a_running_test(shop, results):
    configure(shop, TESTS)
    go_to_full_hour(shop)
    with shop.app() as app:
        run_monkey(app, "tests")
        shop.create(SEARCH_SERVICE)
        shop.opt_in_to_tests("search")
        waiting = answers(app, "shop/search")["tests"]
        assert [verdict.guard for verdict in denials(waiting.decisions)] == ["budget"]
        assert waiting.later[0].allowed
        planned = forecast(app, 8.5)
        finish_test(app, results)
        assert follow_schedule(shop, app, results, planned) == planned
    assert all(planned.values())


def test_a_test_is_planned_to_take_as_long_as_before(shop, results):
    configure(shop, TESTS)
    with shop.app() as app:
        run_monkey(app, "tests")
        skip_time(shop, app, 150)
        finish_test(app, results)
        assert [len(targets) for targets in forecast(app, 8).values()] == [1, 0, 1, 0]


def test_a_test_that_starts_during_planning_does_not_deny_every_run(shop, results):
    configure(shop, TESTS)
    with shop.app() as app:
        simulation = Simulation.of(app.engine.context, app.monkeys_by_name, shop.clock.now())
        run_monkey(app, "tests")
        assert any(forecast(app, 8, simulation).values())
        finish_test(app, results)


def test_only_conformity_runs_during_a_blackout(shop, results):
    configure(shop, TESTS, SLOW, NODES, RULES, safety=ALWAYS_BLACKOUT)
    with shop.app() as app:
        announced = next_runs(app.context)
        assert list(announced) == ["rules"]
        follow_schedule(shop, app, results, announced.items())
        assert read_last_run(app.context, is_led=False).view.label == "finished"


def test_no_report_is_planned_during_a_halt(shop):
    configure(shop, RULES)
    halt(config=shop.config)
    with shop.app() as app:
        build_agent(app).fire("rules", shop.clock.now())
        assert not events(app, Phase.FIRED)
        assert not forecast(app, 8)


def test_why_answers_for_a_workload_and_its_service(shop, capsys):
    configure(shop, TESTS, SLOW, EVICT_PODS)
    why(["shop/web"], config=shop.config, as_json=True)
    targets = [json.loads(line)["target"] for line in capsys.readouterr().out.splitlines()]
    assert [target.split()[0] for target in targets] == ["deployment", "service", "pod"]


def test_a_schedule_inside_a_blackout_gets_advice_that_helps(shop, capsys):
    configure(shop, monkey("pods", "pod-evict", schedule="{every: 1d}"), safety='blackouts: [{daily: "17:00-09:00"}]')
    plan(config=shop.config, as_json=True)
    refused = json.loads(capsys.readouterr().out)["monkeys"][0]["refused"]
    change = next(row["change"] for row in refused if row["guard"] == "blackout")
    assert "`between`" in change
    why(["shop/web"], config=shop.config, as_json=True)
    assert change in capsys.readouterr().out


def test_agent_logs_a_schedule_that_never_injects(shop):
    at_midnight = monkey("pods", "pod-evict", schedule="{every: 1d}")
    configure(shop, NODES, at_midnight, safety='blackouts: [{daily: "17:00-09:00"}]')
    with shop.app() as app, capture_logs() as logs:
        describe_agent(app)
    (line,) = (each for each in logs if each["event"] == "schedule")
    assert (line["log_level"], line["setting"]) == ("warning", "monkeys[1].schedule")
