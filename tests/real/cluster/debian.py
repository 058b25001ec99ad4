"""Install Debian packages, one process at a time."""

import fcntl
import os
import subprocess
from collections.abc import Callable
from pathlib import Path

from tests.real.cluster import policy
from tools.cluster import build
from tools.cluster.postgres import find_binaries

ENV = {"DEBIAN_FRONTEND": "noninteractive", "RUNLEVEL": "1"}  # runlevel 1: no daemon is started
NO_CLUSTER = Path("/etc/postgresql-common/createcluster.conf")


def install(packages: tuple[str, ...], there: Callable[[], bool]) -> None:
    """Install them, unless they are ``there`` once whoever installs before us is done; the test is skipped, and failed
    in CI, where that does not succeed."""
    build.cache().mkdir(parents=True, exist_ok=True)
    with (build.cache() / ".debian").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if there():
            return
        try:
            _apt(["update", "-q"], 300)
            _apt(["install", "-q", "-y", "--no-install-recommends", *packages], 900)
        except (OSError, subprocess.SubprocessError) as error:
            policy.needs(f"{', '.join(packages)} could not be installed: {error}")


def postgres_binaries() -> Path:
    """Return the folder of PostgreSQL's programs. Install it if that is allowed; otherwise skip or fail the test."""
    if find_binaries() is None and policy.installs():
        if not NO_CLUSTER.exists():  # otherwise the package starts a server of its own
            NO_CLUSTER.parent.mkdir(parents=True, exist_ok=True)
            NO_CLUSTER.write_text("create_main_cluster = false\n")
        install(("postgresql",), lambda: find_binaries() is not None)
    return find_binaries() or policy.needs("PostgreSQL: apt-get install postgresql, or put initdb and postgres on PATH")


def _apt(words: list[str], seconds: float) -> None:
    env = {**os.environ, **ENV}
    subprocess.run(["apt-get", *words], env=env, capture_output=True, timeout=seconds, check=True)
