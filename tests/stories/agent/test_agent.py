"""The agent runs monkeys on schedule, responds to commands, and cleans up when it stops."""

import threading
from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from simian_army.actions.check.identities import check_identities
from simian_army.agent.agent import LeaderTask
from simian_army.agent.request_handler import RequestReader
from simian_army.agent.search_ahead import SearchAhead
from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.protocol_version import PROTOCOL
from simian_army.core.util.errors import LedgerError, PlatformError
from simian_army.engine.engine import Engine
from simian_army.engine.find import FoundCandidates
from simian_army.testing import FakeClock
from tests.stories.shop import NOON, OPT_OUT, NoSchedule, Shop, events, phases, running_agent
from tools.cluster.waiting import until


def request(app: App, monkey: str, **data: Any) -> AuditEvent:
    """Write a request, as a command does."""
    note = app.context.event_factory.create(Phase.REQUESTED, protocol=PROTOCOL, **data)
    (written,) = app.context.ledger.append(replace(note, entry=monkey))
    return written


def answer(app: App, request: AuditEvent) -> AuditEvent:
    """Wait until the agent has done what was requested, or refused it."""

    def answers() -> list[AuditEvent]:
        found = [event for event in events(app, Phase.SKIPPED, Phase.CLOSED) if event.seq > request.seq]
        return [event for event in found if event.data.get("request") == request.seq]

    return until("an answer", answers, 60, 0.05)[0]


@pytest.mark.parametrize("scheduler_breaks", [False, True])
def test_an_agent_that_stops_reverts_what_it_holds(shop: Shop, scheduler_breaks: bool) -> None:
    class OneRun:
        """Takes the place of the scheduler: runs one monkey when the agent starts, and then has the agent stop."""

        def start(self) -> None:
            agent.fire("nodes", NOON)
            agent.stopping.set()

        def stop(self) -> None:
            if scheduler_breaks:
                raise RuntimeError("the scheduler broke")

    with shop.app() as app:
        app.context.lease.release()  # the agent takes it itself
        agent = build_agent(app)
        agent.make_trigger = lambda _: OneRun()
        with pytest.raises(RuntimeError) if scheduler_breaks else nullcontext():
            assert agent.run() == 0
        assert "injected" in phases(app)
        assert shop.cordoned() == []
        assert [event.data["why"] for event in events(app, Phase.REVERTED)] == ["the agent was stopped"]
        assert not app.context.lease.is_held()


