"""A command that waits for its run rides out a restart of the database, and is inconclusive after a longer outage."""

import json
import threading
from itertools import count

import pytest

from simian_army.agent.attended_runs import AttendedRuns
from simian_army.agent.client import INJECT
from simian_army.core.events import ledger_outage
from simian_army.core.events.event import Phase
from simian_army.core.events.ledger_outage import MAX_OUTAGE
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.util.errors import LedgerError
from simian_army.ledger.ledger import SqlLedger
from tests.stories.holds import end_holds
from tests.stories.shop import CORDON_NODES, DONE, INCONCLUSIVE, agent_if
from tools.command import run_simian

pytestmark = pytest.mark.slow

WAITING_COMMANDS = ["once nodes", "inject node-cordon node/node-a --hold 1h --no-measure"]


@pytest.fixture
def fail_reads(shop, monkeypatch):
    """Return a function that makes the command's next reads fail, once it has read that the node is cordoned."""
    shop.configure(CORDON_NODES)
    query = SqlLedger.query

    def fail(failures):
        attempts = count()
        has_seen_fault = threading.Event()

        def failing_query(ledger, **filters):
            is_command = threading.current_thread() is threading.main_thread()
            if is_command and has_seen_fault.is_set() and next(attempts) < failures:
                raise LedgerError("the database is restarting")
            found = query(ledger, **filters)
            if is_command and any(event.phase is Phase.INJECTED for event in found):
                has_seen_fault.set()
            return found

        monkeypatch.setattr(SqlLedger, "query", failing_query)

    return fail


@pytest.mark.parametrize("agent", [True, False], ids=["by the agent", "alone"])
def test_command_rides_out_a_restart(shop, fail_reads, monkeypatch, agent):
    end_holds(monkeypatch)
    with agent_if(shop, agent):
        fail_reads(2)
        done = run_simian("once", "nodes", "--json", cwd=shop.folder)
    assert done.returncode == DONE


@pytest.mark.parametrize("command", WAITING_COMMANDS, ids=["once", "inject"])
def test_longer_outage_names_the_run_and_its_active_fault(shop, fail_reads, monkeypatch, command):
    monkeypatch.setattr(ledger_outage, "MAX_OUTAGE", 0)
    with agent_if(shop, runs=True):
        fail_reads(1000)
        done = run_simian(*command.split(), "--json", cwd=shop.folder)
    ending = json.loads(done.stdout.splitlines()[-1])
    assert done.returncode == INCONCLUSIVE
    assert f"run {ending['run']}" in ending["verdict"]["reason"]
    assert "may still be active" in ending["verdict"]["reason"]


def test_command_without_an_agent_reverts_before_it_gives_up(shop, fail_reads, monkeypatch):
    monkeypatch.setattr(ledger_outage, "MAX_OUTAGE", 0)
    fail_reads(1000)
    done = run_simian("once", "nodes", "--json", cwd=shop.folder)
    assert done.returncode == INCONCLUSIVE
    assert "None of its faults is still active" in " ".join(done.stderr.split())
    assert shop.cordoned() == []


@pytest.mark.parametrize(
    ("verb", "locks", "seconds", "is_ended"),
    [
        (INJECT, [True, None, False, True], MAX_OUTAGE / 4, False),
        (INJECT, [None, None, None], MAX_OUTAGE / 2, True),
        (INJECT, [None, True, False], 0, True),
        ("once", [None], 0, True),
    ],
    ids=["restart", "long outage", "sender leaves after a restart", "game day"],
)
def test_injection_has_time_to_regain_its_lock(shop, monkeypatch, *, verb, locks, seconds, is_ended):
    ended = []
    with shop.app() as app:
        request = app.context.event_factory.create(Phase.REQUESTED, payload=RequestData(verb=verb, lock="lock"))
        app.context.ledger.append(request)
        monkeypatch.setattr(type(app.fault_holder), "end", lambda *arguments: ended.append(arguments))
        states = iter(locks)
        runs = AttendedRuns(app.engine, lambda _: next(states))
        for _ in locks:
            runs.run_once()
            shop.clock.passed += seconds
    assert bool(ended) == is_ended
