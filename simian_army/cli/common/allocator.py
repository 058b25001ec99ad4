"""Limit the memory of a long-running process with many threads."""

import gc
import os
import platform
from contextlib import suppress

# Each entry maps the environment variable that overrides a setting to its parameter in malloc.h and our value.
_SETTINGS = {
    # By default each thread gets its own arena, and memory freed in one is not reused by the others. The GIL already
    # serialises almost all allocations, so sharing costs no time.
    "MALLOC_ARENA_MAX": (-8, 1),
    # By default this threshold grows to the largest block that was freed. API list responses, which are several
    # megabytes each, would then come from the heap, which cannot return them to the system while a later block is in
    # use.
    "MALLOC_MMAP_THRESHOLD_": (-3, 128 * 1024),
}

COLLECTION_INTERVAL = 60.0
"""The seconds between full garbage collections, each of which briefly pauses all threads."""


class GarbageCollector:
    """Periodic work that frees reference cycles.

    To be fast, ``simian`` collects garbage only after 200,000 new objects, and fully only after a hundred such rounds.
    An agent would hold the cycles of finished runs, and the buffers that they refer to, for hours or days.
    """

    def run_once(self) -> None:
        """Run a full collection."""
        gc.collect()


def tune_malloc() -> None:
    """Tune glibc's ``malloc`` to share one arena between threads and return large freed blocks to the OS.

    Call this before starting any threads.
    """
    if platform.libc_ver()[0] != "glibc":
        return
    with suppress(ImportError):  # a Python built without libffi has no ctypes
        import ctypes

        for variable, setting in _SETTINGS.items():
            if variable not in os.environ:
                ctypes.CDLL(None).mallopt(*setting)
