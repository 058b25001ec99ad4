"""A stuck fault blocks similar faults, and its revert is retried until it succeeds or a user closes the fault."""

import json

import pytest

from simian_army.app.context import actor
from simian_army.cli import revert as revert_command
from simian_army.core.events.event import Phase
from simian_army.core.util.errors import Refused, UsageError
from simian_army.embedded.kube.store import Key
from tests.stories.failures import stuck_cordon
from tests.stories.shop import (
    Shop,
    denials,
    events,
    phases,
    run_monkey,
    running_agent,
)
from tools.cluster.waiting import until


def give_up(shop: Shop, run: str, *, as_json: bool = False) -> int:
    """Run ``simian revert RUN --force``."""
    return revert_command.revert(run, config=shop.config, reason="the webhook is broken", force=True, as_json=as_json)


def test_a_stuck_fault_denies_its_like_and_is_reverted_as_soon_as_that_works(shop: Shop) -> None:
    with stuck_cordon(shop) as (app, run):
        reason = denials(run_monkey(app, "nodes", 2))["stuck"]
        assert "node-cordon on node node-a" in reason
        assert run in reason
        assert "stuck" not in denials(run_monkey(app, "pods", 2)), "other kinds of faults may go on"
    with shop.app() as app:
        app.recovery.recover()
        app.fault_holder.end(run, "a test")
        app.fault_holder.tick()
        assert "reverted" in phases(app, run)
        assert "stuck" not in denials(run_monkey(app, "nodes", 4))
    assert shop.cordoned() == []


@pytest.mark.slow
def test_giving_up_closes_the_fault_and_says_what_is_left_to_do_by_hand(
    shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    with stuck_cordon(shop) as (app, run):
        app.context.lease.release()
        assert give_up(shop, run) == 0
        (closed,) = events(app, Phase.CLOSED, run=run)
        assert (closed.data["author"], closed.data["reason"]) == (actor(), "the webhook is broken")
        assert app.context.ledger.open_faults() == []
    printed = capsys.readouterr().out
    assert "spec.unschedulable is true" in printed
    assert "mark" in printed


@pytest.mark.slow
def test_giving_up_says_if_somebody_reverted_it_by_hand(shop: Shop) -> None:
    with stuck_cordon(shop) as (app, run):
        shop.server.cluster.write(
            Key("nodes", "", "node-a"),
            lambda node: {**node, "spec": {}, "metadata": {**node["metadata"], "labels": {}, "annotations": {}}},
        )
        (closed,) = app.force_close.force(run, "ann", "reverted by hand")
        assert "spec.unschedulable has its original value" in str(closed.data["left"])


@pytest.mark.slow
def test_a_running_agent_gives_up_too(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    with stuck_cordon(shop) as (app, run), running_agent(app):
        assert give_up(shop, run, as_json=True) == 0
        assert json.loads(capsys.readouterr().out)["data"]["author"] == actor()
        # The command returns once the ledger has the event, and the agent drops the fault after writing it.
        until("the agent to drop the fault", lambda: not app.fault_holder.active.open())


@pytest.mark.slow
def test_giving_up_works_when_the_cluster_is_lost(shop: Shop) -> None:
    with stuck_cordon(shop) as (app, run), shop.refusing("", code=500, message="etcd is down"):
        (closed,) = app.force_close.force(run, "ann", "the cluster is lost")
        assert "etcd is down" in closed.data["left"][0]
        with pytest.raises(Refused, match="has no active faults"):
            app.force_close.force(run, "ann", "again")


def test_giving_up_needs_one_run_and_a_reason(shop: Shop) -> None:
    for run, reason, words in (("", "enough", "--all"), ("abc", " ", "--reason TEXT")):
        with pytest.raises(UsageError, match=words):
            revert_command.revert(run, config=shop.config, reason=reason, every=not run, force=True)
