"""Detect tampering with the ledger, and report the affected rows."""

from collections.abc import Iterator, Mapping

from simian_army.core.util.errors import LedgerError
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.fault_tables import (
    FaultKey,
    OutcomeRows,
    read_open_faults,
    read_outcomes,
    replay_open_faults,
    replay_stopped_groups,
)
from simian_army.ledger.head import HeadFile, Standing
from simian_army.ledger.keys import RowSignatures, read_rotations
from simian_army.ledger.lost_rows import check_head, describe_remedy, loss_reported_by_leader
from simian_army.ledger.rows import FIRST_PREVIOUS


def find_problems(connection: Connection, head_file: HeadFile, after: int = 0) -> list[str]:
    """Verify the ledger, and return one line for each sign of tampering. Rows are streamed to limit memory use.

    If ``after`` is given, rows up to that number are skipped, and the tables derived from the events (active faults and
    outcomes) are not checked.
    """
    head_problems = _check_head_file(connection, head_file)
    problems = list[str]()
    signatures = RowSignatures(head_file.keys)
    last_seq = after
    last_hash = FIRST_PREVIOUS
    if after:
        stored = connection.row("SELECT * FROM events WHERE seq = :after", after=after)
        if stored:
            signatures.verify(stored)  # only to find the key that was valid at that row
            last_hash = str(stored["hash"])
        else:
            problems.append(f"row {after}: deleted")
    open_phases: dict[FaultKey, str] = {}
    outcomes: OutcomeRows = {}
    for row in _read_rows(connection, after):
        problems += _check_row(row, signatures, last_seq, last_hash)
        last_seq = int(row["seq"])
        last_hash = str(row["hash"])
        if not after:
            replay_open_faults(open_phases, row)
            replay_stopped_groups(outcomes, row)
    for seq, rotation in read_rotations(connection).items():
        if problems and not head_file.keys.with_id(rotation.old_key):
            problems.append(
                f"row {seq}: the key was rotated; to verify the rows before it, add their key to `earlier_keys`"
            )
    problems += head_problems
    if after:
        return problems
    problems += _compare_table("open_faults", read_open_faults(connection), open_phases)
    return problems + _compare_table("lines", read_outcomes(connection), outcomes)


def _read_rows(connection: Connection, after: int) -> Iterator[Row]:
    while page := connection.rows("SELECT * FROM events WHERE seq > :after ORDER BY seq LIMIT 500", after=after):
        yield from page
        after = page[-1]["seq"]


def _check_row(row: Row, signatures: RowSignatures, last_seq: int, last_hash: str) -> list[str]:
    seq = row["seq"]
    problems: list[str] = []
    if seq != last_seq + 1:
        missing = f"row {last_seq + 1}" if seq == last_seq + 2 else f"rows {last_seq + 1} to {seq - 1}"
        problems.append(f"{missing}: deleted")
    elif row["previous"] != last_hash:
        problems.append(f"row {seq}: the hash chain breaks after row {last_seq}; rows were reordered or edited")
    if not signatures.verify(row):
        problems.append(f"row {seq}: edited or forged (its hash cannot be verified with the configured fleet key)")
    return problems


def _check_head_file(connection: Connection, head_file: HeadFile) -> list[str]:
    """Return the signs that the ledger's latest rows were removed, or that this cannot be checked."""
    check = check_head(connection, head_file)
    problems = []
    if check.head is None or check.standing is Standing.UNVERIFIABLE:
        problems.append(_why_unverifiable(head_file))
    elif check.standing in (Standing.LOST, Standing.OTHER_LEDGER):
        problem = _describe_mismatch(check.head.seq, connection.value("SELECT max(seq) FROM events") or 0)
        problems.append(f"{problem}; {describe_remedy()}" if check.standing is Standing.LOST else problem)
    if check.standing is not Standing.LOST and (loss := loss_reported_by_leader(connection)):
        problems.append(f"{loss.reason}; {describe_remedy()}")
    if head_file.previous.exists():
        problems.append(
            f"{head_file.previous} shows that this ledger has replaced another; if that was intended, delete the file"
        )
    return problems


def _why_unverifiable(head_file: HeadFile) -> str:
    try:
        head = head_file.read()
    except LedgerError as error:
        return str(error)
    if head is None:
        return f"the head file {head_file.path} is missing, so the ledger cannot be checked for truncation"
    return f"the head file {head_file.path} is signed with a key that was retired before row {head.seq}"


def _describe_mismatch(head_seq: int, last_seq: int) -> str:
    if head_seq <= last_seq:
        return f"row {head_seq}: the hash does not match the one in the ledger's .head file"
    return (
        f"row {last_seq + 1}: the ledger is truncated (it ends at row {last_seq}, but its .head file shows that it "
        f"once reached row {head_seq})"
    )


def _compare_table(name: str, stored: Mapping[FaultKey, object], expected: Mapping[FaultKey, object]) -> list[str]:
    """Return an error message for each row of a derived table that does not match the ledger's events."""
    wrong = sorted(key for key in {*stored, *expected} if stored.get(key) != expected.get(key))
    return [f"{name}: the row for run {run} on {target} does not match the ledger's events" for run, target in wrong]
