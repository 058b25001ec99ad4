"""In a plan, simulated faults end and get outcomes like real ones."""

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, cast

import pytest

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase, Run
from simian_army.core.model.entities import Fault, Target
from simian_army.forecast.ledger import BEGUN, WHOLE, SimulatedLedger
from tests.engine.fakes import NOW

HOUR = timedelta(hours=1)
SECOND = timedelta(seconds=1)
LEVER = Target("fake", "lever", "a", "a", "yard", "yard/Set/g", NOW, {})


@dataclass
class RealLedger:
    """What a plan reads: the faults of the past, and those that are open now."""

    faults: list[Attempt] = field(default_factory=list)
    opened: list[tuple[AuditEvent, Phase]] = field(default_factory=list)

    def last_seq(self) -> int:
        return 7

    def attempts(self, _: Any, **__: Any) -> list[Attempt]:
        return self.faults

    def open_faults(self) -> list[tuple[AuditEvent, Phase]]:
        return self.opened

    def without_outcome(self) -> list[Any]:
        return []

    def outcomes(self, *_: Any, **__: Any) -> list[AuditEvent]:
        return []

    def query(self, run: str, phase: Phase) -> list[AuditEvent]:
        return [AuditEvent(NOW, run, phase, "me", "e", data={"outcome": "bad"}, seq=3)]


def simulate(real: RealLedger | None = None) -> SimulatedLedger:
    return SimulatedLedger(cast(Ledger, real or RealLedger()), NOW, NOW - 8 * 24 * HOUR)


def is_open(ledger: SimulatedLedger, after: timedelta) -> bool:
    ledger.advance(NOW + after)
    return any(fault.open for fault in ledger.attempts(NOW - HOUR))


@pytest.mark.parametrize(("hold", "lasts"), [(HOUR, HOUR), (timedelta(0), WHOLE)])
def test_a_simulated_fault_is_open_until_its_end(hold: timedelta, lasts: timedelta) -> None:
    ledger = simulate()
    ledger.begin(Run("r", "e", NOW, "s"), Fault("lever", LEVER, hold=hold), hides=True)
    assert is_open(ledger, BEGUN + lasts)
    assert ledger.hidden and ledger.holder(LEVER.id) == "r"
    assert not is_open(ledger, BEGUN + lasts + SECOND)
    assert not ledger.hidden and not ledger.holder(LEVER.id)
    (fault,) = ledger.attempts(NOW - HOUR)
    assert (fault.at, fault.group, fault.phase) == (NOW + BEGUN, LEVER.group, Phase.REVERTED)


def test_a_simulated_fault_has_its_outcome_a_minute_after_its_end() -> None:
    ledger = simulate()
    ledger.begin(Run("r", "e", NOW, "s"), Fault("lever", LEVER, hold=HOUR), hides=False)
    ledger.advance(NOW + BEGUN + HOUR + WHOLE)
    assert not ledger.outcomes("e", after=0) and len(ledger.without_outcome()) == 1
    for _ in range(2):
        ledger.advance(NOW + BEGUN + HOUR + WHOLE + SECOND)
    earlier, outcome = ledger.outcomes("e", after=7)
    assert earlier.seq == 3, "another fault of this run was judged before the plan"
    assert (outcome.data["outcome"], outcome.run, outcome.seq) == ("clean", "r", 8)
    assert ledger.without_outcome() == []


@pytest.mark.parametrize(
    ("hold", "phase", "lasts"),
    [(60, Phase.OBSERVED, HOUR), (0, Phase.OBSERVED, WHOLE), (60, Phase.STUCK, None)],
    ids=["held", "cannot be reverted", "stuck"],
)
def test_faults_that_are_open_now_end_too_unless_they_are_stuck(
    hold: float, phase: Phase, lasts: timedelta | None
) -> None:
    data = {"hold": hold, "deadline": (NOW + HOUR).isoformat()}
    begun = AuditEvent(NOW, "old", Phase.INTENDED, "ann", "e", "t", dry_run=False, data=data)
    real = RealLedger([Attempt("old", "e", "lever", "t", "g", "s", NOW, phase, open=True)], [(begun, phase)])
    ledger = simulate(real)
    assert is_open(ledger, lasts or 100 * HOUR)
    if lasts:
        assert not is_open(ledger, lasts + SECOND)
