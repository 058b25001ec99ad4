"""The platform can end a held fault by completing it, aborting it, or reporting a violated steady state."""

from dataclasses import dataclass

import pytest

from simian_army.core.model.entities import ABORTED, BROKEN, COMPLETED, Evidence, Fault, Mark
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.values import replace
from simian_army.engine.hold import CONSENT_EVERY
from simian_army.engine.observe import await_effect
from simian_army.engine.open_fault import OpenFault
from simian_army.results.base.run_record import TIME_IS_OVER
from tests.engine.fakes import HolderSetup, Lever

RUNNING = Evidence(holds=True, detail="running")


@dataclass
class Experiment(Lever):
    """It shows ``seen`` while it is held, and its revert finds that it had this ``ending``."""

    seen: Evidence = RUNNING
    ending: str = ""

    def observe(self, fault: Fault) -> Evidence:
        return self.seen if fault.target.id in self.pulled else Evidence(holds=False, detail="reverted")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        return replace(super().revert(fault, mark), ending=self.ending)


def outcome(kind: Experiment, *, hold: float = 600, end: Reason = NO_REASON) -> tuple[str, str]:
    """Hold the fault until it is judged. Return the code of its end, and its outcome."""
    setup = HolderSetup(kind=kind)
    holder = setup.fault_holder()
    holder.hold(setup.inject(hold=hold), end)
    for _ in range(3):
        holder.tick()
    assert kind.pulled == set()
    return setup.ledger.events[-1].data["why_code"], setup.ledger.outcomes[0].data["outcome"]


@pytest.mark.parametrize(
    ("ending", "expected"),
    [
        (COMPLETED, (Code.COMPLETED, "clean")),
        (ABORTED, (Code.NOT_AS_PLANNED, "inconclusive")),
        (BROKEN, (Code.STEADY_STATE_BROKEN, "bad")),
    ],
)
def test_a_fault_that_the_platform_ended_is_reverted_at_once(ending: str, expected: tuple[str, str]) -> None:
    assert outcome(Experiment(seen=Evidence(ending == COMPLETED, "over", ending=ending))) == expected


@pytest.mark.parametrize(("ending", "judged"), [("", "clean"), (ABORTED, "inconclusive"), (BROKEN, "bad")])
def test_an_end_that_only_the_revert_at_the_deadline_sees_counts_too(ending: str, judged: str) -> None:
    assert outcome(Experiment(ending=ending), hold=0)[1] == judged


def test_only_harm_replaces_the_reason_of_a_halt() -> None:
    halt = Reason(Code.HALTED, "halted by ann")
    assert outcome(Experiment(ending=ABORTED), end=halt) == (Code.HALTED, "inconclusive")
    assert outcome(Experiment(ending=COMPLETED), end=halt) == (Code.HALTED, "inconclusive")
    assert outcome(Experiment(ending=BROKEN), end=halt) == (Code.STEADY_STATE_BROKEN, "bad")


def test_a_look_that_sees_our_own_revert_does_not_spoil_the_result() -> None:
    setup = HolderSetup(kind=Experiment(slow=1))
    holder = setup.fault_holder()
    held = setup.inject(hold=0)
    holder.hold(held)
    holder.tick()
    holder.note_effect(held, Evidence(holds=False, detail="stopping", ending=ABORTED))
    setup.clock.advance(1)
    holder.tick()
    assert "inconclusive" not in setup.ledger.events[-1].data


def test_an_effect_that_comes_after_its_time_limit_is_recorded() -> None:
    kind = Experiment(seen=Evidence(holds=False, detail="initiating", under_way=True))
    setup = HolderSetup(kind=kind)
    holder = setup.fault_holder()
    held = setup.inject()
    holder.hold(held)
    missing = await_effect(holder.context, held, lambda: False)
    assert missing
    holder.note_effect(held, missing)
    kind.seen = Evidence(holds=True, detail="running")
    setup.clock.advance(CONSENT_EVERY)
    holder.tick()
    assert setup.ledger.phases() == ["no_effect", "observed"]


@pytest.mark.parametrize("code", [Code.OTHER, Code.LOST_MARK])
def test_check_that_overlaps_our_revert_blames_no_one(code: Code) -> None:
    fault = OpenFault(HolderSetup().inject())
    fault.note_effect(RUNNING)
    fault.end(TIME_IS_OVER)
    fault.note_effect(Evidence(holds=False, detail="reverted", code=code))
    assert not fault.deviation
