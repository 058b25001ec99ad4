"""The observations of the dependency scenario, and the facts that follow from it.

Times are Unix times on the replica's clock, and durations are in seconds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Literal

from simian_army.core.resilience import AtStart, Cell, DependencyFacts, ResilienceSettings, RouteFacts
from simian_army.core.values import Value
from simian_army.resilience.fixes import TcpProbe
from simian_army.resilience.harness.messages import TIMEOUT, WAITING, Request
from simian_army.resilience.plan import Dependency
from simian_army.resilience.replica import Restart
from simian_army.resilience.traffic import NO_PATH, Route, finished

SLOW = 1.0
"""How much longer than usual a request must take to count as having waited for the dependency."""

STALLED = 3.0
"""How much longer than usual a route that does not use the dependency must take to count as stalled."""


class Period(Value):
    """A time in which the dependency was in one state, with the requests that were in flight during it.

    - ``restart``: the restart that ended the period early, if any.
    - ``unready``: a container whose readiness probe failed, and ``unready_after`` how soon it did.
    - ``opened``, ``unreachable``: the connections that the application opened through the proxy, and those among them
      that the proxy could not forward.
    - ``refusals``: the application's failed connection attempts in each half; empty if they cannot be counted.
    - ``most_waiting``: the highest number of requests in flight.
    - ``before``: the requests that ended in the last seconds before the period, for the plots.
    """

    began: float
    ended: float
    requests: Sequence[Request] = ()
    restart: Restart | None = None
    unready: str = ""
    unready_after: float = 0.0
    opened: int = 0
    unreachable: int = 0
    refusals: Sequence[int] = ()
    most_waiting: int = 0
    before: Sequence[Request] = ()

    @property
    def seconds(self) -> float:
        """The period's length."""
        return self.ended - self.began

    def wait_of(self, request: Request) -> float:
        """Return how long a request was in flight during this period."""
        return request.end - max(request.start, self.began)

    def longest_wait(self, route: Route) -> float:
        """Return the longest time that one of a route's requests was in flight during this period."""
        return max(map(self.wait_of, route.own(self.requests)), default=0.0)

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

    def mostly_works(self, route: Route) -> bool:
        """Return whether a route's later requests worked. The first ones may have hit a connection that had broken."""
        requests = finished(route.own(self.requests))
        later = requests[len(requests) // 2 :]
        return bool(later) and sum(map(route.works, later)) >= 0.9 * len(later)

    def recovered_after(self, route: Route) -> float | None:
        """Return how long it took until a route worked reliably again, or None if it did not."""
        since = [each for each in self.requests if each.start >= self.began]
        return route.streak(since)[0].start - self.began if route.is_served(since) else None

    def late_requests(self, route: Route) -> list[Request]:
        """Return a route's requests that finished in the last half of the period."""
        return [each for each in finished(route.own(self.requests)) if each.end >= self.began + self.seconds / 2]


class ProbeRestart(Value):
    """A restart by the liveness probe, ``after`` the dependency began to fail, and the experiments that explain it.

    - ``waiting``: how many requests were in flight.
    - ``without_requests``: whether the failure causes the restart when no request is waiting.
    - ``when_healthy``: whether the same requests cause it with a healthy dependency; None if that was not tried.
    - ``period``: the period that the restart ended, and ``stage`` the field of ``Outage`` for that kind of failure.
    """

    container: str
    failure: Literal["refuse connections", "hang"]
    after: float
    waiting: int
    without_requests: bool
    when_healthy: bool | None = None
    period: Period | None = None
    stage: str = ""


class ColdStart(Value):
    """A start while the dependency refused connections, and the ``recovery`` after it returned, if it did.

    ``works`` is False if the replica became ready, but failed requests to a route that uses the dependency.
    ``period`` lasts from the start until the dependency returned, and ``ready`` is when the replica became ready.
    """

    outcome: AtStart
    restart: Restart | None = None
    works: bool = True
    recovery: Period | None = None
    period: Period | None = None
    ready: float = 0.0


class Outage(Value):
    """The observations of one dependency's failures. A field is None or empty until its stage has run.

    - ``calling``: the routes whose requests caused more traffic to the dependency than an idle period did.
    - ``is_bypassed``: True if the application also connects to one of the dependency's ports without the proxy.
    - ``idle_refusals``: the failed connection attempts per second while the dependency was healthy.
    - ``liveness_window``, ``readiness_window``: how long each probe needs to have its effect; 0 without such a probe.
    - ``hangs``: for each route that uses the dependency, a hang with one request at a time.
    - ``fresh_replica_works``: True if a new replica served requests after a failover from which the old one had not
      recovered.
    - ``lacks_path``: True if the port serves HTTP, but only connections were opened.
    - ``skipped``: why a stage cannot apply, keyed by the name of its field.
    """

    dependency: Dependency
    routes: Sequence[Route]
    settings: ResilienceSettings = ResilienceSettings()
    calling: frozenset[int] = frozenset()
    is_bypassed: bool = False
    idle_refusals: float = 0.0
    liveness_window: float = 0.0
    readiness_window: float = 0.0
    refusal: Period | None = None
    recovery: Period | None = None
    hangs: Mapping[int, Period] | None = None
    failover: Period | None = None
    fresh_replica_works: bool = False
    pile_up: Period | None = None
    probe_restart: ProbeRestart | None = None
    cold_start: ColdStart | None = None
    lacks_path: bool = False
    skipped: Mapping[str, str] = {}

    @property
    def name(self) -> str:
        """The dependency's name."""
        return self.dependency.name

    @property
    def hang_limit(self) -> float:
        """How long a request may wait."""
        return self.settings.hang.total_seconds()

    @property
    def reconnect_limit(self) -> float:
        """How long requests may keep failing after the dependency has returned."""
        return self.settings.reconnect.total_seconds()

    @property
    def affected_routes(self) -> list[Route]:
        """The routes whose requests change the traffic to the dependency, or whose outcome changes without it."""
        return [route for route in self.routes if route.path and (route.index in self.calling or self._suffers(route))]

    @property
    def used_routes(self) -> list[Route]:
        """The affected routes that show how the service's real requests fare, which a probe's path does not."""
        return [route for route in self.affected_routes if not route.is_probe]

    @property
    def no_route(self) -> str:
        """Why no route can show how requests cope with a failure, and what would help; empty if one can."""
        if self.used_routes:
            return ""
        if (route := self.routes[0]).is_probe:
            return (
                f"{route.path} is a probe's path, which cannot show how requests fare without {self.name}; "
                "add --request with a path that uses it"
            )
        if self.routes[0].path:
            paths = ", ".join(route.path for route in self.routes)
            return f"requests to {paths} do not use {self.name}; add --request with a path that does"
        return NO_PATH if self.lacks_path else "timeouts and recovery can be tested only with HTTP requests"

    @property
    def failures(self) -> list[tuple[str, Period]]:
        """Each period in which the dependency failed, with the verb for its failure."""
        hangs = [("hang", period) for period in (*(self.hangs or {}).values(), self.pile_up)]
        periods = [("refuse connections", self.refusal), *hangs, ("fail over", self.failover)]
        return [(verb, period) for verb, period in periods if period]

    @property
    def is_dispensable(self) -> bool:
        """True if the dependency is declared optional, or is undeclared and every route that uses it works without."""
        if self.dependency.need:
            return self.dependency.need == "optional"
        return self._works_without and not self.is_need_unknown

    @property
    def is_need_unknown(self) -> bool:
        """True if neither a declaration nor the routes show whether the service needs the dependency.

        If a path that no user has chosen works without it, the service's other routes may still need it.
        """
        is_unclear = self._works_without and any(route.found_in for route in self.routes)
        return not self.dependency.need and (bool(self.no_route) or is_unclear)

    @property
    def why_dispensable(self) -> str:
        """The reason for ``is_dispensable``, as a clause."""
        if self.dependency.need:
            return f"{self.name} is declared optional"
        return f"a running pod serves {', '.join(route.path for route in self.used_routes)} without it"

    @property
    def not_exercised(self) -> str:
        """Why the refusal proves nothing about how the application handles it; empty if it does."""
        if self.is_bypassed and not self.used_routes:
            return (
                f"the pod also connects to {self.name} by IP address, as Redis Sentinel and Kafka clients do, "
                "so the outage did not reach it"
            )
        if not (self.attempts or (self.recovery and self.recovery.opened)):
            return f"the pod never tried to reconnect to {self.name}; set --request to a path that uses it"
        return ""

    @property
    def attempts(self) -> int:
        """How many connection attempts the outage refused, apart from those that fail anyway."""
        refusal = self.refusal
        return max(0, round(sum(refusal.refusals) - self.idle_refusals * refusal.seconds)) if refusal else 0

    def tcp_liveness_probe(self) -> TcpProbe | None:
        """Return the fix for a restart by the liveness probe, if there was one."""
        return TcpProbe(self.probe_restart.container, "liveness") if self.probe_restart else None

    def if_refused(self, route: Route) -> Cell | None:
        """Return what a route does while the dependency refuses connections."""
        if not (period := self.refusal) or not route.own(period.requests):
            return None
        longest = period.longest_wait(route)
        if not period.restart and longest >= max(0.9 * period.seconds, route.latency + SLOW):
            return _cell("hangs", longest)
        return _cell("works" if period.mostly_works(route) and not period.restart else "fails", longest)

    def if_hung(self, route: Route) -> Cell | None:
        """Return what a route does while the dependency hangs."""
        if route not in self.used_routes:
            if not (period := self.pile_up) or not (requests := route.own(period.requests)):
                return None
            longest = period.longest_wait(route)
            has_stalled = longest >= route.latency + STALLED or not all(map(route.works, finished(requests)))
            return _cell("stalls" if has_stalled else "works", longest)
        if not (period := (self.hangs or {}).get(route.index)):
            return None
        if (longest := period.longest_wait(route)) >= self.hang_limit:
            return _cell("hangs", longest)
        return _cell("works" if period.mostly_works(route) and not period.restart else "fails", longest)

    def after_failover(self, route: Route) -> Cell | None:
        """Return whether a route that uses the dependency recovers from a silent failover."""
        if not (period := self.failover) or route not in self.used_routes:
            return None
        if (silence := period.silence(route)) >= self.hang_limit:
            return _cell("hangs", silence)
        if (seconds := period.recovered_after(route)) is not None:
            return _cell("recovers", seconds)
        return _cell("fails", period.seconds) if period.seconds >= self.reconnect_limit or period.restart else None

    def facts(self) -> DependencyFacts:
        """Return the dependency's rows of the table."""
        used, rows = self.affected_routes, []
        for route in (each for each in self.routes if each.path):
            uses = route in used if self.refusal or route in used else None
            rows.append(
                RouteFacts(route.path, uses, self.if_refused(route), self.if_hung(route), self.after_failover(route))
            )
        rate = slows_down = None
        if self.refusal and self.refusal.refusals and self.refusal.seconds and not self.refusal.restart:
            first, second = self.refusal.refusals
            rate, slows_down = round(self.attempts / self.refusal.seconds, 2), second < 0.7 * first
        at_start = self.cold_start.outcome if self.cold_start else None
        return DependencyFacts(self.name, tuple(rows), at_start, self.dependency.need, rate, slows_down)

    @property
    def _works_without(self) -> bool:
        cells = [self.if_refused(route) for route in self.used_routes]
        return bool(cells) and all(cell and cell.outcome == "works" for cell in cells)

    def _suffers(self, route: Route) -> bool:
        """Return whether a route failed during the refusal, for a reason other than a restart or other requests."""
        if not self.refusal or self.refusal.restart:
            return False
        requests = finished(route.own(self.refusal.requests))
        failures = [each for each in requests if not route.works(each)]
        # With several routes, one that only waits may be queueing behind another.
        is_waiting = len(self.routes) == 1 and self.refusal.longest_wait(route) >= route.latency + STALLED
        return is_waiting or len(failures) > len(requests) / 4


def _cell(outcome: str, seconds: float) -> Cell:
    return Cell(outcome, round(seconds, 1))
