"""Send an HTTP probe's requests during a run, and record their results. ``route_rules.py`` judges them.

Normally, one request is sent each time the probe is sampled. For a while after each injection or revert, requests are
sent at a higher rate to catch brief outages.
"""

import threading
from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from statistics import median
from typing import Protocol, runtime_checkable

from msgspec import Struct, field

from simian_army.core.evidence.fault_evidence import RequestError
from simian_army.core.model.call_paths import CallPath
from simian_army.core.model.reasons import NO_REASON, Reason
from simian_army.core.util.clock import Clock
from simian_army.core.util.threads import start_thread
from simian_army.core.util.values import Value, replace
from simian_army.measuring.owner_limits import DEFAULT_TIMEOUT, NO_LIMITS, OwnerLimits
from simian_army.results.base.measurements import Answer, Measure
from simian_army.results.base.sent_requests import Pace, Percentiles, RequestTotals, SentRequest, Unit, percentiles

RATE = 10
"""The default number of requests per second that an HTTP probe sends just after an injection or revert.

The rest of this module calls this the "high rate". It catches an outage of a fraction of a second, but adds little load
to the service.
"""

MIN_RATE = 2
"""The fewest requests per second to one route. At a lower rate, an outage of 2 s could pass unnoticed."""

CROWDED = 100
"""With more open requests, a route with a long timeout gets only ``MIN_RATE``. Each takes a thread at both ends."""

NOTABLE_STALL = 2.0
"""The seconds from which a pass mentions a stall of this process, because a brief outage could hide in it."""

SKIPS_REQUESTS = 0.3
"""The seconds from which a stall costs so many requests that the high rate is extended by its length."""

LONGEST_STALL = 10.0
"""The seconds of a stall after which a route's state is unknown. That is a third of the time at the high rate."""

RECENT_REQUESTS = 20
"""How many of a route's latest requests show how long a response may take."""

TOO_MANY_REQUESTS = 429

STALLED = "Simian Army's own process was stalled; check its CPU limit"

_OVERDUE = 1.0  # seconds past the timeout after which a request is abandoned: a DNS lookup cannot be interrupted
_ROUNDING = 0.001  # seconds


class Response(Value):
    """The result of one request.

    ``fine`` is whether the request succeeded, or None if it could not be sent. ``took`` is in milliseconds.
    ``error`` and ``status`` describe a failure, which ``is_from_mesh`` if a mesh's proxy made the status up.
    A success may have a ``status`` too, which reveals a redirect. If a response failed only because it was too slow,
    ``missed_limit`` is that limit, in milliseconds.
    """

    fine: bool | None
    detail: str = ""
    took: float | None = None
    is_throttled: bool = False
    error: RequestError = "other"
    status: int = 0
    is_from_mesh: bool = False
    missed_limit: float | None = None

    @classmethod
    def of_error_status(cls, status: int, detail: str, took: float) -> Response:
        """Return the result of a request whose response had an unexpected status."""
        is_throttled = status == TOO_MANY_REQUESTS
        return cls(fine=False, detail=detail, took=took, is_throttled=is_throttled, error="error status", status=status)

    def is_due_to_stall(self, seconds: float, stalled: float, usual: float = 0.0) -> bool:
        """Return True if the request missed a time limit, and this process's own delay can explain that.

        The request lasted ``seconds``, of which the process was ``stalled`` for some. A timeout does not show how long
        the response would have taken, so the stalls must have used most of the time, or left less than the ``usual``
        seconds that the route needs.
        """
        if self.fine is not False or stalled <= 0:
            return False
        if self.missed_limit is not None:
            return (self.took or 0) - stalled * 1000 <= self.missed_limit
        return self.error == "timed out" and seconds - stalled < max(stalled, usual)