@pytest.mark.slow
def test_no_revert_waits_for_the_immune_system(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    reverted = threading.Event()
    waited = list[bool]()

    class SlowProbes:
        def run_once(self) -> None:
            agent.fire("nodes", NOON)
            agent.stopping.set()
            waited.append(not reverted.wait(25))

    with shop.app() as app:
        app.context.lease.release()  # the agent takes it itself
        agent = build_agent(app)
        agent.make_trigger = lambda _: NoSchedule()
        agent.feature_tasks = [LeaderTask(SlowProbes, every=0.01)]
        assert agent.run() == 0
        assert "reverted" in phases(app)
        assert waited == []
        reverted.set()


def test_an_agent_that_is_to_stop_waits_for_no_change_of_many_requests(shop: Shop) -> None:
    """Such as a drain of a node, or proxy pods that start."""
    with shop.app() as app:
        platform: Any = app.platforms["kubernetes"]
        assert platform.may_go_on()
        build_agent(app).stopping.set()
        assert not platform.may_go_on()
        assert platform.reason_to_stop() == "the agent is shutting down"


@pytest.mark.slow
def test_a_repeated_time_adds_nothing_to_its_run(shop: Shop) -> None:
    """The scheduler repeats times after the clock is set back."""
    with shop.app() as app:
        agent = build_agent(app)
        agent.fire("pods", NOON)
        recorded = events(app)
        agent.fire("pods", NOON)
        agent.skip("pods", NOON, "the previous run was still in progress")
        assert events(app) == recorded


def test_a_skipped_time_does_not_run_when_it_repeats(shop: Shop) -> None:
    with shop.app() as app:
        agent = build_agent(app)
        agent.skip("pods", NOON, "too late")
        agent.fire("pods", NOON)
        assert events(app, Phase.FIRED) == []


@pytest.mark.slow
def test_an_agent_waits_for_a_cluster_that_is_away(shop: Shop) -> None:
    with shop.app() as app, shop.refusing("kube-system", code=503, message="away"):
        with pytest.raises(PlatformError):
            check_identities(app)
        check_identities(app, wait=True)


@pytest.mark.slow
def test_consent_is_read_again_after_a_search_ahead_of_the_run(shop: Shop) -> None:
    searched = threading.Event()
    with shop.app() as app:
        agent = build_agent(app)
        search = agent.search_ahead.searches["pods"]

        def opt_out_afterwards(at: datetime) -> FoundCandidates:
            found = search(at)
            shop.label("Namespace", "shop", OPT_OUT, "true")
            searched.set()
            return found

        agent.search_ahead = SearchAhead({"pods": opt_out_afterwards}, app.context.clock)
        agent.prepare("pods", NOON)
        assert searched.wait(60)
        agent.fire("pods", NOON)
        assert events(app, Phase.FIRED)[0].data["eligible"] > 0, "nobody had opted out when it searched"
    assert shop.evictions() == 0


def test_slow_searches_do_not_pile_up():
    responds = threading.Event()
    ahead = SearchAhead({"pods": lambda at: responds.wait(60) and at}, FakeClock())
    first, second, third = (NOON.replace(second=second) for second in (0, 3, 6))
    ahead.begin("pods", first)
    ahead.begin("pods", second)
    responds.set()

    assert (ahead.found("pods", first), ahead.found("pods", second)) == (first, None)
    assert until("another search", lambda: ahead.begin("pods", third) or ahead.found("pods", third)) == third


def test_missed_and_failed_runs_are_recorded(shop: Shop) -> None:
    with shop.app() as app:
        agent = build_agent(app)
        agent.skip("pods", NOON, "the run was missed")
        agent.failed("nodes", NOON, ZeroDivisionError("it broke"))
        assert events(app, Phase.SKIPPED)[0].data["reason"] == "the run was missed"
        assert events(app, Phase.FAILED)[0].data["error"] == "ZeroDivisionError: it broke"


@pytest.mark.slow
def test_an_agent_answers_requests_or_says_what_is_wrong_with_them(shop: Shop) -> None:
    pod = shop.pods("web")[2]
    with shop.app() as app, running_agent(app):
        assert answer(app, request(app, "pods", verb="once", only=f"shop/{pod}")).phase is Phase.CLOSED
        (intended,) = events(app, Phase.INTENDED)
        assert intended.data["name"] == pod
        for monkey, data, reason in (
            ("pods", {"verb": "once", "only": "shop/unknown"}, "shop/unknown"),
            ("podz", {"verb": "once", "only": ""}, "did you mean pods"),
            ("pods", {"verb": "dance"}, "dance"),
        ):
            refused = answer(app, request(app, monkey, **data))
            assert refused.phase is Phase.SKIPPED
            assert reason in refused.data["reason"]
    assert shop.evictions() == 1


@pytest.mark.slow
def test_a_run_that_breaks_is_answered_too(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def divide(*_: object, **__: object) -> float:
        return 1 / 0

    monkeypatch.setattr(Engine, "fire", divide)
    with shop.app() as app, running_agent(app):
        assert "ZeroDivisionError" in answer(app, request(app, "pods", verb="once")).data["reason"]


@pytest.mark.slow
def test_a_request_during_recovery_is_answered(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    requests: list[AuditEvent] = []
    with shop.app() as app:
        to_earlier_agent = request(app, "pods", verb="once", only="")
        recover = type(app.recovery).recover

        def recover_slowly(recovery: Any) -> int:
            if not requests:
                requests.append(request(app, "pods", verb="once", only=""))
            return recover(recovery)

        monkeypatch.setattr(type(app.recovery), "recover", recover_slowly)
        with running_agent(app):
            assert answer(app, requests[0]).phase is Phase.CLOSED
            assert answer(app, to_earlier_agent).phase is Phase.SKIPPED


@pytest.mark.slow
def test_an_agent_survives_a_ledger_that_fails_right_after_the_recovery(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer_earlier = RequestReader.answer_earlier
    failures = [LedgerError("the database restarts")]

    def fail_once(reader: RequestReader, leader_since: datetime) -> None:
        if failures:
            raise failures.pop()
        answer_earlier(reader, leader_since)

    monkeypatch.setattr(RequestReader, "answer_earlier", fail_once)
    with shop.app() as app, running_agent(app):
        assert answer(app, request(app, "pods", verb="once")).phase is Phase.CLOSED
