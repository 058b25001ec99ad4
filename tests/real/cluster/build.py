"""Provide the programs that tests need. If that fails, the test is skipped, or fails in CI."""

from collections.abc import Callable
from pathlib import Path

from tests.real.cluster.policy import needs
from tools.cluster import build

CONTROL_PLANE = (build.etcd, build.plane, build.kubectl)


def require(*programs: Callable[[], Path]) -> None:
    """Install or build these programs, unless they are in the cache."""
    try:
        for program in programs:
            program()
    except build.CannotBuildError as error:
        needs(str(error))
