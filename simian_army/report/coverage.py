"""The text of a coverage table, shared by the terminal output, the Markdown and HTML reports, and the console."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.text import join_first
from simian_army.report.model import Status
from simian_army.results.coverage import MAX_AGE, NOT_OPTED_IN, TESTED, Coverage, WorkloadCoverage

NAMED = 10
"""The maximum number of workloads to list by name in one table row or sentence. The rest appear as a count."""

NOT_APPLICABLE = "-"

LEGEND = (
    "A workload counts as tested if it has an up-to-date result (pass or fail). A result becomes outdated after "
    f"{MAX_AGE.days} days, or when the workload gets a new revision."
)

OPEN_WEAKNESSES, WEAKNESS_HEADS = "Open weaknesses", ("Workload", "Owner", "Weakness", "Since", "Run", "Evidence")
REASONS, REASON_HEADS = "Why results are missing", ("State", "Tests", "Workloads", "Reason")

STATUS_OF_STATE: Mapping[str, Status] = {
    "failed": "failed",
    "passed": "passed",
    "outdated": "inconclusive",
    "inconclusive": "inconclusive",
    "denied": "skipped",
    "never run": "skipped",
    NOT_OPTED_IN: "skipped",
}
"""Maps each coverage state to a report status, which determines its colour."""


def status_of(coverage: Coverage) -> Status:
    """Return the overall coverage status: ``passed`` only if every opted-in workload is known to have passed."""
    if any(workload.state == "failed" for workload in coverage.workloads):
        return "failed"
    return "passed" if coverage.opted_in and not (coverage.untested or coverage.gaps) else "inconclusive"


def heads(coverage: Coverage) -> list[str]:
    """Return the column headings of the coverage table."""
    return ["Workload", "Owner", "Overall", *coverage.columns]


def rows(coverage: Coverage) -> Iterator[list[str]]:
    """Yield the table's row for each workload."""
    for workload in coverage.workloads:
        cells = (workload.cells.get(column) for column in coverage.columns)
        states = [cell.state if cell else NOT_APPLICABLE for cell in cells]
        yield [workload.name, owners_text(workload), workload.state, *states]


def owners_text(workload: WorkloadCoverage) -> str:
    """Return the workload's owners as a comma-separated string, or a dash if it has none."""
    return ", ".join(workload.owners) or NOT_APPLICABLE


def weakness_rows(workloads: Sequence[WorkloadCoverage]) -> list[list[str]]:
    """Return a table row for each unresolved weakness that tests found in these workloads.

    ``WEAKNESS_HEADS`` has the column headings.
    """
    return [
        [
            workload.name,
            owners_text(workload),
            weakness.name,
            f"{weakness.at:%Y-%m-%d}",
            weakness.run,
            weakness.evidence,
        ]
        for workload in workloads
        for weakness in workload.weaknesses
    ]


def reason_rows(coverage: Coverage) -> list[list[str]]:
    """Return table rows that explain why workloads lack an up-to-date test result, with one row per reason.

    ``REASON_HEADS`` has the column headings.
    """
    tests: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)
    names: defaultdict[tuple[str, str], dict[str, None]] = defaultdict(dict)
    for workload in coverage.workloads:
        for test, cell in workload.cells.items():
            if workload.opted_in and cell.detail and cell.state not in TESTED:
                tests[cell.state, cell.detail][test] = names[cell.state, cell.detail][workload.name] = None
    return [
        [state, ", ".join(tests[state, reason]), join_first(list(names[state, reason]), NAMED), reason]
        for state, reason in sorted(names)
    ]


def untested_text(coverage: Coverage) -> str:
    """Return a sentence that names the opted-in workloads with no up-to-date test result; empty if there are none."""
    names = [workload.name for workload in coverage.untested]
    return f"Not tested: {join_first(names, NAMED)}." if names else ""
