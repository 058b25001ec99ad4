"""Print the results of resilience tests: as text while they run, or as one JSON document."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import date
from typing import Any

from msgspec import Struct, field, structs

from simian_army.actions.resilience import patch_yaml
from simian_army.cli.common import output
from simian_army.cli.common.events import print_summary
from simian_army.cli.common.result import COLORS, print_result
from simian_army.core.experiments import Experiment
from simian_army.core.log_lines import safe_line
from simian_army.core.manual_pages import manual_page
from simian_army.core.model import Verdict
from simian_army.core.resilience import (
    LOST_JOBS,
    DependencyFacts,
    ResilienceReport,
    ResilienceTest,
    VerifiedPatch,
    Weakness,
)
from simian_army.core.text import counted
from simian_army.resilience.local.service import is_local
from simian_army.resilience.registry import all_checks
from simian_army.results import dependency_table
from simian_army.results.denials import without_reasons
from simian_army.results.discovery import SCHEDULED, discovery_json
from simian_army.results.exemptions import accept_command
from simian_army.results.model import Result, Word
from simian_army.results.record import RunRecord
from simian_army.results.resilience import annotate_command, patch_command

OPTING_IN = (
    "Opting in allows one extra pod of this workload. The pod gets no traffic, but is a real replica: it runs the init "
    f"containers and connects to the real dependencies. {LOST_JOBS} If one more replica is safe, run:"
)
GITOPS = "If you deploy with GitOps, commit the label to the manifest instead, or the next sync may remove it."

_ROW_COLORS = {str(word): color for word, color in COLORS.items()} | {"n/a": ""}


class ProgressPrinter(Struct):
    """Prints each result of a run as soon as it is known. ``today`` dates the exemptions that it suggests.

    ``printed`` is the number of finished tests printed so far, or None until the heading has been printed.
    """

    today: date
    is_silent: bool = False
    printed: int | None = None
    activity: str = ""
    _notes: int = 0
    _weaknesses: set[tuple[str, str]] = field(default_factory=set)

    def show(self, record: RunRecord) -> None:
        """Print the new results and the current activity of a run in progress."""
        for fault in record.injected:
            self.show_report(fault.report, fault.activity)

    def show_report(self, report: ResilienceReport | None, activity: str) -> None:
        """Print the new results in a report, and the current activity."""
        if report and not self.is_silent:
            self._print_tests(report, report.finished)
            # A later stage of a dependency test adds weaknesses, but never revises one.
            for running in (each for each in report.tests[report.finished :][:1] if each.dependency):
                self._print_weaknesses(report, running)
        if activity and activity != self.activity and not output.can_show():
            output.note(f"{activity} ...")
        self.activity = activity
        cleanup = "stopping the process" if report and is_local(report) else "deleting the test pod"
        output.show(f"{activity or cleanup} ...")

    def finish(self, record: RunRecord, found: Result) -> None:
        """Print the results that have not been shown yet, the dependency table, the fixes and the overall result."""
        for report in record.test_reports:
            self.finish_report(report, is_dry_run=record.dry_run)
        if not record.test_reports and record.summary:
            print_summary(record.summary)
        print_result(without_reasons(found, record))

    def finish_report(self, report: ResilienceReport, *, is_dry_run: bool) -> None:
        """Print one report's remaining results, its dependency table and its fixes."""
        self._print_tests(report, len(report.tests), is_dry_run=is_dry_run)
        _print_table(report)
        _print_fixes(report, self.today)
        if command := annotate_command(report.workload, report.annotations):
            output.say(SCHEDULED, hang=0)
            output.command(command, indent=2)

    def _print_tests(self, report: ResilienceReport, count: int, *, is_dry_run: bool = False) -> None:
        if self.printed is None:
            revision = f" (revision {report.revision})" if report.revision else ""
            place = "as a local process" if is_local(report) else "on a test pod"
            heading = f"{'Would test' if is_dry_run else 'Testing'} {report.name}{revision} {place}."
            output.say(" ".join((heading, *_duration(report), *report.notes)), hang=0)
            self._notes = len(report.notes)
        for test in report.tests[self.printed or 0 : count]:
            self._print_weaknesses(report, test)
            if not test.weaknesses:
                _print_row(report, test, test.result, test.evidence)
            for reason, names in _skipped_checks(test, applies=True).items():
                _print_row(report, test, "not tested", f"{', '.join(names)}: {reason}")
            for reason, names in _skipped_checks(test, applies=False).items():
                verb = "does" if len(names) == 1 else "do"
                _print_row(report, test, "n/a", f"{', '.join(names)} {verb} not apply: {reason}")
        for note in report.notes[self._notes :]:
            output.say(note, hang=0)
        self.printed, self._notes = max(count, self.printed or 0), len(report.notes)

    def _print_weaknesses(self, report: ResilienceReport, test: ResilienceTest) -> None:
        for weakness in (each for each in test.weaknesses if (test.title, each.id) not in self._weaknesses):
            self._weaknesses.add((test.title, weakness.id))
            _print_row(report, test, "exempt" if weakness.exempt else "failed", f"{weakness.evidence} ({weakness.id})")


