"""A steady state is measured before, during and after a fault, and is held, broken or inconclusive."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest

from simian_army.cli.once import once
from simian_army.cli.why import why
from simian_army.core.events.event import Phase
from simian_army.core.util.clock import SystemClock
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.measuring import sampling
from simian_army.measuring.request_stream import RequestStream
from simian_army.results.base.measurements import Conclusion, Measurement, conclusion_of, measurements_in
from tests.stories.holds import end_holds
from tests.stories.shop import (
    DONE,
    FAILED,
    INCONCLUSIVE,
    REFUSED,
    Shop,
    agent_if,
    denials,
    events,
    meanwhile,
    monkey,
    run_monkey,
    when_cordoned,
)
from tests.stub_server import Reply, Request, StubServer, serving
from tools.cluster.waiting import until


@dataclass
class HealthPage:
    """Answers with ``status``."""

    status: int = 200


@pytest.fixture(autouse=True)
def short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 0.5)


@pytest.fixture
def measured_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    """End the test's first fault once it has been measured."""
    end_holds(monkeypatch, until_measured=True, only_first=True)


@pytest.fixture
def page() -> HealthPage:
    return HealthPage()


@pytest.fixture
def server(page: HealthPage) -> Iterator[StubServer]:
    with serving(lambda _: Reply(page.status)) as server:
        yield server


def configure(shop: Shop, *probes: str, hold: str = "1h") -> None:
    """Have the monkey ``nodes`` cordon a node while these probes are measured."""
    steady_state = f"[{', '.join(probes)}]"
    shop.configure(monkey("nodes", "node-cordon", select="{names: [node-a]}", hold=hold, steady_state=steady_state))


def recorded(shop: Shop) -> tuple[list[Measurement], list[Conclusion]]:
    """Return what the ledger has of the steady state."""
    with shop.app() as app:
        measured = list(measurements_in(event.data for event in events(app, Phase.MEASURED)))
        return measured, [conclusion_of(event.data) for event in events(app, Phase.CONCLUDED)]


@pytest.mark.slow
@pytest.mark.usefixtures("measured_holds")
def test_a_steady_state_that_holds_is_measured_before_during_and_after(shop: Shop, server: StubServer) -> None:
    configure(shop, f"{{http: '{server.url}/health', within: 5s}}", "{workload: shop/web, ready: all, within: 2m}")
    assert once("nodes", config=shop.config) == DONE
    measured, conclusions = recorded(shop)
    assert [conclusion.result for conclusion in conclusions] == ["held"]
    assert {(item.probe, item.stage) for item in measured} == {
        (probe, stage)
        for probe in (f"health page {server.url[7:]}", "workload shop/web")
        for stage in ("before", "during", "after")
    }


def failing_after_eviction(shop: Shop, statuses: list[int]) -> Callable[[Request], Reply]:
    """Respond with these statuses, one each, once a pod was evicted. Otherwise with 200."""
    return lambda _: Reply(statuses.pop() if statuses and shop.writes() else 200)


@pytest.mark.parametrize("game_day", [True, False], ids=["game day", "monkey"])
@pytest.mark.parametrize(("statuses", "code", "failed"), [([502] * 7, FAILED, 7), ([429] * 3, DONE, 0)])
def test_requests_are_counted_after_an_eviction(
    shop: Shop, statuses: list[int], code: int, failed: int, game_day: bool
) -> None:
    """Seven failures are an outage, in whichever order a busy machine sends the requests."""
    with serving(failing_after_eviction(shop, list(statuses))) as server:
        probes = f"[{{http: '{server.url}', rate: 30}}]"
        day = shop.folder / "day.yaml"
        day.write_text(f"name: a day\nsteady_state: {probes}\nsteps: [{{monkey: pods}}]")
        shop.configure(
            monkey("pods", "pod-evict", select="{labels: app=web}", steady_state="[]" if game_day else probes)
        )
        assert (gameday(day, config=shop.config) if game_day else once("pods", config=shop.config)) == code
    measured, (conclusion,) = recorded(shop)
    (totals,) = conclusion.requests
    seconds = [second for item in measured if item.stage != "before" for second in item.requests]
    assert (totals.failed, totals.sent) == (failed, sum(second.sent for second in seconds))
    assert totals.baseline and totals.times


