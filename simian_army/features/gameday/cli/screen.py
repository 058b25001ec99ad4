"""Display a game day's progress.

Progress is read from the ledger, so every terminal shows the same output.
"""

import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, redirect_stdout
from functools import partial
from pathlib import Path

from msgspec import Struct, field

from simian_army.actions.report import read_views
from simian_army.app.context import Context
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.game_days import DayStartData, GameDayData, NoteData, StepEndData, WaitData
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import replace
from simian_army.features.gameday.follower import Follower
from simian_army.features.gameday.json_output import report
from simian_army.features.gameday.report import read_report
from simian_army.report.formats import Format, render
from simian_army.results.base.result import ANY, REFUSED, Result
from simian_army.results.explain.denials import without_reasons
from simian_army.results.runs.game_day_progress import (
    DAY_STARTED,
    FOR_RESUME,
    FOR_TIME,
    NOTED,
    ORDERED,
    STEP_ENDED,
    STEP_STARTED,
    WAITS,
    GameDayProgress,
    order_of,
    order_text,
    state_of,
)
from simian_army.results.runs.game_days import (
    CUT_SHORT,
    DONE,
    SKIPPED,
    STOPPED,
    UNANSWERED,
    ended_step_result,
)
from simian_army.results.runs.view import RunView, view_ended_run
from simian_army.results.runs.view_reader import RunViews
from simian_army.terminal import output
from simian_army.terminal.countdown import Countdown
from simian_army.terminal.events import print_denied, print_event, print_waiver_offer
from simian_army.terminal.report_files import save_reports
from simian_army.terminal.result import print_result


