"""The text that says what breaks if a dependency fails, shared by the terminal and the console."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime

from simian_army.core.model.resilience.dependency_facts import ORIGINAL_COLUMNS
from simian_army.core.util.text import age, counted
from simian_army.report.model import Status
from simian_army.results.fleet.dependency_impact import Dependent, Impact
from simian_army.results.resilience.dependency_effects import MAX_OTHERS
from simian_army.results.resilience.dependency_table import NOT_MEASURED, merge_columns

MEASURED = "Measured"
SELF_REPORTED = "Self-reported"
UNTESTED = "Known to use it, but untested"

LIMITS = (
    "Each cell is the worst outcome among the tested routes. Only direct users are listed; the effect on their own "
    "callers was not measured."
)

STATUS_OF_OUTCOME: Mapping[str, Status] = {
    "fails": "failed",
    "hangs": "failed",
    "cannot restart": "failed",
    "slows down": "inconclusive",
    "works": "passed",
    "recovers": "passed",
    "starts": "passed",
    "not used": "skipped",
    NOT_MEASURED: "skipped",
}

_PLURALS = {"fails": "fail", "hangs": "hang", "slows down": "slow down", "cannot restart": "cannot restart"}


def headline(impact: Impact) -> str:
    """Return the number of affected workloads as a sentence."""
    if not impact.measured:
        return "No results in the ledger." if impact.workloads else f"No workload is known to use {impact.dependency}."
    affected = sum(bool(row.harm) for row in impact.measured)
    return f"{affected} of {counted(len(impact.measured), 'measured workload')} affected."


def counts(impact: Impact) -> str:
    """Return the text after the headline, such as ``2 fail, 1 hangs; 1 self-reported; 2 untested``."""
    found = Counter(harm for row in impact.measured for harm in row.harm)
    harms = [f"{found[one]} {one if found[one] == 1 else many}" for one, many in _PLURALS.items() if found[one]]
    others = ((len(impact.self_reported), "self-reported"), (len(impact.untested), "untested"))
    return "; ".join(filter(None, (", ".join(harms), *(f"{number} {word}" for number, word in others if number))))


def summary(impact: Impact) -> str:
    """Return the headline and the counts as one line."""
    return f"{headline(impact)} {counts(impact)}".rstrip()


def status_of(impact: Impact) -> Status:
    """Return the result's colour, which is green only if every known user was measured in full, and recently."""
    found = {
        STATUS_OF_OUTCOME[each] for row in impact.measured for each in outcomes(row).values() if each != "not used"
    }
    if "failed" in found:
        return "failed"
    is_partial = impact.self_reported or impact.untested or impact.gaps or any(row.outdated for row in impact.measured)
    return "passed" if found == {"passed"} and not is_partial else "inconclusive"


def outcomes(row: Dependent) -> dict[str, str]:
    """Return a workload's cells, keyed by column."""
    return {key: each or NOT_MEASURED for key, each in row.effects.outcomes.items()} if row.effects else {}


def failures(workloads: Sequence[Dependent]) -> dict[str, str]:
    """Return the heading of each column that these workloads have, by its key.

    A published summary has no headings, so its keys are used instead. Only the most common of those are shown.
    """
    columns = merge_columns([*(row.table.columns for row in workloads if row.table), ORIGINAL_COLUMNS])
    headings = {column.key: column.heading.capitalize() for column in columns}
    others = Counter(key for row in workloads if row.effects for key in row.effects.others)
    for key, _ in others.most_common(MAX_OTHERS):
        headings.setdefault(key, key.replace("_", " ").capitalize())
    return headings | {"at_start": "At startup"}


def heads(workloads: Sequence[Dependent]) -> tuple[str, ...]:
    """Return the table's column headings."""
    return ("Workload", "Owner", *failures(workloads).values(), "Tested")


def tested(row: Dependent, now: datetime) -> str:
    """Return the age of a workload's result, and whether the result is outdated."""
    return f"{age(now - row.at)} ago{' (outdated)' if row.outdated else ''}" if row.at else ""


def rows(workloads: Sequence[Dependent], now: datetime) -> Iterator[list[str]]:
    """Yield the table's rows, under ``heads``."""
    keys = failures(workloads)
    for row in workloads:
        cells = outcomes(row)
        yield [row.name, ", ".join(row.owners) or "-", *(cells.get(key, "") for key in keys), tested(row, now)]
