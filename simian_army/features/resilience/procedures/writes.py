"""Keep a run's writes within their maximum across all replicas, and end the run if the service rejects them.

Each sidecar enforces an allowance. The next replica gets the remainder only when the previous count is final.
"""

from collections.abc import Sequence
from http import HTTPStatus
from typing import NoReturn

from msgspec import Struct

from simian_army.core.model.resilience.model import WriteCount
from simian_army.features.resilience.harness.messages import FORWARD
from simian_army.features.resilience.observations.traffic import Route
from simian_army.features.resilience.replica import OUT_OF_WRITES, Replica, WritesEnded

CONSTANT = 10
"""How many rejections in a row end the run. Concurrent writes may cause an occasional conflict, but not this many."""

_UNIQUE = "put {{uuid}} in each value that must be unique"
_HINTS: dict[int, str] = {
    HTTPStatus.CONFLICT: f"the tests repeat the request, so {_UNIQUE}",
    HTTPStatus.UNPROCESSABLE_ENTITY: f"check that the body is valid, and {_UNIQUE}",
    HTTPStatus.UNSUPPORTED_MEDIA_TYPE: "set the body's type with --header 'Content-Type: TYPE'",
}
_UNCOUNTED = "a replica did not report how many writes it had received, so no more are sent; run the test again"


class WriteBudget(Struct):
    """Counts the writes of one run. ``maximum`` is 0 if the run has none."""

    maximum: int = 0
    _settled: int = 0
    _is_exact: bool = True
    _problem: str = ""
    _replica: Replica | None = None

    @property
    def count(self) -> WriteCount | None:
        """The writes so far; None if the run has none."""
        if not self.maximum:
            return None
        current = self._replica.writes if self._replica else 0
        is_exact = self._is_exact and not self._replica
        return WriteCount(self.maximum, self._settled + current, is_exact, self.problem)

    @property
    def problem(self) -> str:
        """Why the run cannot continue; empty if it can."""
        is_exhausted = self._replica and self._replica.is_out_of_writes
        return self._problem or (OUT_OF_WRITES if is_exhausted else "")

    def allowance(self) -> int:
        """End the current replica's writes, and return how many the next one may get.

        Raises:
            WritesEnded: the run may send no more.
        """
        self.settle()
        self.expect_open()
        if not self._is_exact:
            self._end(_UNCOUNTED)
        if 0 < self.maximum <= self._settled:
            self._end(OUT_OF_WRITES)
        if self.maximum:
            self._is_exact = False  # until it is settled: a start that fails may still have led to writes
        return self.maximum - self._settled

    def track(self, replica: Replica) -> None:
        """Count the writes to a replica that has started with the latest allowance."""
        self._replica = replica if self.maximum else None

    def settle(self) -> None:
        """End the current replica's writes, and add them to the total."""
        if replica := self._replica:
            self._problem = self.problem
            self._is_exact = replica.end_writes()
            self._settled += replica.writes
            self._replica = None

    def expect_open(self) -> None:
        """Raise ``WritesEnded`` if the run cannot continue."""
        if self.problem:
            self._end(self.problem)

    def expect_accepted(self, routes: Sequence[Route]) -> None:
        """Raise ``WritesEnded`` if the service keeps rejecting a write although its dependencies are healthy."""
        if not self._replica or self._replica.mode != FORWARD:
            return
        if self._replica.tick.database.demoted:  # its read-only connections can cause any status
            return

        requests = self._replica.requests()
        write_routes = [route for route in routes if route.is_write]
        for route in write_routes:
            statuses = [request.status for request in route.own(requests) if request.status]
            latest = statuses[-CONSTANT:]
            is_always_rejected = len(latest) == CONSTANT and all(status in _HINTS for status in latest)
            if is_always_rejected:
                self._end(f"{route.path} keeps returning HTTP {latest[-1]}; {_HINTS[latest[-1]]}")

    def _end(self, problem: str) -> NoReturn:
        self._problem = problem
        raise WritesEnded(problem)
