"""Each fault has one outcome: ``clean`` if its groups recovered in time, and ``bad`` otherwise."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, cast

import pytest

from simian_army.core.events.event import AuditEvent, EventFactory, HeldFault, Phase, Run
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Fault, Health, Target
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.threads import Executor
from simian_army.core.util.values import replace
from simian_army.engine.evidence.group_recovery import CHECK_EVERY, MAX_GROUPS, MAX_REVERT_WAIT
from simian_army.engine.hold import LAST_CHECK, TICK, FaultHolder
from simian_army.engine.tracker import EvidenceSources
from tests.engine.fakes import FakeClock, FakeLedger, HolderSetup, Lever

LIMIT_SECONDS = 300.0
"""How long a group may take to recover."""


@dataclass
class LedgerWithPast(FakeLedger):
    """A ledger with faults that an earlier process left without an outcome."""

    left: list[tuple[AuditEvent, AuditEvent | None]] = field(default_factory=list)

    def without_outcome(self) -> Sequence[tuple[AuditEvent, AuditEvent | None]]:
        return self.left


@dataclass
class Groups(HolderSetup):
    """Groups whose health a test sets; they are healthy unless ``health`` says False, or None for unknown."""

    ledger: LedgerWithPast = field(default_factory=LedgerWithPast)
    health: dict[str, bool | None] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)
    platform_is_away: bool = False
    uncounted: tuple[str, ...] = ()

    def fault_holder(self) -> FaultHolder:
        fault_holder = super().fault_holder()
        fault_holder.sources = EvidenceSources(self.health_of)
        fault_holder.evidence.recovery.health = self.health_of
        fault_holder.evidence.recovery.groups_health = self.health_of_all
        return fault_holder

    def health_of(self, target: Target) -> Health:
        return self._read(target.group or target.id)

    def health_of_all(self, _platform: str, groups: Sequence[str]) -> Mapping[str, Health]:
        return {group: self._read(group) for group in groups}

    def _read(self, group: str) -> Health:
        self.asked.append(group)
        if self.platform_is_away:
            raise PlatformError("no answer from the platform")
        if group in self.uncounted:
            return Health(None, 0, 0, "unknown", is_uncounted=True)
        healthy = self.health.get(group, True)
        return Health(healthy, 1, 4, f"{'4' if healthy else '1'} of 4 pods of {group} are ready")

    def inject_into(self, group: str, name: str = "a", reach: tuple[str, ...] = ()) -> HeldFault:
        """Return a fault that ends at once, on a member of the group, and reaches other groups."""
        held = self.inject(name, hold=0)
        return replace(held, fault=replace(held.fault, target=replace(held.fault.target, group=group), groups=reach))

    def outcomes(self) -> list[tuple[str, str, object]]:
        """Return the target, the outcome and the seconds until recovery of each fault that has an outcome."""
        return [(event.target, event.data["outcome"], event.data["recovered"]) for event in self.ledger.outcomes]

    def detail(self) -> str:
        return str(self.ledger.outcomes[-1].data["detail"])


def watch(groups: Groups, fault_holder: FaultHolder, seconds: float) -> None:
    for _ in range(int(seconds * 4)):
        fault_holder.tick()
        groups.clock.advance(0.25)


def end_fault(groups: Groups, seconds: float, reach: tuple[str, ...] = ()) -> FaultHolder:
    """End a fault in the group ``web`` and watch for so long."""
    fault_holder = groups.fault_holder()
    fault_holder.hold(groups.inject_into("web", reach=reach))
    watch(groups, fault_holder, seconds)
    return fault_holder


def test_a_fault_is_clean_once_its_group_has_recovered() -> None:
    groups = Groups(health={"web": False})
    fault_holder = end_fault(groups, 60)
    assert groups.outcomes() == []
    assert fault_holder.evidence.pending() == fault_holder.evidence.pending("run-a") == 1
    groups.health["web"] = True
    watch(groups, fault_holder, CHECK_EVERY[1] + 1)
    assert groups.outcomes() == [("a", "clean", pytest.approx(60, abs=CHECK_EVERY[1]))]
    assert fault_holder.evidence.pending() == 0


def test_a_fault_is_bad_if_its_group_has_not_recovered_in_time() -> None:
    groups = Groups(health={"web": False})
    fault_holder = end_fault(groups, LIMIT_SECONDS - 1)
    assert groups.outcomes() == []
    watch(groups, fault_holder, CHECK_EVERY[1] + 2)
    assert groups.outcomes() == [("a", "bad", None)]
    assert groups.detail() == "did not recover within 300 s; last check: 1 of 4 pods of web are ready"
    groups.health["web"] = True
    watch(groups, fault_holder, 60)
    assert len(groups.outcomes()) == 1, "the outcome stays"


def test_a_group_without_a_known_health_is_clean_and_one_that_cannot_be_read_is_inconclusive() -> None:
    unknown = Groups(health={"web": None})
    end_fault(unknown, 1)
    assert unknown.outcomes() == [("a", "clean", None)]
    assert unknown.detail().startswith("reverted; ")
    unreadable = Groups(platform_is_away=True)
    end_fault(unreadable, LIMIT_SECONDS + CHECK_EVERY[1] + 1)
    assert unreadable.outcomes() == [("a", "inconclusive", None)]
    assert "no answer from the platform" in unreadable.detail()


@pytest.mark.parametrize(
    "groups",
    [
        lambda: Groups(uncounted=("web",)),
        lambda: Groups(uncounted=("cart",)),
        lambda: Groups(kind=Lever(held=False), health={"web": None}),
    ],
)
def test_unknown_health_is_not_a_recovery(groups: Callable[[], Groups]) -> None:
    setup = groups()
    end_fault(setup, LIMIT_SECONDS + CHECK_EVERY[1] + 1, reach=("cart",))
    assert [outcome for _, outcome, _ in setup.outcomes()] == ["inconclusive"]


def test_a_fault_that_cannot_be_reverted_has_its_outcome_when_its_group_recovers_or_is_late() -> None:
    groups = Groups(kind=Lever(held=False), health={"web": False})
    fault_holder = end_fault(groups, LIMIT_SECONDS + 3)
    assert groups.outcomes() == [("a", "bad", None)]
    assert len(fault_holder.active.open()) == 1, "it stays open until the group has recovered"
    groups.health["web"] = True
    watch(groups, fault_holder, 2)
    assert groups.ledger.phases() == ["closed"]

    unknown = Groups(kind=Lever(held=False))
    fault_holder = unknown.fault_holder()
    fault_holder.hold(
        unknown.inject_into("web"),
        Reason(Code.INJECTION_UNKNOWN, "cannot determine whether the fault was injected: cut off"),
    )
    watch(unknown, fault_holder, 1)
    assert unknown.ledger.phases() == ["unknown"]
    assert unknown.outcomes() == [("a", "bad", None)]


def test_a_fault_that_reaches_other_groups_is_clean_once_all_have_recovered() -> None:
    groups = Groups(health={"web": None, "cart": False})
    fault_holder = end_fault(groups, 60, reach=("api", "cart"))
    assert groups.outcomes() == []
    assert groups.asked.count("api") == 1, "a group that has recovered is not read again"
    groups.health["cart"] = True
    watch(groups, fault_holder, CHECK_EVERY[1] + 1)
    assert [outcome for _, outcome, _ in groups.outcomes()] == ["clean"]
    seconds = groups.ledger.outcomes[0].data["groups"]
    assert seconds["api"] < 3 and seconds["cart"] >= 60
    assert groups.detail() == "reverted; 2 affected groups recovered"


@pytest.mark.slow
def test_each_group_is_read_once_for_all_its_faults_and_not_too_many_at_a_time() -> None:
    groups = Groups()
    fault_holder = groups.fault_holder()
    for number in range(9 * MAX_GROUPS):
        fault_holder.hold(groups.inject_into(f"g{number % (3 * MAX_GROUPS)}", str(number)))
    fault_holder.tick()
    assert len(groups.asked) == MAX_GROUPS
    watch(groups, fault_holder, 1)
    assert len(groups.asked) == 3 * MAX_GROUPS
    assert len(groups.outcomes()) == 9 * MAX_GROUPS


def test_reverts_come_before_checks_but_not_for_ever() -> None:
    groups = Groups()
    fault_holder = groups.fault_holder()
    fault_holder.evidence.recovery.is_reverting = lambda: True
    fault_holder.hold(groups.inject_into("web"))
    watch(groups, fault_holder, MAX_REVERT_WAIT - 1)
    assert groups.asked == []
    watch(groups, fault_holder, 2)
    assert groups.outcomes() == [("a", "clean", pytest.approx(MAX_REVERT_WAIT, abs=1))]


def test_a_check_that_hangs_delays_neither_reverts_nor_the_end_of_the_agent(monkeypatch: pytest.MonkeyPatch) -> None:
    hanging = list[Callable[[], None]]()

    def run(_: Executor, pool: str, work: Callable[[], None]) -> None:
        hanging.append(work) if pool == "recovery" else work()

    monkeypatch.setattr(Executor, "submit", run)
    groups = Groups()
    fault_holder = end_fault(groups, 3)
    fault_holder.hold(groups.inject_into("cart", "b"))
    watch(groups, fault_holder, 3)
    assert groups.kind.pulled == set()
    assert len(hanging) == 1

    class EndedThread:
        def join(self) -> None:
            pass

    fault_holder._thread = cast(Any, EndedThread())
    stopped_at = groups.clock.ticks
    assert fault_holder.stop(30) == []
    assert LAST_CHECK <= groups.clock.ticks - stopped_at <= LAST_CHECK + TICK
    hanging[0]()
    assert groups.outcomes() == [], "the next process finds the outcome"


def left_by_earlier_process(phase: Phase, ago: float, limit: float = LIMIT_SECONDS, **data: Any) -> Any:
    """Return the events of a fault in the group ``web`` that ended so many seconds ago."""
    clock = FakeClock()
    event_factory = EventFactory(clock, "other")
    run = Run("run-a", "e", clock.wall, "")
    target = Target("fake", "lever", "a", "a", "", "web", clock.wall, {})
    fault = Fault("lever", target, undo={"pulled": False}, hold=timedelta(seconds=60))
    begun = event_factory.create(Phase.INTENDED, run, target, **fault_json(fault, clock.wall), recovery_limit=limit)
    ended = event_factory.create(phase, run, target, detail="back", **data)
    return begun, replace(ended, at=clock.wall - timedelta(seconds=ago))


def restart(*left: Any, healthy: bool | None = True) -> Groups:
    groups = Groups(health={"web": healthy})
    groups.ledger.left = list(left)
    fault_holder = groups.fault_holder()
    fault_holder.evidence.catch_up()
    watch(groups, fault_holder, 1)
    return groups


@pytest.mark.parametrize(
    ("ago", "healthy", "limit", "outcome"),
    [
        (100, True, LIMIT_SECONDS, "clean"),
        (100, False, LIMIT_SECONDS, ""),
        (100, False, 50.0, "bad"),
        (400, True, LIMIT_SECONDS, "inconclusive"),
        (400, None, LIMIT_SECONDS, "clean"),
        (-5000, False, LIMIT_SECONDS, ""),
    ],
    ids=["in time", "not yet", "limit of that fault", "too late to see", "unknown health", "clock was set back"],
)
def test_after_a_restart_the_remaining_time_counts(
    ago: float, healthy: bool | None, limit: float, outcome: str
) -> None:
    groups = restart(left_by_earlier_process(Phase.REVERTED, ago, limit), healthy=healthy)
    assert "".join(outcome for _, outcome, _ in groups.outcomes()) == outcome


@pytest.mark.parametrize(
    ("phase", "data", "outcome", "detail"),
    [
        (Phase.STUCK, {"tries": 6}, "bad", "the fault could not be reverted; back"),
        (Phase.UNKNOWN, {}, "bad", "cannot determine whether the fault was injected"),
        (Phase.FAILED, {}, "bad", "the fault's last recorded event is 'failed'"),
        (Phase.CLOSED, {"recovered": 12.0}, "clean", "back"),
        (Phase.CLOSED, {"recovered": 301.0}, "bad", "observed after 301.0 s"),
        (Phase.CLOSED, {"recovered": None, "checked_after": 301.0}, "inconclusive", "no agent was running"),
        (Phase.CLOSED, {"forced": True, "author": "ann", "reason": "x"}, "bad", "force-closed by ann"),
    ],
)
def test_after_a_restart_every_other_end_has_its_outcome(phase: Phase, data: Any, outcome: str, detail: str) -> None:
    groups = restart(left_by_earlier_process(phase, 1, **data))
    assert [found for _, found, _ in groups.outcomes()] == [outcome]
    assert detail in groups.detail()


def test_unmeasured_recovery_reports_no_time() -> None:
    groups = restart(left_by_earlier_process(Phase.CLOSED, 1, recovered=None))
    assert [outcome for _, outcome, _ in groups.outcomes()] == ["bad"]
    assert "None" not in groups.detail()


def test_after_a_restart_a_record_that_cannot_be_read_is_bad_and_keeps_no_other_back() -> None:
    begun, ended = left_by_earlier_process(Phase.REVERTED, 1)
    torn = (replace(begun, run="torn", data={"recovery_limit": LIMIT_SECONDS}), replace(ended, run="torn"))
    groups = restart(torn, (begun, ended))
    outcomes = [(event.run, event.data["outcome"]) for event in groups.ledger.outcomes]
    assert outcomes == [("torn", "bad"), ("run-a", "clean")]


@pytest.mark.parametrize("reversible", [True, False])
@pytest.mark.parametrize(
    ("readable_for", "afterwards", "outcome"),
    [
        (20, "unreadable", "inconclusive"),
        (20, "healthy", "inconclusive"),
        (20, "unhealthy", "bad"),
        (LIMIT_SECONDS - 0.25, "unreadable", "bad"),
    ],
)
def test_timeouts_neither_cause_nor_hide_a_failure(reversible, readable_for, afterwards, outcome) -> None:
    groups = Groups(kind=Lever(held=reversible), health={"web": False, "cart": False})
    fault_holder = end_fault(groups, readable_for, reach=("cart",))
    groups.platform_is_away = True
    watch(groups, fault_holder, LIMIT_SECONDS - readable_for)
    groups.clock.advance(2)
    groups.platform_is_away = afterwards == "unreadable"
    groups.health = dict.fromkeys(groups.health, afterwards == "healthy")
    watch(groups, fault_holder, CHECK_EVERY[1] + 1)
    assert groups.outcomes() == [("a", outcome, None)]
