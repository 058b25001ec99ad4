"""Limit the sessions of `day watch` to those that fit into the agent's container."""

from __future__ import annotations

import fcntl
import os
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from simian_army.core.errors import Refused
from simian_army.core.printed_commands import simian

LIMIT_FILES = (Path("/sys/fs/cgroup/memory.max"), Path("/sys/fs/cgroup/memory/memory.limit_in_bytes"))
"""The container's memory limit, with cgroup v2 and v1."""

SESSION_MEMORY = 48 << 20
"""The bytes that one watcher needs. On a real node, each took 44 MiB."""

RESERVED_MEMORY = 320 << 20
"""The bytes for the agent, its console, the game day's own session, and other commands such as `halt`."""


def is_watching(command: str, arguments: Sequence[str]) -> bool:
    """Return True for `day watch`. Parsing the command would take most of the memory that a refusal saves."""
    words = [word for previous, word in pairwise(["", *arguments]) if previous != "--reason"]
    return command == "day" and "watch" in words


def take_watch_slot() -> None:
    """Lock a slot until this process ends, however it ends. Without a memory limit, there is nothing to lock.

    Raises:
        Refused: all slots are taken.
    """
    limit = _read_memory_limit()
    if limit is None:
        return

    slots = max(1, (limit - RESERVED_MEMORY) // SESSION_MEMORY)
    for slot in range(slots):
        file = os.open(Path(tempfile.gettempdir(), f"simian-watch-{slot}.lock"), os.O_RDWR | os.O_CREAT, 0o600)
        with suppress(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return
        os.close(file)
    raise Refused(
        f"no more watchers fit into the agent's memory limit of {limit >> 20} MiB (the maximum is {slots}); follow "
        f"the game day in the console instead, with `{simian('console')}`"
    )


def _read_memory_limit() -> int | None:
    for file in LIMIT_FILES:
        with suppress(OSError, ValueError):  # without a limit, cgroup v2 has the word `max`, and v1 a huge number
            return int(file.read_text())
    return None
