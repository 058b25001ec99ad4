"""Maintain two summary tables, so that queries do not have to scan every event in the ledger.

- ``open_faults`` lists the active faults. A row is added just before injection, and removed when the fault ends.
- ``lines`` lists the faults that are waiting for an outcome or that caused a failure.

A failure blocks new faults on the target's group, such as its Deployment, until a user runs `simian analyse`.
Analyses of single workloads are applied when ``lines`` is read, so that earlier releases can still verify the table.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from simian_army.core.events.analyses import WORKLOAD_ANALYSED, is_analysed
from simian_army.core.events.attempts import StoppedGroup
from simian_army.core.events.event import ENDS, AuditEvent, Phase, owners_by_workload
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData
from simian_army.core.util.errors import LedgerError
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.rows import FaultStep, from_row, step_of

type FaultKey = tuple[str, str]
"""A fault's identity in the ledger: ``(run id, target id)``."""

RELEVANT_PHASES = frozenset({Phase.INTENDED, Phase.DENIED, Phase.JUDGED, Phase.ANALYSED})

type OutcomeRows = dict[tuple[str, str], tuple[int, int]]
"""The contents of the outcomes table, keyed by ``(run id, target id)``.

Each value is ``(seq, judged)``: the ledger row numbers of the fault's INTENDED and JUDGED events. ``judged`` is 0 if
there is no outcome yet.
"""

_RUN = "SELECT * FROM lines WHERE run = :run"

_UPSERT = """
INSERT INTO lines (run, target, seq, judged) VALUES (:run, :target, :seq, :judged)
ON CONFLICT (run, target) DO UPDATE SET seq = excluded.seq, judged = excluded.judged
"""

_STOPS = """
SELECT events.* FROM lines JOIN events ON events.seq IN (lines.seq, lines.judged) WHERE lines.judged <> 0
"""

_WORKLOAD_ANALYSES = f"SELECT * FROM events WHERE key >= '{WORKLOAD_ANALYSED}/' AND key < '{WORKLOAD_ANALYSED}0'"  # noqa: S608 - constants

# CROSS JOIN makes SQLite scan the first table, which is the small one, in the outer loop.
_UNJUDGED = f"""
SELECT events.* FROM lines CROSS JOIN events
WHERE lines.judged = 0 AND events.run = lines.run AND events.target = lines.target AND events.seq >= lines.seq
AND events.phase IN ({", ".join(f"'{phase}'" for phase in (Phase.INTENDED, Phase.STUCK, *ENDS))})
ORDER BY events.seq
"""  # noqa: S608 - constants

_LAST_STOP = """
SELECT max(lines.judged) FROM lines JOIN events ON events.seq = lines.judged WHERE events.entry || '' = :entry
"""

# Use a count, because with EXISTS PostgreSQL would read all events.
_LAST_ANALYSIS = """
SELECT seq FROM events WHERE phase = 'analysed' AND 0 < (
    SELECT count(*) FROM events AS outcomes
    WHERE outcomes.run = events.run AND outcomes.phase || '' = 'judged' AND outcomes.entry || '' = :entry
) ORDER BY seq DESC LIMIT 1
"""


def update_open_faults(connection: Connection, step: FaultStep) -> None:
    """Update ``open_faults`` in the transaction that writes an event.

    Keep this function consistent with ``replay_open_faults``.
    """
    if step.dry_run or not step.target:
        return
    fault = {"run": step.run, "target": step.target, "phase": str(step.phase)}
    if step.phase is Phase.INTENDED:
        insert = "INSERT INTO open_faults (run, target, seq, phase) VALUES (:run, :target, :seq, :phase)"
        connection.execute(insert, **fault, seq=step.seq)
    elif step.phase in ENDS:
        connection.execute("DELETE FROM open_faults WHERE run = :run AND target = :target", **fault)
    elif step.phase is not Phase.JUDGED:  # the outcome is not a phase of an active fault
        # a stuck fault stays stuck until it ends
        update = "UPDATE open_faults SET phase = :phase WHERE run = :run AND target = :target AND phase <> 'stuck'"
        connection.execute(update, **fault)


def replay_open_faults(phases: dict[FaultKey, str], row: Row) -> None:
    """Apply one event row to ``phases``, which maps each active fault to its phase.

    Replaying all events gives the expected contents of the ``open_faults`` table, so that the table can be verified.
    """
    key = (str(row["run"]), str(row["target"]))
    if row["leashed"] or not row["target"]:
        return
    if row["phase"] == Phase.INTENDED:
        phases[key] = row["phase"]
    elif row["phase"] in ENDS:
        phases.pop(key, None)
    elif row["phase"] != Phase.JUDGED and phases.get(key, Phase.STUCK) != Phase.STUCK:
        phases[key] = row["phase"]


def read_open_faults(connection: Connection) -> dict[FaultKey, str]:
    """Return the phase of each active fault, from the ``open_faults`` table."""
    rows = connection.rows("SELECT run, target, phase FROM open_faults")
    return {(row["run"], row["target"]): row["phase"] for row in rows}


