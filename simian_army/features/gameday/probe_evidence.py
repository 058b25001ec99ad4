"""Add a game day's probes to the outcomes of its faults. The engine cannot, because it may be another process."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from simian_army.core.events.severity import CLEAN, is_bad_outcome
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence
from simian_army.core.util.errors import AlreadyThere
from simian_army.core.util.values import replace
from simian_army.features.gameday.log import GameDayLog
from simian_army.features.gameday.monitor import SteadyStateMonitor
from simian_army.results.base.run_record import FaultRecord
from simian_army.results.explain.outcomes import fault_id, revise


def revise_outcomes(log: GameDayLog, faults: Sequence[FaultRecord], monitors: Sequence[SteadyStateMonitor]) -> None:
    """Record each fault's outcome with these monitors' evidence, unless it has failed or already includes them.

    Raises:
        LedgerError: the ledger cannot be written.
    """
    for fault in faults:
        if not (fault.judged and fault.judgement.evidence) or is_bad_outcome(fault.judged):
            continue
        name = fault_id(fault.judged.run, fault.target)
        probes = [probe for monitor in monitors for probe in monitor.evidence(name)]
        gap = next(filter(None, (monitor.gap or monitor.record.find_gap(name) for monitor in monitors)), "")
        adds_evidence = gap or any(probe.requests or probe.state != "held" for probe in probes)
        if adds_evidence or fault.judgement.awaits_probes:
            with suppress(AlreadyThere):
                log.ledger.append(revise(log.event_factory, fault.judged, "probes", partial(_add, probes, gap)))


def withdraw_passes(log: GameDayLog, faults: Sequence[FaultRecord]) -> None:
    """Make these faults' passes inconclusive, because an outage that followed them was not seen to end.

    Raises:
        LedgerError: the ledger cannot be written.
    """
    add_gap = partial(_add, (), "the game day's probes were still failing when it ended")
    for fault in faults:
        if fault.judged and fault.outcome == CLEAN:
            with suppress(AlreadyThere):
                log.ledger.append(revise(log.event_factory, fault.judged, "unresolved", add_gap))


def _add(probes: Sequence[ProbeEvidence], gap: str, evidence: FaultEvidence) -> FaultEvidence:
    return replace(evidence, probes=(*evidence.probes, *probes), measurement_gap=evidence.measurement_gap or gap)
