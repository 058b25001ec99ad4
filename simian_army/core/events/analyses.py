"""Identify the events that record why a run, or one of its workloads, failed."""

from collections.abc import Iterable

from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.results import AnalysisData

WORKLOAD_ANALYSED = "workload-analysed"
"""The ``rule`` and key prefix of the FOUND event that stores a workload's analysis while others still await theirs.

Earlier releases unblock a whole run at any ANALYSED event, so only the last workload's analysis has that phase.
"""


def is_analysis(event: AuditEvent) -> bool:
    """Return True if the event stores an ``AnalysisData``."""
    return event.phase is Phase.ANALYSED or event.key.startswith(f"{WORKLOAD_ANALYSED}/")


def is_analysed(workload: str, failure: AuditEvent, analyses: Iterable[AuditEvent]) -> bool:
    """Return True if one of the analyses came after the ``failure``, and unblocked the workload."""
    later = (analysis for analysis in analyses if analysis.run == failure.run and analysis.seq >= failure.seq)
    return any(analysis.phase is Phase.ANALYSED or AnalysisData.of(analysis).workload == workload for analysis in later)
