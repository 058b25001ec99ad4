"""The ledger stores every event unchanged, and detects any tampering."""

import hmac
import json
import sqlite3
import stat
import tracemalloc
from base64 import b64decode
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from random import Random

import psutil
import psycopg
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision
from simian_army.core.util.errors import AlreadyThere, LedgerError
from simian_army.core.util.values import replace
from simian_army.ledger import attempts
from simian_army.ledger.attempts import FaultHistory
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.rows import add_hash
from simian_army.ledger.sqlite import SqliteDatabase, network_file_system
from simian_army.ledger.url import parse_url
from tests.capabilities import needs_process_table
from tests.ledger.places import KEY, NOW, File, Place, filled, intent, note, opened, verified


def test_events_come_back_as_they_were_written(place: Place) -> None:
    with opened(place) as ledger:
        odd = note(data={"a": [1, {"b": "ü"}], "odd": "a\0b \ud800 \U0001f412"}, run="\U0001f412", key="once")
        (written,) = ledger.append(odd)
        assert written.seq == 1
        assert list(ledger.query()) == [written]
        with pytest.raises(LedgerError, match="NUL"):
            ledger.append(note(run="a\0b"))
        with pytest.raises(AlreadyThere):
            ledger.append(note(key="once"))
        ledger.append(note(), note())
        assert ledger.last_seq() == 3
        assert ledger.verify() == []
        assert "the key of these tests" not in repr(ledger)


def test_guards_have_the_names_of_today(place: Place) -> None:
    denied = {"guard": "line", "allowed": False, "reason": "r"}
    fault = {"verdicts": [denied, {**denied, "guard": "budget"}], "changes": {"line": "analyse it"}}
    with opened(place) as ledger:
        ledger.append(note(data={"refused": {"look": 2}, "spared": [{"guard": "leash"}], "drawn": [fault]}))
        (event,) = ledger.query()
        assert event.data["refused"] == {"probes": 2}
        assert event.data["spared"] == [{"guard": "dry-run"}]
        (read,) = event.data["drawn"]
        assert [verdict["guard"] for verdict in read["verdicts"]] == ["recovery", "budget"]
        assert read["changes"] == {"recovery": "analyse it"}
    assert verified(place) == []


@pytest.mark.parametrize("verdicts", [None, 5, [{}], [{"guard": ["line"]}]])
def test_a_fault_whose_verdicts_were_changed_can_still_be_reverted(tmp_path: Path, verdicts: object) -> None:
    with opened(File(tmp_path / "simian.db")) as ledger:
        ledger.append(replace(intent(), data={**intent().data, "verdicts": verdicts, "drawn": ["x"]}))
        ((fault, _),) = ledger.open_faults()
        assert fault.data["verdicts"] == verdicts


@needs_process_table
def test_damaged_file_is_not_left_open(tmp_path: Path) -> None:
    file = tmp_path / "simian.db"
    file.write_text("not a database, but long enough to be taken for one")
    with pytest.raises(LedgerError):
        SqlLedger.open(f"sqlite:///{file}", KEY)
    assert str(file) not in [each.path for each in psutil.Process().open_files()]


