"""Plan the experiments of a worker's test, and carry them out."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing

from simian_army.core.experiments import STOP_BUSY, Conditions, Experiment
from simian_army.core.values import Value
from simian_army.resilience.jobs import Jobs
from simian_army.resilience.scenarios.bench import Bench
from simian_army.resilience.workers.baseline import Workers
from simian_army.resilience.workers.events import DISRUPTIONS
from simian_army.resilience.workers.observations import WorkerOutage, WorkerShutdown
from simian_army.resilience.workers.outage import disrupt
from simian_army.resilience.workers.planning import outage_seconds, worker_seconds
from simian_army.resilience.workers.shutdown import stop_busy


class WorkerScenario(Value):
    """Implements ``Scenario`` for one ``dependency``, or without one for the shutdown. Create it with ``prepare``."""

    workers: Workers
    dependency: str = ""

    @classmethod
    def prepare(cls, bench: Bench, jobs: Jobs, dependency: str) -> WorkerScenario:
        """Check the job command, and that the worker uses the proxy.

        Raises:
            NotTested: either check fails.
        """
        with closing(jobs):
            workers = Workers.prepare(bench, jobs)
            if dependency:
                workers.expect_proxied(dependency)
        return cls(workers, dependency)

    @property
    def bench(self) -> Bench:
        """The source of its replicas."""
        return self.workers.bench

    def experiments(self) -> Sequence[Experiment]:
        """Return the shutdown, or the selected failures of the dependency."""
        timeout = self.workers.jobs.timeout
        if not self.dependency:
            return [Experiment(STOP_BUSY, conditions=Conditions(reconnect=timeout))]
        plan = self.bench.plan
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
        self.bench.announce(self._describe(experiment))
        with closing(self.workers.jobs):
            if self.dependency:
                yield from disrupt(self.workers, experiment)
            else:
                yield stop_busy(self.workers)

    def restarted(self) -> WorkerScenario:
        """Return the scenario itself, which has no state."""
        return self

    def _describe(self, experiment: Experiment) -> str:
        if not self.dependency:
            return "stopping the worker during a job"
        outage = experiment.conditions.outage
        failure = f"refuses connections for {outage:g} s" if outage else "fails over"
        state = DISRUPTIONS[experiment.event].state
        return f"{self.workers.dependency(self.dependency).label} {failure} while the worker is {state}"
