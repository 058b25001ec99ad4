"""Run the ``docker`` CLI, which applies the user's contexts, credentials and ``COMPOSE_`` variables."""

import os
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from simian_army.core.util.conversion import decode
from simian_army.core.util.errors import UsageError
from simian_army.core.util.text import one_line

_LIMIT = 120.0
"""The seconds that a command may take. Creating a container can be slow, since it fills the anonymous volumes."""

_BUILD_LIMIT = 3600.0
_LONGEST_ERROR = 400
_SELECTORS = (
    "DOCKER_HOST",
    "DOCKER_CONTEXT",
    "COMPOSE_FILE",
    "COMPOSE_PROJECT_NAME",
    "COMPOSE_PROFILES",
    "COMPOSE_ENV_FILES",
    "COMPOSE_COMPATIBILITY",
)
_DEFAULT_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
_KEEP_ORPHANS = {"COMPOSE_REMOVE_ORPHANS": "false", "COMPOSE_IGNORE_ORPHANS": "true"}
"""The sidecar starts first, so Compose takes it for an orphan when the service starts."""


class DockerError(UsageError):
    """A ``docker`` command failed. Compose may quote the configuration, so no report may store the message."""


class Docker:
    """The CLI, with the user's ``environment`` and the ``env_files`` that Compose interpolates."""

    def __init__(self, environment: Mapping[str, str], env_files: Sequence[Path] = ()) -> None:
        self.environment = {**environment, **_KEEP_ORPHANS}
        self.compose = ("compose", *(f"--env-file={file}" for file in env_files))

    def run(self, *words: str, stdin: bytes = b"", seconds: float = _LIMIT, pass_fds: Sequence[int] = ()) -> bytes:
        """Return a command's output, or raise ``DockerError``. Ctrl-C in the terminal does not reach the command."""
        try:
            done = subprocess.run(
                ["docker", *words],
                input=stdin,
                env=self.environment,
                capture_output=True,
                timeout=seconds,
                check=False,
                start_new_session=True,
                pass_fds=pass_fds,
            )
        except OSError as error:
            raise DockerError(f"docker cannot be started: {error.strerror}; install Docker with Compose") from None
        except subprocess.TimeoutExpired:
            raise DockerError(f"docker {words[0]} did not finish within {seconds:g} s; check the engine") from None
        if done.returncode:
            last_line = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
            raise DockerError(f"docker {words[0]} failed: {one_line(last_line, _LONGEST_ERROR)}")
        return done.stdout

    def read[T](self, kind: type[T], *words: str) -> T:
        """Return a command's parsed JSON output, or raise ``DockerError``."""
        try:
            return decode(self.run(*words), kind)
        except msgspec.DecodeError as error:
            raise DockerError(f"docker {words[0]} returned unexpected output ({error}); update Docker") from None

    def names(self, *words: str) -> list[str]:
        """Return the names or IDs that a command lists, or raise ``DockerError``."""
        return self.run(*words).decode().split()

    def succeeds(self, *words: str, seconds: float = _LIMIT) -> bool:
        """Return whether a command exits with 0 in time."""
        try:
            self.run(*words, seconds=seconds)
        except DockerError:
            return False
        return True

    def run_logged(self, log: Path, *words: str) -> bool:
        """Build or pull an image, append the output to ``log``, and return whether that succeeded."""
        with log.open("ab") as file:
            try:
                subprocess.run(
                    ["docker", *words],
                    env=self.environment,
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=file,
                    timeout=_BUILD_LIMIT,
                    check=True,
                )
            except subprocess.SubprocessError:
                return False
        return True

    def follow(self, *words: str) -> subprocess.Popen[bytes]:
        """Start a command that lasts as long as a container, with pipes for its input and for all its output."""
        return subprocess.Popen(
            ["docker", *words],
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )

    def compose_command(self, *words: str) -> str:
        """Return a Compose command for the user to paste, which selects the same project."""
        return project_variables(self.environment) + shlex.join(["docker", *self.compose, *words])


def project_directory(environment: Mapping[str, str], current: Path) -> Path:
    """Return the folder of the first Compose file, which Compose also looks for above the ``current`` folder."""
    if files := environment.get("COMPOSE_FILE"):
        first, *_ = files.split(environment.get("COMPOSE_PATH_SEPARATOR") or os.pathsep)
        return (current / first).parent
    candidates = (folder / name for folder in (current, *current.parents) for name in _DEFAULT_FILES)
    return next((file.parent for file in candidates if file.exists()), current)


def project_variables(environment: Mapping[str, str]) -> str:
    """Return the assignments that select the project, to put before a printed command."""
    return "".join(f"{name}={shlex.quote(environment[name])} " for name in _SELECTORS if environment.get(name))
