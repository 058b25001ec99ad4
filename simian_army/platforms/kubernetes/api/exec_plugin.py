"""Get credentials from a kubeconfig's exec plugin, as kubectl does."""

import os
import signal
import subprocess
import sys
import threading
from base64 import b64encode
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from pathlib import Path
from shlex import quote
from typing import Annotated, Any

import msgspec
from msgspec import Struct, field

from simian_army.core.util.clock import Clock
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.environment import users_environment
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.kubeconfig import ClusterEntry, Context, ExecPlugin

_EARLY = timedelta(minutes=5)
"""Renew a token this long before it expires, or halfway through its lifetime if that is later."""

PERSON_SECONDS = 300.0
"""The time limit for a login in a terminal, where a person may have to open a browser and find a second factor."""

_RETRY = timedelta(seconds=10)
_EXTENSION = "client.authentication.k8s.io/exec"
_SHOWN = 200


class Credentials(Value, rename="camel"):
    """The credentials returned by a kubeconfig exec plugin: a token, or a PEM certificate and key."""

    token: str | None = None
    client_certificate_data: str | None = None
    client_key_data: str | None = None
    expiration_timestamp: Annotated[datetime, msgspec.Meta(tz=True)] | None = None

    def __repr__(self) -> str:
        """Return a representation that omits the credentials."""
        return "Credentials()"


class _Answer(Value, rename="camel"):
    api_version: str
    status: Credentials


_answers = create_decoder(_Answer)


def run_plugin(plugin: ExecPlugin, context: Context, seconds: float) -> Credentials:
    """Run the plugin in the kubeconfig's directory, and kill it after ``seconds``.

    Raises:
        PlatformError: the plugin returned no credentials.
    """
    name = f"kubernetes: context {context.name!r}: {plugin.command} (exec)"
    if plugin.interactive_mode == "Always" and not has_terminal():
        raise PlatformError(f"{name} needs an interactive terminal, but none is available")
    interactive = has_terminal() and plugin.interactive_mode != "Never"
    spec: dict[str, Any] = {"interactive": interactive}
    if plugin.provide_cluster_info:
        spec["cluster"] = _describe(context.cluster)
    request = {"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": spec}
    variables = {variable.name: variable.value for variable in plugin.env or ()}
    variables["KUBERNETES_EXEC_INFO"] = msgspec.json.encode(request).decode()
    command = [plugin.command, *(plugin.args or ())]
    try:
        output = _run(command, variables, context.user.folder, seconds, interactive=interactive)
        return _read(output, plugin.api_version)
    except FileNotFoundError:
        raise PlatformError(f"{name} is not installed. {plugin.install_hint}".strip()) from None
    except subprocess.TimeoutExpired:
        advice = f"if it needs a person, log in first with `kubectl --context {quote(context.name)} version`"
        raise PlatformError(f"{name} returned no credentials within {seconds:g} s; {advice}") from None
    except (OSError, ValueError) as error:
        raise PlatformError(f"{name} returned no credentials ({error}); log in again") from None


def has_terminal() -> bool:
    """Return whether standard input is a terminal, which is how kubectl decides that a person is present."""
    return sys.stdin is not None and sys.stdin.isatty()


def _describe(cluster: ClusterEntry) -> dict[str, Any]:
    """Return the cluster information that is passed to a plugin."""
    authority = cluster.certificate_authority_data
    if cluster.certificate_authority and not authority:
        authority = b64encode(Path(cluster.folder, cluster.certificate_authority).read_bytes()).decode()
    info = {
        "server": cluster.server,
        "tls-server-name": cluster.tls_server_name,
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify,
        "certificate-authority-data": authority,
        "proxy-url": cluster.proxy_url,
        "config": {entry.get("name"): entry.get("extension") for entry in cluster.extensions}.get(_EXTENSION),
    }
    return {key: value for key, value in info.items() if value}


def _run(command: list[str], variables: Mapping[str, str], folder: str, seconds: float, *, interactive: bool) -> bytes:
    """Run a program and return its output.

    Raises:
        OSError: the program cannot be started, or fails.
        TimeoutExpired: the program timed out.
    """
    with subprocess.Popen(
        command,
        cwd=folder,
        env={**users_environment(), **variables},
        stdin=None if interactive else subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=None if has_terminal() else subprocess.PIPE,  # a plugin that reads no input may still show a login code
        start_new_session=not interactive,
    ) as process:
        try:
            output, errors = process.communicate(timeout=seconds)
        except BaseException:
            if interactive:
                process.kill()
            else:
                os.killpg(process.pid, signal.SIGKILL)  # including its child processes
            raise
    if process.returncode:
        last_line = (errors or b"").decode(errors="replace").strip().rpartition("\n")[2]
        detail = f": {last_line[:_SHOWN]}" if last_line else ""
        raise ChildProcessError(f"the plugin exited with code {process.returncode}{detail}")
    return output


def _read(output: bytes, api_version: str) -> Credentials:
    try:
        answer = _answers.decode(output)
    except msgspec.MsgspecError as error:
        raise ValueError(f"cannot parse the plugin's output: {error}") from None
    credentials = answer.status
    if answer.api_version != api_version:
        raise ValueError(f"the plugin returned apiVersion {answer.api_version} instead of {api_version}")
    if not credentials.token and not (credentials.client_certificate_data and credentials.client_key_data):
        raise ValueError("the plugin's output must contain a token or a certificate/key pair")
    return credentials


class PluginToken(Struct):
    """A token from an exec plugin. The plugin is run again before the token expires."""

    run: Callable[[], Credentials]
    clock: Clock
    credentials: Credentials
    _renew_at: datetime | None = field(default=None)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def __post_init__(self) -> None:
        self._plan()

    def authorization(self) -> str:
        """Return the Authorization header for the token."""
        with self._lock:  # the plugin may prompt the user, and should do so only once
            if self._renew_at and self.clock.now() >= self._renew_at:
                try:
                    self.credentials = self.run()
                    self._plan()
                # the old token may still be valid; if not, the server rejects it and we log in again
                except PlatformError:
                    self._renew_at = self.clock.now() + _RETRY
            return f"Bearer {self.credentials.token}"

    def _plan(self) -> None:
        end = self.credentials.expiration_timestamp
        now = self.clock.now()
        self._renew_at = max(end - _EARLY, now + (end - now) / 2) if end else None
