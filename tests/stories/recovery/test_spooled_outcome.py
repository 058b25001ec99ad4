"""A process that starts while the ledger is locked respects the outcomes that its predecessor left in the spool."""

import sqlite3
from contextlib import closing

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Fault
from simian_army.results.explain.outcomes import outcome_key
from tests.stories.failures import find_targets
from tests.stories.shop import EVICT_PODS, NOON, finish

pytestmark = pytest.mark.slow


def test_fault_with_a_spooled_outcome_is_not_judged_again(shop, monkeypatch):
    monkeypatch.setattr("simian_army.ledger.sqlite.LOCK_TIMEOUT_MS", 200)
    shop.configure(EVICT_PODS)
    with shop.app() as app:
        context = app.context
        create = context.event_factory.create
        run = Run("failed", "pods", NOON, "")
        (pod,) = find_targets(app, "pod", shop.pods("web")[0])
        intent = intent_data(Fault("pod-evict", pod), NOON) | IntentData(recovery_limit=300)
        context.ledger.append(
            create(Phase.INTENDED, run, pod, intent),
            create(Phase.CLOSED, run, pod, kind="pod-evict"),
        )
        failure = create(Phase.JUDGED, run, pod, OutcomeData(outcome="bad"), key=outcome_key(run.id, pod.id))
        announced = []

        with closing(sqlite3.connect(shop.folder / "simian.db", isolation_level=None)) as other_process:
            other_process.execute("BEGIN IMMEDIATE")
            context.spool.add(failure)
            context.listeners.append(announced.append)
            app.recovery.recover()
            finish(app)

            assert [event for event in announced if event.phase is Phase.JUDGED] == []
