"""Install the services' libraries. Versions are pinned next to the programs, or are Debian's."""

import json
import re
import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from tools.weaknesses.framework_images import JVM
from tools.weaknesses.images import PROGRAMS, go_version, java_version, node_version
from tools.weaknesses.installation import PYTHON, install_once, npm_install, pip_install, pip_versions, run, which

SOURCES = PROGRAMS / "promotions"


@dataclass(frozen=True)
class Program:
    """A server that listens on ``$PORT``. ``versions`` has those of its runtime and of every library that it offers."""

    command: tuple[str, ...]
    versions: Mapping[str, str]
    environment: Mapping[str, str] = field(default_factory=dict)


@cache
def _python() -> Program:
    packages = pip_install("python-promotions", *(SOURCES / "python/requirements.txt").read_text().split())
    names = "asyncpg", "django", "psycopg", "psycopg-pool", "pymysql", "redis", "sqlalchemy"
    command = str(PYTHON), "-m", "gunicorn", "--threads=4", "shop"
    return Program(command, pip_versions(packages, *names), {"PYTHONPATH": str(packages)})


@cache
def _node() -> Program:
    modules = npm_install("node-promotions", SOURCES / "node") / "node_modules"
    pinned = json.loads((SOURCES / "node/package.json").read_text())["dependencies"]
    return Program(("node", "shop.js"), pinned | node_version(), {"NODE_PATH": str(modules)})


@cache
def _go() -> Program:
    sources = SOURCES / "go"

    def install(folder: Path) -> None:
        run("env", "CGO_ENABLED=0", which("go"), "build", "-buildvcs=false", "-o", folder / "shop", cwd=sources)

    folder = install_once("go-promotions", (*sorted(sources.iterdir()), go_version()["go"]), install)
    pinned = dict(re.findall(r"github\.com/(\S+) v(\S+)\n", (sources / "go.mod").read_text()))
    return Program((str(folder / "shop"),), pinned | go_version())


@cache
def _java() -> Program:
    sources = SOURCES / "java/pom.xml", SOURCES / "java/Shop.java"

    def install(folder: Path) -> None:
        shutil.copy(sources[0], folder)
        run("mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=lib", cwd=folder)
        run("javac", "--class-path", "lib/*", "-d", ".", sources[1], cwd=folder)

    folder = install_once("java-promotions", (*sources, java_version()["java"]), install)
    pinned = dict(
        re.findall(r"<artifactId>(.+)</artifactId>\s*<version>(.+)</version>\s*</dep", sources[0].read_text())
    )
    return Program((*JVM, "--class-path", f"{folder}:{folder}/lib/*", "Shop"), pinned | java_version())


INSTALLERS: Mapping[str, Callable[[], Program]] = {"python": _python, "node": _node, "go": _go, "java": _java}
"""For each folder in ``SOURCES``, a function that installs its program if necessary."""
