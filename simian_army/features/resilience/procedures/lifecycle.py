"""The procedures that consist of one experiment: a start, and a stop."""

from collections.abc import Collection, Iterator, Sequence

from simian_army.core.model.resilience.experiments import START, Conditions, Experiment
from simian_army.core.util.values import Value
from simian_army.features.resilience.observations.start_and_stop import Shutdown, Startup
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.procedures.shutdown import shut_down
from simian_army.features.resilience.procedures.startup import start_up


class LifecycleProcedure(Value):
    """Implements ``TestProcedure`` for the ``event`` ``start`` or ``stop``."""

    context: ExperimentContext
    event: str

    def experiments(self) -> Sequence[Experiment]:
        """Return the one experiment. It has no routes if they have yet to be found."""
        drain = None if self.event == START else self.context.plan.settings.drain.total_seconds()
        return [Experiment(self.event, self.context.paths, conditions=Conditions(drain=drain))]

    def observe(self, experiment: Experiment, known: Collection[str]) -> Iterator[Startup | Shutdown]:
        """Start or stop a replica under requests."""
        del known
        drain = experiment.conditions.drain
        return start_up(self.context) if drain is None else shut_down(self.context, drain)

    def restarted(self) -> LifecycleProcedure:
        """Return the procedure itself, which has no state."""
        return self
