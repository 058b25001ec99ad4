"""The *Game day* page plots steps and probes from the ledger on one time axis, and has a text alternative."""

import html
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta

import pytest

from simian_army.agent.game_day_steps import GameDayPlan, Step
from simian_army.app.context import Context, open_context, read_config
from simian_army.console.game_day.headline import headline_of
from simian_army.console.game_day.plots import plots_of
from simian_army.console.game_day.shown_day import ShownDay, read_day
from simian_army.console.game_day.time_line import time_line_of
from simian_army.console.server import open_console
from simian_army.core.events.event import Phase
from simian_army.core.events.fault_events import fault_json
from simian_army.core.model.entities import Fault
from simian_army.features.gameday.log import GameDayLog
from simian_army.report.charts import WIDTH
from simian_army.results.base.measurements import Measurement, Sample, to_data
from simian_army.results.runs.game_day_progress import FOR_PERSON, FOR_RESUME, FOR_TIME, GameDayProgress
from simian_army.testing.fakes import FakeClock
from tests.console.game_days import PAGE
from tests.console.visitor import Reply, Visitor
from tests.report.recording import NOON, Recorder
from tests.stories.shop import Shop

pytestmark = pytest.mark.slow

MINUTE = timedelta(minutes=1)


@dataclass
class Day:
    """Writes a game day to the ledger as its leader does. It starts at noon."""

    context: Context
    recorder: Recorder
    log: GameDayLog
    progress: GameDayProgress | None = None

    def start(self, *steps: Step, name: str = "A day") -> GameDayProgress:
        self.progress = self.log.start(GameDayPlan(name, f"{name}.yaml", name, steps))
        return self.progress

    def hold(self, day: GameDayProgress, number: int) -> None:
        """Start a step whose fault is held for a minute."""
        self.log.start_step(day, number, f"run-{number}")
        fault = Fault("pod-failure", self.recorder.pod, {}, {}, MINUTE)
        intent = fault_json(fault, self.recorder.clock.now() + MINUTE)
        self.recorder.record(f"run-{number}", Phase.INTENDED, self.recorder.pod, **intent, recovery_limit=300)

    def passes(self, day: GameDayProgress, number: int) -> None:
        """Run a step, which takes a minute."""
        self.log.start_step(day, number, f"run-{number}")
        self.recorder.fault(f"run-{number}", outcome="clean", recovered=0)
        self.log.end_step(day, number, "done", "It recovered.")

    def after(self, seconds: float) -> ShownDay:
        self.recorder.clock.advance(seconds)
        assert self.progress
        shown = read_day(self.context, self.progress.id, is_led=True)
        assert shown
        return shown

    def page(self, **query: str) -> Reply:
        with open_console(self.context, port=0) as url:
            return Visitor(url).get(PAGE, **query)


@pytest.fixture
def ledger(shop: Shop) -> Iterator[Day]:
    clock = FakeClock(NOON)
    with open_context(read_config(shop.config), clock=clock, acting="bo@laptop") as context:
        recorder = Recorder(context.ledger)
        recorder.clock = clock
        yield Day(context, recorder, GameDayLog(context.ledger, context.event_factory))


def drawn(shown: ShownDay, number: int) -> list[tuple[str, int, int]]:
    """Return the shapes in the row of a step, each with its seconds after noon."""
    line = time_line_of(shown)
    found = []
    for shape in line.rows[number - 1].chart:
        if shape.tag == "rect":
            left = float(shape.attrib["x"])
            right = left + float(shape.attrib["width"])
        else:
            places = re.findall(r"[MH]([\d.]+)", shape.attrib["d"])
            left = float(places[0])
            right = float(places[-1])
        start, end = (round(line.axis.start + x / WIDTH * line.axis.seconds - NOON.timestamp()) for x in (left, right))
        found.append((shape.attrib["class"], start, end))
    return found


