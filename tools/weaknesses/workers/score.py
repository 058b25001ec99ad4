"""Compare the results of ``simian test --job`` with the real failures, and the totals with their targets."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from tools.weaknesses.results import Trial
from tools.weaknesses.score import MIN_SHARE, Figure, figure, mistakes
from tools.weaknesses.workers.catalogue import Worker
from tools.weaknesses.workers.criteria import FAILOVER, SHUTDOWN, WEAKNESSES, Observation, situation

MAX_SECONDS = 600
"""The target for a sound worker with one Redis and 12 s jobs."""
_FAILURES = {"short_outage": "short restart", "refused": "long restart", "failover": FAILOVER}
"""The real failure that each column of the reported table predicts."""
_DONE = "done"
"""The shutdown's check passes both for a job that finished and for one that was redelivered."""


class Compared(NamedTuple):
    """A worker's real behaviour, and the result of its test."""

    worker: Worker
    real: Observation
    trial: Trial

    @property
    def reported(self) -> set[str]:
        """The IDs of the reported weaknesses."""
        return {each.id for each in self.trial.weaknesses}


def score_workers(workers: Sequence[Worker], compared: Sequence[Compared]) -> list[Figure]:
    """Return the figures for the trials. A worker that was not compared misses a target."""
    names = {each.worker.name for each in compared}
    complete = ((each.name in names, f"{each.name}: no result, or no observation") for each in workers)
    named = (
        (weakness in each.reported, f"{each.worker.name}: missed {weakness}")
        for each in compared
        for weakness in sorted(each.real.weaknesses)
    )
    justified = (
        (weakness in each.real.weaknesses, f"{each.worker.name}: accused of {weakness}")
        for each in compared
        for weakness in sorted(each.reported)
    )
    exit_codes = (
        (trial.exit_code == int(bool(real.weaknesses)), f"{worker.name}: exit code {trial.exit_code}")
        for worker, real, trial in compared
    )
    return [
        figure("workers that were compared", complete),
        figure("workers: outcomes that agree", _outcomes(compared), MIN_SHARE),
        figure("workers: real weaknesses that were named", named, MIN_SHARE),
        mistakes("workers: false accusations", justified, "reported weaknesses"),
        figure("workers that pass if sound, and otherwise fail", exit_codes),
        _score_durations(compared),
    ]


def score_advice(workers: Sequence[Worker], observations: Mapping[str, Observation]) -> Figure:
    """Return the figure for advised workers in the real failures, which needs no trial."""
    advised = (each.name for each in workers if each.is_advised and each.name in observations)
    remaining = {name: sorted(observations[name].weaknesses) for name in advised}
    outcomes = ((not weaknesses, f"{name}: {', '.join(weaknesses)}") for name, weaknesses in remaining.items())
    return figure("advised workers without a weakness in the real failures", outcomes)


def _outcomes(compared: Sequence[Compared]) -> Iterator[tuple[bool, str]]:
    for worker, real, trial in compared:
        reported = dict(_reported_outcomes(trial))
        for name, outcome in real.outcomes.items():
            expected = _DONE if outcome in {"finished", "redelivered"} else outcome
            found = reported.get(name, "not tested")
            yield found == expected, f"{worker.name}: {name}: real {outcome}, reported {found}"


def _reported_outcomes(trial: Trial) -> Iterator[tuple[str, str]]:
    rows = (row for dependency in trial.document.get("dependencies", ()) for row in dependency["routes"])
    for row in rows:
        for column, failure in _FAILURES.items():
            if cell := row.get(column):
                yield situation(failure, busy=row["path"] == "busy"), cell["outcome"]
    for weakness, result in trial.results().items():
        if weakness.id == WEAKNESSES["abandoned"]:
            yield SHUTDOWN, {"passed": _DONE, "failed": "abandoned"}.get(result, result)


def _score_durations(compared: Sequence[Compared]) -> Figure:
    sound = [trial for worker, real, trial in compared if worker.broker == "redis" and not real.weaknesses]
    outcomes = ((each.seconds <= MAX_SECONDS, f"{each.service} took {each.seconds:.0f} s") for each in sound)
    longest = f" (the longest took {max(each.seconds for each in sound):.0f} s)" if sound else ""
    return figure(f"sound workers on Redis tested within {MAX_SECONDS} s{longest}", outcomes)
