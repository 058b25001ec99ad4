"""A game day's steady state is still measured for a while after the last fault, because metrics lag."""

from collections.abc import Sequence
from threading import Event

import pytest

from simian_army.core.events.event import EventFactory, Run
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Target
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.measuring.sampling import AFTER, SteadyStateRecord
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.measurements import Answer, Sample, SteadyStateResult
from simian_army.testing import FakeClock


@pytest.mark.parametrize(
    ("lag", "late", "result"), [(0, AFTER - 5, "broken"), (0, AFTER + 5, "held"), (90, 85, "broken"), (90, 95, "held")]
)
def test_harm_that_shows_soon_after_the_last_fault_counts(lag: float, late: float, result: SteadyStateResult) -> None:
    clock = FakeClock()
    start = clock.monotonic()

    def measure(_targets: Sequence[Target]) -> list[Answer]:
        is_fine = clock.monotonic() - start < late
        return [Answer("errors", Sample(clock.now().timestamp(), 1.0, is_fine), detail="too many errors", lag=lag)]

    run = Run("day-1", "", clock.now(), "")
    record = SteadyStateRecord(run, EventFactory(clock, "ann"), measure)
    record.add_fault(FaultTimeline(PassCriteria()))
    assert SteadyStateMonitor(record, clock, lambda *_events: None).finish(Event()).result == result
