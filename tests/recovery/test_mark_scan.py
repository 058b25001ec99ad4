"""A fault that is known only from its target's mark is reverted. An invalid mark is reported and ignored."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any, cast

import pytest

from simian_army.core.events.event import NO_RUN, AuditEvent, Phase, Run
from simian_army.core.model import marks
from simian_army.core.model.entities import Mark
from simian_army.core.util.errors import LedgerError
from simian_army.recovery.ledger_warnings import SETTLE
from tests.marks import signed
from tests.recovery.world import FLEET, HOLD, KEY, MarkedLevers, World, fault_on

BEGUN = (Phase.INTENDED, Phase.INJECTED)


def test_the_mark_of_a_fault_that_the_ledger_holds_open_is_left_to_it(world: World) -> None:
    world.add_mark("a", world.add_events("run", "a", *BEGUN))
    assert world.recover() == 1
    assert world.phases() == ["intended", "injected", "adopted"]
    assert world.kind.reverts == []


@pytest.mark.parametrize(
    ("phases", "reason"),
    [
        ((), "run run, but that run is not in the ledger"),
        ((Phase.INTENDED, Phase.DENIED), "after the run ended"),
        ((Phase.INTENDED, Phase.REVERTED), "after the run ended"),
        ((*BEGUN, Phase.FAILED), "after the run ended"),
    ],
)
def test_a_mark_without_an_open_fault_is_reverted(world: World, phases: tuple[Phase, ...], reason: str) -> None:
    mark = world.add_events("run", "a", *phases)
    assert world.recover() == 0
    world.add_mark("a", mark)
    assert world.recover() == 1
    assert world.kind.pulled == set()
    assert world.phases()[-2:] == ["adopted", "reverted"]
    (adopted,) = world.ledger.query(phase=Phase.ADOPTED)
    assert reason in adopted.data["why"]
    world.check_that_nothing_more_happens()


def test_an_old_mark_that_is_put_back_is_reported_and_never_obeyed(world: World) -> None:
    world.add_mark("a", world.add_events("run", "a", *BEGUN, Phase.REVERTED))
    adopted = world.add_events("lost", "b")
    world.add_mark("b", adopted)
    assert world.recover() == 1
    world.add_mark("b", adopted)
    assert world.recover() == 0
    assert world.kind.reverts == ["b"]
    first, second = world.warnings()
    assert first.startswith("replayed-mark: ") and second.startswith("replayed-mark: ")
    assert "remove simian-army/held" in first
    world.check_that_nothing_more_happens()


def test_what_a_person_closed_by_force_is_not_taken_up_again(world: World) -> None:
    world.add_mark("a", world.add_events("run", "a", *BEGUN, Phase.STUCK, Phase.CLOSED))
    assert world.recover() == 0
    assert (world.kind.reverts, world.warnings()) == ([], [])


def forge(world: World) -> str:
    return marks.to_text(signed(b"another key", FLEET, "run", fault_on("a"), world.clock.now()))


def edit(world: World) -> str:
    mark = world.add_events("run", "a")
    return marks.to_text(replace(mark, deadline=mark.deadline + timedelta(days=1)))


def copy(world: World) -> str:
    return marks.to_text(world.add_events("run", "b", *BEGUN, Phase.REVERTED))


@pytest.mark.parametrize(
    ("write", "rule"), [(forge, "forged-mark"), (edit, "forged-mark"), (copy, "copied-mark"), (str, "forged-mark")]
)
def test_a_mark_that_this_fleet_did_not_sign_for_that_target_is_reported_once_and_never_obeyed(
    world: World, write: Callable[[World], str], rule: str
) -> None:
    world.levers.marks["a"] = write(world)
    world.kind.pulled.add("a")
    world.recover()
    assert world.kind.pulled == {"a"}
    (warning,) = world.warnings()
    assert warning.startswith(f"{rule}: ")
    world.check_that_nothing_more_happens()


def test_a_mark_with_another_key_names_the_fault_that_an_earlier_installation_left(world: World) -> None:
    world.levers.marks["a"] = forge(world)
    world.recover()
    (warning,) = world.warnings()
    assert f"'lever' (fleet '{FLEET}', deadline " in warning


def test_a_mark_that_was_changed_while_its_fault_is_held_changes_nothing_of_the_revert(world: World) -> None:
    mark = world.add_events("run", "a", *BEGUN)
    world.add_mark("a", replace(mark, undo={"pulled": "for ever"}))
    world.add_events("run", "b", *BEGUN)
    world.levers.marks["b"] = ""  # half a mark is left to the revert
    world.recover()
    assert [warning.split(":")[0] for warning in world.warnings()] == ["forged-mark"]
    world.clock.advance(HOLD + 1)
    world.fault_holder.tick()
    assert world.kind.undone == [{"pulled": False}] * 2
    assert world.levers.marks == {}


def test_nothing_is_said_of_a_target_that_changed_just_now(world: World) -> None:
    world.restart(settle=SETTLE)
    world.add_events("run", "a", *BEGUN, Phase.REVERTED)
    world.levers.marks["a"] = ""
    world.recover()
    assert world.warnings() == []
    world.clock.advance(SETTLE.total_seconds() + 1)
    world.recover()
    assert len(world.warnings()) == 1


def test_what_is_reverted_while_the_marks_are_listed_is_no_old_mark(world: World) -> None:
    world.add_mark("a", world.add_events("run", "a", *BEGUN))
    world.recovery.recover()

    def revert() -> None:
        world.fault_holder.end("", "now")
        world.fault_holder.tick()
        world.fault_holder.tick()

    world.levers.while_listing = revert
    assert world.recovery.recover() == 0
    assert world.phases()[-1] == "reverted"
    assert world.warnings() == []


def test_a_revert_that_keeps_failing_is_not_taken_up_again(world: World) -> None:
    world.add_mark("a", world.add_events("run", "a"))
    world.add_record("other", "b")
    world.kind.broken = 1000
    assert world.recover() == 2
    seq = world.ledger.last_seq()
    assert world.recover() == 0
    assert world.ledger.last_seq() == seq


def test_a_fault_whose_plug_in_is_missing_is_reported_once(world: World) -> None:
    mark: Mark = signed(KEY, FLEET, NO_RUN.id, replace(fault_on("a"), kind="theirs"), world.clock.now())
    world.levers.marks["a"] = marks.to_text(mark)
    assert world.recover() == 0
    (warning,) = world.warnings()
    assert warning.startswith("unknown-kind: ") and "Install its plug-in" in warning
    world.check_that_nothing_more_happens()


def test_a_platform_that_cannot_be_listed_is_reported_once_until_it_answers_and_keeps_no_other_back(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    broken = MarkedLevers(error="403: list levers")
    world.platforms = {"broken": cast(Any, broken), **world.platforms}
    world.restart()
    world.add_mark("a", world.add_events("run", "a"))
    append = type(world.ledger).append

    def append_without_answer(ledger: Any, *events: AuditEvent) -> Any:
        written = append(ledger, *events)
        if events[0].phase is Phase.FOUND:
            raise LedgerError("no answer: nobody can say whether it was written")
        return written

    monkeypatch.setattr(type(world.ledger), "append", append_without_answer)
    for _ in range(3):
        world.recover()
    assert world.kind.reverts == ["a"]
    (warning,) = world.warnings()
    assert "403: list levers" in warning
    broken.error = ""
    world.recover()
    broken.error = "500"
    world.recover()
    assert len(world.warnings()) == 2


def test_marks_are_looked_for_where_ledger_and_records_say_they_may_be(world: World) -> None:
    world.add_events("r1", "a", *BEGUN, scope="open")
    world.add_events("r2", "b", Phase.INTENDED, Phase.DENIED, scope="ended")
    world.add_record("r3", "c", scope="recorded")
    world.recover()
    assert world.levers.scopes[-1] == {"open", "ended", "recorded"}
    world.clock.advance(2 * 3600)
    world.recover()
    assert set(world.levers.scopes[-1]) >= {"open", "ended"}, "what was named once is remembered"


def add_unreadable_intent(world, run, name):
    intent = world.event_factory.create(Phase.INTENDED, Run(run, "e", world.clock.now(), ""), fault_on(name).target)
    world.ledger.append(intent)
    return world.add_events(run, name, Phase.DENIED)


def rules(world):
    return [event.data["rule"] for event in world.ledger.query(phase=Phase.FOUND)]


def test_mark_is_reverted_despite_an_unreadable_intent(world):
    world.add_mark("a", add_unreadable_intent(world, "run", "a"))
    assert world.recover() == 1
    assert world.kind.undone == [{"pulled": False}]


def test_copied_mark_with_an_unreadable_intent_counts_as_forged(world):
    world.add_mark("copy", add_unreadable_intent(world, "run", "original"))
    assert world.recover() == 0
    assert rules(world) == ["forged-mark"]


def test_invalid_mark_in_labels_is_reported_during_a_fault(world, monkeypatch):
    target = replace(fault_on("a").target, labels={marks.ANNOTATION: "garbage"})
    monkeypatch.setattr(world.levers, "marked", lambda _scopes: [(target, None)])
    world.add_events("run", "a", *BEGUN)
    world.recover()
    assert rules(world) == ["forged-mark"]
    assert world.kind.reverts == []
