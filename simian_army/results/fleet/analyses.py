"""Build the event that records why a run, or one of its workloads, failed. It lifts that failure's block."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime

from simian_army.core.events.analyses import WORKLOAD_ANALYSED
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run, owners_by_workload
from simian_army.core.events.payloads.results import AnalysisData, CauseRow, OutcomeData
from simian_army.core.events.severity import is_bad_outcome
from simian_army.ledger.ledger import SqlLedger
from simian_army.results.fleet.release_blockers import read_waits
from simian_army.results.runs.closures import closed_workloads

NO_AUTHOR = "Simian Army"
"""The author of the analysis that unblocks a closed failure."""


def analysis_event(ledger: SqlLedger, factory: EventFactory, run: Run, data: AnalysisData) -> AuditEvent:
    """Return the unsaved analysis of a run, given its ``author``, its ``causes`` and optionally its ``workload``.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    now = factory.clock.now()
    workload = data.workload
    blocks = [attempt for attempt in ledger.attempts(now) if attempt.stopped and attempt.run == run.id]
    waiting = {name for attempt in blocks for name in attempt.to_analyse} | without_outcome(ledger, run.id, now)
    is_last = not workload or waiting <= {workload}
    unblocked = {name for attempt in blocks for name in attempt.blocked if is_last or name == workload}
    bad = filter(is_bad_outcome, ledger.query(run=run.id))
    data |= AnalysisData(
        groups=sorted(unblocked),
        detail="; ".join(cause.describe() for cause in data.causes),
        owners=sorted({owner for outcome in bad for owner in _owners_of(outcome, workload)}),
    )
    if is_last:
        return factory.create(Phase.ANALYSED, run, payload=data)

    key = f"{WORKLOAD_ANALYSED}/{run.id}/{ledger.last_seq()}/{workload}"
    detail = f"the failure of {workload} was analysed by {data.author}: {data.detail}"
    data |= AnalysisData(rule=WORKLOAD_ANALYSED, severity="info", detail=detail)
    return factory.create(Phase.FOUND, run, payload=data, key=key)


def unblock_closed(ledger: SqlLedger, factory: EventFactory, runs: Collection[str] | None = None) -> None:
    """Record an analysis for each closed failure that still blocks its workload, in these ``runs`` or in all.

    Only an analysis lifts a block, so that earlier releases see the same blocks after a rollback.

    Raises:
        LedgerError: the ledger is unavailable.
    """
    blocks = [each for each in ledger.attempts(factory.clock.now()) if each.stopped]
    failed_runs = {block.run: block for block in blocks if runs is None or block.run in runs}
    for run, block in failed_runs.items():
        waiting = {name for other in blocks if other.run == run for name in other.to_analyse}
        for workload in sorted(waiting & closed_workloads(ledger, run)):
            cause = CauseRow(why=f"the failure in run {run} was closed without a recorded cause", remedy="", owner="")
            data = AnalysisData(author=NO_AUTHOR, causes=[cause], workload=workload)
            ledger.append(analysis_event(ledger, factory, Run(run, block.entry, block.at, ""), data))


def without_outcome(ledger: SqlLedger, run: str, now: datetime) -> set[str]:
    """Return the workloads whose releases are blocked because one of the run's faults has no outcome."""
    waits = [wait for wait in read_waits(ledger, (), now) if wait.run == run]
    unjudged = [wait for wait in waits if wait.state in ("recovering", "unchecked")]
    return {name for wait in unjudged for name in wait.groups or [str(wait.target)]}


def _owners_of(outcome: AuditEvent, workload: str) -> Sequence[str]:
    """Return the owners to notify of an analysis. If it is for one workload, other teams must not receive it."""
    return owners_by_workload(outcome).get(workload, ()) if workload else OutcomeData.of(outcome).notified_owners
