"""A run does not cut off two pods if the errors of one fault could be blamed on the other."""

import pytest

from simian_army.core.events.event import Phase, Run
from simian_army.core.events.fault_events import intent_data
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.callers import Caller, with_callers
from simian_army.core.model.entities import Fault
from simian_army.core.model.measure_options import MeasureOptions
from simian_army.core.model.targets import ObjectReference
from simian_army.core.util.errors import Refused
from simian_army.engine.measured_callers import expect_no_conflict
from tests.engine.fakes import NOW, FakeClock, FakeLedger, Lever, context_of
from tests.safety.scenes import pod

RUN = Run("run", "monkey", NOW, "", measures=MeasureOptions(callers=True))


class Outbound(Lever):
    def pass_criteria(self, _fault):
        return PassCriteria(cut_port=6379)


def fault_on(workload, kind="outbound", caller=""):
    callers = [Caller(ObjectReference("apps/v1", "Deployment", "shop", caller, "uid"))] if caller else []
    return Fault(kind, with_callers(pod(group=f"shop/Deployment/{workload}"), callers))


def context_after(*faults):
    context = context_of({"outbound": Outbound()}, FakeLedger(), FakeClock(), None)
    for fault in faults:
        context.ledger.append(context.event_factory.create(Phase.INTENDED, RUN, fault.target, intent_data(fault, NOW)))
    return context


def test_second_pod_of_a_workload_is_refused():
    with pytest.raises(Refused):
        expect_no_conflict(context_after(fault_on("api")), RUN, fault_on("api"))


@pytest.mark.parametrize(
    "unrelated",
    [fault_on("api", kind="pod-evict"), fault_on("cart", caller="front")],
    ids=["other kind", "other workload"],
)
def test_unrelated_fault_neither_conflicts_nor_hides_a_conflict(unrelated):
    expect_no_conflict(context_after(unrelated), RUN, fault_on("api"))

    with pytest.raises(Refused):
        expect_no_conflict(context_after(unrelated, fault_on("database", caller="api")), RUN, fault_on("api"))
