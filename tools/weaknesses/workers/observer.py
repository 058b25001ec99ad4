"""Observe workers in real failures, and store one JSON file for each."""

import hashlib
import threading
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from tools.weaknesses.jobs import Job
from tools.weaknesses.reference import store
from tools.weaknesses.workers.brokers import Broker, open_broker
from tools.weaknesses.workers.catalogue import JOB_SECONDS, Worker
from tools.weaknesses.workers.criteria import (
    FAILOVER,
    RESTART_SECONDS,
    SHUTDOWN,
    Observation,
    Recovery,
    Shutdown,
    situation,
)
from tools.weaknesses.workers.failures import observe_recovery, observe_shutdown
from tools.weaknesses.workers.software import VERSIONS

OBSERVATIONS = Path(__file__).with_name("observations")
_RECOVERIES = {
    situation(failure, busy=busy): partial(observe_recovery, failure=failure, busy=busy)
    for failure in (FAILOVER, *RESTART_SECONDS)  # the longest first
    for busy in (False, True)
}
_PARTS: dict[str, Callable[[Worker, Broker], Recovery | Shutdown]] = {**_RECOVERIES, SHUTDOWN: observe_shutdown}
_STORING = threading.Lock()


def load_observations() -> dict[str, Observation]:
    """Return the stored observations by the name of their worker."""
    return {file.stem: store.read(file, Observation) for file in sorted(OBSERVATIONS.glob("*.json"))}


def observation_jobs(workers: Sequence[Worker], folder: Path) -> list[Job]:
    """Return a job for each worker and situation. The folder stores their facts, so an interrupted run can resume."""
    return [
        Job(f"{worker.name}, {part}", partial(_observe_part, worker, part, folder))
        for part in _PARTS
        for worker in workers
    ]


def current_versions(worker: Worker) -> dict[str, str]:
    """Return the versions of a worker's libraries and broker, and install them if necessary."""
    return {**VERSIONS[worker.library](), **VERSIONS[worker.broker]()}


def current_definition(worker: Worker) -> str:
    """Return a digest of a worker's command, settings and code, and of its job command."""
    code = [file.read_text() for file in (*worker.folder.glob("shop.*"), worker.job)]
    return hashlib.sha256(repr((worker.command, worker.variables, JOB_SECONDS, code)).encode()).hexdigest()[:12]


def _observe_part(worker: Worker, part: str, folder: Path) -> str:
    definition = current_definition(worker)
    parts = folder / "parts" / f"{worker.name}.{definition}"
    files = {name: parts / f"{name.replace(',', '').replace(' ', '-')}.json" for name in _PARTS}
    if not files[part].exists():
        with open_broker(worker.broker, files[part].with_suffix("")) as broker:
            store.write(files[part], _PARTS[part](worker, broker))
    with _STORING:
        if all(file.exists() for file in files.values()):
            recoveries = {name: store.read(files[name], Recovery) for name in _RECOVERIES}
            shutdown = store.read(files[SHUTDOWN], Shutdown)
            observation = Observation(current_versions(worker), definition, recoveries, shutdown)
            store.write(OBSERVATIONS / f"{worker.name}.json", observation)
    return files[part].read_text().strip()
