"""Detect whether a person can type commands into this process."""

import os
import sys
from contextlib import suppress

from simian_army.core.util.remote_user import remote_user


def has_keyboard() -> bool:
    """Return whether the process is interactive: in the foreground of a terminal, and not running in CI."""
    if user := remote_user():
        return user.has_keyboard
    with suppress(AttributeError, OSError, ValueError):  # the stream is closed, or is not a terminal
        return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp() and sys.stderr.isatty() and not os.environ.get("CI")
    return False
