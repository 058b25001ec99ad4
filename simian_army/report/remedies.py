"""Read the causes and remedies (planned fixes) that users recorded for failed runs.

Reports use them to list the remedies that are still open, and the causes and failures that keep recurring.
"""

import unicodedata
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime

from simian_army.core.events.analyses import is_analysis
from simian_army.core.events.event import AuditEvent, EventFactory, Phase, Run, target_name
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData
from simian_army.core.model.tested_workloads import name_with_cluster
from simian_army.core.util.grouping import group_by
from simian_army.core.util.values import replace
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.model import Cause, Occurrence, Recurrence
from simian_army.results.base.run_record import ROLLOUT
from simian_army.results.explain.outcomes import outcome_kind
from simian_army.results.runs.failures import WRITTEN_OFF, read_analyses

DONE = "remedy-done"
"""Identifies the ledger event that marks a remedy as done. Used as the event's ``rule`` and as the prefix of its key.

The event is recorded as FOUND rather than ANALYSED, because ANALYSED would have the side effect of unblocking the
workloads that failed in the run.
"""

type CausesByRun = Mapping[str, Sequence[Cause]]


def done_event(event_factory: EventFactory, run: Run, cause: Cause, reason: str) -> AuditEvent:
    """Return the ledger event that marks the fix for ``cause`` as done.

    The event's key is derived from the run and the cause, so the ledger stores the event only once.
    """
    why = f" ({reason})" if reason else ""
    detail = f"remedy {cause.number} marked as done by {event_factory.actor}{why}: {cause.remedy}"
    about = FindingData(rule=DONE, severity="info", cause=cause.number, detail=detail)
    return event_factory.create(Phase.FOUND, run, payload=about, key=f"{DONE}/{run.id}/{cause.number}")


def is_follow_up(event: AuditEvent) -> bool:
    """Return True if the event records a failure analysis, a completed remedy, a write-off or a late health check.

    These events are added after a run has ended.
    """
    return is_analysis(event) or EndData.of(event).is_unwatched or FindingData.of(event).rule in (DONE, WRITTEN_OFF)


def causes_in(events: Iterable[AuditEvent]) -> list[Cause]:
    """Return the failure causes that users recorded for a run, given the run's events in chronological order.

    Causes are numbered from 1, and causes from a later analysis of the same run continue the sequence. A cause that is
    entered again while its remedy (planned fix) is still open is listed only once.
    """
    causes: list[Cause] = []
    for event in filter(is_follow_up, events):
        if FindingData.of(event).rule == DONE:
            number = FindingData.of(event).cause
            causes = [replace(cause, done=event.at) if cause.number == number else cause for cause in causes]
        analysis = AnalysisData.of(event)
        for row in analysis.causes:
            same_workload = [cause for cause in causes if cause.workload == analysis.workload]
            still_open = [(cause.why, cause.remedy, cause.owner) for cause in same_workload if cause.done is None]
            if (row.why, row.remedy, row.owner) not in still_open:
                groups = (analysis.workload,) if analysis.workload else tuple(analysis.groups)
                cause = Cause(row.why, row.remedy, row.owner, event.run, len(causes) + 1, event.at, groups)
                causes.append(replace(cause, workload=analysis.workload))
    return causes


def read_causes(ledger: SqlLedger) -> CausesByRun:
    """Return all failure causes that users have recorded with ``simian analyse``, grouped by run ID.

    The runs are ordered by when they were first analysed.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    analysis_events = (*read_analyses(ledger), *ledger.with_key(f"{DONE}/"))
    by_run = group_by(analysis_events, lambda event: event.run)
    return {run: causes_in(sorted(events, key=lambda event: event.seq)) for run, events in by_run.items()}


def causes_of(causes: CausesByRun, run: str, workload: str) -> tuple[Cause, ...]:
    """Return the causes that users recorded for one workload's failure in a run."""
    return tuple(cause for cause in causes.get(run, ()) if cause.explains(workload))


def same_causes(causes: CausesByRun, since: datetime) -> Iterator[Recurrence]:
    """Yield each root cause that users have recorded for more than one failed run.

    A cause is skipped if it last recurred before ``since``.
    """
    by_text = defaultdict[str, dict[str, list[Cause]]](dict)
    for cause in sorted((cause for found in causes.values() for cause in found), key=lambda cause: cause.at):
        by_text[_comparable(cause.why)].setdefault(cause.run, []).append(cause)
    for text, by_run in by_text.items():
        runs = tuple(Occurrence(run, found[0].at, tuple(found)) for run, found in by_run.items())
        if text and len(runs) > 1 and runs[-1].at >= since:
            yield Recurrence("cause", runs[0].causes[0].why, runs)


def same_failures(
    ledger: SqlLedger, causes: CausesByRun, since: datetime, until: datetime, cluster: str = ""
) -> Iterator[Recurrence]:
    """Yield each workload that failed again after an earlier failure had been analysed.

    The new failure must be at or after ``since``, and both failures must involve the same fault kind.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    # Every failed run has either been analysed or still blocks its groups, so no full scan is needed.
    failed_runs = {*causes, *(attempt.run for attempt in ledger.attempts(until) if attempt.stopped)} if causes else ()
    failures = defaultdict[tuple[str, str, str], dict[str, datetime]](dict)
    clusters = {intent.run: IntentData.of(intent).cluster for intent in ledger.read_runs(failed_runs, Phase.INTENDED)}
    for event in ledger.read_runs(failed_runs, Phase.JUDGED):
        data = OutcomeData.of(event)
        kind = data.fault
        if outcome_kind(event) == "failed" and kind not in ("", ROLLOUT):
            own = () if data.only_callers_failed else data.unrecovered or [data.group or target_name(event)]
            for group in (*own, *data.failed_callers):
                name = name_with_cluster(group, clusters.get(event.run, ""), cluster)
                failures[name, group, kind].setdefault(event.run, event.at)
    for (name, group, kind), times in failures.items():
        *earlier, last = runs = [Occurrence(run, at, causes_of(causes, run, group)) for run, at in times.items()]
        if last.at >= since and any(cause.at <= last.at for run in earlier for cause in run.causes):
            yield Recurrence("failure", f"{name} fails under {kind}", tuple(runs))


def _comparable(text: str) -> str:
    """Normalise text so that comparisons ignore case, spacing and punctuation.

    Symbols such as ``<`` and ``>`` are preserved.
    """
    letters = unicodedata.normalize("NFKC", text).casefold()
    return "".join(letter for letter in letters if unicodedata.category(letter)[0] not in "PZC" and letter != "`")
