"""Recognise the commands that only start the server: launchers such as ``npm start``, and Docker's clients."""

import os
import re
import shlex
from collections.abc import Collection, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path, PurePath

import psutil

from simian_army.core.util.values import Value
from simian_army.features.resilience.observations.lifecycle import Launcher

DOCKER_WARNING = (
    "Signals reach only Docker's client, so a container may be left running; check with `docker ps`. "
    "To test a container, use `simian test --compose SERVICE`."
)

_DOCKER = re.compile(
    r"(?:^|[\s/;&|])(?:(?:docker|podman)(?:-compose)?|nerdctl)\s(?:.*\s)?(?:run|up|start|exec)(?:\s|$)"
)
_INTERPRETER = re.compile(r"(?:python|pypy)[\d.]*", re.IGNORECASE)
_PUBLIC_ARGUMENT = re.compile(
    r"""
    -[A-Za-z] | -jar | --[a-z-]+ | run | runserver | serve | start  # an option or a subcommand
    | (--[a-z-]+=)? (localhost | 127\.0\.0\.1 | 0\.0\.0\.0)? :? \d{0,5}  # an address to listen on, or a count
    | [\w.]+:(app | application)  # a WSGI or ASGI application
    """,
    re.VERBOSE,
)
_SECRET_OPTION = re.compile(r"-.*(?:pass|pwd|pin|secret|token|key)", re.IGNORECASE)


class Server(Value):
    """A descendant that does the work. ``launcher`` is the finding if the started process exits before it."""

    pid: int
    launcher: Launcher


def is_docker(words: Sequence[str]) -> bool:
    """Return whether a command starts a container, perhaps through ``sudo`` or a shell."""
    return bool(_DOCKER.search(" ".join(words)))


def server_behind(name: str, pid: int, holders: Sequence[psutil.Process]) -> Server | None:
    """Return the server that the process ``name`` has launched, or None if that process is the server itself.

    ``holders`` are the processes that have the service's sockets, parents first.
    """
    if not holders or any(each.pid == pid for each in holders):
        return None
    with suppress(psutil.Error):
        server = holders[0]
        return Server(server.pid, Launcher(name, server.name(), direct_test(server.cmdline(), server.cwd())))
    return None


def describe_override(members: Sequence[psutil.Process], variables: Collection[str], proxy_port: int) -> str:
    """Return which launcher has removed the proxy's port from one of these variables; empty if none has.

    ``members`` are the command's processes, parents first. A process shows only the variables that it was started with.
    """
    for member in members:
        with suppress(psutil.Error, OSError):
            environment = member.environ()
            overridden = [
                name for name in variables if name in environment and str(proxy_port) not in environment[name]
            ]
            if not overridden:
                continue
            parent = member.parent()
            launcher = parent.name() if parent and parent in members else "the launcher"
            return (
                f"{launcher} overrides {overridden[0]}, in which the test passes the proxy's address; export your "
                "variables and keep the launcher from loading them (for honcho or foreman, add `-e /dev/null`), or put "
                "the server's own command after `--`"
            )
    return ""


def direct_test(words: Sequence[str], folder: str) -> str:
    """Return how to test a server without its launcher, given its command line and working directory."""
    if words and any(part.startswith("go-build") for part in PurePath(words[0]).parts):  # a temporary file
        return "build it with `go build -o server`, and end the command with `-- ./server`"
    is_title = not words or " " in words[0]  # the server has overwritten its command line
    if is_title:
        return "put its own command after `--`"
    if _INTERPRETER.fullmatch(PurePath(words[0]).name) and words[1:] and Path(words[1]).parent.name == "bin":
        words = words[1:]  # an installed script, such as gunicorn
    shown = [words[0], *(word if _is_public(word, before, folder) else "VALUE" for before, word in pairwise(words))]
    place = "" if folder == str(Path.cwd()) else f", and run it in {folder}"
    rest = " (fill in each VALUE)" if "VALUE" in shown else ""
    return f"end the command with `-- {shlex.join(shown)}`{rest}{place}"


def has_own_handler(pid: int, number: int) -> bool:
    """Return whether a process is known to handle a signal, even if it raises the signal again, as Uvicorn does.

    Only Linux lists the handlers. They prove nothing for Node.js or Go, whose runtimes always install one.
    """
    with suppress(psutil.Error, OSError):
        is_python = _INTERPRETER.fullmatch(PurePath(psutil.Process(pid).exe()).name)
        caught = re.search(rb"^SigCgt:\s*(\w+)", Path(f"/proc/{pid}/status").read_bytes(), re.MULTILINE)
        return bool(is_python and caught and int(caught[1], 16) & 1 << (number - 1))
    return False


def _is_public(argument: str, previous: str, folder: str) -> bool:
    """Return whether an argument is clearly not a credential, so that a report may store it."""
    option = argument if "=" in argument else previous
    if _SECRET_OPTION.match(option):
        return False
    return bool(_PUBLIC_ARGUMENT.fullmatch(argument)) or os.path.lexists(Path(folder, argument))
