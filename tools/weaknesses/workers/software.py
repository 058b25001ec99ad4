"""Install the workers' libraries and RabbitMQ. Versions are pinned next to the programs, or are Debian's."""

import json
from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path

from tools.weaknesses.images import PROGRAMS, node_version
from tools.weaknesses.installation import (
    debian_versions,
    install_once,
    npm_install,
    pip_install,
    pip_versions,
    run,
    unpack_debian,
)

SOURCES = PROGRAMS / "workers"
ERLANG_PACKAGES = (
    *("base", "asn1", "crypto", "eldap", "inets", "mnesia", "os-mon", "public-key"),
    *("runtime-tools", "ssl", "syntax-tools", "tools", "xmerl"),
)


@cache
def python_packages() -> Path:
    """Return the folder with Celery, RQ and redis-py."""
    return pip_install("python-workers", *(SOURCES / "requirements.txt").read_text().split())


@cache
def node_modules() -> Path:
    """Return the folder with BullMQ and ioredis."""
    return npm_install("bullmq", SOURCES) / "node_modules"


@cache
def rabbitmq() -> Path:
    """Return the folder into which Debian's RabbitMQ and Erlang are unpacked. Installing them would start services."""
    packages = ("rabbitmq-server", *(f"erlang-{name}" for name in ERLANG_PACKAGES))
    return install_once("rabbitmq", packages, lambda folder: unpack_debian(folder, packages))


def _bullmq_versions() -> dict[str, str]:
    manifests = {name: node_modules() / name / "package.json" for name in ("bullmq", "ioredis")}
    return {name: json.loads(file.read_text())["version"] for name, file in manifests.items()} | node_version()


def _rabbitmq_versions() -> dict[str, str]:
    (archive,) = rabbitmq().glob("rabbitmq-server_*.deb")
    return {"rabbitmq-server": run("dpkg-deb", "--field", archive, "Version")}


VERSIONS: Mapping[str, Callable[[], Mapping[str, str]]] = {
    "celery": lambda: pip_versions(python_packages(), "celery", "kombu", "amqp", "redis"),
    "rq": lambda: pip_versions(python_packages(), "rq", "redis"),
    "list": lambda: pip_versions(python_packages(), "redis"),
    "bullmq": _bullmq_versions,
    "redis": lambda: debian_versions("redis-server"),
    "rabbitmq": _rabbitmq_versions,
}
"""For each library and broker, a function that installs it if necessary, and returns its versions."""