def test_steps_that_are_done_run_and_are_planned_share_one_axis(ledger: Day) -> None:
    day = ledger.start(
        Step(name="first", hold=MINUTE, pause=MINUTE / 2),
        Step(name="second", hold=MINUTE, pause=MINUTE / 3),
        Step(name="third", hold=MINUTE, overlap=True, pause=MINUTE / 6),
        Step(name="fourth"),
    )
    ledger.log.start_step(day, 1)
    assert [drawn(ledger.after(0), number)[-1] for number in (1, 2)] == [("planned", 0, 60), ("planned", 90, 150)]
    ledger.passes(day, 1)
    ledger.log.record_wait(ledger.after(0).progress, FOR_TIME, "a pause of 30 s", NOON + 1.5 * MINUTE)
    pause = headline_of(ledger.after(5))
    assert (pause.word, pause.timer, pause.counts) == ("Pause", "0:25", "until step 2")
    assert drawn(ledger.after(0), 2) == [("pause", 60, 65), ("pause", 65, 90), ("planned", 90, 150)]
    ledger.after(25)
    ledger.hold(day, 2)
    shown = ledger.after(15)
    assert drawn(shown, 1)[0] == ("step", 0, 60)
    assert drawn(shown, 2) == [("step", 90, 105), ("pause", 60, 90), ("planned", 90, 150), ("fault", 90, 105)]
    assert drawn(shown, 3) == [("pause", 150, 170), ("planned", 170, 230)]
    assert drawn(shown, 4) == [("pause", 170, 180), ("planned-once", 180, 180)]
    line = time_line_of(shown)
    held = headline_of(shown)
    assert line.now == pytest.approx(100 * line.axis.share(NOON.timestamp() + 105), abs=0.1)
    assert (held.word, held.timer, held.counts) == ("Step 2 of 4", "0:45", "until the revert")
    assert line.rows[1].chart.get("aria-label") == (
        "Step 2: a pause from 12:01:00 to 12:01:30; ran from 12:01:30 to now; "
        "pod-failure on pod shop/web-1 at 12:01:30, planned until 12:02:30"
    )


def test_a_wait_for_a_person_has_no_known_end_and_the_axis_no_times_behind_it(ledger: Day) -> None:
    day = ledger.start(Step(name="first", hold=MINUTE, ask=True), Step(name="second", hold=MINUTE))
    ledger.passes(day, 1)
    ledger.log.record_wait(ledger.after(0).progress, FOR_PERSON, "step 1 has `pause: ask`", NOON + 61 * MINUTE)
    shown = ledger.after(40)
    assert [shape[:2] for shape in drawn(shown, 2)][:2] == [("waited", 60), ("open-end", 100)]
    assert [tick.label for tick in time_line_of(shown).ticks] == ["12:00:00", "12:00:30", "12:01:00", "12:01:30"]
    assert "waiting for confirmation (duration unknown)" in str(time_line_of(shown).rows[1].chart.get("aria-label"))
    assert "The game day will end if it is still waiting at 13:01:00. 0:40 waited so far" in ledger.page().text


def test_a_day_that_has_ended_has_no_now_and_no_plan(ledger: Day) -> None:
    day = ledger.start(Step(name="first", hold=MINUTE), Step(name="second", hold=MINUTE))
    ledger.passes(day, 1)
    ledger.log.end(day, "interrupted", "stopped before step 2")
    line = time_line_of(shown := ledger.after(3600))
    assert (line.now, drawn(shown, 2), line.rows[1].state.word) == (None, [], "Not started")
    assert line.axis.seconds < 70


def test_the_probes_of_the_day_of_a_step_and_of_its_monkey_are_plotted_with_their_limits(ledger: Day) -> None:
    day = ledger.start(Step(name="first", monkey="pods", hold=MINUTE))
    ledger.hold(day, 1)
    ledger.after(20)
    for run, about, value in ((day.id, {"number": 0}, 40.0), (day.id, {"number": 1}, 1234.0), ("run-1", {}, None)):
        samples = Sample(NOON.timestamp(), 30.0, True), Sample(NOON.timestamp() + 10, value, value and value < 500)
        page = Measurement("page shop", "during", samples, "at most 500 ms", high=500, unit="ms")
        ledger.recorder.record(run, Phase.MEASURED, **to_data(page), **about)
    shown = ledger.after(0)
    axis = time_line_of(shown).axis
    plots = plots_of(shown, axis)
    assert [(plot.owner, plot.value) for plot in plots] == [
        ("the whole game day", "Passing: 40 ms at 12:00:10"),
        ("step 1", "Failing: 1234 ms at 12:00:10"),
        ("monkey pods", "No response at 12:00:10"),
    ]
    shapes = {shape.get("class"): shape.get("d", "") for shape in plots[1].chart}
    ((top, label),) = plots[1].limits
    assert (label, shapes["limit"]) == ("at most 500 ms", f"M0 {top}H{WIDTH}")
    assert shapes["bad"].startswith(f"M{axis.place(NOON.timestamp() + 10)} ")
    assert "from 30 ms to 1234 ms; 1 of 2 samples failed, most recently at 12:00:10" in ledger.page().html


