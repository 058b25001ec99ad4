"""A halt from any source reverts held faults, as does a source that is unreadable for 30 seconds."""

from simian_army.core.model.reasons import Code
from simian_army.core.util.values import replace
from simian_army.engine.early_end import MAX_HALT_UNKNOWN
from simian_army.engine.hold import FaultHolder
from tests.engine.fakes import HolderSetup
from tests.safety.halts.fakes import AWAY, FakeSource, halt_reader


class HeldFaults:
    """Faults on the levers a, b and c, which are in the scopes shop, bank and none."""

    def __init__(self, source: FakeSource) -> None:
        self.setup = HolderSetup()
        self.setup.halts = halt_reader(source, clock=self.setup.clock)
        self.fault_holder: FaultHolder = self.setup.fault_holder()
        for name, scope in (("a", "shop"), ("b", "bank"), ("c", "")):
            held = self.setup.inject(name, hold=3600)
            target = replace(held.fault.target, scope=scope)
            self.fault_holder.hold(replace(held, fault=replace(held.fault, target=target)))

    def after(self, seconds: float) -> set[str]:
        """Return which levers are still pulled after so many seconds."""
        for _ in range(int(seconds / 0.25)):
            self.fault_holder.tick()
            self.setup.clock.advance(0.25)
        return self.setup.kind.pulled

    def end_reason(self) -> str:
        return str(self.setup.ledger.events[-1].data["why"])


def test_a_halt_of_a_team_reverts_the_faults_in_its_scope() -> None:
    teams = FakeSource("namespaces", platform="fake")
    faults = HeldFaults(teams)
    faults.after(5)
    assert set(teams.reads) == {frozenset({"shop", "bank"})}, "one read for all scopes"
    teams.halt("our launch", "shop")
    assert faults.after(3) == {"b", "c"}
    assert faults.end_reason() == "halted in shop by ann: our launch"


def test_a_source_may_fail_for_a_while() -> None:
    file = FakeSource()
    faults = HeldFaults(file)
    for _ in range(4):
        file.error = AWAY
        faults.after(MAX_HALT_UNKNOWN - 4)
        file.error = None
        assert faults.after(4) == {"a", "b", "c"}
    file.error = AWAY
    faults.after(MAX_HALT_UNKNOWN + 4)
    assert faults.setup.ledger.events[-1].data["why_code"] == Code.HALT_UNKNOWN
    assert all(fact in faults.end_reason() for fact in ("the file", "the disk is gone", "30 s"))
