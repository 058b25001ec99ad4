"""Measure how long requests take."""

import math
import threading
from collections import deque
from collections.abc import Callable, Sequence
from http.client import HTTPException

from simian_army.core.util.clock import Clock
from simian_army.sidecar.proxy_pod.messages import Measurement

KEPT = 100
"""The number of recent requests that a measurement covers."""

type Send = Callable[[], None]
"""A function that sends one request and waits for the response.

If the request fails, it raises ``OSError`` or ``http.client.HTTPException``.
"""

_MAX_OPEN = 30
_MAX_FAILED = 3


def measured(times: Sequence[float | None]) -> Measurement:
    """Summarise response times in ms as counts and nearest-rank percentiles. None stands for a failed request."""
    answered = sorted(time for time in times if time is not None)
    if not answered:
        return Measurement(len(times), len(times))
    p50, p99 = (answered[math.ceil(share * len(answered)) - 1] for share in (0.5, 0.99))
    return Measurement(len(times), len(times) - len(answered), round(p50, 1), round(p99, 1))


class RequestTimer:
    """Sends requests and records the durations of the most recent ones. ``problem`` is the latest failure."""

    def __init__(self, send: Send, clock: Clock) -> None:
        self.problem = ""
        self._send = send
        self._clock = clock
        self._results: deque[float | None] = deque(maxlen=KEPT)
        self._threads: list[threading.Thread] = []

    @property
    def running(self) -> bool:
        """True if a background request is in flight."""
        self._threads = [thread for thread in self._threads if thread.is_alive()]
        return bool(self._threads)

    def send_in_background(self, count: int = 1) -> None:
        """Send requests in the background, unless too many earlier requests are still in flight."""
        if self.running and len(self._threads) >= _MAX_OPEN:
            return
        self._threads.append(threading.Thread(target=self.send_and_wait, args=(count,), daemon=True))
        self._threads[-1].start()

    def send_and_wait(self, count: int) -> None:
        """Send ``count`` requests sequentially and record their durations. Stop early after three failures."""
        failed = 0
        while count and failed < _MAX_FAILED:
            count -= 1
            began = self._clock.monotonic()
            try:
                self._send()
            except (OSError, HTTPException) as error:
                failed += 1
                self.problem = str(error) or repr(error)
                self._results.append(None)
            else:
                self._results.append((self._clock.monotonic() - began) * 1000)

    def result(self) -> Measurement | None:
        """Summarise the most recent requests and their response times. Return None if no request has finished."""
        results = tuple(self._results)
        return measured(results) if results else None
