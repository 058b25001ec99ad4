"""Save the reports of `simian once`."""

from collections.abc import Sequence
from pathlib import Path

from simian_army.actions.report import read_views
from simian_army.app.context import Context
from simian_army.core.events.event import AuditEvent
from simian_army.features.resilience.report.formats import write
from simian_army.report.runs import report_run
from simian_army.terminal.report_files import save_reports


def save_run_reports(context: Context, events: Sequence[AuditEvent], files: Sequence[Path]) -> None:
    """Write the report of the run with these events to each file."""
    save_reports(report_run(read_views(context).of(events), context.loaded.settings.fleet), files, write)
