"""The thread that reads the ledger for metrics, health checks and notifications."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.util.errors import LedgerError
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.ledger_reader import MAX_ANSWER_AGE, HeadLog, LedgerReader
from simian_army.testing import FakeClock
from tools.cluster.waiting import until


def test_it_reports_open_faults_and_to_the_leader_new_events_of_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = FakeClock()
    faults = list[Attempt]()
    events = list[AuditEvent]()
    leads = [True]
    another_process = EventFactory(clock, "ann@host")
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"k" * 32) as ledger:
        reader = LedgerReader(ledger, clock, faults.extend, events.append, lambda: leads[0])
        assert reader.trouble() == "not read yet"

        def read_after_halt(reason: str) -> None:
            ledger.append(another_process.create(Phase.HALTED, reason=reason))
            reader.read()

        read_after_halt("before the first read")
        read_after_halt("new")
        reader.read()
        leads[0] = False
        read_after_halt("another agent reports it")
        leads[0] = True
        read_after_halt("new again")
        assert [event.data["reason"] for event in events] == ["new", "new again"]

        fault = {"kind": "node-cordon", "name": "n", "scope": "", "group": ""}
        ledger.append(replace(another_process.create(Phase.INTENDED, **fault), run="r", target="uid-1", dry_run=False))
        reader.read()
        assert [(fault.kind, fault.target) for fault in faults] == [("node-cordon", "uid-1")]

        clock.advance(MAX_ANSWER_AGE)
        assert reader.trouble() == ""
        clock.advance(1)
        assert reader.trouble() == f"no response for {MAX_ANSWER_AGE + 1:.0f} s"

        def fail(*_: object) -> list[Attempt]:
            raise LedgerError("connection refused")

        monkeypatch.setattr(SqlLedger, "attempts", fail)
        reader.read()
        assert reader.trouble() == "connection refused"

        reader.start()
        until("a read in its thread", lambda: clock.monotonic() > 1000 + 2 * MAX_ANSWER_AGE, 30)
        reader.close()


def test_the_newest_row_is_logged_at_most_once_in_the_interval_and_at_the_end(tmp_path: Path) -> None:
    clock = FakeClock()
    events = EventFactory(clock, "ann@host")
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"k" * 32) as ledger, capture_logs() as logged:
        head_log = HeadLog(ledger, clock, timedelta(minutes=5))
        reader = LedgerReader(ledger, clock, lambda _: None, lambda _: None, lambda: True, head_log)
        reader.read()
        for _ in range(4):
            (last,) = ledger.append(events.create(Phase.HALTED, reason="incident"))
            clock.advance(100)
            reader.read()
        assert [line["row"] for line in logged] == ["1", "4"]
        reader.close()
        (last,) = ledger.append(events.create(Phase.RESUMED))
        reader.close()
    assert [line["row"] for line in logged] == ["1", "4", "5"]
    assert logged[-1]["hash"] == last.hash