def follow_step(rows: OutcomeRows, step: FaultStep) -> None:
    """Apply one event to ``rows``, an in-memory copy of the outcomes table.

    A fault stays in the table until its outcome is known. If the outcome is a failure, the fault stays until a user
    runs `simian analyse` on its run.
    """
    key = (step.run, step.target)
    if step.dry_run:
        return
    if step.phase is Phase.ANALYSED:
        for judged_key in [key for key, (_, judged) in rows.items() if judged and key[0] == step.run]:
            del rows[judged_key]
        return
    if not step.target or step.phase not in RELEVANT_PHASES:
        return
    if step.phase is Phase.INTENDED:
        if step.awaits_outcome:
            rows[key] = (step.seq, 0)
        return
    intent_seq, _ = rows.pop(key, (step.seq, 0))
    if step.is_bad:
        rows[key] = (intent_seq, step.seq)


def update_stopped_groups(connection: Connection, step: FaultStep) -> None:
    """Apply an event to the table of fault outcomes, in the same transaction that stores the event."""
    if step.phase not in RELEVANT_PHASES:
        return
    select = _RUN if step.phase is Phase.ANALYSED else f"{_RUN} AND target = :target"
    old = _to_outcomes(connection.rows(select, run=step.run, target=step.target))
    new = dict(old)
    follow_step(new, step)
    for run, target in old.keys() - new.keys():
        connection.execute("DELETE FROM lines WHERE run = :run AND target = :target", run=run, target=target)
    for (run, target), (seq, judged) in new.items() - old.items():
        connection.execute(_UPSERT, run=run, target=target, seq=seq, judged=judged)


def stopped_groups(connection: Connection) -> list[tuple[Row, StoppedGroup]]:
    """Return the workloads in which new faults are blocked because an earlier fault caused a failure.

    Each item is ``(ledger row, failure details)``, and the oldest fault comes first. The row records the start of the
    fault (INTENDED). If there is no such row, the one that records the outcome (JUDGED) is used instead.
    """
    pairs = {(row["seq"], row["judged"]) for row in connection.rows("SELECT * FROM lines WHERE judged <> 0")}
    if not pairs:
        return []
    by_seq = {row["seq"]: row for row in connection.rows(_STOPS)}
    analyses = [from_row(row) for row in connection.rows(_WORKLOAD_ANALYSES)]
    stops = [(by_seq[seq], _to_stopped(from_row(by_seq[judged]), analyses)) for seq, judged in sorted(pairs)]
    return [(row, stop) for row, stop in stops if stop.to_analyse or not stop.analysed]


def find_unjudged(connection: Connection) -> list[tuple[AuditEvent, AuditEvent | None]]:
    """Return the INTENDED event of each fault without an outcome, oldest first.

    Each event is paired with the latest event that ended the fault or reported it as stuck, or with None if there is no
    such event.
    """
    intents: dict[tuple[str, str], AuditEvent] = {}
    ends: dict[tuple[str, str], AuditEvent] = {}
    for row in connection.rows(_UNJUDGED):
        event = from_row(row)
        (intents if event.phase is Phase.INTENDED else ends)[event.run, event.target] = event
    return [(event, ends.get(key)) for key, event in intents.items()]


def find_last_bad_outcome(connection: Connection, entry: str) -> int:
    """Return the ledger row number for a monkey's last failure, or 0 if it has never failed.

    ``entry`` is the monkey's name.

    If `simian analyse` has removed that failure from the outcomes table, its row is no longer known. In that case,
    return the row of the analysis instead, which always comes later.
    """
    return max(connection.value(query, entry=entry) or 0 for query in (_LAST_STOP, _LAST_ANALYSIS))


def replay_stopped_groups(rows: OutcomeRows, row: Row) -> None:
    """Apply the event in ``row`` to ``rows``, an in-memory copy of the outcomes table.

    An event that is unreadable because of tampering is skipped.
    """
    if row["phase"] in RELEVANT_PHASES:
        with suppress(LedgerError):
            follow_step(rows, step_of(from_row(row)))


def read_outcomes(connection: Connection) -> OutcomeRows:
    """Return all rows of the fault outcomes table, which is named ``lines`` in the database."""
    return _to_outcomes(connection.rows("SELECT * FROM lines"))


def _to_outcomes(rows: Iterable[Row]) -> OutcomeRows:
    return {(row["run"], row["target"]): (row["seq"], row["judged"]) for row in rows}


def _to_stopped(judged: AuditEvent, analyses: Sequence[AuditEvent]) -> StoppedGroup:
    data = OutcomeData.of(judged)
    to_analyse = tuple(name for name in data.to_analyse if not is_analysed(name, judged, analyses))
    # An outcome that this release does not know names no workloads, so only an analysis of its whole run lifts it.
    of_run = [analysis for analysis in analyses if analysis.run == judged.run] if data.to_analyse else []
    named = {AnalysisData.of(analysis).workload for analysis in of_run}
    return StoppedGroup(
        since=judged.at,
        outcome=data.detail,
        groups=tuple(data.unrecovered),
        code=data.coded_detail.code,
        callers=tuple(data.failed_callers),
        only_callers_failed=data.only_callers_failed,
        to_analyse=to_analyse,
        analysed=tuple(sorted(named.difference(to_analyse))),
        owners=owners_by_workload(judged),
    )