def error_of(error: BaseException | None) -> RequestError:
    """Return how a request failed, given its exception, which may wrap the socket's."""
    from http.client import IncompleteRead

    while error:
        if isinstance(error, TimeoutError):
            return "timed out"
        if isinstance(error, ConnectionRefusedError):
            return "refused"
        if isinstance(error, ConnectionError | IncompleteRead):
            return "cut"
        error = error.__cause__ or error.__context__
    return "other"


class RequestSource(Value):
    """Describes how one HTTP probe sends its requests.

    - ``template``: a probe result with the fixed fields, such as the probe's name, already filled in.
    - ``send``: a function that sends one request and returns within ``timeout`` seconds.
    - ``rate``: requests per second after an injection or revert; 0 to send only one request per sample.
    - ``group``: the workload whose Service receives the requests; empty if the user configured the probe's URL.
    - ``objection``: set only for a caller; returns the reason, if any, why it must get no more requests.
    - ``late``: the requests that ``send`` kept open after their timeout, once they have ended.
    - ``limits``: the values that apply because of the workload's annotations. ``timeout`` may be longer than the
      annotated one, if the usual rules must still see how long a request hangs.
    - ``is_cut_off``: the requests go to a pod that the fault cuts off from a dependency.
    - ``read_stalls``: returns the total seconds for which this process has been unable to run.
    - ``has_left``: set only if the requests go to one pod; reads whether that pod is being deleted, or is gone.
    - ``path``: how a caller's requests reach the fault's target. ``known_uses``: the workloads that they surely reach.
    - ``journey``: the journey's name, if each request is one of its visits.
    - ``find_excuse``: reads whether another user's change explains a failure, given the workloads of the run's targets.
    - ``other_protocol``: what the port seems to speak instead of HTTP, if anything.
    - ``find_fallback``: if no request has succeeded, checks whether that is because of the protocol. If so, it returns
      a source to use instead, or the reason why there is none.
    """

    template: Answer
    send: Callable[[], Response]
    timeout: float
    rate: int = RATE
    unit: Unit = "requests"
    group: str = ""
    objection: Callable[[], Reason] | None = None
    limits: OwnerLimits = NO_LIMITS
    late: Sequence[SentRequest] = ()
    is_cut_off: bool = False
    read_stalls: Callable[[], float] = lambda: 0.0
    has_left: Callable[[], bool] | None = None
    path: CallPath | None = None
    known_uses: frozenset[str] = frozenset()
    journey: str = ""
    find_excuse: Callable[[Container[str]], Reason] = lambda _ours: NO_REASON
    other_protocol: str = ""
    find_fallback: Callable[[], RequestSource | Reason] = lambda: NO_REASON

    @property
    def accountable(self) -> str:
        """The workload that a failure counts against: the direct caller that the route represents, or else its own."""
        return (self.path and self.path.stands_in_for) or self.group

    @property
    def workloads(self) -> tuple[str, ...]:
        """The workload that gets the requests, and those through which it calls the fault's target."""
        return self.group, *(self.path.via if self.path else ())

    @property
    def has_long_timeout(self) -> bool:
        """True if requests may be slow without failing the run, so that a sample must not wait for a response."""
        return (self.is_cut_off or self.limits.timeout is not None) and self.timeout > DEFAULT_TIMEOUT


@runtime_checkable
class SendsRequests(Protocol):
    """A set of steady-state probes, some of which may send HTTP requests."""

    def split(self) -> tuple[Measure, Sequence[RequestSource]]:
        """Separate the HTTP probes from the rest, so that their requests can be sent on their own schedule.

        Return a function that runs the remaining probes, and a ``RequestSource`` for each HTTP probe.
        """
        ...


class _Request(Struct, eq=False):
    sent: float  # monotonic
    at: float  # Unix time
    pace: Pace
    response: Response = Response(None)
    seconds: float = 0.0
    done: threading.Event = field(default_factory=threading.Event)
    earlier_stalls: float = 0.0  # seconds


