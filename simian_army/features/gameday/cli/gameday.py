"""``simian gameday``: run the steps in a game day file in order, and write a report."""

from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any

import typer

from simian_army.agent.game_day_steps import GameDayPlan
from simian_army.app.context import open_context, read_config
from simian_army.config.gameday import load_gameday
from simian_army.core.fault_options import LONGEST_HOLD
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.remote_user import remote_user
from simian_army.core.util.text import span
from simian_army.core.util.threads import in_background, stop_on_signals
from simian_army.core.util.values import replace
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.cli.screen import Screen
from simian_army.features.gameday.cli.seat import Seat, watch_day
from simian_army.features.gameday.leader import DayOptions
from simian_army.features.gameday.log import AlreadyLed, GameDayLog
from simian_army.features.gameday.running_steps import POLL_INTERVAL
from simian_army.features.gameday.start import lead_day
from simian_army.features.gameday.waits import DEFAULT_PATIENCE
from simian_army.results.base.result import Result
from simian_army.terminal import output
from simian_army.terminal.fail_on import FailOnOption, run_test
from simian_army.terminal.keyboard import has_keyboard
from simian_army.terminal.options import (
    DEFAULT_CONFIG,
    AsJson,
    ConfigFile,
    DryRun,
    Reason,
    ReportFiles,
    Verbose,
    Waive,
    as_paths,
    check_writable,
)

WAIT_HELP = (
    "How long to wait for an operator at `pause: ask` or after a halt. Defaults to 1h in a terminal and 0s otherwise. "
    "With 0s, `pause: ask` is not allowed, and a halt ends the game day."
)


def gameday(
    file: Annotated[
        Path,
        typer.Argument(metavar="FILE", help="The game day file, or - for stdin. `simian suggest` generates one."),
    ],
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    from_step: Annotated[
        int | None, typer.Option("--from", metavar="STEP", help="Start at this step, and skip the earlier ones.")
    ] = None,
    patience: Annotated[str | None, typer.Option("--wait", metavar="DURATION", help=WAIT_HELP)] = None,
    restart: Annotated[
        bool,
        typer.Option(
            "--restart",
            help="If an earlier run of this game day crashed, start from the first step instead of resuming.",
        ),
    ] = False,
    waive: Waive = None,
    reason: Reason = "",
    dry_run: DryRun = False,
    report: ReportFiles = None,
    fail_on: FailOnOption = None,
    verbose: Verbose = False,
    as_json: AsJson = False,
) -> int:
    """Run the steps of a game day in order, until one has an unexpected result. All guards apply to each step.

    Ctrl-C reverts all faults. If the game day is already running, this command only watches it, and Ctrl-C does not
    stop it. If an earlier run of the game day crashed, this command resumes that run. Use `simian day` to control the
    game day from another terminal. If you redirect stdout without --json, a Markdown report is written to stdout at the
    end, and progress goes to stderr.
    """
    if reason and not waive:
        raise UsageError("--reason explains a waiver; add --waive cooldown or --waive hours, or omit --reason")
    options = DayOptions(from_step, restart, dry_run, _patience(patience))
    loaded = read_config(config)
    plan = load_gameday(file, known_names(loaded))
    reports = as_paths(report)
    for report_file in reports:
        check_writable(report_file)
    with open_context(loaded) as context, stop_on_signals() as stop:
        cause = "Ctrl-C or a lost connection" if remote_user() else "Ctrl-C or a signal"
        options = replace(
            options, stopped_by=f"{context.event_factory.actor} ({cause})", waiver=context.waiver(waive, reason)
        )
        screen = Screen(context, stop, as_json, reports, verbose)
        tests = [(step.monkey, step.target) for step in plan.steps]
        return run_test(context, lambda: _lead_or_watch(screen, plan, options), fail_on, tests)


def _lead_or_watch(screen: Screen, plan: GameDayPlan, options: DayOptions) -> Result:
    with screen.showing():
        try:
            return _lead(screen, plan, options)
        except AlreadyLed as other:
            code = watch_day(screen, other.day)
            day = GameDayLog(screen.context.ledger, screen.context.event_factory).read(other.day)
            return replace(day.verdict, exit_code=code)


def _patience(text: str | None) -> timedelta | None:
    if text is None:
        return DEFAULT_PATIENCE if has_keyboard() else None
    try:
        patience = parse_duration(text)
    except (ValueError, OverflowError) as error:
        raise UsageError(f"--wait: {error}") from error
    if patience > LONGEST_HOLD:
        raise UsageError(f"--wait: {text} is too long: the maximum is {span(LONGEST_HOLD)}")
    return patience or None


def _lead(screen: Screen, plan: GameDayPlan, options: DayOptions) -> Result:
    """Run the game day in a background thread while showing its progress, and return its result."""
    begun: Future[str] = Future()
    led = in_background(
        lambda: lead_day(screen.context, plan, replace(options, on_begin=begun.set_result), screen.stop)
    )
    try:
        with output.working("preparing the game day ..."):
            wait(list[Future[Any]]((begun, led)), return_when=FIRST_COMPLETED)
        shown = _show(Seat.take(screen, begun.result(), _remark(screen, options)), led) if begun.done() else None
    except BaseException:  # a game day must not continue unattended after its display has failed
        screen.stop.set()
        raise
    finally:
        wait([led])
    final = led.result()
    if final != shown:
        screen.print_result(final)
    return final


def _show(seat: Seat, led: Future[Result]) -> Result | None:
    """Show the game day's progress until it ends, and return its result.

    Return None if the game day's thread exits without recording a result.
    """
    while True:
        is_over = bool(wait([led], POLL_INTERVAL).done)
        with suppress(LedgerError):  # the game day's own thread handles ledger errors
            seat.look()
        if seat.follower.day.result:
            return seat.screen.print_end(seat.follower.day)
        if is_over:
            return None


def _remark(screen: Screen, options: DayOptions) -> str:
    if not (options.dry_run or screen.context.loaded.settings.dry_run):
        return "Ctrl-C reverts everything"
    reason = "" if options.dry_run else " (dry_run: true in the configuration)"
    return f"dry run{reason}: no faults are injected, but each step is checked as if the earlier ones had run"
