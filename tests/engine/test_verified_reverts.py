"""A plug-in's revert does not count while its own ``observe`` still sees the effect."""

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Evidence
from simian_army.core.model.reasons import Code, read_reason
from simian_army.core.util.errors import Forbidden, PlatformError
from simian_army.engine.revert import STUCK_AFTER, verify_revert
from simian_army.recovery.watchdog.files import FileRecordStore
from simian_army.recovery.watchdog.record import Record, SignedRecords, to_text
from simian_army.recovery.watchdog.service import WatchdogService
from simian_army.recovery.without_ledger import LedgerlessRevert
from tests.engine.fakes import FakeClock, HolderSetup, Lever
from tests.recovery.watchdog.stores import FLEET, KEY, held

DONE = Evidence(holds=True, detail="no mark of this run")


class LostItsMark(Lever):
    def revert(self, fault, mark):
        return DONE


@pytest.fixture
def records(tmp_path):
    store = FileRecordStore(tmp_path)
    fault = held(hold=0)
    record = Record(fault.run, fault.fault, fault.mark, fault.end)
    store.put(record.name, to_text(KEY, record))
    return SignedRecords(KEY, FLEET, store, FakeClock())


def test_agent_reports_it_as_stuck():
    setup = HolderSetup(kind=LostItsMark())
    holder = setup.fault_holder()
    holder.hold(setup.inject(hold=1))
    for _ in range(STUCK_AFTER):
        setup.clock.advance(60)
        holder.tick()
    (end,) = [event for event in setup.ledger.events if event.phase in (Phase.STUCK, Phase.REVERTED)]
    assert (end.phase, read_reason(end.data, "detail").code) == (Phase.STUCK, Code.EFFECT_REMAINS)


def test_watchdog_stores_the_failure(records):
    kinds = FaultKinds({"lever": LostItsMark(pulled={"a"})})
    watchdog = WatchdogService(FLEET, KEY, records.records, kinds, records.clock)
    records.clock.advance(60)
    watchdog.poll(lambda work: work())
    (record,) = records.all()
    assert (record.revert_proof, record.failure.reason.code) == ("", Code.EFFECT_REMAINS)


def test_revert_without_a_ledger_fails(records):
    command = LedgerlessRevert({}, FaultKinds({"lever": LostItsMark(pulled={"a"})}), records, records.clock)
    (left,) = command.revert(command.find(), 1, pytest.fail)
    assert left.proof.code is Code.EFFECT_REMAINS


@pytest.mark.parametrize(
    ("error", "holds"), [(PlatformError("timeout"), False), (Forbidden("no"), True), (KeyError("param"), True)]
)
def test_failed_observe_is_retried_only_if_that_can_help(error, holds):
    class Blind(Lever):
        def observe(self, fault):
            raise error

    fault = held().fault
    assert verify_revert(FaultKinds({fault.kind: Blind()}), fault, DONE).holds is holds
