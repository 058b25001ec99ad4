"""Faults without an outcome, and groups that stay blocked after a failure until it is analysed."""

from collections.abc import Sequence
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.entities import Decision, Halt
from simian_army.ledger.fault_tables import OutcomeRows, follow_step
from simian_army.ledger.ledger import SqlLedger
from simian_army.ledger.rows import step_of
from tests.ledger.places import NOW, Place, intent, note, opened

LONG_AGO = NOW - timedelta(days=400)


def begun(target: str = "a", run: str = "r1", **more: object) -> AuditEvent:
    """Return an intent whose outcome will be judged."""
    return note(Phase.INTENDED, run, target, data={**intent().data, "recovery_limit": 300.0}, **more)


def judged(outcome: str, target: str = "a", **more: object) -> AuditEvent:
    data = {"outcome": outcome, "detail": "1 of 4 ready", "group": "g", "kind": "pod-evict"}
    return note(Phase.JUDGED, "r1", target, key=f"judged/r1/{target}", data=data, **more)


def stopped(ledger: SqlLedger) -> list[Attempt]:
    """Return the attempts that stop a group, however long ago they were."""
    return [attempt for attempt in ledger.attempts(NOW + timedelta(days=9999)) if attempt.stopped]


def waiting(ledger: SqlLedger) -> list[tuple[str, str | None]]:
    """Return each target whose fault has no outcome yet, and what ended the fault."""
    return [(event.target, str(ended.phase) if ended else None) for event, ended in ledger.without_outcome()]


def test_a_fault_waits_for_its_outcome_with_what_ended_it(place: Place) -> None:
    with opened(place) as ledger:
        ledger.append(begun("a"), begun("b"), begun("c"), begun("d"))
        ledger.append(intent("without a limit"), begun("dry run", dry_run=True))
        assert waiting(ledger) == [("a", None), ("b", None), ("c", None), ("d", None)]
        ledger.append(note(Phase.REVERTED, target="a"), note(Phase.STUCK, target="b"), note(Phase.DENIED, target="c"))
        assert waiting(ledger) == [("a", "reverted"), ("b", "stuck"), ("d", None)]
        ledger.append(judged("clean"))
        assert waiting(ledger) == [("b", "stuck"), ("d", None)]
        assert ledger.verify() == []


def test_a_bad_outcome_stops_its_group_until_it_is_analysed(place: Place) -> None:
    seen: list[Attempt] = []

    def recheck(recent: Sequence[Attempt], _halt: Halt | None) -> list[Decision]:
        seen.extend(recent)
        return [Decision("recovery", False, "")]

    with opened(place) as ledger:
        ledger.append(begun(at=LONG_AGO), note(Phase.CLOSED, target="a", at=LONG_AGO), judged("bad", at=LONG_AGO))
        (attempt,) = stopped(ledger)
        assert (attempt.run, attempt.group, attempt.kind, attempt.at) == ("r1", "g", "pod-evict", LONG_AGO)
        assert attempt.stopped and (attempt.stopped.since, attempt.stopped.outcome) == (LONG_AGO, "1 of 4 ready")
        ledger.reserve(begun("b", "r2"), recheck)
        assert seen == [attempt], "it is seen inside the transaction too"
        ledger.append(note(Phase.ANALYSED, "another"))
        assert stopped(ledger) == [attempt]
        ledger.append(note(Phase.ANALYSED, "r1"))
        assert stopped(ledger) == []
        ledger.append(begun("c"), judged("fine, trust me", "c"))
        assert len(stopped(ledger)) == 1, "an unknown outcome is a bad one"
        assert ledger.verify() == []


@pytest.mark.parametrize(
    "forgery",
    ["DELETE FROM lines", "UPDATE lines SET judged = 0", "INSERT INTO lines VALUES ('r9', 'x', 1, 2)"],
)
def test_a_stopped_group_that_is_not_as_the_events_say_is_found(place: Place, forgery: str) -> None:
    with opened(place) as ledger:
        ledger.append(begun(), note(Phase.CLOSED, target="a"), judged("bad"))
        assert ledger.verify() == []
        place.raw(forgery)
        (problem,) = ledger.verify()
        assert problem.startswith("lines: the row for run r")
        assert problem.endswith("does not match the ledger's events")


def test_a_ledger_of_the_version_before_is_migrated(place: Place) -> None:
    with opened(place):
        place.raw("DROP TABLE lines", "UPDATE alembic_version SET version_num = '0001'")
    with opened(place) as ledger:
        assert waiting(ledger) == []
        ledger.append(begun(), note(Phase.CLOSED, target="a"), judged("bad"))
        assert len(stopped(ledger)) == 1


PHASES = st.sampled_from([Phase.INTENDED, Phase.DENIED, Phase.REVERTED, Phase.STUCK, Phase.JUDGED, Phase.ANALYSED])


