"""The interface of ``sidecar/crash.py``. The agent and the image may be different versions, so change nothing."""

from enum import IntEnum

COMMAND = ("python", "-m", "simian_army.sidecar.crash")

WAKE_SECONDS = 10
"""How long the program waits for the process to die. Servers that handle its signal died within about 2 s."""

KILLED = 137
"""The exit code after a SIGKILL: that of the crashed container, and of the program, which dies with it."""


class ExitCode(IntEnum):
    """Why there was no crash. Only ``SURVIVED`` means that the limit is set. ``WRONG_USER`` prints ``UID:GID``."""

    SURVIVED = 10
    WRONG_USER = 11
    WRONG_PROCESS = 12
    TOO_LATE = 13
    NOT_PERMITTED = 14
