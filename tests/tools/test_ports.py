"""A test's port is handed out only once, although its server binds it later."""

import subprocess
import sys

import pytest

from tests.sources import HOME
from tools.cluster import process
from tools.cluster.process import free_port


def test_no_port_is_returned_twice():
    assert len({free_port() for _ in range(400)}) == 400


@pytest.mark.slow
def test_another_process_skips_a_reserved_port(tmp_path, monkeypatch):
    port = free_port()
    monkeypatch.setenv("TMPDIR", str(tmp_path))  # tests and CI's targets use different temporary directories
    script = f"import {process.__name__} as process; process.PORTS = [{port}] * 200; process.free_port()"
    other = subprocess.run([sys.executable, "-c", script], cwd=HOME, capture_output=True, text=True, check=False)
    assert "no free port" in other.stderr
