"""The real fault holder meets the criteria on generated histories. `make soak` runs a hundred times as many."""

import pytest

from simian_army.core.events import Phase
from simian_army.results.outcomes import outcome_kind
from tests.histories.holder.criteria import find_violations
from tests.histories.holder.driver import simulate
from tests.histories.holder.truth import History, PlannedFault, draw_history
from tests.histories.seeds import FIRST_SEED, HISTORIES

PARTS = 20


def results(simulation):
    return [outcome_kind(event) for event in simulation.world.events if event.phase is Phase.JUDGED]


@pytest.mark.parametrize("part", range(PARTS))
def test_holder_meets_the_criteria(part):
    violations = []
    for seed in range(FIRST_SEED + part, FIRST_SEED + HISTORIES, PARTS):
        violations += [f"seed {seed}: {each}" for each in find_violations(simulate(draw_history(seed)))]
    assert not violations, "\n".join(violations)


def test_halt_during_a_slow_read_keeps_a_failed_probe():
    fault = PlannedFault("a", recovers=1, harm_in="probes", harm_at=0)
    history = History((fault,), platform="aws", has_probes=True, interruption="halt", interrupted_in="cloud")
    assert results(simulate(history)) == ["failed"]
