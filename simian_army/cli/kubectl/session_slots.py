"""Limit the sessions of ``kubectl simian`` to those that fit into the agent's container.

Sessions share the agent's memory limit, and exceeding it would kill the agent. Commands that wait for a fault have
their own slots, so that they never keep out the commands that only answer a question, or the other way round.
"""

import fcntl
import os
import tempfile
import threading
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Literal

from simian_army.core.model.restricted_operators import SECRET_COMMAND
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Refused

LIMIT_FILES = (Path("/sys/fs/cgroup/memory.max"), Path("/sys/fs/cgroup/memory/memory.limit_in_bytes"))
"""The container's memory limit, with cgroup v2 and v1."""

# The sizes cover the peak private memory that was measured with 2,000 workloads, 6,000 pods and a year of history.
LONG_SESSION = 128 << 20
"""The bytes for a long-running command. A waiting `inject` needed 61 MiB, and a dry run of conformity checks 125."""

SHORT_SESSION = 160 << 20
"""The bytes for any other command. `why` needed 65 MiB, `plan` 126 and `suggest` 158."""

MAX_WAITING = 32
"""How many sessions may wait for a slot. Each needs 14 MiB meanwhile, so any further one is refused immediately."""

RESERVED_MEMORY = 800 << 20
"""The bytes for the agent with its console (195 MiB), the waiting sessions, and three commands that need no slot."""

PATIENCE = 10.0
"""Seconds that a session waits for a slot, which is long enough for a few short commands to finish."""

RETRY_EVERY = 0.2  # seconds

NEVER_REFUSED = frozenset({"halt", "revert", "leave", "resume", "status", "approve", "day", SECRET_COMMAND})
"""The commands that an incident needs. Of the actions of `day`, only `watch` needs a slot."""

LONG_LIVED = frozenset({"inject", "once", "gameday", "test"})

type SlotKind = Literal["long-running", "short"]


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
    if _lock_one(kind, slots) is None and not _wait_for_slot(kind, slots, clock):
        raise Refused(
            f"the agent is busy: its memory limit of {limit >> 20} MiB has no room for more {kind} commands (the "
            f"maximum is {slots}). Nothing was started. Try again later, or ask an administrator to raise the "
            "chart value agent.resources.limits.memory"
        )


def _wait_for_slot(kind: SlotKind, slots: int, clock: Clock) -> bool:
    place_in_queue = _lock_one("waiting", MAX_WAITING)
    if place_in_queue is None:
        return False
    try:
        deadline = clock.monotonic() + PATIENCE
        while clock.monotonic() < deadline:
            clock.wait(threading.Event(), RETRY_EVERY)
            if _lock_one(kind, slots) is not None:
                return True
        return False
    finally:
        os.close(place_in_queue)


def _lock_one(name: str, count: int) -> int | None:
    """Lock one of ``count`` numbered files, and return its descriptor. Return None if all are locked."""
    for number in range(count):
        file = os.open(Path(tempfile.gettempdir(), f"simian-{name}-{number}.lock"), os.O_RDWR | os.O_CREAT, 0o600)
        with suppress(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return file
        os.close(file)
    return None


def _read_memory_limit() -> int | None:
    for file in LIMIT_FILES:
        with suppress(OSError, ValueError):  # without a limit, cgroup v2 has the word `max`, and v1 a huge number
            return int(file.read_text())
    return None
