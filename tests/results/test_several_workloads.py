"""The result of a run that tests several workloads."""

from datetime import UTC, datetime

from simian_army.core.model.resilience.model import ResilienceReport, ResilienceTest
from simian_army.results.base.run_record import FaultRecord, read_record
from simian_army.results.runs.run_results import run_result

NOW = datetime(2026, 3, 4, tzinfo=UTC)


def workload(name: str, *, is_tested: bool) -> FaultRecord:
    tests = (ResilienceTest("shutdown", is_complete=is_tested),)
    report = ResilienceReport(f"shop/Deployment/{name}", tests=tests, finished=1)
    return FaultRecord(name, name, "test-pod", NOW, NOW, 60, is_test=True, report=report)


def test_untested_workload_makes_a_pass_incomplete() -> None:
    run = read_record([])
    run.faults = {name: workload(name, is_tested=name == "web") for name in ("web", "cart")}
    found = run_result(run)
    assert (found.label, found.missing, found.exit_code) == ("incomplete", ("cart",), 0)
