"""Store each distinct finding once, and restore a run's full list of findings when the run is read.

A finding's key is a hash of its content, so the index on ``key`` shows whether the monkey has reported it before. For
all such findings, a run stores one *reference* with their row numbers. If an earlier reference has the same list, the
new one points to that row instead. A run therefore never depends on the run before it, which may have been incomplete,
and reading it takes at most two hops.

The response to a requested run repeats neither the run's findings nor its denials, which are restored in the same way.
"""

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import batched

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.findings import FindingData, ReferenceData
from simian_army.core.events.payloads.runs import SelectedRow, SummaryData
from simian_army.core.util.text import counted
from simian_army.core.util.values import replace
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.rows import canonical_json, from_row

_BATCH = 500  # values per query, well below the databases' limits


def without_repeats(connection: Connection, findings: Sequence[AuditEvent]) -> list[AuditEvent]:
    """Return the events to store for one run's findings: the new ones, and a reference to all the others."""
    keyed = list(_with_keys(findings))
    stored = {row["key"]: row["seq"] for row in _select(connection, "key", [finding.key for finding in keyed])}
    new = [finding for finding in keyed if finding.key not in stored]
    if not stored:
        return new

    ranges = _to_ranges(stored.values())
    key = f"findings/{_digest(ranges)}"
    data = ReferenceData(detail=f"{counted(len(stored), 'finding')} already recorded; --run lists every finding")
    if same := connection.value("SELECT seq FROM events WHERE key = :key", key=key):
        data |= ReferenceData(same_as=same)
        key = ""
    else:
        data |= ReferenceData(row_ranges=ranges)
    return [*new, replace(findings[-1], target="", key=key, data=data.data)]


def omits_findings(event: AuditEvent) -> bool:
    """Return whether the event is a reference, or a run's summary that was stored without findings or denials."""
    if event.phase is Phase.FOUND:
        return ReferenceData.of(event).is_reference
    if event.phase is not Phase.CLOSED:
        return False
    summary = SummaryData.of(event)
    return summary.omits_findings or summary.omits_denials


def restore_findings(connection: Connection, event: AuditEvent) -> list[AuditEvent]:
    """Return the events that this one stands for: a reference's findings, a complete summary, or the event itself.

    A repeated finding has the time, row number and hash of the reference, which is the row that records it for the run.
    """
    if not omits_findings(event):
        return [event]
    if event.phase is Phase.CLOSED:
        return [_complete_summary(connection, event)]

    reference = ReferenceData.of(event)
    if reference.same_as and (rows := _select(connection, "seq", [reference.same_as])):
        reference = ReferenceData.of(from_row(rows[0]))
    # The bounds keep a damaged row from listing more numbers than the ledger has rows.
    numbers = [seq for first, last in reference.row_ranges for seq in range(max(first, 1), min(last, event.seq) + 1)]
    findings = map(from_row, _select(connection, "seq", numbers))
    return [replace(event, target=each.target, key=f"{each.key}/{event.seq}", data=each.data) for each in findings]


def _complete_summary(connection: Connection, response: AuditEvent) -> AuditEvent:
    summary = SummaryData.of(response)
    if summary.omits_findings:
        listed = []
        for found in _events_of_run(connection, response.run, Phase.FOUND):
            for event in restore_findings(connection, found):
                finding = FindingData.of(event)
                listed.append(SelectedRow(name=finding.target.name, id=event.target) | finding.without_target())
        summary |= SummaryData(findings=listed)
    if summary.omits_denials:
        events = _events_of_run(connection, response.run, Phase.DENIED)
        summary |= SummaryData(denied=[row for event in events for row in SummaryData.of(event).denied])
    return replace(response, data=summary.data)


def _events_of_run(connection: Connection, run: str, phase: Phase) -> list[AuditEvent]:
    query = "SELECT * FROM events WHERE run = :run AND phase || '' = :phase ORDER BY +seq"
    return [from_row(row) for row in connection.rows(query, run=run, phase=phase.value)]


def _with_keys(findings: Iterable[AuditEvent]) -> Iterator[AuditEvent]:
    """Give each finding a key that is the same in every run of its monkey."""
    occurrences = Counter[str]()  # a monkey may report the same finding twice, but keys must be unique
    for finding in findings:
        digest = _digest([finding.entry, finding.dry_run, finding.embedded, finding.target, finding.data])
        occurrences[digest] += 1
        yield replace(finding, key=f"finding/{digest}/{occurrences[digest]}")


def _digest(content: object) -> str:
    return hashlib.sha256(canonical_json(content).encode()).hexdigest()[:32]


def _to_ranges(numbers: Collection[int]) -> list[tuple[int, int]]:
    """Return the first and last number of each consecutive sequence: 1, 2, 3, 7 gives ``[(1, 3), (7, 7)]``."""
    present = set(numbers)
    firsts = sorted(number for number in present if number - 1 not in present)
    lasts = sorted(number for number in present if number + 1 not in present)
    return list(zip(firsts, lasts, strict=True))


def _select(connection: Connection, column: str, wanted: Sequence[object]) -> list[Row]:
    rows = list[Row]()
    for batch in batched(wanted, _BATCH, strict=False):
        values = {f"value_{number}": value for number, value in enumerate(batch)}
        names = ", ".join(f":{name}" for name in values)
        rows += connection.rows(f"SELECT * FROM events WHERE {column} IN ({names}) ORDER BY +seq", **values)  # noqa: S608 - constants
    return rows
