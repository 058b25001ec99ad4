"""A project's configuration, as ``docker compose config`` resolves it."""

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec

from simian_army.core.model.entities import Json
from simian_army.core.util.conversion import convert, decode
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.replicas.compose.docker import Docker, DockerError

_TCP_PORTS = re.compile(r"([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/tcp)?")


class Port(Value):
    """A container's ``target`` port, and the host's port on which it is ``published``."""

    target: int
    published: str | int = ""
    protocol: str = "tcp"
    name: str = ""


class Mount(Value):
    """A bind mount, a volume or a tmpfs. One without a ``source`` belongs to a single container."""

    type: str
    target: str
    source: str = ""
    read_only: bool = False


class Requirement(Value):
    """An entry of ``depends_on``."""

    condition: str = ""
    required: bool = True

    @property
    def is_completion(self) -> bool:
        """True if the other service has to run to its end."""
        return self.condition == "service_completed_successfully"


class Membership(Value):
    """A service's settings in one network."""

    aliases: Sequence[str] = ()


class HealthcheckSettings(Value):
    """A service's changes to its image's health check."""

    test: Sequence[str] = ()
    disable: bool = False


class ServiceDefinition(Value):
    """The settings of a service that planning needs, under their names in the Compose specification."""

    image: str = ""
    build: Json | None = None
    entrypoint: Sequence[str] | None = None
    command: Sequence[str] | None = None
    environment: Mapping[str, str | None] = {}
    depends_on: Mapping[str, Requirement] = {}
    ports: Sequence[Port] = ()
    expose: Sequence[str | int] = ()
    networks: Mapping[str, Membership | None] = {}
    network_mode: str = ""
    container_name: str = ""
    hostname: str = ""
    links: Sequence[str] = ()
    extra_hosts: tuple[str, ...] | dict[str, str] = ()
    volumes: Sequence[Mount] = ()
    volumes_from: Sequence[str] = ()
    pid: str = ""
    ipc: str = ""
    healthcheck: HealthcheckSettings = HealthcheckSettings()
    stop_signal: str = ""
    stop_grace_period: str = "10s"
    restart: str = "no"
    deploy: Mapping[str, Any] = {}
    scale: int | None = None

    @property
    def has_no_replicas(self) -> bool:
        """True if `docker compose up` starts no container, as for a service that only builds a base image."""
        return 0 in (self.scale, self.deploy.get("replicas"))

    @property
    def source_folder(self) -> Path:
        """The folder from which the image is built, or else the current one."""
        return Path((self.build or {}).get("context", ""))

    @property
    def published(self) -> list[Port]:
        """The TCP entries of ``ports``."""
        return [each for each in self.ports if each.protocol == "tcp"]

    @property
    def declared_ports(self) -> set[int]:
        """The container's TCP ports in ``ports`` and ``expose``."""
        return {each.target for each in self.published} | tcp_ports(self.expose)

    @property
    def hosts(self) -> list[tuple[str, str]]:
        """The name and the address of each extra host. Their format depends on the version of Compose."""
        if isinstance(self.extra_hosts, dict):
            return list(self.extra_hosts.items())
        entries = (each.partition("=" if "=" in each else ":") for each in self.extra_hosts)
        return [(name, address) for name, _, address in entries]

    @property
    def link_aliases(self) -> dict[str, str]:
        """The service behind each alias in ``links``."""
        return {alias: service for service, _, alias in (each.partition(":") for each in self.links) if alias}

    @property
    def writable_mounts(self) -> list[str]:
        """The paths at which all the service's containers can write to the same files."""
        shared = (each for each in self.volumes if each.source and each.type in ("bind", "volume"))
        return [each.target for each in shared if not each.read_only]

    @property
    def has_restart_policy(self) -> bool:
        """True if Docker restarts a container that fails."""
        if (policy := self.deploy.get("restart_policy")) is not None:
            return bool(policy.get("condition") != "none")
        return self.restart != "no"

    @property
    def restarts_only_on_failure(self) -> bool:
        """True if Docker restarts a container, but not after exit code 0."""
        if (policy := self.deploy.get("restart_policy")) is not None:
            return bool(policy.get("condition") == "on-failure")
        return self.restart.startswith("on-failure")  # a maximum number of retries may follow


class Resource(Value):
    """A network or a volume, with its ``name`` in the engine."""

    name: str


class Project(Value):
    """A project. ``document`` is its whole configuration, in which dollar signs are not escaped.

    ``separator`` joins the project's and a service's name to name a built image.
    """

    name: str
    document: Json
    services: Mapping[str, ServiceDefinition] = {}
    networks: Mapping[str, Resource] = {}
    separator: str = "-"


def load_project(docker: Docker, service: str) -> Project:
    """Return the project with its active profiles. As in any Compose command, naming a service activates it.

    Raises:
        UsageError: the project cannot be loaded, or lacks the service.
    """
    try:
        document = _resolve(docker)
        if service not in document.get("services", ()):
            known = docker.names(*docker.compose, "--profile=*", "config", "--services")
            if service not in known:
                raise UsageError(f"the project has no service {quoted(service)}; {suggest_or_list(service, known)}")
            for section, entries in _resolve(docker, "--", service).items():
                if isinstance(entries, dict):
                    document[section] = document.get(section, {}) | entries
        project = convert({**document, "document": document}, Project)
        return replace(project, separator=_find_separator(docker, project))
    except msgspec.DecodeError as error:
        raise UsageError(f"the output of Compose has an unexpected format ({error}); update Compose") from None
    except DockerError:  # its message may quote a line of a .env file
        if not docker.succeeds("compose", "version"):
            raise UsageError("`docker compose` is not available; install Docker's Compose plug-in") from None
        raise UsageError(
            "Compose found no valid project here; change to the project's folder, set COMPOSE_FILE, or run "
            f"`{docker.compose_command('config', '--quiet')}` to see the error"
        ) from None


def tcp_ports(entries: Iterable[str | int]) -> set[int]:
    """Return the TCP ports among entries such as ``80``, ``8000-8002/tcp`` and ``53/udp``."""
    ranges = filter(None, (_TCP_PORTS.fullmatch(str(each)) for each in entries))
    return {port for found in ranges for port in range(int(found[1]), int(found[2] or found[1]) + 1)}


def _find_separator(docker: Docker, project: Project) -> str:
    """Query Compose, which uses an underscore if the environment or a ``.env`` file sets ``COMPOSE_COMPATIBILITY``."""
    unnamed = next((name for name, definition in project.services.items() if not definition.image), None)
    if unnamed is None:
        return "-"
    images = docker.names(*docker.compose, "config", "--images", "--", unnamed)
    return "-" if f"{project.name}-{unnamed}" in images else "_"


def _resolve(docker: Docker, *words: str) -> dict[str, Any]:
    output = docker.run(*docker.compose, "config", "--format=json", *words)
    return decode(output.replace(b"$$", b"$"), dict[str, Any])
