"""Compare the demotion experiment with real promotions of PostgreSQL, MariaDB and Redis. This needs root.

It must name 95 % of the stuck services, pass none of them, and accuse none that recovers.
"""

import argparse
import signal
import sys
import tempfile
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from tools.weaknesses.jobs import Job, run_jobs
from tools.weaknesses.promotions.catalogue import SERVICES, Service
from tools.weaknesses.promotions.observations import find_outdated, load_observations, refresh
from tools.weaknesses.promotions.score import Compared, score_promotions
from tools.weaknesses.promotions.trials import run_trial
from tools.weaknesses.reference.machine import has_spare_cpu
from tools.weaknesses.results import Results

PARALLEL = 8
"""A trial mostly waits, for up to three minutes."""
START_INTERVAL = 6
"""The seconds that a server, `simian` and a service need to start."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the comparison. Return 1 if a target is missed, or if something could not be measured."""
    options = _parse(arguments)
    services = [SERVICES[name] for name in options.services]
    folder = (options.results or Path(tempfile.mkdtemp(prefix="simian-promotions-"))).resolve()
    results = Results(folder / "demotion")
    _print(f"Each result and log is stored in {folder}. To resume, add --results {folder}")

    find_outdated(services)  # installs everything before anything is timed
    failures = _observe(services, results.folder) if options.refresh else []
    trials = [Job(service.name, partial(_test, service, results)) for service in services]
    failures += run_jobs(trials, options.parallel, has_spare_cpu, START_INTERVAL)

    compared = _compare(services, results)
    figures = score_promotions(services, compared)
    _print(*compared, "", *figures)
    if outdated := find_outdated(services):
        _print(f"OUTDATED observations of {', '.join(outdated)}. Run `make weaknesses REFRESH=1 SERVICES=demotion`")
    return int(bool(failures) or any(figure.met is False for figure in figures))


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--services", nargs="+", default=SERVICES, choices=SERVICES, metavar="NAME", help="only these")
    parser.add_argument("--refresh", action="store_true", help="first replace the stored observations")
    parser.add_argument("--parallel", type=int, default=PARALLEL, help="the most trials at a time")
    parser.add_argument("--results", type=Path, help="the folder for results; trials that it has are not repeated")
    options = parser.parse_args(arguments)
    if options.parallel < 1:
        parser.error("--parallel must be at least 1")
    return options


def _observe(services: Sequence[Service], folder: Path) -> list[str]:
    """Promote a replica of each server, and return a message for each promotion that failed."""
    jobs = []
    for server in dict.fromkeys(service.server for service in services):
        clients = [service for service in services if service.server == server]
        jobs.append(Job(f"promotion of {server}", partial(refresh, clients, folder / "promotions" / server)))
    return run_jobs(jobs, len(jobs), has_spare_cpu, START_INTERVAL)


def _test(service: Service, results: Results) -> str:
    trial = results.trial(service.name, 1, "local") or run_trial(service, results.folder / "servers" / service.name)
    results.add_trial(trial)
    return f"exit code {trial.exit_code} after {trial.seconds:.0f} s"


def _compare(services: Sequence[Service], results: Results) -> list[Compared]:
    observations = load_observations()
    compared = []
    for service in services:
        trial = results.trial(service.name, 1, "local")
        if trial and service.name in observations:
            compared.append(Compared(service, observations[service.name].outcome, trial))
    return compared


def _print(*lines: object) -> None:
    print(*lines, sep="\n", flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as after Ctrl-C
    sys.exit(main())
