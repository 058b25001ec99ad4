"""Results depend on a reason's code, not on its text."""

from datetime import UTC, datetime, timedelta

import pytest

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.fault_events import decision_rows
from simian_army.core.events.payloads.faults import EffectData, EndData, IntentData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.payloads.runs import DeniedRow, SummaryData
from simian_army.core.model.entities import Decision
from simian_army.core.model.reasons import Code, Reason
from simian_army.features.gameday.objects.messages import step_message
from simian_army.results.base.result import REFUSED
from simian_army.results.base.run_record import RunRecord, read_record
from simian_army.results.runs.game_days import halted_scopes, was_halted
from simian_army.results.runs.run_results import run_result

NOON = datetime(2026, 3, 4, 12, tzinfo=UTC)
MISLEADING = ["reworded", "its time is over", "the steady state is broken: slow", "halted by ann: incident 7"]


def reverted_early(why):
    """Return a run whose fault was to last a minute, and whose group recovered after an immediate revert."""
    payloads = {
        Phase.INTENDED: IntentData(hold=60, deadline=NOON + timedelta(minutes=1)),
        Phase.OBSERVED: EffectData(),
        Phase.REVERTED: EndData(why=why),
        Phase.JUDGED: OutcomeData(outcome="clean"),
    }
    events = (AuditEvent(NOON, "run", phase, "ann", target="uid", data=each.data) for phase, each in payloads.items())
    return read_record(events, all_injected=True)


def denied(verdict):
    return RunRecord(summary=SummaryData(denied=[DeniedRow(name="pod shop/web-1", decisions=decision_rows([verdict]))]))


@pytest.mark.parametrize("text", MISLEADING)
@pytest.mark.parametrize(
    ("code", "word", "is_halt"),
    [
        (Code.TIME_OVER, "passed", False),
        (Code.COMPLETED, "passed", False),
        (Code.STEADY_STATE_BROKEN, "failed", False),
        (Code.REQUESTED, "inconclusive", False),
        (Code.HALTED, "inconclusive", True),
    ],
)
def test_code_decides_the_result(text, code, word, is_halt):
    run = reverted_early(Reason(code, text))
    assert (run_result(run).kind, was_halted(run)) == (word, is_halt)


def test_halted_namespace_is_data():
    ended = reverted_early(Reason(Code.HALTED, "reworded", scope="shop"))
    refused = denied(Decision("halt", allowed=False, reason="reworded", code=Code.HALTED, scope="shop"))
    assert halted_scopes(ended) == halted_scopes(refused) == ["shop"]


@pytest.mark.parametrize(("code", "is_shown"), [(Code.DENIED, True), (Code.FAULT_BEGINNING, False)])
def test_tenants_never_read_of_faults_elsewhere(code, is_shown):
    run = denied(Decision("quorum", allowed=False, reason="node-7", code=code))
    assert ("node-7" in step_message(REFUSED, run)) is is_shown
