"""The observations of a worker's experiments, and its rows of the dependency table. Durations are in seconds."""

from collections.abc import Sequence
from typing import Literal

from simian_army.core.model.resilience.dependency_facts import Cell, DependencyFacts, RouteFacts
from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.util.values import Value
from simian_army.features.resilience.observations.lifecycle import Termination
from simian_army.features.resilience.workers.events import BUSY, DISRUPTIONS, IDLE


class WorkerOutage(Value):
    """A worker's behaviour after a dependency failed.

    - ``outcome``: a worker is ``stuck`` only if a fresh one then completed a job.
    - ``seconds``: the time from the dependency's return until the worker resumed, or until the test gave up. For an
      exit, it counts from the start of the failure.
    - ``failed_jobs``: how many of the new jobs' commands reported a failure.
    """

    experiment: Experiment
    outcome: Literal["resumes", "exits", "stuck"]
    seconds: float
    exit_code: int | None = None
    failed_jobs: int = 0


class WorkerShutdown(Value):
    """A worker's end, and the fate of the job that it was running.

    - ``fate``: the worker ``finished`` the job, or it was ``redelivered`` to the replacement. Otherwise the job
      ``failed`` or stayed ``undone``, while the replacement completed later ones.
    - ``seconds``: the time from the stop signal until the job command ended, or until the test gave up.
    - ``exited_after``: the time from the stop signal until the worker was gone.
    - ``job_seconds``: how long a job usually runs.
    """

    termination: Termination
    fate: Literal["finished", "redelivered", "failed", "undone"]
    seconds: float
    exited_after: float
    job_seconds: float


def worker_facts(test: ResilienceTest, observed: Sequence[object]) -> DependencyFacts | None:
    """Return a dependency's rows of the table: one for the idle worker, and one for the busy worker."""
    outages = [each for each in observed if isinstance(each, WorkerOutage)]
    if not outages:
        return None
    columns = tuple(dict.fromkeys(each.column for each in DISRUPTIONS.values()))
    rows: dict[str, dict[str, Cell]] = {IDLE: {}, BUSY: {}}
    for outage in outages:
        disruption = DISRUPTIONS[outage.experiment.event]
        rows[disruption.state][disruption.column.key] = Cell(outage.outcome, round(outage.seconds, 1))
    return DependencyFacts(
        test.dependency,
        tuple(RouteFacts.of(state, cells, uses=True) for state, cells in rows.items()),
        label=test.label,
        columns=columns,
        outage_seconds=max(each.experiment.conditions.outage or 0.0 for each in outages) or None,
        is_worker=True,
    )
