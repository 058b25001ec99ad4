"""Split a connection's data into messages, and record the evidence, in the same way for each protocol."""

from __future__ import annotations  # noqa: TID251

import sys
from abc import ABC, abstractmethod
from collections.abc import Callable

from simian_army.features.resilience.harness.messages import UNSUPPORTED, Database

HEAD = 16_384
"""How much of a message is examined. This fits an ORM's longer queries, and bounds the memory per connection."""


class NotUnderstood(Exception):
    """Raised to pass on the current message, and the rest of the connection, unchanged."""


class Evidence:
    """The observations from all connections to one dependency. ``Database`` explains the counts."""

    def __init__(self) -> None:
        self.protocol = ""
        self.obstacle = ""
        self.possible_writes = 0
        self.demoted = 0
        self.attempted = 0
        self.rejected = 0
        self.asks_role = False
        self.open: set[Session] = set()

    def report(self) -> Database:
        """Return the current state."""
        return Database(
            protocol=self.protocol,
            obstacle=self.obstacle,
            demoted=self.demoted,
            open=len(self.open),
            rejecting=sum(session.has_rejected for session in self.open),
            attempted=self.attempted,
            rejected=self.rejected,
            asks_role=self.asks_role,
        )


class Session(ABC):
    """One connection, from its first byte. Unless it ``is_demoted``, it is only observed.

    ``own_calls`` holds what the session itself wants to send to the server.
    """

    protocol = ""

    def __init__(self, evidence: Evidence, *, is_demoted: bool) -> None:
        self.evidence = evidence
        self.is_demoted = is_demoted
        self.has_rejected = False
        self.own_calls = b""
        self.calls = Stream(self._call_size, self._rewrite_call, self._give_up)
        self.replies = Stream(self._reply_size, self._rewrite_reply, self._give_up)
        self._is_recognised = False

    @abstractmethod
    def _call_size(self, data: bytes) -> int | None:
        """Return the size of the client's message with which ``data`` begins, or None if that takes more data."""

    @abstractmethod
    def _reply_size(self, data: bytes) -> int | None:
        """Return the size of the server's message with which ``data`` begins, or None if that takes more data."""

    @abstractmethod
    def _rewrite_call(self, message: bytes) -> bytes:
        """Return what the server gets instead of a message, or instead of its first ``HEAD`` bytes."""

    @abstractmethod
    def _rewrite_reply(self, message: bytes) -> bytes:
        """Return what the client gets instead of a message, or instead of its first ``HEAD`` bytes."""

    def _note_recognised(self) -> None:
        self._is_recognised = True
        self.evidence.protocol = self.protocol

    def _note_read_only(self) -> None:
        if self.is_demoted and self not in self.evidence.open:
            self.evidence.open.add(self)
            self.evidence.demoted += 1

    def _note_possible_write(self) -> None:
        self.evidence.possible_writes += 1
        if self.is_demoted:
            self.evidence.attempted += 1

    def _note_rejection(self) -> None:
        self.has_rejected = True
        self.evidence.rejected += 1

    def _note_role_query(self) -> None:
        if self.is_demoted:
            self.evidence.asks_role = True

    def _note_obstacle(self, obstacle: str) -> None:
        self.evidence.obstacle = self.evidence.obstacle or obstacle

    def _give_up(self) -> None:
        self.calls.pass_through()
        self.replies.pass_through()
        if self._is_recognised:
            self._note_obstacle(UNSUPPORTED)


class Stream:
    """One direction of a connection. It holds back at most ``HEAD`` bytes of an incomplete message."""

    def __init__(
        self, size_of: Callable[[bytes], int | None], rewrite: Callable[[bytes], bytes], give_up: Callable[[], None]
    ) -> None:
        self._size_of = size_of
        self._rewrite = rewrite
        self._give_up = give_up
        self._held = b""
        self._unexamined = 0

    def feed(self, data: bytes) -> bytes:
        """Return what can be passed on now. Empty ``data`` ends the stream."""
        if not data:
            self.pass_through()
        data = self._held + data
        output = []
        position = 0
        while position < len(data):
            if self._unexamined:
                consumed = min(self._unexamined, len(data) - position)
                self._unexamined -= consumed
                output.append(data[position : position + consumed])
            else:
                consumed, rewritten = self._examine(data[position : position + HEAD])
                if not (consumed or self._unexamined):
                    break
                output.append(rewritten)
            position += consumed
        self._held = data[position:]
        return b"".join(output)

    def pass_through(self) -> None:
        """Leave all further data unchanged."""
        self._unexamined = sys.maxsize

    def _examine(self, data: bytes) -> tuple[int, bytes]:
        """Return how many bytes of the next message have been handled, and their replacement."""
        try:
            size = self._size_of(data)
            if size is None or len(data) < min(size, HEAD):
                return 0, b""
            message = data[:size]
            self._unexamined = size - len(message)
            return len(message), self._rewrite(message)
        except NotUnderstood:
            self._give_up()
            return 0, b""