@pytest.mark.slow
@pytest.mark.usefixtures("measured_holds")
def test_a_game_day_raises_the_rate_for_an_injection_and_after_a_revert(
    shop: Shop, server: StubServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    writes = list[int]()
    day = shop.folder / "day.yaml"
    monkeypatch.setattr(RequestStream, "speed_up", lambda *_: writes.append(len(shop.writes())))
    shop.configure()
    step = "{fault: node-cordon, target: node node-a, hold: 1h, traffic: false}"
    day.write_text(f"name: a day\nsteady_state: [{{http: '{server.url}'}}]\nsteps: [{step}]")
    assert gameday(day, config=shop.config) == DONE
    assert (writes[0], writes[-1]) == (0, 2), "before the cordon, and after the uncordon"


@pytest.mark.slow
def test_a_broken_steady_state_reverts_the_fault_and_fails_the_command(
    shop: Shop, server: StubServer, page: HealthPage
) -> None:
    configure(shop, f"{{http: '{server.url}'}}", hold="1h")
    with when_cordoned(shop, lambda: setattr(page, "status", 500)):
        assert once("nodes", config=shop.config) == FAILED
    assert shop.cordoned() == []
    _, (conclusion,) = recorded(shop)
    assert (conclusion.result, "returned 500" in conclusion.reason) == ("broken", True)


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_missing_data_ends_the_fault_and_proves_nothing(shop: Shop, page: HealthPage, agent: bool) -> None:
    def errors(_: Request) -> Reply:
        value = [SystemClock().now().timestamp(), "0" if page.status == 200 else "NaN"]
        return Reply(200, {"status": "success", "data": {"resultType": "scalar", "result": value}})

    with serving(errors) as prometheus:
        configure(shop, f"{{prometheus: '{prometheus.url}', query: errors, max: 1, lag: 0s}}", hold="1h")
        with agent_if(shop, agent), when_cordoned(shop, lambda: setattr(page, "status", 500)):
            assert once("nodes", config=shop.config) == INCONCLUSIVE
    assert shop.cordoned() == []


@pytest.mark.slow
@pytest.mark.parametrize(("within", "code"), [("", FAILED), (", within: 2m", DONE)])
def test_a_workload_must_always_be_ready_or_be_so_again_within_some_time(
    shop: Shop, within: str, code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    add = sampling.ProbeRecord.add

    def add_and_finish_startup(record, stage, answer, *, excused):
        """Make the replacement pod ready only once the probe has seen that it is missing."""
        add(record, stage, answer, excused=excused)
        if answer.sample.fine is False and not shop.clock.passed:
            shop.clock.passed = shop.server.manager.startup

    monkeypatch.setattr(sampling.ProbeRecord, "add", add_and_finish_startup)
    shop.server.manager.startup = 15.0
    steady_state = f"[{{workload: shop/web{within}}}]"
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}", steady_state=steady_state))
    assert once("pods", config=shop.config) == code
    measured, (conclusion,) = recorded(shop)
    assert min(sample.value or 0 for item in measured for sample in item.samples) == 3, "of 4 pods"
    assert conclusion.result == ("broken" if code else "held")


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
@pytest.mark.usefixtures("measured_holds")
def test_the_command_prints_a_line_for_each_probe(
    shop: Shop, server: StubServer, capsys: pytest.CaptureFixture[str], agent: bool
) -> None:
    configure(shop, "{workload: shop/web, ready: 3}", f"{{http: '{server.url}', tolerated: true}}")
    with agent_if(shop, agent):
        assert once("nodes", config=shop.config, verbose=True) == DONE
    lines = [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]
    assert "before during after limit steady state" in lines
    assert "4 4 4 3 ready workload shop/web" in lines
    assert "steady state held: all checks passed" in lines


@pytest.mark.slow
@pytest.mark.usefixtures("measured_holds")
def test_as_json_the_result_follows_the_run(shop: Shop, server: StubServer, capsys: pytest.CaptureFixture[str]) -> None:
    configure(shop, f"{{http: '{server.url}'}}")
    assert once("nodes", config=shop.config, as_json=True) == DONE
    run, result = map(json.loads, capsys.readouterr().out.splitlines())
    assert (run["taken"], result["run"], result["steady_state"]["result"]) == (1, run["run"], "held")


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
@pytest.mark.usefixtures("measured_holds")
def test_a_game_day_ends_at_the_step_that_breaks_its_steady_state(
    shop: Shop, server: StubServer, page: HealthPage, agent: bool
) -> None:
    file = shop.folder / "day.yaml"
    report = shop.folder / "report.json"
    (shop.folder / "token").write_text("open-sesame")
    file.write_text(f"""\
name: a day
steady_state:
  - {{http: '{server.url}/day', bearer: '${{file:token}}'}}
steps:
  - {{fault: node-cordon, target: node node-a, hold: 1h, traffic: false, steady_state: [{{workload: shop/web}}]}}
  - {{fault: node-cordon, target: node node-a, hold: 1h, traffic: false}}
  - {{fault: node-cordon, target: node node-b}}
""")

    def break_second_step() -> None:
        until("the first step to be over", lambda: shop.writes() and not shop.cordoned(), 60, 0.05)
        until("the second step to begin", shop.cordoned, 60, 0.05)
        page.status = 500

    with agent_if(shop, agent), meanwhile(break_second_step):
        assert gameday(file, config=shop.config, report=report) == FAILED
    assert shop.cordoned() == []
    found = json.loads(report.read_text())
    assert (found["result"], "returned 500" in found["why"]) == ("broken", True)
    evidence = "Test requests are counted for the whole game day, not per step."
    assert evidence in found["steps"][0]["why"]
    assert [step["state"] for step in found["steps"]] == ["done", "broken", "not begun"]
    assert server.requests[0].headers["authorization"] == "Bearer open-sesame"
    measured, conclusions = recorded(shop)
    assert sorted(conclusion.result for conclusion in conclusions) == ["broken", "held"]
    assert {item.stage for item in measured if "health page" in item.probe} == {"before", "during", "after"}


@pytest.mark.slow
@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_a_group_gets_no_more_faults_after_it_broke_the_steady_state_of_a_game_day(
    shop: Shop, server: StubServer, page: HealthPage, agent: bool
) -> None:
    shop.configure(monkey("pods", "pod-evict", select="{labels: app=web}"))
    file = shop.folder / "day.yaml"
    file.write_text(f"""\
name: a day
steady_state: [{{http: '{server.url}'}}]
steps:
  - {{fault: rollout-restart, target: deployment shop/checkout}}
  - {{fault: scale-down, params: {{to: 3}}, target: deployment shop/web, hold: 1h}}
""")

    def break_second_step() -> None:
        until("web to be scaled down", lambda: shop.get("Deployment", "web")["spec"]["replicas"] == 3, 60, 0.05)
        page.status = 500

    with agent_if(shop, agent), meanwhile(break_second_step):
        assert gameday(file, config=shop.config) == FAILED
    with shop.app() as app:
        stopped = [attempt for attempt in app.context.ledger.attempts(shop.clock.now()) if attempt.stopped]
        assert [attempt.group for attempt in stopped] == ["shop/Deployment/web"], "the other step was over"
        assert "returned 500" in denials(run_monkey(app, "pods"))["recovery"]
        assert app.context.ledger.verify() == []


@pytest.mark.slow
def test_no_fault_starts_in_an_unsteady_state_and_why_says_so(
    shop: Shop, server: StubServer, page: HealthPage, capsys: pytest.CaptureFixture[str]
) -> None:
    configure(shop, f"{{http: '{server.url}'}}")
    page.status = 503
    assert once("nodes", config=shop.config) == REFUSED
    why(["node-a"], config=shop.config)
    reason = f"health page {server.url[7:]}: returned 503; expected 200 (monkeys[0].steady_state[0])"
    assert " ".join(capsys.readouterr().out.split()).count(reason) == 2
    assert shop.writes() == []
