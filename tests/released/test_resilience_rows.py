"""A stored fault is a resilience test if it is flagged as one, or if an earlier release stored it as `test-pod`."""

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.events.payloads.base import AnyData
from simian_army.core.util.values import replace
from simian_army.recovery.watchdog.record import Record, from_text, to_text
from simian_army.results.base.run_record import read_record
from tests.ledger.places import NOW, File, note, opened
from tests.recovery.watchdog.stores import FLEET, KEY, held

STORED = pytest.mark.parametrize(
    ("kind", "stores_flag", "is_test"),
    [("test-pod", False, True), ("renamed", True, True), ("pod-evict", False, False)],
    ids=["earlier release", "flag", "ordinary fault"],
)


@STORED
def test_ledger_row(tmp_path, kind, stores_flag, is_test):
    data = fault_json(replace(held().fault, kind=kind, is_test=stores_flag), NOW)
    assert ("is_test" in data) is stores_flag
    with opened(File(tmp_path / "ledger.db")) as ledger:
        (intent,) = ledger.append(note(Phase.INTENDED, target="a", data=data))
        assert len(ledger.attempts(NOW)) == (0 if is_test else 1)
    assert AnyData.of(intent).is_test is is_test
    assert [fault.is_test for fault in read_record([intent]).faults.values()] == [is_test]


@STORED
def test_watchdog_record(kind, stores_flag, is_test):
    active = held()
    fault = replace(active.fault, kind=kind, is_test=stores_flag)
    text = to_text(KEY, Record(active.run, fault, active.mark, active.end))
    assert ("is_test" in text) is stores_flag
    assert from_text(KEY, FLEET, text).fault.is_test is is_test
