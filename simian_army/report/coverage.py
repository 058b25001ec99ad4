"""The text of a coverage table, shared by the terminal output, the Markdown and HTML reports, and the console."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.util.text import counted, join_first
from simian_army.core.util.times import TimeForm, format_time
from simian_army.report.model import Status
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import qualified
from simian_army.results.fleet.coverage import (
    MAX_AGE,
    NOT_OPTED_IN,
    PROTECTED,
    TESTED,
    Cell,
    Coverage,
    Totals,
    WorkloadCoverage,
    by_owner,
    distinct_workloads,
)
from simian_army.results.resilience import self_reports

NAMED = 10
"""The maximum number of workloads to list by name in one table row or sentence. The rest appear as a count."""

NOT_APPLICABLE = "-"

LEGEND = (
    "A workload counts as tested if it has an up-to-date result (pass or fail), and as measured if that result rests "
    "on requests or progress that are known to use it. A result becomes outdated after "
    f"{MAX_AGE.days} days, or when the workload gets a new revision. A workload is failing until a retest or a "
    "write-off closes its weaknesses. A startup test alone is inconclusive. A cell is empty if its test does not apply."
)

OPEN_WEAKNESSES = "Open weaknesses"
WEAKNESS_HEADS = ("Workload", "Owner", "Weakness", "Since", "Run", "Evidence")
EXEMPT_WEAKNESSES = "Exempt weaknesses"
EXEMPT_HEADS = ("Workload", "Owner", "Weakness", "Exemption", "Evidence")
OWNERS = "Totals per owner"
OWNER_HEADS = ("Owner", "Tested", "Measured", "Passed", "Failing", "Not opted in")
SELF_REPORTED = self_reports.TITLE
SELF_REPORTED_HEADS = ("Workload", "Owner", "Result", "Details")
SELF_REPORTED_CAVEAT = self_reports.CAVEAT
NO_OWNER = "(no owner)"
REASONS = "Reasons for missing results"
REASON_HEADS = ("State", "Tests", "Workloads", "Reason")

STATUS_OF_STATE: Mapping[str, Status] = {
    "failed": "failed",
    "passed": "passed",
    "outdated": "inconclusive",
    "inconclusive": "inconclusive",
    "denied": "skipped",
    "never run": "skipped",
    NOT_OPTED_IN: "skipped",
    PROTECTED: "skipped",
}
"""Maps each coverage state to a report status, which determines its colour."""


def status_of(*fleets: Coverage) -> Status:
    """Return the overall coverage status: ``passed`` only if every opted-in workload is known to have passed."""
    totals = Totals.of(distinct_workloads(fleets))
    if totals.failed:
        return "failed"
    is_complete = 0 < totals.opted_in == totals.tested and not any(fleet.gaps for fleet in fleets)
    return "passed" if is_complete else "inconclusive"


def heads(coverage: Coverage) -> list[str]:
    """Return the column headings of the coverage table."""
    return [
        "Workload",
        "Owner",
        "Overall",
        *coverage.shown_columns,
        *(["Self-reported"] if has_self_reports(coverage) else []),
    ]


def rows(coverage: Coverage) -> Iterator[list[str]]:
    """Yield the table's row for each workload."""
    has_column = has_self_reports(coverage)
    columns = coverage.shown_columns
    for workload in coverage.workloads:
        cells = (workload.cells.get(column) for column in columns)
        states = map(cell_text, cells)
        yield [
            workload.name,
            owners_text(workload),
            overall_text(workload),
            *states,
            *([self_report_text(workload)] * has_column),
        ]


def has_self_reports(coverage: Coverage) -> bool:
    """Return whether the table needs a column for self-reported results."""
    return any(workload.new_self_report for workload in coverage.workloads)


def self_report_text(workload: WorkloadCoverage) -> str:
    """Return the text of a workload's cell in the column for self-reported results."""
    return report.result if (report := workload.new_self_report) else NOT_APPLICABLE


def self_report_rows(coverage: Coverage) -> list[list[str]]:
    """Return a table row for each self-reported result. ``SELF_REPORTED_HEADS`` has the column headings."""
    return [
        [workload.name, owners_text(workload), report.result, report.describe(coverage.at)]
        for workload in coverage.workloads
        if (report := workload.new_self_report)
    ]


def overall_text(workload: WorkloadCoverage) -> str:
    """Return the text of a workload's overall state."""
    return "failing" if workload.weaknesses else qualified(workload.state, workload.qualifier)