def print_ineligible(name: str, denial: Verdict, remedy: str) -> None:
    """Print why a workload may not be tested, and how to change that."""
    output.say(f"{name} was not tested ({denial.guard}): {denial.reason}", "bold", hang=0)
    if not _needs_label(denial):
        output.remedy(remedy, "To allow it", 0)
        return
    output.say(OPTING_IN, hang=0)
    output.command(remedy, indent=2)
    output.say(GITOPS, hang=0)


def ineligible_json(denial: Verdict, remedy: str) -> dict[str, Any]:
    """Return the ``denied`` field of ``simian test --json``."""
    notes = [OPTING_IN, GITOPS] if _needs_label(denial) else []
    return {"guard": denial.guard, "reason": denial.reason, "remedy": remedy, "notes": notes}


def as_document(name: str, record: RunRecord, found: Result, today: date) -> dict[str, Any]:
    """Return the output of ``simian test --json``."""
    report = next(iter(record.test_reports), ResilienceReport(""))
    return {
        "verdict": found.as_json(),
        "complete": found.is_complete,
        "run": record.run,
        "workload": report.name or name,
        "revision": report.revision,
        "notes": report.notes,
        "expected_seconds": report.expected,
        "tests": list(map(_test_json, report.tests)),
        "weaknesses": [_weakness_json(report, test, each, today) for test in report.tests for each in test.weaknesses],
        "dependencies": [
            dependency_table.facts_json(test.facts or DependencyFacts(test.dependency))
            for test in report.tests
            if test.dependency
        ],
        "discovery": discovery_json(report),
    }


def _needs_label(denial: Verdict) -> bool:
    return denial.fix is not None and denial.fix.change == "label"


def _duration(report: ResilienceReport) -> Iterator[str]:
    if report.expected:
        length = counted(round(report.expected / 60), "minute") if report.expected >= 60 else f"{report.expected:.0f} s"
        yield f"This takes about {length} if nothing is wrong."


def _print_row(report: ResilienceReport, test: ResilienceTest, result: Word | str, text: str) -> None:
    width = max(len(each.title) for each in report.tests)
    line = f"  {'FAILED' if result == 'failed' else result:<10}  {test.title:<{width}}  {text}"
    output.say(line, _ROW_COLORS.get(result, "yellow"), hang=width + 16)


def _skipped_checks(test: ResilienceTest, *, applies: bool) -> dict[str, list[str]]:
    """Return the IDs of the checks that were not tested, by reason, unless the test's own row explains them."""
    skipped: dict[str, list[str]] = {}
    for check in test.checks:
        is_explained = applies and not test.weaknesses and check.evidence in test.evidence
        if check.result == "not tested" and check.applies == applies and not is_explained:
            skipped.setdefault(check.evidence, []).append(check.id)
    return skipped


def _print_table(report: ResilienceReport) -> None:
    if not (dependencies := dependency_table.measured_dependencies(report)):
        return
    whole = [dependency_table.heads(dependencies), *dependency_table.rows(dependencies)]
    tables = [whole] if _fits(whole) else [table for each in dependencies for table in _narrow_tables(each)]
    for heads, *rows in tables:
        output.say("")
        output.grid(list(map(safe_line, heads)), rows)
    for remark in dependency_table.remarks(dependencies):
        output.say(remark, hang=0)


