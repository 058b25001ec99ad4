"""A command that stops waiting for the agent withdraws its request, so that no fault starts with nobody watching."""

import json
import os
import signal
import threading
from contextlib import contextmanager

import pytest

from simian_army.actions.runs import client
from simian_army.actions.runs.client import MayStillRun, Withdrawn, sending
from simian_army.actions.runs.request import RunRequest
from simian_army.actions.runs.whole_run import WholeRun
from simian_army.agent.client import AgentClient
from simian_army.agent.request_handler import RequestHandler
from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.events.request_notes import ACKNOWLEDGE, WITHDRAW, request_note
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.engine import engine
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.result import NOT_STARTED
from tests.stories.game_days import EVICT, GameDays, states
from tests.stories.shop import DONE, INCONCLUSIVE, REFUSED, events, monkey, running_agent
from tools.cluster.waiting import BUSY, until
from tools.command import run_simian

EVICT_WEB = RunRequest.once("pods", RequestData(only="shop/web"))
ONCE = ("once", "pods", "--target", "shop/web")
INJECT = ("inject", "pod-evict", "shop/web", "--no-measure")

STEPS = {
    "acknowledge": (RequestHandler, "acknowledge"),
    "find": (engine, "find_candidates"),
    "select": (engine, "select_targets"),
    "check": (engine, "check_fault"),
    "prepare": (engine, "prepare_fault"),
    "baseline": (engine.Engine, "inject"),
    "record": (engine, "record_intent"),
    "transaction": (SqlLedger, "reserve"),
}


@pytest.fixture
def app(shop):
    with shop.app() as app:
        yield app


@pytest.fixture
def pause_agent(app, monkeypatch):
    """Return a function that makes the agent call ``act`` before a step, and continue only after a withdrawal."""

    def pause(step, act):
        owner, name = STEPS[step]
        original = getattr(owner, name)

        def paused(*args, **kwargs):
            act()
            until("the withdrawal", lambda: WITHDRAW in verbs(app), BUSY)
            return original(*args, **kwargs)

        monkeypatch.setattr(owner, name, paused)

    return pause


@contextmanager
def agent_until_answered(app):
    with running_agent(app):
        yield
        until("the end of the run", lambda: [end for end in events(app, Phase.CLOSED) if not end.target], BUSY)


@contextmanager
def sent_request(app):
    """Send a request that the test handles in place of an agent."""
    context = app.context
    with sending(context, AgentClient(context.ledger, context.event_factory, context.clock), EVICT_WEB) as sent:
        yield sent


def acknowledge(app, sent):
    app.context.ledger.append(request_note(app.context.event_factory, ACKNOWLEDGE, sent.event.seq))


def fire(app, sent):
    return app.engine.fire_at("shop/web", app.monkeys_by_name["pods"], sent.event.at, request=sent.event.seq)


def verbs(app):
    return [RequestData.of(event).verb for event in events(app, Phase.REQUESTED)]


def press_ctrl_c():
    os.kill(os.getpid(), signal.SIGINT)


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.slow
def test_withdrawal_prevents_the_fault_at_every_step(shop, app, pause_agent, step):
    stop = threading.Event()
    pause_agent(step, stop.set)
    with agent_until_answered(app), pytest.raises(Withdrawn):
        WholeRun(app.context, EVICT_WEB, stop, "the console was stopped").run()
    assert (events(app, Phase.INTENDED), shop.evictions()) == ([], 0)


@pytest.mark.parametrize("command", [ONCE, INJECT], ids=["once", "inject"])
@pytest.mark.slow
def test_ctrl_c_withdraws_the_request(shop, app, pause_agent, command):
    pause_agent("find", press_ctrl_c)
    with agent_until_answered(app):
        done = run_simian(*command, "--json", cwd=shop.folder)
    verdict = json.loads(done.stdout.splitlines()[-1])["verdict"]
    assert (done.returncode, verdict["result"], shop.evictions()) == (REFUSED, "not tested", 0)


