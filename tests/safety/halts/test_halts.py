"""The fleet is halted if any source reports a halt, or cannot be read."""

import threading

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.model.entities import Halt
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.threads import start_thread
from simian_army.safety.halts import reader as module
from simian_army.safety.halts.reader import HaltReader
from simian_army.safety.halts.sources import BrokenSource
from simian_army.safety.halts.state import INTEREST, TIMEOUT, SourceReading, SourceState
from tests.engine.fakes import NOW, FakeClock
from tests.safety.halts.fakes import AWAY, FakeSource, halt_reader
from tools.cluster.waiting import until

SHOP = frozenset({"shop"})


def known_reason(halts: HaltReader, max_wait: float = 0.0) -> str:
    halt = halts.last_read(max_wait=max_wait).halt
    return halt.reason if halt else ""


def test_any_source_halts_the_fleet_and_so_does_one_that_cannot_be_read() -> None:
    ledger = FakeSource("ledger")
    file = FakeSource("file")
    assert halt_reader(ledger, file).read_now().halt is None
    for error in (AWAY, ValueError("garbage")):
        file.error = error
        halt = halt_reader(ledger, file).read_now().halt
        assert halt and halt.doubt
        assert halt.reason.startswith("the file cannot be read, so fault injection is halted as a precaution: ")
        assert halt.reason.endswith(str(error))
    ledger.halt("incident 7")
    halt = halt_reader(ledger, file).read_now().halt
    assert halt and halt.reason == "incident 7", "a known halt says more"
    halt = halt_reader(BrokenSource("configmap", "the configmap", "set halt.namespace")).read_now().halt
    assert halt and halt.doubt and "set halt.namespace" in halt.reason
    assert "`" not in halt.ends, "there is no command to suggest"


def test_a_halt_stays_as_it_was_first_seen_while_its_source_cannot_be_read() -> None:
    source = FakeSource()
    halts = halt_reader(source)
    source.halt()
    halts.read_now()
    source.halts[""] = Halt("ann", "incident 7", NOW.replace(hour=13), "file")
    halts.read_now()
    source.error = AWAY
    halts.read_now()
    halt = halts.last_read(max_wait=30).halt
    assert halt and (halt.reason, halt.at) == ("incident 7", NOW)


@given(st.lists(st.tuples(st.floats(0.1, 20), st.booleans()), max_size=12))
def test_whoever_asks_may_ignore_a_source_that_fails_for_a_short_time(steps: list[tuple[float, bool]]) -> None:
    clock = FakeClock()
    source = FakeSource(every=0.0)
    halts = halt_reader(source, clock=clock)
    failing_since: float | None = None
    for seconds, fails in steps:
        source.error = AWAY if fails else None
        halts.refresh()
        failing_since = (failing_since or clock.ticks) if fails else None
        clock.advance(seconds)
        for max_wait in (0.0, 10.0, 30.0):
            expected = failing_since is not None and clock.ticks - failing_since >= max_wait
            assert bool(halts.last_read(max_wait=max_wait).halt) is expected


def test_a_source_that_hangs_delays_no_other_and_halts_after_a_time() -> None:
    released = threading.Event()
    clock = FakeClock()
    hanging = FakeSource("file", hangs=released)
    other = FakeSource("configmap", every=0.0)
    halts = halt_reader(hanging, other, clock=clock, spawn=start_thread)

    def reason_after_another_look() -> str:
        halts.refresh()
        return known_reason(halts)

    try:
        halts.refresh()
        until("the other source to be read", lambda: other.reads and not halts._states[1].under_way)
        clock.advance(TIMEOUT - 1)
        assert known_reason(halts) == ""
        other.halt()
        clock.advance(2)
        until("the halt to be seen", lambda: reason_after_another_look() == "incident 7")
        other.halts.clear()
        until("the source to be given up", lambda: "no response within 5 s" in reason_after_another_look())
        assert len(hanging.reads) == 1
    finally:
        released.set()
    until("the source to answer", lambda: known_reason(halts) == "")


def test_a_look_waits_for_its_time_limit_and_a_close_for_the_read(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "TIMEOUT", 0.2)
    released = threading.Event()
    source = FakeSource(hangs=released)
    halts = halt_reader(source, clock=SystemClock(), spawn=start_thread)
    halt = halts.read_now().halt
    assert halt and halt.doubt
    threading.Timer(0.2, released.set).start()
    halts.close()
    assert released.is_set()
    assert halts.read_now().halt is not None, "after a close nothing is known"
    assert len(source.reads) == 1


def test_a_team_halts_only_its_own_scope() -> None:
    teams = FakeSource("namespaces", platform="kubernetes")
    teams.halt("our launch", "shop")
    halts = halt_reader(teams)
    state = halts.read_now("kubernetes", SHOP)
    assert state.halt is None and state.halt_for("shop") and not state.halt_for("bank")
    assert halts.read_now("kubernetes", {"bank"}).scope_halts == ()
    assert halts.read_now("aws", SHOP).scope_halts == (), "a scope of another platform with the same name"
    teams.error = AWAY
    halt = halt_reader(teams).read_now("kubernetes", SHOP).halt
    assert halt and halt.doubt and halt.scope == "shop"


def test_the_scopes_that_somebody_asks_for_are_read_together() -> None:
    clock = FakeClock()
    teams = FakeSource("namespaces", platform="kubernetes")
    halts = halt_reader(teams, clock=clock)
    halts.refresh()
    assert teams.reads == []
    halts.last_read("kubernetes", {"shop", "bank"})
    halts.refresh()
    halts.refresh()
    assert teams.reads == [frozenset({"shop", "bank"})]
    clock.advance(INTEREST + 1)
    halts.refresh()
    assert len(teams.reads) == 1, "nobody asks for them any more"


SCOPES = st.frozensets(st.sampled_from(("", "shop", "till")))


@given(st.lists(st.tuples(SCOPES.filter(bool), SCOPES), min_size=1, max_size=5), st.data())
def test_a_slow_read_changes_nothing_that_a_newer_one_found(
    reads: list[tuple[frozenset[str], frozenset[str]]], data: st.DataObject
) -> None:
    state = SourceState(FakeSource(platform="kubernetes"))
    readings = [
        SourceReading(state.source, scopes, float(began), {scope: Halt("ann", "x", NOW) for scope in scopes & halted})
        for began, (scopes, halted) in enumerate(reads)
    ]
    for reading in data.draw(st.permutations(readings)):
        state.learn(reading, 100.0)
    newest = {scope: reading for reading in readings for scope in reading.scopes or ()}
    assert set(state.found) == {scope for scope, reading in newest.items() if scope in reading.found}


def test_halt_from_a_read_that_ends_just_after_its_timeout_is_not_lost(monkeypatch) -> None:
    hung = FakeSource("file")
    late = FakeSource("ledger")
    late.halt("incident 7")
    reads = []

    def finish_late_read(_scope: str) -> str:
        reads[1]()
        return "end file"

    monkeypatch.setattr(hung, "command", finish_late_read)  # called while the results are being collected
    halt = halt_reader(hung, late, spawn=reads.append).read_now().halt
    assert halt and halt.reason == "incident 7"
