"""How the agent tunes malloc. Each case needs a new process, because the settings cannot be undone."""

import os
import platform
import re
import subprocess
import sys

import pytest

PROGRAM = """
import ctypes, threading
from simian_army.cli.common.allocator import tune_malloc
tune_malloc()
thread = threading.Thread(target=bytearray, args=(10_000,))
thread.start()
thread.join()
bytearray(8 << 20)
pages = [bytearray(1 << 20) for _ in range(20)]
ctypes.CDLL(None).malloc_stats()
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc has arenas")
@pytest.mark.parametrize(
    ("variables", "arenas", "pages_are_mapped"),
    [({}, 1, True), ({"MALLOC_ARENA_MAX": "4"}, 2, True), ({"MALLOC_MMAP_THRESHOLD_": "4000000"}, 1, False)],
)
def test_settings_unless_overridden(variables, arenas, pages_are_mapped):
    env = {name: value for name, value in os.environ.items() if not name.startswith("MALLOC_")} | variables
    done = subprocess.run([sys.executable, "-c", PROGRAM], env=env, capture_output=True, text=True, check=True)
    assert done.stderr.count("Arena ") == arenas
    assert (int(re.search(r"max mmap regions = *(\d+)", done.stderr)[1]) >= 20) is pages_are_mapped
