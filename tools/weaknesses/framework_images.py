"""The stock frameworks as images and local programs. Versions are pinned next to their source, or are Debian's."""

import json
import re
import shutil
from functools import partial
from pathlib import Path

from tools.weaknesses import images
from tools.weaknesses.images import PATH, PROGRAMS, Contents, Image, LocalProgram, base_system, matching, tree
from tools.weaknesses.installation import (
    debian_versions,
    install_once,
    npm_install,
    pip_install,
    pip_versions,
    run,
    which,
)

SOURCES = PROGRAMS / "frameworks"
HAPROXY = Path("/usr/sbin/haproxy")
JVM = ("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
"""These flags, like the archive of loaded classes, only make the start cheaper."""
SPRING = (*JVM, "-XX:SharedArchiveFile=classes.jsa", "-jar", "shop.jar")
PUMA = ("puma", "--environment=production")
RUBY_PACKAGES = ("ruby", "puma", "ruby-rack", "ruby-activerecord", "ruby-pg")
HAPROXY_COMMAND = ("haproxy", "-W", "-db", "-f", "/config/haproxy.cfg")
PYTHON_CLIENTS = {
    "async-timeout": "5.0.1",  # redis-py needs it before Python 3.11.3, but pip checks its own interpreter
    "gunicorn": "27.0.1",
    "psycopg[binary]": "3.3.11",
    "psycopg-pool": "3.3.4",
    "redis": "8.2.1",
    "urllib3": "2.8.1",
}
"""The packages for the callers of `make latency`, which bring their own code."""


def _install_python() -> Path:
    return pip_install("python-frameworks", *(SOURCES / "python/requirements.txt").read_text().split())


def _python(module: str) -> Contents:
    packages = tree(_install_python(), "/packages")
    files = {name: file for name, file in packages.items() if not name.endswith((".po", ".c"))}
    files |= images.python_runtime() | base_system() | {f"/app/{module}.py": SOURCES / f"python/{module}.py"}
    return files, {"Env": [PATH, "HOME=/tmp", "PYTHONPATH=/packages", "PYTHONUNBUFFERED=1"], "WorkingDir": "/app"}


def _python_versions(*packages: str) -> dict[str, str]:
    return pip_versions(_install_python(), *packages)


def _python_clients() -> Contents:
    pins = (f"{name}=={version}" for name, version in PYTHON_CLIENTS.items())
    files = tree(pip_install("python-clients", *pins), "/packages") | images.python_runtime() | base_system()
    return files, {"Env": [PATH, "HOME=/tmp", "PYTHONPATH=/packages", "PYTHONUNBUFFERED=1"]}


def _install_express() -> Path:
    return npm_install("express", SOURCES / "express")


def _express() -> Contents:
    files = images.node_runtime() | base_system() | tree(_install_express(), "/app")
    files |= tree(which("npm").parents[1], "/usr/lib/npm")
    files["/usr/bin/npm"] = b'#!/usr/bin/env node\nrequire("/usr/lib/npm/bin/npm-cli.js");\n'
    files["/app/server.js"] = SOURCES / "express/server.js"
    variables = [PATH, "HOME=/tmp", "NODE_ENV=production", "NPM_CONFIG_UPDATE_NOTIFIER=false"]
    return files, {"Cmd": ["node", "server.js"], "Env": variables, "WorkingDir": "/app"}


def _express_versions() -> dict[str, str]:
    pinned: dict[str, str] = json.loads((SOURCES / "express/package.json").read_text())["dependencies"]
    return pinned | images.node_version()


def _install_pgx() -> Path:
    def install(folder: Path) -> None:
        flags = ("-buildvcs=false", "-ldflags=-s -w", "-o", folder / "shop")
        run("env", "CGO_ENABLED=0", which("go"), "build", *flags, cwd=SOURCES / "go")

    return install_once("go-pgx", (*sorted((SOURCES / "go").iterdir()), images.go_version()["go"]), install)


def _pgx() -> Contents:
    return {"/shop": _install_pgx() / "shop"}, {"Cmd": ["/shop"]}


def _pgx_versions() -> dict[str, str]:
    (version,) = re.findall(r"/pgx/v5 v(\S+)", (SOURCES / "go/go.mod").read_text())
    return {"pgx": version, **images.go_version()}


def _install_spring() -> Path:
    sources = SOURCES / "spring/pom.xml", SOURCES / "spring/Shop.java"

    def install(folder: Path) -> None:
        _copy(sources, folder)
        run("mvn", "--batch-mode", "--quiet", "-Dmaven.test.skip=true", "package", cwd=folder)
        run(*JVM, "-Djarmode=tools", "-jar", "target/shop.jar", "extract", "--destination", "app", cwd=folder)
        # This run exits before it listens or connects.
        training = ("-XX:ArchiveClassesAtExit=classes.jsa", "-Dspring.context.exit=onRefresh")
        run(*JVM, *training, "-jar", "shop.jar", "--spring.datasource.url=jdbc:postgresql:shop", cwd=folder / "app")

    return install_once("spring", (*sources, images.java_version()["java"]), install) / "app"


def _spring() -> Contents:
    home = which("java").parents[1]
    runtime = ("bin/java", "conf", "lib/server", "lib/modules", "lib/jvm.cfg", "lib/tzdb.dat")
    libraries = ("java", "jli", "jimage", "net", "nio", "extnet", "zip", "verify", "management", "management_ext")
    files = matching(home, *runtime, *(f"lib/lib{name}.so" for name in libraries)) | tree(_install_spring(), "/app")
    return files, {"Cmd": list(SPRING), "Env": [f"{PATH}:{home}/bin"], "WorkingDir": "/app"}


def _spring_versions() -> dict[str, str]:
    jars = {name: version for name, _, version in (jar.stem.rpartition("-") for jar in _install_spring().glob("lib/*"))}
    names = ("spring-boot", "HikariCP", "postgresql", "tomcat-embed-core")
    return {name: jars[name] for name in names} | images.java_version()


def _puma() -> Contents:
    libraries = ("lib/ruby", "lib/*/ruby", "lib/*/rubygems-integration", "share/rubygems-integration")
    files = base_system() | matching(Path("/usr"), "bin/ruby*", "bin/puma", *libraries)
    files["/app/config.ru"] = SOURCES / "config.ru"
    return files, {"Cmd": list(PUMA), "Env": [PATH, "HOME=/tmp"], "WorkingDir": "/app"}


def _haproxy() -> Contents:
    config: dict[str, object] = {"Cmd": list(HAPROXY_COMMAND), "StopSignal": "SIGUSR1"}  # as in the official image
    return {"/usr/bin/haproxy": HAPROXY}, config


def _local_python() -> LocalProgram:
    return LocalProgram((), SOURCES / "python", {"PYTHONPATH": str(_install_python())})


def _local_express() -> LocalProgram:
    variables = {"NODE_PATH": str(_install_express() / "node_modules"), "NPM_CONFIG_UPDATE_NOTIFIER": "false"}
    return LocalProgram(("node", "server.js"), SOURCES / "express", {**variables, "NODE_ENV": "production"})


def _local_spring() -> LocalProgram:
    # Spring Boot adds the probes' paths automatically only on Kubernetes.
    return LocalProgram(SPRING, _install_spring(), {"MANAGEMENT_ENDPOINT_HEALTH_PROBES_ENABLED": "true"})


def _copy(files: tuple[Path, ...], folder: Path) -> None:
    for file in files:
        shutil.copy(file, folder)


IMAGES = (
    Image("spring", _spring, _spring_versions, {**images.NEEDS_JAVA, "maven": ("mvn",)}, _local_spring),
    Image(
        "django",
        partial(_python, "django_shop"),
        partial(_python_versions, "django", "gunicorn", "psycopg", "gevent"),
        images.NEEDS_PYTHON,
        _local_python,
    ),
    Image(
        "fastapi",
        partial(_python, "fastapi_shop"),
        partial(_python_versions, "fastapi", "uvicorn", "sqlalchemy", "psycopg"),
        images.NEEDS_PYTHON,
        _local_python,
    ),
    Image(
        "aiohttp",
        partial(_python, "aiohttp_shop"),
        partial(_python_versions, "aiohttp", "asyncpg", "redis"),
        images.NEEDS_PYTHON,
        _local_python,
    ),
    Image("python-clients", _python_clients, PYTHON_CLIENTS.copy, images.NEEDS_PYTHON),
    Image(
        "puma",
        _puma,
        partial(debian_versions, *RUBY_PACKAGES),
        {name: (f"/usr/share/doc/{name}",) for name in RUBY_PACKAGES},
        lambda: LocalProgram(PUMA, SOURCES),
    ),
    Image("express", _express, _express_versions, {**images.NEEDS_NODE, "npm": ("npm",)}, _local_express),
    Image("pgx", _pgx, _pgx_versions, local=lambda: LocalProgram((str(_install_pgx() / "shop"),))),
    Image(
        "haproxy",
        _haproxy,
        partial(debian_versions, "haproxy"),
        {"haproxy": (str(HAPROXY),)},
        lambda: LocalProgram(HAPROXY_COMMAND, stop_signal="USR1"),
    ),
)
