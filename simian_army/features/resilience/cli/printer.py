"""Print the results of resilience tests while they run: only the essentials, or with every detail."""

from datetime import date
from typing import Any

from msgspec import Struct, field

from simian_army.core.model.entities import Decision
from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest, Weakness, is_local
from simian_army.core.model.resilience.names import TEST_ENV
from simian_army.core.model.resilience.nouns import CONTAINER
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.features.resilience.actions.repeats import Repeater
from simian_army.features.resilience.cli.fixes import print_fixes
from simian_army.features.resilience.cli.progress import ProgressLine
from simian_army.features.resilience.cli.table import print_table
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.results.base.result import Result, ResultKind
from simian_army.results.base.run_record import RunRecord
from simian_army.results.explain.denials import without_reasons
from simian_army.results.resilience.discovery import SCHEDULED
from simian_army.results.resilience.result import annotate_command
from simian_army.results.resilience.skipped_checks import skipped_checks
from simian_army.results.resilience.untested import PROBE_CHECKS
from simian_army.terminal import output
from simian_army.terminal.result import COLORS, print_test_result
from simian_army.terminal.runs import print_summary

OPTING_IN = (
    "Opting in allows one extra pod of this workload. The pod gets no traffic, but is a real replica: it runs the init "
    f"containers and connects to the real dependencies. The workload also needs the annotation {TEST_ENV}. "
    "If one more replica is safe, run:"
)
GITOPS = "If you deploy with GitOps, commit the label to the manifest instead, or the next sync may remove it."

_ROW_COLORS = {str(word): color for word, color in COLORS.items()}


class ProgressPrinter(Struct):
    """Prints each result of a run as soon as it is known. ``today`` dates the exemptions that it suggests.

    Without the ``options`` of ``simian test``, it prints every detail. ``printed`` is the number of finished tests
    printed so far, or None until the opening has been printed.
    """

    today: date
    options: TestOptions = TestOptions(verbose=True)
    repeater: Repeater | None = None
    printed: int | None = None
    line: ProgressLine = field(default_factory=ProgressLine)
    _seen_notes: set[str] = field(default_factory=set)
    _closing_notes: list[str] = field(default_factory=list)
    _weaknesses: set[tuple[str, str]] = field(default_factory=set)

    def show(self, record: RunRecord) -> None:
        """Print the new results and the current activity of a run in progress."""
        for fault in record.injected:
            self.show_report(fault.report, fault.activity)

    def show_report(self, report: ResilienceReport | None, activity: str) -> None:
        """Print the new results in a report, and the current activity."""
        if report and self.options.as_json:
            self._note_risks(report)
            self._note_weaknesses(report)
        elif report:
            self._print_tests(report, report.finished)
            for running in filter(_has_confirmed_weaknesses, report.tests[report.finished :]):
                self._print_weaknesses(running)
        if report and report.position:
            self.line.update(report.position, activity)
        else:
            self.line.update(None, activity or ("cleaning up" if report and report.finished else "starting"))

    def finish(self, record: RunRecord, found: Result) -> None:
        """Print the results that have not been shown yet, the dependency table, the fixes and the overall result."""
        for report in record.test_reports:
            self.finish_report(report, is_dry_run=record.dry_run)
        if not record.test_reports and record.summary:
            print_summary(record.summary, record.run, verbose=True)
        print_test_result(without_reasons(found, record))

    def finish_report(self, report: ResilienceReport, *, is_dry_run: bool) -> None:
        """Print one report's remaining results, its dependency table, its fixes and its warnings."""
        self.options = replace(self.options, dry_run=is_dry_run)  # a configuration can also ask for a dry run
        is_brief = self.options.is_brief
        self._print_tests(report, len(report.tests))
        if is_brief:
            _summarise_inapplicable(report, self.options)
        else:
            _print_inapplicable(report)
        for note in self._closing_notes:
            output.say(note, hang=0)
        print_table(report, is_brief=is_brief)
        print_fixes(report, self.today, self.repeater, is_brief=is_brief)
        command = annotate_command(report.workload, report.annotations)
        if command and not is_brief:
            output.say(SCHEDULED, hang=0)
            output.command(command, indent=2)
        for warning in report.warnings:
            output.say(f"Warning: {warning}", "yellow", hang=0)

    def _print_tests(self, report: ResilienceReport, count: int) -> None:
        if self.printed is None:
            self._print_opening(report)
        for test in report.tests[self.printed or 0 : count]:
            self._print_weaknesses(test)
            if not (test.weaknesses or (self.options.is_brief and _is_inapplicable(report, test))):
                _print_row(test, test.result, test.evidence)
            _print_untested(test)
        for note in self._take_new_notes(report):
            output.say(note, hang=0)
        self.printed = max(count, self.printed or 0)

    def _print_opening(self, report: ResilienceReport) -> None:
        """Print what is tested. In brief output, the notes that can wait are printed after the results."""
        verb = "Would test" if self.options.dry_run else "Testing"
        revision = f" (revision {report.revision})" if report.revision else ""
        output.say(f"{verb} {report.name}{revision} {report.nouns.place}{_duration(report)}.", hang=0)
        for note in self._take_new_notes(report):
            if self.options.is_brief and note not in report.opening_notes:
                self._closing_notes.append(note)
            else:
                output.say(note, hang=0)

    def _take_new_notes(self, report: ResilienceReport) -> list[str]:
        hidden = report.details if self.options.is_brief else ()
        new = [note for note in report.notes if note not in self._seen_notes and note not in hidden]
        self._seen_notes.update(new)
        return new

    def _note_risks(self, report: ResilienceReport) -> None:
        """Print the first notes on stderr if real data is at risk, since the JSON document would come too late."""
        if _risks_data(report) and not self._seen_notes:
            output.note(" ".join(self._take_new_notes(report)))

    def _print_weaknesses(self, test: ResilienceTest) -> None:
        for weakness in self._take_new_weaknesses(test):
            _print_row(test, "exempt" if weakness.exempt else "failed", f"{weakness.evidence} ({weakness.id})")

    def _note_weaknesses(self, report: ResilienceReport) -> None:
        """Name each new weakness on stderr, since the JSON document comes only at the end."""
        for test in filter(_has_confirmed_weaknesses, report.tests):
            for weakness in self._take_new_weaknesses(test):
                output.note(f"{'exempt' if weakness.exempt else 'found'}: {weakness.id} ({test.heading})", wraps=False)

    def _take_new_weaknesses(self, test: ResilienceTest) -> list[Weakness]:
        new = [weakness for weakness in test.weaknesses if (test.title, weakness.id) not in self._weaknesses]
        self._weaknesses.update((test.title, weakness.id) for weakness in new)
        return new