@pytest.mark.parametrize("command", [ONCE, INJECT], ids=["once", "inject"])
@pytest.mark.slow
def test_command_that_gives_up_withdraws_its_request(shop, app, pause_agent, monkeypatch, command):
    pause_agent("find", lambda: monkeypatch.setattr(client, "FIRST_FAULT", 0.0))
    with agent_until_answered(app):
        done = run_simian(*command, cwd=shop.folder, COLUMNS="500")
    assert (done.returncode, "no fault will be injected" in done.stderr, shop.evictions()) == (2, True, 0)


@pytest.mark.slow
def test_stopped_game_day_withdraws_its_step(shop, app, pause_agent):
    pause_agent("find", press_ctrl_c)
    with agent_until_answered(app):
        _, report = GameDays(shop).run(EVICT)
    assert (states(report), shop.evictions()) == (["interrupted"], 0)


@pytest.mark.slow
def test_step_does_not_start_if_the_agent_cannot_read_its_targets(shop, app):
    with running_agent(app), shop.refusing("GET", "/pods", message="the cluster is away"):
        code, report = GameDays(shop).run("{monkey: pods}")
    assert (code, states(report)) == (INCONCLUSIVE, [NOT_STARTED])
    assert "the cluster is away" in report["steps"][0]["why"]


@pytest.mark.slow
def test_once_prints_no_acknowledgement(shop, app):
    with running_agent(app):
        done = run_simian(*ONCE, "--json", cwd=shop.folder)
    first = json.loads(done.stdout.splitlines()[0])
    assert (done.returncode, first["event"], verbs(app)) == (DONE, "fired", ["once", ACKNOWLEDGE])


def test_acknowledged_request_outlasts_a_slow_search(shop, app):
    with sent_request(app) as sent:
        acknowledge(app, sent)
        sent.poll()
        shop.clock.passed += 2 * client.FIRST_RESPONSE
        assert sent.poll() == []
        assert WITHDRAW not in verbs(app)


def test_unacknowledged_request_is_withdrawn(shop, app):
    with sent_request(app) as sent:
        shop.clock.passed += 2 * client.FIRST_RESPONSE
        with pytest.raises(UsageError, match="no fault will be injected"):
            sent.poll()
        assert not fire(app, sent).taken
    assert verbs(app) == ["once", WITHDRAW]


def test_request_may_still_run_if_the_withdrawal_cannot_be_written(app, monkeypatch):
    def fail(*_):
        raise LedgerError("the disk is full")

    with sent_request(app) as sent:
        acknowledge(app, sent)
        monkeypatch.setattr(SqlLedger, "append", fail)
        with pytest.raises(MayStillRun):
            sent.interrupt()


def test_error_in_the_sender_withdraws_the_request(shop, app):
    with pytest.raises(BrokenPipeError), sent_request(app) as sent:
        raise BrokenPipeError
    assert not fire(app, sent).taken


def test_withdrawn_request_asks_for_no_approval(shop):
    shop.configure(monkey("pods", "pod-evict", approval="{}"))
    with shop.app() as app:
        with sent_request(app) as sent:
            pass
        assert not fire(app, sent).waiting


@pytest.mark.parametrize("settings", [{}, {"approval": "{}"}], ids=["recorded", "awaiting approval"])
def test_first_fault_makes_a_withdrawal_too_late(shop, settings):
    shop.configure(monkey("pods", "pod-evict", **settings))
    with shop.app() as app, sent_request(app) as sent:
        acknowledge(app, sent)
        run = fire(app, sent).run.id
        app.context.ledger.append(request_note(app.context.event_factory, WITHDRAW, sent.event.seq))  # lost the race
        sent.interrupt()
        assert not app.context.ledger.is_withdrawn(run)


def test_earlier_releases_ignore_the_notes(app):
    """They reject unknown event types, and print any event that names their request or run."""
    for verb in (ACKNOWLEDGE, WITHDRAW):
        note = request_note(app.context.event_factory, verb, 7)
        assert (note.phase, note.run, RequestData.of(note).request) == (Phase.REQUESTED, "", None)
