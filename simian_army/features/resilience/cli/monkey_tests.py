"""Print the progress and results of a resilience monkey's run, which may test several workloads at the same time."""

from collections.abc import Sequence
from datetime import date

from msgspec import Struct, field

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, join_first, tally
from simian_army.core.util.values import replace
from simian_army.results.base.run_record import RunRecord
from simian_army.results.runs.view import RunView
from simian_army.terminal import output
from simian_army.terminal.events import TESTING, print_row
from simian_army.terminal.runs import FEW

ROUTINE = frozenset({Phase.INJECTED, Phase.OBSERVED, Phase.TESTED, Phase.REVERTED})
"""The events of a test that goes as planned. Its activities and results are printed instead."""


class ActivityPrinter(Struct):
    """Prints a row whenever a workload's test moves on to another activity."""

    _printed: dict[str, str] = field(default_factory=dict)

    def show(self, record: RunRecord, *, verbose: bool) -> None:
        """Print the activities that are new. Those of several workloads would fill the screen, and need ``verbose``."""
        if record.fired.eligible > 1 and not verbose:
            return
        for test in record.injected:
            if test.activity and test.activity != self._printed.get(test.target):
                self._printed[test.target] = test.activity
                print_row(TESTING, f"{test.name}  {test.activity}")


def is_routine_test_event(event: AuditEvent, record: RunRecord) -> bool:
    """Return True for an event that would describe a resilience test as a fault that is injected and reverted."""
    fault = record.faults.get(event.target)
    return fault is not None and fault.is_test and event.phase in ROUTINE


def print_test_results(view: RunView, today: date, *, verbose: bool) -> None:
    """Print a workload's results and fixes, as `simian test` does. ``today`` dates the suggested exemptions.

    Several workloads are only summarised, unless ``verbose`` is set.
    """
    record = view.record
    if len(record.test_reports) > 1 and not verbose:
        if record.dry_run:
            _summarise_plans(record.test_reports)
        else:
            _summarise_results(view)
        return

    for report in record.test_reports:
        from simian_army.features.resilience.cli.printer import ProgressPrinter  # slow to import

        shown = report if record.dry_run else replace(report, expected=0.0)  # the tests are over, so omit the estimate
        ProgressPrinter(today).finish_report(shown, is_dry_run=record.dry_run)


def _summarise_plans(reports: Sequence[ResilienceReport]) -> None:
    if len(reports) > output.MAX_ROWS:
        output.say(f"{counted(len(reports), 'workload')} would be tested.")
    else:
        rows = ((report.name, join_first([test.heading for test in report.tests], FEW)) for report in reports)
        output.table(("WORKLOAD", "PLANNED TESTS"), rows)
    output.say("Add --verbose to see each workload's plan.")


def _summarise_results(view: RunView) -> None:
    rows = []
    for fault in view.faults:
        if report := fault.record.report:
            label = fault.result.label if fault.result else fault.stage
            rows.append((report.name, label, _weaknesses(report)))
    if len(rows) > output.MAX_ROWS:
        output.say(f"{counted(len(rows), 'workload')}: {tally(label for _, label, _ in rows)}.")
        if weaknesses := tally(f"with {weakness}" for _, _, found in rows for weakness in found):
            output.say(f"Weaknesses: {weaknesses}.")
    else:
        cells = ((name, label, join_first(found, 1)) for name, label, found in rows)
        output.table(("WORKLOAD", "RESULT", "WEAKNESSES"), cells)
    output.say(f"For each workload's results and fixes: `{simian('report {}', view.record.run)}`")


def _weaknesses(report: ResilienceReport) -> list[str]:
    """Return the distinct IDs of the weaknesses that have no exemption."""
    found = (weakness for test in report.tests for weakness in test.weaknesses)
    return list(dict.fromkeys(weakness.id for weakness in found if not weakness.exempt))
