"""Find the latest outcomes for each group of targets. This is done in SQL, as a ledger may have a million events."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import batched

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import OUTCOME_KEYS, REACHED_KEY, RESULTS_KEY, REVISED
from simian_army.ledger.database import Database, Row
from simian_army.ledger.rows import from_row, read_subject_data

SEARCHED_AT_ONCE = 250_000
"""How many ledger rows to scan in one PostgreSQL query, so that the query finishes within the timeout."""

_PAGE = 500  # rows per batch

_ROWS = "phase = :phase AND leashed = 0 AND embedded = :embedded AND seq > :after AND seq <= :to"
# PostgreSQL rejects a whole document that has an escaped NUL or half a surrogate pair, and tenants write parts of it.
_DOCUMENT = r"CAST(replace(replace(data, '\u0000', '\u0001'), '\ud', '\u1') AS json)"
# CROSS JOIN makes SQLite start with the revisions, which are few.
_REPLACED = f"""
    SELECT earlier.seq FROM events AS revision CROSS JOIN events AS earlier
    WHERE revision.key >= '{REVISED}a' AND revision.key < '{REVISED}z'
    AND replace(revision.data, '"{RESULTS_KEY}":', '') <> revision.data
    AND earlier.run = revision.run AND earlier.target = revision.target AND earlier.seq < revision.seq
"""  # noqa: S608 - constants
# Only the outcomes of earlier releases need a row for each affected group. That parses the document a second time.
# GLOB is faster than instr(), especially if its pattern does not start with a character as common as the quote.
_NEEDS_GROUPS = f"""data GLOB '*{REACHED_KEY}":*' AND NOT instr(data, '"{RESULTS_KEY}":')"""
_OUTCOMES = {
    "sqlite": f"""
    SELECT max(seq) AS seq FROM events
    LEFT JOIN json_each(CASE WHEN {_NEEDS_GROUPS} THEN data END, '$.{REACHED_KEY}') AS reached
    WHERE {_ROWS} AND seq NOT IN ({_REPLACED})
    GROUP BY json_extract(data, {", ".join(f"'$.{key}'" for key in OUTCOME_KEYS)}), reached.key
    """,  # noqa: S608 - constants
    "postgresql": f"""
    SELECT max(seq) AS seq FROM events
    CROSS JOIN LATERAL json_to_record({_DOCUMENT})
        AS outcome({", ".join(f'"{key}" text' for key in OUTCOME_KEYS)}, "{REACHED_KEY}" json)
    LEFT JOIN LATERAL json_object_keys(outcome."{REACHED_KEY}") AS reached ON outcome."{RESULTS_KEY}" IS NULL
    WHERE {_ROWS} AND seq NOT IN ({_REPLACED})
    GROUP BY {", ".join(f'outcome."{key}"' for key in OUTCOME_KEYS)}, reached
    """,  # noqa: S608 - constants
}
# The keys below `report` are the fields of ResilienceReport.
_TESTS = {
    "sqlite": f"""
    SELECT max(seq) AS seq FROM events JOIN json_each(data, '$.report.tests') AS test
    LEFT JOIN json_each(test.value, '$.weaknesses') AS weakness WHERE {_ROWS}
    GROUP BY
        json_extract(data, '$.report.workload', '$.location.id', '$.report.has_no_dependencies', '$.report.successors'),
        json_extract(data, '$.report.no_request_succeeded'), json_extract(data, '$.report.inconclusive') IS NULL,
        json_extract(weakness.value, '$.id', '$.experiments'),
        json_extract(test.value, '$.name', '$.dependency', '$.is_complete', '$.ruled_out', '$.experiments', '$.omitted')
    """,  # noqa: S608 - constants
    "postgresql": f"""
    SELECT max(seq) AS seq FROM events
    CROSS JOIN LATERAL json_to_record({_DOCUMENT}) AS tested(report jsonb, location jsonb)
    CROSS JOIN LATERAL jsonb_array_elements(report -> 'tests') AS test
    LEFT JOIN LATERAL jsonb_array_elements(test -> 'weaknesses') AS weakness ON true WHERE {_ROWS}
    GROUP BY report ->> 'workload', location ->> 'id', report ->> 'has_no_dependencies', weakness ->> 'id',
        test ->> 'name', test ->> 'dependency', test ->> 'is_complete', test ->> 'ruled_out',
        report ->> 'successors', weakness ->> 'experiments', test ->> 'experiments', test ->> 'omitted',
        report ->> 'no_request_succeeded', (report ->> 'inconclusive') IS NULL
    """,  # noqa: S608 - constants
}
_AS_ONE_ROW = {
    "sqlite": "SELECT group_concat(seq) FROM ({})",
    "postgresql": "SELECT string_agg(CAST(seq AS text), ',') FROM ({}) AS latest",
}
_WITH_INTENT = """
SELECT events.*, (
    SELECT data FROM events AS intents
    WHERE intents.run = events.run AND intents.target = events.target AND intents.phase || '' = 'intended' LIMIT 1
) AS intent FROM events
"""


def find_latest_outcomes(database: Database, *, embedded: bool) -> Iterator[tuple[AuditEvent, IntentData]]:
    """Yield the latest fault outcomes (JUDGED events), oldest first.

    The result has the latest event for each combination of group, fault kind, outcome and cluster, even for groups that
    were affected only indirectly. Older events may appear too, so callers must keep the last one for each combination.

    Each event comes with data from the fault's INTENDED event, which records the workloads tested and their location.
    Dry runs are skipped, as are outcomes that were revised or have no INTENDED event.

    If ``embedded`` is True, yield events from the built-in demo servers instead of from real platforms.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    for row in _read(database, _WITH_INTENT, _find_seqs(database, _OUTCOMES, Phase.JUDGED, embedded=embedded)):
        if row["intent"]:
            yield from_row(row), read_subject_data(row, "intent")


