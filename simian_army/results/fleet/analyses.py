"""Build the events that record why a run, or one of its workloads, failed. They lift that failure's block."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from operator import attrgetter

from simian_army.core.events.analyses import WORKLOAD_ANALYSED
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run, owners_by_workload
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.results import AnalysisData, CauseRow, OutcomeData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.core.util.grouping import group_by
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.fleet.release_blockers import ReleaseWait, read_waits
from simian_army.results.runs.closures import closed_workloads
from simian_army.results.runs.failures import WRITTEN_OFF, OpenFailure

NO_AUTHOR = "Simian Army"
"""The author of the analysis that unblocks a closed failure."""


def analysis_events(
    ledger: SqlLedger, factory: EventFactory, analyses: Sequence[tuple[Run, AnalysisData]]
) -> list[AuditEvent]:
    """Return unsaved analyses, given each one's run, ``author``, ``causes`` and optional ``workload``.

    Append them together and in order, because only a run's last one lifts its whole block.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    now = factory.clock.now()
    blocks = group_by((attempt for attempt in ledger.attempts(now) if attempt.stopped), attrgetter("run"))
    waits = read_waits(ledger, (), now)
    last_seq = ledger.last_seq()
    events = list[AuditEvent]()
    for of_run in group_by(analyses, lambda each: each[0].id).values():
        run = of_run[0][0]
        waiting = {name for attempt in blocks.get(run.id, ()) for name in attempt.to_analyse} | _unjudged(waits, run.id)
        blocked = {name for attempt in blocks.get(run.id, ()) for name in attempt.blocked}
        owners = _owners_of(filter(is_bad_outcome, ledger.query(run=run.id)))
        for _, given in of_run:
            workload = given.workload
            waiting = waiting - {workload} if workload else set()
            unblocked = blocked & {workload} if waiting else blocked
            blocked = blocked - unblocked
            detail = "; ".join(cause.describe() for cause in given.causes)
            data = given | AnalysisData(groups=sorted(unblocked), detail=detail, owners=sorted(owners[workload]))
            if not waiting:
                events.append(factory.create(Phase.ANALYSED, run, payload=data))
                continue
            key = f"{WORKLOAD_ANALYSED}/{run.id}/{last_seq + len(events)}/{workload}"
            detail = f"the failure of {workload} was analysed by {data.author}: {detail}"
            data |= AnalysisData(rule=WORKLOAD_ANALYSED, severity="info", detail=detail)
            events.append(factory.create(Phase.FOUND, run, payload=data, key=key))
    return events


def unblock_closed(ledger: SqlLedger, factory: EventFactory, runs: Collection[str] | None = None) -> None:
    """Record an analysis for each closed failure that still blocks its workload, in these ``runs`` or in all.

    Only an analysis lifts a block, so that earlier releases see the same blocks after a rollback.

    Raises:
        LedgerError: the ledger is unavailable.
    """
    blocks = [each for each in ledger.attempts(factory.clock.now()) if each.stopped]
    failed_runs = {block.run: block for block in blocks if runs is None or block.run in runs}
    analyses = list[tuple[Run, AnalysisData]]()
    for run, block in failed_runs.items():
        waiting = {name for other in blocks if other.run == run for name in other.to_analyse}
        for workload in sorted(waiting & closed_workloads(ledger, run)):
            cause = CauseRow(why=f"the failure in run {run} was closed without a recorded cause", remedy="", owner="")
            data = AnalysisData(author=NO_AUTHOR, causes=[cause], workload=workload)
            analyses.append((Run(run, block.entry, block.at, ""), data))
    if analyses:
        ledger.append(*analysis_events(ledger, factory, analyses))


def write_off_events(  # noqa: PLR0913, PLR0917 - the ledger, the failures, and who writes off what and why
    ledger: SqlLedger, factory: EventFactory, still_open: Iterable[OpenFailure], workload: str, author: str, reason: str
) -> list[AuditEvent]:
    """Return the unsaved events that close all of a deleted workload's failures, and lift its blocks.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    detail = f"the deleted workload {workload} was written off by {author}" + (f" ({reason})" if reason else "")
    events = list[AuditEvent]()
    for failure in still_open:
        if failure.workload == workload:
            run = Run(failure.judged.run, failure.judged.entry, failure.judged.at, "")
            data = WriteOffData(
                rule=WRITTEN_OFF, severity="info", detail=detail, fault=failure.fault, route=workload, closed=[workload]
            )
            events.append(
                factory.create(Phase.FOUND, run, payload=data, key=f"{WRITTEN_OFF}/{failure.fault}/{workload}")
            )

    blocks = (each for each in ledger.attempts(factory.clock.now()) if each.stopped and workload in each.to_analyse)
    runs = {block.run: Run(block.run, block.entry, block.at, "") for block in blocks}
    cause = CauseRow(why="the workload was deleted without a recorded cause", remedy="", owner="")
    analysis = AnalysisData(author=author, causes=[cause], workload=workload)
    return [*events, *analysis_events(ledger, factory, [(run, analysis) for run in runs.values()])]


def without_outcome(ledger: SqlLedger, run: str, now: datetime) -> set[str]:
    """Return the workloads whose releases are blocked because one of the run's faults has no outcome."""
    return _unjudged(read_waits(ledger, (), now), run)


def _unjudged(waits: Sequence[ReleaseWait], run: str) -> set[str]:
    unjudged = [wait for wait in waits if wait.run == run and wait.state in ("recovering", "unchecked")]
    return {name for wait in unjudged for name in wait.groups or [str(wait.target)]}


def _owners_of(outcomes: Iterable[AuditEvent]) -> defaultdict[str, set[str]]:
    """Return the owners to notify of each workload's analysis, and under the empty name, of the whole run's."""
    owners = defaultdict[str, set[str]](set)
    for outcome in outcomes:
        owners[""].update(OutcomeData.of(outcome).notified_owners)
        for workload, names in owners_by_workload(outcome).items():
            owners[workload].update(names)
    return owners
