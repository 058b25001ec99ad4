"""Run ``simian test --compose`` on a service, with the same images and settings as on the node."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from tools.cluster.api import Obj
from tools.cluster.docker import Engine, running_engine
from tools.cluster.fleet import SIMIAN
from tools.cluster.node import ANYONE
from tools.cluster.waiting import until
from tools.weaknesses.catalogue import IMAGES, runtimes
from tools.weaknesses.images import SIDECAR, image_name, write_image
from tools.weaknesses.manifests import probe_options
from tools.weaknesses.services import SERVERS, Entry, Service
from tools.weaknesses.testbed import Run, run_test

IN_COMPOSE = ("express-pg", "express-pg-advised", "fastapi", "django", "go-pgx", "miniflux")
"""These start quickly, and need only PostgreSQL. The advised one shows whether a sound service passes."""


@contextmanager
def open_engine(entries: Sequence[Entry]) -> Iterator[Engine]:
    """Start a Docker engine, and load every image before anything is measured."""
    with running_engine() as engine:
        for runtime in sorted({SIDECAR}.union(*(runtimes(entry.service) for entry in entries))):
            engine.load(write_image(IMAGES[runtime]))
        yield engine


def run_in_compose(engine: Engine, entry: Entry) -> Run:
    """Test a service in a project of its own. Only the project tells the command its port and its dependency."""
    service = entry.service
    (postgres,) = service.dependencies
    folder = engine.folder / "projects" / entry.name
    folder.mkdir(parents=True)
    services = {"web": _describe(service), postgres.host: _describe(SERVERS[postgres.server])}
    (folder / "compose.yaml").write_text(json.dumps({"services": services}))

    def compose(*words: str) -> str:
        return engine.docker("compose", *words, cwd=folder)

    try:
        compose("up", "--detach", postgres.host)
        # Its last step is to fill the table, for which psql prints this.
        until("PostgreSQL to be initialized", lambda: "SELECT 1" in compose("logs", postgres.host), 300, 3)
        if postgres.database:
            compose("exec", "-T", postgres.host, "createdb", postgres.database)
        options = [*service.route_options, *probe_options(service), "--image", image_name(SIDECAR), "--json"]
        environment = {**engine.environment, "HOME": str(folder)}
        return run_test([str(SIMIAN), "test", "--compose", "web", *options], environment, folder)
    finally:
        compose("down")


def _describe(service: Service) -> Obj:
    return {
        "image": image_name(service.runtime),
        "command": list(service.command) or None,
        "environment": {**service.env, **service.secret, **service.config_map},
        "user": f"{ANYONE}:{ANYONE}",
        "expose": [service.port],
        "depends_on": [each.host for each in service.dependencies],
        "stop_grace_period": f"{service.grace_period}s",
    }
