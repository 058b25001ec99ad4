"""The user of ``kubectl simian``, as a command that runs in the agent's pod sees them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple


class RemoteUser(NamedTuple):
    """The user on whose behalf this process runs a command.

    - ``name``: the user's name in Kubernetes, as their own machine reported it.
    - ``cluster_options``: the options that select this cluster on the user's machine, such as ``--context prod``.
    - ``has_keyboard``: True if the user can type commands for a game day.
    - ``files``: the contents of the input files, by their paths on the user's machine.
    - ``save``: writes text to a path on the user's machine.
    """

    name: str
    cluster_options: Sequence[str]
    has_keyboard: bool
    files: Mapping[str, bytes]
    save: Callable[[str, str], None]


_user: RemoteUser | None = None


def remote_user() -> RemoteUser | None:
    """Return the user of ``kubectl simian``, or None if this process was started in any other way."""
    return _user


def set_remote_user(user: RemoteUser | None) -> None:
    """Set the user for the whole process, which runs only their one command."""
    global _user  # noqa: PLW0603 - like the standard streams, this describes the process's terminal
    _user = user
