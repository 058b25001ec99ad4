"""Publish the findings of monkeys that only inspect targets and inject no faults.

The findings are written as policy reports, and a target's owners are notified when a problem appears or is resolved.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run
from simian_army.core.events.payloads.findings import ChangeData, FindingData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.model.entities import Finding
from simian_army.core.model.targets import owners_of
from simian_army.core.util.errors import SimianError
from simian_army.core.util.log import warn
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.engine.model import FiredRun

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.records.policy_reports import PolicyReports

LISTED = 3
"""The maximum number of findings to list in an event, counted separately for new and resolved findings."""

LOOK_BACK = (timedelta(days=4), timedelta(days=400))
"""How far back to search the ledger for a monkey's previous run.

The short period is tried first. The long one is a fallback for monkeys that rarely run.
"""

RANKS = {"error": 2, "warning": 1}
"""The rank of each severity, used to sort the most severe findings first.

Any other severity, including one defined by a plug-in, has rank 0.
"""


class FindingsPublisher(Value):
    """Publishes each run's findings. ``reports`` writes policy reports, and is None if they are disabled."""

    ledger: Ledger
    event_factory: EventFactory
    reports: PolicyReports | None = None

    def __call__(self, fired: FiredRun) -> None:
        """Publish the findings of a read-only monkey."""
        if not fired.reports:
            return
        saw_all = not (fired.gaps or fired.candidates.around)
        try:
            if saw_all:
                self.ledger.append(*changed_findings(self.ledger, self.event_factory, fired.run, fired.findings))
            if self.reports and not fired.run.dry_run:
                self.reports.update(fired.run.entry, fired.findings, is_complete=saw_all)
        except SimianError as error:  # the findings themselves are in the ledger
            warn("could not publish findings", monkey=fired.run.entry, why=str(error))


class Problem(Value):
    """A finding that needs a fix, with its target's owners and display name."""

    owners: tuple[str, ...]
    target: str
    rule: str
    severity: str

    @property
    def key(self) -> tuple[str, str]:
        """The key that identifies the same problem across runs."""
        return self.target, self.rule

    def __str__(self) -> str:
        """Describe the problem, as in ``readiness-probe at deployment shop/web``."""
        return f"{self.rule} at {self.target}"


def changed_findings(
    ledger: Ledger, event_factory: EventFactory, run: Run, findings: Iterable[Finding]
) -> Iterator[AuditEvent]:
    """Yield an event for each owner whose targets have new or resolved problems.

    ``findings`` are compared with those of the monkey's last run that checked all targets.

    Raises:
        LedgerError: the previous run cannot be read.
    """
    now = [
        Problem(owners_of(found.target), str(found.target), found.rule, found.severity)
        for found in findings
        if found.state == "fix"
    ]
    before = _previous_problems(ledger, run, event_factory.clock.now())
    new = _missing_in(before, now)
    gone = _missing_in(now, before)
    for owners in sorted({problem.owners for problem in (*new, *gone)}):
        appeared = _worst_first(problem for problem in new if problem.owners == owners)
        ended = _worst_first(problem for problem in gone if problem.owners == owners)
        texts = [f"{word}: {_listed(found)}" for word, found in (("new", appeared), ("gone", ended)) if found]
        change = ChangeData(
            owners=owners,
            new=len(appeared),
            gone=len(ended),
            severity=appeared[0].severity if appeared else "info",
            detail="; ".join(texts),
        )
        yield event_factory.create(Phase.CHANGED, run, payload=change)


def _missing_in(others: Iterable[Problem], problems: Iterable[Problem]) -> list[Problem]:
    known = {other.key for other in others}
    return [problem for problem in problems if problem.key not in known]


def _worst_first(problems: Iterable[Problem]) -> list[Problem]:
    return sorted(problems, key=lambda problem: -RANKS.get(problem.severity, 0))


def _listed(problems: Sequence[Problem]) -> str:
    return join_first([str(problem) for problem in problems], LISTED)


def _previous_problems(ledger: Ledger, run: Run, now: datetime) -> list[Problem]:
    previous = next(filter(None, (_previous_run(ledger, run, now - span) for span in LOOK_BACK)), "")
    events = ledger.query(run=previous, phase=Phase.FOUND) if previous else ()
    return [
        Problem(tuple(data.notified_owners), data.target.name, data.rule, data.severity)
        for data in map(FindingData.of, events)
        if data.state == "fix"
    ]


def _previous_run(ledger: Ledger, run: Run, since: datetime) -> str:
    """Return the ID of the monkey's previous run that checked all targets; empty if there was none."""
    fired = ledger.query(entry=run.entry, phase=Phase.FIRED, since=since)
    runs = [event.run for event in fired if event.run != run.id and _saw_all(RunData.of(event))]
    return runs[-1] if runs else ""


def _saw_all(run: RunData) -> bool:
    return not (run.gaps or run.is_single or run.is_rehearsal)
