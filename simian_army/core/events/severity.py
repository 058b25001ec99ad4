"""The stored outcomes of a fault, and each event's severity."""

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.findings import FindingData
from simian_army.core.events.payloads.results import OutcomeData

# The outcomes of a fault, as stored in the ledger.
#
# ``CLEAN`` means that the affected workloads recovered in time, and ``BAD`` means that they did not. ``INCONCLUSIVE``
# means that there was not enough evidence to decide.
CLEAN = "clean"

BAD = "bad"

INCONCLUSIVE = "inconclusive"

WITHOUT_EFFECT = "the fault had no effect"
"""The message to show if a fault's effect was never observed."""

SEVERITIES = {Phase.STUCK: "error", Phase.FAILED: "error", Phase.HALTED: "warning", Phase.UNKNOWN: "warning"}


def severity_of(event: AuditEvent) -> str:
    """Return the event's severity: ``error``, ``warning`` or ``info``."""
    if event.phase in (Phase.FOUND, Phase.CHANGED):
        severity = FindingData.of(event).severity
        return severity if severity in ("warning", "error") else "info"
    if is_bad_outcome(event):
        return "error"
    return "warning" if reports_preemption(event) or continuing_outages(event) else SEVERITIES.get(event.phase, "info")


def reports_preemption(event: AuditEvent) -> bool:
    """Return True if the event records the outcome of a fault whose new pods preempted another pod."""
    evidence = OutcomeData.of(event).evidence if event.phase is Phase.JUDGED else None
    return bool(evidence and evidence.preemption)


def continuing_outages(event: AuditEvent) -> list[str]:
    """Return an outcome's ``FaultEvidence.still_failing`` and stalled workers; empty for any other event."""
    evidence = OutcomeData.of(event).evidence if event.phase is Phase.JUDGED else None
    if evidence is None or OutcomeData.of(event).outcome == CLEAN:
        return []
    return evidence.still_failing + [worker.workload for worker in evidence.progress if worker.stalled]


def is_bad_outcome(event: AuditEvent) -> bool:
    """Return True if the event records a failed outcome for a fault, such as a workload that did not recover.

    Any outcome other than ``CLEAN`` or ``INCONCLUSIVE`` counts as a failure.
    """
    return event.phase is Phase.JUDGED and OutcomeData.of(event).outcome not in (CLEAN, INCONCLUSIVE)
