"""Run the user's login command on this machine, wherever the replica runs.

Its output holds credentials, so it stays in memory, and no error quotes it.
"""

import os
import re
import shlex
import signal
import subprocess
from contextlib import suppress
from typing import IO, cast

from simian_army.core.util.environment import users_environment
from simian_army.core.util.threads import in_background
from simian_army.features.resilience.harness.messages import TICK, Headers
from simian_army.features.resilience.replica import NotTested, Replica

TIME_LIMIT = 30.0
"""In seconds. This allows for a slow password hash on a busy machine."""

_MAX_OUTPUT = 65_536
"""In bytes. Servers reject far smaller headers."""

_HEADER = re.compile(r"([A-Za-z0-9!#$%&'*+.^_`|~-]+):[ \t]*([ -~]*)")
_FRAMING = ("Content-Length", "Transfer-Encoding")


def run_login(command: str, url: str, replica: Replica) -> Headers:
    """Return the headers that the command prints for the replica at ``url``.

    Raises:
        NotTested: the command fails, exceeds its time limit, or prints something else.
        Stopped: the run has ended.
    """
    try:
        process = subprocess.Popen(
            shlex.split(command),
            env=users_environment() | {"SIMIAN_URL": url},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
    except OSError as error:
        raise NotTested(f"the login command cannot be started: {error.strerror}; check --login") from error
    output = in_background(lambda: _read(cast(IO[bytes], process.stdout)))
    try:
        has_ended = replica.wait_for(
            "the login command", lambda: output.done() and process.poll() is not None, TIME_LIMIT, TICK
        )
    finally:
        with suppress(ProcessLookupError, PermissionError):  # macOS reports the latter for a group that has ended
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    remedy = "its output is never shown, so run it yourself with the service's address in SIMIAN_URL"
    if not has_ended:
        raise NotTested(f"the login command did not finish within {TIME_LIMIT:g} s; {remedy}")
    if len(output.result()) > _MAX_OUTPUT:
        raise NotTested(f"the login command printed more than {_MAX_OUTPUT // 1024} KiB; print only the headers")
    if process.returncode:
        raise NotTested(f"the login command exited with code {process.returncode}; {remedy}")
    return _parse(output.result())


def _read(pipe: IO[bytes]) -> bytes:
    with pipe:
        return pipe.read(_MAX_OUTPUT + 1)


def _parse(output: bytes) -> Headers:
    headers = []
    for number, line in enumerate(output.decode("utf-8-sig", "replace").split("\n"), 1):
        if not line.strip():
            continue
        place = f"line {number} of the login command's output"
        if not (header := _HEADER.fullmatch(line.strip())):
            raise NotTested(f"{place} is not a header; print only lines such as 'Name: value', in printable ASCII")
        if header[1].title() in _FRAMING:
            raise NotTested(f"{place} sets the length of the request's body; print only the credentials")
        headers.append((header[1], header[2]))
    if not headers:
        raise NotTested("the login command printed no header; print lines such as 'Authorization: Bearer TOKEN'")
    return headers
