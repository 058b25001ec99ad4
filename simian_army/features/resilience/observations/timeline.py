"""Everything that a replica did, from its start to its removal, and the periods that checks read from it.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

from bisect import bisect_left
from collections.abc import Sequence
from http import HTTPStatus
from operator import attrgetter
from typing import Literal

from msgspec import Struct, field

from simian_army.core.model.resilience.dependency_facts import Cell
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import TIMEOUT, WAITING, Request, Tick
from simian_army.features.resilience.observations.traffic import Route, finished

SLOW = 1.0
"""How much longer than usual a request must take to count as having waited for the dependency."""

STALLED = 3.0
"""How much longer than usual a request must take to count as stalled."""

_BLOCKS_PROBE = SLOW / 2
"""How long a request must occupy a worker to endanger a probe, whose default timeout is 1 s."""

_MOSTLY = 0.9
"""The share of a route's requests that must work. A stray error does not show that it needs the dependency."""

_LEAD_IN = 10.0
"""How much healthy traffic a plot shows before a failure."""


class Restart(Value):
    """An exit of a container that was not asked to stop.

    The ``cause`` is a failed ``probe``, the process's own ``exit``, or ``unknown``, such as a signal or an eviction.
    """

    container: str
    cause: Literal["probe", "exit", "unknown"]
    exit_code: int | None = None


