"""Check that the system is healthy just before a fault is recorded, and again before a Service is redirected."""

from msgspec import Struct

from simian_army.core.events.event import HeldFault, Run
from simian_army.core.model.entities import Fault
from simian_army.core.util.errors import Refused
from simian_army.engine.hold import FaultHolder
from simian_army.measuring.sampling import ALREADY_FAILING

SLOW_READ = 1.0
"""The seconds from which a read of the counters is slow, so that the guards run again, as after a baseline."""


def find_counted_outage(holder: FaultHolder, run: Run, fault: Fault) -> str:
    """Describe an outage that the newest counts of real requests show; empty if they show none, or are unreadable."""
    real_work = holder.evidence.counters
    if real_work is None or fault.is_test or fault.restart_for:
        return ""
    outage = real_work.find_outage(run, fault)
    return ALREADY_FAILING.format(outage) if outage else ""


class RedirectionCheck(Struct):
    """Runs once a fault's proxy pods have started, which takes many seconds. ``passed_at`` is a Unix time."""

    holder: FaultHolder
    held: HeldFault
    passed_at: float = 0.0

    def __call__(self) -> None:
        """Raise ``Refused`` if the Service must not be redirected."""
        held = self.held
        evidence = self.holder.evidence
        outage = find_counted_outage(self.holder, held.run, held.fault)
        if outage := outage or evidence.measurements.find_outage(held.run, held.fault, has_waited=True):
            raise Refused(outage)
        if ended := self.holder.active.why_ended(held.run.id).text:  # for example by a game day's probes
            raise Refused(f"the run was stopped: {ended}")
        self.passed_at = self.holder.context.clock.now().timestamp()
        evidence.measurements.note(held, "redirecting", self.passed_at)
