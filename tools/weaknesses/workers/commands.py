"""The workers' part of each command of ``python -m tools.weaknesses``. Each returns an exit code."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from tools.weaknesses.capacity import CORES
from tools.weaknesses.jobs import Job, run_jobs
from tools.weaknesses.reference.machine import has_spare_cpu
from tools.weaknesses.results import Results
from tools.weaknesses.workers import observer
from tools.weaknesses.workers.catalogue import Worker
from tools.weaknesses.workers.score import Compared, score_advice, score_workers
from tools.weaknesses.workers.trials import run_trial

PARALLEL = 12 * CORES
"""A job mostly waits. Its submissions use less than a twelfth of a core."""
START_INTERVAL = 6
"""The seconds that a broker, a worker and the first job command need to start."""


def observe(workers: Sequence[Worker], folder: Path, parallel: int | None, *, only_outdated: bool) -> int:
    """Observe the real failures, and replace the stored observations."""
    outdated = _outdated(workers)
    chosen = [each for each in workers if each.name in outdated or not only_outdated]
    failures = _run(observer.observation_jobs(chosen, folder / "workers"), parallel)
    for failure in failures:
        print(f"not observed: {failure}")
    return int(bool(failures))


def compare(workers: Sequence[Worker], results: Results, parallel: int | None) -> int:
    """Run the trials that have no result yet, and score all of them."""
    outdated = _outdated(workers)
    _run([Job(each.name, partial(_test, each, results)) for each in workers], parallel)
    code = print_score(workers, results)
    for name in outdated:
        remedy = f"make weaknesses REFRESH=1 SERVICES={name}"
        print(f"OUTDATED {name}: its current versions and definition have not been observed. Run `{remedy}`")
    return code


def print_score(workers: Sequence[Worker], results: Results) -> int:
    """Score the stored trials."""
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
    """Print the weaknesses and outcomes that follow from the stored observations."""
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


def _outdated(workers: Sequence[Worker]) -> list[str]:
    """Install the workers' software, and return the names of those whose observation is missing or does not match."""
    stored = {name: (each.versions, each.definition) for name, each in observer.load_observations().items()}
    current = {each.name: (observer.current_versions(each), observer.current_definition(each)) for each in workers}
    return [name for name in current if stored.get(name) != current[name]]


def _run(jobs: Sequence[Job], parallel: int | None) -> list[str]:
    return run_jobs(jobs, parallel or PARALLEL, has_spare_cpu, START_INTERVAL)
