"""A run that needs approval waits for its targets' owners, and is checked again before the injection."""

import json
from contextlib import ExitStack
from datetime import datetime, timedelta
from typing import Any

import pytest

from simian_army.actions.halt import halt_fleet
from simian_army.actions.runs.client import sending
from simian_army.actions.runs.request import RunRequest
from simian_army.agent.client import AgentClient
from simian_army.agent.fault_request import FaultRequest
from simian_army.app.build import App
from simian_army.cli.once import once
from simian_army.cli.status import status
from simian_army.core.events.approvals import APPROVE, approval_key
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.model.entities import Fault
from simian_army.core.model.targets import HALT
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.results.base.run_record import read_record
from simian_army.results.runs.game_days import halted_scopes
from simian_army.safety.halts.file import FileSource
from simian_army.safety.halts.sources import Unreadable
from tests.stories.failures import find_targets, record_failure
from tests.stories.shop import (
    DONE,
    OPT_OUT,
    REFUSED,
    Shop,
    approved_meanwhile,
    events,
    monkey,
    pending_run,
    revert_all,
    run_monkey,
    running_agent,
)

PODS = monkey("pods", "pod-evict", select="{labels: app=web}", approval="{expires: 4h}")
NODES = monkey("nodes", "node-cordon", select="{names: [node-a]}", hold="1h", approval="{}")


@pytest.fixture
def shop(shop: Shop) -> Shop:
    """The shop, with a monkey for pods and one for nodes, which both need approval."""
    shop.configure(PODS, NODES)
    return shop


def inject_approved(app: App) -> None:
    """Do what the agent does every few seconds: look for approvals, and inject what was approved."""
    app.approval_watcher().run_once()


def reason_for_denial(app: App, run: str) -> str:
    (denied,) = events(app, Phase.DENIED, run=run)
    return str(denied.data["reason"])


@pytest.mark.slow
@pytest.mark.parametrize("is_retest", [False, True])
@pytest.mark.parametrize("sender", ["running", "killed", "was the leader"])
def test_injection_is_denied_once_its_command_is_gone(shop: Shop, is_retest: bool, sender: str) -> None:
    shop.configure(monkey("pods", "pod-delete", approval="{}"), safety="by_hand: {approval: {}}")
    with shop.app() as app, ExitStack() as command:
        context = app.context
        fault = FaultRequest("pod-delete", "shop/web", is_measured=False)
        if is_retest:
            failed = record_failure(app, "pods", Fault("pod-delete", find_targets(app, "pod", "web-*")[0]))
            fault = FaultRequest("", "", retest=failed, monkey="pods")
        request = RunRequest.inject(fault)
        at = context.clock.now()
        if sender != "was the leader":
            agent = AgentClient(context.ledger, context.event_factory, context.clock)
            at = command.enter_context(sending(context, agent, request)).event.at
        runner, target = request.find_monkey(app)
        fired = app.engine.fire_at(target, runner, at) if target else app.engine.fire(runner, at)
        assert fired.waiting

        if sender == "killed":
            command.close()
        shop.annotate("Namespace", "shop", APPROVE, fired.run.id)
        inject_approved(app)
        (answer,) = events(app, Phase.INTENDED, Phase.DENIED, run=fired.run.id)
        assert answer.phase is (Phase.INTENDED if sender == "running" else Phase.DENIED)


def test_the_namespace_of_a_pod_approves_by_the_printed_command(shop: Shop) -> None:
    with shop.app() as app:
        outcome = run_monkey(app, "pods")
        (waiting,) = outcome.waiting
        run = outcome.run.id
        (pending,) = events(app, Phase.PENDING)
        command = f"kubectl --context here annotate --overwrite namespace shop {APPROVE}-{run}=true"
        assert pending.data["approve"] == command
        expires = datetime.fromisoformat(pending.data["until"]) - pending.at
        assert expires == pytest.approx(timedelta(hours=4), abs=timedelta(minutes=1))
        for text in (None, "", "another-run", f"{run}x"):
            shop.annotate("Namespace", "shop", APPROVE, text)
            inject_approved(app)
        assert shop.evictions() == 0
        shop.annotate("Namespace", "shop", APPROVE, f"another-run, {run}")
    with shop.app() as app:  # whichever process leads by then
        for _ in range(2):
            inject_approved(app)
        (intended,) = events(app, Phase.INTENDED)
        assert intended.target == waiting.fault.target.id
    assert shop.evictions() == 1