@given(st.lists(st.tuples(PHASES, st.sampled_from("ab"), st.sampled_from(["r1", "r2"]), st.booleans()), max_size=25))
def test_the_rows_follow_the_events(story: list[tuple[Phase, str, str, bool]]) -> None:
    rows: OutcomeRows = {}
    state: dict[tuple[str, str], str] = {}
    for seq, (phase, target, run, clean) in enumerate(story, 1):
        data = {"recovery_limit": 300} if phase is Phase.INTENDED else {"outcome": "clean" if clean else "bad"}
        event = note(phase, run, "" if phase is Phase.ANALYSED else target, seq=seq, data=data)
        follow_step(rows, step_of(event))
        if phase is Phase.INTENDED:
            state[run, target] = "waits"
        elif phase is Phase.ANALYSED:
            state = {key: value for key, value in state.items() if key[0] != run or value == "waits"}
        elif phase in (Phase.DENIED, Phase.JUDGED):
            state.pop((run, target), None)
        if phase is Phase.JUDGED and not clean:
            state[run, target] = "stopped"
        assert {key: "stopped" if judged_at else "waits" for key, (_, judged_at) in rows.items()} == state


def test_the_last_bad_outcome_of_a_monkey_is_before_a_known_row(place: Place) -> None:
    with opened(place) as ledger:
        assert ledger.last_bad_outcome("pods") == 0
        ledger.append(note(Phase.JUDGED, target="uid-1", data={"outcome": "bad"}))
        ledger.append(note(Phase.JUDGED, "r2", "uid-2", data={"outcome": "clean"}))
        assert ledger.last_bad_outcome("pods") == 1
        ledger.append(note(Phase.ANALYSED), note(Phase.ANALYSED, "another run"))
        assert (ledger.last_bad_outcome("pods"), ledger.last_bad_outcome("nodes")) == (3, 0)


def test_outcomes_are_those_of_whole_runs(place: Place) -> None:
    with opened(place) as ledger:
        for run in ("r1", "r2", "r1", "r3"):
            ledger.append(note(Phase.JUDGED, run, "uid"), note(run=run))
        rows = [event.seq for event in ledger.outcomes("pods", after=2, to=6)]
        assert rows == [1, 3, 5], "the first is of the same run as the third"
        assert [event.seq for event in ledger.outcomes("pods", after=6)] == [7]
        assert not ledger.outcomes("nodes", after=0)


@pytest.mark.parametrize("settlement", [judged("clean"), note(Phase.ANALYSED)], ids=["outcome", "analysis"])
def test_unknown_event_blocks_its_target_until_its_run_is_settled(place, settlement):
    with opened(place) as ledger:
        ledger.append(begun(), note("throttled", target="a"))
        assert [phase for _, phase in ledger.open_faults()] == ["throttled"]
        ledger.append(note(Phase.REVERTED, target="a"))
        assert [attempt.blocked for attempt in stopped(ledger)] == [("g",)]
        ledger.append(settlement)
        assert stopped(ledger) == []
        assert ledger.verify() == []


def test_a_failed_eviction_is_unrecovered_until_it_ends_even_if_it_is_analysed(place: Place) -> None:
    def unrecovered() -> list[str]:
        return [attempt.target for attempt in ledger.attempts(LONG_AGO) if attempt.is_unrecovered]

    def evicted(target: str) -> AuditEvent:
        return note(Phase.INTENDED, "r1", target, data={**begun().data, "undo": None})

    held = note(Phase.INTENDED, "r1", "held", data={**begun().data, "undo": {}})
    with opened(place) as ledger:
        ledger.append(evicted("failed"), evicted("waiting"), evicted("unclear"), held)
        assert unrecovered() == []
        ledger.append(judged("bad", "failed"), judged("inconclusive", "unclear"), judged("bad", "held"))
        assert unrecovered() == ["failed"]
        ledger.append(note(Phase.ANALYSED, "r1"))
        assert unrecovered() == ["failed"]
        ledger.append(note(Phase.CLOSED, target="failed"))
        assert unrecovered() == []


def test_unknown_outcome_stays_blocked_when_another_workload_is_analysed(place: Place) -> None:
    analysis = note(Phase.FOUND, key="workload-analysed/r1/2/other", data={"workload": "other"})
    with opened(place) as ledger:
        ledger.append(begun(), note(Phase.CLOSED, target="a"), judged("from a later release"), analysis)
        assert [attempt.blocked for attempt in stopped(ledger)] == [("g",)]


def test_ended_fault_awaits_its_verdict_until_that_is_stored(place: Place) -> None:
    def awaited() -> list[str]:
        return [attempt.target for attempt in ledger.attempts(LONG_AGO) if attempt.verdict_due]

    with opened(place) as ledger:
        ledger.append(begun("ended"), begun("active"), intent("restarted caller"))
        ledger.append(note(Phase.CLOSED, target="ended"), note(Phase.CLOSED, target="restarted caller"))
        assert awaited() == ["ended"]
        ledger.append(judged("clean", "ended"))
        assert awaited() == []
