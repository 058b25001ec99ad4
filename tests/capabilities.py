"""Markers that skip a test on a machine that lacks what it needs, as macOS does. CI skips only for lack of CEL."""

import socket
import sys
from pathlib import Path

import psutil
import pytest

from tests.real.cluster.policy import in_ci


def _can_bind(address: str) -> bool:
    try:
        socket.create_server((address, 0), family=socket.AF_INET6 if ":" in address else socket.AF_INET).close()
    except OSError:
        return False
    return True


def _can_list_processes() -> bool:
    try:
        psutil.Process().open_files()
    except psutil.Error, OSError:
        return False
    return True


def _needs(capability: str, *, is_present: bool) -> pytest.MarkDecorator:
    return pytest.mark.skipif(not (is_present or in_ci()), reason=f"NOT RUN, this machine lacks {capability}")


needs_proc = _needs("/proc", is_present=Path("/proc/self/net").is_dir())
needs_process_table = _needs("a list of processes", is_present=_can_list_processes())
needs_full_device = _needs("/dev/full", is_present=Path("/dev/full").exists())
needs_loopback_range = _needs("loopback addresses other than 127.0.0.1", is_present=_can_bind("127.0.0.2"))
needs_ipv6 = _needs("the address ::1", is_present=_can_bind("::1"))
needs_cel = pytest.mark.skipif(sys.version_info >= (3, 15), reason="NOT RUN, CEL has no wheel for this Python")