def test_a_probe_that_is_no_longer_measured_shows_its_result(ledger: Day) -> None:
    day = ledger.start(Step(name="first", hold=MINUTE))
    ledger.recorder.steady_state(day.id, "broken", Sample(NOON.timestamp(), 900.0, False), number=1)
    assert "health page shop ✗ Broken For step 1. Slow. Expected: at most 500 ms." in ledger.page().text


def test_the_day_that_runs_is_shown_and_the_others_are_listed_with_their_results(ledger: Day) -> None:
    assert "No game day has run yet" in ledger.page().text
    ledger.start(Step(name="first"), name="Monday")
    failed = ledger.start(Step(name="first"), name="Tuesday")
    ledger.log.end(failed, "bad", "it did not recover")
    page = ledger.page()
    assert "<h1>Monday</h1>" in page.html
    assert "This console cannot check whether that process is still running" in page.text
    assert f"✗ Failed Tuesday 2026-03-04 12:00 UTC, by bo@laptop Report for {failed.id}" in page.text
    assert "Failed It did not recover. Read the report" in ledger.page(day=failed.id).text
    assert "The ledger has no game day “day-x”" in ledger.page(day="day-x").text


def test_a_day_of_the_first_version_has_no_plan_and_is_shown_too(ledger: Day) -> None:
    ledger.recorder.record("day-old", Phase.GAMEDAY, what="begun", name="Long ago", steps=2)
    ledger.recorder.record("day-old", Phase.GAMEDAY, what="step", number=1)
    assert "Step 1 of 2" in ledger.page().text
    ledger.recorder.clock.advance(timedelta(days=2).total_seconds())
    assert "Long ago ? Interrupted" in ledger.page().text


def test_what_tenants_wrote_stays_text(ledger: Day) -> None:
    text = "\"'><script>alert(1)</script>`<b>`"
    day = ledger.start(Step(name=text, fault=text, target=text), Step(name=text), name=text)
    ledger.log.start_step(day, 1)
    ledger.log.end_step(day, 1, "done", text)
    ledger.log.record_wait(ledger.after(1).progress, FOR_PERSON, text, NOON + MINUTE)
    ledger.recorder.record(
        day.id,
        Phase.MEASURED,
        **to_data(Measurement(text, "during", (Sample(NOON.timestamp(), 1, True),), text, high=2, unit=text)),
    )
    for page in (ledger.page(), ledger.page(day=text)):
        assert not re.search("<script>|<b>|\"'>", page.html)
        assert text in html.unescape(page.html)


def test_a_fault_that_a_halt_has_ended_is_planned_anew_behind_the_wait(ledger: Day) -> None:
    day = ledger.start(Step(name="first", hold=MINUTE, overlap=True, ask=True), Step(name="second"))
    ledger.hold(day, 1)
    ledger.log.record_wait(ledger.after(0).progress, FOR_PERSON, "it asks", NOON + 60 * MINUTE)
    assert headline_of(ledger.after(10)).text.endswith("Step 1 is still running. Held until 12:01:00 UTC.")
    ledger.recorder.record("run-1", Phase.REVERTED, ledger.recorder.pod, why="halted")
    ledger.log.end_step(day, 1, "halted", "It was halted.", is_due=True)
    ledger.log.record_wait(ledger.after(0).progress, FOR_RESUME, "halted by bo", NOON + 60 * MINUTE)
    shapes = drawn(ledger.after(10), 1)
    assert {("fault", 0, 10), ("waited", 10, 20)} <= set(shapes)
    ((_, start, end),) = [shape for shape in shapes if shape[0] == "planned"]
    assert (start > 20, end - start) == (True, 60)
