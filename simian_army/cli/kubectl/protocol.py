"""The messages that the plug-in and the agent's pod exchange through ``kubectl exec``, one JSON object per line.

``kubectl exec`` forwards no signals, its process survives a disconnection, and a TTY would mix stderr into stdout. So
the plug-in uses no TTY, and sends files, typed text, Ctrl-C and a heartbeat over standard input.

The pod sends ``Hello``, the plug-in responds with ``Start``, and ``Exit`` ends the session. The two sides may be of
different releases, so new fields need defaults, and both sides compare their protocol numbers
(``core/model/protocol_version.py``).
"""

import math
import os
import select
import threading
from collections.abc import Sequence
from contextlib import suppress

import msgspec
from msgspec import Struct

from simian_army.core.model.protocol_version import PLUGIN, describe_mismatch
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.errors import UsageError

SILENCE_LIMIT = 15.0
"""Seconds without a message after which a connection is lost. This limits how long a game day runs unattended."""

HEARTBEAT_INTERVAL = 2.0
"""Seconds between heartbeats, so that several can be late before the limit is reached."""

READ_SIZE = 1 << 16  # the capacity of a pipe


class Hello(Struct, tag=True):
    """The pod is ready to run a command.

    Without ``has_inject``, a plug-in of protocol 0 would tell its user to upgrade the agent instead of itself.
    """

    protocol: int = 0
    has_inject: bool = True


class Terminal(Struct):
    """The user's terminal. ``environment`` has the variables that control the output's width and colours."""

    stdout_is_tty: bool
    stderr_is_tty: bool
    has_keyboard: bool
    environment: dict[str, str]


class Start(Struct, tag=True):
    """The command's arguments and input files, and who runs it.

    Only the command's name is an argument of ``kubectl exec``, because the API server logs those, and an option such as
    ``--header`` may contain a secret.
    """

    arguments: list[str]
    files: dict[str, bytes]
    user: str
    cluster_options: list[str]
    terminal: Terminal
    protocol: int = 0


class Heartbeat(Struct, tag=True):
    """The sender is still connected."""


class Input(Struct, tag=True):
    """Text that the user typed. Empty ``data`` marks the end of the input."""

    data: bytes


class Interrupt(Struct, tag=True):
    """The user pressed Ctrl-C."""


class Output(Struct, tag=True):
    """Text that the command wrote to stdout or stderr."""

    data: bytes
    is_stderr: bool


class File(Struct, tag=True):
    """An output file, to be written on the user's machine."""

    path: str
    text: str


class Exit(Struct, tag=True):
    """The command has ended."""

    code: int


Message = Hello | Start | Heartbeat | Input | Interrupt | Output | File | Exit

_DECODER = create_decoder(Message)


def check_protocols(command: str, hello: Hello, start: Start) -> None:
    """Raise ``UsageError`` if the command starts or approves faults, and the two sides have different protocols."""
    mismatch = describe_mismatch(PLUGIN, client_protocol=start.protocol, agent_protocol=hello.protocol)
    if mismatch and _starts_faults(command, start.arguments):
        raise UsageError(mismatch)


def _starts_faults(command: str, arguments: Sequence[str]) -> bool:
    if command == "day":
        return {"stop", "pause", "watch"}.isdisjoint(arguments)
    return command in ("once", "inject", "gameday", "test", "approve") and "--dry-run" not in arguments


class Channel:
    """One end of a session, on two file descriptors. Any thread may send, but only one may receive.

    A message of more than ``largest`` bytes sets ``is_overrun``, and counts as the end of the connection.
    """

    def __init__(self, incoming: int, outgoing: int, largest: float = math.inf) -> None:
        self.is_overrun = False
        self._largest = largest
        self._incoming = incoming
        self._outgoing = outgoing
        self._received = bytearray()
        self._sending = threading.Lock()

    def send(self, message: Message) -> None:
        """Send a message. If the other side is gone, drop the message; ``receive`` reports the loss."""
        unsent = memoryview(msgspec.json.encode(message) + b"\n")
        with self._sending, suppress(OSError):
            while unsent:
                written = os.write(self._outgoing, unsent)
                unsent = unsent[written:]

    def receive(self, timeout: float) -> Message | None:
        """Return the next message, or None if the connection was closed or silent for ``timeout`` seconds."""
        while (line := self._read_line(timeout)) is not None:
            with suppress(msgspec.DecodeError):  # a later release may have more kinds of message
                message: Message = _DECODER.decode(line)
                return message
        return None

    def send_heartbeats(self, stop: threading.Event) -> None:
        """Send heartbeats until ``stop`` is set."""
        while not stop.wait(HEARTBEAT_INTERVAL):
            self.send(Heartbeat())

    def _read_line(self, timeout: float) -> bytearray | None:
        while b"\n" not in self._received:
            if len(self._received) > self._largest:
                self.is_overrun = True
                return None
            readable, _, _ = select.select([self._incoming], [], [], timeout)
            chunk = os.read(self._incoming, READ_SIZE) if readable else b""
            if not chunk:
                return None
            self._received += chunk
        line, _, self._received = self._received.partition(b"\n")
        return line
