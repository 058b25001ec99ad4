"""End a run at its first weakness, as ``--fail-fast`` requests."""

from collections.abc import Mapping

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.values import replace
from simian_army.features.resilience.judging import UNFINISHED, JudgedExperiment, failures_in, result_of
from simian_army.features.resilience.planning.plan import Plan
from simian_army.features.resilience.replica import Stopped
from simian_army.features.resilience.running.active_test import ActiveTest
from simian_army.features.resilience.running.reporting import with_test

ENDED_EARLY = "--fail-fast ended the run"


class FailedFast(Stopped):
    """Raised to end the run once a weakness is confirmed."""


def ends_run(outcome: JudgedExperiment, plan: Plan) -> bool:
    """Return whether the run must end with this outcome, which may not be its experiment's last."""
    # A shutdown's later stages can show that a killed replica has a different weakness.
    may_be_revised = outcome.problem == UNFINISHED and not outcome.experiment.dependency
    weaknesses = failures_in(outcome.verdicts).keys() - plan.exempt.keys()
    return plan.options.fail_fast and bool(weaknesses) and not may_be_revised


def cut_short(report: ResilienceReport, plan: Plan, begun: Mapping[str, ActiveTest]) -> ResilienceReport:
    """Return the report with each unfinished test marked as such. ``begun`` has the tests in progress, by title."""
    for index, test in enumerate(report.tests[report.finished :], report.finished):
        active_test = begun.get(test.title)
        if active_test is None:
            partial = result_of(test, plan, (), ENDED_EARLY)
        elif any(outcome.problem == UNFINISHED for outcome in active_test.outcomes):
            partial = result_of(test, plan, [_ended(outcome) for outcome in active_test.outcomes])
        else:
            continue
        report = with_test(report, index, replace(partial, is_cut_short=True))
    return report


def _ended(outcome: JudgedExperiment) -> JudgedExperiment:
    return outcome.interrupted(ENDED_EARLY) if outcome.problem == UNFINISHED else outcome
