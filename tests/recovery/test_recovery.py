"""After a crash, faults in the ledger or the watchdog's records are held until their deadline, or reverted."""

from datetime import datetime, timedelta
from threading import Event
from typing import Any, cast

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.severity import INCONCLUSIVE
from simian_army.core.model.reasons import Code
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import LedgerError, SimianError
from simian_army.core.util.threads import PeriodicTask
from simian_army.core.util.values import replace
from simian_army.measuring.run_measurements import UNCOMPARED
from simian_army.recovery.watchdog.record import CheckedRecord
from simian_army.results.base.measurements import JUDGE, Measurement, Sample, to_data
from simian_army.testing import FakeClock
from tests.engine.fakes import NOW
from tests.recovery.world import HOLD, World

BEGUN = (Phase.INTENDED, Phase.INJECTED)
HOUR = timedelta(hours=1)
PROOF = "uncordoned, read back"


def reasons(world: World) -> list[str]:
    """Return why each fault was reverted."""
    return [str(event.data.get("why")) for event in world.ledger.query(phase=Phase.REVERTED)]


def seconds_left(world: World) -> float:
    """Return how long the only held fault is still held."""
    (held,) = world.fault_holder.active.held()
    return held.until - world.clock.monotonic()


def test_an_open_fault_is_held_for_the_rest_of_its_time(world: World) -> None:
    world.add_events("run", "a", *BEGUN)
    world.clock.advance(HOLD / 2)
    world.clock.wall -= timedelta(seconds=5)  # clocks that differ by seconds change nothing
    assert world.recover() == 1
    assert seconds_left(world) == HOLD / 2 + 5
    (held,) = world.fault_holder.active.held()
    assert held.key in cast(Any, world.fault_holder.watchdog).watched_records
    world.check_that_nothing_more_happens()
    world.clock.advance(HOLD / 2 + 6)
    world.fault_holder.tick()
    assert world.kind.reverts == ["a"]


@pytest.mark.parametrize(
    ("clock_set", "reason"),
    [
        (HOUR, "its duration elapsed"),
        (-HOUR, "the clock was set back: it reads 11:00:30 UTC, but the fault started at 12:00:00 UTC"),
    ],
)
def test_a_fault_is_reverted_at_once_if_its_time_is_over_or_nobody_can_tell(
    world: World, clock_set: timedelta, reason: str
) -> None:
    world.add_events("run", "a", *BEGUN)
    world.clock.advance(30)
    world.clock.wall += clock_set
    assert world.recover() == 1
    assert reasons(world) == [reason]
    world.check_that_nothing_more_happens()


def test_a_fault_whose_group_nobody_compares_any_more_is_reverted_at_once(world: World) -> None:
    world.add_events("run", "a", *BEGUN)
    judged = Measurement(JUDGE, "before", (Sample(0.0, None, fine=True),))
    world.ledger.append(world.event_factory.create(Phase.MEASURED, Run("run", "e", NOW, ""), **to_data(judged)))
    assert world.recover() == 1
    assert reasons(world) == [UNCOMPARED.text]
    world.fault_holder.close()
    (outcome,) = world.ledger.query(phase=Phase.JUDGED)
    assert outcome.data["outcome"] == INCONCLUSIVE


def test_the_latest_heartbeat_tells_the_time_after_the_clock_was_set_back(world: World) -> None:
    world.add_events("run", "a", *BEGUN)
    world.clock.advance(HOLD - 10)
    world.records.write_heartbeat("agent", f"{world.clock.now().isoformat()} 49")
    world.records.write_heartbeat("undertaker", "tomorrow 7")
    world.clock.wall -= timedelta(seconds=30)
    world.recover()
    assert seconds_left(world) == 10


