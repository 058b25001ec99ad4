"""Follow a run that `simian once` or `simian inject` has started in this process, and print its progress."""

import threading
from typing import TYPE_CHECKING

from simian_army.actions.lead_fleet import wait_until_settled
from simian_army.agent.approvals import POLL_INTERVAL as APPROVAL_POLL_INTERVAL
from simian_army.app.build import App
from simian_army.cli.runs.requested_run import REVERT_HINT, countdown_for, still_pending_text
from simian_army.cli.runs.run_options import RunOptions
from simian_army.core.events.event import ENDS, AuditEvent, Phase
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.features.resilience.cli.monkey_tests import ActivityPrinter, is_routine_test_event
from simian_army.results.runs.view import view_ended_run, view_run
from simian_army.terminal import output
from simian_army.terminal.events import print_event, print_measuring_gap
from simian_army.terminal.runs import print_events, print_run
from simian_army.terminal.stops import halt_text

if TYPE_CHECKING:
    from simian_army.engine.model import FiredRun


def follow(app: App, fired: FiredRun, options: RunOptions, stop: threading.Event) -> None:
    """Wait for any approvals, and then for the run's faults to end. Return early if ``stop`` is set."""
    if not options.as_json:
        _print_run(app, fired, options)
    still_pending = _wait_for_approval(app, fired, options, stop)
    if not options.as_json:
        _print_approved(app, fired, still_pending=still_pending)
        _print_effects(app, fired.run.id, options)
    _wait_for_end(app, fired.run.id, options, stop)
    if not (options.as_json or stop.is_set()):
        print_ends(app, fired.run.id, options)


def print_measuring_gaps(app: App, monkey: ConfiguredMonkey, fired: FiredRun, options: RunOptions) -> None:
    """Print what a real run of `simian inject` could not measure, given its dry run."""
    from simian_army.actions.inject import find_unmeasured

    for checked in fired.taken:
        for gap in find_unmeasured(app, monkey, checked.fault):
            print_measuring_gap(gap, has_counters=app.context.loaded.settings.has_counters, as_json=options.as_json)


def _print_run(app: App, fired: FiredRun, options: RunOptions) -> None:
    halt = app.engine.context.halts.last_read().halt
    if halt and not fired.denied:  # otherwise the denials already mention the halt
        output.say(halt_text(halt), "red")
    print_run(fired, app.kinds, verbose=options.verbose)


def _wait_for_approval(app: App, fired: FiredRun, options: RunOptions, stop: threading.Event) -> bool:
    """Inject faults as they are approved, until ``--wait`` expires. Return whether any faults are still pending."""
    if not fired.waiting:
        return False

    clock = app.context.clock
    longest = options.approval_wait
    deadline = clock.monotonic() + longest.total_seconds()
    approvals = app.approval_watcher(fired.run.id)
    until = clock.now() + longest
    countdown = countdown_for(app.context, options)
    record = view_ended_run(list(app.context.ledger.query(run=fired.run.id))).record
    approvals.run_once()
    while approvals.waiting() and not stop.is_set() and clock.monotonic() < deadline:
        countdown.show_approval(record, until)
        clock.wait(stop, max(0.0, min(APPROVAL_POLL_INTERVAL, deadline - clock.monotonic())))
        approvals.run_once()
    if options.injection and stop.is_set():  # otherwise an agent could inject the fault later, with nobody watching
        app.fault_holder.end(fired.run.id, "the command was interrupted")
        approvals.run_once()
    return bool(approvals.waiting())


def _print_approved(app: App, fired: FiredRun, *, still_pending: bool) -> None:
    for event in _events_to_print(app, fired.run.id) if fired.waiting else ():
        if event.target and event.phase in (Phase.INJECTED, Phase.DENIED):
            print_event(event)
    if still_pending:
        output.say(f"  {still_pending_text()}", "cyan")


def _print_effects(app: App, run_id: str, options: RunOptions) -> None:
    """Print whether each of the run's faults had an observable effect."""
    held_targets = {held.fault.target.id for held in app.fault_holder.active.held(run_id)}
    effects = [
        event
        for event in _events_to_print(app, run_id)
        if event.phase is Phase.NO_EFFECT or (event.phase is Phase.OBSERVED and event.target in held_targets)
    ]
    print_events(effects, verbose=options.verbose)


def _wait_for_end(app: App, run_id: str, options: RunOptions, stop: threading.Event) -> None:
    """Wait until the run's faults have ended, showing a countdown meanwhile."""
    context = app.context
    countdown = countdown_for(app.context, options)
    activities = ActivityPrinter()

    def show() -> None:
        view = view_run(list(context.ledger.query(run=run_id)), context.clock.now(), is_led=True)
        if not options.as_json:
            activities.show(view.record, verbose=options.verbose)
        countdown.show_run(view, REVERT_HINT, "reverted")

    wait_until_settled(app, run_id, stop, show)


def print_ends(app: App, run_id: str, options: RunOptions) -> None:
    """Print how each of the run's faults ended.

    Denied faults are skipped, because they have already been printed.
    """
    ends = [event for event in _events_to_print(app, run_id) if event.target and event.phase in ENDS - {Phase.DENIED}]
    print_events(ends, verbose=options.verbose)


def _events_to_print(app: App, run_id: str) -> list[AuditEvent]:
    events = list(app.context.ledger.query(run=run_id))
    record = view_ended_run(events).record
    return [event for event in events if not is_routine_test_event(event, record)]
