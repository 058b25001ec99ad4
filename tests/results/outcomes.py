"""Stored outcomes and runs, built from evidence."""

from simian_army.core.events.event import EventFactory, Phase, Run
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.model.entities import Target
from simian_army.results.base.measurements import Conclusion
from simian_army.results.base.run_record import FaultRecord, RunRecord
from simian_army.results.explain.outcomes import outcome_data
from simian_army.results.explain.user_impact import totals_of
from simian_army.testing.fakes import NOW, FakeClock
from tests.results.evidence import WEB

POD = Target("kubernetes", "pod", "uid", "web-1", "shop", WEB, None, {})


def judged(found, *causes, fault="pod-evict", target=POD, recovered=2.3):
    facts = OutcomeData(fault=fault, group=target.group, limit=300, recovered=recovered)
    data = facts | outcome_data(found) | OutcomeData(causes=causes)
    return EventFactory(FakeClock(NOW), "ann").create(Phase.JUDGED, Run("r1", "pods", NOW, ""), target, data)


def run_of(*outcomes):
    faults = [FaultRecord("uid", str(POD), "pod-evict", NOW, NOW, 0, WEB, each, each, judged=each) for each in outcomes]
    measured = Conclusion("held", "", requests=tuple(map(totals_of, faults[0].judgement.evidence.probes)))
    is_measured = any(fault.judgement.has_requests for fault in faults)
    return RunRecord("r1", faults=dict(zip("ab", faults, strict=False)), conclusions=[measured] * is_measured)
