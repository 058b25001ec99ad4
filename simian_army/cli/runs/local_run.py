"""Execute `simian once` or `simian inject` in this process when no agent is running."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from simian_army.actions.lead_fleet import Leadership, leading, start_run
from simian_army.app.build import add_engine
from simian_army.app.fleet import Fleet
from simian_army.cli.runs.run_options import RunOptions
from simian_army.core.events.ledger_outage import ledger_gone
from simian_army.core.events.payloads.older_keys import with_todays_keys
from simian_army.core.model.entities import Target
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.threads import stop_on_signals
from simian_army.results.runs.view import view_ended_run
from simian_army.terminal import output

if TYPE_CHECKING:
    from simian_army.results.base.result import Result


def run_here(fleet: Fleet, monkey: ConfiguredMonkey, options: RunOptions) -> Result:
    """Run a monkey in this process, wait until its faults have ended, and return the result."""
    with ExitStack() as reporting, ExitStack() as on_error:
        with add_engine(fleet) as app, stop_on_signals(app.stopping, on_hangup=True) as stop:
            with leading(app, "the command was interrupted") as leadership:
                on_warnings = partial(_print_warnings, options, set[str]())
                fired = start_run(app, leadership, monkey, options.target, on_warnings)
                reporting.enter_context(_reporting_outage(fired.run.id, leadership))
                output.clear()
                summary = {"run": fired.run.id, **with_todays_keys(fired.summary().data)}
                if options.as_json:
                    on_error.callback(output.dump, summary)  # on an error, scripts still learn what was injected
                # The code that prints is loaded only now, so that it does not delay the injection.
                from simian_army.cli.runs import local_progress, requested_run

                if options.injection and fired.run.dry_run:
                    local_progress.print_measuring_gaps(app, monkey, fired, options)
                local_progress.follow(app, fired, options, stop)
            if stop.is_set() and not options.as_json:
                local_progress.print_ends(app, fired.run.id, options)
        events = list(app.context.ledger.query(run=fired.run.id))
        on_error.pop_all()
    view = view_ended_run(events)
    view.record.error = view.record.error or fired.error  # a run that never began has no events
    result = requested_run.print_run_result(app.context, view, options, leadership.not_reverted, summary)
    if options.reports and events:
        from simian_army.cli.runs.reports import save_run_reports

        save_run_reports(app.context, events, options.reports)
    return result


@contextmanager
def _reporting_outage(run: str, leadership: Leadership) -> Iterator[None]:
    """Report a ledger error as an unknown result. The block must include the final reverts."""
    try:
        yield
    except LedgerError as error:
        raise ledger_gone(error, f"run {run}", may_be_active=leadership.not_reverted > 0) from error


def _print_warnings(options: RunOptions, warned: set[str], target: Target, warnings: Sequence[str]) -> None:
    """Print the warnings about a fault before it is injected."""
    from simian_army.terminal.runs import print_first_warnings

    if not options.as_json:
        print_first_warnings(warned, str(target), warnings, verbose=options.verbose)
