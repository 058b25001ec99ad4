"""The plug-in in `threads.py` fails the tests that it should."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tools.cluster.waiting import BUSY

CARELESS_TESTS = """
import threading
from simian_army.core.util.threads import Executor
from tests import threads

threads.BUSY = 1

def test_leak():
    threading.Thread(target=threading.Event().wait, daemon=True).start()

def test_pool_error():
    Executor().start(lambda: 1 / 0).result()

def test_careful():
    Executor().start(lambda: None).result()
"""


@pytest.mark.slow
def test_leaked_thread_and_pool_error_fail_their_tests(tmp_path):
    (tmp_path / "test_careless.py").write_text(CARELESS_TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "tests.threads", "-p", "no:hypothesispytest", "-rE", tmp_path]
    root = Path(__file__).parents[1]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=BUSY, check=False)
    assert re.findall(r"^ERROR \S*::(\w+)", done.stdout, re.MULTILINE) == ["test_leak", "test_pool_error"]
