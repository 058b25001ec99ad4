"""Prevent one run from cutting off both a workload and a caller whose requests it measures.

A pod that is cut off stays in its Service, so a share of its workload's requests fails. If that workload is also
measured as a caller, or has a pod cut off too, the errors would be blamed on how it handles its dependency.
"""

from collections.abc import Collection

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.model.callers import callers_of
from simian_army.core.model.entities import Fault
from simian_army.core.util.errors import Refused
from simian_army.engine.context import EngineContext

_ADVICE = "so the errors of one fault could be blamed on the other; test them in separate runs"


def expect_no_conflict(context: EngineContext, run: Run, fault: Fault, indirect_callers: Collection[str] = ()) -> None:
    """Check that a fault can join its run's earlier faults.

    Raises:
        Refused: the run has cut off a caller or a dependency of the fault's target, or a pod that it compares with.
        LedgerError: the ledger cannot be read.
    """
    criteria = context.kinds.criteria(fault)
    measures_callers = criteria.stays_in_service and run.measures.includes_callers
    measures_pods = bool(criteria.cut_port) and run.measures.sends_requests
    if not (measures_callers or measures_pods):
        return

    workload = fault.target.group
    callers = {caller.group for caller in callers_of(fault.target)}.union(indirect_callers)
    for event in context.ledger.query(run=run.id, phase=Phase.INTENDED):
        earlier = IntentData.of(event)
        if earlier.fault != fault.kind:
            continue
        if measures_pods and earlier.group == workload:  # this pod may be the earlier one's control
            raise Refused(f"this run has already cut off another pod of {workload}, {_ADVICE}")
        if earlier.group in callers:
            raise Refused(f"this run has already cut off a pod of {earlier.group}, which calls {workload}, {_ADVICE}")
        if workload in earlier.indirect_callers or any(caller.group == workload for caller in earlier.callers):
            raise Refused(f"this run has already cut off a pod of {earlier.group}, which {workload} calls, {_ADVICE}")
