"""A deliberate stop is reported as such, with the user's name. Ann leads each game day, and Eve stops it."""

import threading

import pytest

from simian_army.actions.revert import revert_faults
from simian_army.core.events.event import Phase
from simian_army.core.events.severity import BAD
from simian_army.core.util.values import replace
from simian_army.features.gameday.report import read_report
from simian_army.features.resilience.report.formats import write
from simian_army.measuring import sampling
from simian_army.report.formats import Format
from simian_army.results.runs.game_day_progress import FOR_RESUME
from simian_army.results.runs.game_days import BROKEN, CUT_SHORT, HALTED, STOPPED
from simian_army.terminal.result import print_result
from tests.stories.game_days import CORDON_FOR_LONG
from tests.stories.shop import EVICT_PODS, agent_if
from tests.stories.team import leading_day
from tests.stub_server import Reply, serving
from tools.cluster.waiting import BUSY, until

pytestmark = pytest.mark.slow

FAILED_STEP = "did not go as expected"
WITH_AND_WITHOUT_AGENT = pytest.mark.parametrize("has_agent", [False, True], ids=["no agent", "agent"])


@pytest.fixture(autouse=True)
def _configured(shop):
    shop.configure(EVICT_PODS)


def wait_for_fault(team):
    until("the effect of the cordon", lambda: list(team.context.ledger.query(phase=Phase.OBSERVED)))


def as_eve(team):
    return replace(team.context, event_factory=replace(team.context.event_factory, actor="eve@desk"))


def revert_reason(team):
    (reverted,) = team.context.ledger.query(phase=Phase.REVERTED)
    return reverted.data["why"]


@WITH_AND_WITHOUT_AGENT
def test_stop_is_credited_to_who_stopped(shop, has_agent, capsys):
    with agent_if(shop, has_agent), leading_day(shop, CORDON_FOR_LONG) as team:
        wait_for_fault(team)
        team.give("stop", "eve@desk", reason="lunch")
        assert team.result() == (130, STOPPED, "eve@desk stopped the game day during step 1: lunch.")
        assert revert_reason(team) == "eve@desk stopped the game day during step 1: lunch"
        report = read_report(team.context, list(team.context.ledger.query(run=team.id)))

    assert (report.verdict["result"], report.status) == ("inconclusive", "inconclusive")
    assert "**Stopped.**" in write(report, Format.MARKDOWN)
    assert report.runs[0].explanation.headline != report.explanation.headline
    assert "Stopped</strong>" in write(report, Format.HTML)
    assert [form for form in Format if FAILED_STEP in write(report, form)] == []
    capsys.readouterr()
    print_result(team.led.result())
    assert capsys.readouterr().out.startswith("STOPPED  eve@desk")


@WITH_AND_WITHOUT_AGENT
def test_shutdown_is_not_credited_to_the_leader(shop, has_agent):
    with agent_if(shop, has_agent), leading_day(shop, CORDON_FOR_LONG) as team:
        wait_for_fault(team)
        team.stop.set()
        code, state, reason = team.result()
        assert (code, state) == (130, STOPPED)
        assert "ann" not in f"{reason} {revert_reason(team)}".lower()


@WITH_AND_WITHOUT_AGENT
def test_stop_during_a_steps_baseline_evicts_nothing(shop, has_agent):
    is_stopped = threading.Event()

    def respond_after_the_stop(_request):
        is_stopped.wait(BUSY)
        return Reply(200)

    with serving(respond_after_the_stop) as server, agent_if(shop, has_agent):
        step = f"{{monkey: pods, steady_state: [{{http: '{server.url}'}}]}}"
        with leading_day(shop, step) as team:
            until("the first request", lambda: server.requests)
            team.stop.set()
            is_stopped.set()
            assert team.result()[:2] == (130, STOPPED)
    assert shop.evictions() == 0


def test_reverted_fault_is_a_stopped_step(shop):
    with leading_day(shop, CORDON_FOR_LONG) as team:
        wait_for_fault(team)
        revert_faults(as_eve(team), "", "lunch", by_agent=True)
        code, state, reason = team.result()
    assert (code, state) == (4, CUT_SHORT)
    assert reason.startswith("Step 1 was stopped.")
    assert "eve@desk: lunch" in reason


def test_headline_names_the_halt_that_cut_a_step_short(shop):
    with leading_day(shop, CORDON_FOR_LONG) as team:
        wait_for_fault(team)
        team.context.ledger.append(as_eve(team).event_factory.create(Phase.HALTED, reason="incident 7", source="cli"))
        team.waits(1, "incident 7", FOR_RESUME)
        team.give("stop", "eve@desk")
        code, state, reason = team.result()
    assert (code, state) == (130, STOPPED)
    assert reason.startswith("A halt cut step 1 short, and eve@desk stopped the game day without running step 1 again.")


def test_halt_of_an_unattended_day_is_a_stopped_step(shop):
    with leading_day(shop, CORDON_FOR_LONG, patience=None) as team:
        wait_for_fault(team)
        team.context.ledger.append(as_eve(team).event_factory.create(Phase.HALTED, reason="lunch", source="cli"))
        code, state, reason = team.result()
    assert (code, state) == (4, CUT_SHORT)
    assert reason.startswith("Step 1 was stopped.")
    assert "eve@desk" in reason


def test_day_waits_if_a_revert_overtakes_the_halt(shop):
    """*Stop everything* halts and then reverts, and the leader may act on either first."""
    with leading_day(shop, CORDON_FOR_LONG) as team:
        wait_for_fault(team)
        with shop.refusing("PATCH", "/nodes/"):  # keeps the step open until the halt is recorded
            request = as_eve(team).event_factory.create(Phase.REQUESTED, verb="revert", which="")
            team.context.ledger.append(request)
            until("the leader to take the request", lambda: list(team.context.ledger.query(phase=Phase.CLOSED)))
            team.context.ledger.append(as_eve(team).event_factory.create(Phase.HALTED, reason="lunch", source="cli"))
        assert team.waits(1, what=FOR_RESUME).step(1).state == HALTED


@WITH_AND_WITHOUT_AGENT
def test_broken_steady_state_fails_the_fault_and_blames_no_person(shop, has_agent, monkeypatch):
    monkeypatch.setattr(sampling, "EVERY", 0.1)
    monkeypatch.setattr(sampling, "AFTER", 2.0)  # long enough for the engine to record its own outcome first
    steady_state = "[{workload: shop/web, ready: 2}]"
    with agent_if(shop, has_agent), leading_day(shop, CORDON_FOR_LONG, steady_state=steady_state) as team:
        wait_for_fault(team)
        shop.change("Deployment", "web", {"spec": {"replicas": 1}})
        assert team.result()[:2] == (1, BROKEN)
        assert "ann" not in revert_reason(team)
        assert {event.data["outcome"] for event in team.context.ledger.query(phase=Phase.JUDGED)} == {BAD}
