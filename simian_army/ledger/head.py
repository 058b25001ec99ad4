"""The head file, which stores the number and hash of the ledger's newest row outside the database.

The hash chain alone cannot reveal that its last rows were deleted, but a comparison with the head file can.
"""

import hmac
import json
import logging
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from enum import Enum, auto
from pathlib import Path

from simian_army.core.util.errors import LedgerError
from simian_army.core.util.files import beside, lock_file, replace_file
from simian_army.core.util.key_ids import key_id
from simian_army.core.util.values import Value, replace
from simian_army.ledger.keys import FleetKeys
from simian_army.ledger.rows import canonical_json


class Head(Value):
    """The number and hash of the ledger's newest row. The number is 0 for an empty ledger.

    - ``first``: the hash of the first row, which identifies the ledger; empty if the file does not have it.
    - ``losses``: the hashes of the rows that had recorded a loss by then.
    - ``key_id``: the key that signs the file; empty for the current one.
    """

    seq: int
    hash: str
    first: str = ""
    losses: tuple[str, ...] = ()
    key_id: str = ""


class Standing(Enum):
    """How the head file relates to the ledger."""

    INTACT = auto()  # the ledger has the file's row
    LOST = auto()  # it does not
    RECORDED = auto()  # it does not, but a loss was recorded after the file was written
    OTHER_LEDGER = auto()  # the first rows differ
    UNVERIFIABLE = auto()  # the file is missing, damaged, or not signed with a key that was valid for its row


class HeadCheck(Value):
    """The head file's content, if it is readable, and its standing."""

    head: Head | None
    standing: Standing


class HeadFile:
    """This machine's record of the ledger's newest row, signed with the fleet key.

    A file that shows a loss of rows is evidence, so it is not updated until that loss has been recorded. The file of
    another ledger is renamed to ``previous``, because deleting all rows must not go unnoticed either.
    """

    def __init__(self, path: Path, keys: FleetKeys) -> None:
        self.path = path
        self.previous = beside(path, "previous")
        self.keys = keys
        self._lock = threading.Lock()

    def read(self) -> Head | None:
        """Return the row number and hash stored in the file, or None if the file does not exist.

        Raises:
            LedgerError: the file cannot be read, or was not written with the current fleet key.
        """
        try:
            text = self.path.read_text(encoding="utf-8")
        except FileNotFoundError:
            return None
        except (OSError, ValueError) as error:
            raise LedgerError(f"the ledger's head file {self.path} cannot be read: {error}") from error
        return self._parse(text)

    def create(self, head: Head) -> None:
        """Create the head file, which records the ledger's newest row.

        An existing file is left alone unless the ledger is still empty. In that case it is rewritten, because the
        fleet key may have changed.

        Raises:
            LedgerError: the file cannot be written.
        """
        try:
            with self._locked() as has_lock:
                if has_lock and (not self.path.exists() or (head.seq == 0 and self._is_of_an_empty_ledger())):
                    self._write(head)
        except OSError as error:
            raise LedgerError(f"the ledger's head file {self.path} cannot be written: {error}") from error

    def advance(self, head: Head, check: HeadCheck) -> None:
        """Save the ledger's new ``head``, if the ``check`` from before its rows were written allows that.

        Errors are logged rather than raised, because an outdated head file is harmless.
        """
        if check.standing in (Standing.LOST, Standing.UNVERIFIABLE):
            return
        try:
            with self._locked() as has_lock:
                current = self.read() if has_lock else None
                if current is None:
                    return
                is_obsolete = current == check.head and check.standing is not Standing.INTACT
                if is_obsolete and check.standing is Standing.OTHER_LEDGER:
                    replace_file(self.previous, self.path.read_bytes())
                if is_obsolete or current.seq < head.seq:  # another process may have saved a later row
                    self._write(head)
        except (OSError, LedgerError) as error:
            logging.getLogger(__name__).warning("cannot write the ledger's head file %s: %s", self.path, error)

    def _is_of_an_empty_ledger(self) -> bool:
        try:
            return bool(json.loads(self.path.read_bytes())["seq"] == 0)
        except ValueError, TypeError, KeyError:
            return False

    def _parse(self, text: str) -> Head:
        try:
            fields = json.loads(text)
            losses = tuple(map(str, fields.get("losses", ())))
            head = Head(int(fields["seq"]), str(fields["hash"]), str(fields.get("first", "")), losses)
            mac = str(fields["mac"]).encode()
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            raise LedgerError(f"the head file {self.path} is damaged") from error
        for key in self.keys.all:
            if hmac.compare_digest(mac, _sign(key, head).encode()):
                return replace(head, key_id=key_id(key))
        raise LedgerError(
            f"the ledger's head file {self.path} is not signed with the configured fleet key and may be forged"
        )

    def _write(self, head: Head) -> None:
        mac = _sign(self.keys.with_id(head.key_id) or self.keys.current, head)
        fields = {"seq": head.seq, "hash": head.hash, "first": head.first, "losses": head.losses, "mac": mac}
        # Preserve the mode, because an administrator may have granted the file's group access.
        mode = self.path.stat().st_mode & 0o770 if self.path.exists() else 0o600
        replace_file(self.path, canonical_json(fields) + "\n", mode)

    @contextmanager
    def _locked(self) -> Iterator[bool]:
        """Exclude other writers of this head file. Yield False if another process does not release its lock in time.

        The lock is on a separate file, because each write replaces the head file.
        """
        with self._lock:
            file = os.open(beside(self.path, "lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                yield lock_file(file)
            finally:
                os.close(file)


def _sign(key: bytes, head: Head) -> str:
    """Sign the row's number and hash. The signature is a stored format, so it cannot cover the other fields."""
    return hmac.digest(key, canonical_json({"head": [head.seq, head.hash]}).encode(), "sha256").hex()