def test_what_the_watchdog_reverted_is_checked_and_recorded_and_its_record_deleted(world: World) -> None:
    world.add_events("run", "a", *BEGUN)
    world.records.mark_reverted(world.add_record("run", "a"), PROOF)
    world.records.mark_reverted(world.add_record("run", "unknown to the ledger"), PROOF)
    world.kind.pulled.add("a")
    world.kind.broken = 1
    world.recover()
    assert len(reasons(world)) == 1, "the watchdog is not believed while the target says otherwise"
    world.clock.advance(10)
    world.fault_holder.tick()
    assert world.kind.pulled == set()
    ends = [event.data for event in world.ledger.query(phase=Phase.REVERTED)]
    assert any(end.get("why_code") == Code.BY_WATCHDOG and end["why"].endswith(PROOF) for end in ends)
    assert world.ledger.open_faults() == []
    assert world.records.all() == []
    world.check_that_nothing_more_happens()


@pytest.mark.parametrize("phases", [(), (Phase.INTENDED, Phase.DENIED)])
def test_a_record_without_an_open_fault_is_reverted_and_deleted(world: World, phases: tuple[Phase, ...]) -> None:
    world.add_events("run", "a", *phases)
    world.add_record("run", "a")
    world.kind.pulled.add("a")
    assert world.recover() == 1
    assert world.kind.pulled == set()
    assert world.phases()[-2:] == ["adopted", "reverted"]
    assert world.records.all() == []
    world.check_that_nothing_more_happens()


def test_the_record_of_a_fault_that_was_reverted_with_proof_is_only_deleted(world: World) -> None:
    world.add_events("run", "a", *BEGUN, Phase.REVERTED)
    world.add_record("run", "a")
    assert world.recover() == 0
    assert (world.kind.reverts, world.records.all()) == ([], [])


def test_a_record_that_this_fleet_did_not_write_is_reported_once_and_kept(world: World) -> None:
    record = world.add_record("run", "a")
    (stored,) = world.records.all()
    world.records.put("simian-copied", stored.text)
    world.records.put("simian-odd", "")
    (world.records.path / "simian-odd.json").write_bytes(b"\xff")
    world.recover()
    assert [warning.split(":")[0] for warning in world.warnings()] == ["forged-record"] * 2
    assert world.kind.reverts == ["a"], "the others are reverted all the same"
    assert record not in {record.name for record in world.records.all()}
    world.check_that_nothing_more_happens()


class UnreadableRecords:
    def all(self) -> list[CheckedRecord]:
        raise SimianError("the disk is gone")

    def latest_heartbeat(self) -> datetime | None:
        raise SimianError("the disk is gone")


def test_without_records_the_ledger_and_marks_are_used_all_the_same(world: World) -> None:
    records = cast(Any, UnreadableRecords())
    world.recovery.record_scan = replace(world.recovery.record_scan, records=records)
    world.add_events("run", "a", Phase.INTENDED)
    world.add_mark("b", world.add_events("other", "b"))
    assert world.recover() == 2
    assert sorted(world.kind.reverts) == ["a", "b"]
    (warning,) = world.warnings()
    assert "the disk is gone" in warning


def test_a_fault_is_taken_over_when_it_is_found_twice_and_nobody_is_injecting_it(world: World) -> None:
    world.add_events("run", "a", *BEGUN)
    with world.recovery.in_flight.under_way("run", "a"):
        assert world.recovery.recover() == 0
        assert world.recovery.run_once() == 0
    assert [world.recovery.run_once() for _ in range(3)] == [0, 1, 0]


def test_recovery_is_repeated_whatever_breaks_until_it_is_stopped() -> None:
    runs = list[int]()
    three = Event()

    class Breaking:
        def run_once(self) -> int:
            runs.append(1)
            if len(runs) >= 3:
                three.set()
            raise RuntimeError("an adapter broke")

    task = PeriodicTask(Breaking(), SystemClock(), every=0.01)
    task.start()
    assert three.wait(30)
    task.stop()
    count = len(runs)
    Event().wait(0.1)
    assert len(runs) == count


def test_settling_waits_until_the_ledger_has_what_was_reverted(world: World) -> None:
    class WorkingClock(FakeClock):
        def wait(self, event: Event, seconds: float) -> bool:
            world.fault_holder.tick()
            return super().wait(event, seconds)

    world.add_events("run", "a", *BEGUN)
    world.records.mark_reverted(world.add_record("run", "a"), PROOF)
    world.recovery.recover()
    assert reasons(world) == []
    world.recovery.context = replace(world.recovery.context, clock=WorkingClock())
    world.recovery.settle()
    assert len(reasons(world)) == 1


