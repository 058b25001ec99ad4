"""The watchdog promptly reverts the faults that its agent fails to revert, and no others."""

from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import cast

import pytest

from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Evidence, Fault, Mark
from simian_army.core.plugins.protocols import FaultKind
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.heartbeat import STOPPED
from simian_army.recovery.watchdog.record import Record, to_text
from simian_army.recovery.watchdog.service import AGENT_TIMEOUT, FIRST_RETRY, HEAD_START, WatchdogService
from simian_army.recovery.watchdog.store import RecordsError, StoredRecord
from tests.engine.fakes import FakeClock, Lever
from tests.recovery.watchdog.stores import FLEET, KEY, held

HOUR = 3600.0


class Setup:
    """A watchdog over a folder of records, with a fake clock and levers that stay pulled until they are reverted."""

    def __init__(self, folder: Path) -> None:
        self.clock = FakeClock()
        self.lever = Lever()
        self.records = FileRecordStore(folder / "records")
        self.heartbeats = 0
        self.restart()

    def restart(self, *, keep_running: bool = True) -> None:
        """Begin a new process of the watchdog."""
        kinds = FaultKinds({"lever": cast(FaultKind, self.lever)})
        self.watchdog = WatchdogService(FLEET, KEY, self.records, kinds, self.clock, keep_running=keep_running)

    def inject(self, hold: float, name: str = "a") -> StoredRecord:
        """Pull a lever and keep its record, as an agent does."""
        self.lever.pulled.add(name)
        fault = held(name, hold)
        record = Record(fault.run, fault.fault, fault.mark, fault.end)
        self.records.put(record.name, to_text(KEY, record))
        return StoredRecord(record.name, to_text(KEY, record))

    def stored(self) -> StoredRecord:
        (record,) = self.records.all()
        return record

    def poll(self, seconds: float = 0.0, *, agent: bool = True) -> bool:
        """Let the watchdog look once after some seconds, in which its ``agent`` was alive or not."""
        self.clock.advance(seconds)
        if agent:
            self.heartbeats += 1
            self.records.write_heartbeat("agent", str(self.heartbeats))
        return self.watchdog.poll(lambda work: work())

    @property
    def reverted(self) -> bool:
        return not self.lever.pulled


@pytest.fixture
def setup(tmp_path: Path) -> Setup:
    return Setup(tmp_path)


def test_a_fault_is_reverted_shortly_after_its_deadline_if_its_agent_did_not(setup: Setup) -> None:
    setup.inject(hold=60)
    setup.poll()
    assert setup.stored().acknowledged
    setup.poll(60 + HEAD_START - 0.1)
    assert not setup.reverted
    setup.poll(0.2)
    assert setup.reverted
    assert setup.stored().revert_proof == "back"


@pytest.mark.parametrize("has_agent", [True, False])
def test_only_a_running_agent_gets_time_to_clean_up_after_a_fault_that_ends_on_its_own(
    setup: Setup, has_agent: bool
) -> None:
    class SpringLever(Lever):
        cleanup_takes = 20.0

    setup.lever = SpringLever()
    setup.restart()
    setup.inject(hold=30)
    setup.poll()
    setup.poll(1)
    setup.poll(30 + HEAD_START, agent=has_agent)
    assert setup.reverted == (not has_agent)
    setup.poll(20, agent=has_agent)
    assert setup.reverted


def test_a_fault_is_reverted_before_its_deadline_if_its_agent_is_silent(setup: Setup) -> None:
    setup.poll(agent=False)
    setup.poll(AGENT_TIMEOUT * 2, agent=False)  # it was alone for long when the agent started
    setup.records.write_heartbeat("agent", "of an agent long dead")
    setup.inject(hold=HOUR)
    setup.poll(agent=False)
    setup.poll(AGENT_TIMEOUT - 1, agent=False)
    assert not setup.reverted
    setup.poll(2, agent=False)
    assert setup.reverted


def test_a_record_that_was_renamed_is_not_obeyed_and_one_that_its_agent_deleted_is_forgotten(setup: Setup) -> None:
    record = setup.inject(hold=60)
    setup.poll()
    setup.records.delete(record.name)
    setup.records.put("simian-abcdefghij-0000000000", record.text)
    setup.poll(HOUR)
    assert setup.lever.reverts == []
    assert not setup.stored().acknowledged


def test_a_revert_that_fails_is_tried_until_it_is_proved(setup: Setup) -> None:
    setup.lever.broken = 5
    setup.inject(hold=1)
    for _ in range(100):
        setup.poll(1)
    assert setup.reverted
    assert len(setup.lever.reverts) == 6


@pytest.mark.parametrize("broken", [0, 1])
def test_faults_are_reverted_together_where_that_works_and_else_one_by_one(setup: Setup, broken: int) -> None:
    calls: list[int] = []

    class Levers(Lever):
        def revert_all(self, faults: Sequence[tuple[Fault, Mark]]) -> list[Evidence]:
            calls.append(len(faults))
            if self.broken:
                raise ConnectionError("the platform is away")
            return [self.revert(*fault) for fault in faults]

    setup.lever = Levers(broken=broken)
    setup.restart()
    for name in "abc":
        setup.inject(hold=60, name=name)
    setup.poll()
    setup.poll(60 + HEAD_START)
    assert setup.reverted == (not broken)
    for _ in range(2):
        setup.poll(1)
    assert setup.reverted
    assert calls == [3]


