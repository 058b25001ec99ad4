"""The scenarios that consist of one experiment: a start, and a stop."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from simian_army.core.experiments import START, Conditions, Experiment
from simian_army.core.values import Value
from simian_army.resilience.observations import Shutdown, Startup
from simian_army.resilience.scenarios.bench import Bench
from simian_army.resilience.scenarios.shutdown import shut_down
from simian_army.resilience.scenarios.startup import start_up


class LifecycleScenario(Value):
    """Implements ``Scenario`` for the ``event`` ``start`` or ``stop``."""

    bench: Bench
    event: str

    def experiments(self) -> Sequence[Experiment]:
        """Return the one experiment. It has no routes if they have yet to be found."""
        drain = None if self.event == START else self.bench.plan.settings.drain.total_seconds()
        return [Experiment(self.event, self.bench.paths, conditions=Conditions(drain=drain))]

    def observe(self, experiment: Experiment, known: Collection[str]) -> Iterator[Startup | Shutdown]:
        """Start or stop a replica under requests."""
        del known
        drain = experiment.conditions.drain
        return start_up(self.bench) if drain is None else shut_down(self.bench, drain)

    def restarted(self) -> LifecycleScenario:
        """Return the scenario itself, which has no state."""
        return self
