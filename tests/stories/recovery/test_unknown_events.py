"""After a rollback, the ledger has events of a type that this version does not know."""

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.util.values import replace
from tests.stories.shop import CORDON_NODES, EVICT_PODS, run_monkey
from tools.command import run_simian


def append_unknown_event(app, **changes):
    ledger = app.context.ledger
    (intent,) = ledger.query(phase=Phase.INTENDED)
    ledger.append(replace(intent, phase="throttled", key="", **changes))


@pytest.mark.slow
def test_commands_continue_past_an_unknown_event(shop):
    shop.configure(CORDON_NODES)
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        append_unknown_event(app)
        assert len(app.context.ledger.open_faults()) == 1
        for command in ("status", "status --json", "audit", "audit --json"):
            assert "throttled" in run_simian(*command.split(), cwd=shop.folder).stdout, command
        assert run in run_simian("report", run, cwd=shop.folder).stdout
        assert run_simian("halt", cwd=shop.folder).returncode == 0
    for command in ("revert --all", "audit verify", "coverage"):
        assert run_simian(*command.split(), cwd=shop.folder).returncode == 0, command
    assert shop.cordoned() == []


def test_guards_deny_the_target_of_an_unknown_event(shop):
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        run_monkey(app, "pods")
        append_unknown_event(app, run="later")
    assert "simian analyse later" in run_simian("why", "shop/web", cwd=shop.folder).stdout
