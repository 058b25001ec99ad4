"""Install the programs that the services in tools/weaknesses run. As a script, prepare for `make weaknesses`."""

import shutil
from collections.abc import Iterable
from pathlib import Path

from tests.real.cluster import debian, machine
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import SIDECAR


def install(runtimes: Iterable[str]) -> None:
    """Install the Debian packages that are missing for these images, the sidecar and Redis."""
    images = {SIDECAR, "redis", *runtimes}
    needed = {name: files for image in images for name, files in IMAGES[image].debian.items()}

    def missing() -> tuple[str, ...]:
        return tuple(name for name, files in needed.items() if not all(map(_exists, files)))

    debian.install(missing(), lambda: not missing())
    if "postgres" in images:
        debian.postgres_binaries()


def _exists(file: str) -> bool:
    return Path(file).exists() if file.startswith("/") else shutil.which(file) is not None


if __name__ == "__main__":
    machine.ready()
    install(IMAGES)