@pytest.mark.slow
def test_a_node_is_approved_on_the_node_and_held_no_longer_than_announced(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
    shop.configure(NODES.replace("hold: 1h", "hold: 2h"))
    with shop.app() as app:
        shop.annotate("Namespace", "shop", APPROVE, run)
        inject_approved(app)
        assert shop.cordoned() == []
        shop.annotate("Node", "node-a", APPROVE, run)
        inject_approved(app)
        assert shop.cordoned() == ["node-a"]
        assert events(app, Phase.INTENDED)[0].data["hold"] == 3600
        revert_all(app)


@pytest.mark.slow
def test_what_changed_since_the_selection_denies_an_approved_fault(shop: Shop) -> None:
    with shop.app() as app:
        first, second, third = (run_monkey(app, "pods", hour).run.id for hour in range(3))
        shop.label("Deployment", "web", OPT_OUT, "true")
        shop.annotate("Namespace", "shop", APPROVE, first)
        inject_approved(app)
        assert OPT_OUT in reason_for_denial(app, first)
        shop.change("Deployment", "web", {"spec": {"replicas": 0}})
        assert shop.server.settle(60)
        shop.annotate("Namespace", "shop", APPROVE, second)
        inject_approved(app)
        assert "no longer exists" in reason_for_denial(app, second)
    shop.annotate("Namespace", "shop", APPROVE, third)
    shop.configure(NODES)
    with shop.app() as app:
        inject_approved(app)
        assert "monkey pods is no longer configured" in reason_for_denial(app, third)
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_dry_run_needs_no_approval_and_injects_nothing_that_was_approved(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
    shop.annotate("Namespace", "shop", APPROVE, run)
    with shop.app(dry_run=True) as app:
        assert run_monkey(app, "pods", 2).waiting == []
        inject_approved(app)
        assert "dry-run mode" in reason_for_denial(app, run)
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_fault_that_nobody_approved_in_time_is_denied(shop: Shop) -> None:
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        watcher = app.approval_watcher()
        with shop.refusing("GET", "/namespaces", message="you may not read it"):
            watcher.run_once()
            assert events(app, Phase.DENIED) == [], "who cannot read approvals waits"
            shop.clock.passed += 4 * 3600
            watcher.run_once()
        assert "you may not read it" in reason_for_denial(app, run)
        shop.annotate("Namespace", "shop", APPROVE, run)
        inject_approved(app)
    assert shop.evictions() == 0


@pytest.mark.slow
def test_a_ledger_that_fails_after_the_injection_makes_no_second_one(
    shop: Shop, monkeypatch: pytest.MonkeyPatch
) -> None:
    failures = ["the ledger is away"]
    with shop.app() as app:
        run = run_monkey(app, "nodes").run.id
        shop.annotate("Node", "node-a", APPROVE, run)
        append = type(app.context.ledger).append

        def append_or_fail(ledger: Any, *events: AuditEvent) -> Any:
            if events[0].phase is Phase.INJECTED and failures:
                raise LedgerError(failures.pop())
            return append(ledger, *events)

        monkeypatch.setattr(type(app.context.ledger), "append", append_or_fail)
        inject_approved(app)
        assert shop.cordoned() == ["node-a"]
        revert_all(app)
        inject_approved(app)
        assert shop.cordoned() == []
        assert len(events(app, Phase.INTENDED)) == 1


# The commands


@pytest.mark.slow
def test_once_and_status_print_the_command_that_approves(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    assert once("pods", config=shop.config, wait="0s") == REFUSED
    command = f"kubectl --context here annotate --overwrite namespace shop {APPROVE}-{pending_run(shop)}=true"
    assert command in capsys.readouterr().out
    status(config=shop.config)
    assert command in capsys.readouterr().out
    status(config=shop.config, as_json=True)
    assert json.loads(capsys.readouterr().out)["pending"][0]["run"] == pending_run(shop)
    with pytest.raises(UsageError, match="--wait"):
        once("pods", config=shop.config, wait="a while")


@pytest.mark.slow
@pytest.mark.parametrize("agent_runs", [False, True])
def test_once_waits_until_its_fault_is_approved_and_injected(shop: Shop, agent_runs: bool) -> None:
    with ExitStack() as stack:
        if agent_runs:
            stack.enter_context(running_agent(stack.enter_context(shop.app())))
        stack.enter_context(approved_meanwhile(shop))
        assert once("pods", config=shop.config, wait="90s") == DONE
    assert shop.evictions() == 1


@pytest.mark.slow
def test_two_approvals_in_one_namespace_both_count(shop):
    with shop.app() as app:
        *runs, unapproved = (run_monkey(app, "pods", hour).run.id for hour in range(3))
        for run in runs:
            shop.annotate("Namespace", "shop", approval_key(run), "true")
        inject_approved(app)
        assert [event.run for event in events(app, Phase.INTENDED)][:1] == runs[:1]
        assert events(app, Phase.INTENDED, Phase.DENIED, run=runs[1])  # the budget may deny it
        assert events(app, Phase.INTENDED, Phase.DENIED, run=unapproved) == []


@pytest.mark.slow
def test_halt_rejects_a_pending_run_even_after_it_is_lifted(shop):
    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        halt_fleet(app.context.loaded, "incident 7", look_for_agent=False)
        app.context.ledger.append(app.context.event_factory.create(Phase.RESUMED, reason="over"))
        later = run_monkey(app, "nodes").run.id
        shop.annotate("Namespace", "shop", APPROVE, run)
        inject_approved(app)
        assert "incident 7" in reason_for_denial(app, run)
        assert halted_scopes(read_record(app.context.ledger.query(run=run))) == [""]
        assert events(app, Phase.DENIED, run=later) == []
    assert shop.evictions() == 0


@pytest.mark.slow
def test_namespace_halt_rejects_only_the_runs_in_it(shop):
    with shop.app() as app:
        in_shop, _ = (run_monkey(app, name).run.id for name in ("pods", "nodes"))
        shop.annotate("Namespace", "shop", HALT, "incident 7")
        elsewhere = HaltData(reason="incident 8", scope="bank", place="namespace bank")
        app.context.ledger.append(app.context.event_factory.create(Phase.HALTED, payload=elsewhere))
        inject_approved(app)
        assert [event.run for event in events(app, Phase.DENIED)] == [in_shop]
        assert halted_scopes(read_record(app.context.ledger.query(run=in_shop))) == ["shop"]


@pytest.mark.slow
def test_unreadable_halt_source_only_delays_an_approved_run(shop, monkeypatch):
    def fail(*_):
        raise Unreadable("the disk is gone")

    with shop.app() as app:
        run = run_monkey(app, "pods").run.id
        shop.annotate("Namespace", "shop", APPROVE, run)
        with monkeypatch.context() as patch:
            patch.setattr(FileSource, "read", fail)
            inject_approved(app)
        assert events(app, Phase.INTENDED, Phase.DENIED) == []
        inject_approved(app)
    assert shop.evictions() == 1
