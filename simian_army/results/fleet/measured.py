"""Decide whether a result is measured: whether it rests on requests or progress that are known to use its workload.

The count that `simian coverage`, `simian status`, the console and a period's report share comes from this module.
"""

from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import WorkloadResult
from simian_army.core.model.resilience.experiments import STOP_BUSY
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.results.verdict.real_work import measured_workloads


def is_measured(outcome: OutcomeData, workload: str, result: WorkloadResult) -> bool:
    """Return True if a workload's pass or failure under a fault is measured."""
    evidence = outcome.evidence
    if evidence is None:
        return False
    is_plain_pass = result.result == "passed" and not result.shown_qualifier
    return is_plain_pass or (result.qualifier != "unmeasured" and workload in measured_workloads(evidence))


def is_test_measured(test: ResilienceTest) -> bool:
    """Return True if a resilience test sent requests or jobs, and did not merely open connections."""
    experiments = [each.experiment for each in test.experiments if not each.problem]
    return any(experiment.routes or experiment.event == STOP_BUSY for experiment in experiments)
