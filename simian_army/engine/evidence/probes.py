"""Present a run's probes and test requests as a source of evidence for each of its faults."""

from collections.abc import Sequence

from simian_army.core.model.reasons import Code, Reason
from simian_army.core.util.values import replace
from simian_army.engine.evidence.findings import Findings
from simian_army.engine.evidence.tracked_fault import Signals, TrackedFault
from simian_army.measuring.run_measurements import RunProgress


class Probes:
    """A ``Source``. The faults of a measured run all wait for its conclusion, so they are judged together."""

    def poll(self, tracked: TrackedFault, _signals: Signals) -> bool:
        return tracked.probes is not None and tracked.probes.conclusion is None

    def add_evidence(self, tracked: TrackedFault, findings: Findings) -> Findings:
        if tracked.probes is None:
            return findings
        return replace(findings, measured=tracked.probes.evidence[tracked.fault.target.id])

    def release(self, tracked: TrackedFault) -> None:
        """Do nothing, because the run's other faults may still be measured."""


def find_progress(faults: Sequence[TrackedFault], halts: Sequence[Reason]) -> RunProgress:
    """Summarise the records of a run's unjudged faults, and the halts that apply to them."""
    are_collecting = all(tracked.stage == "collecting" for tracked in faults)
    awaited = set[str]().union(*(tracked.waits_for for tracked in faults))
    return RunProgress(
        is_open=any(tracked.stage == "active" for tracked in faults),
        has_recovered=are_collecting and awaited.isdisjoint(("recovery", "pods")),
        is_complete=are_collecting and awaited <= {"probes"},
        has_failed=any(tracked.has_failed for tracked in faults),
        halt=next((halt.text for halt in halts if halt.code is Code.HALTED), ""),
    )
