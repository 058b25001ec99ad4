"""The protocol between a worker's procedures and the user's job command. Durations are in seconds."""

from typing import Protocol

from simian_army.core.util.values import Value

JOB_TIMEOUT = 300.0
"""How long a job may stay undone by default. AMQP heartbeats took up to 197 s to reveal a failover."""

SHORTEST_JOB = 4.0
"""How long a job must run to be caught reliably, given that the job command's start varies by a second or more."""


class JobEnd(Value):
    """How a job command ended, ``seconds`` after its start. The exit ``code`` 0 means that the job is done."""

    seconds: float
    code: int = 0


class Job(Protocol):
    """One run of the job command."""

    @property
    def age(self) -> float:
        """The time since the command started."""
        ...

    @property
    def end(self) -> JobEnd | None:
        """How the command ended, or None while it is waiting."""
        ...

    def show_output(self) -> None:
        """Show the command's output to the user. It may contain credentials, so no report stores it."""
        ...


class Jobs(Protocol):
    """Submits jobs directly to the broker."""

    @property
    def timeout(self) -> float:
        """How long a job may stay undone."""
        ...

    def submit(self) -> Job:
        """Start the job command.

        Raises:
            NotTested: the command cannot be started.
        """
        ...

    def close(self) -> None:
        """End the commands that are still waiting. Their jobs stay in the queue."""
        ...


class JobTiming(Value):
    """The timing of a job on a healthy worker.

    - ``usual``: how long the job command takes.
    - ``running``: how much of that time the job itself runs, at most. The rest is the command's start.
    - ``patience``: how long the command has been seen to wait for a job without giving up.
    """

    usual: float
    running: float
    patience: float

    @property
    def lead(self) -> float:
        """How long the command takes to submit its job, at least."""
        return self.usual - self.running

    @property
    def problem(self) -> str:
        """Why the job cannot be caught running, with the remedy; empty if it can."""
        if self.running >= SHORTEST_JOB:
            return ""
        return (
            f"the job takes at most {self.running:.1f} s, which is too short to catch it running; "
            "make --job submit one that takes about 12 s"
        )


def is_done(job: Job) -> bool:
    """Return whether the job command has reported success."""
    return job.end is not None and job.end.code == 0


def has_failed(job: Job) -> bool:
    """Return whether the job command has ended without success."""
    return job.end is not None and job.end.code != 0
