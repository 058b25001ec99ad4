"""The head file shows that the ledger has lost rows, and remains as evidence until the loss is recorded."""

import json
from pathlib import Path

import pytest

from simian_army.core.events.event import Phase
from simian_army.core.model.entities import Decision
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.lost_rows import RECORD_KEY
from tests.ledger.places import KEY, NOW, Place, filled, intent, note, opened, verified


def lose_rows(place: Place, after: int) -> None:
    place.tamper(*(f"DELETE FROM {table} WHERE seq > {after}" for table in ("events", "open_faults", "lines")))


def record_loss(ledger: SqlLedger) -> None:
    ledger.append(note(Phase.RESUMED, key=RECORD_KEY + ledger.head().hash))


def can_inject(ledger: SqlLedger) -> bool:
    stored, _ = ledger.reserve(intent(), lambda _attempts, halt: [Decision("halt", halt is None, "")])
    return stored is not None


def test_running_process_keeps_the_evidence_and_injects_nothing(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append(*[note()] * 5)
        evidence = place.head.read_text()
        lose_rows(place, after=2)
        for _ in range(5):
            ledger.append(note(run="later"))
        assert place.head.read_text() == evidence
        assert not can_inject(ledger)
    assert len(verified(place)) == 1


def test_reader_warns(place: Place, caplog: pytest.LogCaptureFixture) -> None:
    filled(place)
    lose_rows(place, after=4)
    with opened(place) as ledger:
        assert ledger.last_seq() == 4
    assert "lost rows up to row 10" in caplog.text


def test_one_record_covers_every_older_head_file(place: Place, tmp_path: Path) -> None:
    filled(place)
    laptop = tmp_path / "laptop.head"
    laptop.write_text(place.head.read_text())
    filled(place)
    lose_rows(place, after=4)
    with opened(place) as ledger:
        record_loss(ledger)
    assert verified(place) == []
    with SqlLedger.open(place.url, KEY, head=laptop) as ledger:
        assert ledger.verify() == []
        assert can_inject(ledger)


@pytest.mark.parametrize("kept", [6, 4], ids=["after the record", "including the record"])
def test_record_does_not_cover_a_later_loss(place: Place, kept: int) -> None:
    filled(place)
    lose_rows(place, after=4)
    with opened(place) as ledger:
        record_loss(ledger)
        ledger.append(*[note(run="later")] * 3)
        lose_rows(place, after=kept)
        assert not can_inject(ledger)


@pytest.mark.parametrize("has_first_row", [True, False], ids=["head file of today", "head file of a079dea73"])
def test_new_ledger_gets_a_new_head_file(place: Place, has_first_row: bool) -> None:
    filled(place)
    if not has_first_row:
        fields = json.loads(place.head.read_text())
        place.head.write_text(json.dumps({key: fields[key] for key in ("seq", "hash", "mac")}))
    lose_rows(place, after=0)
    with opened(place) as ledger:
        ledger.append(note(run="new"))
        assert can_inject(ledger)
        assert ledger.head_file.read().seq == 2
        (problem,) = ledger.verify()
        assert str(ledger.head_file.previous) in problem
        ledger.head_file.previous.unlink()
        assert ledger.verify() == []


@pytest.mark.parametrize("content", [None, "[]", '{"seq": 99, "hash": "a", "mac": "b"}'])
def test_missing_or_unverifiable_head_file_blocks_nothing(place: Place, content: str | None) -> None:
    filled(place)
    lose_rows(place, after=4)
    place.head.write_text(content) if content else place.head.unlink()
    with opened(place) as ledger:
        assert ledger.update_head_file() is None
        assert can_inject(ledger)


def test_head_file_follows_the_rows_of_other_machines(place: Place, tmp_path: Path) -> None:
    filled(place, 3)
    with opened(place) as leader, SqlLedger.open(place.url, KEY, head=tmp_path / "laptop.head") as laptop:
        laptop.append(note(Phase.HALTED))
        assert leader.update_head_file() is None
        lose_rows(place, after=3)
        assert leader.update_head_file()


def test_lost_faults_leave_the_cached_history(place: Place) -> None:
    filled(place, 3)
    with opened(place) as ledger:
        ledger.append(intent("lost"))
        assert len(ledger.attempts(NOW)) == 1
        lose_rows(place, after=3)
        assert ledger.attempts(NOW) == []
