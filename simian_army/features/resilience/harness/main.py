"""The entry point of the sidecar container."""

from __future__ import annotations  # noqa: TID251

import asyncio
import asyncio.sslproto
import contextlib
import functools
import os
import resource
import signal
import socket

from simian_army.features.resilience.harness.harness import Harness
from simian_army.features.resilience.harness.kernel_tables import KernelTables
from simian_army.features.resilience.harness.messages import HEADER_FOLDER, READY_SOCKET, Spec, decode_spec

_LONGEST_HEADER = 16_384
_TLS_BUFFER = 4096
"""Since Python 3.11, asyncio allocates 256 KiB per TLS connection, so 200 waiting requests would exceed 64Mi."""


def main() -> None:
    """Run the sidecar that the environment describes, until shortly after SIGTERM."""
    adjust_limits()
    asyncio.run(_run())


def adjust_limits() -> None:
    """Let this process hold hundreds of waiting requests."""
    asyncio.sslproto.SSLProtocol.max_size = _TLS_BUFFER
    # A waiting request takes two file descriptors, and a container may start with a soft limit of 1,024.
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))


def add_secret_headers(spec: Spec, folder: str) -> Spec:
    """Add each header whose file in ``folder`` holds one line of printable ASCII to the requests."""
    lines = {}
    for name in spec.secret_headers:
        with contextlib.suppress(OSError, ValueError), open(f"{folder}/{name}", encoding="ascii") as file:  # noqa: PTH123
            value = file.read(_LONGEST_HEADER + 1)
            if len(value) <= _LONGEST_HEADER and (value := value.strip()) and value.isprintable():
                lines[name] = f"{name}: {value}\r\n"
    requests = [head.removesuffix("\r\n") + "".join(lines.values()) + "\r\n" for head in spec.requests]
    return spec._replace(requests=requests, secret_headers=[name for name in spec.secret_headers if name not in lines])


def _is_first_start(marker: str) -> bool:
    """Create a file that outlives this container, and return whether it is new."""
    try:
        os.close(os.open(marker, os.O_CREAT | os.O_EXCL, 0o600))
    except FileExistsError:
        return False
    return True


async def _run() -> None:
    def read_step() -> str:
        with open(os.environ["STEP_FILE"], encoding="utf-8") as file:  # noqa: PTH123 - pathlib costs memory
            return file.read()

    emit = functools.partial(print, flush=True)
    spec = add_secret_headers(decode_spec(os.environ["SPEC"]), HEADER_FOLDER)
    harness = Harness(os.environ["POD_IP"], spec, read_step, emit, KernelTables(served=[spec.port]))
    if (marker := os.environ.get("START_MARKER")) and not _is_first_start(marker):
        harness.client.outgoing.close()  # after a restart, it would use its allowance of writes again
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, harness.stop)
    await harness.follow_step()
    with socket.socket(socket.AF_UNIX) as ready:
        ready.bind(READY_SOCKET)
        ready.listen()
        await harness.run()
