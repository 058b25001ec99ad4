"""The routes that a test requests, and what can be read from a list of requests. Durations are in seconds."""

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import takewhile

from simian_army.core.model.resilience.discovery import Source
from simian_army.core.model.resilience.nouns import Nouns
from simian_army.core.model.resilience.routes import HttpRequest
from simian_army.core.util.values import Value
from simian_army.features.resilience.harness import messages
from simian_army.features.resilience.harness.messages import CONNECT, WAITING, Request

BASELINE = 3.0
"""How long a route must work without an error to count as being served."""

ENOUGH = 3
"""The minimum number of observations (requests, failures or container exits) from which to draw a conclusion."""

_SUCCESSES = range(200, 300)
_ERRORS = {
    messages.REFUSED: "connection refused",
    messages.RESET: "connection reset",
    messages.CLOSED: "connection closed",
    messages.TRUNCATED: "incomplete response",
    messages.UNFINISHED: "incomplete response",
    messages.NOT_HTTP: "not an HTTP response",
}


class Route(Value):
    """A URL path, and how a healthy replica responds to it. Without a path, it stands for plain connections.

    - ``index``: its number in the sidecar's steps and reports.
    - ``statuses``: the statuses that the first healthy replica returned. Until then, any below 400 is accepted.
    - ``latency``, ``usual_latency``: its longest response time, and the median, which a busy machine affects less.
    - ``keeps_alive``: True if the server offers to keep the connection open after a response.
    - ``is_endless``: True if its response is a stream that does not end.
    - ``found_in``: where the tests have found the path; None if a user gave it.
    - ``location``: where it redirects to, if it does.
    - ``sizes``: the sizes of its bodies, if they have no length and end with the connection.
    """

    index: int = CONNECT
    path: str = ""
    statuses: frozenset[int] = frozenset()
    latency: float = 0.0
    keeps_alive: bool = False
    is_endless: bool = False
    found_in: Source | None = None
    location: str = ""
    sizes: frozenset[int] = frozenset()
    usual_latency: float = 0.0

    @property
    def is_probe(self) -> bool:
        """True if the path was taken from a probe. It does no real work, and may return an error on purpose."""
        return self.found_in is not None and self.found_in.kind == "probe"

    @property
    def is_write(self) -> bool:
        """True if its requests may change data. Its ``path`` then begins with the method."""
        return HttpRequest.parse(self.path).is_write

    @property
    def has_end(self) -> bool:
        """True if it gets requests, whose responses end."""
        return bool(self.path) and not self.is_endless

    @property
    def can_be_cut(self) -> bool:
        """True if its requests do real work and have an end, so that losing one in flight is a weakness."""
        return self.has_end and not self.is_probe

    @property
    def noun(self) -> str:
        """The word for its traffic in messages."""
        return "requests" if self.path else "connections"

    def own(self, requests: Iterable[Request]) -> list[Request]:
        """Return the route's requests on new connections."""
        return [request for request in requests if request.route == self.index and not request.position]

    def works(self, request: Request) -> bool:
        """Return whether a request got a complete response with a status of the baseline, or any 2xx for a 2xx."""
        if request.has_failed:
            return False
        if request.status in _SUCCESSES and any(status in _SUCCESSES for status in self.statuses):
            return True
        return not self.statuses or request.status in self.statuses

    def is_short(self, request: Request) -> bool:
        """Return whether a body without a length was smaller than all healthy ones, so that it may have been cut."""
        return not request.has_failed and 0 <= request.unframed < min(self.sizes, default=0)

    def streak(self, requests: Iterable[Request]) -> list[Request]:
        """Return the finished requests after the last one that did not work."""
        latest_first = reversed(finished(self.own(requests)))
        working = list(takewhile(self.works, latest_first))
        return working[::-1]

    def is_served(self, requests: Iterable[Request]) -> bool:
        """Return whether the latest requests have worked for long enough. A slow route needs fewer of them."""
        streak = self.streak(requests)
        if not streak:
            return False
        seconds = streak[-1].end - streak[0].start
        if len(streak) >= ENOUGH:
            return seconds >= BASELINE
        return seconds >= 2 * BASELINE  # a longer time makes up for too few requests


def describe_missing_path(nouns: Nouns) -> str:
    """Return why connections alone prove little about an HTTP server, and how to name a route."""
    return f"the port serves HTTP, but no URL path was given; set one with {nouns.path_setting}"


def finished(requests: Iterable[Request]) -> list[Request]:
    """Return the requests that are no longer in flight."""
    return [request for request in requests if request.error != WAITING]


def has_error_status(failures: Iterable[Request]) -> bool:
    """Return whether any of these requests got a complete response, whose error a real dependency may have caused."""
    return any(not request.error for request in failures)


def usual_error(failures: Sequence[Request]) -> str:
    """Return the most frequent problem of these requests."""
    if not failures:
        return "no response"
    counts = Counter(map(_describe_error, failures))
    most_frequent, _count = counts.most_common(1)[0]
    return most_frequent


def failed_share(requests: Sequence[Request], noun: str) -> str:
    """Return a phrase such as ``2 of 60 requests failed``."""
    failed = sum(request.has_failed for request in requests)
    return f"{failed} of {len(requests)} {noun} failed"


def _describe_error(request: Request) -> str:
    """Return what was wrong with a request, such as ``connection refused`` or ``HTTP 503``."""
    return _ERRORS.get(request.error, "no response") if request.error else f"HTTP {request.status}"
