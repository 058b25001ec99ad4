"""The workers' part of each command of ``python -m tools.weaknesses``."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from tools.weaknesses.jobs import Job, run_jobs
from tools.weaknesses.reference.machine import has_spare_cpu
from tools.weaknesses.results import Results
from tools.weaknesses.workers import observer
from tools.weaknesses.workers.catalogue import Worker
from tools.weaknesses.workers.score import Compared, score_advice, score_workers
from tools.weaknesses.workers.trials import run_trial

START_INTERVAL = 6
"""The seconds that a broker, a worker and the first job command need to start."""


def find_outdated(workers: Sequence[Worker]) -> dict[str, str]:
    """Install the workers' software, and return a warning for each observation that is missing or does not match."""
    stored = {name: (each.versions, each.definition) for name, each in observer.load_observations().items()}
    return {
        each.name: f"OUTDATED {each.name}: its current versions and definition have not been observed. "
        f"Run `make weaknesses REFRESH=1 SERVICES={each.name}`"
        for each in workers
        if stored.get(each.name) != (observer.current_versions(each), observer.current_definition(each))
    }


def observe(workers: Sequence[Worker], folder: Path, parallel: int) -> list[str]:
    """Replace the stored observations, and return a message for each part that failed."""
    return run_jobs(observer.observation_jobs(workers, folder / "workers"), parallel, has_spare_cpu, START_INTERVAL)


def trial_jobs(workers: Sequence[Worker], results: Results) -> list[Job]:
    """Return a job for each worker, which tests it unless its result is already stored."""
    return [Job(each.name, partial(_test, each, results), "worker") for each in workers]


def print_score(workers: Sequence[Worker], results: Results) -> int:
    """Score the stored trials. Return 1 if a target is missed."""
    if not workers:
        return 0
    observations = observer.load_observations()
    compared = [
        Compared(each, observations[each.name], trial)
        for each in workers
        if each.name in observations and (trial := results.trial(each.name, 1, "local"))
    ]
    figures = [*score_workers(workers, compared), score_advice(workers, observations)]
    print(*figures, sep="\n")
    return int(any(each.met is False for each in figures))


def print_reference(workers: Sequence[Worker]) -> int:
    """Print the real weaknesses and outcomes. Return 1 if a worker was not observed, or if our advice failed."""
    observations = observer.load_observations()
    for worker in workers:
        if real := observations.get(worker.name):
            print(f"{worker.name}: {', '.join(sorted(real.weaknesses)) or 'no weakness'}")
            print(*(f"    {name}: {outcome}" for name, outcome in real.outcomes.items()), sep="\n")
        else:
            print(f"{worker.name}: not observed")
    advice = score_advice(workers, observations)
    print(advice)
    return int(advice.met is False or any(each.name not in observations for each in workers))


def _test(worker: Worker, results: Results) -> str:
    trial = results.trial(worker.name, 1, "local") or run_trial(worker, results.folder / "workers" / worker.name)
    results.add_trial(trial)
    reported = ", ".join(sorted(each.id for each in trial.weaknesses)) or "no weakness"
    return f"{reported}; exit code {trial.exit_code} after {trial.seconds:.0f} s"
