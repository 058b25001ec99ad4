"""Experiments, the units of a resilience test, as reports store them. Durations are in seconds."""

from simian_army.core.util.values import Value

# The events that involve no failure. Every other event is the name of a file in ``features/resilience/failures/``.
START = "start"
STOP = "stop"

STOP_BUSY = "stop_busy"
"""The stop of a queue worker, whose failures are listed in ``features/resilience/workers/events.py`` instead."""


class Conditions(Value, omit_defaults=True):
    """How harsh an experiment is. A condition that cannot affect it is None.

    - ``declared``: ``optional`` or ``required``, if the owner has declared the dependency.
    - ``drain``: how long clients keep connecting to a replica that is stopping.
    - ``outage``: how long connections are refused, at least.
    - ``hang``: how long a request may wait.
    - ``reconnect``: how long the recovery may take.
    - ``burst``: the most requests that are sent to fill the connection pool.
    """

    declared: str = ""
    drain: float | None = None
    outage: float | None = None
    hang: float | None = None
    reconnect: float | None = None
    burst: int | None = None


class Experiment(Value, omit_defaults=True):
    """One ``event`` that happens to a replica while ``routes`` are requested: a start, a stop, or a failure.

    Without routes, only connections are opened. ``dependency`` is the one that fails.
    """

    event: str
    routes: tuple[str, ...] = ()
    dependency: str = ""
    conditions: Conditions = Conditions()


class ExperimentResult(Value, omit_defaults=True):
    """A finished experiment, with the IDs of the weaknesses that it has ``found`` and ``ruled_out``.

    ``problem`` says why it could not be carried out, and is empty if it was.
    """

    experiment: Experiment
    found: tuple[str, ...] = ()
    ruled_out: tuple[str, ...] = ()
    problem: str = ""


class RunningExperiment(Value, array_like=True):
    """An experiment in progress, with its ``number`` in the run. ``subject`` names what stops, starts or fails."""

    number: int
    event: str
    subject: str


class Wait(Value):
    """A wait of up to ``seconds`` for its ``subject``, such as ``the process to recover``.

    ``number`` counts the run's waits. ``event`` is that of its experiment, or empty if it belongs to none.
    """

    number: int
    event: str
    subject: str
    seconds: int


class Position(Value):
    """How far a run has come: ``begun`` of ``total`` experiments. The total changes if some are added or skipped.

    ``remaining`` is the time that the rest usually takes. ``at_least`` is the part of it that has yet to begin.
    """

    begun: int
    total: int
    running: tuple[RunningExperiment, ...]
    remaining: int
    at_least: int
    waits: tuple[Wait, ...] = ()
