"""The harness's clock. Call it as ``clock.now()``, so that a simulation can replace it."""

from __future__ import annotations  # noqa: TID251

import asyncio
import time

Timeout = asyncio.TimeoutError
"""The error from ``asyncio.wait_for``. Before Python 3.11, this is not the built-in ``TimeoutError``."""


def now() -> float:
    """Return the current time on the node. The kubelet uses the same clock for timestamps in the pod's status."""
    return round(time.time(), 3)  # noqa: TID251 - the harness cannot import the project's clock