class RequestStream(Struct):
    """Sends one probe's requests during one run, and records the responses. Thread-safe.

    Each request runs in its own thread, so that a slow response cannot delay later requests or a safety probe.

    - ``slowed``: why the request rate was lowered; empty if it was not.
    - ``is_throttled``: true if the latest response was HTTP 429.
    - ``is_sending``: true while the high rate applies.
    - ``history``: the requests so far, including those of the baseline. ``throttled`` has those that got a 429 instead.
    """

    source: RequestSource
    clock: Clock
    spawn: Callable[[Callable[[], None]], None] = start_thread
    slowed: str = ""
    is_throttled: bool = False
    is_sending: bool = False
    history: list[SentRequest] = field(default_factory=list)
    throttled: list[SentRequest] = field(default_factory=list)
    _unread: list[_Request] = field(default_factory=list)
    _awaited: _Request | None = None
    _fast_until: float = 0.0
    _known_stalls: float = inf
    _unmeasured_seconds: float = 0.0
    _has_baseline: bool = False
    _baseline_sent: threading.Event = field(default_factory=threading.Event)
    _closed: threading.Event = field(default_factory=threading.Event)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    @property
    def is_busy(self) -> bool:
        """True if the stream is sending a burst of requests, or if ``collect`` has not collected all of them yet."""
        return self.is_sending or any(request.pace == "burst" for request in list(self._unread))

    @property
    def is_limited(self) -> bool:
        """True if the route gets only one request for each sample."""
        return self.source.rate == 0 or bool(self.slowed)

    @property
    def has_open_requests(self) -> bool:
        """True if ``collect`` has yet to collect any request."""
        return bool(self._unread)

    @property
    def is_configured_evidence(self) -> bool:
        """True for a probe with a configured URL whose failure would fail the run."""
        source = self.source
        return source.unit == "requests" and not (source.group or source.template.tolerated)

    @property
    def last_failure(self) -> str:
        """Describes the latest request that did not succeed; empty if all did."""
        return next((each.detail for each in reversed(self.history) if each.has_failed or each.is_unknown), "")

    @property
    def baseline(self) -> Percentiles | None:
        """The response times of the baseline."""
        return percentiles(request.took for request in list(self.history) if request.pace == "baseline")

    def start_baseline(self, seconds: float) -> None:
        """Send requests at the high rate for this many seconds, before a fault is injected. This does not block."""
        self._allow_for_stall()
        self._fast_until = self.clock.monotonic() + seconds
        self.is_sending = True
        self._baseline_sent.clear()
        self.spawn(partial(self._send_baseline, seconds))

    def finish_baseline(self) -> None:
        """Wait for the baseline's requests, and add them to ``history``."""
        self._baseline_sent.wait()
        self._take(wait=True)
        self._has_baseline = True

    def speed_up(self, seconds: float) -> None:
        """Switch to the higher request rate for at least this many seconds. This method does not block."""
        with self._lock:
            self._allow_for_stall()
            self._fast_until = max(self._fast_until, self.clock.monotonic() + seconds)
            if self.is_sending:
                return
            self.is_sending = True
        try:
            self.spawn(partial(self._send_on_schedule, "burst"))
        except RuntimeError:  # no thread is available; the low rate still applies
            self.is_sending = False

    def send_if_idle(self) -> None:
        """Send a single request, unless the high rate applies. The next ``collect`` waits for its response."""
        if not (self.is_sending if self.source.has_long_timeout else self.is_busy):
            self._awaited = self._start("limited" if self.is_limited else "single")

    def collect(self) -> list[SentRequest]:
        """Add the requests that have ended since the previous call to ``history``, and return them.

        With a long timeout, a later call collects a slow response: waiting would delay other probes and a revert.
        """
        if awaited := self._awaited:
            patience = DEFAULT_TIMEOUT if self.source.has_long_timeout else self.source.timeout + _OVERDUE
            self._wait_for(awaited, patience)
            self._awaited = None
        self._allow_for_stall()
        return self._take(wait=False)

    def sent_since(self, at: float) -> list[SentRequest]:
        """Return the ended requests that were sent at this Unix time or later."""
        return [request for request in list(self.history) if request.at >= at]

    def has_succeeded_since(self, at: float) -> bool:
        """Return True if requests that were sent at this Unix time or later got a response, and none of them failed."""
        requests = self.sent_since(at)
        has_response = any(request.took is not None for request in requests)
        return has_response and not any(request.has_failed for request in requests)

    def totals(self) -> RequestTotals:
        """Return the request counts and response times over all samples so far."""
        source = self.source
        requests = [request for request in list(self.history) if request.pace != "baseline"]
        failures = [request.at for request in requests if request.has_failed]
        return RequestTotals(
            probe=source.template.probe,
            sent=len(requests),
            failed=len(failures),
            unit=source.unit,
            group=source.group,
            tolerated=source.template.tolerated,
            first_failure=min(failures, default=None),
            last_failure=max(failures, default=None),
            times=percentiles(request.took for request in requests),
            baseline=self.baseline,
            slowed=self.slowed,
        )

    def close(self) -> None:
        """Stop sending requests in the background."""
        self._closed.set()

    def _send_baseline(self, seconds: float) -> None:
        with self._lock:  # a thread that starts late must still send all of it
            self._allow_for_stall()
            self._fast_until = max(self._fast_until, self.clock.monotonic() + seconds)
        self._send_on_schedule("baseline")

    def _send_on_schedule(self, pace: Pace) -> None:
        due = self.clock.monotonic()
        while self._continues(due):
            self._start(pace)
            is_crowded = self.source.has_long_timeout and len(self._unread) > CROWDED
            rate = MIN_RATE if is_crowded else self.source.rate
            # Slots that a stalled process missed are skipped: catching up would send a burst.
            due = max(due + 1 / rate, self.clock.monotonic())
            self.clock.wait(self._closed, due - self.clock.monotonic())
        self._baseline_sent.set()

    def _continues(self, due: float) -> bool:
        with self._lock:
            self._allow_for_stall()
            is_over = due > self._fast_until - _ROUNDING or self._closed.is_set()
            self.is_sending = not (is_over or self.is_limited)
            return self.is_sending

    def _allow_for_stall(self) -> None:
        """If this process has stalled since the last call, extend the high rate, and record the gap in the requests."""
        with self._lock:
            source = self.source
            total = source.read_stalls()
            seconds = max(0.0, total - self._known_stalls)
            self._known_stalls = total
            if self.is_sending and seconds >= SKIPS_REQUESTS:
                self._fast_until += seconds
            if seconds < NOTABLE_STALL or not self._has_baseline:
                return

            self._unmeasured_seconds += seconds
            gap = f"no requests were sent for {self._unmeasured_seconds:.0f} s, because {STALLED}"
            self.source = replace(source, template=replace(source.template, caveat=gap))
            if seconds >= LONGEST_STALL:
                unsent = _Request(self.clock.monotonic(), self._timestamp(), "single", Response(None, gap))
                unsent.done.set()
                self._unread.append(unsent)

    def _timestamp(self) -> float:
        return round(self.clock.now().timestamp(), 3)

    def _start(self, pace: Pace) -> _Request:
        stalls = self.source.read_stalls()
        request = _Request(self.clock.monotonic(), self._timestamp(), pace, earlier_stalls=stalls)
        with suppress(RuntimeError):  # no thread is available, which is not the service's failure
            self.spawn(partial(self._send, request))
            with self._lock:
                self._unread.append(request)
        return request

    def _send(self, request: _Request) -> None:
        try:
            request.response = self._get_response(request)
        except Exception as error:  # noqa: BLE001 - a failure on our side makes the result unknown
            request.response = Response(None, f"{self.source.template.probe}: {type(error).__name__}: {error}")
        # A timeout that stands keeps its full length, but an error that we read late must not look like a hang.
        is_error = request.response.fine is False and request.response.error != "timed out"
        request.seconds = max(0.0, self._running_time(request)) if is_error else self.clock.monotonic() - request.sent
        if request.response.is_throttled:
            self.slowed = self.slowed or f"the request rate was lowered after a {TOO_MANY_REQUESTS} response"
        request.done.set()

    def _get_response(self, request: _Request) -> Response:
        """Send a request, and repeat it once if a stall made it fail. Dropping it could hide a service that hangs."""
        response = self.source.send()
        if self._closed.is_set() or not self._is_due_to_stall(request, response):
            return response

        stalls = self.source.read_stalls()
        with self._lock:
            request.sent = self.clock.monotonic()
            request.at = self._timestamp()
            request.earlier_stalls = stalls
        response = self.source.send()
        if self._is_due_to_stall(request, response):
            return Response(None, f"{self.source.template.probe}: a request could not be timed, because {STALLED}")
        return response

    def _is_due_to_stall(self, request: _Request, response: Response) -> bool:
        if self._exceeds_owner_timeout(response):
            response = replace(response, fine=False, missed_limit=(self.source.limits.timeout or 0) * 1000)
        recent = [each.took or 0 for each in self.history[-RECENT_REQUESTS:] if not each.has_failed]
        usual = median(recent) / 1000 if recent else 0.0
        stalled = self.source.read_stalls() - request.earlier_stalls
        return response.is_due_to_stall(self.clock.monotonic() - request.sent, stalled, usual)

    def _running_time(self, request: _Request) -> float:
        """Return the seconds since a request was sent, without this process's stalls."""
        with self._lock:
            elapsed = self.clock.monotonic() - request.sent
            return elapsed - (self.source.read_stalls() - request.earlier_stalls)

    def _wait_for(self, request: _Request, seconds: float) -> None:
        while not request.done.is_set() and (left := seconds - self._running_time(request)) > _ROUNDING:
            self.clock.wait(request.done, left)

    def _take(self, *, wait: bool) -> list[SentRequest]:
        """Record and return the requests that have finished or timed out, except those that were rate-limited."""
        limit = self.source.timeout + _OVERDUE
        taken = list[SentRequest]()
        for request in list(self._unread):
            if wait:
                self._wait_for(request, limit)
            if request.done.is_set():
                response = self._with_owner_timeout(request.response)
            elif wait or self._running_time(request) >= limit - _ROUNDING:
                detail = f"{self.source.template.probe}: no response within {self.source.timeout:g} s"
                response = Response(None if request.pace in ("single", "limited") else False, detail, error="timed out")
                request.seconds = limit
            else:
                continue
            with self._lock:
                self._unread.remove(request)
            self.is_throttled = response.is_throttled
            if response.is_throttled:
                self.throttled.append(_sent_request(request, response))
            else:
                taken.append(_sent_request(request, response))
        self.history += taken
        return taken

    def _exceeds_owner_timeout(self, response: Response) -> bool:
        timeout = self.source.limits.timeout
        return bool(response.fine) and timeout is not None and (response.took or 0) > timeout * 1000

    def _with_owner_timeout(self, response: Response) -> Response:
        """Return a successful response as a failure if it took longer than the workload's owner accepts."""
        source = self.source
        timeout = source.limits.timeout
        if not self._exceeds_owner_timeout(response):
            return response
        if not (self._has_baseline or source.limits.may_relax):
            # A failed baseline would leave the route unmeasured, which would relax the usual rules.
            self.source = replace(source, limits=replace(source.limits, timeout=None))
            return response
        detail = f"{source.template.probe}: a response took longer than the annotated timeout of {timeout:g} s"
        return replace(response, fine=False, detail=detail, error="timed out")


def _sent_request(request: _Request, response: Response) -> SentRequest:
    return SentRequest(
        request.at,
        response.took,
        has_failed=response.fine is False,
        error=response.error,
        status=response.status,
        seconds=request.seconds,
        pace=request.pace,
        detail=response.detail,
        is_unknown=response.fine is None,
        is_from_mesh=response.is_from_mesh,
    )
