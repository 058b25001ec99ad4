"""Give the tests the same date on every day, so that no season, weekday or year changes their results."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

import time_machine

from simian_army.core.util.clock import SystemClock

START = datetime.fromisoformat(os.environ.get("SIMIAN_TEST_DATE", "2026-12-02T10:00:00+00:00"))
"""When every test session begins. The variable is for finding out whether the product depends on the date."""

_CLOCK = SystemClock()
_SESSION_BEGAN = _CLOCK.monotonic()


def real_now() -> datetime:
    """Return the machine's time, for the constants of a module whose tests are marked ``real_date``."""
    is_fixed = time_machine.escape_hatch.is_travelling()
    return time_machine.escape_hatch.datetime.datetime.now(UTC) if is_fixed else _CLOCK.now()


@contextmanager
def fixed_date() -> Iterator[None]:
    """Set this process's wall clock to ``START``, plus the time since the session began. It keeps running."""
    with time_machine.travel(START.timestamp() + _CLOCK.monotonic() - _SESSION_BEGAN):
        yield
