"""Searching a large ledger for events by data, target and run."""

import tracemalloc
from datetime import timedelta
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from tests.ledger.places import NOW, File, Place, note, opened

LATER = NOW + timedelta(days=1)


def test_a_part_of_the_data_is_found_wherever_it_is(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some rows are searched at a time, and some of those found are returned at a time."""
    monkeypatch.setattr("simian_army.ledger.ledger._SEARCHED_AT_ONCE", 5)
    monkeypatch.setattr("simian_army.ledger.ledger._PAGE", 2)
    web = [1, 2, 3, 4, 5, 6, 13, 18]
    with opened(place) as ledger:
        ledger.append(*(note(data={"name": "web" if seq in web else "cart"}) for seq in range(1, 19)))
        assert [event.seq for event in ledger.read({}, json='"web"')] == web
        assert [event.seq for event in ledger.read({}, json='"web"', newest_first=True)] == web[::-1]
        assert [event.seq for event in ledger.read({}, json='"web"', after=5)] == [6, 13, 18]
        assert list(ledger.read({}, json='"api"')) == []


def test_the_events_about_several_targets_are_in_order(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simian_army.ledger.ledger._PAGE", 2)  # ids in one statement
    with opened(place) as ledger:
        ledger.append(*(note(target=target) for target in "cabcd"), note(Phase.STUCK, target="a", at=LATER))
        assert [event.seq for event in ledger.read_about({"a", "b", "c"}, {})] == [1, 2, 3, 4, 6]
        assert [event.seq for event in ledger.read_about({"a", "b"}, {"phase": "fired", "run": ""})] == [2, 3]
        assert [event.seq for event in ledger.read_about({"a", "b"}, {}, since=LATER)] == [6]
        assert ledger.read_about(set(), {}) == []


def test_runs_begin_before_the_time_since_which_they_are_searched(
    place: Place, monkeypatch: pytest.MonkeyPatch
) -> None:
    with opened(place) as ledger:
        ledger.append(note(run=""), note(run="over"), note(run="held"), note(run="over"))
        assert ledger.start_of_runs(LATER) == 4, "nothing has happened since"
        ledger.append(note(run="", at=LATER), note(run="held", at=LATER), note(run="new", at=LATER))
        assert ledger.start_of_runs(LATER) == 2
        monkeypatch.setattr("simian_army.ledger.ledger._SEARCHED_AT_ONCE", 1)
        assert ledger.start_of_runs(LATER) == 0


@pytest.mark.slow
def test_a_few_events_are_found_as_quickly_in_a_long_ledger(tmp_path: Path) -> None:
    with opened(File(tmp_path / "simian.db")) as ledger:
        ledger.append(*(note(run=f"r{number // 2}", target=f"uid-{number}") for number in range(3000)))
        ledger.append(note(run="r1499", target="uid-7", at=LATER))
        (idle,) = ledger.database._idle
        idle.driver_connection.set_progress_handler(lambda: True, 2000)  # ends a statement after 2000 small steps
        assert [event.seq for event in ledger.read_about({"uid-7", "uid-8"}, {"phase": "fired"})] == [8, 9, 3001]
        assert ledger.start_of_runs(LATER) == 2998


@pytest.mark.slow
def test_memory_of_a_search_does_not_grow_with_large_rows(place: Place) -> None:
    with opened(place) as ledger:
        for _ in range(150):  # each write has a time limit
            ledger.append(note(data={"denied": "x" * 200_000}))
        tracemalloc.start()
        count = sum(1 for _ in ledger.read({}))
        _, peak = tracemalloc.get_traced_memory()
        tracemalloc.stop()
    assert count == 150
    assert peak < 15_000_000
