"""Run a command in a container over a websocket, and wait until it exits or times out."""

import json
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from typing import Any

import websocket
from websocket import WebSocket

from simian_army.core.model.entities import Target
from simian_army.core.plugins.ports.kubernetes import CommandResult
from simian_army.core.util.errors import PlatformError, Refused, Unknown
from simian_army.core.util.text import whole_number
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.errors import NotSentError, error_for_status
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call

PROTOCOLS = ["v5.channel.k8s.io", "v4.channel.k8s.io"]
_ERROR_CHANNEL = 3


def run(client: KubernetesClient, pod: Target, container: str, argv: Sequence[str], seconds: float) -> CommandResult:
    """Run a command in a pod's container, and wait up to ``seconds`` for it to exit.

    The command is never retried, and its output is discarded. See ``KubernetesExecPort.run`` for the errors.
    """
    query = [*(("command", word) for word in argv), ("container", container), ("stdout", "true"), ("stderr", "true")]
    call = Call("create", POD, pod.scope, pod.name, "exec", query=tuple(query))
    deadline = client.clock.monotonic() + seconds
    with ExitStack() as closing:
        socket = _connect(client, call, closing)
        return _parse_status(client, call, _read_status(client, call, socket, deadline))


def _connect(client: KubernetesClient, call: Call, closing: ExitStack) -> WebSocket:
    session = client.session
    url = session.host.replace("http", "ws", 1) + call.location
    try:
        return websocket.create_connection(
            url,
            header=[f"{key}: {value}" for key, value in client.headers()],
            subprotocols=PROTOCOLS,
            suppress_origin=True,
            redirect_limit=0,
            socket=closing.enter_context(session.transport.open_socket(client.timeout)),
        )
    except websocket.WebSocketBadStatusException as error:
        raise error_for_status(session.host, call, error.status_code, error.resp_body or b"") from error
    except NotSentError as error:
        raise PlatformError(
            f"{session.host}: {call}: the API server cannot be reached ({error}); is the cluster up?"
        ) from error
    except (websocket.WebSocketException, OSError) as error:
        raise Unknown(f"{session.host}: {call}: {error}; the command may have run") from error


def _read_status(client: KubernetesClient, call: Call, socket: WebSocket, deadline: float) -> bytes:
    """Return the final status message from the error channel; empty if the connection ends without one."""
    while (remaining := deadline - client.clock.monotonic()) > 0:
        socket.settimeout(remaining)
        try:
            frame = socket.recv()
        except websocket.WebSocketTimeoutException:
            break
        except websocket.WebSocketException, OSError:
            return b""
        raw = frame.encode() if isinstance(frame, str) else bytes(frame)
        if not raw:
            return b""
        if raw[0] == _ERROR_CHANNEL:
            return raw[1:]
    raise Unknown(f"{client.host}: {call}: the command timed out and may still be running")


def _parse_status(client: KubernetesClient, call: Call, text: bytes) -> CommandResult:
    if not text:
        return CommandResult(None, "the connection closed before the command's result arrived")
    try:
        status = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise Unknown(f"{client.host}: {call}: cannot parse the exit status: {text[:80]!r}") from error
    if not isinstance(status, Mapping):
        raise Unknown(f"{client.host}: {call}: cannot parse the exit status: {text[:80]!r}")
    if status.get("status") == "Success":
        return CommandResult(0, "exit code 0")
    code = _exit_code(status)
    if code is None:
        raise Refused(f"{client.host}: {call}: the command could not start: {str(status.get('message'))[:200]}")
    return CommandResult(code, f"exit code {code}")


def _exit_code(status: Mapping[str, Any]) -> int | None:
    """Return the exit code of a command; None if it was not started."""
    details = status.get("details")
    causes = details.get("causes") if isinstance(details, Mapping) else None
    for cause in causes if isinstance(causes, list) else ():
        if isinstance(cause, Mapping) and cause.get("reason") == "ExitCode":
            return whole_number(str(cause.get("message", "")))
    return None
