"""Everything that a replica did, from its start to its removal, and the periods that checks read from it.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from http import HTTPStatus
from operator import attrgetter
from typing import Literal

from msgspec import Struct, field

from simian_army.core.resilience.model import Cell
from simian_army.core.values import Value
from simian_army.resilience.harness.messages import TIMEOUT, WAITING, Request, Tick
from simian_army.resilience.observations.traffic import Route, finished

SLOW = 1.0
"""How much longer than usual a request must take to count as having waited for the dependency."""

STALLED = 3.0
"""How much longer than usual a request must take to count as stalled."""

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
        return any(each.seconds >= SLOW / 2 for each in self.requests)

    @property
    def first_response(self) -> float:
        """The time from the period's first request until any of its requests was answered, or until it ended."""
        own = [each for each in (*self.requests, *self.throttled) if each.start >= self.began]
        answered = min((each.end for each in own if each.error not in (WAITING, TIMEOUT)), default=self.ended)
        return answered - min(own).start if own else 0.0

    def wait_of(self, request: Request) -> float:
        """Return how long a request was in flight during this period."""
        return request.end - max(request.start, self.began)

    def longest_wait(self, route: Route) -> float:
        """Return the longest time that one of a route's requests was in flight during this period."""
        return max(map(self.wait_of, route.own([*self.requests, *self.throttled])), default=0.0)

    def waited(self, route: Route) -> list[Request]:
        """Return a route's finished requests that had clearly waited for the dependency."""
        return [each for each in finished(route.own(self.requests)) if self.wait_of(each) >= route.latency + SLOW]

    def silence(self, route: Route) -> float:
        """Return how long a route had been answering none of its waiting requests when the period ended.

        Once any request has been answered with an error, there is a timeout, and the others may just be queueing.
        """
        answered = [each for each in self.requests if each.error not in (WAITING, TIMEOUT)]
        if any(each.has_failed for each in answered):
            return 0.0
        latest = max((each.end for each in route.own(answered)), default=self.began)
        return min(self.ended - latest, self.longest_wait(route))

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
        return sum(map(route.works, later)) >= 0.9 * len(later)

    def recovered_after(self, route: Route) -> float | None:
        """Return how long it took until a route worked reliably again, or None if it did not."""
        since = [each for each in self.requests if each.start >= self.began]
        if not route.is_served(since):
            return None
        streak = route.streak(since)
        is_stuck_again = any(each.start > streak[-1].start for each in self._stalled(route))
        return None if is_stuck_again else streak[0].start - self.began

    def serves(self, routes: Sequence[Route]) -> bool:
        """Return whether the replica was ready at the end, and all these routes worked reliably."""
        return self.ends_ready and all(self.recovered_after(route) is not None for route in routes)

    def late_requests(self, route: Route) -> list[Request]:
        """Return a route's requests that finished in the last half of the period, or were stalled at its end."""
        middle = self.began + self.seconds / 2
        return [each for each in finished(route.own(self.requests)) if each.end >= middle] + self._stalled(route)

    def cell(self, route: Route, hangs_after: float) -> Cell | None:
        """Return whether a route works, fails, or waits for at least ``hangs_after``; None if it was not requested."""
        if not route.own([*self.requests, *self.throttled]):
            return None
        longest = self.longest_wait(route)
        outcome = "works" if self.mostly_works(route) else "fails"
        return Cell("hangs" if longest >= hangs_after else outcome, round(longest, 1))

    def _stalled(self, route: Route) -> list[Request]:
        waiting = (each for each in route.own(self.requests) if each.error == WAITING)
        return [each for each in waiting if each.seconds >= 2 * route.latency + STALLED]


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
            is_throttled = request.status == HTTPStatus.TOO_MANY_REQUESTS
            (self._throttled if is_throttled else self._finished).append(request)
        self._totals.append(_Totals(tick.time, tick.opened, tick.unreachable, tick.network.refusals, len(tick.waiting)))

    def add_state(self, unready: Sequence[str], exits: int) -> None:
        """Record which containers are unready now, and how many exits there have been."""
        self.exits = max(self.exits, exits)
        if bool(unready) != bool(self._unready):
            self._readiness.append((self.tick.time, unready[0] if unready else ""))

    def requests(self, since: float = 0.0) -> list[Request]:
        """Return the requests that began at or after ``since``, oldest first, including those still in flight."""
        return sorted(each for each in (*self._finished, *self.tick.waiting) if each.start >= since)

    def since(self, began: float) -> Period:
        """Return the period from a time until now. An exit is part of every later period, so none can overlook it."""
        ended = self.tick.time
        recent = sorted(each for each in (*self._finished, *self.tick.waiting) if each.end > began - _LEAD_IN)
        before = bisect_left(self._totals, began, key=attrgetter("time")) - 1
        totals = self._totals[before:] if before >= 0 else [_Totals(), *self._totals]
        first = totals[0]
        middle = totals[len(totals) // 2]
        last = totals[-1]
        turned, container = next((each for each in self._readiness if each[0] >= began and each[1]), (began, ""))
        return Period(
            began,
            ended,
            requests=[each for each in recent if each.end > began],
            restart=self.restart,
            unready=container,
            unready_after=turned - began,
            ends_ready=not self._unready,
            opened=last.opened - first.opened,
            unreachable=last.unreachable - first.unreachable,
            refusals=(middle.refusals - first.refusals, last.refusals - middle.refusals) if first.refusals >= 0 else (),
            most_waiting=max((each.waiting for each in totals[1:]), default=0),
            throttled=[each for each in self._throttled if each.end > began],
            before=[each for each in recent if each.end <= began],
        )

    @property
    def _unready(self) -> str:
        return self._readiness[-1][1] if self._readiness else ""
