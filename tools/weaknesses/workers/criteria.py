"""The facts about a worker in real failures, and the outcomes and weaknesses that follow from them.

The criteria were fixed before anything was measured. Each worker has seven outcomes: three failures of its broker,
each while idle and while busy, and a shutdown during a job. An outcome that was not tested never agrees.
"""

from typing import Literal

from msgspec import Struct

RESTART_SECONDS = {"short restart": 2, "long restart": 45}
FAILOVER = "failover"
SHUTDOWN = "shutdown"
PATIENCE = 300
"""The seconds that a job may stay undone. A sound AMQP client needs up to 197 s to notice missing heartbeats."""
JOBS_TO_RESUME = 2
"""A worker could complete one job, and then block on another dead connection."""
GRACE_PERIOD = 30
"""The default of Kubernetes."""

WorkerBehaviour = Literal["resumes", "exits", "stuck", "finished", "redelivered", "abandoned"]
WEAKNESSES = {"stuck": "stops-consuming", "abandoned": "abandons-jobs-on-shutdown"}


class Recovery(Struct, frozen=True):
    """A worker's behaviour after its broker's return. If it did not resume, a fresh worker completed a job."""

    outage_seconds: float
    completed_after: list[float]
    """The seconds from the broker's return until each of the new jobs was done, one after the other."""
    exit_code: int | None

    @property
    def outcome(self) -> WorkerBehaviour:
        """An exit is not a weakness, because a supervisor restarts the worker."""
        if self.exit_code is not None:
            return "exits"
        return "resumes" if len(self.completed_after) >= JOBS_TO_RESUME else "stuck"


class Shutdown(Struct, frozen=True):
    """The outcome of the job that was running at SIGTERM, according to the workers' logs.

    Unless the job finished, a replacement completed a later one. Times are in seconds since the signal.
    """

    exited_after: float
    exit_code: int | None
    job_finished: bool
    redone_after: float | None = None

    @property
    def outcome(self) -> WorkerBehaviour:
        """Redelivery is not a weakness."""
        if self.job_finished:
            return "finished"
        return "abandoned" if self.redone_after is None else "redelivered"


class Observation(Struct, frozen=True):
    """All the facts about a worker, with the versions and the definition that were observed."""

    versions: dict[str, str]
    definition: str
    recoveries: dict[str, Recovery]
    """By ``situation``."""
    shutdown: Shutdown

    @property
    def outcomes(self) -> dict[str, WorkerBehaviour]:
        """The outcome of each situation, and of the shutdown."""
        return {**{name: each.outcome for name, each in self.recoveries.items()}, SHUTDOWN: self.shutdown.outcome}

    @property
    def weaknesses(self) -> set[str]:
        """The IDs of the real weaknesses."""
        return {WEAKNESSES[each] for each in self.outcomes.values() if each in WEAKNESSES}


def situation(failure: str, *, busy: bool) -> str:
    """Return the name of a failure that hits an idle or a busy worker."""
    return f"{failure}, {'busy' if busy else 'idle'}"
