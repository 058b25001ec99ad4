"""Limit the sessions of ``kubectl simian`` to those that fit into the agent's container.

Sessions share the agent's memory limit, and exceeding it would kill the agent. Commands that wait for a fault have
their own slots, so that they never keep out the commands that only answer a question, or the other way round.
"""

from __future__ import annotations

import fcntl
import os
import tempfile
import threading
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Literal

from simian_army.core.clock import Clock
from simian_army.core.errors import Refused
from simian_army.core.operators import SECRET_COMMAND

LIMIT_FILES = (Path("/sys/fs/cgroup/memory.max"), Path("/sys/fs/cgroup/memory/memory.limit_in_bytes"))
"""The container's memory limit, with cgroup v2 and v1."""

LONG_SESSION = 120 << 20
"""The bytes that a waiting `inject` needs in a cluster of 2,000 workloads."""

SHORT_SESSION = 140 << 20
"""The bytes that the largest of the other commands, `why`, needs in such a cluster."""

RESERVED_MEMORY = 640 << 20
"""The bytes for the agent, its console, the commands that are never refused, and the sessions that wait for a slot."""

PATIENCE = 10.0
"""Seconds that a session waits for a slot, which is long enough for a few short commands to finish."""

RETRY_EVERY = 0.2  # seconds

NEVER_REFUSED = frozenset({"halt", "revert", "leave", "resume", "status", "approve", "day", SECRET_COMMAND})
"""The commands that an incident needs. Of the actions of `day`, only `watch` needs a slot."""

LONG_LIVED = frozenset({"inject", "once", "gameday", "test"})

SlotKind = Literal["long-running", "short"]


def slot_kind(command: str, arguments: Sequence[str]) -> SlotKind | None:
    """Return the kind of slot that a command needs, if any. Parsing it would take the memory that a refusal saves."""
    words = [word.partition("=")[0] for previous, word in pairwise(["", *arguments]) if previous != "--reason"]
    is_waiting = (command == "day" and "watch" in words) or (command == "ready" and "--wait" in words)
    if is_waiting or command in LONG_LIVED:
        return "long-running"
    return None if command in NEVER_REFUSED else "short"


def count_slots(limit: int) -> dict[SlotKind, int]:
    """Return how many sessions of each kind fit into a limit in bytes. Short ones get a third of the spare memory."""
    spare = limit - RESERVED_MEMORY
    short = max(1, spare // 3 // SHORT_SESSION)
    return {"short": short, "long-running": max(1, (spare - short * SHORT_SESSION) // LONG_SESSION)}


def take_slot(kind: SlotKind, clock: Clock) -> None:
    """Lock a slot until this process ends, however it ends. Without a memory limit, there is nothing to lock.

    Raises:
        Refused: no slot became free in time.
    """
    limit = _read_memory_limit()
    if limit is None:
        return

    slots = count_slots(limit)[kind]
    deadline = clock.monotonic() + PATIENCE
    while not any(_lock(f"simian-{kind}-{slot}.lock") for slot in range(slots)):
        if clock.monotonic() >= deadline:
            raise Refused(
                f"the agent is busy: its memory limit of {limit >> 20} MiB has no room for more {kind} commands (the "
                f"maximum is {slots}). Nothing was started. Try again later, or ask an administrator to raise the "
                "chart value agent.resources.limits.memory"
            )
        clock.wait(threading.Event(), RETRY_EVERY)


def _lock(name: str) -> bool:
    file = os.open(Path(tempfile.gettempdir(), name), os.O_RDWR | os.O_CREAT, 0o600)
    with suppress(BlockingIOError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    os.close(file)
    return False


def _read_memory_limit() -> int | None:
    for file in LIMIT_FILES:
        with suppress(OSError, ValueError):  # without a limit, cgroup v2 has the word `max`, and v1 a huge number
            return int(file.read_text())
    return None