def test_a_record_that_cannot_be_deleted_is_reported_once(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def delete(_: object, name: str) -> None:
        raise SimianError(f"403: delete {name}")

    world.add_events("run", "a", *BEGUN, Phase.REVERTED)
    name = world.add_record("run", "a")
    monkeypatch.setattr(type(world.records), "delete", delete)
    for _ in range(3):
        assert world.recover() == 0
    (warning,) = world.warnings()
    assert f"403: delete {name}" in warning


def test_an_unreadable_intent_is_stuck_and_hides_no_other_fault(world: World) -> None:
    intent = world.event_factory.create(Phase.INTENDED, Run("damaged", "e", NOW, ""))
    world.ledger.append(replace(intent, target="b"))
    world.add_events("run", "a", Phase.INTENDED)
    world.recover()
    assert world.kind.reverts == ["a"]
    assert [(event.run, phase) for event, phase in world.ledger.open_faults()] == [("damaged", Phase.STUCK)]


def uninstall(world):
    world.kind.name = "another"
    world.restart()


def reinstall(world):
    world.kind.name = "lever"
    world.restart()


def test_fault_of_a_missing_kind_is_stuck_until_it_is_installed(world):
    world.add_mark("a", world.add_events("run", "a", *BEGUN))
    uninstall(world)
    world.recover()
    assert [phase for _, phase in world.ledger.open_faults()] == [Phase.STUCK]
    world.check_that_nothing_more_happens()

    reinstall(world)
    world.recover()
    assert (world.kind.reverts, list(world.ledger.open_faults())) == (["a"], [])


@pytest.mark.parametrize("known_by", ["mark", "record"])
def test_orphan_of_a_missing_kind_is_reported_until_it_is_installed(world, known_by):
    if known_by == "mark":
        world.add_mark("a", world.add_events("run", "a"))
    else:
        world.add_record("run", "a")
    uninstall(world)
    assert world.recover() == 0
    assert [FindingData.of(event).rule for event in world.ledger.query(phase=Phase.FOUND)] == ["unknown-kind"]
    world.check_that_nothing_more_happens()

    reinstall(world)
    world.recover()
    assert world.kind.reverts == ["a"]


def test_record_of_an_open_fault_is_left_alone(world):
    world.add_events("run", "a", *BEGUN)
    world.add_record("run", "a")
    scan = world.recovery.record_scan
    assert scan.revert_orphans(scan.read(), known=(), last_seq=world.ledger.last_seq()) == 0


def test_record_of_a_fault_that_ends_during_the_scan_is_left_alone(world):
    world.add_record("run", "a")
    last_seq = world.ledger.last_seq()
    world.add_events("run", "a", Phase.INTENDED, Phase.DENIED)
    scan = world.recovery.record_scan
    assert scan.revert_orphans(scan.read(), known=(), last_seq=last_seq) == 0


def test_record_stays_until_the_ledger_has_the_revert(world, monkeypatch):
    def append(*_):
        raise LedgerError("the disk is full")

    world.records.mark_reverted(world.add_record("run", "a"), PROOF)
    with monkeypatch.context() as patch:
        patch.setattr(type(world.ledger), "append", append)
        world.recovery.recover()
    assert len(world.records.all()) == 1

    world.recovery.recover()
    assert world.phases() == ["reverted"]
    assert world.records.all() == []


def test_settling_does_not_wait_if_health_is_unknown(world, monkeypatch):
    def health(_target):
        raise SimianError("the platform is unreachable")

    monkeypatch.setattr(type(world.kind), "reversible", False)
    world.restart()
    world.add_events("run", "a", *BEGUN)
    world.recovery.recover()
    world.fault_holder.sources = replace(world.fault_holder.sources, health=health)
    before = world.clock.monotonic()
    world.recovery.settle()
    assert world.clock.monotonic() == before
    assert len(world.fault_holder.active.open()) == 1