def _narrow_tables(dependency: DependencyFacts) -> Iterator[list[tuple[str, ...]]]:
    """Yield a dependency's table with rows and columns swapped, in as many parts as its routes need."""
    heads = dependency_table.heads([dependency])
    first, *others = dependency_table.rows([dependency])
    columns = [heads, first]
    for route in others:
        if _fits(_transpose([*columns, route])):
            columns.append(route)
        else:
            yield _transpose(columns)
            columns = [heads, (first[0], *route[1:-1], first[-1])]  # repeats the name and the startup
    yield _transpose(columns)


def _transpose(rows: Sequence[Sequence[str]]) -> list[tuple[str, ...]]:
    return list(zip(*rows, strict=True))


def _fits(rows: Sequence[Sequence[str]]) -> bool:
    return len(output.GAP.join(max(column, key=len) for column in _transpose(rows))) <= output.width()


def _print_fixes(report: ResilienceReport, today: date) -> None:
    """Print why each weakness matters and how to fix it: with a patch that has been tested, or else with advice."""
    explained: set[str] = set()
    for test, weakness in [(each, found) for each in report.tests for found in each.weaknesses]:
        output.say("")
        if weakness.exempt:
            output.say(f"{weakness.id} is {' '.join(weakness.exempt.split())}", hang=0)
            continue
        output.say(f"{weakness.id} ({test.title}): {_why(weakness)}", "bold", hang=0)
        if not (patch := weakness.patch):
            output.say(f"To fix it: {weakness.advice}", hang=0)
        elif (command := patch_command(patch)) in explained:
            output.say("The patch above fixes this too.")
        else:
            explained.add(command)
            _print_patch(test, patch)
        output.say(f"To accept it instead, {'add this option ' if is_local(report) else ''}with your reason:")
        output.command(accept_command(report, weakness, today), indent=2)
        if section := _manual_section(weakness):
            output.say_unwrapped(f"See {section}")
    if any(test.weaknesses or test.facts for test in report.tests):
        output.say("")


def _print_patch(test: ResilienceTest, patch: VerifiedPatch) -> None:
    remaining = f" Still open: {', '.join(patch.remaining)}." if patch.remaining else ""
    fixed = f" That fixed {', '.join(patch.fixed)}." if patch.fixed else ""
    output.say(f"Tried a fix for {test.title}: {patch.verified}.{fixed}{remaining}", hang=0)
    output.command(patch_command(patch), indent=2)
    output.say("Or make the same change in the manifest:")
    for line in patch_yaml(patch).splitlines():
        output.say_unwrapped(f"  {line}")
    if patch.caveat:
        output.say(patch.caveat, hang=0)


def _manual_section(weakness: Weakness) -> str:
    """Return the path and anchor of the weakness's section; empty if the weakness is from another version."""
    return f"{manual_page('reference/weaknesses.md')}#{weakness.id}" if weakness.id in all_checks() else ""


def _why(weakness: Weakness) -> str:
    check = all_checks().get(weakness.id)
    return check.why if check else ""


def _test_json(test: ResilienceTest) -> dict[str, Any]:
    return {
        **{key: getattr(test, key) for key in ("name", "dependency", "result", "evidence", "seconds")},
        "checks": list(map(structs.asdict, test.checks)),
        "experiments": [
            _experiment_json(each.experiment)
            | {"found": each.found, "ruled_out": each.ruled_out, "problem": each.problem}
            for each in test.experiments
        ],
    }


def _experiment_json(experiment: Experiment) -> dict[str, Any]:
    """Return an experiment with every key, whereas its stored form omits defaults."""
    return structs.asdict(experiment) | {"conditions": structs.asdict(experiment.conditions)}


def _weakness_json(report: ResilienceReport, test: ResilienceTest, weakness: Weakness, today: date) -> dict[str, Any]:
    patch = weakness.patch
    fix = {
        "advice": weakness.advice,
        "verified": patch.verified if patch else "",
        "command": patch_command(patch) if patch else "",
        "yaml": patch_yaml(patch) if patch else "",
        "caveat": patch.caveat if patch else "",
    }
    return {
        "id": weakness.id,
        "test": test.name,
        "dependency": test.dependency,
        "exempt": weakness.exempt,
        "evidence": weakness.evidence,
        "experiments": list(map(_experiment_json, weakness.experiments)),
        "why": _why(weakness),
        "manual": _manual_section(weakness),
        "fix": fix,
        "retest": {"fixed": patch.fixed, "remaining": patch.remaining} if patch else None,
        "exempt_command": accept_command(report, weakness, today),
    }
