"""Detect tampering with the ledger, and report the affected rows."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simian_army.core.errors import LedgerError
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.fault_tables import (
    FaultKey,
    OutcomeRows,
    read_open_faults,
    read_outcomes,
    replay_open_faults,
    replay_stopped_groups,
)
from simian_army.ledger.head import Head, HeadFile
from simian_army.ledger.rows import FIRST_PREVIOUS, has_valid_hash


def find_problems(connection: Connection, key: bytes, head_file: HeadFile, after: int = 0) -> list[str]:
    """Verify the ledger, and return one line for each sign of tampering. Rows are streamed to limit memory use.

    If ``after`` is given, rows up to that number are skipped, and the tables derived from the events (active faults and
    outcomes) are not checked.
    """
    head, problems = _read_head(head_file)
    last_seq = after
    last_hash = FIRST_PREVIOUS
    hash_at_head = ""
    if after:
        stored = connection.value("SELECT hash FROM events WHERE seq = :after", after=after)
        problems += [] if stored else [f"row {after}: deleted"]
        last_hash = str(stored)
    open_phases: dict[FaultKey, str] = {}
    outcomes: OutcomeRows = {}
    for row in _read_rows(connection, after):
        problems += _check_row(row, key, last_seq, last_hash)
        last_seq = int(row["seq"])
        last_hash = str(row["hash"])
        if head and last_seq == head.seq:
            hash_at_head = last_hash
        if not after:
            replay_open_faults(open_phases, row)
            replay_stopped_groups(outcomes, row)
    if head and head.seq > after:
        problems += _check_head(head, last_seq, hash_at_head)
    if after:
        return problems
    problems += _compare_table("open_faults", read_open_faults(connection), open_phases)
    return problems + _compare_table("lines", read_outcomes(connection), outcomes)


def _read_rows(connection: Connection, after: int) -> Iterator[Row]:
    while page := connection.rows("SELECT * FROM events WHERE seq > :after ORDER BY seq LIMIT 500", after=after):
        yield from page
        after = page[-1]["seq"]


def _check_row(row: Row, key: bytes, last_seq: int, last_hash: str) -> list[str]:
    seq = row["seq"]
    problems: list[str] = []
    if seq != last_seq + 1:
        missing = f"row {last_seq + 1}" if seq == last_seq + 2 else f"rows {last_seq + 1} to {seq - 1}"
        problems.append(f"{missing}: deleted")
    elif row["previous"] != last_hash:
        problems.append(f"row {seq}: the hash chain breaks after row {last_seq}; rows were reordered or edited")
    if not has_valid_hash(key, row):
        problems.append(f"row {seq}: edited or forged (its hash cannot be verified with the configured fleet key)")
    return problems


def _read_head(head_file: HeadFile) -> tuple[Head | None, list[str]]:
    try:
        head = head_file.read()
    except LedgerError as error:
        return None, [str(error)]
    if head is None:
        return None, [f"the head file {head_file.path} is missing, so the ledger cannot be checked for truncation"]
    return head, []


def _check_head(head: Head, last_seq: int, hash_at_head: str) -> list[str]:
    if head.seq > last_seq:
        return [
            (
                f"row {last_seq + 1}: the ledger is truncated (it ends at row {last_seq}, but its .head file shows "
                f"that it once reached row {head.seq})"
            )
        ]
    if head.seq and hash_at_head != head.hash:
        return [f"row {head.seq}: the hash does not match the one in the ledger's .head file"]
    return []


def _compare_table(name: str, stored: Mapping[FaultKey, object], expected: Mapping[FaultKey, object]) -> list[str]:
    """Return an error message for each row of a derived table that does not match the ledger's events."""
    wrong = sorted(key for key in {*stored, *expected} if stored.get(key) != expected.get(key))
    return [f"{name}: the row for run {run} on {target} does not match the ledger's events" for run, target in wrong]
