"""Find out which of a run's failures have been closed, and why a retest left one open."""

import sys
from collections.abc import Iterable

from simian_army.core.events.backends import Ledger
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.findings import WriteOffData
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.retests import Retest
from simian_army.results.explain.outcomes import workload_results
from simian_army.results.runs.failures import WRITTEN_OFF, FailureLog, without_revised


def closed_by(ledger: Ledger, event: AuditEvent) -> list[tuple[str, str]]:
    """Return the failed run and the workload of each failure that a stored outcome or write-off closed.

    Any other event closes none, and needs no query.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    runs = {event.run} if event.key.startswith(f"{WRITTEN_OFF}/") else retested_runs(event)
    closed = list[tuple[str, str]]()
    for run in sorted(runs):
        workloads = closed_workloads(ledger, run, event.seq) - closed_workloads(ledger, run, event.seq - 1)
        closed += [(run, workload) for workload in sorted(workloads)]
    return closed


def retested_runs(event: AuditEvent) -> set[str]:
    """Return the failed runs whose faults an outcome repeated; empty for any other event."""
    results = workload_results(event).values() if event.phase is Phase.JUDGED else ()
    return {retest.run for result in results for retest in result.retests or ()}


def closed_workloads(ledger: Ledger, run: str, last_seq: int = sys.maxsize) -> set[str]:
    """Return the workloads that failed in a run, and whose failures the events up to ``last_seq`` have all closed.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    own = without_revised(ledger.query(run=run, phase=Phase.JUDGED))
    if not own:
        return set()
    later = ledger.read({"phase": Phase.JUDGED}, after=own[0].seq, json=f'"{run}/')
    retests = [judged for judged in later if judged.run != run and judged.seq <= last_seq]
    write_offs = [event for event in ledger.with_key(f"{WRITTEN_OFF}/{run}/") if event.seq <= last_seq]

    log = FailureLog([WriteOffData.of(event) for event in write_offs])
    for judged in without_revised((*own, *retests)):
        if judged.run == run or not OutcomeData.of(judged).awaits_probes:  # a game day's probes may still fail it
            log.add(judged, workload_results(judged))
    failed = {name for judged in own for name, result in workload_results(judged).items() if result.result == "failed"}
    return failed - {failure.workload for failure in log if failure.judged.run == run}


def why_left_open(run: str, workload: str, outcomes: Iterable[AuditEvent]) -> Retest:
    """Return why the ``outcomes`` of a retest did not close a workload's failure in a run.

    The ``reason`` may name the configuration's probes, so tenants get only the ``state``.
    """
    results = [result for judged in without_revised(outcomes) if (result := workload_results(judged).get(workload))]
    if any(result.result == "failed" for result in results):
        return Retest("", run, "not passed", "it failed again")
    retests = (retest for result in results for retest in result.retests or () if retest.run == run)
    missed = Retest("", run, "not reached", "the fault did not reach the workload")
    return next((retest for retest in retests if retest.state != "closed"), missed)
