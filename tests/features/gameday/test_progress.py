"""A game day's progress and step results are derived from the ledger's events."""

import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.core.events.event import AuditEvent, EventFactory, Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Fault, Target
from simian_army.core.util.errors import AlreadyThere, Refused
from simian_army.features.gameday.halts import HaltHistory
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.runner import GameDayRunner
from simian_army.features.gameday.running_steps import RunningSteps, StepExecutor
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.base.result import ANY, INJECTED, REFUSED
from simian_army.results.base.run_record import read_record
from simian_army.results.explain.denials import without_reasons
from simian_army.results.runs.game_day_progress import GameDayProgress
from simian_army.results.runs.game_days import DONE, step_result
from simian_army.testing.fakes import FakeClock

NOON = datetime(2026, 3, 4, 12, tzinfo=UTC)
PLAN = GameDayPlan("a day", "day.yaml", "digest", (Step(monkey="pods"),))


def event(phase: Phase, target: str = "web-1", minutes: float = 0, **data: Any) -> AuditEvent:
    """Return an event of one run; without a target it is about the whole run."""
    about = {"target": {"name": f"pod shop/{target}"}} if target else {}
    at = NOON + timedelta(minutes=minutes)
    return AuditEvent(at, "run", phase, "ann", "pods", target, dry_run=False, data={**about, **data})


def intended(target: str = "web-1", hold: float = 300) -> AuditEvent:
    """Return the intent of a fault that is held for 5 minutes."""
    deadline = NOON + timedelta(seconds=hold)
    return event(Phase.INTENDED, target, kind="pod-evict", deadline=deadline.isoformat(), hold=hold)


SEEN = event(Phase.OBSERVED, detail="cordoned")
REVERTED = event(Phase.REVERTED, minutes=5)
REVERTED_EARLY = event(Phase.REVERTED, minutes=1, why="halted by bob")
CLEAN = event(Phase.JUDGED, outcome="clean")
BAD = event(Phase.JUDGED, outcome="bad", detail="3 of 4 are ready")
DENIED = event(Phase.DENIED, "", taken=0, spared=[{"guard": "opt-in", "reason": "no label", "count": 3}], drawn=[])
NO_TARGET = event(Phase.DENIED, "", taken=0, candidates=0, eligible=0, want=0, spared=[], drawn=[])
SELECTS_NONE = event(Phase.DENIED, "", taken=0, candidates=3, eligible=3, want=0, spared=[], drawn=[])
DRY_RUN = event(Phase.SKIPPED, reason="dry run")


def denied_by(*guards: str) -> AuditEvent:
    verdicts = [{"guard": guard, "allowed": False, "reason": "no"} for guard in guards]
    return event(Phase.DENIED, "", taken=0, drawn=[{"name": "pod shop/web-1", "verdicts": verdicts}])


@pytest.mark.parametrize(
    ("events", "expected", "state", "why"),
    [
        ([intended(), SEEN, REVERTED, CLEAN], INJECTED, DONE, "Held for 5 min, then reverted."),
        ([intended(), SEEN, REVERTED, CLEAN], REFUSED, "injected", "pod shop/web-1"),
        ([intended(), REVERTED, BAD], ANY, "bad", "3 of 4 were ready"),
        ([intended(), REVERTED_EARLY, CLEAN], INJECTED, "cut short", "halted by bob"),
        ([intended(), event(Phase.STUCK, detail="forbidden")], INJECTED, "stuck", "forbidden"),
        ([intended(hold=0), event(Phase.UNKNOWN, detail="no answer"), BAD], INJECTED, "unknown", "no answer"),
        (
            [intended(), event(Phase.DENIED, reason="the lease is lost"), DENIED],
            INJECTED,
            "refused",
            "the lease is lost",
        ),
        ([DENIED], REFUSED, DONE, "As expected, no fault was injected. 3 not eligible, opt-in"),
        ([denied_by("halt")], REFUSED, "refused", "but it was blocked only by a halt"),
        ([denied_by("halt")], ANY, "refused", "but it was blocked only by a halt"),
        ([denied_by("halt", "quorum")], REFUSED, DONE, "quorum: no"),
        (
            [NO_TARGET],
            REFUSED,
            "refused",
            "expected to be denied, but no guard denied it. No fault was injected. No target was found.",
        ),
        ([NO_TARGET], ANY, "refused", "No target was found."),
        (
            [SELECTS_NONE],
            REFUSED,
            "refused",
            "No fault was injected. The monkey's `mode` setting selects 0 of 3 eligible targets.",
        ),
        ([DRY_RUN], REFUSED, "injected", "pod shop/web-1"),
        ([event(Phase.FAILED, "", error="the cluster is away")], REFUSED, "failed", "the cluster is away"),
        ([event(Phase.DENIED, "", taken=0, reports=True)], INJECTED, DONE, "Found no problem"),
    ],
)
def test_a_step_is_compared_with_what_was_expected(
    events: list[AuditEvent], expected: str, state: str, why: str
) -> None:
    found = step_result(read_record(events, all_injected=True), expected)
    assert found.state == state
    assert why.lower() in " ".join((found.reason, *found.explanation.details)).lower()


