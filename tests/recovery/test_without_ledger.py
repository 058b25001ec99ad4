"""Without a ledger, ``simian revert`` needs only the key to revert the faults in marks and watchdog records."""

from types import SimpleNamespace
from typing import Any, cast

import pytest

from simian_army.core.fault_options import FaultKinds
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.errors import SimianError
from simian_army.recovery.watchdog.record import SignedRecords
from simian_army.recovery.without_ledger import OLD, LedgerlessRevert, RevertedFault
from tests.recovery.world import FLEET, HOLD, KEY, MarkedLevers, World


def revert(world: World, run: str = "", seconds: float = 30) -> tuple[list[str], list[str], tuple[str, ...]]:
    """Return the targets that were reverted, why others were not, and which places are in doubt."""
    records = SignedRecords(KEY, FLEET, world.records, world.clock)
    command = LedgerlessRevert(
        world.platforms, FaultKinds({"lever": cast(FaultKind, world.kind)}), records, world.clock
    )
    found = command.find(run)
    reverted = list[RevertedFault]()
    left = command.revert(found, seconds, reverted.append)
    names = sorted(fault.orphan.fault.target.id for fault in reverted)
    return names, [fault.proof.detail for fault in left], found.doubts


def test_each_fault_is_reverted_once_however_many_places_tell_of_it(world: World) -> None:
    world.add_mark("a", world.add_events("r1", "a"))
    world.add_record("r1", "a")
    world.add_mark("b", world.add_events("r2", "b"))
    world.add_record("r3", "c", scope="not configured any more")
    world.kind.broken = 3  # it tries again
    assert revert(world, "r1") == (["a"], [], ())
    assert world.levers.scopes == [{"not configured any more"}]
    assert revert(world) == (["b", "c"], [], ())
    assert world.records.all() == []
    assert revert(world) == ([], [], ())


def test_an_old_mark_without_a_record_is_obeyed_only_if_somebody_names_its_run(world: World) -> None:
    """Whoever may write annotations can put it back, and it would undo what others have changed since."""
    world.add_mark("a", world.add_events("r1", "a"))
    world.add_mark("b", world.add_events("r2", "b"))
    world.add_record("r2", "b")
    world.clock.advance(HOLD + OLD.total_seconds() + 1)
    reverted, _, (doubt,) = revert(world)
    assert reverted == ["b"], "only the fleet can write a record"
    assert "`simian revert r1`" in doubt
    assert revert(world, "r1") == (["a"], [], ())


def test_what_is_not_reverted_in_time_is_named_and_its_record_stays(world: World) -> None:
    world.add_record("r1", "a")
    world.kind.broken = 1000
    assert revert(world, seconds=2) == ([], ["ConnectionError: the platform is away"], ())
    assert len(world.records.all()) == 1


def test_what_is_not_valid_or_cannot_be_listed_is_a_doubt_and_keeps_no_other_back(world: World) -> None:
    world.platforms = {"broken": cast(Any, MarkedLevers(error="no answer")), **world.platforms}
    world.add_mark("a", world.add_events("r1", "a"))
    world.levers.marks |= {"b": "garbage", "c": ""}
    world.records.put("simian-odd", "garbage")
    reverted, _, doubts = revert(world)
    assert reverted == ["a"]
    assert len(doubts) == 4
    assert "cannot scan broken for leftover faults: no answer" in doubts


def test_fault_of_a_missing_plug_in_is_reported_as_not_reverted(world: World) -> None:
    world.add_record("r1", "a")
    command = LedgerlessRevert({}, FaultKinds({}), SignedRecords(KEY, FLEET, world.records, world.clock), world.clock)
    (left,) = command.revert(command.find(), 0, lambda _: None)
    assert not left.proof.holds
    assert len(world.records.all()) == 1


def forbidden(*_):
    raise SimianError("forbidden")


def test_marks_are_reverted_if_records_are_unreadable(world, monkeypatch):
    world.add_mark("a", world.add_events("r1", "a"))
    monkeypatch.setattr(type(world.records), "all", forbidden)
    assert revert(world) == (["a"], [], ("forbidden",))


def test_revert_succeeds_if_records_cannot_be_deleted(world, monkeypatch):
    world.add_record("r1", "a")
    world.add_record("r2", "b")
    monkeypatch.setattr(type(world.records), "delete", forbidden)
    assert revert(world) == (["a", "b"], [], ())
    assert len(world.records.all()) == 2


@pytest.mark.parametrize(
    ("configured_uid", "identities"),
    [("", lambda: [SimpleNamespace(id="actual")]), ("configured", forbidden)],
    ids=["not configured", "unreadable"],
)
def test_cluster_is_not_wrong_without_two_uids(world, configured_uid, identities):
    platforms = {"kubernetes": SimpleNamespace(identities=identities)}
    records = SignedRecords(KEY, FLEET, world.records, world.clock)
    command = LedgerlessRevert(platforms, FaultKinds({}), records, world.clock, configured_uid)
    assert command.wrong_cluster() == ""
