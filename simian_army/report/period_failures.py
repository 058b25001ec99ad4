"""List the failures of a period's report: those that are open today, by cause and team, and those that were fixed."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from operator import attrgetter

from simian_army.core.util.grouping import group_by
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import counted, tally
from simian_army.core.util.values import Value, replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.coverage import NO_OWNER
from simian_army.report.model import PeriodFailure, PeriodReport
from simian_army.results.base.cause_texts import CAUSE_TEXTS
from simian_army.results.base.explanation import Advice, Explanation
from simian_army.results.base.phrases import short_names
from simian_army.results.base.result import sentence
from simian_army.results.fleet.coverage import Totals, Weakness, WorkloadCoverage, by_owner
from simian_army.results.runs.failures import WorkloadFailure, read_analyses, read_failures_in


class Closure(Value):
    """The retest ``by`` closed a workload's failure in a ``run``, or else the ``weakness`` with this ID."""

    workload: str
    run: str
    by: str
    at: datetime
    weakness: str = ""


class CauseGroup(Value):
    """The open failures that share a cause. ``meaning`` explains the cause to someone who has never seen it."""

    cause: str
    meaning: str
    failures: Sequence[PeriodFailure]

    @property
    def summary(self) -> str:
        """The number of workloads, and whose they are."""
        owners = {failure.workload: failure.owners for failure in self.failures}
        teams = tally((name for own in owners.values() for name in own), most=3)
        return counted(len(owners), "workload") + (f": {teams}" if teams else "")


class TeamRow(Value):
    """An owner's totals today, and the number of its failures that were ``fixed`` in the period."""

    owner: str
    totals: Totals
    fixed: int


def read_open(
    ledger: SqlLedger, rows: Mapping[str, WorkloadCoverage], unlisted: Iterable[tuple[str, str]]
) -> Iterator[PeriodFailure]:
    """Yield the open failures of the coverage's ``rows``, and those of the ``unlisted`` runs and workloads.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    weaknesses = [(row, weakness) for row in rows.values() for weakness in row.weaknesses]
    yield from (_of_weakness(row, weakness) for row, weakness in weaknesses if not weakness.explanation)

    keys = dict.fromkeys((*((each.run, row.id) for row, each in weaknesses if each.explanation), *sorted(unlisted)))
    failures = read_failures_in(ledger, {run for run, _ in keys}, read_analyses(ledger))
    for key in filter(failures.__contains__, keys):
        yield _of_fault(replace(failures[key], is_open=True), rows)


def read_fixed(
    ledger: SqlLedger, rows: Mapping[str, WorkloadCoverage], closures: Sequence[Closure]
) -> Iterator[PeriodFailure]:
    """Yield the failure that each of the ``closures`` closed, the latest fix first.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    failures = read_failures_in(ledger, {each.run for each in closures if not each.weakness}, read_analyses(ledger))
    for closure in sorted(closures, key=attrgetter("at"), reverse=True):
        if failure := failures.get((closure.run, closure.workload)):
            found = _of_fault(failure, rows)
            explanation = replace(found.explanation, next=())
        else:
            name, owners = _name_and_owners(closure.workload, rows)
            explanation = Explanation(f"A resilience test of {name} found a weakness.", cause_code=closure.weakness)
            found = PeriodFailure(closure.workload, name, owners, closure.run, closure.at, "simian test", explanation)
        yield replace(found, explanation=explanation, fixed=closure.at, fixed_by=closure.by)


def by_cause(failures: Sequence[PeriodFailure]) -> list[CauseGroup]:
    """Group failures by their recognised cause, the most frequent first, and those without one last."""
    meanings = {str(code): sentence(text) for code, text in CAUSE_TEXTS.items()}
    ordered = sorted(failures, key=attrgetter("owners", "name", "at"))
    groups = []
    for cause, own in group_by(ordered, lambda failure: failure.explanation.short_cause).items():
        meaning = meanings.get(own[0].explanation.cause_code, "A resilience test found this weakness.")
        groups.append(CauseGroup(cause, meaning if cause else "Each row opens to what the run observed.", own))
    return sorted(groups, key=lambda group: (not group.cause, -len(group.failures), group.cause))


def team_rows(report: PeriodReport) -> list[TeamRow]:
    """Return a row for each owner, those with the most failing workloads first; none if no workload has an owner."""
    owners = by_owner(report.coverage.workloads) if report.coverage else {}
    fixed = Counter(owner for failure in report.fixed_failures for owner in failure.owners or ("",))
    rows = [TeamRow(owner or NO_OWNER, totals, fixed[owner]) for owner, totals in owners.items() if any(owners)]
    return sorted(rows, key=lambda row: -row.totals.failed)


def _name_and_owners(workload: str, rows: Mapping[str, WorkloadCoverage]) -> tuple[str, tuple[str, ...]]:
    row = rows.get(workload)
    return (row.name, tuple(row.owners)) if row else (short_names(workload), ())


def _of_fault(failure: WorkloadFailure, rows: Mapping[str, WorkloadCoverage]) -> PeriodFailure:
    name, owners = _name_and_owners(failure.workload, rows)
    recorded = tuple(row.why for analysis in failure.analyses for row in analysis.causes)
    about = failure.workload, name, owners, failure.run, failure.at, failure.fault
    return PeriodFailure(*about, failure.progress, recorded, failure.is_analysed)


def _of_weakness(row: WorkloadCoverage, weakness: Weakness) -> PeriodFailure:
    steps = (Advice("See the evidence and the fix", simian("report {}", weakness.run)),)
    headline = f"{row.name} failed the test {weakness.test}."
    explanation = Explanation(headline, sentence(weakness.evidence), next=steps, cause_code=weakness.name)
    about = row.id, row.name, tuple(row.owners), weakness.run, weakness.at, weakness.test
    return PeriodFailure(*about, explanation, is_analysed=True)
