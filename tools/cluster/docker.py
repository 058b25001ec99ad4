"""A private Docker engine with Compose, in the same kind of namespaces as a real node. It needs root.

Nothing on the machine changes, and no packet leaves the namespaces, so images are loaded instead of pulled. Clients run
outside, and cannot reach containers or published ports, unless they use ``on_host``.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from tools.cluster import build
from tools.cluster.images import Archive
from tools.cluster.namespaces import Namespaces
from tools.cluster.process import PartDiedError
from tools.cluster.waiting import until
from tools.weaknesses.installation import install_once, unpack_debian

PACKAGES = ("docker.io", "tini", "libdevmapper1.02.1")
"""These are only unpacked, so that no system service starts. containerd, runc and iptables are those of a real node."""

_CPU_WEIGHT = 10 * 1024
"""The kernel would otherwise schedule the engine and all its containers like one thread of a busy machine."""


class Engine:
    """A running engine.

    - ``environment``: the variables with which ``docker`` and ``docker compose`` use this engine, and no other.
    - ``folder``: a temporary folder. Bind mounts work from here and from the repository.
    """

    def __init__(self, namespaces: Namespaces, programs: Path) -> None:
        self.namespaces = namespaces
        self.folder = namespaces.folder
        self.environment = {
            "PATH": f"{programs}/usr/bin:{os.environ['PATH']}",
            "DOCKER_HOST": f"unix://{self.folder}/docker.sock",
            "DOCKER_CONFIG": str(self.folder / "client"),
            "DOCKER_CONTEXT": "",
        }

    def docker(self, *words: str, cwd: Path | None = None) -> str:
        """Run ``docker``, and return its output. Raises PartDiedError with its errors if it fails."""
        env = os.environ | self.environment
        done = subprocess.run(
            ["docker", *words], cwd=cwd, env=env, input="", capture_output=True, text=True, timeout=300, check=False
        )
        if done.returncode:
            raise PartDiedError(f"docker {' '.join(words)} ended with {done.returncode}:\n{done.stderr[-1500:]}")
        return done.stdout

    def on_host(self, *command: str) -> list[str]:
        """Return a command that runs in the engine's network namespace, where published ports can be reached."""
        return ["nsenter", f"--target={self.namespaces.pid}", "--net", "--", *command]

    def load(self, image: Archive, *aliases: str) -> None:
        """Load an image, under its own name and these others."""
        self.docker("load", "--input", str(image.path))
        for alias in aliases:
            self.docker("tag", image.name, alias)


@contextmanager
def running_engine() -> Iterator[Engine]:
    """Install and start an engine. It ends with the block, or with this process, and so do its containers.

    Raises:
        CannotBuildError: Docker or Compose cannot be installed.
    """
    programs = install_once("docker", PACKAGES, _unpack_docker)
    compose = build.conda_package("docker-compose")
    with closing(Namespaces()) as namespaces:
        engine = Engine(namespaces, programs)
        plugins = Path(engine.environment["DOCKER_CONFIG"], "cli-plugins")
        plugins.mkdir(parents=True)
        (plugins / "docker-compose").symlink_to(next(compose.glob("**/docker-compose")))
        namespaces.run("sh", "-c", f"echo {_CPU_WEIGHT} > /sys/fs/cgroup/cpu/cpu.shares")
        daemon = namespaces.start("dockerd", _daemon_command(engine, programs))

        def is_listening() -> bool:
            daemon.check()
            return "API listen on" in daemon.log.read_text(errors="replace")

        try:
            until("dockerd to listen", is_listening, 120)
            yield engine
        finally:
            daemon.kill()


def _daemon_command(engine: Engine, programs: Path) -> list[str]:
    settings = engine.folder / "daemon.json"
    settings.write_text("{}")
    return [
        "env",
        "--ignore-environment",
        f"PATH={programs}/usr/sbin:{programs}/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        f"LD_LIBRARY_PATH={next(programs.rglob('libdevmapper.so*')).parent}",
        "dockerd",
        f"--config-file={settings}",
        f"--host={engine.environment['DOCKER_HOST']}",
        f"--data-root={engine.folder}/docker",
        f"--init-path={programs}/usr/bin/tini-static",
    ]


def _unpack_docker(folder: Path) -> None:
    unpack_debian(folder, PACKAGES)
    (folder / "usr/sbin/iptables").symlink_to("/usr/sbin/iptables-legacy")
