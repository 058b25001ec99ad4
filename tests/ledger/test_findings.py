"""A finding is stored once, but every run that reported it still lists it."""

import pytest

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.util.errors import LedgerError
from simian_army.ledger.ledger import SqlLedger
from simian_army.monitoring.event_listeners import OncePerEvent
from tests.ledger.places import Place, note, opened


def findings(run: str, targets: str, detail: str = "has no probe") -> list[AuditEvent]:
    """Return a finding for each letter in ``targets``."""
    return [note(Phase.FOUND, run, target, data={"detail": detail, "state": "fix"}) for target in targets]


def listed(ledger: SqlLedger, run: str) -> str:
    return "".join(sorted(event.target for event in ledger.query(run=run, phase=Phase.FOUND)))


def test_each_run_lists_exactly_its_own_findings(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simian_army.ledger.findings._BATCH", 2)
    runs = {"first": "abcd", "same": "abcd", "again": "abcd", "fixed": "acd", "new": "acde", "one": "b", "twice": "aab"}
    with opened(place) as ledger:
        for run, targets in runs.items():
            ledger.append_findings(findings(run, targets))

        assert {run: listed(ledger, run) for run in runs} == runs
        assert [event.target for event in ledger.read({"run": "again"}, newest_first=True)] == list("dcba")
        assert [event.run for event in ledger.read_runs({"again"})] == ["again"] * 4
        assert ledger.verify() == []


def test_unchanged_run_adds_one_row_even_after_a_partial_run(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append_findings(findings("first", "abcd"))
        ledger.append_findings(findings("partial", "b"))
        before = ledger.last_seq()
        ledger.append_findings(findings("unchanged", "abcd"))
        assert ledger.last_seq() == before + 1


def test_changed_finding_leaves_the_earlier_run_as_it_was(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append_findings(findings("first", "a", "has 1 replica"))
        ledger.append_findings(findings("second", "a", "has 2 replicas"))
        details = [event.data["detail"] for run in ("first", "second") for event in ledger.query(run=run)]
    assert details == ["has 1 replica", "has 2 replicas"]


def test_runs_of_earlier_releases_are_listed_unchanged(place: Place) -> None:
    with opened(place) as ledger:
        stored = ledger.append(*findings("old", "ab"))
        ledger.append_findings(findings("new", "ab"))
        assert tuple(ledger.query(run="old")) == stored
        assert listed(ledger, "new") == "ab"


def test_failed_write_does_not_affect_later_runs(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append_findings(findings("first", "a"))
        with pytest.raises(LedgerError):
            ledger.append_findings(findings("failed", "ab\0"))
        ledger.append_findings(findings("next", "ab"))
        assert (listed(ledger, "failed"), listed(ledger, "next")) == ("", "ab")


def test_listeners_receive_each_finding_of_each_run_once(place: Place) -> None:
    received = list[AuditEvent]()
    once = OncePerEvent([received.append])
    with opened(place) as ledger:
        ledger.listeners = [once.handle]
        for run in ("1", "2", "3"):
            ledger.append_findings(findings(run, "ab"))
        for event in ledger.with_all_findings(ledger.query()):  # the leader also reads what it wrote
            once.handle(event)
    assert [event.run + event.target for event in received] == ["1a", "1b", "2a", "2b", "3a", "3b"]
