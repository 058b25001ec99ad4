"""A monkey with stages affects more targets after enough passing runs, and fewer after a failure."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.severity import BAD, CLEAN, INCONCLUSIVE, is_bad_outcome
from simian_army.core.util.amounts import Amount
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.fleet.ramp_up import (
    DecidingRuns,
    Exposure,
    RunOutcome,
    Stages,
    StageTracker,
    exposure,
    run_outcomes,
)
from tests.engine.fakes import NOW

STAGES = Stages((Amount(1), Amount.parse("5%"), Amount.parse("34%")), 3)


def results(text: str) -> list[RunOutcome]:
    """``..x.`` are two clean runs, a bad one and a clean one."""
    return [RunOutcome(f"r{number}", letter == ".") for number, letter in enumerate(text)]


@pytest.mark.parametrize(
    ("runs", "stage", "clean_in_a_row"),
    [
        ("", 0, 0),
        ("..", 0, 2),
        ("...", 1, 0),
        ("..x..", 0, 2),
        (".........", 2, 3),
        ("......x", 1, 0),
        ("......x...", 2, 0),
        ("......xxxxx...", 1, 0),
    ],
)
def test_clean_runs_in_a_row_lead_to_the_next_stage_and_a_bad_one_back(
    runs: str, stage: int, clean_in_a_row: int
) -> None:
    position = STAGES.at(results(runs))
    assert (position.stage, position.clean_runs) == (stage, clean_in_a_row)


@pytest.mark.parametrize(("step", "eligible", "limit"), [(3, 100, 3), ("5%", 19, 1), ("5%", 59, 2), ("100%", 7, 7)])
def test_a_percentage_is_of_all_eligible_targets_rounded_down_but_at_least_one(
    step: object, eligible: int, limit: int
) -> None:
    assert Amount.parse(step).at_most(eligible) == limit


def test_the_limit_of_a_run_says_why() -> None:
    limit = exposure(STAGES, results("...."), 100)
    assert limit.as_json() == {
        "stage": 2,
        "of": 3,
        "limit": 5,
        "why": "5% is allowed (advanced one stage after 3 passing runs, most recently r2); "
        "the next stage requires 3 consecutive passing runs (1 so far)",
    }
    assert str(limit).startswith("stage 2 of 3, concurrent targets limited to 5: 5% is allowed")
    assert (limit.cap(10), limit.cap(2)) == (5, 2)
    assert "moved back one stage after run r4 failed" in exposure(STAGES, results("....x"), 100).why
    assert (Exposure().as_json(), Exposure().cap(10)) == (None, 10), "without stages there is no limit"


def outcomes(*results: str) -> list[AuditEvent]:
    """``a clean`` is a clean outcome of run a."""
    named = [result.partition(" ") for result in results]
    return [
        AuditEvent(NOW, run, Phase.JUDGED, "test", dry_run=False, data={"outcome": outcome}, seq=seq)
        for seq, (run, _, outcome) in enumerate(named, 1)
    ]


def test_a_run_is_clean_once_all_its_faults_are_and_bad_with_the_first_bad_one() -> None:
    events = outcomes("a clean", "b clean", "b bad", "c ")
    assert run_outcomes(events, ()) == [
        RunOutcome("a", clean=True, seq=1),
        RunOutcome("b", clean=False, seq=3),
        RunOutcome("c", clean=False, seq=4),
    ]
    assert run_outcomes(events[:2], {"a"}) == [RunOutcome("b", clean=True, seq=2)], (
        "a fault of run a has no outcome yet"
    )


def test_an_inconclusive_run_neither_widens_nor_narrows_the_next_one() -> None:
    events = outcomes("a clean", f"a {INCONCLUSIVE}", f"b {INCONCLUSIVE}", "b bad")
    assert run_outcomes(events, ()) == [RunOutcome("b", clean=False, seq=4)]
    assert [event.run for event in events if is_bad_outcome(event)] == ["b"]


def random_history(random: Random, *, bad: float) -> Iterator[AuditEvent]:
    """Yield the events of two monkeys: each run has up to three faults, whose outcomes come among those of others."""
    waiting: list[AuditEvent] = []
    stopping: list[AuditEvent] = []
    for number in range(200):
        entry = random.choice(["pods", "pods", "nodes"])
        for target in range(random.choice([1, 1, 3])):
            event = AuditEvent(NOW, f"r{number}", Phase.INTENDED, "me", entry, f"{number}-{target}", dry_run=False)
            waiting.append(event)
            yield replace(event, data={"recovery_limit": 300})
        while waiting and random.random() < 0.7:
            event = waiting.pop(random.randrange(len(waiting)))
            outcome = random.choices([BAD, INCONCLUSIVE, CLEAN], [bad, 0.05, 1])[0]
            yield replace(event, phase=Phase.JUDGED, data={"outcome": outcome})
            if outcome == BAD:
                stopping.append(event)
        if stopping and random.random() < 0.3:
            yield replace(stopping.pop(0), phase=Phase.ANALYSED, target="")


def read_whole(ledger: SqlLedger, entry: str, stages: Stages) -> Exposure:
    pending = {intent.run for intent, _ in ledger.without_outcome()}
    return exposure(stages, run_outcomes(list(ledger.query(phase=Phase.JUDGED, entry=entry)), pending), 100)


@pytest.mark.slow
@pytest.mark.parametrize("bad", [0, 0.02, 0.3])
@pytest.mark.parametrize("steps", [1, 3])
def test_the_stage_is_the_same_as_after_reading_all_runs(tmp_path: Path, steps: int, bad: float) -> None:
    stages = Stages(tuple(map(Amount, range(1, steps + 1))), 2)
    configured = {"pods": stages, "nodes": stages}
    events = list(random_history(Random(steps), bad=bad))
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"k" * 32) as ledger:
        agent = StageTracker(ledger, configured, span=4)
        for start in range(0, len(events), 5):
            ledger.append(*events[start : start + 5])
            command = StageTracker(ledger, configured, span=4)
            for entry in configured:
                assert command.of(entry, 100) == agent.of(entry, 100) == read_whole(ledger, entry, stages)


def test_of_a_long_history_few_runs_are_read(tmp_path: Path) -> None:
    with SqlLedger.open(f"sqlite:///{tmp_path / 'simian.db'}", b"k" * 32) as ledger:
        clean = AuditEvent(NOW, "", Phase.JUDGED, "me", "pods", "uid", dry_run=False, data={"outcome": CLEAN})
        ledger.append(*(replace(clean, run=f"r{number}") for number in range(500)))
        runs = DecidingRuns(ledger, "pods", Stages((Amount(1), Amount(2)), 2), span=10).results(())
        assert [result.run for result in runs] == [f"r{number}" for number in range(10)]