def test_it_ends_when_its_agent_stopped_in_order_and_nothing_is_held(setup: Setup) -> None:
    setup.restart(keep_running=False)
    record = setup.inject(hold=60)
    assert not setup.poll()
    setup.records.write_heartbeat("agent", STOPPED)
    assert not setup.poll(agent=False), "a fault is still held"
    setup.records.delete(record.name)
    assert setup.poll(agent=False)
    setup.restart(keep_running=True)
    assert not setup.poll(AGENT_TIMEOUT * 2, agent=False), "a Deployment stays"


@pytest.mark.parametrize("jump", [-90_000, 90_000])
def test_a_wall_clock_that_jumps_never_lengthens_a_hold(setup: Setup, jump: int) -> None:
    setup.inject(hold=60)
    setup.poll()
    setup.clock.wall += timedelta(seconds=jump)
    setup.clock.ticks += 60 + HEAD_START
    setup.poll()
    assert setup.reverted


def test_after_a_restart_with_the_clock_set_back_the_last_heartbeat_tells_the_time(setup: Setup) -> None:
    setup.inject(hold=3 * HOUR)
    for _ in range(4):
        setup.poll(HOUR / 2)
    setup.clock.wall -= timedelta(hours=1)
    setup.restart()
    setup.poll()
    for _ in range(2):
        setup.poll(HOUR / 2 - 1)
    assert not setup.reverted
    setup.poll(2 + HEAD_START)
    assert setup.reverted, "three hours after it began, whatever the clock says"


def test_after_a_restart_before_the_fault_began_it_is_reverted_at_once(setup: Setup) -> None:
    setup.inject(hold=HOUR)
    setup.poll()
    for role in ("agent", "undertaker"):
        setup.records.write_heartbeat(role, "1")  # tells no time
    setup.clock.wall -= timedelta(hours=1)
    setup.restart()
    setup.poll(agent=False)
    setup.poll(HEAD_START)
    assert setup.reverted


def test_an_unexpected_error_does_not_stop_the_watchdog(setup: Setup) -> None:
    setup.inject(hold=1)
    setup.poll()
    setup.clock.advance(HOUR)
    errors = [RuntimeError("a bug")]

    def fail_once_then_stop() -> None:
        if errors:
            raise errors.pop()
        setup.watchdog.stopping.set()

    setup.watchdog.on_poll = fail_once_then_stop
    setup.watchdog.run()
    assert setup.reverted


def test_a_revert_is_repeated_until_it_can_be_recorded(setup: Setup, monkeypatch: pytest.MonkeyPatch) -> None:
    def disk_full(*_: object) -> None:
        raise RecordsError("no space left on device")

    reported = list[str]()
    setup.watchdog.on_reverted = lambda _held, proof: reported.append(proof)
    setup.inject(hold=1)
    setup.poll()
    with monkeypatch.context() as patch:
        patch.setattr(FileRecordStore, "mark_reverted", disk_full)
        setup.poll(HOUR)
        setup.poll(FIRST_RETRY / 2)
    assert setup.lever.reverts == ["a"], "the next attempt waits"
    assert (setup.stored().revert_proof, reported) == ("", [])
    setup.poll(FIRST_RETRY)
    assert setup.lever.reverts == ["a", "a"]
    assert (setup.stored().revert_proof, reported) == ("back", ["back"])


def test_watchdog_finishes_a_revert_whose_record_was_deleted(setup):
    setup.restart(keep_running=False)
    record = setup.inject(hold=1)
    setup.poll()
    setup.clock.advance(HOUR)
    pending = []
    setup.watchdog.poll(pending.append)

    setup.records.delete(record.name)
    setup.records.write_heartbeat("agent", STOPPED)
    assert not setup.poll(agent=False), "the revert is still running"
    (revert,) = pending
    revert()
    assert setup.reverted
    assert setup.poll(agent=False)


def test_record_of_a_missing_kind_is_not_acknowledged(setup, caplog):
    setup.watchdog.kinds = FaultKinds({})
    setup.inject(hold=1)
    setup.poll()
    setup.poll(HOUR)
    assert not setup.stored().acknowledged
    assert not setup.reverted
    assert "lever" in caplog.text, "the log names the missing kind"


def test_watchdog_reverts_its_faults_before_it_restarts_for_another_key(setup: Setup) -> None:
    def exits_after(seconds: int) -> bool:
        setup.records.write_heartbeat("agent", f"now {seconds} another-key")
        return setup.poll(seconds, agent=False)

    setup.inject(hold=60)
    setup.poll()
    assert not exits_after(1)
    exits_after(120)
    assert setup.reverted
    assert exits_after(2)