def test_a_query_filters_by_all_that_is_given(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append(note(run="a"), note(run="b"), note(Phase.FOUND, "b"))

        def found(**by: object) -> list[int]:
            return [event.seq for event in ledger.query(**by)]  # type: ignore[arg-type]

        assert found(run="b") == [2, 3]
        assert found(phase="found") == found(after=2) == found(run="b", phase="found") == [3]
        assert found(since=NOW + timedelta(seconds=1)) == []


def test_events_are_found_by_how_their_key_begins(place: Place) -> None:
    with opened(place) as ledger:
        keys = ["opted-out/b", "opted-in/a", "", "opted", "opted.", "Opted-in/c"]
        ledger.append(*(note(key=key) for key in keys))
        assert [event.key for event in ledger.with_key("opted-")] == ["opted-out/b", "opted-in/a"]
        assert [event.seq for event in ledger.with_key("opted-", after=1)] == [2]


def test_one_target_has_one_open_fault_and_each_intent_is_written_once(place: Place) -> None:
    with opened(place) as ledger:
        assert ledger.reserve(intent(), lambda _a, _h: [])[0]
        for run in ("r1", "r2"):
            event, (denied,) = ledger.reserve(intent(run=run), lambda _a, _h: [])
            assert (event, denied.guard) == (None, "lock")
            assert "r1" in denied.reason
        with pytest.raises(AlreadyThere):
            ledger.append(intent(run="r2"))  # the database itself refuses it
        ledger.append(note(Phase.REVERTED, target="uid-1"))
        assert ledger.reserve(intent(run="r2"), lambda _a, _h: [])[0]
        ledger.append(note(Phase.REVERTED, "r2", "uid-1"))
        with pytest.raises(AlreadyThere):
            ledger.reserve(intent(), lambda _a, _h: [])


def test_a_reservation_that_is_denied_or_breaks_writes_nothing(place: Place) -> None:
    def broken(_a: object, _h: object) -> list[Decision]:
        raise ZeroDivisionError

    with opened(place) as ledger:
        event, (denied,) = ledger.reserve(intent(), lambda _a, _h: [Decision("budget", False, "full")])
        assert (event, denied.guard) == (None, "budget")
        with pytest.raises(ZeroDivisionError):
            ledger.reserve(intent(), broken)
        assert ledger.append(note())[0].seq == 1, "nothing is locked"


def test_attempts_tell_open_from_ended(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append(intent("a", "r1"), intent("b", "r2"), note(Phase.CLOSED, "r1", "a"))
        found = {(a.target, a.open, a.phase) for a in ledger.attempts(NOW - timedelta(days=1))}
        assert found == {("a", False, Phase.CLOSED), ("b", True, Phase.INTENDED)}
        assert [a.target for a in ledger.attempts(NOW + timedelta(days=1))] == ["b"]
        assert [(event.target, phase) for event, phase in ledger.open_faults()] == [("b", Phase.INTENDED)]


def test_frequent_questions_do_not_take_longer_in_a_long_ledger(tmp_path: Path) -> None:
    with opened(File(tmp_path / "simian.db")) as ledger:
        ledger.append(*(note(phase, f"r{n}") for n in range(1000) for phase in (Phase.STUCK, Phase.CLOSED)))
        ledger.append(intent(), note(Phase.STUCK, target="uid-1"))
        (idle,) = ledger.database._idle
        idle.driver_connection.set_progress_handler(lambda: True, 2000)  # ends a statement after 2000 small steps
        later = NOW + timedelta(days=1)
        assert ledger.last_seq() == 2002
        assert ledger.halted() is None
        assert len(ledger.open_faults()) == len(ledger.attempts(later)) == 1
        assert ledger.without_outcome() == []
        assert ledger.first_seq(later) == 0
        assert [event.seq for event in ledger.query(run="r7", phase="closed")] == [16]


@pytest.mark.slow
def test_the_history_of_many_faults_takes_little_memory(tmp_path: Path) -> None:
    """Guards read it before each fault, and what undoes a fault may be long."""
    undo = {"undo": {"before": "a long text" * 200}}
    with opened(File(tmp_path / "simian.db")) as ledger:
        ledger.append(*(replace(event, data=event.data | undo) for event in (intent(f"uid-{n}") for n in range(1000))))
        tracemalloc.start()
        try:
            faults = ledger.attempts(NOW)
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert len(faults) == 1000
    assert peak / len(faults) < 1000


@pytest.mark.slow
def test_a_guard_check_reads_only_new_faults_and_open_ones(tmp_path: Path) -> None:
    with opened(File(tmp_path / "simian.db")) as ledger:
        ledger.append(intent("stuck", "r0"), note(Phase.STUCK, "r0", "stuck"))
        for number in range(500):
            ledger.append(intent(f"uid-{number}"), note(Phase.CLOSED, target=f"uid-{number}"))
        assert len(ledger.attempts(NOW)) == 501
        ledger.append(intent("new"))
        (idle,) = ledger.database._idle
        idle.driver_connection.set_progress_handler(lambda: True, 2000)  # ends a statement after 2000 small steps
        assert [fault.target for fault in ledger.attempts(NOW) if fault.open] == ["stuck", "new"]


def test_a_short_look_back_hides_no_fault_from_a_longer_one(tmp_path: Path) -> None:
    """The first answers come from an empty ledger, as in a new fleet."""
    with opened(File(tmp_path / "simian.db")) as ledger:
        assert ledger.attempts(NOW - timedelta(days=8)) == []
        ledger.append(intent("ended"), note(Phase.CLOSED, target="ended"))
        assert ledger.attempts(NOW + timedelta(hours=1)) == []
        assert [fault.target for fault in ledger.attempts(NOW - timedelta(days=8))] == ["ended"]


def test_faults_that_no_guard_looks_back_at_are_forgotten(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attempts, "MOST_KEPT", 1)
    with opened(File(tmp_path / "simian.db")) as ledger:
        ledger.append(intent("held"), intent("ended"), note(Phase.CLOSED, target="ended"))
        assert len(ledger.attempts(NOW)) == 2
        ledger.reserve(replace(intent("new"), at=NOW + timedelta(days=10)), lambda _a, _h: [], NOW + timedelta(days=2))
        assert [fault.target for fault in ledger.history.faults.values()] == ["held"]
        assert len(ledger.attempts(NOW)) == 3, "they are read again"


@pytest.mark.slow
def test_two_processes_remember_of_faults_what_the_ledger_has(tmp_path: Path) -> None:
    """Each keeps those that have ended, whoever ended them, and however far back it was asked before."""
    chance = Random(7)
    later = (Phase.INJECTED, Phase.STUCK, Phase.REVERTED, Phase.CLOSED, Phase.DENIED)
    with opened(File(tmp_path / "simian.db")) as one, opened(File(tmp_path / "simian.db")) as other:
        for number in range(150):
            now = NOW + timedelta(hours=number)
            writer, reader = chance.sample((one, other), 2)
            still_open = [event for event, _ in writer.open_faults()]
            if still_open and chance.random() < 0.7:
                fault = chance.choice(still_open)
                event = note(chance.choice(later), fault.run, fault.target)
            else:
                event = intent(f"uid-{number}", f"r{number}")
            writer.append(replace(event, at=now))
            since = now - timedelta(hours=chance.choice((1, 30, 200)))
            remembered = reader.attempts(since)
            with reader.database.read() as connection:
                assert remembered == FaultHistory().find(connection, since)
            reader.history.forget(now - timedelta(hours=200))
    assert len(one.history.faults) > 20


def test_the_latest_event_decides_whether_it_is_halted(place: Place) -> None:
    with opened(place) as ledger:
        assert ledger.halted() is None
        ledger.append(note(Phase.HALTED, data={"reason": "incident"}))
        halt = ledger.halted()
        assert halt and (halt.author, halt.reason) == ("tester", "incident")
        ledger.append(note(Phase.RESUMED))
        assert ledger.halted() is None


def test_a_ledger_that_cannot_be_opened_says_why(place: Place, tmp_path: Path) -> None:
    filled(place)
    with pytest.raises(LedgerError, match="not signed with the configured fleet key"):
        opened(place, b"another key altogether")
    with pytest.raises(LedgerError, match="does not exist"):
        opened(File(tmp_path / "nowhere" / "simian.db"))
    with pytest.raises(LedgerError, match=r"sqlite\+pysqlcipher is not supported"):  # it would not be encrypted
        SqlLedger.open("sqlite+pysqlcipher:///simian.db", KEY)


@pytest.mark.parametrize("statement", ["UPDATE events SET actor='x' WHERE seq=3", "DELETE FROM events WHERE seq=3"])
def test_the_database_itself_refuses_to_change_a_row(place: Place, statement: str) -> None:
    filled(place)
    with pytest.raises((psycopg.Error, sqlite3.IntegrityError), match="append-only"):
        place.raw(statement)


def test_a_number_that_is_taken_does_not_mean_that_the_event_is_there(place: Place) -> None:
    filled(place, 1)
    with opened(place) as ledger, pytest.raises(LedgerError) as failed:
        with ledger.database.write() as connection:
            connection.execute("INSERT INTO events SELECT * FROM events")
    assert not isinstance(failed.value, AlreadyThere), "it must be written again"


@pytest.mark.parametrize(
    ("statement", "finding"),
    [
        ("UPDATE events SET actor='forger', hash=replace(hash, '0', '1') WHERE seq=10", "row 10: edited"),
        ("DELETE FROM events WHERE seq=5", "row 5: deleted"),
        ("DELETE FROM events WHERE seq IN (5,6)", "rows 5 to 6: deleted"),
        ("DELETE FROM events WHERE seq>7", "row 8: truncated"),
        ("UPDATE events SET seq=seq+100 WHERE seq=3", "row 3: deleted"),
    ],
)
def test_verify_names_the_row(place: Place, statement: str, finding: str) -> None:
    filled(place)
    place.tamper(statement)
    row, what = finding.split(": ")
    assert any(line.startswith(f"{row}:") and what in line for line in verified(place)), verified(place)


def test_verify_may_leave_out_old_rows_but_not_those_that_it_follows(place: Place) -> None:
    filled(place)
    place.tamper("DELETE FROM events WHERE seq=3", "UPDATE events SET actor='forger' WHERE seq=7")
    with opened(place) as ledger:
        found = {after: [line.partition(":")[0] for line in ledger.verify(after)] for after in (3, 4, 7, 10)}
    assert found == {3: ["row 3", "row 4", "row 7"], 4: ["row 7"], 7: [], 10: []}


COLUMNS = ["run", "actor", "entry", "target", "data", "phase", "at", "config"]


@pytest.mark.slow
@settings(max_examples=25, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(seq=st.integers(1, 8), column=st.sampled_from(COLUMNS))
def test_no_edit_of_any_column_goes_unseen(
    new_place: Callable[[Path], Place], tmp_path_factory: pytest.TempPathFactory, seq: int, column: str
) -> None:
    place = new_place(tmp_path_factory.mktemp("edit"))
    filled(place, 8)
    place.tamper(f"UPDATE events SET {column} = 'x' || substr({column}, 2) WHERE seq={seq}")
    assert any(line.startswith(f"row {seq}:") for line in verified(place))


@pytest.mark.slow
@given(text=st.text(st.characters(codec="utf-8")), number=st.integers(0, 2**60))
def test_the_hash_of_a_row_is_that_of_its_canonical_json(text: str, number: int) -> None:
    row = {"run": text, "data": '{"a":"\x7f"}', "key": None}
    columns = {**row, "previous": "0" * 64, "seq": number}
    expected = hmac.digest(KEY, json.dumps(columns, sort_keys=True, separators=(",", ":")).encode(), "sha256").hex()
    assert add_hash(KEY, row, number, "0" * 64)["hash"] == expected


def test_a_text_that_became_bytes_is_found(tmp_path: Path) -> None:
    """Encoders write bytes as base64, where these are the same text."""
    place = File(tmp_path / "simian.db")
    with opened(place) as ledger:
        ledger.append(note(config="abcd"))
    place.tamper(f"UPDATE events SET config = x'{b64decode('abcd').hex()}'")
    assert any(line.startswith("row 1: edited") for line in verified(place))


def test_a_missing_head_is_reported_and_one_behind_the_ledger_is_not(place: Place) -> None:
    filled(place, 3)
    old = place.head.read_text()
    filled(place, 3)
    place.head.write_text(old)
    assert verified(place) == []
    place.head.unlink()
    assert any("head" in line for line in verified(place))


def test_the_key_of_an_empty_ledger_can_be_changed(place: Place) -> None:
    with opened(place, b"the first key, 16 bytes"):
        pass
    with opened(place) as ledger:
        ledger.append(note())
    assert verified(place) == []


def test_only_its_owner_can_read_the_files(tmp_path: Path) -> None:
    place = File(tmp_path / "simian.db")
    with opened(place) as ledger:
        ledger.append(note())
        found = {file.name: stat.S_IMODE(file.stat().st_mode) for file in tmp_path.iterdir()}
    assert found == {f"simian.db{end}": 0o600 for end in ("", "-wal", "-shm", ".head", ".head.lock")}


def test_files_of_a_released_version_are_closed_to_others_and_stay_open_to_their_group(tmp_path: Path) -> None:
    place = File(tmp_path / "simian.db")
    filled(place, 1)
    files = (place.path, place.head)
    for file in files:
        file.chmod(0o644)
    filled(place, 1)
    assert [stat.S_IMODE(file.stat().st_mode) for file in files] == [0o640, 0o640]


def test_a_network_file_system_is_named_because_sqlite_may_lose_events_there(tmp_path: Path) -> None:
    mounts = tmp_path / "mountinfo"
    mounts.write_text(
        "22 1 0:20 / / rw,relatime shared:1 - ext4 /dev/vda rw\n"
        "31 22 0:44 / /mnt/team rw,relatime shared:2 - nfs4 server:/team rw\n"
        "32 31 0:45 / /mnt/team/local rw,relatime - xfs /dev/vdb rw\n"
    )
    assert network_file_system(Path("/mnt/team/a/simian.db"), mounts) == "nfs4"
    for local in ("/var/simian.db", "/mnt/team/local/simian.db"):
        assert network_file_system(Path(local), mounts) == ""
    assert network_file_system(Path("/mnt/team/a/simian.db"), tmp_path / "none") == ""


def test_a_new_file_has_the_tables_of_a_released_one(tmp_path: Path) -> None:
    def statements(path: Path) -> set[str]:
        raw = sqlite3.connect(path)
        rows = raw.execute("SELECT sql FROM sqlite_master WHERE sql IS NOT NULL").fetchall()
        raw.close()
        return {" ".join(row[0].split()).replace("( ", "(").replace(" )", ")") for row in rows}

    released = sqlite3.connect(tmp_path / "released.db")
    released.executescript(Path("tests/released/crashed_agent/ledger.sql").read_text())
    released.close()
    filled(File(tmp_path / "new.db"), 1)
    assert statements(tmp_path / "new.db") == statements(tmp_path / "released.db")


def test_ledger_with_free_space_is_not_full(place: Place) -> None:
    with SqlLedger.open(place.url, KEY, head=place.head) as ledger:
        assert not ledger.database.is_full()


def test_connection_of_a_read_that_outlasts_the_ledger_is_closed(tmp_path: Path) -> None:
    database = SqliteDatabase(parse_url(f"sqlite:///{tmp_path}/simian.db"))
    with database.read() as connection:
        database.close()
    del database
    with pytest.raises(sqlite3.ProgrammingError, match="closed"):
        connection.execute("SELECT 1")
