"""The observations of the startup and shutdown procedures. ``outage.py`` has those of a dependency's failures.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

from collections.abc import Sequence

from simian_army.core.model.resilience.nouns import POD, Nouns
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import (
    ACCEPTED,
    CLOSED,
    CONNECT,
    IN_BACKLOG,
    LAST_CALL,
    REFUSED,
    RESET,
    TRUNCATED,
    Request,
)
from simian_army.features.resilience.observations.lifecycle import HookFailure, Termination
from simian_army.features.resilience.observations.timeline import Period
from simian_army.features.resilience.observations.traffic import ENOUGH, Route, usual_error

IN_FLIGHT = 0.2
"""How long a request must have waited to count as in flight. A quicker loss is a race with the closing listener."""

LONG_ENOUGH = 0.5
"""The seconds that a request must take to be reliably in flight when a process exits."""

SHORTEST_SLOWED = 0.35
"""The same for requests whose replies are delayed. Several of those overlap, so they can be shorter."""

SLOWED = 2.0
"""How long a request should take at the stop signal. Some servers run for another second, and then just exit."""

_BUSY_UNTIL = 1
"""A request that ends this close to the end of the grace period shows that the connection was in use until then."""

_EXIT_TIME_ERROR = 2
"""How much shorter than it was a shutdown can appear, because exit times are truncated to seconds."""

_LATE_START = 0.125
"""How much later than planned a request may start. The sidecar checks every 0.05 s whether one is due."""


class Startup(Value):
    """A replica's start, with the requests from the moment it was ready until it served them reliably.

    - ``lacks_path``: True if the port serves HTTP, but only connections were opened.
    - ``killed``: a container that a probe restarted in a first attempt. The other fields then describe a second
      attempt, in which it had more time, and ``first_attempt`` has the requests of the first.
    - ``before``: the requests from before it was ready, which no real client would have sent.
    - ``can_be_restarted``: True if the replica has a probe that restarts it.
    """

    routes: Sequence[Route]
    started: float
    ready: float
    requests: Sequence[Request]
    lacks_path: bool = False
    killed: str = ""
    first_attempt: Period | None = None
    before: Sequence[Request] = ()
    can_be_restarted: bool = True
    nouns: Nouns = POD


class Shutdown(Value):
    """A replica's end, with the requests that were in flight at or after the time when it was ``deleted``.

    - ``drain``: how long after the deletion clients still open new connections.
    - ``has_hook``, ``sleep``: whether it has preStop hooks, and how long they are meant to wait.
    - ``is_capped``: True if the procedure allowed less than the replica's own grace period.
    - ``longer``: if a container was killed, how another replica ended with a longer grace period and no persistent
      connection, and ``longer_took`` how long it needed.
    - ``before``: the requests that ended before the deletion, for the plots.
    - ``slowed``: if the requests were quick, another replica's end with delayed replies. Its ``slowed_by`` names the
      dependency. ``cannot_slow`` names one that a route uses, but whose replies could not be delayed enough.
    - ``is_direct``: True if the test itself sent the stop signal. That happened by the time ``deleted``, and the
      ``requests`` go back to when the test decided to send it.
    - ``stagger``: the planned time between the starts of a slow route's requests, until that signal.
    """

    routes: Sequence[Route]
    deleted: float
    drain: float
    requests: Sequence[Request]
    termination: Termination
    sleep: float = 0.0
    is_capped: bool = False
    lacks_path: bool = False
    readiness_paths: Sequence[str] = ()
    longer: Termination | None = None
    longer_took: float = 0.0
    before: Sequence[Request] = ()
    slowed: Shutdown | None = None
    slowed_by: str = ""
    cannot_slow: str = ""
    is_direct: bool = False
    stagger: float = 0.0
    has_hook: bool = False
    nouns: Nouns = POD

    @property
    def within_drain(self) -> list[Request]:
        """The requests on new connections that began early enough for a real client to send them."""
        drained = self.deleted + self.drain
        # Only requests on a persistent connection have a ``position``.
        return [request for request in self.requests if not request.position and request.start < drained]

    @property
    def persistent(self) -> list[Request]:
        """The requests on persistent connections."""
        return [request for request in self.requests if request.position]

    @property
    def stopped_listening(self) -> float:
        """When the first connection was refused; infinite if none was."""
        refused = [request for request in self.requests if request.error == REFUSED]
        return min((request.start for request in refused), default=float("inf"))

    @property
    def signalled(self) -> float:
        """When the application got the stop signal, at the earliest."""
        return max(self.deleted, self.termination.began) + (self.sleep if self._is_hook_sound else 0.0)

    @property
    def slow_routes(self) -> list[Route]:
        """The routes whose requests usually take long enough to be in flight, and have an end."""
        return [route for route in self.routes if route.has_end and route.usual_latency >= self._shortest]

    @property
    def cut_in_flight(self) -> list[Request]:
        """The requests that the server had to finish, but cut off or answered with an error."""
        in_flight = [request for request in self._owed if request.end - request.written >= IN_FLIGHT]
        cut = []
        for route in self.routes:
            if not route.is_endless:
                cut += [request for request in route.own(in_flight) if self._is_lost(route, request)]
        return sorted(cut)

    @property
    def finished_in_flight(self) -> list[Request]:
        """The requests to slow routes that the server had to finish, and answered after it had begun to stop."""
        if self._has_missed_signal:
            return []

        # Unless the test sent the stop signal itself, the first dropped request best shows when the stop began.
        began_to_stop = self.dropped[0].start if self.dropped and not self.is_direct else self.signalled
        slow = [request for request in self._owed if request.seconds >= self._shortest]
        # A request that ended within ``IN_FLIGHT`` seconds of the stop may just have won a race with it.
        ended_later = [request for request in slow if request.end > began_to_stop + IN_FLIGHT]

        completed = []
        for route in self.slow_routes:
            completed += [request for request in route.own(ended_later) if route.works(request)]
        return completed

    @property
    def lacks_requests_in_flight(self) -> bool:
        """True if a route is slow, and yet nothing was learned about requests in flight."""
        is_settled = self.cut_in_flight or self.finished_in_flight or self.sleep_outlasts_requests
        return not is_settled and any(route.can_be_cut for route in self.slow_routes)

    @property
    def sleep_outlasts_requests(self) -> bool:
        """True if all requests within the drain ended during the preStop sleep, as slower ones would have."""
        has_room = self.is_delayed and self.sleep >= self.drain + LONG_ENOUGH
        return has_room and all(request.end <= self.signalled + IN_FLIGHT for request in self.within_drain)

    @property
    def needs_slower_requests(self) -> bool:
        """True if no request was cut, but a slower one might be."""
        if self.cut_in_flight or self.sleep_outlasts_requests or self.termination.killed:
            return False
        completed = self.finished_in_flight
        if any(route.usual_latency >= SLOWED and route.own(completed) for route in self.routes):
            return False
        return any(route.can_be_cut for route in self.routes)

    @property
    def dropped(self) -> list[Request]:
        """The lost requests of the first route that failed permanently while clients were still connecting.

        Requests that were cut off in flight are left out, because ``cut_in_flight`` reports them.
        """
        cut = self.cut_in_flight
        drops = []
        for route in (Route(), *self.routes):  # ``Route()`` stands for connections that send no request
            failures = self._final_failures(route, ignored=cut)
            if self._is_drop(failures):
                drops.append(failures)
        return min(drops, key=lambda failures: failures[0].end, default=[])

    @property
    def is_delayed(self) -> bool:
        """True if preStop hooks kept the stop signal from the application for the whole drain."""
        return self.sleep >= self.drain and self._is_hook_sound

    @property
    def served_until_the_end(self) -> bool:
        """True if each route answered a request from the end of the drain, or was still accepting one."""
        last_call = self.deleted + self.drain - LAST_CALL
        accepted = [*self._successful, *self.cut_in_flight]
        served_routes = {request.route for request in accepted if request.start >= last_call}
        accepted_plain_connections = CONNECT in served_routes
        return accepted_plain_connections and all(route.index in served_routes for route in self.routes)

    @property
    def is_too_late(self) -> bool:
        """True if the kubelet began so late that the traffic ended before the application's own drain was tested."""
        kubelet_began = self.termination.began
        # Our traffic ends with the drain, counted from the deletion. Its last requests start ``LAST_CALL`` earlier.
        was_prompt = kubelet_began < self.deleted + LAST_CALL
        if self.is_delayed or was_prompt:  # with a preStop sleep, the application needs no drain of its own
            return False

        last_success = max((request.start for request in self._successful), default=0.0)
        own_drain_end = kubelet_began + self.drain
        tolerance = LAST_CALL / 2
        return last_success < own_drain_end - tolerance

    @property
    def hook_at_fault(self) -> HookFailure | None:
        """The failed preStop hook, unless it only died with the server that it had stopped itself."""
        hook = self.termination.failed_hook
        return hook if hook and (hook.only_sleeps or hook.at < self.stopped_listening) else None

    @property
    def was_kept_busy(self) -> bool:
        """True if our persistent connection was in use until the end, which may have kept the server from exiting."""
        grace_ended = self.deleted + self.termination.grace
        return any(request.end >= grace_ended - _BUSY_UNTIL for request in self.persistent)

    @property
    def needs_more_time(self) -> bool:
        """True if a container was killed, and the next one took about as long or longer to exit cleanly."""
        if not self.longer or not self.longer.ended or self.longer.killed:
            return False
        return self.longer_took >= self.termination.grace - _EXIT_TIME_ERROR

    def describe_kill(self) -> str:
        """Return which containers were killed, and when."""
        names = self.termination.killed
        subject = f"{self.nouns.container(names[0])} was" if len(names) == 1 else f"containers {', '.join(names)} were"
        return f"{subject} killed when the {self.termination.grace} s grace period expired"

    def describe_drop(self) -> str:
        """Return how and when the replica began to lose requests. ``dropped`` must not be empty."""
        first_lost = self.dropped[:ENOUGH]
        # Look at several requests: a listener that closes resets any that it had queued, and refuses only later ones.
        is_refused = any(request.error == REFUSED for request in first_lost)
        symptom = "refuses connections" if is_refused else f"fails requests ({usual_error(first_lost)})"
        delay = max(0.0, first_lost[0].start - self.deleted)
        return f"{symptom} {delay:.2f} s after {self.nouns.stop}"

    @property
    def _is_hook_sound(self) -> bool:
        return not (self.termination.failed_hook or self.termination.unverified_hook)

    @property
    def _shortest(self) -> float:
        return SHORTEST_SLOWED if self.slowed_by else LONG_ENOUGH

    @property
    def _successful(self) -> list[Request]:
        """The requests on new connections that did not fail."""
        return [request for request in self.requests if not request.position and not request.has_failed]

    @property
    def _owed(self) -> list[Request]:
        """The requests on new connections that were written before a direct signal, or else began within the drain."""
        if not self.is_direct:
            return self.within_drain
        return [request for request in self.requests if not request.position and request.written < self.deleted]

    @property
    def _has_missed_signal(self) -> bool:
        """True if the sidecar stalled just before a direct signal, so that only old requests were in flight.

        Those would also have finished on a server that exits on a timer.
        """
        if not self.is_direct:
            return False
        for route in self.slow_routes:
            for request in route.own(self._owed):
                is_recent = request.written >= self.deleted - self.stagger - _LATE_START
                is_queued = request.server_end == IN_BACKLOG or request.end >= self.deleted + route.usual_latency
                if is_recent or is_queued:
                    return False
        return True

    def _final_failures(self, route: Route, ignored: Sequence[Request]) -> list[Request]:
        """Return a route's requests after its last successful one."""
        failures: list[Request] = []
        for request in route.own(self.requests):
            # A draining application returns an error status on its readiness path on purpose.
            reports_unready = route.path in self.readiness_paths and request.has_failed and not request.error
            if request in ignored or reports_unready:
                continue
            if request.has_failed:
                failures.append(request)
            else:
                failures.clear()
        return failures

    def _is_drop(self, failures: Sequence[Request]) -> bool:
        """Return whether a route's final ``failures`` show that the server stopped serving too early.

        Too early means within the drain: the time after the deletion in which clients still open new connections.
        """
        drain_end = self.deleted + self.drain
        if not failures or failures[0].start >= drain_end:
            return False

        # ``error`` is a connection error, such as a reset. It is empty if the response only had an error status.
        first_error = failures[0].error
        connected_but_unanswered = first_error not in ("", REFUSED)
        if self.is_delayed and connected_but_unanswered:
            # A preStop sleep delayed the stop signal for the whole drain, so the server was still serving. The request
            # was lost only because it queued behind our other requests.
            return False

        # One connection error is conclusive, but a few error statuses may be chance.
        has_connection_error = any(request.error for request in failures)
        return len(failures) >= ENOUGH or has_connection_error

    def _was_accepted(self, request: Request) -> bool:
        """Return whether the server had accepted a connection. If unknown, assume so unless a request was ahead."""
        if request.server_end:
            return request.server_end == ACCEPTED
        since = max(request.written, self.deleted - IN_FLIGHT)
        others = (other for other in (*self.before, *self.requests) if other.route != CONNECT)
        return not any(other.written < request.written and other.end > since for other in others)

    def _is_lost(self, route: Route, request: Request) -> bool:
        if request.error == RESET:
            return self._was_accepted(request)
        if request.error:
            return request.error in (CLOSED, TRUNCATED)
        if route.is_short(request):  # only a constant size shows that a shorter body was cut
            return len(route.sizes) == 1
        # A later request that gets an error was turned away, which is a different weakness.
        was_in_flight = request.written < self.signalled and (self.is_direct or self.signalled <= request.end)
        return request.has_failed and was_in_flight and route.path not in self.readiness_paths
