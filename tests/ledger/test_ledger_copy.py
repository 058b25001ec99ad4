"""A ledger is copied completely or not at all, including from the first version and to another database."""

import sqlite3
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.severity import BAD
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.values import replace
from simian_army.ledger import ledger_copy, sqlite
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.ledger_copy import TABLES, copy_ledger
from tests.ledger.places import KEY, File, Place, filled, intent, note, opened, verified
from tests.released.crashed_agent import put_ledger

RELEASED_KEY = b"only-tests-have-this-key-released"


@pytest.fixture
def old(tmp_path: Path) -> File:
    """A ledger with more events than are copied at once, two open faults, a stopped group and a halt."""
    place = File(tmp_path / "old.db")
    with opened(place) as ledger:
        ledger.append(*(note(run=f"r{number}", data={"number": number}) for number in range(1100)))
        ledger.append(note(Phase.HALTED, run="", data={"reason": "a release"}))
        for target in ("uid-1", "uid-2", "uid-3"):
            started = intent(target)
            ledger.append(replace(started, data={**started.data, "recovery_limit": 300.0}))
        ledger.append(note(Phase.OBSERVED, target="uid-1"), note(Phase.STUCK, target="uid-2"))
        ledger.append(note(Phase.CLOSED, target="uid-3"), note(Phase.JUDGED, target="uid-3", data={"outcome": BAD}))
    return place


def copied(old: Place, new: Place, progress: Callable[[int], None] = lambda _: None, key: bytes = KEY) -> list[str]:
    with SqlLedger.open_earlier(old.url, key, old.head) as source, opened(new, key) as target:
        return list(copy_ledger(source, target, progress))


def content(place: Place, key: bytes = KEY) -> dict[str, list[object]]:
    """Return all rows of all tables."""
    with opened(place, key) as ledger, ledger.database.read_many() as connection:
        names = {name: ", ".join(columns) for name, columns in TABLES.items()}
        return {
            name: [tuple(row.values()) for row in connection.rows(f"SELECT {columns} FROM {name} ORDER BY seq")]
            for name, columns in names.items()
        }


@pytest.mark.slow
def test_everything_is_copied_and_the_old_one_stays_as_it_is(old: File, place: Place) -> None:
    before = old.path.read_bytes()
    assert copied(old, place) == []
    assert old.path.read_bytes() == before
    assert content(place) == content(old)
    assert verified(place) == []
    with opened(place) as ledger:
        assert ledger.halted()
        assert [phase for _, phase in ledger.open_faults()] == [Phase.OBSERVED, Phase.STUCK]
        assert ledger.stopped_groups() == {"g"}
        ledger.append(note())  # the chain goes on
    assert verified(place) == []


@pytest.mark.slow
def test_a_ledger_on_a_volume_that_is_mounted_read_only_can_be_copied(
    old: File, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite.os, "access", lambda *_: False)
    before = set(tmp_path.iterdir())
    with SqlLedger.open_earlier(old.url, KEY, old.head) as ledger:
        assert ledger.last_seq() == 1108
        assert set(tmp_path.iterdir()) == before  # SQLite would write files beside it


def test_it_goes_back_from_a_server_to_a_file(place: Place, tmp_path: Path) -> None:
    filled(place, 3)
    new = File(tmp_path / "new.db")
    assert copied(place, new) == []
    assert content(new) == content(place)


@pytest.mark.slow
@pytest.mark.registry
def test_no_table_is_left_out(old: File) -> None:
    with closing(sqlite3.connect(old.path)) as connection:
        tables = {name for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
        assert tables == {*TABLES, "alembic_version"}
        for name, columns in TABLES.items():
            found = {row[1] for row in connection.execute(f"PRAGMA table_info({name})")}
            assert found == {column.strip('"') for column in columns}
    connection.close()


@pytest.mark.parametrize("name", ["ledger.sql", "older-ledger.sql"])
def test_ledgers_of_earlier_releases_are_copied(name: str, tmp_path: Path, place: Place) -> None:
    folder = tmp_path / "old"
    folder.mkdir()
    put_ledger(folder, name)
    old = File(folder / "simian.db")
    with SqlLedger.open_earlier(old.url, RELEASED_KEY, old.head) as source:
        open_faults = source.open_faults()
    assert copied(old, place, key=RELEASED_KEY) == []
    with opened(place, RELEASED_KEY) as ledger:
        assert ledger.verify() == []
        assert ledger.open_faults() == open_faults


@pytest.mark.slow
def test_an_interrupted_copy_leaves_nothing_and_can_begin_again(old: File, place: Place) -> None:
    def stop(_copied: int) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        copied(old, place, stop)
    assert content(place)["events"] == []
    assert copied(old, place) == []
    assert content(place) == content(old)


@pytest.mark.slow
def test_what_was_written_since_is_added(old: File, place: Place) -> None:
    def write_meanwhile(seq: int) -> None:
        if seq == 1000:
            with opened(old) as ledger:
                ledger.append(note(Phase.REVERTED, target="uid-1"))

    copied(old, place, write_meanwhile)
    assert content(place) == content(old)
    with opened(old) as ledger:
        ledger.append(note(Phase.REVERTED, target="uid-2"))
    assert copied(old, place) == []
    assert content(place) == content(old)


@pytest.mark.slow
def test_a_ledger_with_other_events_is_left_alone(old: File, place: Place) -> None:
    with opened(place) as ledger:
        ledger.append(note(run="another"))
    before = content(place)
    with pytest.raises(UsageError, match="already contains events"):
        copied(old, place)
    assert content(place) == before


@pytest.mark.slow
def test_a_copy_that_has_gone_on_is_left_alone(old: File, place: Place) -> None:
    copied(old, place)
    with opened(place) as ledger:
        ledger.append(note(Phase.REVERTED, target="uid-1"))
    before = content(place)
    assert copied(old, place) == []
    assert content(place) == before


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ("UPDATE events SET actor = 'nobody' WHERE seq = 7", "row 7: edited"),
        ("DELETE FROM events WHERE seq = 7", "row 7: deleted"),
        ("DELETE FROM events WHERE seq > 1100", "the ledger is truncated"),
        ("DELETE FROM open_faults WHERE target = 'uid-1'", "open_faults: the row for run r1 on uid-1"),
    ],
)
def test_a_changed_ledger_is_copied_with_its_problems(old: File, place: Place, change: str, problem: str) -> None:
    old.tamper(change)
    problems = copied(old, place)
    assert any(problem in line for line in problems), problems
    assert verified(place) == problems == verified(old)


@pytest.mark.slow
def test_a_copy_that_is_not_the_same_is_not_kept(old: File, place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    insert = ledger_copy._insert

    def lose_a_row(connection: Connection, name: str, rows: Sequence[Row]) -> None:
        insert(connection, name, [row for row in rows if row["seq"] != 7])

    monkeypatch.setattr(ledger_copy, "_insert", lose_a_row)
    with pytest.raises(LedgerError, match="failed verification and was rolled back"):
        copied(old, place)
    assert content(place)["events"] == []
