"""Rows that earlier releases wrote without reason codes get the right codes. The messages come from those releases."""

import json
import sqlite3
from contextlib import closing

import pytest

from simian_army.core.model.reasons import Code, Reason, derive_reason, read_reason, reason_json
from tests.released.crashed_agent import SAVED

SENTENCES = [
    ("why", "its time is over", Code.TIME_OVER),
    ("why", "it ran its course", Code.COMPLETED),
    ("why", "it did not go as planned: stopped", Code.NOT_AS_PLANNED),
    ("why", "the steady state is broken: it answers 500", Code.STEADY_STATE_BROKEN),
    ("why", "the steady state is unknown: no answer", Code.STEADY_STATE_UNKNOWN),
    ("why", "it has no effect: 4 replicas", Code.NO_EFFECT),
    ("why", "somebody else undid it: not cordoned, marked", Code.EFFECT_GONE),
    ("why", "its effect is gone, without us: 4 replicas", Code.EFFECT_GONE),
    ("why", "the watchdog reverted it: uncordoned", Code.BY_WATCHDOG),
    ("why", "the watchdog reverted it; the ledger does not know run r1, which has a record", Code.BY_WATCHDOG),
    ("why", "its undertaker ended it: uncordoned", Code.BY_WATCHDOG),
    ("why", "halted by ann: incident 7", Code.HALTED),
    ("why", "opt-in: opted out; halt: halted by ann at 2026-12-21 05:33 UTC: incident 7", Code.HALTED),
    ("why", "reverted by ann: not a drill; halt: later", Code.REQUESTED),
    ("why", "the game day: halted by ann: incident 7", Code.REQUESTED),
    ("why", "this process was stopped", Code.OTHER),
    ("inconclusive", "the steady state is broken: it answers 500", Code.STEADY_STATE_BROKEN),
    ("inconclusive", "it ended early: the steady state is unknown: no answer", Code.OTHER),
    ("detail", "did not recover within 300 s; last check: 1 of 2 pods are ready", Code.NOT_RECOVERED),
    ("detail", "the steady state was broken: slow; did not recover within 300 s", Code.STEADY_STATE_BROKEN),
    ("detail", "it had no effect: 4 replicas", Code.NO_EFFECT),
    ("detail", "node n1: somebody removed our mark from node n1, which is still as the fault left it", Code.LOST_MARK),
    ("detail", "uncordoned, although somebody removed our mark; verified", Code.OTHER),
    ("reason", "no run after the rollout of deployment shop/web: it was rolled back", Code.ROLLOUT_GIVEN_UP),
    ("reason", "node-drain on node n1 is just beginning, and what it stops is unknown", Code.FAULT_BEGINNING),
    ("step", "It ended after 5 s of 1 min: halted by ann: incident 7.", Code.HALTED),
    ("step", "Everything recovered within 3 s.", Code.OTHER),
    ("wait", "paused by ann", Code.ON_HOLD),
    ("wait", "ann skipped step 2", Code.ON_HOLD),
    ("wait", "step 2 has no result yet", Code.ON_HOLD),
    ("wait", "the halt by ann is lifted", Code.OTHER),
    ("order", "its spec was changed", Code.BY_OBJECT),
    ("order", "its spec was changed by bob, see ticket 7", Code.OTHER),
]


@pytest.mark.parametrize(("subject", "text", "code"), SENTENCES)
def test_released_sentence_gets_its_code(subject, text, code):
    reason = derive_reason(subject, text)
    assert (reason.code, reason.text) == (code, text)


@pytest.mark.parametrize(
    ("subject", "text", "seen", "scope"),
    [
        ("why", "somebody else undid it: not cordoned, marked", "not cordoned", ""),
        ("why", "somebody else undid it: cordoned, not marked", "cordoned, not marked", ""),
        ("why", "halted in shop by ann: our launch", "", "shop"),
        ("detail", "reverted; 2 affected groups recovered", "2 affected groups recovered", ""),
        ("detail", "pods in shop: forbidden; asked again within a minute", "pods in shop: forbidden", ""),
        ("step", "No fault on pod shop/web-1 (halt: halted in shop by ann at 05:33 UTC: launch).", "", "shop"),
    ],
)
def test_released_sentence_gives_its_data(subject, text, seen, scope):
    reason = derive_reason(subject, text)
    assert (reason.seen, reason.scope) == (seen, scope)


def test_saved_ledger_gets_its_codes():
    with closing(sqlite3.connect(":memory:")) as ledger:
        ledger.executescript((SAVED / "ledger.sql").read_text(encoding="utf-8"))
        outcomes = [json.loads(data) for (data,) in ledger.execute("SELECT data FROM events WHERE phase = 'judged'")]
    codes = {(data["outcome"], read_reason(data, "detail").code) for data in outcomes}
    assert codes == {("clean", Code.OTHER), ("bad", Code.NOT_RECOVERED)}


@pytest.mark.parametrize("code", Code)
def test_stored_code_wins_over_wording(code):
    reason = Reason(code, "its time is over", seen="4 replicas", scope="shop")
    assert read_reason(json.loads(json.dumps(reason_json("why", reason))), "why") == reason


@pytest.mark.parametrize("code", ["from-a-later-release", 7, ["odd"]])
def test_unknown_code_is_other(code):
    assert read_reason({"why": "its time is over", "why_code": code}, "why").code is Code.OTHER
