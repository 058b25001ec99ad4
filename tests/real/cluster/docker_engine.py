"""Start the private Docker engine for a test, which is skipped, or fails in CI, if that is impossible."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.real.cluster import machine, policy, stock_programs
from tools.cluster.build import CannotBuildError
from tools.cluster.docker import Engine, running_engine
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import SIDECAR, write_image

PYTHON = "python:3.13-alpine"
"""The name under which the engine knows Debian's Python. The example's Dockerfile builds on it."""


@contextmanager
def engine_with_python() -> Iterator[Engine]:
    """Yield an engine that has the image ``PYTHON``."""
    machine.ready()
    stock_programs.install(())
    try:
        with running_engine() as engine:
            engine.load(write_image(IMAGES[SIDECAR]), PYTHON)
            yield engine
    except CannotBuildError as error:
        policy.needs(f"a Docker engine with Compose: {error}")
