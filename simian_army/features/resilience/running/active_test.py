"""The experiments of one test, with their outcomes so far."""

from collections.abc import Iterable, Sequence

from msgspec import Struct, field

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.util.values import replace
from simian_army.features.resilience.judging import UNFINISHED, JudgedExperiment, combine, failures_in, result_of
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.procedures.dependency import DependencyProcedure
from simian_army.features.resilience.running.experimenting import TestProcedure, procedure_of
from simian_army.features.resilience.verdicts.check import not_tested


class ActiveTest(Struct):
    """A test in progress. Create it with ``prepare``.

    - ``procedure``: holds what the finished experiments have learned about the service.
    - ``pending``: the experiments that have no final outcome yet, in order.
    - ``suspected``: the IDs of weaknesses that appeared alongside other replicas, and count only if they appear alone.
    - ``stuck``: the outcomes from a parallel run whose only doubt is a failure to recover, which needs a control.
    """

    planned: ResilienceTest
    procedure: TestProcedure
    pending: list[Experiment]
    suspected: set[str] = field(default_factory=set)
    stuck: dict[Experiment, JudgedExperiment] = field(default_factory=dict)
    _outcomes: dict[Experiment, JudgedExperiment] = field(default_factory=dict)

    @classmethod
    def prepare(cls, planned: ResilienceTest, context: ExperimentContext) -> ActiveTest:
        """Return a test's experiments, none of which has run.

        Raises:
            NotTested: no replica can show how the service uses the dependency.
        """
        procedure = procedure_of(planned, context)
        active_test = cls(planned, procedure, list(procedure.experiments()))
        active_test.reset()
        return active_test

    @property
    def outcomes(self) -> Sequence[JudgedExperiment]:
        """The outcome of each experiment, in order."""
        return list(self._outcomes.values())

    @property
    def found(self) -> set[str]:
        """The IDs of the confirmed weaknesses."""
        return set(failures_in(combine(self.outcomes)))

    @property
    def result(self) -> ResilienceTest:
        """The test's result so far."""
        return result_of(self.planned, self.procedure.context.plan, self.outcomes)

    def procedure_on(self, context: ExperimentContext) -> TestProcedure:
        """Return the procedure for fresh replicas from another context."""
        return replace(self.procedure.restarted(), context=context)

    def applies(self, experiment: Experiment) -> bool:
        """Return False if the experiment is going to be skipped, because it could show nothing."""
        return not isinstance(self.procedure, DependencyProcedure) or self.procedure.applies(experiment)

    def record(self, experiment: Experiment, outcome: JudgedExperiment) -> None:
        """Store an outcome, which may not be the final one."""
        self._outcomes[experiment] = outcome

    def reset(self, reason: str = UNFINISHED) -> None:
        """Discard whatever the pending experiments have observed."""
        for experiment in self.pending:
            self.record(experiment, JudgedExperiment.unobserved(experiment, not_tested(reason)))

    def repeat(self, experiments: Iterable[Experiment]) -> None:
        """Queue every experiment that has the same event as one of these to run again, in the original order."""
        events = {experiment.event for experiment in experiments}
        all_experiments = self._outcomes.keys()
        self.pending = [planned for planned in all_experiments if planned in self.pending or planned.event in events]