def cell_text(cell: Cell | None) -> str:
    """Return the text of a cell in the table. None stands for a test that does not apply."""
    if cell is None:
        return NOT_APPLICABLE
    if cell.qualifier:
        return qualified(cell.state, cell.qualifier) if cell.state == "passed" else cell.qualifier
    return f"{cell.state} earlier" if cell.is_outdated else cell.state


def owner_rows(workloads: Sequence[WorkloadCoverage]) -> list[list[str]]:
    """Return a row of totals for each owner; none if no workload has an owner. ``OWNER_HEADS`` has the headings."""
    owners = by_owner(workloads)
    return [
        [
            owner or NO_OWNER,
            f"{each.tested} of {each.opted_in}" + (f" ({int(each.percent)}%)" if each.opted_in else ""),
            *map(str, (each.measured, each.passed, each.failed, each.not_opted_in)),
        ]
        for owner, each in owners.items()
        if any(owners)
    ]


def owners_text(workload: WorkloadCoverage) -> str:
    """Return the workload's owners as a comma-separated string, or a dash if it has none."""
    return ", ".join(workload.owners) or NOT_APPLICABLE


def weakness_rows(workloads: Sequence[WorkloadCoverage]) -> list[list[str]]:
    """Return a table row for each unresolved weakness that tests found in these workloads, newest first.

    ``WEAKNESS_HEADS`` has the column headings.
    """
    found = [(workload, weakness) for workload in workloads for weakness in workload.weaknesses]
    found.sort(key=lambda pair: pair[1].at, reverse=True)
    return [
        [
            workload.name,
            owners_text(workload),
            weakness.name,
            format_time(weakness.at, TimeForm.DATE),
            weakness.run,
            short_names(weakness.evidence),
        ]
        for workload, weakness in found
    ]


def exempt_rows(workloads: Sequence[WorkloadCoverage]) -> list[list[str]]:
    """Return a table row for each unresolved weakness that is exempt. ``EXEMPT_HEADS`` has the column headings."""
    return [
        [workload.name, owners_text(workload), weakness.name, weakness.exempt, weakness.evidence]
        for workload in workloads
        for weakness in workload.exempt_weaknesses
    ]


def reason_rows(coverage: Coverage, named: int = NAMED) -> list[list[str]]:
    """Return table rows that explain why workloads lack an up-to-date, measured result, with one row per reason.

    ``REASON_HEADS`` has the column headings. A row names at most ``named`` workloads.
    """
    tests: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)
    names: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)
    columns = coverage.shown_columns
    for workload in coverage.workloads:
        for test, cell in workload.cells.items():
            is_lacking = cell.state not in TESTED or cell.qualifier
            if workload.is_counted and test in columns and cell.detail and is_lacking:
                reason = cell_text(cell), cell.detail
                tests[reason][test] = None
                names[reason][workload.name] = None
    return [
        [state, ", ".join(tests[state, reason]), join_first(list(names[state, reason]), named), reason]
        for state, reason in sorted(names)
    ]


def notes(coverage: Coverage) -> list[tuple[str, Sequence[str], list[list[str]]]]:
    """Return the caption, headings and rows of the tables of weaknesses and reasons. Some may have no rows."""
    return [
        (OPEN_WEAKNESSES, WEAKNESS_HEADS, weakness_rows(coverage.workloads)),
        (EXEMPT_WEAKNESSES, EXEMPT_HEADS, exempt_rows(coverage.workloads)),
        (SELF_REPORTED, SELF_REPORTED_HEADS, self_report_rows(coverage)),
        (REASONS, REASON_HEADS, reason_rows(coverage)),
    ]


def total_text(fleets: Sequence[Coverage]) -> str:
    """Return the total of several fleets, in which a workload counts once even if more than one fleet covers it."""
    read = sum(bool(fleet.workloads) or not fleet.gaps for fleet in fleets)
    return f"In {read} of {counted(len(fleets), 'fleet')}: {Totals.of(distinct_workloads(fleets))}"


def total_owner_rows(fleets: Sequence[Coverage]) -> list[list[str]]:
    """Return the rows of ``owner_rows`` for several fleets together."""
    return owner_rows(distinct_workloads(fleets))


def attention_text(coverage: Coverage) -> str:
    """Return sentences that name the failed workloads and the untested ones; empty if there are none."""
    names = [workload.name for workload in coverage.failed]
    return f"{f'Failing: {join_first(names, NAMED)}.' if names else ''} {untested_text(coverage)}".strip()


def untested_text(coverage: Coverage) -> str:
    """Return a sentence that names the opted-in workloads with no up-to-date test result; empty if there are none."""
    names = [workload.name for workload in coverage.untested]
    return f"Not tested: {join_first(names, NAMED)}." if names else ""
