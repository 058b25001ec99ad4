"""Decide which of the fleet's keys signs and verifies each row of the ledger.

After the key has changed in the configuration, rows are still signed with the earlier key, until a leader records the
rotation. That event is the first with the new key. It contains the previous row's hash, so someone who has an earlier
key can change neither the rows before it nor those after it.
"""

from collections.abc import Sequence

from msgspec import Struct

from simian_army.core.events.payloads.fleet import RotationData
from simian_army.core.util.key_ids import key_id
from simian_army.core.util.values import Value
from simian_army.ledger.database import Connection, Row
from simian_army.ledger.rows import from_row, has_valid_hash


class FleetKeys(Value):
    """The configured ``key`` and ``earlier_keys``."""

    current: bytes
    earlier: Sequence[bytes] = ()

    __repr__ = object.__repr__  # the default repr would expose the keys

    @property
    def all(self) -> Sequence[bytes]:
        """Every key, starting with the current one."""
        return (self.current, *self.earlier)

    def with_id(self, wanted: str) -> bytes | None:
        """Return the key with this ID, or None if it is not configured."""
        return next((key for key in self.all if key_id(key) == wanted), None)

    def in_force(self, connection: Connection, newest: Row | None) -> bytes | None:
        """Return the key that signs the row after ``newest``, or None if a rotation has made the keys obsolete."""
        if newest is None or has_valid_hash(self.current, newest):
            return self.current
        rotations = read_rotations(connection)
        if any(rotation.old_key == key_id(self.current) for rotation in rotations.values()):
            return None
        if rotations:
            return self.with_id(rotations[max(rotations)].new_key)
        first = connection.row("SELECT * FROM events ORDER BY seq LIMIT 1") or newest
        return _signer_of(first, self.earlier) or self.current


class RowSignatures(Struct):
    """Verifies consecutive rows. A key verifies no further row once another key has taken over from it."""

    keys: FleetKeys
    _retired: tuple[bytes, ...] = ()
    _latest: bytes | None = None

    __repr__ = object.__repr__  # the default repr would expose the keys

    def verify(self, row: Row) -> bool:
        """Return whether the row is signed with a key that was valid at its position."""
        if self._latest and has_valid_hash(self._latest, row):
            return True
        signer = _signer_of(row, [key for key in self.keys.all if key not in self._retired])
        if signer is None or self._latest == self.keys.current:
            return False
        if self._latest:
            self._retired += (self._latest,)
        self._latest = signer
        return True


def read_rotations(connection: Connection) -> dict[int, RotationData]:
    """Return the recorded rotations by their row numbers."""
    rows = connection.rows("SELECT * FROM events WHERE phase = 'rotated'")
    return {row["seq"]: RotationData.of(from_row(row)) for row in rows}


def _signer_of(row: Row, keys: Sequence[bytes]) -> bytes | None:
    return next((key for key in keys if has_valid_hash(key, row)), None)
