"""Decide whether a result is measured: whether it rests on requests or progress that are known to use its workload.

The count that `simian coverage`, `simian status`, the console and a period's report share comes from this module.
"""

from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.evidence.fault_evidence import WorkloadResult
from simian_army.core.model.resilience.experiments import STOP_BUSY
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.results.verdict import known_use


def is_measured(outcome: OutcomeData, workload: str, result: WorkloadResult) -> bool:
    """Return True if a workload's pass or failure under a fault is measured."""
    evidence = outcome.evidence
    return evidence is not None and result.qualifier != "unmeasured" and known_use.is_measured(evidence, workload)


def is_test_measured(test: ResilienceTest) -> bool:
    """Return True if a resilience test sent requests or jobs, and did not merely open connections."""
    experiments = [each.experiment for each in test.experiments if not each.problem]
    return any(experiment.routes or experiment.event == STOP_BUSY for experiment in experiments)
