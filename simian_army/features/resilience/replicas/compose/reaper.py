"""A program that removes the containers, networks and volumes with a label, once its standard input is closed.

The kernel closes that pipe however ``simian`` ends, even by SIGKILL. Commands that create containers hold it open too,
so none can appear afterwards. To start quickly, this file uses only the standard library.
"""

import signal
import subprocess
import sys
import threading
from contextlib import suppress

_KINDS = (("container", ("--all",), ("--force", "--volumes")), ("network", (), ()), ("volume", (), ()))
"""Each kind, with its options for listing and removing. ``--volumes`` removes only a container's anonymous ones."""

_LIMIT = 60.0
_ATTEMPTS = 5
"""A removal fails while another one, which ``simian`` began before it was killed, is still in progress."""


def main(label: str) -> int:
    """Wait for the end of the input, and return 0 once nothing has the label."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    sys.stdin.read()
    for attempt in range(_ATTEMPTS):
        threading.Event().wait(attempt)
        with suppress(subprocess.SubprocessError):
            for kind, list_options, remove_options in _KINDS:
                if found := _docker(kind, "ls", "--quiet", f"--filter=label={label}", *list_options):
                    _docker(kind, "rm", *remove_options, *found)
            return 0
    return 1


def _docker(*words: str) -> list[str]:
    return subprocess.run(["docker", *words], capture_output=True, text=True, timeout=_LIMIT, check=True).stdout.split()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
