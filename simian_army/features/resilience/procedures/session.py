"""Remember the headers of the last login, and notice when a replica stops accepting its credentials.

Durations are in seconds.
"""

from collections.abc import Sequence
from http import HTTPStatus
from itertools import takewhile

from msgspec import Struct, field

from simian_army.core.util.errors import SimianError
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness.messages import FAIL_OVER, FORWARD, Headers, Request
from simian_army.features.resilience.harness.response import REDIRECTS
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.replica import Replica

LASTING = 10.0
"""How long rejections must outlast a failure. A client of a session store usually reconnects well within that."""

_REJECTIONS = frozenset({HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, *REDIRECTS})
_REACHABLE = (FORWARD, FAIL_OVER)
"""The modes in which a new connection reaches the dependency."""


class LastingRejection(SimianError):
    """Raised to interrupt an experiment whose credentials may have expired."""


class SessionUse(Value):
    """A replica that gets requests to ``routes``, with the ``headers`` of a login, if there is one."""

    replica: Replica
    routes: Sequence[Route]
    headers: Headers

    @property
    def is_rejected(self) -> bool:
        """True if a route has returned only rejections for some time, although its dependency can be reached."""
        if self.replica.mode not in _REACHABLE:
            return False
        requests = self.replica.requests(self.replica.mode_began)
        return any(_rejected_for(route, requests) >= LASTING for route in self.routes)


class LoginSession(Struct):
    """The credentials of one ``ExperimentContext``.

    - ``headers``: the result of the last login; empty without one.
    - ``interrupts``: True while a lasting rejection interrupts the current experiment.
    - ``rejects_valid``: True once the service has rejected credentials that a fresh replica then accepted.
    """

    headers: Headers = ()
    interrupts: bool = False
    rejects_valid: bool = False
    _uses: list[SessionUse] = field(default_factory=list)

    def watch(self, replica: Replica, routes: Sequence[Route]) -> None:
        """Watch the responses of a replica that gets the current headers."""
        use = SessionUse(replica, routes, self.headers)
        self._uses = [earlier for earlier in self._uses if earlier.is_rejected]
        self._uses.append(use)

        def check() -> None:
            if self.interrupts and use.is_rejected:
                raise LastingRejection

        replica.after_poll = check

    def take_rejected(self) -> SessionUse | None:
        """Return the first replica that has kept rejecting its credentials, if any has, and forget them all."""
        rejected = next((use for use in self._uses if use.is_rejected), None)
        if rejected:
            self._uses.clear()
        return rejected


def is_rejection(route: Route, request: Request) -> bool:
    """Return whether a route that has worked before returned 401, 403 or a new redirect."""
    return bool(route.statuses) and request.status in _REJECTIONS and request.status not in route.statuses


def _rejected_for(route: Route, requests: Sequence[Request]) -> float:
    """Return how long a route's latest responses have all been rejections."""
    responses = [request for request in route.own(requests) if request.status]
    latest = list(takewhile(lambda request: is_rejection(route, request), reversed(responses)))
    return latest[0].end - latest[-1].start if latest else 0.0
