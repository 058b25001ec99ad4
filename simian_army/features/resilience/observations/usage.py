"""How a service uses one dependency, which every experiment on that dependency needs to know."""

from collections.abc import Sequence

from simian_army.core.model.resilience.nouns import POD, Nouns
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.harness.messages import HTTP, MYSQL, POSTGRESQL, REDIS, Database
from simian_army.features.resilience.observations.timeline import STALLED, Period
from simian_army.features.resilience.observations.traffic import Route, describe_missing_path, finished
from simian_army.features.resilience.planning import software
from simian_army.features.resilience.planning.plan import Dependency

_SUFFERING_SHARE = 1 / 4
"""The share of a route's requests that must fail to show a use of the dependency. Fewer may be stray errors."""

_SERVERS = {
    POSTGRESQL: (software.POSTGRESQL,),
    MYSQL: (software.MYSQL, software.MARIADB),
    REDIS: (software.REDIS, software.VALKEY),
}
"""The servers that speak each protocol. The first is assumed, unless the dependency's URL names another."""


class Usage(Value):
    """The routes that use a dependency, and whether they need it.

    - ``calling``: the routes whose requests caused more traffic to the dependency than an idle period did.
    - ``is_bypassed``: True if the application also connects to the dependency without the proxy.
    - ``idle_refusals``: the failed connection attempts per second while the dependency was healthy.
    - ``startup``: the seconds that a replica takes to serve requests while the dependency is healthy.
    - ``lacks_path``: True if the port serves HTTP, but only connections were opened.
    - ``suffering``, ``coping``: the routes that failed, and those that worked, while connections were refused.
    - ``attempts``: how many connection attempts were refused then, apart from those that fail anyway.
    - ``protocol``: the dependency's protocol, if the proxy has recognised it.
    - ``database``: what the proxy has seen of a database's protocol; None in a cluster, where it does not look.
    - ``writing``: the routes during whose requests the application may have written to that database.
    """

    dependency: Dependency
    routes: Sequence[Route]
    calling: frozenset[int] = frozenset()
    is_bypassed: bool = False
    idle_refusals: float = 0.0
    startup: float = 0.0
    lacks_path: bool = False
    suffering: frozenset[int] = frozenset()
    coping: frozenset[int] = frozenset()
    attempts: int = 0
    protocol: str = ""
    nouns: Nouns = POD
    database: Database | None = None
    writing: frozenset[int] = frozenset()

    @property
    def name(self) -> str:
        """The dependency's name."""
        return self.dependency.name

    @property
    def label(self) -> str:
        """The dependency's name in messages."""
        return self.dependency.label

    @property
    def server(self) -> software.Software | None:
        """The kind of server, if its traffic, scheme or port shows it."""
        if self.protocol == HTTP:
            return software.HTTP
        named = self.dependency.software
        if self.database and (servers := _SERVERS.get(self.database.protocol)):
            return named if named in servers else servers[0]
        return named

    @property
    def affected_routes(self) -> list[Route]:
        """The routes whose requests change the traffic to the dependency, or whose outcome changes without it."""
        return [route for route in self.routes if route.path and route.index in self.calling | self.suffering]

    @property
    def used_routes(self) -> list[Route]:
        """The affected routes that show how the service's real requests fare, which a probe's path does not."""
        return [route for route in self.affected_routes if not route.is_probe]

    @property
    def writing_routes(self) -> list[Route]:
        """The used routes that may write to the database, whatever their method."""
        return [route for route in self.used_routes if route.index in self.writing]

    @property
    def no_route(self) -> str:
        """Why no route can show how requests cope with a failure, and what would help; empty if one can."""
        if self.used_routes:
            return ""
        if (route := self.routes[0]).is_probe:
            return (
                f"{route.path} is a probe's path, which cannot show how requests fare without {self.label}; "
                "add --request with a path that uses it"
            )
        if route.path:
            paths = ", ".join(route.path for route in self.routes)
            return f"requests to {paths} do not use {self.label}; add --request with a path that does"
        if self.lacks_path:
            return describe_missing_path(self.nouns)
        return "timeouts and recovery can be tested only with HTTP requests"

    @property
    def is_dispensable(self) -> bool:
        """True if the dependency is declared optional, or is undeclared and every route that uses it works without."""
        if self.dependency.need:
            return self.dependency.need == "optional"
        return self._works_without and not self.is_need_unknown

    @property
    def is_need_unknown(self) -> bool:
        """True if neither a declaration nor the routes show whether the service needs the dependency.

        Routes that work without the dependency prove nothing in two cases:

        - The tests guessed a path, so the service's other routes may still need the dependency.
        - A route writes, and a write that reports success may have been lost.
        """
        if self.dependency.need:  # the need is declared
            return False
        if self.no_route:  # no route was seen to use the dependency
            return True
        is_guessed = any(route.found_in for route in self.routes)
        has_writes = any(route.is_write for route in self.used_routes)
        return self._works_without and (is_guessed or has_writes)

    @property
    def why_dispensable(self) -> str:
        """The reason for ``is_dispensable``, as a clause."""
        if self.dependency.need:
            return f"{self.label} is declared optional"
        return f"a running {self.nouns.replica} serves {', '.join(route.path for route in self.used_routes)} without it"

    def after_refusal(self, period: Period) -> Usage:
        """Return the usage with what a period of refused connections has shown."""
        usual_refusals = self.idle_refusals * period.seconds
        extra_refusals = round(sum(period.refusals) - usual_refusals)
        return replace(
            self,
            suffering=frozenset(route.index for route in self.routes if self._suffers(route, period)),
            coping=frozenset(route.index for route in self.routes if _copes(route, period)),
            attempts=max(0, extra_refusals),
        )

    @property
    def _works_without(self) -> bool:
        return bool(self.used_routes) and all(route.index in self.coping for route in self.used_routes)

    def _suffers(self, route: Route, period: Period) -> bool:
        """Return whether a route failed, for a reason other than a restart or other requests."""
        if period.restart:
            return False
        requests = finished(route.own(period.requests))
        failures = [request for request in requests if not route.works(request)]
        # With several routes, one that only waits may be queueing behind another.
        is_waiting = len(self.routes) == 1 and period.longest_wait(route) >= route.latency + STALLED
        return is_waiting or len(failures) > _SUFFERING_SHARE * len(requests)


def _copes(route: Route, period: Period) -> bool:
    return period.mostly_works(route) and any(map(route.works, period.late_requests(route)))
