"""Build the mark that the agent writes for a fault."""

from datetime import datetime

from simian_army.core.model import marks
from simian_army.core.model.entities import Fault, Mark


def signed(key: bytes, fleet: str, run: str, fault: Fault, deadline: datetime) -> Mark:
    """Return the mark of a fault on its target."""
    return marks.sign(key, Mark(fleet, run, fault.kind, deadline, fault.undo or {}, ""), fault.target)
