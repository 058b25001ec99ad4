"""TLS in TLS, for connecting to an API server through an HTTPS proxy."""

from __future__ import annotations

import os
import socket
import ssl
from collections.abc import Callable
from typing import Any


class NestedTls(socket.socket):
    """A TLS socket on top of another TLS socket. ``SSLContext.wrap_socket`` accepts only plain sockets."""

    def __init__(self, outer: ssl.SSLSocket, context: ssl.SSLContext, server_hostname: str) -> None:
        super().__init__(fileno=os.dup(outer.fileno()))  # so that select() works on this socket
        self._outer, self._incoming, self._outgoing = outer, ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_hostname)
        self.settimeout, self.gettimeout = outer.settimeout, outer.gettimeout  # type: ignore[method-assign]
        try:
            self._finish(self._tls.do_handshake)
        except BaseException:
            self.close()
            raise

    def recv(self, bufsize: int, _flags: int = 0) -> bytes:
        try:
            return bytes(self._finish(self._tls.read, bufsize))
        except (ssl.SSLEOFError, ssl.SSLZeroReturnError):
            return b""

    def recv_into(self, buffer: Any, nbytes: int | None = None, _flags: int = 0) -> int:
        content = self.recv(nbytes or len(buffer))
        buffer[: len(content)] = content
        return len(content)

    def send(self, data: Any, _flags: int = 0) -> int:
        return int(self._finish(self._tls.write, data))

    def sendall(self, data: Any, _flags: int = 0) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self.send(rest) :]

    def _finish(self, step: Callable[..., Any], *arguments: Any) -> Any:
        """Run a TLS operation to completion, sending and receiving data as needed."""
        while True:
            try:
                return step(*arguments)
            except ssl.SSLWantReadError:
                pass
            finally:
                if self._outgoing.pending:
                    self._outer.sendall(self._outgoing.read())
            received = self._outer.recv(1 << 16)
            self._incoming.write(received) if received else self._incoming.write_eof()

    def _real_close(self) -> None:  # called by the base class when the last user releases this socket
        self._outer.close()
        super()._real_close()  # type: ignore[misc]
