"""A request stream for a virtual clock. It needs no threads, because it sends its requests when it is next used."""

from collections.abc import Callable
from dataclasses import dataclass

from simian_army.measuring.request_stream import RequestStream, Response, _Request


@dataclass(frozen=True)
class VirtualService:
    """Takes the place of a source's ``send``. ``respond`` maps a Unix time to a response, and the seconds until then."""

    respond: Callable[[float], tuple[Response, float]]


class VirtualStream(RequestStream):
    """Follows the real stream's schedule. ``due`` is when its next request is, in monotonic time."""

    due: float = 0.0
    pace: str = "burst"
    in_flight: list[_Request] = []  # noqa: RUF012 - msgspec copies it

    def __post_init__(self):
        self.spawn = lambda work: work()

    def speed_up(self, seconds):
        self.catch_up()
        super().speed_up(seconds)

    def finish_baseline(self):
        self.clock.advance(max(0.0, self._fast_until - self.clock.monotonic()))
        self.catch_up()
        super().finish_baseline()

    def send_if_idle(self):
        self.catch_up()
        super().send_if_idle()

    def collect(self):
        self.catch_up()
        return super().collect()

    def catch_up(self):
        """Send the requests that have become due, and deliver the responses that have arrived."""
        now = self.clock.monotonic() + 1e-6
        while self.is_sending and self.due <= now and self._continues(self.due):
            self._send_at(self.due, self.pace)
            self.due += 1 / self.source.rate
        for request in self.in_flight:
            if request.sent + request.seconds <= now:
                request.done.set()
        self.in_flight = [request for request in self.in_flight if not request.done.is_set()]

    def _send_on_schedule(self, pace):
        self.due = self.clock.monotonic()
        self.pace = pace
        self._continues(self.due)
        self._baseline_sent.set()

    def _start(self, pace):
        return self._send_at(self.clock.monotonic(), pace)

    def _wait_for(self, request, seconds):
        self.clock.advance(max(0.0, request.sent + min(seconds, request.seconds) - self.clock.monotonic()))
        self.catch_up()

    def _send_at(self, sent, pace):
        at = self.clock.now().timestamp() - (self.clock.monotonic() - sent)
        request = _Request(sent, round(at, 3), pace, done=_Flag())
        self._respond(request)
        self._unread.append(request)
        self.in_flight.append(request)
        return request

    def _respond(self, request):
        at = self.clock.now().timestamp() - (self.clock.monotonic() - request.sent)
        request.response, request.seconds = self.source.send.respond(at)
        if request.response.is_throttled:
            self.slowed = "429"


class _Flag:
    """Ten times cheaper than a ``threading.Event``."""

    _is_set = False

    def set(self):
        self._is_set = True

    def is_set(self):
        return self._is_set
