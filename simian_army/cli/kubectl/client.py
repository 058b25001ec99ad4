"""Run a command in the agent's pod, and connect it to this machine's terminal and files."""

import os
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import IO

from simian_army.cli import SESSION_COMMAND
from simian_army.cli.kubectl.protocol import (
    READ_SIZE,
    SILENCE_LIMIT,
    Channel,
    Exit,
    File,
    Hello,
    Input,
    Interrupt,
    Output,
    Start,
    Terminal,
    check_protocols,
)
from simian_army.config.yaml_text import read_input
from simian_army.core.model.protocol_version import PROTOCOL
from simian_army.core.model.restricted_operators import OPERATOR_OPTION, POLICY_DENIAL, TICKET_COMMAND
from simian_army.core.util.errors import AgentGone, PlatformError, UsageError
from simian_army.core.util.threads import on_stop_signals, start_thread
from simian_army.terminal import output
from simian_army.terminal.keyboard import has_keyboard
from simian_army.terminal.kubectl.cluster import Cluster, exec_command
from simian_army.terminal.kubectl.flags import without_secrets
from simian_army.terminal.kubectl.invocation import FleetCommand
from simian_army.terminal.options import check_writable

CONNECT_TIMEOUT = 30.0
"""Seconds for kubectl to connect and for Python to start in the pod, which may be short of CPU."""

RESPONSE_TIMEOUT = 2 * SILENCE_LIMIT
"""Seconds without a heartbeat from the pod after which the plug-in gives up. By then, the pod has given up too."""

CLOSE_TIMEOUT = 2.0
"""Seconds for kubectl to pass on the end of its input and exit, before it is killed."""

NEED_VERIFIED_NAME = ("approve", TICKET_COMMAND)
"""The commands for which administrators use a restricted session too."""

COLOUR_VARIABLES = ("TERM", "NO_COLOR", "FORCE_COLOR")


class _PolicyDenial(PlatformError):
    """The admission policy that restricts operators denied the session. Nothing was run."""


def read_files(command: FleetCommand) -> dict[str, bytes]:
    """Return the command's input files, and check that its output files can be written.

    Raises:
        ConfigError: an input file cannot be read.
        UsageError: an output file cannot be written.
    """
    for file in command.outputs:
        if command.name == "suggest":
            output.check_new(file)
        check_writable(file)
    inputs = [read_input(file, "check the path") for file in command.inputs]
    return {str(file.path): file.text.encode() for file in inputs}


def run_in_agent(cluster: Cluster, pod: str, command: FleetCommand, files: dict[str, bytes]) -> int:
    """Run the command in the agent's pod, and return its exit code.

    The session is a restricted one if the command needs a verified name, or if the user may have no other.

    Raises:
        UsageError: the command would start or approve faults, but the agent has another protocol.
        PlatformError: the command could not be started.
        AgentGone: the connection was lost while the command was running.
    """
    options = without_secrets(cluster.options)
    start = Start(list(command.arguments), files, cluster.user_name(), options, _terminal(), PROTOCOL)
    if command.name not in NEED_VERIFIED_NAME:
        with suppress(_PolicyDenial):
            return _run_session(cluster, pod, command, start)
    return _run_session(cluster, pod, command, start, f"{OPERATOR_OPTION}{start.user}")


def _run_session(cluster: Cluster, pod: str, command: FleetCommand, start: Start, *options: str) -> int:
    words = exec_command(cluster, pod, [SESSION_COMMAND, command.name, *options], with_stdin=True)
    with tempfile.TemporaryFile() as errors:
        with _connect(words, errors) as channel:
            hello = channel.receive(CONNECT_TIMEOUT)
            if isinstance(hello, Hello):
                check_protocols(command.name, hello, start)
            has_started = isinstance(hello, Hello)
            code = _converse(channel, start, command) if has_started else None
        if code is not None:
            return code
        errors.seek(0)
        detail = errors.read().decode(errors="replace").strip() or "no response"

    if has_started:
        raise AgentGone(
            f"lost the connection to pod {pod}: {detail}\nThe command's result is unknown, and faults may still be "
            f"active. To find out, run `{cluster.plugin('status')}`"
        )
    error = _PolicyDenial if POLICY_DENIAL in detail else PlatformError
    raise error(f"cannot run a command in pod {pod}: {detail}")


@contextmanager
def _connect(words: Sequence[str], errors: IO[bytes]) -> Iterator[Channel]:
    pipe = subprocess.PIPE
    # In its own session, kubectl does not get the terminal's Ctrl-C, and stays connected while faults are reverted.
    with subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=errors, start_new_session=True) as kubectl:
        assert kubectl.stdin and kubectl.stdout  # noqa: S101, PT018 - both are pipes
        try:
            yield Channel(kubectl.stdout.fileno(), kubectl.stdin.fileno())
        finally:
            kubectl.stdin.close()
            with suppress(subprocess.TimeoutExpired):
                kubectl.wait(CLOSE_TIMEOUT)
            kubectl.kill()


def _converse(channel: Channel, start: Start, command: FleetCommand) -> int | None:
    """Start the command and relay its messages. Return its exit code, or None if the connection is lost."""
    has_ended = threading.Event()

    def send_until_ended() -> None:
        channel.send(start)
        if _reads_input(command):
            start_thread(partial(_send_input, channel))
        channel.send_heartbeats(has_ended)

    previous_handlers = on_stop_signals(partial(channel.send, Interrupt()))
    start_thread(send_until_ended)  # sending blocks if the connection stalls, so only receiving can time out
    try:
        return _relay_output(channel, command)
    finally:
        has_ended.set()
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)


def _relay_output(channel: Channel, command: FleetCommand) -> int | None:
    save_error = 0
    while message := channel.receive(RESPONSE_TIMEOUT):
        if isinstance(message, Exit):
            return message.code or save_error
        if isinstance(message, Output):
            stream = sys.stderr if message.is_stderr else sys.stdout
            stream.buffer.write(message.data)
            stream.flush()
        elif isinstance(message, File):
            try:
                _save(message, command)
            except UsageError as error:
                output.print_error(error)
                save_error = error.exit_code
    return None


def _save(file: File, command: FleetCommand) -> None:
    if Path(file.path) not in command.outputs:  # a compromised pod must not write to the user's machine at will
        raise UsageError(f"ignoring the file {file.path!r} from the agent, because the command line does not name it")
    output.save(Path(file.path), file.text)


def _reads_input(command: FleetCommand) -> bool:
    """Return whether the command reads stdin. Other commands must leave it alone, for a shell loop that reads it."""
    if command.name == "analyse":
        return not any(command.values.get(option) for option in ("cause", "file", "template", "done", "route"))
    return command.name in ("gameday", "day", "approve") and has_keyboard()


def _send_input(channel: Channel) -> None:
    with suppress(OSError):  # the terminal was closed
        while data := os.read(0, READ_SIZE):
            channel.send(Input(data))
    channel.send(Input(b""))


def _terminal() -> Terminal:
    environment = {name: os.environ[name] for name in COLOUR_VARIABLES if name in os.environ}
    environment["COLUMNS"] = str(output.width())
    return Terminal(sys.stdout.isatty(), sys.stderr.isatty(), has_keyboard(), environment)
