"""Send a journey's visits during a run. Each counts as one request to a route, so ``route_rules.py`` judges them."""

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from math import inf

from simian_army.core.evidence.fault_evidence import VisitEvidence
from simian_army.core.model.journeys import BASELINE_VISITS
from simian_army.measuring.request_stream import STALLED, RequestSource, RequestStream, Response, _Request
from simian_army.measuring.timeline import FaultTimeline
from simian_army.results.base.sent_requests import Pace, SentRequest

VISIT_RATE = 1
"""The visits per second. Each may place a real order, so the rate never rises."""

VISITS_PER_SAMPLE = 3
"""How many visits follow a sample at most. That is more than fit before the next one, so the rate stays steady."""


class VisitSource(RequestSource, kw_only=True):
    """Describes a journey's visits. ``timeout`` is that of all steps together.

    - ``step_timeouts``: the seconds that each step may take.
    - ``find_halt``: returns why no more visits may start; empty if they may.
    - ``optional_target``: the ID of the fault's target, if the journey must work without its workload.
    - ``meets_cut_off_pod``: some visits reach a pod that the fault cuts off from a dependency.
    - ``allows_outages``: the journey lets a fault take a whole service away.
    - ``fingerprint``: identifies the steps.
    """

    step_timeouts: tuple[float, ...]
    find_halt: Callable[[], str] = str
    optional_target: str = ""
    meets_cut_off_pod: bool = False
    allows_outages: bool = False
    fingerprint: str = ""

    @property
    def has_long_timeout(self) -> bool:
        """Always True: a visit may take many seconds without failing."""
        return True


class VisitStream(RequestStream):
    """Starts visits at a constant rate for as long as it is sampled, whether or not the earlier ones have ended."""

    source: VisitSource
    _next_visit: float = -inf
    _steady_until: float = -inf
    _is_steady: bool = False

    def send_if_idle(self) -> None:
        """Keep visits going until after the next sample. This does not block."""
        with self._lock:
            self._steady_until = self.clock.monotonic() + VISITS_PER_SAMPLE / self.source.rate
            if self._is_steady:
                return
            with suppress(RuntimeError):  # no thread is available; the next sample tries again
                self.spawn(self._send_steadily)
                self._is_steady = True

    def evidence(self, fault: FaultTimeline | None, target: str) -> VisitEvidence:
        """Return what the visits showed during the fault on this target."""
        history = sorted(self.history, key=lambda visit: visit.at)
        visits = [visit for visit in history if visit.pace != "baseline" and (not fault or fault.includes(visit))]
        failures = Counter(visit.detail for visit in visits if visit.has_failed)
        detail = max(failures, key=failures.__getitem__, default="")
        during = [visit for visit in visits if fault and fault.covers(visit.at)]
        successes = [visit.at for visit in during if fault and _has_succeeded_during(visit, fault)]
        return VisitEvidence(
            self.source.journey,
            failed_step=detail.partition(": ")[2],
            during=len(during),
            last_successes=tuple(round(at, 1) for at in successes[-BASELINE_VISITS:]),
            is_optional=target == self.source.optional_target,
            fingerprint=self.source.fingerprint,
        )

    def _send_steadily(self) -> None:
        while self._stays_steady():
            if not self.is_sending:
                self._start("limited" if self.is_limited else "single")
            if self.is_sending or self.is_limited:  # a rate limit gets a pause between two visits
                self.clock.wait(self._closed, (2 if self.is_limited else 0.5) / self.source.rate)

    def _stays_steady(self) -> bool:
        with self._lock:
            is_due = max(self._next_visit, self.clock.monotonic()) < self._steady_until
            self._is_steady = is_due and not self._closed.is_set()
            return self._is_steady

    def _start(self, pace: Pace) -> _Request:
        """Wait for the next visit's turn, and start it, unless the stream is closed or faults are halted."""
        while not self._closed.is_set():
            with self._lock:
                wait = self._next_visit - self.clock.monotonic()
                if wait <= 0 and not (halt := self.source.find_halt()):
                    visit = super()._start(pace)
                    self._next_visit = visit.sent + 1 / self.source.rate
                    return visit
            if wait <= 0:
                return self._stop_for(halt, pace)
            self.clock.wait(self._closed, wait)
        return _Request(self.clock.monotonic(), self._timestamp(), pace)

    def _stop_for(self, halt: str, pace: Pace) -> _Request:
        """End the visits, and record the gap, so that the run cannot pass if the halt is lifted again."""
        self.close()
        detail = f"{self.source.template.probe}: the visits were stopped: {halt}"
        unsent = _Request(self.clock.monotonic(), self._timestamp(), pace, Response(None, detail))
        unsent.done.set()
        with self._lock:
            self._unread.append(unsent)
        return unsent

    def _get_response(self, request: _Request) -> Response:
        """Make one visit. Unlike a test request, it is not repeated after a stall, because its writes are real."""
        response = self.source.send()
        if not self._is_due_to_stall(request, response):
            return response
        return Response(None, f"{self.source.template.probe}: a visit could not be timed, because {STALLED}")


def _has_succeeded_during(visit: SentRequest, fault: FaultTimeline) -> bool:
    """A visit that ends after the revert may have waited for it."""
    return not (visit.has_failed or visit.is_unknown or fault.is_reverted(visit.ended_at))
