"""Measure the response time of a Service or an external host before, during and after the fault."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Protocol

from simian_army.core.util.clock import Clock
from simian_army.sidecar.proxy_pod.measuring_requests import HostGreetings, ServiceRequests
from simian_army.sidecar.proxy_pod.messages import Measurement, ProxiedPort, ProxySpec
from simian_army.sidecar.proxy_pod.request_timer import RequestTimer

SETTLE = 1.0
"""Seconds to wait for kube-proxy to pick up a change to the Service."""

_TIMEOUT = 5.0  # seconds to wait for a response, on top of the injected latency
_ROUND_TRIPS = 4  # in a request over TLS; each one is delayed


class Requests(Protocol):
    """Sends test requests from a proxy pod to measure the response time of a Service or an external host.

    - ``before``, ``after``: how many requests to send before and after the fault.
    - ``pause``: the interval between requests during the fault, in seconds.
    - ``must_answer``: if True, the proxy pod becomes ready only after the Service or host has responded.
    - ``accepted``: how many connections the test requests have made to the proxy pod. These connections must not be
      counted as client traffic.
    """

    before: int
    after: int
    pause: float
    must_answer: bool
    accepted: int

    def send(self) -> None:
        """Send a request along the same route as real client traffic, and wait for the response.

        If the request fails, raise ``OSError`` or ``http.client.HTTPException``.
        """
        ...

    def send_past(self) -> None:
        """Send a request that bypasses the toxics."""
        ...


class Measurements:
    """Measures response times before, during and after the fault.

    The measurements stay None if no test request is configured, or if the Service did not respond before the fault.
    """

    def __init__(
        self, spec: ProxySpec, ports: Sequence[ProxiedPort], clock: Clock, before: Measurement | None = None
    ) -> None:
        self.before = before
        self.after: Measurement | None = None
        self._requests = _requests(spec, ports)
        self._clock = clock
        self._during_timer: RequestTimer | None = None
        self._after_timer: RequestTimer | None = None
        self._next_request = clock.monotonic()
        self._after_begins: float | None = None
        self._was_in_use = False

    @property
    def accepted(self) -> int:
        """The number of connections that this pod has accepted for its own measurements rather than from clients."""
        return self._requests.accepted if self._requests else 0

    def measure_before(self) -> None:
        """Measure the normal response time before the fault starts. Blocks until the measurement is complete.

        If this pod replaces an earlier proxy pod, the fault may already be affecting the Service's traffic. To keep
        the fault out of the measurement, the requests bypass the Service and go directly to the upstream.

        Raises:
            OSError: the Service did not respond at all.
        """
        if self._requests is None:
            return
        timer = RequestTimer(self._requests.send_past, self._clock)
        timer.send_and_wait(self._requests.before)
        before = timer.result()
        if before and before.failed < before.requests:
            self.before = before
        elif self._requests.must_answer:
            raise OSError(f"the Service is not responding: {timer.problem}")

    @property
    def during(self) -> Measurement | None:
        """The response times of the most recent requests sent during the fault."""
        return self._during_timer.result() if self._during_timer else None

    def measure_during(self, *, in_use: bool) -> None:
        """Send a background request, if one is due, to measure the response time during the fault.

        ``in_use`` means that client traffic has started to reach the proxy pods. When it first becomes true, the
        earlier results are discarded.
        """
        now = self._clock.monotonic()
        if self._requests is None or self.before is None or now < self._next_request:
            return
        self._next_request = now + self._requests.pause
        if self._during_timer is None or (in_use and not self._was_in_use):
            self._was_in_use = in_use
            self._during_timer = RequestTimer(self._requests.send, self._clock)
        self._during_timer.send_in_background()

    def plan_after(self) -> None:
        """Schedule the post-fault measurement to start in one second. Its result replaces any earlier one."""
        if self.before:
            self._after_begins = self._clock.monotonic() + SETTLE

    def measure_after(self) -> bool:
        """Start the post-fault measurement if it is due. Return False while it is pending or running."""
        if self._requests and self._after_begins is not None:
            if self._clock.monotonic() < self._after_begins:
                return False
            self._after_timer = RequestTimer(self._requests.send, self._clock)
            self._after_begins = None
            self._after_timer.send_in_background(self._requests.after)
        if self._after_timer is None:
            return True
        if self._after_timer.running:
            return False
        self.after = self._after_timer.result()
        return True


def request_timeout(toxics: Iterable[Mapping[str, Any]]) -> float:
    """Return the request timeout in seconds, allowing for the delay that these toxics add."""
    attributes = [toxic.get("attributes", {}) for toxic in toxics]
    delay = sum(each.get("latency", 0) + each.get("jitter", 0) for each in attributes)
    return _TIMEOUT + float(_ROUND_TRIPS * delay / 1000)


def _requests(spec: ProxySpec, ports: Sequence[ProxiedPort]) -> Requests | None:
    seconds = request_timeout(spec.all_toxics)
    if spec.greeting:
        return HostGreetings(spec.greeting, ports, seconds)
    return ServiceRequests(spec, spec.request, seconds) if spec.request else None
