"""Compare the head file with the ledger, to detect rows that were lost in a failover or by restoring a backup.

The lost rows may have held halts, failures and used budgets, so a leader that sees a loss halts the fleet. The resume
after that records the loss, which accounts for every head file that was written without that record.
"""

from contextlib import suppress

from simian_army.core.events.payloads.fleet import HaltData
from simian_army.core.util.errors import LedgerError
from simian_army.core.util.key_ids import key_id
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.values import Value
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.head import Head, HeadCheck, HeadFile, Standing
from simian_army.ledger.keys import read_rotations
from simian_army.ledger.rows import from_row

HALT_KEY = "loss/halted/"
"""The start of the key of a leader's halt for lost rows."""
RECORD_KEY = "loss/resumed/"
"""The start of the key of a resume that records a loss."""

# "0" follows "/", so these ranges match the keys' beginnings, and use the index.
_IS_RECORD = "key >= 'loss/resumed/' AND key < 'loss/resumed0'"
_LANDMARKS = f"SELECT seq, hash FROM events WHERE seq = 1 UNION ALL SELECT seq, hash FROM events WHERE {_IS_RECORD}"  # noqa: S608 - a constant
_LOSS_EVENTS = "SELECT * FROM events WHERE key >= 'loss/' AND key < 'loss0' ORDER BY +seq"


class Loss(Value):
    """A loss of rows that no resume has recorded yet. ``id`` is the hash of a lost row."""

    id: str
    reason: str


def read_head(connection: Connection, newest: Row, key: bytes) -> Head:
    """Return what the head file stores for the ledger's newest row, which ``key`` has signed."""
    first, losses = _read_landmarks(connection)
    return Head(newest["seq"], newest["hash"], first, losses, key_id(key))


def has_row(connection: Connection, head: Head) -> bool:
    """Return whether the ledger has a row with the number and hash in ``head``."""
    return head.seq == 0 or connection.value("SELECT hash FROM events WHERE seq = :seq", seq=head.seq) == head.hash


def check_head(connection: Connection, head_file: HeadFile) -> HeadCheck:
    """Compare the head file with the ledger.

    Call this before any query of a read transaction. Otherwise, the file may be newer than the transaction's snapshot.
    """
    head = None
    with suppress(LedgerError):
        head = head_file.read()
    return HeadCheck(head, _compare(connection, head, head_file) if head else Standing.UNVERIFIABLE)


def loss_shown_by(check: HeadCheck) -> Loss | None:
    """Return the loss that this machine's head file shows, if any."""
    if check.head is None or check.standing is not Standing.LOST:
        return None
    reason = (
        f"the ledger lost rows up to row {check.head.seq}, probably in a failover or a restore, so halts, failures "
        "and faults may be missing"
    )
    return Loss(check.head.hash, reason)


def loss_reported_by_leader(connection: Connection) -> Loss | None:
    """Return the loss for which a leader has halted the fleet, unless a resume has recorded it since."""
    rows = connection.rows(_LOSS_EVENTS)
    if not rows or not rows[-1]["key"].startswith(HALT_KEY):
        return None
    halt = from_row(rows[-1])
    return Loss(halt.key.removeprefix(HALT_KEY), HaltData.of(halt).reason)


def describe_remedy() -> str:
    """Return what to do about a loss."""
    return f"once you have checked what is missing, record the loss with `{simian('resume --reason TEXT')}`"


def _compare(connection: Connection, head: Head, head_file: HeadFile) -> Standing:
    if head.key_id != key_id(head_file.keys.current):
        rotations = read_rotations(connection).items()
        if any(rotation.old_key == head.key_id and seq <= head.seq for seq, rotation in rotations):
            return Standing.UNVERIFIABLE
    if has_row(connection, head):
        return Standing.INTACT
    first, losses = _read_landmarks(connection)
    if not first or head.first not in ("", first):
        return Standing.OTHER_LEDGER
    return Standing.RECORDED if losses and losses[-1] not in head.losses else Standing.LOST


def _read_landmarks(connection: Connection) -> tuple[str, tuple[str, ...]]:
    """Return the hash of the first row, and those of the rows that record a loss, oldest first."""
    hashes = {row["seq"]: str(row["hash"]) for row in connection.rows(_LANDMARKS)}
    first = hashes.pop(1, "")
    return first, tuple(hashes[seq] for seq in sorted(hashes))
