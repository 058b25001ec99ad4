"""A held fault for the tests of records and of the watchdog."""

from datetime import UTC, datetime, timedelta

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.model.entities import Fault, Target
from tests.marks import signed

KEY = b"a-fleet-key-of-32-characters-xyz"
FLEET = "test"
NOW = datetime(2026, 3, 4, 12, 0, tzinfo=UTC)


def held(name: str = "a", hold: float = 60, ticks: float = 1000.0, run: str = "abcdefghij") -> HeldFault:
    """A lever held for so many seconds from NOW."""
    target = Target("fake", "lever", name, name, "", "", NOW, {})
    fault = Fault("lever", target, undo={"pulled": False}, hold=timedelta(seconds=hold))
    end = NOW + fault.hold
    return HeldFault(Run(run, "e", NOW, "seed"), fault, signed(KEY, FLEET, run, fault, end), end, ticks + hold)
