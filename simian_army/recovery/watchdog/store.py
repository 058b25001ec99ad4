"""The protocol for storing records of active faults, in a directory or in Kubernetes Secrets.

The agent writes a record before it injects a fault. If the agent dies, the watchdog (a second process) uses the record
to revert the fault.
"""

from collections.abc import Sequence
from typing import Literal, Protocol

from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import Value

type Role = Literal["agent", "undertaker"]
"""The process that writes a heartbeat: the agent, or the watchdog, which is called ``undertaker`` in stored data."""


class RecordsError(SimianError):
    """Raised if the watchdog's records cannot be read or written."""


class StoredRecord(Value):
    """A watchdog record as read from the store, before its signature is verified.

    - ``revert_proof``: the watchdog's evidence that it reverted the fault; empty if it has not.
    - ``failure``: why the watchdog's last revert failed, as JSON; empty if no revert has failed.
    """

    name: str
    text: str
    acknowledged: bool = False
    revert_proof: str = ""
    failure: str = ""


class RecordStore(Protocol):
    """Stores one fleet's watchdog records and heartbeats.

    Every call has a timeout and may raise ``RecordsError``.
    """

    @property
    def place(self) -> str:
        """A description of where the records are stored, for messages."""
        ...

    @property
    def poll_interval(self) -> float:
        """Seconds between reads of all records. Stores with more expensive reads use a longer interval."""
        ...

    def put(self, name: str, text: str) -> None:
        """Store a record durably before returning."""
        ...

    def get(self, name: str) -> StoredRecord | None:
        """Return the record with this name, or None if there is none."""
        ...

    def all(self) -> Sequence[StoredRecord]:
        """Return every record."""
        ...

    def acknowledge(self, name: str) -> None:
        """Confirm that a watchdog has read the named record and will revert the fault that it describes."""
        ...

    def mark_reverted(self, name: str, proof: str) -> None:
        """Record that the watchdog has reverted the fault. ``proof`` describes the result of the revert."""
        ...

    def mark_failed(self, name: str, failure: str) -> None:
        """Store why the watchdog's last revert failed."""
        ...

    def delete(self, name: str) -> None:
        """Delete a record; do nothing if there is none."""
        ...

    def write_heartbeat(self, role: Role, text: str) -> None:
        """Replace the stored heartbeat of the agent or the watchdog."""
        ...

    def read_heartbeat(self, role: Role) -> str:
        """Return the agent's or watchdog's latest heartbeat, or an empty string if there is none."""
        ...
