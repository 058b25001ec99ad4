"""The server side of `kubectl exec`, for stub servers."""

import base64
import hashlib
import json
import socket
from collections.abc import Callable
from typing import Any

from tests.stub_server import Answer, Request, hang

STDOUT = 1
STDERR = 2
ERROR = 3
SUCCESS = {"metadata": {}, "status": "Success"}


def websocket(*messages: tuple[int, Any], hangs: bool = False) -> Callable[[Request], Answer]:
    """Accept a websocket, send these messages on their channels, and close it; or hang after them."""

    def frame(opcode: int, payload: bytes) -> bytes:
        return bytes([0x80 | opcode, len(payload)]) + payload

    def accept(request: Request) -> Answer:
        secret = f"{request.headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        accepted = base64.b64encode(hashlib.sha1(secret.encode()).digest()).decode()
        lines = ["HTTP/1.1 101 Switching Protocols", "Upgrade: websocket", "Connection: Upgrade"]
        lines += [f"Sec-WebSocket-Accept: {accepted}", "Sec-WebSocket-Protocol: v4.channel.k8s.io", "", ""]

        def talk(connection: socket.socket) -> None:
            connection.sendall("\r\n".join(lines).encode())
            for channel, message in messages:
                content = message if isinstance(message, bytes) else json.dumps(message).encode()
                connection.sendall(frame(2, bytes([channel]) + content))
            hang(connection) if hangs else connection.sendall(frame(8, (1000).to_bytes(2, "big")))

        return talk

    return accept
