"""An agent holds a fault only if a live watchdog has acknowledged it."""

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import cast

import pytest

from simian_army.core.fault_options import FaultKinds
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Refused
from simian_army.recovery.watchdog import client as client_module
from simian_army.recovery.watchdog.client import WatchdogClient
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.service import WatchdogService
from simian_army.recovery.watchdog.store import RecordsError
from tests.engine.fakes import Lever
from tests.recovery.watchdog.stores import FLEET, KEY, held
from tools.cluster.waiting import until


class Setup:
    """A folder of records, a watchdog in a thread, and the clients of agents that use both."""

    def __init__(self, folder: Path) -> None:
        self.records = FileRecordStore(folder)
        self.clock = SystemClock()
        self.started = 0
        kinds = FaultKinds({"lever": cast(FaultKind, Lever())})
        self.watchdog = WatchdogService(FLEET, KEY, self.records, kinds, self.clock, keep_running=True)
        self.thread = threading.Thread(target=self.watchdog.run, daemon=True)

    def client(self, *, starts: bool = True) -> WatchdogClient:
        def start_watchdog() -> None:
            self.started += 1
            if starts and not self.thread.is_alive():
                self.thread.start()

        return WatchdogClient(KEY, self.records, self.clock, start_watchdog)


@pytest.fixture
def setup(tmp_path: Path) -> Iterator[Setup]:
    made = Setup(tmp_path / "records")
    yield made
    made.watchdog.stopping.set()
    if made.thread.is_alive():
        made.thread.join(30)


def test_a_watchdog_is_started_once_and_acknowledges(setup: Setup) -> None:
    client = setup.client()
    client.ready()
    client.entrust(held("a"))
    client.entrust(held("b"))
    assert setup.started == 1
    assert all(record.acknowledged for record in setup.records.all())
    assert client.problem() == ""
    client.release(held("a"))
    assert len(setup.records.all()) == 1
    client.stop()


@pytest.mark.slow
def test_watchdog_that_exits_on_start_is_started_again(setup: Setup, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_module, "RESTART_INTERVAL", 0.1)
    client = setup.client()
    # The first watchdog finds the lock held by its predecessor, which is shutting down.
    attempts = iter([lambda: None])
    start = client.start_watchdog
    client.start_watchdog = lambda: next(attempts, start)()  # noqa: PLW0108 - each call takes the next attempt
    client.entrust(held())
    assert [record.acknowledged for record in setup.records.all()] == [True]
    client.stop()


@pytest.mark.slow
def test_without_a_watchdog_nothing_is_held_and_no_record_is_left(
    setup: Setup, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client_module, "START_TIMEOUT", 0.5)
    client = setup.client(starts=False)
    assert client.problem() == ""
    for call in (client.ready, lambda: client.entrust(held())):
        with pytest.raises(Refused, match="start one with `simian "):
            call()
    assert list(setup.records.all()) == []
    client.stop()


@pytest.mark.slow
def test_a_watchdog_that_does_not_understand_the_record_does_not_acknowledge_it(
    setup: Setup, monkeypatch: pytest.MonkeyPatch
) -> None:
    setup.watchdog.fleet = "another-fleet"
    client = setup.client()
    client.ready()
    monkeypatch.setattr(client_module, "START_TIMEOUT", 0.5)
    with pytest.raises(Refused, match="did not acknowledge"):
        client.entrust(held())
    assert list(setup.records.all()) == []
    client.stop()


@pytest.mark.slow
def test_a_watchdog_that_ends_is_lost_at_once(setup: Setup) -> None:
    client = setup.client()
    client.entrust(held())
    setup.watchdog.stopping.set()
    until("the client to notice", lambda: "has exited" in client.problem())
    client.stop()


@pytest.mark.slow
def test_one_that_falls_silent_is_lost(setup: Setup, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_module, "HEARTBEAT_TIMEOUT", 1.0)
    client = setup.client()
    client.entrust(held())
    setup.watchdog._heartbeat._next = float("inf")
    until("the client to notice", lambda: "sent no heartbeat" in client.problem())
    client.stop()


@pytest.mark.slow
def test_what_is_taken_over_late_in_a_life_is_not_lost_before_a_watchdog_could_be_heard(setup: Setup) -> None:
    client = setup.client()
    client._watchdog._started_at -= 3600
    client.take_over(held())
    assert client.problem() == ""
    until("a heartbeat", lambda: client._watchdog.alive)
    assert all(kept.acknowledged for kept in setup.records.all())
    client.stop()


@pytest.mark.slow
def test_records_that_cannot_be_written_deny_before_anything_is_held(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client_module, "START_TIMEOUT", 0.5)
    (tmp_path / "file").write_text("in the way")
    client = Setup(tmp_path / "file").client(starts=False)
    with pytest.raises(Refused):
        client.ready()
    client.stop()


@pytest.mark.slow
def test_a_fault_is_refused_if_its_record_cannot_be_written(setup: Setup, monkeypatch: pytest.MonkeyPatch) -> None:
    def disk_full(*_: object) -> None:
        raise RecordsError("no space left on device")

    monkeypatch.setattr(FileRecordStore, "put", disk_full)
    client = setup.client()
    with pytest.raises(Refused) as refused:
        client.entrust(held("a"))
    client.stop()
    assert isinstance(refused.value.__cause__, RecordsError)
    assert setup.records.all() == []


def test_watchdog_that_cannot_be_started_refuses_faults(setup: Setup) -> None:
    def start_watchdog() -> None:
        raise RecordsError("the disk is full")

    client = WatchdogClient(KEY, setup.records, setup.clock, start_watchdog)
    with pytest.raises(Refused, match="the disk is full"):
        client.ready()
    client.stop()
