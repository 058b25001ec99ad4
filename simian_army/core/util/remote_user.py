"""The user of ``kubectl simian``, as a command that runs in the agent's pod sees them."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

UNKNOWN_USER = "an unknown user"

HALT_NOT_STORED = 3
"""The exit code of a session that could not store a halt. The plug-in then tries with the user's own permissions."""


class RemoteUser(NamedTuple):
    """The user on whose behalf this process runs a command.

    - ``name``: the user's name in Kubernetes. It is self-declared, unless ``is_verified`` is True.
    - ``cluster_options``: the options that select this cluster on the user's machine, such as ``--context prod``.
    - ``has_keyboard``: True if the user can type commands for a game day.
    - ``files``: the contents of the input files, by their paths on the user's machine.
    - ``save``: writes text to a path on the user's machine.
    - ``is_restricted``: True if the user may do only what operators may do.
    - ``is_verified``: True if the API server has vouched for the name.
    """

    name: str
    cluster_options: Sequence[str]
    has_keyboard: bool
    files: Mapping[str, bytes]
    save: Callable[[str, str], None]
    is_restricted: bool = False
    is_verified: bool = False


_user: RemoteUser | None = None


def remote_user() -> RemoteUser | None:
    """Return the user of ``kubectl simian``, or None if this process was started in any other way."""
    return _user


def is_restricted_session() -> bool:
    """Return True if this process runs an operator's command, and so must trust none of its input."""
    return _user is not None and _user.is_restricted


def set_remote_user(user: RemoteUser | None) -> None:
    """Set the user for the whole process, which runs only their one command."""
    global _user  # noqa: PLW0603 - like the standard streams, this describes the process's terminal
    _user = user


def unknown_user(field_manager: str) -> str:
    """Name the author of an annotation. Clients choose their own field managers, so one is never shown as a user.

    A name that this function has returned is left as it is.
    """
    if field_manager.partition(" (")[0] == UNKNOWN_USER:
        return field_manager
    return f"{UNKNOWN_USER} (field manager {field_manager})" if field_manager else UNKNOWN_USER
