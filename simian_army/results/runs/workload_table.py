"""Turn a run with several faults or failures into a table, which has one row for each workload."""

from collections.abc import Iterator, Mapping, Sequence

from simian_army.core.util.grouping import group_by
from simian_army.core.util.text import tally
from simian_army.core.util.values import replace
from simian_army.results.base.explanation import Explanation
from simian_army.results.base.phrases import name_list, workload_names
from simian_army.results.base.result import STUCK, Result, qualified
from simian_army.results.base.run_record import FaultRecord, RunRecord
from simian_army.results.base.workload_rows import WorkloadRow
from simian_army.results.explain.outcome_explanations import explain_for_owner
from simian_army.results.runs.failures import WorkloadFailure, failures_in

RANKS = ("failed", "inconclusive", "passed", "not tested")
"""The results, worst first. A fault that tested nothing takes nothing from another fault's pass."""

NO_RESULT = "no result yet"


def workload_table(run: RunRecord, results: Sequence[Result]) -> tuple[WorkloadRow, ...]:
    """Return a row for each workload, worst first, given the result of each injected fault.

    The table is empty if one explanation is enough: for one workload, or for one fault that failed at most one.
    """
    faults = run.injected
    if len(faults) == 1 and sum(own.result == "failed" for own in faults[0].judgement.results.values()) <= 1:
        return ()

    outcomes = filter(None, (fault.harm or fault.judged for fault in faults))
    ends = [fault.later for fault in faults if fault.later]
    failures = {workload: each for (_, workload), each in failures_in(outcomes, run.analyses, ends).items()}
    rows = [row for fault, found in zip(faults, results, strict=True) for row in _rows(fault, found, failures)]

    worst_rows = [min(own, key=_rank) for own in group_by(rows, lambda row: row.workload).values()]
    names = workload_names(row.workload for row in worst_rows)
    table = (replace(row, name=names[row.workload]) for row in worst_rows)
    return tuple(sorted(table, key=lambda row: (_rank(row), row.name))) if len(worst_rows) > 1 else ()


def summarise_failures(table: Sequence[WorkloadRow], explanation: Explanation) -> Explanation:
    """Replace the headline and the cause of the worst fault with those of all failures, if there are several."""
    failed = [row for row in table if row.kind == "failed"]
    if len(failed) <= 1 or any(row.is_stuck for row in failed):
        return explanation

    others = tally(row.label for row in table if row.kind != "failed")
    headline = f"{len(failed)} workloads failed{others and f'; {others}'}."
    by_cause = sorted(group_by(failed, lambda row: row.cause).items(), key=lambda item: -len(item[1]))
    causes = (f"{cause.capitalize()}: {name_list(row.workload for row in rows)}." for cause, rows in by_cause)
    return replace(explanation, headline=headline, cause=" ".join(causes))


def _rank(row: WorkloadRow) -> tuple[int, bool, bool]:
    return RANKS.index(row.kind), not row.is_stuck, row.label == row.kind


def _rows(fault: FaultRecord, found: Result, failures: Mapping[str, WorkloadFailure]) -> Iterator[WorkloadRow]:
    """Yield a row for each workload that a fault tested or, if it has no such results, for its target."""
    judged = fault.harm or fault.judged
    outcome = fault.judgement
    target = fault.group or fault.name
    row = WorkloadRow(target, "", found.kind, found.label, fault.kind, fault.injected, None, found.explanation)
    row = replace(row, judged=judged.at if judged else None, recovery_seconds=fault.recovery_seconds)

    tested = {name: own for name, own in outcome.results.items() if own.result != "not tested"}
    if found.state == STUCK:
        yield replace(row, is_stuck=fault.end is None)
        return
    if judged is None or not tested:
        yield row if fault.over or found.kind == "failed" else replace(row, label=NO_RESULT)
        return

    for name, own in tested.items():
        if own.result == "failed" and name in failures:
            explanation = failures[name].explanation
        elif name == target and own.result == found.kind:
            explanation = found.explanation
        else:
            explanation = explain_for_owner(judged, [name])
        seconds = fault.recovery_seconds if name == target else outcome.group_seconds.get(name)
        label = qualified(own.result, own.shown_qualifier)
        yield replace(
            row, workload=name, kind=own.result, label=label, explanation=explanation, recovery_seconds=seconds
        )
