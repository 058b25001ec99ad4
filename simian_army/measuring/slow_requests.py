"""Time the requests that a delay slows down, because their times show why a caller failed."""

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import wait
from math import inf
from operator import attrgetter
from statistics import median, median_low

from msgspec import Struct, field

from simian_army.core.evidence.delay_times import DelayTimes, Spread
from simian_army.core.util.clock import Clock
from simian_army.core.util.threads import in_background
from simian_army.measuring.request_stream import Response
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import SentRequest

MOST_OPEN = 5
"""The most requests to one route that may outlast their timeout at once. Each ties up a worker of the caller."""

FIRST_REQUESTS = 3
"""The number of first requests whose median stands for the start of a delay.

A busy node can slow one of them, and one whose retry still reaches a real pod feels only a part of the delay.
"""


class SlowRequestTimer(Struct):
    """Sends a route's requests, and keeps a few open after their timeout. Nothing waits for those. Thread-safe.

    - ``send_usual`` gives up after ``timeout`` seconds, and ``send_patiently`` after ``LONGEST_WAIT``.
    - ``timed_out``: the result of a request that is kept open.
    - ``late``: those requests, once they have ended.
    """

    send_usual: Callable[[], Response]
    send_patiently: Callable[[], Response]
    timeout: float
    timed_out: Response
    clock: Clock
    late: list[SentRequest] = field(default_factory=list)
    _slots: threading.Semaphore = field(default_factory=lambda: threading.Semaphore(MOST_OPEN))

    def send(self) -> Response:
        """Send one request, and return within the usual timeout."""
        if not self._slots.acquire(blocking=False):
            return self.send_usual()

        at = self.clock.now().timestamp()
        started = self.clock.monotonic()
        request = in_background(self.send_patiently)
        request.add_done_callback(lambda _: self._slots.release())
        if wait([request], self.timeout).done:
            return request.result()
        request.add_done_callback(lambda ended: self._record(at, started, ended.result()))
        return self.timed_out

    def _record(self, at: float, started: float, response: Response) -> None:
        seconds = self.clock.monotonic() - started
        self.late.append(SentRequest(at, response.took, not response.fine, response.error, response.status, seconds))


def summarise_times(
    requests: Sequence[SentRequest], late: Sequence[SentRequest], fault: FaultTimeline, usual_ms: float
) -> DelayTimes | None:
    """Summarise the times of a route's requests during a delay; None if the fault added none."""
    if not fault.criteria.delay_ms or fault.effect is None:
        return None

    revert = fault.revert or inf
    slow_from = usual_ms + fault.criteria.delay_ms / 2
    felt = [each for each in requests if fault.covers(each.at) and (each.has_failed or _ms(each) >= slow_from)]
    timed = [each for each in late if fault.covers(each.at)]
    answered = [each for each in (*felt, *timed) if each.error != "timed out"]
    # The revert releases the requests that are still waiting, so their times say little.
    complete = sorted((each for each in answered if each.ended_at <= revert), key=attrgetter("at"))
    released = [revert - each.at for each in timed if each in answered and each.ended_at > revert]
    times = [_ms(each) for each in complete]
    last_third = times[len(times) * 2 // 3 :]
    return DelayTimes(
        fault.effect,
        responses=_spread(times),
        errors=_spread([_ms(each) for each in complete if each.has_failed]),
        first_ms=median_low(times[:FIRST_REQUESTS]) if times else 0.0,
        last_ms=median(last_third) if times else 0.0,
        timed=len(timed),
        unanswered=sum(each.error == "timed out" for each in timed),
        released_ms=round(max(released, default=0.0) * 1000),
    )


def _ms(request: SentRequest) -> float:
    return request.took or round(request.seconds * 1000, 1)


def _spread(times: Sequence[float]) -> Spread | None:
    ordered = sorted(times)
    count = len(ordered)
    return Spread(count, ordered[count // 4], ordered[count // 2], ordered[count * 3 // 4]) if ordered else None
