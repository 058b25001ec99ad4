"""Read the Docker engine's address, images and containers."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from msgspec import field

from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import maybe_quoted, quoted, split_url
from simian_army.core.util.values import Value
from simian_army.features.resilience.replicas.compose.docker import Docker, DockerError

_COMPOSE = "com.docker.compose"


class Healthcheck(Value, rename="pascal"):
    """An image's health check."""

    test: Sequence[str] | None = None


class Config(Value, rename="pascal"):
    """The settings of an image or a container."""

    entrypoint: Sequence[str] | None = None
    cmd: Sequence[str] | None = None
    env: Sequence[str] | None = None
    exposed_ports: Mapping[str, object] | None = None
    labels: Mapping[str, str] | None = None
    healthcheck: Healthcheck | None = None
    stop_signal: str = ""


class Image(Value, rename="pascal"):
    """An image that the engine has."""

    id: str
    config: Config = Config()


class State(Value, rename="pascal"):
    """A container's state, with times on the engine's clock."""

    status: str
    exit_code: int
    started_at: datetime
    finished_at: datetime
    is_out_of_memory: bool = field(default=False, name="OOMKilled")


class Attachment(Value, rename={"address": "IPAddress"}):
    """A container's IPv4 address in one network."""

    address: str = ""


class NetworkSettings(Value, rename="pascal"):
    """A container's networks, by name."""

    networks: Mapping[str, Attachment] | None = None


class Container(Value, rename="pascal"):
    """A container, whether or not it is running."""

    name: str
    config: Config
    state: State
    network_settings: NetworkSettings

    @property
    def service(self) -> str:
        """The name of its Compose service."""
        return (self.config.labels or {}).get(f"{_COMPOSE}.service", "")

    @property
    def is_running(self) -> bool:
        """True if it is running, and neither paused nor waiting for a restart."""
        return self.state.status == "running"

    @property
    def is_active(self) -> bool:
        """True if it is running, or may continue at any moment."""
        return self.state.status in ("running", "paused", "restarting")

    @property
    def has_completed(self) -> bool:
        """True if it has exited with code 0."""
        return self.state.status == "exited" and not self.state.exit_code


class Inventory(Value):
    """The ``containers`` of one project, and the names of all the engine's ``networks`` and ``volumes``."""

    containers: Sequence[Container]
    networks: Sequence[str]
    volumes: Sequence[str]

    def containers_of(self, service: str) -> list[Container]:
        """Return a service's containers."""
        return [each for each in self.containers if each.service == service]


def check_engine(docker: Docker, remote_host: str) -> None:
    """Raise ``UsageError`` unless the engine is on a local socket, or on ``remote_host``. This does not contact it."""
    url = docker.read(str, "context", "inspect", "--format={{json .Endpoints.docker.Host}}")
    # Even a loopback port may be a tunnel to production.
    host = "" if url.startswith("unix://") else split_url(url).hostname or "localhost"
    if host == remote_host.lower():
        return
    if not host:
        raise UsageError(f"Docker uses a local engine, not {quoted(remote_host)}; remove --remote-engine")
    raise UsageError(
        f"Docker uses the remote engine at {maybe_quoted(host)}, where the test would use that project's data; "
        f"to test there, pass --remote-engine {maybe_quoted(host)}"
    )


def read_inventory(docker: Docker, project: str) -> Inventory:
    """Return what exists of a project, without the containers of ``docker compose run``."""
    filters = (f"--filter=label={_COMPOSE}.project={project}", f"--filter=label={_COMPOSE}.oneoff=False")
    identities = docker.names("ps", "--all", "--quiet", *filters)
    return Inventory(
        docker.read(list[Container], "container", "inspect", *identities) if identities else (),
        docker.names("network", "ls", "--format={{.Name}}"),
        docker.names("volume", "ls", "--quiet"),
    )


def find_image(docker: Docker, name: str) -> Image | None:
    """Return an image, or None if the engine does not have it."""
    try:
        return docker.read(list[Image], "image", "inspect", "--", name)[0]
    except DockerError:
        return None


def read_state(docker: Docker, container: str) -> State:
    """Return a container's state."""
    return docker.read(State, "container", "inspect", "--format={{json .State}}", container)
