"""Start a real Prometheus or Alertmanager, from their Debian packages."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from simian_army.core.util.errors import PlatformError
from tests.real.cluster import debian, policy
from tests.safety.probes.probing import server
from tools.cluster.process import Part, free_port
from tools.cluster.waiting import until

PACKAGES = ("prometheus", "prometheus-alertmanager")


def binary(name: str) -> str:
    """Return the path of a program; it is installed where that is allowed, otherwise the test is skipped."""
    if shutil.which(name) is None and policy.installs() and os.geteuid() == 0:
        debian.install(PACKAGES, lambda: shutil.which(name) is not None)
    return shutil.which(name) or policy.needs(f"{name}: apt-get install {' '.join(PACKAGES)}")


@contextmanager
def running(name: str, folder: Path, config: str, *options: str) -> Iterator[str]:
    """Run a server with this configuration at a free port of loopback, and yield its URL."""
    (folder / "config.yaml").write_text(config)
    port = free_port()
    options = (f"--config.file={folder / 'config.yaml'}", f"--web.listen-address=127.0.0.1:{port}", *options)
    part = Part([binary(name), *options], folder / "log.txt")
    url = f"http://127.0.0.1:{port}"

    def is_ready() -> bool:
        part.check()
        try:
            return server(url).get("/-/ready").status == 200
        except PlatformError:
            return False

    try:
        until(f"{name} to be ready", is_ready, every=0.05)
        yield url
    finally:
        part.kill()