def print_ineligible(name: str, denial: Decision, remedy: str) -> None:
    """Print why a workload may not be tested, and how to change that."""
    output.say(f"{name} was not tested ({denial.guard}): {denial.reason}", "bold", hang=0)
    if not _needs_label(denial):
        output.remedy(remedy, "To allow it", 0)
        return
    output.say(OPTING_IN, hang=0)
    output.command(remedy, indent=2)
    output.say(GITOPS, hang=0)


def ineligible_json(denial: Decision, remedy: str) -> dict[str, Any]:
    """Return the ``denied`` field of ``simian test --json``."""
    notes = [OPTING_IN, GITOPS] if _needs_label(denial) else []
    return {"guard": denial.guard, "reason": denial.reason, "remedy": remedy, "notes": notes}


def _has_confirmed_weaknesses(test: ResilienceTest) -> bool:
    # Until its one experiment has ended, a shutdown test may revise a weakness. A dependency test only adds more.
    return bool(test.weaknesses and (test.dependency or test.experiments))


def _risks_data(report: ResilienceReport) -> bool:
    return bool(report.writes) or report.is_worker or report.nouns == CONTAINER


def _needs_label(denial: Decision) -> bool:
    return denial.fix is not None and denial.fix.change == "label"


def _is_inapplicable(report: ResilienceReport, test: ResilienceTest) -> bool:
    """Return whether none of a test's checks applies, and the user has not asked for that test."""
    is_requested = bool(test.dependency) or test.title in report.selected
    return bool(test.checks) and not (is_requested or any(check.applies for check in test.checks))


def _duration(report: ResilienceReport) -> str:
    if not report.expected:
        return ""
    length = counted(round(report.expected / 60), "minute") if report.expected >= 60 else f"{report.expected:.0f} s"
    return f": about {length} if nothing is wrong"


def _print_row(test: ResilienceTest, result: ResultKind | str, text: str) -> None:
    label = "FAILED" if result == "failed" else result
    _print_labelled(label, f"{test.heading}: {text}", _ROW_COLORS.get(result, "yellow"))


def _print_labelled(label: str, text: str, color: str = "") -> None:
    start = f"  {label:<10}  "
    output.say(start + text, color, hang=len(start))


def _print_untested(test: ResilienceTest) -> None:
    """Print the checks that were not tested, unless the test's own row explains them."""
    for skipped in skipped_checks([test], applies=True):
        if test.weaknesses or skipped.reason not in test.evidence:
            _print_row(test, "not tested", f"{', '.join(skipped.ids)}: {skipped.reason}")


def _print_inapplicable(report: ResilienceReport) -> None:
    """Print one row for each reason why checks do not apply, such as that they need a cluster."""
    for skipped in skipped_checks(report.tests, applies=False):
        verb = "does" if len(skipped.ids) == 1 else "do"
        scope = f" to {', '.join(skipped.tests)}" if skipped.tests else ""
        _print_labelled("n/a", f"{', '.join(skipped.ids)} {verb} not apply{scope}: {skipped.reason}")


def _summarise_inapplicable(report: ResilienceReport, options: TestOptions) -> None:
    """Print one row for all checks that do not apply."""
    ids = {check for skipped in skipped_checks(report.tests, applies=False) for check in skipped.ids}
    if not ids:
        return
    probes = {"--liveness": options.liveness, "--readiness": options.readiness}
    missing = [option for option, path in probes.items() if not path]
    needs_probes = missing and is_local(report) and ids & PROBE_CHECKS
    remedy = f" (some need {' or '.join(missing)})" if needs_probes else ""
    verb = "does" if len(ids) == 1 else "do"
    _print_labelled("n/a", f"{counted(len(ids), 'check')} {verb} not apply{remedy}; see --verbose")
