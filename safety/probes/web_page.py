"""The ``http`` probe: a health endpoint must return the expected response."""

from collections.abc import Callable
from importlib import import_module
from typing import ClassVar

from simian_army.core.model.entities import Target
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.values import Value
from simian_army.measuring.request_stream import STALLED, Response, error_of
from simian_army.measuring.stalls import STALLS
from simian_army.platforms.probe_server import ProbeServer, redirected
from simian_army.safety.probes.probe import Limit, ProbeRequest, ProbeResult


class WebPageProbe(Value):
    """An HTTP probe that checks a page's status code and body.

    - ``statuses``: the accepted status codes.
    - ``contains``: text that must appear in the body.
    - ``within``: the maximum time for the complete response, in milliseconds. If None, only the timeout applies.
    - ``silence_is_bad``: if true, the probe fails when the server does not respond. If false, the result is
      inconclusive, since the URL may be wrong.
    - ``read_stalls``: returns the total seconds for which this process has been unable to run.
    """

    server: ProbeServer
    statuses: tuple[int, ...] = (200,)
    contains: str = ""
    within: float | None = None
    silence_is_bad: bool = False
    read_stalls: Callable[[], float] = STALLS.read

    same_for_all: ClassVar[bool] = True

    @property
    def where(self) -> str:
        """The probe's name in messages."""
        return f"health page {self.server.host}"

    def check_for(self, target: Target) -> ProbeRequest | ProbeResult:
        """Return a request to fetch the page. ``target`` is ignored, because the probe always uses the same URL."""
        del target  # the page is the same for all targets
        key = ("http", *self.server.key, str(self.statuses), self.contains, f"{self.within} {self.silence_is_bad}")
        words = f"status {self._expected()}" + (f" within {self.within:g} ms" if self.within else "")
        limit = Limit(words, high=self.within, unit="ms")
        # The client enforces its own timeout; give it a moment to report that as a failure.
        timeout = self.server.timeout + (0.5 if self.silence_is_bad else 0.0)
        return ProbeRequest(key, self.where, timeout, self._check, limit)

    def send(self) -> Response:
        """Request the page once.

        Raises:
            PlatformError: the server did not respond. If ``silence_is_bad`` is true, a failed ``Response`` is returned
                instead.
        """
        import_module("simian_army.core.util.http_client")  # loading it must not count as the page's response time
        started = self.server.clock.monotonic()
        try:
            response = self.server.get("")
        except PlatformError as error:
            if not self.silence_is_bad:
                raise
            return Response(fine=False, detail=f"{self.where}: {error}", error=error_of(error))
        took = round((self.server.clock.monotonic() - started) * 1000, 1)
        if response.status not in self.statuses:
            outcome = redirected(response) if response.location else f"returned {response.status}"
            words = f"{self.where}: {outcome}; expected {self._expected()}"
            return Response.of_error_status(response.status, words, took)
        if self.contains and self.contains not in response.body.decode(errors="replace"):
            words = f"{self.where}: the response body (HTTP {response.status}) does not contain {self.contains!r}"
            return Response(fine=False, detail=words, took=took)
        if self.within is None:
            words = f"{self.where}: returned {response.status}"
            return Response(fine=True, detail=words, took=took, status=response.status)
        words = f"{self.where}: returned {response.status} after {took:.0f} ms; the limit is {self.within:g} ms"
        if took > self.within:
            return Response(fine=False, detail=words, took=took, missed_limit=self.within)
        return Response(fine=True, detail=words, took=took, status=response.status)

    def _check(self) -> ProbeResult:
        """Request the page, and repeat that once if this process's own delay can explain a failure."""
        for _ in range(2):
            started = self.server.clock.monotonic()
            earlier_stalls = self.read_stalls()
            response = self.send()
            if not response.is_due_to_stall(
                self.server.clock.monotonic() - started, self.read_stalls() - earlier_stalls
            ):
                return ProbeResult(bool(response.fine), response.detail, value=response.took)
        return ProbeResult(
            fine=False, words=f"{self.where}: a request could not be timed, because {STALLED}", doubt=True
        )

    def _expected(self) -> str:
        return " or ".join(map(str, self.statuses))