def find_latest_tests(database: Database, *, embedded: bool, before: int = 0) -> Iterator[AuditEvent]:
    """Yield the latest TESTED event for each combination of workload, cluster, test, experiments and finding.

    The oldest event comes first. These events are enough to work out a workload's current test results and open
    weaknesses, unless one of them names the successor of a route. If ``embedded`` is True, yield events
    from the built-in demo servers instead of from real platforms. If ``before`` is set, only earlier rows count.

    Raises:
        LedgerError: the ledger cannot be read.
    """
    seqs = _find_seqs(database, _TESTS, Phase.TESTED, embedded=embedded, before=before)
    return map(from_row, _read(database, "SELECT * FROM events", seqs))


def _find_seqs(
    database: Database, queries: Mapping[str, str], phase: Phase, *, embedded: bool, before: int = 0
) -> list[int]:
    with database.read() as connection:
        last = before - 1 if before else connection.value("SELECT max(seq) FROM events") or 0
        dialect = connection.dialect
    step = last + 1 if dialect == "sqlite" else SEARCHED_AT_ONCE
    seqs = set[int]()
    for after in range(0, last, step):
        filters = {"phase": str(phase), "embedded": int(embedded), "after": after, "to": min(after + step, last)}
        with database.read() as connection:
            # One row, because SQLite's driver reacquires the GIL for each, which is slow while other threads compute.
            found = connection.value(_AS_ONE_ROW[dialect].format(queries[dialect]), **filters)
        seqs.update(map(int, found.split(",") if found else ()))
    return sorted(seqs)


def _read(database: Database, select: str, seqs: Sequence[int]) -> Iterator[Row]:
    for page in batched(seqs, _PAGE, strict=False):
        numbers = ", ".join(map(str, page))
        with database.read() as connection:
            rows = connection.rows(f"{select} WHERE seq IN ({numbers}) ORDER BY seq")
        yield from rows
