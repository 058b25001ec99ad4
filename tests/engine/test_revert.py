"""Faults that end together are reverted in a batch if their kind supports it, with the same results."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.events.event import HeldFault, Phase
from simian_army.core.model.entities import Evidence, Fault, Mark
from simian_army.core.model.reasons import Code, Reason
from simian_army.core.plugins.protocols import FaultKind
from simian_army.core.util.values import replace
from simian_army.engine.hold import FaultHolder
from simian_army.engine.open_fault import OpenFault
from simian_army.engine.revert import BACKOFF, UNDER_WAY_EVERY, update_of
from tests.engine.fakes import HolderSetup, Lever

DONE = "done"
FAILED = "failed"
UNDER_WAY = "under way"


@dataclass
class ScriptedLever(Lever):
    """Reverts with the results that the script has for each target, and then successfully."""

    script: dict[str, list[str]] = field(default_factory=dict)

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        self.reverts.append(fault.target.id)
        return self.next_result(fault)

    def next_result(self, fault: Fault) -> Evidence:
        results = self.script.get(fault.target.id, [])
        result = results.pop(0) if results else DONE
        if result == DONE:
            self.pulled.discard(fault.target.id)
        return Evidence(result == DONE, result, under_way=result == UNDER_WAY)


@dataclass
class BatchLever(ScriptedLever):
    """The same, but it can revert many levers at once."""

    batches: list[list[str]] = field(default_factory=list)

    def revert_all(self, held: Sequence[tuple[Fault, Mark]]) -> Sequence[Evidence]:
        self.batches.append([fault.target.id for fault, _ in held])
        return [self.next_result(fault) for fault, _ in held]


def hold(kind: ScriptedLever, names: str, seconds: float = 0) -> tuple[HolderSetup, FaultHolder]:
    """Hold a fault on each of these levers."""
    setup = HolderSetup(kind=kind)
    fault_holder = setup.fault_holder()
    for name in names:
        fault_holder.hold(setup.inject(name, hold=seconds))
    return setup, fault_holder


def test_faults_that_end_together_are_reverted_in_one_batch() -> None:
    kind = BatchLever()
    setup, fault_holder = hold(kind, "abc")
    fault_holder.hold(setup.inject("later", hold=60))
    fault_holder.tick()
    assert (kind.batches, kind.reverts) == ([["a", "b", "c"]], [])
    assert setup.ledger.phases() == ["reverted"] * 3
    assert fault_holder.end("", "shutdown") == 1
    fault_holder.tick()
    assert (kind.batches, kind.reverts) == ([["a", "b", "c"]], ["later"]), "one fault needs no batch"


def test_each_server_and_each_kind_has_its_own_batch() -> None:
    kind = BatchLever()
    other_kind = BatchLever(name="other")
    setup, fault_holder = hold(kind, "")
    kinds = {"lever": cast(FaultKind, kind), "other": cast(FaultKind, other_kind)}
    fault_holder.context = fault_holder.active.context = replace(fault_holder.context, kinds=kinds)
    places = [
        ("one", "lever"),
        ("two", "lever"),
        ("one", "lever"),
        ("two", "lever"),
        ("one", "other"),
        ("one", "other"),
    ]
    for name, (server, kind_name) in zip("abcdef", places, strict=True):
        held = setup.inject(name, hold=0)
        target = replace(held.fault.target, scope=server)
        fault_holder.hold(replace(held, fault=replace(held.fault, kind=kind_name, target=target)))
    fault_holder.tick()
    assert kind.batches == [["a", "c"], ["b", "d"]]
    assert other_kind.batches == [["e", "f"]]


def test_the_watchdog_is_released_only_after_the_end_is_recorded() -> None:
    setup, fault_holder = hold(BatchLever(), "")
    events_at_release = list[int]()
    release = setup.watchdog.release

    def note_events(held: HeldFault) -> None:
        events_at_release.append(len(setup.ledger.events))
        release(held)

    setup.watchdog.release = note_events  # type: ignore[method-assign]
    for name in "abc":
        held = setup.inject(name, hold=0)
        fault_holder.entrust(held)
        fault_holder.hold(held)
    fault_holder.tick()
    assert events_at_release == [3, 3, 3]
    assert setup.watchdog.watched_records == set()


@pytest.mark.parametrize("answer", [[Evidence(holds=True, detail="done")], ["done"] * 3, ConnectionError()])
def test_after_a_batch_without_a_clear_answer_each_fault_is_reverted_alone(answer: Any) -> None:
    kind = BatchLever()

    def revert_all(_: object) -> Any:
        if isinstance(answer, Exception):
            raise answer
        return answer

    kind.revert_all = revert_all  # type: ignore[method-assign]
    setup, fault_holder = hold(kind, "abc")
    fault_holder.tick()
    assert (kind.pulled, setup.ledger.events) == (set("abc"), [])
    fault_holder.tick()
    assert (kind.pulled, kind.reverts) == (set(), ["a", "b", "c"])
    assert setup.ledger.phases() == ["reverted"] * 3


@pytest.mark.parametrize("detail", [None, ConnectionError("away")])
def test_a_kind_whose_evidence_has_no_text_does_not_keep_its_fault_from_ending(detail: Any) -> None:
    kind = ScriptedLever()
    setup, fault_holder = hold(kind, "a")
    kind.revert = lambda *_: kind.pulled.clear() or Evidence(holds=True, detail=detail)
    fault_holder.tick()
    assert setup.ledger.phases() == ["reverted"]
    assert fault_holder.active.held() == []


def test_the_next_batch_begins_with_the_faults_that_failed_least() -> None:
    """A batch has a time limit: one fault that hangs must not keep the same others waiting each time."""
    kind = BatchLever(script={"a": [FAILED], "b": [UNDER_WAY], "c": [UNDER_WAY]})
    setup, fault_holder = hold(kind, "abc")
    fault_holder.tick()
    setup.clock.advance(max(BACKOFF[0], UNDER_WAY_EVERY))
    fault_holder.tick()
    assert kind.batches == [["a", "b", "c"], ["b", "c", "a"]]


def revert_all(kind: ScriptedLever) -> tuple[Counter[object], list[str]]:
    """Return what is recorded within 90 s, and which faults are still held then."""
    setup, fault_holder = hold(kind, "abcdef")
    for _ in range(90 * 4):
        fault_holder.tick()
        setup.clock.advance(0.25)
    recorded = Counter[object]((event.target, event.phase, event.at, str(event.data)) for event in setup.ledger.events)
    return recorded, [held.key[1] for held in fault_holder.active.held()]


@pytest.mark.slow
@given(st.dictionaries(st.sampled_from("abcdef"), st.lists(st.sampled_from([FAILED, UNDER_WAY, DONE]), max_size=9)))
def test_batches_have_the_same_results_as_single_reverts(script: dict[str, list[str]]) -> None:
    together = BatchLever(script={name: list(results) for name, results in script.items()})
    assert revert_all(together) == revert_all(ScriptedLever(script=script))
    assert len(together.batches[0]) == 6


@pytest.mark.parametrize(("ended_by", "is_reverted"), [(Code.BY_WATCHDOG, True), (Code.OTHER, False)])
def test_change_without_our_mark_is_kept_only_after_the_watchdogs_revert(ended_by: Code, is_reverted: bool) -> None:
    open_fault = OpenFault(HolderSetup().inject(), end_reason=Reason(ended_by, "ended"))
    update = update_of(open_fault, Evidence(holds=False, detail="still pulled", code=Code.LOST_MARK), now=0)
    assert (update is not None and update[1] is Phase.REVERTED) is is_reverted
