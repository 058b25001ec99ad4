"""An earlier key verifies the rows and head files from before its rotation, and nothing after it."""

from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.events.payloads.fleet import RotationData
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.key_ids import key_id
from simian_army.ledger.head import Head, HeadFile
from simian_army.ledger.keys import FleetKeys
from simian_army.ledger.ledger import _INSERT, SqlLedger
from simian_army.ledger.rows import add_hash, to_row
from tests.ledger.places import KEY, Place, filled, note, opened

NEW = b"the key that replaces it"
NEWEST = b"the key of the next year"


def with_keys(place: Place, key: bytes, *earlier: bytes, head: Path | None = None) -> SqlLedger:
    return SqlLedger.open(place.url, key, earlier_keys=earlier, head=head or place.head)


def rotate(place: Place, key: bytes, *earlier: bytes) -> None:
    with with_keys(place, key, *earlier) as ledger:
        data = RotationData(old_key=key_id(ledger.key_in_force()), new_key=key_id(key))
        ledger.append(note(Phase.ROTATED, data=data.data))
        ledger.append(note())


def forge_row(ledger: SqlLedger, key: bytes) -> int:
    head = ledger.head()
    with ledger.database.write() as connection:
        connection.execute_many(_INSERT, [add_hash(key, to_row(note()), head.seq + 1, head.hash)])
    return head.seq + 1


def test_history_verifies_after_two_rotations(place: Place) -> None:
    filled(place)
    rotate(place, NEW, KEY)
    rotate(place, NEWEST, KEY, NEW)
    with with_keys(place, NEWEST, NEW, KEY) as ledger:
        assert [ledger.verify(after) for after in (0, 5, 11, 13)] == [[]] * 4
        assert ledger.head_file.read().key_id == key_id(NEWEST)


def test_earlier_key_stays_in_force_until_the_rotation_is_recorded(place: Place) -> None:
    filled(place)
    with with_keys(place, NEW, KEY) as ledger:
        ledger.append(note(Phase.HALTED))
        assert ledger.verify() == []
    with opened(place, KEY) as ledger:
        assert ledger.verify() == []


def test_process_with_a_retired_key_cannot_write(place: Place) -> None:
    filled(place)
    with opened(place, KEY) as running:
        rotate(place, NEW, KEY)
        with pytest.raises(LedgerError, match="has been rotated"):
            running.append(note())
    with pytest.raises(LedgerError, match="has been rotated"):
        with_keys(place, KEY, NEW)


@pytest.mark.parametrize("forger", [KEY, NEW])
def test_earlier_key_verifies_no_row_after_the_rotation(place: Place, forger: bytes) -> None:
    filled(place)
    rotate(place, NEW, KEY)
    rotate(place, NEWEST, NEW, KEY)
    with with_keys(place, NEWEST, NEW, KEY) as ledger:
        seq = forge_row(ledger, forger)
        assert [problem.partition(":")[0] for problem in ledger.verify()] == [f"row {seq}"]
        assert len(ledger.verify(after=seq - 1)) == 1
    with pytest.raises(LedgerError, match="not signed"):
        with_keys(place, NEWEST, NEW, KEY)


def test_earlier_key_verifies_only_head_files_from_before_the_rotation(place: Place, tmp_path: Path) -> None:
    filled(place)
    laptop = tmp_path / "laptop.head"
    laptop.write_text(place.head.read_text())
    forged = tmp_path / "forged.head"
    HeadFile(forged, FleetKeys(KEY)).create(Head(99, "a row that was never written"))
    rotate(place, NEW, KEY)
    with with_keys(place, NEW, KEY, head=laptop) as ledger:
        assert ledger.verify() == []
    with with_keys(place, NEW, KEY, head=forged) as ledger:
        assert ledger.unrecorded_loss() is None
        assert "retired" in ledger.verify()[0]


def test_first_key_verifies_no_row_of_the_second(place: Place) -> None:
    filled(place)
    rotate(place, NEW, KEY)
    with with_keys(place, NEWEST, NEW, KEY) as ledger:
        seq = forge_row(ledger, KEY)
        assert [problem.partition(":")[0] for problem in ledger.verify()] == [f"row {seq}"]


def test_verification_names_a_missing_earlier_key(place: Place) -> None:
    filled(place)
    rotate(place, NEW, KEY)
    with with_keys(place, NEW) as ledger:
        assert "earlier_keys" in ledger.verify()[-1]
