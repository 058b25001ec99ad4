"""Observe real promotions under those services of the main comparison whose routes write to a database.

Without this reference, their ``stays-on-old-primary`` would count as a false accusation.
"""

import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import LocalProgram, postgres_binaries
from tools.weaknesses.jobs import Job, run_jobs
from tools.weaknesses.local import PATH, create_shop, in_own_network, open_postgres, service_command
from tools.weaknesses.promotions.observations import OBSERVATIONS, Observation
from tools.weaknesses.promotions.reference import ADDRESS_PORT, Writer, point_address_at, promote, wait_until_writing
from tools.weaknesses.promotions.score import WEAKNESS
from tools.weaknesses.promotions.servers import PostgreSQL, Server, open_server
from tools.weaknesses.reference import store
from tools.weaknesses.reference.client import Target
from tools.weaknesses.reference.criteria import Weakness
from tools.weaknesses.reference.machine import has_spare_cpu
from tools.weaknesses.services import Dependency, Entry, Service
from tools.weaknesses.workers.processes import Processes

WRITES_TO: Mapping[str, str] = {
    "aiohttp-pg-redis": "redis",
    "express-orders-advised": "postgres",
    "fastapi-orders": "postgres",
    "fastapi-orders-advised": "postgres",
    "miniflux": "postgres",
}
"""The host to which each service writes. ``express-orders`` is left out, because it exits when PostgreSQL restarts."""

_FOLDER = OBSERVATIONS / "writers"


def real_weaknesses(entry: Entry) -> frozenset[Weakness]:
    """Return the weakness that the service's stored promotion shows, if any."""
    stored = _load(entry)
    if stored and stored.outcome.is_stuck:
        return frozenset({Weakness(WEAKNESS, WRITES_TO[entry.name])})
    return frozenset()


def is_outdated(entry: Entry) -> bool:
    """Return whether a service writes, and its promotion is missing or was observed with another version."""
    if entry.name not in WRITES_TO:
        return False
    stored = _load(entry)
    current = store.current_versions(entry.service), store.current_definition(entry.service)
    return stored is None or (stored.versions, stored.definition) != current


def observe_writers(entries: Sequence[Entry], folder: Path, parallel: int) -> list[str]:
    """Observe and store a promotion for each service that writes. Return a message for each that failed."""
    jobs = []
    for entry in entries:
        if entry.name in WRITES_TO:
            observe = partial(_observe, entry, folder / "promotions" / entry.name)
            jobs.append(Job(f"{entry.name}, promotion", partial(in_own_network, observe)))
    return run_jobs(jobs, parallel, has_spare_cpu)


def _load(entry: Entry) -> Observation | None:
    file = _FOLDER / f"{entry.name}.json"
    return store.read(file, Observation) if file.exists() else None


def _observe(entry: Entry, folder: Path) -> str:
    folder.mkdir(parents=True, exist_ok=True)
    service = entry.service
    (database,) = (each for each in service.dependencies if each.host == WRITES_TO[entry.name])
    with ExitStack() as stack:
        primary = stack.enter_context(_open_database(database, folder / "primary"))
        replica = stack.enter_context(_open_database(database, folder / "replica"))
        replica.replicate(primary)
        point_address_at(primary.port)

        addresses = {}
        for dependency in service.dependencies:  # any other one is PostgreSQL
            port = ADDRESS_PORT if dependency == database else stack.enter_context(open_postgres()).port
            addresses[dependency] = f"127.0.0.1:{port}"
        command = service_command(service, addresses, folder, _program(service))
        process = stack.enter_context(closing(Processes(folder))).start(entry.name, command, {"PATH": PATH}, folder)
        writer = Writer(Target(socket.socket, "127.0.0.1", service.port), service.routes[0])
        wait_until_writing(entry.name, writer, process)
        outcome = promote(primary, replica, {entry.name: writer})[entry.name]
    observation = Observation(store.current_versions(service), store.current_definition(service), outcome)
    store.write(_FOLDER / f"{entry.name}.json", observation)
    return str(outcome)


@contextmanager
def _open_database(dependency: Dependency, folder: Path) -> Iterator[Server]:
    """Run a server that can be promoted, with the same contents as in the other real failures."""
    if dependency.server == "redis":
        with open_server("redis", folder) as redis:
            yield redis
        return
    with PostgreSQL(postgres_binaries()) as postgres:
        create_shop(postgres)
        if dependency.database:
            postgres.run(f"CREATE DATABASE {dependency.database}")
        yield postgres


def _program(service: Service) -> LocalProgram:
    """Return the service's local program, or else the static binary from its image."""
    image = IMAGES[service.runtime]
    if image.local:
        return image.local()
    files, _ = image.contents()
    return LocalProgram((str(files[f"/usr/bin/{image.name}"]),))
