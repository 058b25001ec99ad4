"""Run ``simian test -- COMMAND`` on a service, with the same software and settings as on the node.

Each run has a network namespace of its own, in which the real servers listen on loopback. The command has no
options for HTTPS, hooks, a grace period, TCP and startup probes or the probes' timing, so those settings are left out.
"""

import ctypes
import json
import os
import re
import socket
import tempfile
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from tools.cluster.fleet import SIMIAN
from tools.cluster.postgres import PASSWORD, Postgres
from tools.cluster.process import Part
from tools.cluster.waiting import until
from tools.weaknesses.balancer import Balancer
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import LocalProgram, postgres_binaries
from tools.weaknesses.installation import run
from tools.weaknesses.manifests import probe_options
from tools.weaknesses.reference.machine import CLONE_NEWNET
from tools.weaknesses.services import SERVERS, Dependency, Entry, Server, Service
from tools.weaknesses.testbed import Run, run_test

SPARE_PORT = 8100
"""Replaces the port in a proxy's configuration files, because its backend listens on the same one."""
PATH = f"/usr/bin:/usr/sbin:{os.environ['PATH']}"
"""Debian's programs come first, as in the images."""

FROM_TEMPLATES = 'for file in *.template; do sed "s/$1/$UPSTREAM/" $file > ${file%.template}; done; shift; exec "$@"'
"""Puts the dependency's address into the configuration files at each start, as the official image of nginx does."""


def runs_locally(entry: Entry) -> bool:
    """Return whether ``run_locally`` can test an entry's service."""
    return entry.service.is_http and IMAGES[entry.service.runtime].local is not None


def run_locally(service: Service) -> Run:
    """Test a service with its routes, its dependencies and the paths of its probes."""
    return in_own_network(lambda: _test(service))


def in_own_network[T](work: Callable[[], T]) -> T:
    """Call a function in a new network namespace."""
    with ThreadPoolExecutor(1, initializer=leave_network) as thread:
        return thread.submit(work).result()


def service_command(
    service: Service, addresses: Mapping[Dependency, str], folder: Path, program: LocalProgram | None = None
) -> list[str]:
    """Return a command that runs a service without ``simian``, in the same folder and environment as a test does."""
    program = program or _program(service)
    environment = {**_environment(service, addresses, folder), **program.environment}
    env = ["/usr/bin/env", "--ignore-environment", f"--chdir={program.folder or folder}"]
    return [*env, *map("=".join, environment.items()), *_prepare_command(service, program, folder)]


@contextmanager
def open_postgres() -> Iterator[Postgres]:
    """Run PostgreSQL with the shop's database."""
    with Postgres(postgres_binaries()) as postgres:
        create_shop(postgres)
        yield postgres


def create_shop(postgres: Postgres) -> None:
    """Create the shop's user, database and tables."""
    postgres.run(f"CREATE ROLE shop SUPERUSER LOGIN PASSWORD '{PASSWORD}'", "CREATE DATABASE shop")
    postgres.run("CREATE TABLE products AS SELECT 'tea' AS name", database="shop")
    postgres.run("CREATE TABLE orders (id uuid PRIMARY KEY)", database="shop")


def open_balancer(folder: Path) -> AbstractContextManager[Balancer]:
    """Run a load balancer and its backend, with their files in a folder."""
    return closing(Balancer(folder))


def _test(service: Service) -> Run:
    program = _program(service)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="simian-local-")))
        addresses = {each: stack.enter_context(_serving(each.server, folder)) for each in service.dependencies}
        options = [*_options(service, addresses), "--stop-signal", program.stop_signal, "--json"]
        command = _prepare_command(service, program, folder)
        environment = {**_environment(service, addresses, folder), **program.environment}
        result = run_test([str(SIMIAN), "test", *options, "--", *command], environment, program.folder or folder)
    return _with_node_addresses(result, addresses)


def _with_node_addresses(result: Run, addresses: Mapping[Dependency, str]) -> Run:
    """Name each dependency as on the node, so that the results can be compared."""
    text = json.dumps(result.document)
    for dependency, address in addresses.items():
        text = re.sub(rf"{re.escape(address)}\b", dependency.address, text)
    return replace(result, document=json.loads(text))


def _program(service: Service) -> LocalProgram:
    local = IMAGES[service.runtime].local
    if local is None:
        raise ValueError(f"the image {service.runtime} has no local program")
    return local()


def _port(service: Service) -> int:
    is_taken = any(SERVERS[each.server].port == service.port for each in service.dependencies)
    return SPARE_PORT if is_taken else service.port


def _options(service: Service, addresses: Mapping[Dependency, str]) -> list[str]:
    options = ["--port", str(_port(service)), *service.route_options]
    for dependency, address in addresses.items():
        options += ["--optional" if dependency.optional else "--dependency", address]
    return [*options, *probe_options(service)]


def _prepare_command(service: Service, program: LocalProgram, folder: Path) -> list[str]:
    """Write the configuration files into a folder, and return the command that uses them."""
    suffix = ".template" if service.files else ""
    for name, text in (service.files or program.files).items():
        adapted = text.replace(str(service.port), str(_port(service))).replace("/tmp/", f"{folder}/")
        (folder / f"{name}{suffix}").write_text(adapted)
    command = [word.replace("/config/", f"{folder}/") for word in service.command or program.command]
    if program.folder:
        command = [word.replace("/app", ".") for word in command]
    if service.files:
        (upstream,) = service.dependencies
        return ["sh", "-c", FROM_TEMPLATES, "sh", upstream.address, *command]
    return command


def _environment(service: Service, addresses: Mapping[Dependency, str], folder: Path) -> dict[str, str]:
    own = {"FLAW": service.flaw, "REDIS": service.redis, "WARM_UP": service.warm_up}
    settings = {key: str(value) for key, value in own.items() if value}
    settings |= {**service.env, **service.secret, **service.config_map}
    if service.files:
        settings["UPSTREAM"] = service.dependencies[0].address
    for dependency, address in addresses.items():
        settings = {key: value.replace(dependency.address, address) for key, value in settings.items()}
    settings |= dict.fromkeys(("PGPASSWORD", "SPRING_DATASOURCE_PASSWORD"), PASSWORD)
    return settings | {"PATH": PATH, "HOME": str(folder), "TMPDIR": str(folder), "PYTHONDONTWRITEBYTECODE": "1"}


@contextmanager
def _serving(server: Server, folder: Path) -> Iterator[str]:
    """Run a real server, and yield its address."""
    if server in ("postgres", "balancer"):
        with open_postgres() if server == "postgres" else open_balancer(folder) as running:
            yield f"127.0.0.1:{running.port}"
        return
    service = SERVERS[server]
    command = ["/usr/bin/env", f"PATH={PATH}", f"TMPDIR={folder}", *_program(service).command]
    part = Part(command, folder / f"{server}.log")
    try:
        until(f"{server} to listen", lambda: is_listening(service.port))
        yield f"127.0.0.1:{service.port}"
    finally:
        part.kill()


def is_listening(port: int) -> bool:
    """Return whether a port on loopback accepts connections."""
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), 1):
        return True
    return False


def leave_network() -> None:
    """Move the calling thread, and what it starts, into a new network namespace."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET):
        raise OSError("cannot create a network namespace; run this as root")
    run("ip", "link", "set", "lo", "up")
