"""The driver for test requests that cannot see the service clearly. One obstacle replaces each history's disturbance.

- ``only redirects``: a login redirects every request, whether or not the pages behind it work.
- ``redirects``: a proxy sends each failed request to a maintenance page.
- ``rate limit``: after a number of requests in each minute, the others get a 429.
- ``stalls``: for a while, our own process wakes up late from every wait, and a request needs several of them.
"""

import math
from collections import Counter
from dataclasses import replace

from simian_army.core.util import values
from simian_army.measuring.outages import FAILURES
from simian_army.measuring.request_stream import Response
from simian_army.measuring.stalls import HEARTBEAT, StallTimer
from simian_army.testing import FakeClock
from tests.histories import requests
from tests.histories.criteria import SERIOUS_NOT_FAILED, SERIOUS_PASS, UNFIXED_CLOSED, WRONGLY_CLOSED
from tests.histories.requests import TIMEOUT
from tests.histories.truth import OBSCURING, History
from tests.histories.virtual_stream import VirtualStream

REDIRECT = Response(fine=True, took=1.0, status=302), 0.001
THROTTLED = Response.of_error_status(429, "429", 1.0), 0.001


def run(history, retested):
    """Measure a history through its obstacle, and return the verdict."""
    history = replace(
        history, disturbance=draw_obstacle(history), disturbed_at=None, more_errors=0, outages=(), bursts=()
    )
    simulation = requests.Simulation(history)
    obstacle = Obstacle(simulation)
    trial = requests.run(history, retested, simulation)
    if not (obstacle.has_hidden_harm or obstacle.has_too_few_failures):
        return trial

    excused = [SERIOUS_NOT_FAILED]
    if history.disturbance != "stalls":  # a weaker pass is all that the responses allow
        excused.append(SERIOUS_PASS)
    if history.disturbance == "only redirects":  # such a route must be able to close its own failure
        excused += [WRONGLY_CLOSED, UNFIXED_CLOSED]
    exemptions = trial.truth.exemptions | dict.fromkeys(excused, history.disturbance)
    return replace(trial, truth=replace(trial.truth, exemptions=exemptions))


def draw_obstacle(history: History) -> str:
    """Return what obscures a run. A retest may meet another obstacle than the run that failed."""
    return history.random("obstacle").choice(OBSCURING)


class Obstacle:
    """Puts itself between a simulation's requests and its service."""

    def __init__(self, simulation: requests.Simulation) -> None:
        self.history = simulation.history
        self.service = simulation.service
        self.respond_clearly = self.service.respond
        self.service.respond = self.respond
        self.has_hidden_harm = False
        self.failures_in_harm = 0

        draw = self.history.random("obscured")
        self.limit = draw.choice((60, 100, 300))
        self.sent = Counter[int]()
        self.pause = draw.uniform(0.05, 0.25)
        self.waits = draw.randint(4, 16)
        self.starved_from = draw.uniform(0, self.history.seconds)
        self.starved_for = draw.uniform(3, 30)
        self.measured_share = _measure_stalls(self.pause)
        if self.history.disturbance == "stalls":
            simulation.stream_type = _starved_stream(self.read_stalls)

    @property
    def has_too_few_failures(self) -> bool:
        """True if a 429 lowered the rate, and too few of the remaining requests met the harm to show an outage."""
        is_throttled = any(sent > self.limit for sent in self.sent.values())
        return bool(self.history.harm) and is_throttled and self.failures_in_harm < FAILURES

    def respond(self, unix_time: float) -> tuple[Response, float]:
        response, seconds = self.respond_clearly(unix_time)
        harm = self.history.harm
        if harm and not response.fine and harm.start <= unix_time - (self.service.effect or math.inf) < harm.end:
            self.failures_in_harm += 1
        seen = self._obscure(unix_time, response, seconds)
        if harm and not response.fine and seen[0] != response:
            self.has_hidden_harm = True
        return seen

    def read_stalls(self, unix_time: float) -> float:
        """Return what the product's timer shows at this time."""
        return self._starved_seconds(unix_time) * self.measured_share

    def _obscure(self, unix_time: float, response: Response, seconds: float) -> tuple[Response, float]:
        match self.history.disturbance:
            case "only redirects":  # a third of the outages take the login down too
                return (response, seconds) if not response.fine and self.history.seed % 3 == 0 else REDIRECT
            case "redirects":
                return (response, seconds) if response.fine else REDIRECT
            case "rate limit":
                minute = int(unix_time // 60)
                self.sent[minute] += 1
                return THROTTLED if self.sent[minute] > self.limit else (response, seconds)

        if not 0 < self._starved_seconds(unix_time) < self.starved_for:
            return response, seconds
        delay = min(self.waits * self.pause, self.starved_for - self._starved_seconds(unix_time))
        if seconds + delay < self.service.timeout:
            return response, seconds + delay
        self.has_hidden_harm = True  # an unknown result ends the fault
        return TIMEOUT, self.service.timeout

    def _starved_seconds(self, unix_time: float) -> float:
        began = (self.service.effect or math.inf) + self.starved_from
        return min(max(0.0, unix_time - began), self.starved_for)


def _measure_stalls(pause: float) -> float:
    """Return the share of the time that the product's timer counts, if each of its heartbeats is this late."""
    clock = FakeClock()
    timer = StallTimer(clock, lambda _heartbeat: None)
    timer.read()
    clock.advance(HEARTBEAT + pause)
    return timer.read() / (HEARTBEAT + pause)


def _starved_stream(read_stalls):
    class StarvedStream(VirtualStream):
        """Has the product send each request, on a clock of its own, so that it can repeat the request."""

        def __post_init__(self):
            super().__post_init__()
            self.source = values.replace(self.source, read_stalls=lambda: read_stalls(self.clock.now().timestamp()))

        def _respond(self, request):
            clock = self.clock
            source = self.source
            self.clock = FakeClock(clock.now(), clock.monotonic())
            self.clock.advance(request.sent - clock.monotonic())

            def send():
                response, seconds = source.send.respond(self.clock.now().timestamp())
                self.clock.advance(seconds)
                return response

            self.source = values.replace(source, send=send)
            request.earlier_stalls = source.read_stalls()
            request.response = self._get_response(request)
            request.seconds = self.clock.monotonic() - request.sent
            self.clock = clock
            self.source = source

    return StarvedStream