class Period(Value):
    """A part of a timeline, with the requests that were in flight during it.

    - ``restart``: the restart that ended the period early, if any.
    - ``unready``: a container that turned unready, and ``unready_after`` how soon it did.
    - ``ends_ready``: whether the replica was ready at the end.
    - ``opened``, ``unreachable``: the connections that the application opened through the proxy, and those among them
      that the proxy could not forward.
    - ``refusals``: the application's failed connection attempts in each half; empty if they cannot be counted.
    - ``most_waiting``: the highest number of requests in flight.
    - ``throttled``: the requests that got HTTP 429. They are not among ``requests``, because they accuse nobody.
    - ``before``: the requests that ended in the last seconds before the period, for the plots.
    """

    began: float
    ended: float
    requests: Sequence[Request] = ()
    restart: Restart | None = None
    unready: str = ""
    unready_after: float = 0.0
    ends_ready: bool = True
    opened: int = 0
    unreachable: int = 0
    refusals: Sequence[int] = ()
    most_waiting: int = 0
    throttled: Sequence[Request] = ()
    before: Sequence[Request] = ()

    @property
    def seconds(self) -> float:
        """The period's length."""
        return self.ended - self.began

    @property
    def has_occupied_workers(self) -> bool:
        """True if a request took long enough to keep a worker from answering a probe."""
        return any(request.seconds >= _BLOCKS_PROBE for request in self.requests)

    @property
    def first_response(self) -> float:
        """The time from the period's first request until any of its requests was answered, or until it ended."""
        begun = [request for request in (*self.requests, *self.throttled) if request.start >= self.began]
        if not begun:
            return 0.0
        first_start = min(request.start for request in begun)
        first_end = min((request.end for request in _with_response(begun)), default=self.ended)
        return first_end - first_start

    def wait_of(self, request: Request) -> float:
        """Return how long a request was in flight during this period."""
        return request.end - max(request.start, self.began)

    def longest_wait(self, route: Route) -> float:
        """Return the longest time that one of a route's requests was in flight during this period."""
        return max(map(self.wait_of, route.own([*self.requests, *self.throttled])), default=0.0)

    def waited(self, route: Route) -> list[Request]:
        """Return a route's finished requests that had clearly waited for the dependency."""
        requests = finished(route.own(self.requests))
        return [request for request in requests if self.wait_of(request) >= route.latency + SLOW]

    def silence(self, route: Route) -> float:
        """Return how long a route had been answering none of its waiting requests when the period ended.

        Return 0 if any request got an error response. That shows that the application has a timeout, so the waiting
        requests may just be queueing.
        """
        responded = _with_response(self.requests)
        if any(request.has_failed for request in responded):
            return 0.0
        last_response = max((request.end for request in route.own(responded)), default=self.began)
        return min(self.ended - last_response, self.longest_wait(route))

    def affects(self, route: Route, request: Request) -> bool:
        """Return whether a finished request failed, or was clearly slower than usual."""
        return not route.works(request) or request.seconds >= route.latency + SLOW

    def is_throttled(self, route: Route) -> bool:
        """Return whether all of a route's later requests got HTTP 429."""
        return bool(route.own(self.throttled)) and not self.late_requests(route)

    def mostly_works(self, route: Route) -> bool:
        """Return whether a route's later requests worked. The first ones may have hit a connection that had broken."""
        requests = finished(route.own(self.requests))
        later = requests[len(requests) // 2 :]
        if self.restart or not later or self.is_throttled(route):
            return False
        working = sum(map(route.works, later))
        return working >= _MOSTLY * len(later)

    def recovered_after(self, route: Route) -> float | None:
        """Return how long it took until a route worked reliably again, or None if it did not."""
        new_requests = [request for request in self.requests if request.start >= self.began]
        if not route.is_served(new_requests):  # too few of the latest requests have worked
            return None
        final_successes = route.streak(new_requests)  # all requests since the last failure
        is_stuck_again = any(request.start > final_successes[-1].start for request in self._stalled(route))
        return None if is_stuck_again else final_successes[0].start - self.began

    def serves(self, routes: Sequence[Route]) -> bool:
        """Return whether the replica was ready at the end, and all these routes worked reliably."""
        return self.ends_ready and all(self.recovered_after(route) is not None for route in routes)

    def late_requests(self, route: Route) -> list[Request]:
        """Return a route's requests that finished in the last half of the period, or were stalled at its end."""
        middle = self.began + self.seconds / 2
        finished_late = [request for request in finished(route.own(self.requests)) if request.end >= middle]
        return finished_late + self._stalled(route)

    def cell(self, route: Route, hangs_after: float) -> Cell | None:
        """Return whether a route works, fails, or waits for at least ``hangs_after``; None if it was not requested."""
        if not route.own([*self.requests, *self.throttled]):
            return None
        longest = self.longest_wait(route)
        if longest >= hangs_after:
            return Cell("hangs", round(longest, 1))
        outcome = "works" if self.mostly_works(route) else "fails"
        return Cell(outcome, round(longest, 1))

    def _stalled(self, route: Route) -> list[Request]:
        """Return a route's requests that were still waiting at the end, and had taken far longer than usual."""
        limit = 2 * route.latency + STALLED  # a slow route also varies more
        waiting = [request for request in route.own(self.requests) if request.error == WAITING]
        return [request for request in waiting if request.seconds >= limit]


class _Totals(Value):
    """The counters of one of the sidecar's reports."""

    time: float = 0.0
    opened: int = 0
    unreachable: int = 0
    refusals: int = -1
    waiting: int = 0


class Timeline(Struct):
    """One replica's requests, proxied connections, readiness and first exit. Nothing is ever removed from it.

    - ``tick``: the sidecar's latest report.
    - ``exits``: how often a container has exited, not counting the attempts before a healthy start.
    - ``restart``: the cause of the latest exit, once that is known.
    """

    tick: Tick = field(default_factory=Tick)
    exits: int = 0
    restart: Restart | None = None
    _finished: list[Request] = field(default_factory=list)
    _throttled: list[Request] = field(default_factory=list)
    _totals: list[_Totals] = field(default_factory=list)
    _readiness: list[tuple[float, str]] = field(default_factory=list)

    def add_tick(self, tick: Tick) -> None:
        """Record a report of the sidecar."""
        self.tick = tick
        for request in tick.requests:
            if request.status == HTTPStatus.TOO_MANY_REQUESTS:
                self._throttled.append(request)
            else:
                self._finished.append(request)
        self._totals.append(_Totals(tick.time, tick.opened, tick.unreachable, tick.network.refusals, len(tick.waiting)))

    def add_state(self, unready: Sequence[str], exits: int) -> None:
        """Record which containers are unready now, and how many exits there have been."""
        self.exits = max(self.exits, exits)
        if bool(unready) != bool(self._unready):
            self._readiness.append((self.tick.time, unready[0] if unready else ""))

    def requests(self, since: float = 0.0) -> list[Request]:
        """Return the requests that began at or after ``since``, oldest first, including those still in flight."""
        return sorted(request for request in (*self._finished, *self.tick.waiting) if request.start >= since)

    def since(self, began: float) -> Period:
        """Return the period from ``began`` until now.

        The period includes the latest restart even if that was earlier, so that no check can overlook it.
        """
        all_requests = (*self._finished, *self.tick.waiting)
        recent = sorted(request for request in all_requests if request.end > began - _LEAD_IN)

        totals = self._totals_since(began)  # running totals, so a difference gives the count for a period
        first = totals[0]
        middle = totals[len(totals) // 2]
        last = totals[-1]
        can_count_refusals = first.refusals >= 0  # -1 means that the sidecar cannot count them
        refusals_by_half = (middle.refusals - first.refusals, last.refusals - middle.refusals)

        turned_unready, container = self._first_unready(began)
        return Period(
            began,
            self.tick.time,
            requests=[request for request in recent if request.end > began],
            restart=self.restart,
            unready=container,
            unready_after=turned_unready - began,
            ends_ready=not self._unready,
            opened=last.opened - first.opened,
            unreachable=last.unreachable - first.unreachable,
            refusals=refusals_by_half if can_count_refusals else (),
            most_waiting=max((counters.waiting for counters in totals[1:]), default=0),
            throttled=[request for request in self._throttled if request.end > began],
            before=[request for request in recent if request.end <= began],
        )

    def _totals_since(self, began: float) -> list[_Totals]:
        """Return the counters since a time, starting with the last ones before it."""
        earlier = bisect_left(self._totals, began, key=attrgetter("time"))
        if not earlier:
            return [_Totals(), *self._totals]
        return self._totals[earlier - 1 :]

    def _first_unready(self, began: float) -> tuple[float, str]:
        """Return when a container first turned unready since ``began``, and its name, which is empty if none did."""
        for time, container in self._readiness:
            if time >= began and container:
                return time, container
        return began, ""

    @property
    def _unready(self) -> str:
        return self._readiness[-1][1] if self._readiness else ""


def _with_response(requests: Sequence[Request]) -> list[Request]:
    """Return the requests that the service has ended, even with an error. The sidecar's own timeout does not count."""
    return [request for request in requests if request.error not in (WAITING, TIMEOUT)]
