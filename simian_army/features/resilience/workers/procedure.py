"""Plan the experiments of a worker's test, and carry them out."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing

from simian_army.core.model.resilience.experiments import STOP_BUSY, Conditions, Experiment
from simian_army.core.util.values import Value
from simian_army.features.resilience.planning.jobs import Jobs
from simian_army.features.resilience.procedures.context import ExperimentContext
from simian_army.features.resilience.workers.baseline import Workers
from simian_army.features.resilience.workers.events import DISRUPTIONS
from simian_army.features.resilience.workers.observations import WorkerOutage, WorkerShutdown
from simian_army.features.resilience.workers.outage import disrupt
from simian_army.features.resilience.workers.planning import outage_seconds, worker_seconds
from simian_army.features.resilience.workers.shutdown import stop_busy


class WorkerProcedure(Value):
    """Implements ``TestProcedure`` for one ``dependency``, or else for the shutdown. Create it with ``prepare``."""

    workers: Workers
    dependency: str = ""

    @classmethod
    def prepare(cls, context: ExperimentContext, jobs: Jobs, dependency: str) -> WorkerProcedure:
        """Check the job command, and that the worker uses the proxy.

        Raises:
            NotTested: either check fails.
        """
        with closing(jobs):
            workers = Workers.prepare(context, jobs)
            if dependency:
                workers.expect_proxied(dependency)
        return cls(workers, dependency)

    @property
    def context(self) -> ExperimentContext:
        """The source of its replicas."""
        return self.workers.context

    def experiments(self) -> Sequence[Experiment]:
        """Return the shutdown, or the selected failures of the dependency."""
        timeout = self.workers.jobs.timeout
        if not self.dependency:
            return [Experiment(STOP_BUSY, conditions=Conditions(reconnect=timeout))]
        plan = self.context.plan
        events = [event for event in DISRUPTIONS if event in plan.failures or not plan.failures]
        if plan.options.fail_fast:  # the quickest first, since any of them may end the run
            events.sort(key=worker_seconds(plan).__getitem__)
        return [
            Experiment(event, (), self.dependency, Conditions(outage=outage_seconds(plan, event), reconnect=timeout))
            for event in events
        ]

    def observe(self, experiment: Experiment, known: Collection[str]) -> Iterator[WorkerShutdown | WorkerOutage]:
        """Carry out an experiment with its controls. No job command outlives it."""
        del known
        self.context.announce(self._describe(experiment))
        with closing(self.workers.jobs):
            if self.dependency:
                yield from disrupt(self.workers, experiment)
            else:
                yield stop_busy(self.workers)

    def restarted(self) -> WorkerProcedure:
        """Return the procedure itself, which has no state."""
        return self

    def _describe(self, experiment: Experiment) -> str:
        if not self.dependency:
            return "stopping the worker during a job"
        outage = experiment.conditions.outage
        failure = f"refuses connections for {outage:g} s" if outage else "fails over"
        state = DISRUPTIONS[experiment.event].state
        return f"{self.workers.dependency(self.dependency).label} {failure} while the worker is {state}"
