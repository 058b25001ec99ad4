"""Run one command in the agent's pod, connected to the terminal and the files of a ``kubectl simian`` user."""

import io
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import Full, Queue
from typing import TYPE_CHECKING

from simian_army.actions.allowlist import VARIABLES
from simian_army.cli import run_program
from simian_army.cli.commands import app
from simian_army.cli.kubectl.protocol import (
    SILENCE_LIMIT,
    Channel,
    Exit,
    File,
    Hello,
    Input,
    Interrupt,
    Message,
    Output,
    Start,
    check_protocols,
)
from simian_army.cli.kubectl.session_slots import slot_kind, take_slot
from simian_army.core.model.protocol_version import PROTOCOL
from simian_army.core.model.restricted_operators import SECRET_COMMAND
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import UsageError
from simian_army.core.util.remote_user import RemoteUser, set_remote_user
from simian_army.core.util.threads import start_thread

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

FINISH_UNATTENDED = ("halt", "revert")
"""The commands that continue if the connection is lost. Any other command is interrupted, as by Ctrl-C."""

QUEUED_MESSAGES = 1000
"""How far the output may be ahead of a slow reader, such as a pager. The agent's memory limit covers this process."""

LARGEST_MESSAGE = 2 << 20
"""The most bytes in a message from the plug-in. It has room for one input file of the largest size, in base64."""

RECHECK_INTERVAL = 0.1
"""Seconds after which a thread that waits for the connection checks whether it was lost."""


def serve_session(command: str, operator: str | None = None) -> int:
    """Receive the arguments of ``command``, run it, and return its exit code.

    If an ``operator`` is named, the session is restricted, and ignores the name that the plug-in sends.
    """
    channel, keyboard = _take_standard_streams()
    hello = Hello(PROTOCOL)
    channel.send(hello)
    start = channel.receive(SILENCE_LIMIT)
    if channel.is_overrun:
        problem = f"simian: the command and its files exceed the size limit of {LARGEST_MESSAGE >> 20} MiB\n"
        channel.send(Output(problem.encode(), is_stderr=True))
        channel.send(Exit(UsageError.exit_code))
        return UsageError.exit_code
    if not isinstance(start, Start):
        return 1

    session = _Session(channel, keyboard, stops_when_lost=command not in FINISH_UNATTENDED)
    sys.argv = ["simian", command, *start.arguments]
    user = _connect_to_user(session, start, operator)
    program = partial(_run_command, command, hello, start, user)
    code = 130
    signal.signal(signal.SIGINT, signal.default_int_handler)  # the container runtime may have left it ignored
    with suppress(KeyboardInterrupt):
        session.open()
        code = _exit_code_of(partial(run_program, program))
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    session.close(code)
    return code


def _run_command(command: str, hello: Hello, start: Start, user: RemoteUser) -> None:
    check_protocols(command, hello, start)
    arguments = start.arguments
    if kind := slot_kind(command, arguments):  # before the imports below, so that a crowd of waiting sessions is small
        take_slot(kind, SystemClock())
    if command == SECRET_COMMAND:  # it grants no name, so operators need no verified one
        _print_secret()
        return
    if not user.is_restricted:
        app()
        return

    from simian_army.cli.kubectl.restricted import run_restricted

    is_stopping = command in FINISH_UNATTENDED or (command == "day" and "stop" in arguments)
    run_restricted(command, user, is_stopping=is_stopping)


def _print_secret() -> None:
    from simian_army.app.context import read_config_for_revert
    from simian_army.console.secret import issue_secret
    from simian_army.terminal.options import DEFAULT_CONFIG

    loaded, _ = read_config_for_revert(DEFAULT_CONFIG)
    print(issue_secret(loaded, SystemClock().now()))