def test_only_reasons_that_were_printed_are_left_out() -> None:
    for events, reason in (
        ([DENIED], "No fault was injected, for the reasons above."),
        ([SELECTS_NONE], "No fault was injected. The monkey's `mode` setting selects 0 of 3 eligible targets."),
        ([NO_TARGET], "No fault was injected. No target was found."),
    ):
        record = read_record(events, all_injected=True)
        assert without_reasons(step_result(record, INJECTED), record).reason == reason


def test_a_step_is_over_when_all_its_faults_are() -> None:
    for events, all_injected, over in (
        ([intended(), REVERTED], True, False),
        ([intended(), REVERTED, CLEAN], True, True),
        ([intended(), REVERTED, CLEAN], False, False),
        ([intended(), intended("web-2"), REVERTED, CLEAN], True, False),
        ([intended(), event(Phase.STUCK)], True, True),
        ([event(Phase.PENDING, approve="kubectl"), DENIED], True, False),
    ):
        assert read_record(events, all_injected=all_injected).over is over


def test_a_step_was_cut_short_unless_all_its_faults_lasted_to_their_end() -> None:
    assert read_record([intended()]).cut_short, "more may have been planned"
    assert read_record([intended(), REVERTED_EARLY], all_injected=True).cut_short
    assert not read_record([intended(), REVERTED], all_injected=True).cut_short


@pytest.fixture
def log(tmp_path: Path) -> Iterator[GameDayLog]:
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        yield GameDayLog(ledger, EventFactory(FakeClock(), "ann"))


def run_day(
    log: GameDayLog, plan: GameDayPlan, day: GameDayProgress, executor: StepExecutor, stop: threading.Event
) -> GameDayProgress:
    clock = log.event_factory.clock
    halts = HaltHistory(log.ledger)
    steps = RunningSteps(plan, log, executor, lambda *_: None, clock, stop, day, halts)
    return GameDayRunner(steps).run()


def test_a_game_day_is_found_again_and_a_dry_run_of_it_is_another_one(log: GameDayLog) -> None:
    day = log.start(PLAN)
    log.start_step(day, 1, "first-run")
    log.resume(day, PLAN)
    log.start_step(day, 1, "second-run")
    found = log.unfinished(PLAN)
    assert found
    assert (found.id, found.resumed, found.step(1).runs) == (day.id, 1, ["first-run", "second-run"])
    assert GameDayLog(log.ledger, log.event_factory, dry_run=True).unfinished(PLAN) is None
    log.end(day, "done", "")
    assert log.unfinished(PLAN) is None


@pytest.mark.slow
def test_a_pause_goes_on_after_an_interruption(log: GameDayLog) -> None:
    clock = FakeClock()
    started = list[datetime]()
    log = GameDayLog(log.ledger, EventFactory(clock, "ann"))
    plan = GameDayPlan("a day", "day.yaml", "digest", (Step(monkey="pods", pause=timedelta(hours=1)), Step()))

    class NoPods:
        def run_step(self, step: Step, day: GameDayProgress, number: int) -> None:
            started.append(clock.now())
            raise Refused("there are no pods")

        def inject_approved(self) -> None: ...

        def revert(self, runs, why):
            return []

    day = log.start(plan)
    log.start_step(day, 1)
    log.end_step(day, 1, "done", "")
    paused = clock.now()
    clock.advance(600)
    assert (
        run_day(log, plan, day, NoPods(), threading.Event()).why == "step 2 did not go as expected. There are no pods."
    )
    assert started == [paused + timedelta(hours=1)]


def test_a_recovery_that_is_seen_later_does_not_undo_a_bad_outcome(log: GameDayLog) -> None:
    web = Target("kubernetes", "pod", "web-1", "web-1", "shop", "shop/Deployment/web", None, {})
    fault = Fault("pod-evict", web, {}, None, timedelta(0))
    recovered = replace(CLEAN, key="judged/run/web-1")

    log.ledger.append(event(Phase.INTENDED, **fault_json(fault, NOON), recovery_limit=300))
    log.record_bad_outcome("run", "web-1", "the steady state was violated")
    with pytest.raises(AlreadyThere):
        log.ledger.append(recovered)

    (attempt,) = log.ledger.attempts(NOON)
    assert attempt.stopped
    assert (attempt.group, attempt.stopped.outcome) == ("shop/Deployment/web", "the steady state was violated")


def test_a_day_that_could_not_revert_everything_names_the_command_that_does(log: GameDayLog) -> None:
    stop = threading.Event()

    class AgentThatDies:
        """Injects a fault, and is gone when it should revert it."""

        def run_step(self, step: Step, day: GameDayProgress, number: int) -> None:
            log.start_step(day, number, "run")
            log.ledger.append(intended())
            stop.set()

        def inject_approved(self) -> None: ...

        def revert(self, runs, why):
            return runs

    day = run_day(log, PLAN, log.start(PLAN), AgentThatDies(), stop)
    assert day.result == "interrupted"
    assert "faults were left active" in day.why