class Screen(Struct):
    """Prints a game day's progress and result. With ``as_json``, only the result goes to stdout.

    If printing fails, ``stop`` is set, which ends the game day as Ctrl-C would. The error is raised later, once all
    faults have been reverted.

    - ``reports``: the files to write the full report to.
    - ``_announced``: the steps that have been shown as started, but not yet as finished.
    - ``_deferred``: the numbers of the ended steps that have no result yet, by run ID.
    """

    context: Context
    stop: threading.Event
    as_json: bool = False
    reports: Sequence[Path] = ()
    verbose: bool = False
    _countdown: Countdown | None = None
    _announced: set[int] = field(default_factory=set)
    _deferred: dict[str, int] = field(default_factory=dict)
    _errors: list[OSError] = field(default_factory=list)
    _ended: str = ""

    @contextmanager
    def showing(self) -> Iterator[None]:
        """Set up the output for a game day, so that ``simian gameday FILE > report.md`` captures only the report.

        If stdout is a file or a pipe, progress goes to stderr inside the ``with`` block, and the report goes to stdout
        when the block ends. This does not apply with ``--json``.
        """
        self._countdown = Countdown(self.context.clock, self.context.zone, output.note if self.as_json else output.say)
        is_piped = not self.as_json and sys.stdout is not None and not sys.stdout.isatty()  # None if a shell closed it
        with redirect_stdout(sys.stderr) if is_piped else nullcontext():
            yield
        if is_piped and self._ended:
            found = read_report(self.context, list(self.context.ledger.query(run=self._ended)))
            self._print(lambda: output.document(render(found, Format.MARKDOWN)))
        if self._errors:
            raise self._errors[0]

    def print_beginning(self, day: GameDayProgress, remark: str) -> None:
        """Print the game day's ID and name, followed by a ``remark`` such as "Ctrl-C reverts everything"."""
        resumed = f", resumed (interruption {day.resumed})" if day.resumed else ""
        first = f", from step {day.first}" if day.first > 1 else ""
        self.say(f"game day {day.id}{resumed}{first}: {day.name}", "bold")
        self.say(remark)

    def print_news(self, follower: Follower) -> None:
        """Print the game day's events since the last call.

        Raises:
            LedgerError: the ledger cannot be read.
        """
        for event in follower.news():
            if event.phase in (Phase.GAMEDAY, Phase.INTENDED):
                self._print_deferred()
            if event.phase is Phase.GAMEDAY:
                self._print_progress(follower, event)
            elif event.target and not self.as_json:
                self._print(partial(print_event, event))

    def count_down(self, follower: Follower) -> None:
        """Show the time remaining in the current fault or pause. Call this repeatedly."""
        if countdown := self._countdown:
            self._print(lambda: countdown.show(*follower.waiting(self.context.clock.now())))

    def print_end(self, day: GameDayProgress) -> Result:
        """Print the game day's result, write any report files, and return the result."""
        context = self.context
        why = day.why
        self._ended = day.id
        found = report(day, read_views(context), context.loaded.settings.fleet)
        if self.as_json:
            self._print(lambda: output.dump(found))
        for step in day.steps.values():  # each step's reason was printed when it ended
            if step.state == DONE and step.why == why:
                why = "The only step went as expected."
            elif step.state != DONE and step.why:
                why = why.replace(f" {step.why}", "")
        self.print_result(replace(day, why=why).verdict)
        left = next((n for n in range(1, len(day.planned) + 1) if day.step(n).state not in (DONE, SKIPPED)), 0)
        was_halted = any(step.halts for step in day.steps.values() if step.state == day.result != DONE)
        was_held_up = day.result in (CUT_SHORT, UNANSWERED, STOPPED) or was_halted
        if left > 1 and was_held_up and not (day.dry_run or day.key):
            self.say(
                f"to run the remaining steps as a new game day: `{simian('gameday {} --from {}', day.file, str(left))}`"
            )
        if left and not (self.as_json or day.key):
            self._print(partial(self._offer_waiver, day, left))
        self.say(f"`{simian('report {}', day.id)}` has the details")
        if self.reports:
            save_reports(read_report(context, list(context.ledger.query(run=day.id))), self.reports, render, found)
        return day.verdict

    def print_result(self, result: Result, before: str = "") -> None:
        """Print the result of a game day or step as text. With ``--json``, print nothing."""
        if not self.as_json:
            self._print(lambda: print_result(result, before, verbose=self.verbose))

    def announce(self, text: str, style: str = "bold") -> None:
        """Print a progress message. With ``--json``, it goes to stderr."""
        self._print(lambda: output.note(text) if self.as_json else output.say(text, style))

    def say(self, text: str, style: str = "") -> None:
        """Print a line of text. With ``--json``, print nothing."""
        if not self.as_json:
            self._print(lambda: output.say(text, style))

    def _offer_waiver(self, day: GameDayProgress, first: int) -> None:
        """If a waiver would allow the denied steps, print the command that continues at step ``first``."""
        denied = [step.run for step in day.steps.values() if step.state == REFUSED and step.run]
        runs = [view_ended_run(list(self.context.ledger.query(run=run))).record for run in denied]
        first = day.first if day.dry_run else first  # later steps of a dry run depend on the earlier ones
        options = (f" --from {first}" if first > 1 else "") + (" --dry-run" if day.dry_run else "")
        print_waiver_offer(simian(f"gameday {{}}{options}", day.file), runs)

    def _print_progress(self, follower: Follower, event: AuditEvent) -> None:
        data = GameDayData.of(event)
        day = follower.day
        what = data.what
        if what == STEP_STARTED:
            self._announce_step(day, data.number)
        elif what == STEP_ENDED:
            self._print_step(follower, event)
        elif what == ORDERED:
            self.announce(order_text(order_of(event)), "yellow")
        elif what == NOTED:
            self.announce(NoteData.of(event).note)
        elif what == WAITS and (waits_for := WaitData.of(event).waits_for) != FOR_TIME:
            awaited = "the halt to be lifted, then for confirmation" if waits_for == FOR_RESUME else "an operator"
            self.announce(f"waiting for {awaited} ({data.why}); next step: {day.title(data.number)}")
        elif what == DAY_STARTED and DayStartData.of(event).is_resumed:
            self.announce(f"{event.actor} resumed the game day after an interruption")

    def _announce_step(self, day: GameDayProgress, number: int) -> None:
        planned = day.planned[number - 1]
        hold = f", held for {planned.hold:g} s" if planned.hold else ""
        name = planned.name
        what = f"{planned.what}{hold}"
        self._announced.add(number)
        self.announce(f"step {number} of {len(day.planned)}: {f'{name} ({what})' if name else what}")

    def _print_step(self, follower: Follower, ended: AuditEvent) -> None:
        """Print the result of a finished step, along with any targets that the guards denied."""
        data = StepEndData.of(ended)
        number = data.number
        state = state_of(data.state)
        has_started = number in self._announced
        if not has_started:
            self._announce_step(follower.day, number)
        self._announced.remove(number)
        if self.as_json:
            return
        run = view_ended_run(follower.runs.get(follower.latest.get(number, ""), ()) if has_started else ()).record
        expect = follower.day.expectation(number)
        self._print(lambda: print_denied(run.summary, with_change=state != DONE or expect == ANY))
        for row in run.summary.not_eligible:
            self.say(f"     denied  {row.count} not eligible, {row.guard}: {row.reason}", "cyan")
        if state == DONE and run.injected and self._defer(number, run.run):
            return
        run.dry_run = follower.day.dry_run or bool(run.would_be_injected)
        run.alerts = data.alerts
        result = ended_step_result(state, data.why, run, expect)
        self.print_result(without_reasons(result, run), f"step {number}: ")

    def _defer(self, number: int, run: str) -> bool:
        """If the game day's probes can still change a step's result, print that instead, and return True."""
        view = self._view(run)
        if view.result is None:
            self._deferred[run] = number
            self.print_result(view.shown, f"step {number}: ")
        return view.result is None

    def _print_deferred(self) -> None:
        for run, number in list(self._deferred.items()):
            view = self._view(run)
            if view.result:
                del self._deferred[run]
                self.print_result(without_reasons(view.result, view.record), f"step {number}: ")

    def _view(self, run: str) -> RunView:
        return RunViews(self.context.ledger, self.context.clock.now()).of(list(self.context.ledger.query(run=run)))

    def _print(self, action: Callable[[], None]) -> None:
        try:
            action()
        except OSError as error:  # for example, a closed pipe
            self._errors.append(error)
            self.stop.set()