class _Session:
    """The connection to the plug-in. Once it is lost, output is discarded, so that no revert can block on it."""

    def __init__(self, channel: Channel, keyboard: int, *, stops_when_lost: bool) -> None:
        self._channel = channel
        self._keyboard: int | None = keyboard
        self._stops_when_lost = stops_when_lost
        self._outbox: Queue[Message] = Queue(QUEUED_MESSAGES)
        self._is_over = threading.Event()

    def open(self) -> None:
        start_thread(self._send_queued)
        start_thread(partial(self._channel.send_heartbeats, self._is_over))
        start_thread(self._listen)

    def send(self, message: Message) -> None:
        while not self._is_over.is_set():
            with suppress(Full):
                self._outbox.put(message, timeout=RECHECK_INTERVAL)
                return

    def close(self, code: int) -> None:
        """Send the exit code, and wait until the plug-in disconnects.

        ``kubectl exec`` can drop the last output of a process that has exited.
        """
        self.send(Exit(code))
        self._is_over.wait()

    def _send_queued(self) -> None:
        while not self._is_over.is_set():
            self._channel.send(self._outbox.get())

    def _listen(self) -> None:
        while message := self._channel.receive(SILENCE_LIMIT):
            if isinstance(message, Interrupt):
                _interrupt()
            elif isinstance(message, Input):
                self._type(message.data)
        self._is_over.set()
        if self._stops_when_lost:
            _interrupt()

    def _type(self, data: bytes) -> None:
        if self._keyboard is None:  # its descriptor may belong to another file by now, such as the ledger
            return
        if not data:
            os.close(self._keyboard)
            self._keyboard = None
            return
        with suppress(BlockingIOError):  # like a terminal, drop what does not fit; blocking would hide a Ctrl-C
            os.write(self._keyboard, data)


class _UserStream(io.RawIOBase):
    """The user's stdout or stderr."""

    def __init__(self, session: _Session, *, is_stderr: bool, is_tty: bool) -> None:
        self._session = session
        self._is_stderr = is_stderr
        self._is_tty = is_tty

    def writable(self) -> bool:
        return True

    def isatty(self) -> bool:
        return self._is_tty

    def write(self, data: ReadableBuffer, /) -> int:
        content = bytes(data)
        self._session.send(Output(content, self._is_stderr))
        return len(content)


def _take_standard_streams() -> tuple[Channel, int]:
    """Reserve stdin and stdout for the channel, so that neither the command nor a child process can disturb it.

    Return the channel, and the file descriptor that feeds the new stdin.
    """
    channel = Channel(os.dup(0), os.dup(1), LARGEST_MESSAGE)
    new_stdin, keyboard = os.pipe()
    os.set_blocking(keyboard, False)
    os.dup2(new_stdin, 0)
    os.dup2(2, 1)
    return channel, keyboard


def _connect_to_user(session: _Session, start: Start, operator: str | None) -> RemoteUser:
    def text_stream(*, is_stderr: bool, is_tty: bool) -> io.TextIOWrapper:
        stream = io.BufferedWriter(_UserStream(session, is_stderr=is_stderr, is_tty=is_tty))
        return io.TextIOWrapper(stream, "utf-8", "backslashreplace", line_buffering=True)

    def save(path: str, text: str) -> None:
        session.send(File(path, text))

    terminal = start.terminal
    user = RemoteUser(start.user, start.cluster_options, terminal.has_keyboard, start.files, save)
    environment = terminal.environment
    if operator is not None:
        user = user._replace(name=operator, is_restricted=True)
        environment = {name: value for name, value in environment.items() if name in VARIABLES}
    os.environ.update(environment)
    sys.stdout = text_stream(is_stderr=False, is_tty=terminal.stdout_is_tty)
    sys.stderr = text_stream(is_stderr=True, is_tty=terminal.stderr_is_tty)
    set_remote_user(user)
    return user


def _exit_code_of(run: Callable[[], None]) -> int:
    try:
        run()
    except SystemExit as end:
        return int(end.code or 0)
    except Exception:  # noqa: BLE001 - the user must see the crash and its exit code, as on their own machine
        traceback.print_exc()
        return 1
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
    return 0


def _interrupt() -> None:
    """Deliver Ctrl-C to the main thread, so that it also ends a blocking call there."""
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)
