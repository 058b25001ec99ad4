"""``kubectl simian console``: forward a loopback port to the console that the agent already serves."""

import io
import select
import socket
import subprocess
from contextlib import redirect_stdout, suppress
from urllib.parse import urlencode

from simian_army.cli.console import open_in_browser
from simian_army.cli.kubectl.client import run_in_agent
from simian_army.console.secret import SECRET
from simian_army.core.model.restricted_operators import SECRET_COMMAND, TICKET_COMMAND
from simian_army.core.util.errors import PlatformError, SimianError, UsageError
from simian_army.core.util.text import whole_number
from simian_army.core.util.threads import start_thread, stop_on_signals
from simian_army.terminal import output
from simian_army.terminal.kubectl.cluster import REQUEST_TIMEOUT, Cluster
from simian_army.terminal.kubectl.invocation import FleetCommand

LOOPBACK = "127.0.0.1"
DEFAULT_PORT = 9107
HIGHEST_PORT = 65535

POLL_INTERVAL = 0.2
"""Seconds between checks that kubectl is still forwarding."""


def forward_console(cluster: Cluster, pod: str, command: FleetCommand) -> int:
    """Forward a port until the user presses Ctrl-C.

    Raises:
        UsageError: the agent serves no console, or ``--port`` is invalid.
        PlatformError: kubectl could not forward the port, or lost the connection.
    """
    settings = cluster.chart_settings()
    agent_port = settings.console_port if settings else DEFAULT_PORT
    if not agent_port:
        raise UsageError(
            f"the agent serves no console; set the chart's config.console.listen to {LOOPBACK}:{DEFAULT_PORT}"
        )

    port = _available_port(_requested_port(command))
    secret = _fetch(cluster, pod, SECRET_COMMAND, "The link has no secret, so you can only stop everything.")
    no_ticket = "You have no ticket, so the console lets you only view and stop faults."
    user = {"name": cluster.user_name()}  # fills in "Your name"
    if settings and settings.is_restricted and secret and (ticket := _fetch(cluster, pod, TICKET_COMMAND, no_ticket)):
        user["ticket"] = ticket
    url = f"http://{LOOPBACK}:{port}/?{urlencode({SECRET: secret})}#{urlencode(user)}"
    words = cluster.kubectl("port-forward", "--address", LOOPBACK, f"pod/{pod}", f"{port}:{agent_port}")
    with stop_on_signals() as stop, subprocess.Popen(words, stdout=subprocess.PIPE, start_new_session=True) as kubectl:
        try:
            _wait_until_listening(kubectl, pod)
            output.say(f"Forwarding {url} to the agent's console in context {cluster.context}. Press Ctrl-C to quit.")
            if not command.values.get("no_browser"):
                open_in_browser(url)
            while not stop.wait(POLL_INTERVAL):
                if kubectl.poll() is not None:
                    raise PlatformError(f"lost the connection to pod {pod}; run `{cluster.plugin('console')}` again")
        finally:
            kubectl.kill()
    return 0


def _fetch(cluster: Cluster, pod: str, command: str, consequence: str) -> str:
    """Return a session's output. If it fails, print the ``consequence`` and return "", because a halt must work."""
    printed = io.BytesIO()
    stdout = io.TextIOWrapper(printed)
    try:
        with redirect_stdout(stdout):
            if run_in_agent(cluster, pod, FleetCommand(command, (), {}), {}) == 0:
                return printed.getvalue().decode().removesuffix("\n")
    except SimianError as error:
        output.print_error(error)
    output.note(consequence)
    return ""


def _wait_until_listening(kubectl: subprocess.Popen[bytes], pod: str) -> None:
    """Wait for kubectl's first line, and discard the rest: it prints another line for each connection."""
    lines = kubectl.stdout
    if not (lines and select.select([lines], [], [], REQUEST_TIMEOUT)[0] and lines.readline()):
        raise PlatformError(f"cannot forward a port to pod {pod}")

    def discard() -> None:
        with suppress(ValueError):  # the pipe was closed
            while lines.readline():
                pass

    start_thread(discard)


def _requested_port(command: FleetCommand) -> int:
    text = command.values.get("port", str(DEFAULT_PORT))
    port = whole_number(text)
    if port is None or port > HIGHEST_PORT:
        raise UsageError(f"--port {text}: expected a number from 0 to {HIGHEST_PORT}")
    return port


def _available_port(preferred: int) -> int:
    """Return the preferred port or, like `simian console`, a free one if that is in use."""
    try:
        listener = socket.create_server((LOOPBACK, preferred))
    except OSError:
        listener = socket.create_server((LOOPBACK, 0))
    with listener:
        return int(listener.getsockname()[1])
