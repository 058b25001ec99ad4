"""Every held fault is reverted on time despite failures, and its end is recorded."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from types import SimpleNamespace

import pytest

from simian_army.core.events.event import HeldFault
from simian_army.core.model.entities import Evidence, Fault
from simian_army.core.model.reasons import NO_REASON, Code, Reason
from simian_army.core.util.errors import LedgerError, PlatformError, Refused
from simian_army.core.util.values import replace
from simian_army.engine.hold import FaultHolder
from simian_army.engine.observe import EFFECT_TIMEOUT, LONGEST_SHUTDOWN, await_effect
from simian_army.engine.open_fault import MAX_UNCHECKED, OpenFault
from simian_army.engine.revert import BACKOFF, STUCK_AFTER, UNDER_WAY_LIMIT
from tests.engine.fakes import FakeClock, FakeWatchdog, HolderSetup, Lever


def hold_for(setup: HolderSetup, seconds: float, *, hold: float = 600) -> FaultHolder:
    """Hold one fault and look at it every quarter of a second."""
    fault_holder = setup.fault_holder()
    fault_holder.hold(setup.inject(hold=hold))
    for _ in range(int(seconds * 4)):
        fault_holder.tick()
        setup.clock.advance(0.25)
    return fault_holder


def end_reason(setup: HolderSetup) -> str:
    assert setup.kind.pulled == set(), "it is reverted"
    return str(setup.ledger.events[-1].data["why"])


def test_a_fault_is_reverted_at_its_deadline() -> None:
    setup = HolderSetup()
    fault_holder = hold_for(setup, 60, hold=60)
    assert setup.kind.pulled == {"a"}
    fault_holder.tick()
    assert end_reason(setup) == "its duration elapsed"
    assert fault_holder.active.open() == []


def test_a_revert_that_takes_time_begins_so_much_earlier() -> None:
    class SlowLever(Lever):
        revert_takes = 5.0

    setup = HolderSetup(kind=SlowLever())
    fault_holder = hold_for(setup, 55, hold=60)
    assert setup.kind.pulled == {"a"}
    fault_holder.tick()
    assert end_reason(setup) == "its duration elapsed"


@pytest.mark.parametrize(("jump", "passed"), [(-90_000, 60), (+61, 0)])
def test_a_wall_clock_that_jumps_never_makes_a_hold_longer(jump: int, passed: int) -> None:
    setup = HolderSetup()
    fault_holder = hold_for(setup, 0, hold=60)
    setup.clock.wall += timedelta(seconds=jump)
    setup.clock.ticks += passed
    fault_holder.tick()
    assert end_reason(setup) == "its duration elapsed"


def test_a_failed_revert_is_repeated_with_growing_pauses_and_recorded_as_stuck_once() -> None:
    setup = HolderSetup(kind=Lever(broken=STUCK_AFTER + 3))
    fault_holder = hold_for(setup, 0, hold=0)
    tries = list[float]()
    for _ in range(1200):
        reverts = len(setup.kind.reverts)
        fault_holder.tick()
        if len(setup.kind.reverts) > reverts:
            tries.append(setup.clock.ticks)
        setup.clock.advance(0.25)
    pauses = [later - earlier for earlier, later in zip(tries, tries[1:], strict=False)]
    shortest, longest = BACKOFF
    assert pauses[:3] == [shortest, 2 * shortest, 4 * shortest]
    assert pauses[-1] == longest
    assert setup.ledger.phases() == ["stuck", "reverted"]
    assert setup.ledger.events[0].data["tries"] == STUCK_AFTER
    assert "ConnectionError: the platform is away" in setup.ledger.events[0].data["detail"]


@pytest.mark.slow
def test_a_revert_that_the_platform_still_carries_out_is_no_failure_until_it_takes_too_long() -> None:
    slow = HolderSetup(kind=Lever(slow=120))
    hold_for(slow, 125, hold=0)
    assert slow.ledger.phases() == ["reverted"]
    endless = HolderSetup(kind=Lever(slow=10**6))
    hold_for(endless, UNDER_WAY_LIMIT + 60, hold=0)
    assert endless.ledger.phases() == ["stuck"]


def test_a_fault_that_is_stopped_before_its_effect_was_seen_proves_nothing() -> None:
    setup = HolderSetup()
    fault_holder = setup.fault_holder()
    held = setup.inject()
    fault_holder.hold(held)
    fault_holder.active.expect_effect(held)
    fault_holder.end(held.run.id, "the steady state is violated")
    fault_holder.tick()
    assert await_effect(fault_holder.context, held, lambda: fault_holder.active.was_stopped(held)) is None
    assert setup.ledger.phases() == ["reverted"], "and not no_effect, which the revert looks like"
    assert setup.ledger.events[0].data["inconclusive"] == "the fault ended before its effect was observed"


def test_revert_during_the_write_of_the_effect_leaves_no_doubt(monkeypatch: pytest.MonkeyPatch) -> None:
    setup = HolderSetup()
    fault_holder = setup.fault_holder()
    held = setup.inject(hold=6)
    fault_holder.hold(held)
    fault_holder.active.expect_effect(held)
    append = setup.ledger.append

    def append_until_the_deadline(*events):
        monkeypatch.undo()
        append(*events)
        setup.clock.ticks = held.until
        fault_holder.tick()

    monkeypatch.setattr(setup.ledger, "append", append_until_the_deadline)
    fault_holder.note_effect(held, Evidence(holds=True, detail="pulled"))

    assert setup.ledger.phases() == ["observed", "reverted"]
    assert "inconclusive" not in setup.ledger.events[1].data


@dataclass
class SlowLever(Lever):
    """Its effect would take longer than the fault lasts, until the time ``until``."""

    clock: FakeClock = field(default_factory=FakeClock)
    until: float = 0.0

    def observe(self, fault: Fault) -> Evidence:
        if self.clock.ticks < self.until:
            return Evidence(holds=False, detail="it still shuts down", under_way=True)
        return Evidence(holds=False, detail="our image is gone")


def test_what_the_revert_left_is_not_told_as_the_reason_for_no_effect() -> None:
    setup = HolderSetup()
    held = setup.inject(hold=6)
    setup.kind = SlowLever(clock=setup.clock, until=held.until)
    seen = await_effect(setup.fault_holder().context, held, lambda: False)
    assert seen
    assert seen.detail == "it still shuts down"


def test_fault_that_expires_during_its_injection_is_not_said_to_have_no_effect() -> None:
    setup = HolderSetup()
    held = setup.inject(hold=6)
    setup.kind = SlowLever(clock=setup.clock, until=held.until)
    setup.clock.ticks = held.until  # as in a drain that evicts until its deadline
    assert await_effect(setup.fault_holder().context, held, lambda: False) is None
    assert "no_effect" not in setup.ledger.phases()


def platform_is_away(_: HeldFault) -> str:
    raise PlatformError("no answer from the platform")


def test_a_fault_that_lost_its_consent_is_reverted_and_consent_may_be_unknown_for_a_moment() -> None:
    setup = HolderSetup(objection=lambda _: Reason(Code.DENIED, "opt-in: opt-out on the namespace"))
    hold_for(setup, 1)
    assert end_reason(setup) == "opt-in: opt-out on the namespace"

    def broken_guard(_: HeldFault) -> str:
        raise ValueError("a guard broke")

    setup = HolderSetup(objection=broken_guard)
    hold_for(setup, 1)
    assert "a guard broke" in end_reason(setup)
    setup = HolderSetup(objection=platform_is_away)
    hold_for(setup, MAX_UNCHECKED + 1)
    assert (
        end_reason(setup)
        == "could not confirm within 30 s that the target is still opted in: no answer from the platform"
    )
    sometimes = HolderSetup()
    sometimes.objection = lambda held: NO_REASON if sometimes.clock.ticks % 30 < 3 else platform_is_away(held)
    hold_for(sometimes, 200)
    assert sometimes.kind.pulled == {"a"}, "each answer counts anew"


def test_a_check_that_never_answers_counts_as_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    hanging = list[Callable[[], None]]()

    def run(_: FaultHolder, pool: str, work: Callable[[], None]) -> None:
        hanging.append(work) if pool == "checks" else work()

    monkeypatch.setattr(FaultHolder, "_run", run)
    setup = HolderSetup()
    hold_for(setup, MAX_UNCHECKED + 1)
    assert len(hanging) == 1
    assert end_reason(setup) == "could not confirm within 30 s that the target is still opted in: no response yet"


def test_an_end_ordered_during_a_check_of_the_consent_is_not_lost() -> None:
    """The answer of the check once overwrote a SIGTERM that came meanwhile."""
    setup = HolderSetup()
    fault_holder = setup.fault_holder()

    def order_the_end(_: HeldFault) -> str:
        fault_holder.end("", "shutdown")
        return ""

    fault_holder.objection = order_the_end
    fault_holder.hold(setup.inject(hold=600))
    fault_holder.tick()
    fault_holder.tick()
    assert end_reason(setup) == "shutdown"


def test_a_group_has_not_recovered_from_the_loss_of_a_member_that_is_still_leaving() -> None:
    setup = HolderSetup(kind=Lever(held=False, leaving=True))
    fault_holder = hold_for(setup, 7, hold=0)
    assert len(fault_holder.active.open()) == 1
    setup.kind.leaving = False
    fault_holder.tick()
    assert setup.ledger.phases() == ["closed"]
    assert setup.ledger.events[0].data["recovered"] == 7.0


def test_an_injection_that_may_have_happened_is_reverted_and_a_refused_one_is_not() -> None:
    setup = HolderSetup()
    fault_holder = setup.fault_holder()
    with pytest.raises(Refused), fault_holder.revert_if_unknown(setup.inject("a")):
        raise Refused("the platform said no")
    with pytest.raises(ConnectionError), fault_holder.revert_if_unknown(setup.inject("b")):
        raise ConnectionError("cut off")
    fault_holder.tick()
    assert setup.kind.reverts == ["b"]
    assert "cannot determine whether the fault was injected: cut off" in setup.ledger.events[-1].data["why"]


def test_a_fault_whose_effect_somebody_undid_ends_unless_it_has_not_taken_effect_yet() -> None:
    there = Evidence(holds=True, detail="2 replicas")
    gone = Evidence(holds=False, detail="4 replicas")
    coming = Evidence(holds=False, detail="3 replicas", under_way=True)
    for seen, code in (
        ([there, there], None),
        ([coming, gone], None),
        ([there, coming], None),
        ([there, gone], Code.EFFECT_GONE),
    ):
        fault = OpenFault(HolderSetup().inject())
        for evidence in seen:
            fault.note_effect(evidence)
        assert fault.end_reason == fault.deviation
        assert (fault.end_reason.code if fault.end_reason else None) is code


@pytest.mark.parametrize("comes", [True, False])
def test_an_effect_may_come_late_but_a_fault_without_any_ends(comes: bool) -> None:
    setup = HolderSetup()
    fault_holder = setup.fault_holder()
    held = setup.inject()
    fault_holder.hold(held)
    setup.kind.pulled.clear()
    fault_holder.note_effect(held, setup.kind.observe(held.fault))
    for second in range(30):
        if comes and second == 5:
            setup.kind.pulled.add("a")
        fault_holder.tick()
        setup.clock.advance(1)
    if comes:
        assert setup.ledger.phases() == ["no_effect", "observed"]
    else:
        assert end_reason(setup) == "the fault had no effect: looked at"


class Dynamo(Lever):
    """A lever that goes back by itself unless it is told again and again that it may stay."""

    def __init__(self) -> None:
        super().__init__()
        self.told = 0

    def confirm(self, fault: Fault) -> None:
        self.told += 1
        raise PlatformError("no answer from the platform")


def test_a_fault_kind_is_told_that_its_fault_may_go_on_while_everybody_consents() -> None:
    dynamo = Dynamo()
    other = Dynamo()
    hold_for(HolderSetup(kind=dynamo), 59)
    assert dynamo.told == 6
    assert dynamo.pulled == {"a"}, "a call that fails ends nothing"
    hold_for(HolderSetup(kind=other, objection=platform_is_away), 20)
    assert other.told == 0


def test_failed_tick_does_not_prevent_the_revert() -> None:
    errors = [RuntimeError("a bug")]

    class FailingOnce(FakeWatchdog):
        def problem(self):
            if errors:
                raise errors.pop()
            return ""

    class StoppingClock(FakeClock):
        def wait(self, _event, seconds):
            self.advance(seconds)
            return self.ticks > held.until + 1

    setup = HolderSetup(clock=StoppingClock(), watchdog=FailingOnce())
    fault_holder = setup.fault_holder()
    held = setup.inject(hold=1)
    fault_holder.hold(held)

    fault_holder._watch()

    assert not errors
    assert not setup.kind.pulled


@pytest.mark.parametrize(("lease", "waited"), [(600, EFFECT_TIMEOUT + LONGEST_SHUTDOWN), (0, EFFECT_TIMEOUT)])
def test_lost_lease_shortens_the_wait_for_the_effect(lease: float, waited: float) -> None:
    class ShuttingDown(SlowLever):
        def effect_delay(self, _fault):
            return LONGEST_SHUTDOWN

    setup = HolderSetup()
    held = setup.inject(hold=600)
    setup.kind = ShuttingDown(clock=setup.clock, until=held.until)
    context = replace(setup.fault_holder().context, lease=SimpleNamespace(seconds_left=lambda: lease))
    started = setup.clock.ticks

    await_effect(context, held, lambda: False)

    assert setup.clock.ticks - started == waited


def unreadable(_fault: Fault) -> Evidence:
    raise PlatformError("no response")


@pytest.mark.parametrize("check", [unreadable, lambda _: Evidence(holds=False, detail="down")], ids=["error", "down"])
def test_momentary_fault_stays_open_until_its_target_recovers(check: Callable[[Fault], Evidence]) -> None:
    class Recovering(Lever):
        def observe_recovery(self, fault):
            return Evidence(holds=True, detail="up") if is_up else check(fault)

    is_up = False
    setup = HolderSetup(kind=Recovering(held=False))
    fault_holder = hold_for(setup, 3, hold=0)
    assert fault_holder.active.open()
    (open_fault,) = fault_holder.active.faults.values()
    assert open_fault.problem

    is_up = True
    fault_holder.tick()
    assert setup.ledger.phases() == ["closed"]


class Failover(Lever):
    def effect_takes(self, _fault):
        return 300


def test_slow_momentary_fault_stays_open_while_unreadable(monkeypatch: pytest.MonkeyPatch) -> None:
    setup = HolderSetup(kind=Failover(held=False))
    with monkeypatch.context() as patch:
        patch.setattr(setup.kind, "observe", unreadable)
        fault_holder = hold_for(setup, 10, hold=0)
    assert setup.ledger.phases() == []

    fault_holder.tick()
    assert setup.ledger.phases() == ["observed", "closed"]


def test_slow_momentary_fault_is_closed_despite_an_unreadable_ledger(monkeypatch: pytest.MonkeyPatch) -> None:
    def query(*_arguments, **_filters):
        raise LedgerError("no response")

    setup = HolderSetup(kind=Failover(held=False))
    monkeypatch.setattr(setup.ledger, "query", query)
    hold_for(setup, 1, hold=0)
    assert setup.ledger.phases() == ["observed", "closed"]


def test_unknown_momentary_fault_ends_although_its_target_is_unreadable(monkeypatch: pytest.MonkeyPatch) -> None:
    setup = HolderSetup(kind=Lever(held=False))
    monkeypatch.setattr(setup.kind, "observe", unreadable)
    fault_holder = setup.fault_holder()
    fault_holder.hold(setup.inject(hold=0), Reason(Code.INJECTION_UNKNOWN, "no response"))

    fault_holder.tick()

    assert setup.ledger.phases() == ["unknown"]
